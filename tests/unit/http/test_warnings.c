/* Each of the broker's warnings appears in its situation, and no other does. The broker's parts are
 * fakes, because a real slot with 5 GiB of WAL or a half-full notification queue is too costly. */
#include "http/management/warnings.h"

#include <json-c/json.h>

#include "auth/users.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "cluster/broker_registry.h"
#include "cluster/stats.h"
#include "config/config.h"
#include "db/health.h"
#include "http/management/management_private.h"
#include "log/append/append.h"
#include "net/listener.h"
#include "unit.h"

#define DAY 86400.0

static struct world {
  struct db_health health;
  struct stats_results stats;
  struct stats_group group;
  struct stats_topic topic;
  struct config config;
  struct memory_budget budget;
  struct endpoint endpoint;
  struct broker_registration brokers[7];
  bool waits_for_standby, must_log_in, lacks_headroom, has_others;
  unsigned client_connections;
  double outbox_delay, queue_usage, certificate_days;
} world;

static char remote_address[] = "broker.example.com:9000", local_address[] = "localhost:9000";

/* ------------------------------------------------------------------ fakes */

#pragma GCC diagnostic ignored "-Wunused-parameter"

const struct stats_results *stats_vital(struct stats *stats, int64_t age_us) {
  return &world.stats;
}

bool append_waits_for_standby(const struct append *append) {
  return world.waits_for_standby;
}

bool users_must_log_in(const struct users *users) {
  return world.must_log_in;
}

/* The test support links the real listener, so the Makefile wraps this function. */
unsigned __wrap_listener_connection_count(const struct listener *listener);

unsigned __wrap_listener_connection_count(const struct listener *listener) {
  return world.client_connections;
}

struct registration_list broker_registry_list(const struct broker_registry *registry,
                                              const struct endpoint *endpoint,
                                              struct arena *arena) {
  return (struct registration_list){7, world.brokers};
}

bool broker_registry_has_others(const struct broker_registry *registry) {
  return world.has_others;
}

unsigned broker_registry_max_sessions(const struct broker_registry *registry) {
  return 40;
}

bool broker_registry_lacks_headroom(const struct broker_registry *registry, int connections) {
  return world.lacks_headroom;
}

/* ------------------------------------------------------------------ situations */

/* Healthy, with each number at the threshold of its warning. */
static void reset(void) {
  static char name[] = "default";
  world = (struct world){
      .health = {.expected = 4, .ready = 4},
      .stats = {.groups = &world.group,
                .group_count = 1,
                .topics = &world.topic,
                .topic_count = 1,
                .server = {.connections = 90,
                           .connections_maximum = 100,
                           .standby_delay_seconds = 30,
                           .slot_bytes = 5LL << 30},
                .storage = {.limit_bytes = 1000, .summary = "the summary"}},
      .group = {.group = "billing", .topic = "orders", .waits_seconds = 599},
      .topic = {.topic = "orders", .upload_lag_bytes = 3 << 19, .upload_lag_seconds = 599},
      .config = {.max_storage_bytes = 1000},
      .endpoint = {.name = name, .advertised = remote_address, .tls = (struct tls_server *)&world},
      .must_log_in = true,
      .has_others = true,
      .client_connections = 900,
      .outbox_delay = 60,
      .queue_usage = 0.5,
      .certificate_days = 15};
  for (size_t i = 0; i < 7; i++) {
    world.brokers[i] =
        (struct broker_registration){.id = &"gfedcba"[6 - i], .address = "h:1", .is_alive = true};
  }
}

static void export_metrics(void) {
  const struct {
    const char *name;
    double value;
  } gauges[] = {{"pgcursus_connections_max", 1000},
                {"pgcursus_outbox_delay_seconds", world.outbox_delay},
                {"pgcursus_notification_queue_usage", world.queue_usage},
                {"pgcursus_tls_certificate_expiry_timestamp_seconds",
                 (double)clock_wall_us() / 1e6 + world.certificate_days * DAY}};
  static struct metric_series *series[sizeof gauges / sizeof *gauges];
  for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++) {
    if (!series[i])
      series[i] = metric_with(metric_gauge(gauges[i].name, "", NULL, NULL), NULL, NULL);
    metric_set(series[i], gauges[i].value);
  }
}

/* Checks the findings and resets the situation. `wanted` is the beginning of the only one, as
 * "severity check: message", or NULL if there must be none. */
static void expect_from(enum severity minimum, const char *wanted) {
  struct listener *listener = NULL;
  const struct management management = {
      .api.front_end.services = {.config = &world.config,
                                 .budget = &world.budget,
                                 .endpoints = &world.endpoint},
      .options = {.health = &world.health, .listener = &listener}};
  struct buffer out = {0};
  export_metrics();
  buffer_append_u8(&out, '[');
  warnings_append(&management, minimum, &out);
  buffer_append(&out, "]", 2);
  struct json_object *findings = json_tokener_parse((const char *)out.data);
  CHECK((const char *)out.data, findings && json_object_array_length(findings) == (wanted != NULL));
  if (wanted) {
    struct json_object *finding = json_object_array_get_idx(findings, 0);
    char found[500];
    snprintf(found, sizeof found, "%s %s: %s",
             json_object_get_string(json_object_object_get(finding, "severity")),
             json_object_get_string(json_object_object_get(finding, "check")),
             json_object_get_string(json_object_object_get(finding, "message")));
    CHECK(found, strncmp(found, wanted, strlen(wanted)) == 0);
  }
  json_object_put(findings);
  buffer_release(&out);
  reset();
}

#define EXPECT(change, wanted) ((change), expect_from(SEVERITY_NOTICE, wanted))

static void a_healthy_broker_has_no_findings(void **state) {
  EXPECT(reset(), NULL);
  EXPECT((world.endpoint.acceptor.is_local = true, world.endpoint.tls = NULL,
          world.endpoint.advertised = local_address),
         NULL);
}

static void failures_are_errors(void **state) {
  reset();
  EXPECT(world.health.ready = 3, "error postgresql_unavailable");
  EXPECT(world.stats.storage.state = STORAGE_DISK_FULL, "error disk_full: Storage: the summary.");
  EXPECT(world.stats.storage.state = STORAGE_OVER_LIMIT, "error storage_over_limit");
  EXPECT(world.waits_for_standby = true, "error waiting_for_standby");
  EXPECT(world.outbox_delay = 61, "error outbox_delayed");
  EXPECT(world.certificate_days = -1, "error certificate_expired");
  EXPECT(world.stats.remote.broker_stores = "a has none", "error remote_storage_differs");
}

static void exceeded_thresholds_are_warnings(void **state) {
  reset();
  EXPECT(world.stats.storage.state = STORAGE_NEAR_LIMIT, "warning storage_near_limit");
  EXPECT(world.config.max_storage_bytes = 2000, "warning storage_limits_differ");
  EXPECT(world.group.waits_seconds = 600,
         "warning group_lag: Lagging groups: billing on topic orders (10 minutes).");
  EXPECT(world.stats.remote.foreign_reason = "it is a copy", "warning remote_storage_foreign");
  EXPECT(world.topic.upload_lag_seconds++,
         "warning upload_lag: Topics whose uploads are behind: orders (10 minutes, 1.5 MiB).");
  EXPECT((world.stats.remote.holder = "billing", world.stats.remote.held_topic = "orders"),
         "warning offloading_held");
  EXPECT(world.brokers[0].is_alive = false, "warning broker_down");
  EXPECT(world.group.is_unattended = true, "warning no_consumers");
  EXPECT((world.group.is_unattended = true, world.group.waits_seconds = 119), NULL);
  const struct stats_dead_letters queue = {.group = "mailers", .count = 1000, .has_more = true};
  EXPECT((world.stats.dead_letters = &queue, world.stats.dead_letter_queue_count = 1),
         "warning dead_letters: Queues with dead letters: mailers (1000+).");
  EXPECT(world.client_connections++, "warning client_connections: This broker has 901 of 1000");
  EXPECT(world.stats.server.connections++, "warning postgresql_connections");
  EXPECT(world.lacks_headroom = true, "warning connection_headroom");
  EXPECT(world.stats.server.standby_delay_seconds++, "warning standby_lag");
  EXPECT(world.stats.server.slot_bytes++, "warning slot_retains_wal");
  EXPECT(world.budget.is_short = true, "warning request_memory");
  EXPECT(world.queue_usage = 0.51, "warning notification_queue");
  EXPECT(world.certificate_days = 13,
         "warning certificate_expiring: The TLS certificate expires in 13");
}

static void a_warning_names_five_objects_and_counts_the_others(void **state) {
  reset();
  for (size_t i = 0; i < 7; i++) world.brokers[i].is_alive = false;
  expect_from(SEVERITY_NOTICE,
              "warning broker_down: Brokers that stopped without a clean shutdown: "
              "a (h:1), ba (h:1), cba (h:1), dcba (h:1), edcba (h:1) and 2 more.");
  const struct stats_group groups[] = {{"a", "t", 0, .waits_seconds = 900},
                                       {"a", "t", 1, .waits_seconds = 600},
                                       {"b", "t", .waits_seconds = 599},
                                       {"c", "t", .waits_seconds = 600}};
  EXPECT(
      (world.stats.groups = groups, world.stats.group_count = 4),
      "warning group_lag: Lagging groups: a on topic t (15 minutes), c on topic t (10 minutes).");
}

static void recommendations_are_notices_which_the_overview_omits(void **state) {
  reset();
  EXPECT(world.endpoint.tls = NULL, "notice unencrypted_credentials");
  EXPECT(world.endpoint.advertised = local_address, "notice advertises_loopback");
  EXPECT(world.config.max_storage_bytes = world.stats.storage.limit_bytes = 0,
         "notice no_storage_limit");
  EXPECT(world.has_others = false, "notice single_broker");
  world.has_others = false;
  expect_from(SEVERITY_WARNING, NULL);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_healthy_broker_has_no_findings),
      cmocka_unit_test(failures_are_errors),
      cmocka_unit_test(exceeded_thresholds_are_warnings),
      cmocka_unit_test(a_warning_names_five_objects_and_counts_the_others),
      cmocka_unit_test(recommendations_are_notices_which_the_overview_omits),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
