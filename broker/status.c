/* Reports the broker's status over HTTP and in the log. */
#include "status.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "auth/users.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"
#include "base/service.h"
#include "cluster/broker_registry.h"
#include "cluster/housekeeping.h"
#include "cluster/stats.h"
#include "db/health.h"
#include "exposure.h"
#include "http/exchange.h"
#include "http/host.h"
#include "http/http.h"
#include "http/management/management.h"
#include "http_tls.h"
#include "log/append/append.h"
#include "log/read/tail_cache.h"
#include "net/budget.h"
#include "net/host.h"
#include "net/listener.h"
#include "net/socket.h"
#include "net/tls.h"
#include "server/api_relay.h"

#define FIRST_WAIT_REPORT_US 6000000 /* just over the default connect timeout */
#define WAIT_REPORT_US 60000000
#define HEALTH_AGE_US 5000000      /* /health refreshes older statistics */
#define HEALTH_REFRESH_SECONDS 60. /* so that they are current without any request */
#define HEALTH_MAX_AGE_US 180000000
#define BROKERS_PER_PORT_MAX 1000u
#define PORT_SIZE 16

struct status {
  struct status_options options;
  enum status_phase phase;
  bool is_exiting;
  int64_t report_wait_at_us;
  ev_timer refresh_timer;
  struct http_server *http, *exporter;
  struct management *management; /* NULL until a port or a relayed request needs it */
  struct api_relay api_relay;
  struct tls_server *tls; /* of both ports; NULL without http_use_tls */
  char id[300];
  struct metric *listener_connections;
  struct metric_series *connections, *connections_max, *database_ready, *memory_used, *cache_used,
      *appends_pending, *standby_missing, *resident_memory, *cpu_seconds;
};

static unsigned status_check(void *context, struct http_check *checks, unsigned capacity) {
  const struct status *status = context;
  const struct db_health *health = status->options.health;
  static const char *const states[] = {"starting", "ok", "stopping"};
  checks[0] = (struct http_check){.name = "broker", .state = states[status->phase]};
  if (status->phase == STATUS_STARTING || capacity == 1) return 1;
  /* A 503 makes load balancers drop the clients, which is worse than waiting out a short PostgreSQL
   * restart. */
  int64_t grace_us = status->options.parts->config->ready_grace_ms * 1000;
  checks[1] =
      (struct http_check){.name = "database",
                          .state = db_health_text(health),
                          .is_tolerated = clock_monotonic_us() - health->lost_us < grace_us};
  return 2;
}

static const char *status_storage_problem(void *context) {
  const struct status *status = context;
  const struct stats_results *stats = stats_vital(status->options.parts->stats, HEALTH_AGE_US);
  if (stats == NULL || clock_monotonic_us() - stats->server_taken_us > HEALTH_MAX_AGE_US) {
    return "unknown, because PostgreSQL has not been asked successfully";
  }
  return stats->storage.state != STORAGE_OK ? stats->storage.summary : NULL;
}

static void status_on_refresh(struct ev_loop *loop, ev_timer *timer, int events) {
  const struct status *status = timer->data;
  (void)loop;
  (void)events;
  if (status->phase == STATUS_SERVING)
    (void)stats_vital(status->options.parts->stats, HEALTH_AGE_US);
}

/* Updates Prometheus's standard process metrics. */
static void status_refresh_process(struct status *status) {
  struct rusage usage;
  if (getrusage(RUSAGE_SELF, &usage) == 0) {
    double seconds = (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                     (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
    metric_set(status->cpu_seconds, seconds);
  }
  FILE *pages = fopen("/proc/self/statm", "re");
  long resident;
  if (pages && fscanf(pages, "%*d %ld", &resident) == 1) {
    metric_set(status->resident_memory, (double)resident * (double)sysconf(_SC_PAGESIZE));
  }
  if (pages) fclose(pages);
}

static void status_write_metrics(void *context, struct buffer *out) {
  struct status *status = context;
  const struct services *parts = status->options.parts;
  status_refresh_process(status);
  metric_set(status->connections, listener_connection_count(*status->options.listener));
  for (const struct endpoint *endpoint = parts->endpoints; endpoint; endpoint = endpoint->next) {
    metric_set(metric_with(status->listener_connections, endpoint->name, NULL),
               endpoint->connection_count);
  }
  metric_set(status->database_ready, db_health_is_ready(status->options.health));
  metric_set(status->memory_used, (double)memory_budget_held(parts->budget));
  metric_set(status->cache_used, (double)tail_cache_memory(parts->cache));
  metric_set(status->appends_pending, append_pending(parts->append));
  metric_set(status->standby_missing, append_waits_for_standby(parts->append));
  reservations_update_metrics();
  metrics_render(out);
  /* Only the housekeeping leader exports cluster-wide metrics, so that sums across brokers are
   * correct and PostgreSQL is queried once. A read-only server has no leader, so the first broker
   * stands in. */
  bool stands_in = db_health_is_ready(status->options.health) &&
                   status->options.health->is_read_only &&
                   broker_registry_is_first(status->options.parts->broker_registry);
  if (housekeeping_is_active(*status->options.housekeeping) || stands_in) {
    stats_write_metrics(parts->stats, out);
  }
}

struct status *status_open(const struct status_options *options) {
  struct status *status = memory_allocate_zeroed(1, sizeof *status);
  status->options = *options;
  status->report_wait_at_us = clock_monotonic_us() + FIRST_WAIT_REPORT_US;
  ev_timer_init(&status->refresh_timer, status_on_refresh, HEALTH_REFRESH_SECONDS,
                HEALTH_REFRESH_SECONDS);
  status->refresh_timer.data = status;
  ev_timer_start(options->parts->loop, &status->refresh_timer);
  status->connections = metric_plain_gauge("pgcursus_connections", "Open client connections.");
  status->listener_connections = metric_gauge(
      "pgcursus_listener_connections", "Open client connections, by listener.", "listener", NULL);
  status->connections_max =
      metric_plain_gauge("pgcursus_connections_max", "Maximum number of client connections.");
  status->database_ready =
      metric_plain_gauge("pgcursus_database_ready", "1 if all PostgreSQL connections are ready.");
  status->memory_used = metric_plain_gauge("pgcursus_request_memory_bytes",
                                           "Memory held by requests and uploads in progress.");
  metric_set(metric_plain_gauge("pgcursus_request_memory_max_bytes",
                                "Memory budget for requests in progress."),
             (double)options->parts->config->request_memory_bytes);
  status->cache_used =
      metric_plain_gauge("pgcursus_tail_cache_bytes", "Memory held by the tail cache.");
  status->standby_missing = metric_plain_gauge(
      "pgcursus_standby_missing",
      "1 while publishes with acks=all wait for a synchronous standby that is missing.");
  status->appends_pending =
      metric_plain_gauge("pgcursus_appends_pending", "Publishes queued or in flight.");
  status->resident_memory =
      metric_plain_gauge("process_resident_memory_bytes", "Resident memory size in bytes.");
  status->cpu_seconds = metric_plain_counter("process_cpu_seconds_total",
                                             "Total user and system CPU time in seconds.");
  metric_set(metric_plain_gauge("process_start_time_seconds",
                                "Start time of the process, in seconds since the Unix epoch."),
             (double)clock_wall_us() / 1e6);
  return status;
}

void status_close(struct status *status) {
  if (status == NULL) return;
  ev_timer_stop(status->options.parts->loop, &status->refresh_timer);
  if (status->http) http_stop(status->http);
  if (status->exporter) http_stop(status->exporter);
  management_close(status->management);
  tls_server_close(status->tls);
  free(status);
}

static void status_on_exchange(void *context, struct exchange *exchange) {
  const struct status *status = context;
  if (status->is_exiting && exchange->is_status) {
    exchange_reject(exchange, MHD_HTTP_SERVICE_UNAVAILABLE, "broker: stopping");
  } else {
    management_handle(status->management, exchange);
  }
}

static void status_open_management(struct status *status) {
  if (status->management) return;
  status->management =
      management_open(&(struct management_options){.parts = status->options.parts,
                                                   .health = status->options.health,
                                                   .listener = status->options.listener});
}

static void status_on_relayed(void *context, const struct relayed_request *relayed) {
  struct status *status = context;
  status_open_management(status);
  management_relay(status->management, relayed);
}

const struct api_relay *status_api_relay(struct status *status) {
  status->api_relay = (struct api_relay){.serve = status_on_relayed, .context = status};
  return &status->api_relay;
}

static bool status_is_known_host(void *context, const char *host) {
  const struct status *status = context;
  return host_header_is_known(status->options.parts->config, host);
}

static struct http_server *status_open_port(struct status *status, const char *setting,
                                            const char *host, const char *port, unsigned serves,
                                            char **reason) {
  const struct config *config = status->options.parts->config;
  const struct http_options options = {
      .host = host,
      .port = port,
      .serves = serves,
      .max_long_polls = config->rest_max_waiting_requests,
      .budget = status->options.parts->budget,
      .tls = status->tls,
      .requires_login = config->enable_sasl,
      .is_known_host = status_is_known_host,
      .readiness = status_check,
      .storage_problem = status_storage_problem,
      .write_metrics = status_write_metrics,
      .on_exchange = status_on_exchange,
      .context = status,
  };
  struct http_server *server = http_start(status->options.parts->loop, &options, reason);
  if (server == NULL) return NULL;
  *reason = exposure_check_http(config, setting, http_is_local(server));
  if (*reason) {
    http_stop(server);
    return NULL;
  }
  if (exposure_protects_status(config, http_is_local(server))) {
    status_open_management(status);
    http_protect_status(server);
  }
  return server;
}

/* Returns false if the metrics have no port of their own. */
static bool find_exporter_address(const struct config *config, const char **host,
                                  char port[PORT_SIZE]) {
  *host = exposure_exporter_host(config);
  snprintf(port, PORT_SIZE, "%lld", (long long)config->exporter_port);
  return *host != NULL;
}

bool status_open_ports(struct status *status, char **reason) {
  const struct config *config = status->options.parts->config;
  const char *host = config->http.host;
  if (config->http_use_tls) {
    status->tls = http_tls_open(config, reason);
    if (!status->tls) return false;
  }
  if (host &&
      (config->enable_console || config->enable_schema_registry || config->enable_rest_api)) {
    status_open_management(status);
  }
  if (host) {
    unsigned serves = HTTP_HEALTH | (config->enable_exporter ? HTTP_METRICS : 0) |
                      (config->enable_console ? HTTP_CONSOLE : 0) |
                      (config->enable_schema_registry ? HTTP_SCHEMAS : 0) |
                      (config->enable_rest_api ? HTTP_REST : 0);
    status->http = status_open_port(status, "http", host, config->http.port, serves, reason);
    if (!status->http) return false;
  }
  char port[PORT_SIZE];
  if (!find_exporter_address(config, &host, port)) return true;
  status->exporter = status_open_port(status, "exporter_port", host, port, HTTP_METRICS, reason);
  return status->exporter != NULL;
}

char *status_check_ports(const struct config *config) {
  char *reason = NULL;
  const char *host = config->http.host;
  char port[PORT_SIZE];
  if (config->http_use_tls) tls_server_close(http_tls_open(config, &reason));
  if (!reason && host) reason = socket_check_address(host, config->http.port, NULL);
  if (!reason && find_exporter_address(config, &host, port)) {
    reason = socket_check_address(host, port, NULL);
  }
  return reason;
}

/* The default is HOST-PORT, with the bound port, so that it survives a restart and does not depend
 * on an advertised address that brokers may share. Further brokers on the same host and port
 * (SO_REUSEPORT) take the first free one of HOST-PORT-2, HOST-PORT-3 and so on. */
const char *status_choose_id(struct status *status) {
  const struct config *config = status->options.parts->config;
  if (*config->broker_id) {
    snprintf(status->id, sizeof status->id, "%s", config->broker_id);
    return status->id;
  }
  char name[HOST_NAME_SIZE];
  host_name(name);
  const char *host = *config->advertised_host ? config->advertised_host : name;
  const char *port = strrchr(listener_address(*status->options.listener), ':') + 1;
  snprintf(status->id, sizeof status->id, "%.255s-%.5s", host, port);
  for (unsigned n = 2; n <= BROKERS_PER_PORT_MAX && !host_reserve_name(status->id); n++) {
    snprintf(status->id, sizeof status->id, "%.255s-%.5s-%u", host, port, n);
  }
  return status->id;
}

void status_report_ready(struct status *status) {
  const struct services *parts = status->options.parts;
  const char *address = listener_address(*status->options.listener);
  char text[200];
  status->phase = STATUS_SERVING;
  for (const struct endpoint *endpoint = parts->endpoints;
       endpoint && parts->config->listeners.is_listed; endpoint = endpoint->next) {
    report_event(REPORT_INFO, "listening", "listener", endpoint->name, "listen",
                 endpoint->acceptor.address, "advertise", endpoint->advertised, "tls",
                 endpoint->tls ? "on" : "off", "authentication",
                 endpoint->allows_anonymous ? "none" : NULL, NULL);
  }
  report_event(REPORT_INFO, "ready", "listen", address, "http",
               status->http ? http_address(status->http) : NULL, "exporter",
               status->exporter ? http_address(status->exporter) : NULL, "advertise",
               parts->endpoints->advertised, "broker", parts->broker_id, NULL);
  snprintf(text, sizeof text, "serving clients on %s", address);
  service_notify_ready(text);
}

void status_report_wait(struct status *status) {
  int64_t now = clock_monotonic_us();
  if (now < status->report_wait_at_us) return;
  status->report_wait_at_us = now + WAIT_REPORT_US;
  const struct services *parts = status->options.parts;
  const struct db_health *health = status->options.health;
  if (db_health_is_ready(health)) {
    bool waits_for_users = parts->config->enable_sasl && !users_are_read(parts->users);
    const char *awaited = "static consumer groups";
    if (!broker_registry_is_settled(parts->broker_registry))
      awaited = "the registration of this broker";
    if (waits_for_users) awaited = "the users table";
    report_event(REPORT_WARN, "still starting", "waits_for", awaited, "reason",
                 health->is_read_only ? "PostgreSQL is read-only" : NULL, NULL);
    return;
  }
  char sessions[64];
  snprintf(sessions, sizeof sessions, "%u of %u", health->ready, health->expected);
  report_event(
      REPORT_WARN,
      "still starting: some PostgreSQL connections timed out or were rejected; a connection pooler "
      "must allow at least 4, and should allow max_database_connections (PgBouncer: "
      "default_pool_size)",
      "ready", sessions, "reason", db_health_text(health), NULL);
}

unsigned status_count_descriptors(const struct config *config) {
  unsigned ports = config->exporter_port ? 2 : 1;
  unsigned long_polls = config->enable_rest_api ? config->rest_max_waiting_requests : 0;
  return (ports * HTTP_CONNECTIONS_MAX + long_polls) *
         (config->http_use_tls ? HTTP_TLS_DESCRIPTORS : 1);
}

void status_reload_tls(struct status *status) {
  if (status->tls) http_tls_reload(status->options.parts->config, status->tls);
}

void status_set_stopping(struct status *status) {
  status->phase = STATUS_STOPPING;
  if (status->management) management_drain(status->management);
}

void status_set_exiting(struct status *status) {
  status->is_exiting = true;
}

void status_notify(struct status *status, const char *text) {
  if (status->management) management_notify(status->management, text);
}

void status_check_users(struct status *status) {
  if (status->management) management_check_users(status->management);
}

bool status_is_idle(const struct status *status) {
  return (status->http == NULL || http_is_idle(status->http)) &&
         (status->exporter == NULL || http_is_idle(status->exporter));
}

void status_set_connections_max(struct status *status, unsigned maximum) {
  metric_set(status->connections_max, maximum);
}

void status_report_config(const struct config *config) {
  report_set_level((enum report_level)config->log_level);
  report_set_format((enum report_format)config->log_format);
  for (unsigned i = 0; i < config->warning_count; i++) {
    report_event(REPORT_WARN, "configuration", "warning", config->warnings[i], NULL);
  }
}
