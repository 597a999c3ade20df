/* Health and metrics endpoints, and dispatch to the console. libmicrohttpd is driven from the event
 * loop through its epoll descriptor and a timer.
 *
 * Connections are accepted here because libmicrohttpd stops listening when it is full or out of
 * descriptors, and a load balancer would then consider a healthy broker dead. Instead, an idle
 * connection is evicted.
 *
 * Responses come from callbacks. This file has no access to the database or to protocol state. */
#include "http/http.h"

#include <ev.h>
#include <json-c/json.h>
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#include "base/buffer.h"
#include "base/container_of.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "http/exchange.h"
#include "http/slots.h"
#include "http/tunnel.h"
#include "net/acceptor.h"
#include "net/budget.h"

enum {
  CHECKS_MAX = 16,
  CLOSING_MAX = 8, /* evicted connections that the daemon has not closed yet */
  CONNECTION_TIMEOUT_SECONDS = 10,
  CONNECTION_MEMORY = 16 << 10,
  UNTRUSTED_BUDGET_DIVISOR = 8, /* unread responses without a login get this part of the budget */
};

/* Lives until both the daemon and the tunnel have closed their sockets. */
struct http_client {
  struct slot slot; /* in the port's list unless evicted */
  struct http_server *server;
  int fd;                /* owned by the daemon; -1 once closed */
  struct tunnel *tunnel; /* NULL without TLS, and once closed */
  bool is_started, is_evicted;
};

struct http_server {
  struct ev_loop *loop;
  struct http_options options; /* host and port are not kept */
  struct acceptor acceptor;
  struct MHD_Daemon *daemon;
  ev_io watcher;  /* of the daemon's epoll descriptor */
  ev_timer timer; /* the daemon's next timeout */

  bool protects_status;  /* see http_protect_status() */
  unsigned client_count; /* excluding evicted ones */
  struct tunnel_context tunnels;
  struct exchange_port port;
};

/* Responses */

struct response {
  unsigned status;
  const char *content_type;
  bool is_terse; /* omit the checks from /ready */
  struct buffer body;
};

static const char text_plain[] = "text/plain; charset=utf-8";
static const char application_json[] = "application/json";

static bool check_passes(const struct http_check *check) {
  return check->is_tolerated || strcmp(check->state, "ok") == 0;
}

/* During startup there are no checks yet, which counts as not ready. */
static unsigned read_checks(const struct http_server *server, struct http_check *checks,
                            bool *ready) {
  unsigned count = 0;
  if (server->options.readiness) {
    count = server->options.readiness(server->options.context, checks, CHECKS_MAX);
  }
  if (!count) checks[count++] = (struct http_check){.name = "broker", .state = "starting"};
  *ready = true;
  for (unsigned i = 0; i < count; i++) {
    if (!check_passes(&checks[i])) *ready = false;
  }
  return count;
}

static void respond_live(struct http_server *server, struct response *response) {
  (void)server;
  response->content_type = application_json;
  buffer_append_text(&response->body, "{\"status\":\"live\"}");
}

static void respond_ready(struct http_server *server, struct response *response) {
  struct http_check checks[CHECKS_MAX];
  bool ready;
  unsigned count = read_checks(server, checks, &ready);
  response->content_type = application_json;
  response->status = ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
  struct json_object *object = json_object_new_object(), *states = json_object_new_object();
  json_object_object_add(object, "status", json_object_new_string(ready ? "ready" : "not_ready"));
  for (unsigned i = 0; i < count; i++) {
    json_object_object_add(states, checks[i].name, json_object_new_string(checks[i].state));
  }
  json_object_object_add(object, "checks", states);
  if (response->is_terse) json_object_object_del(object, "checks");
  buffer_append_text(&response->body,
                     json_object_to_json_string_ext(
                         object, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
  json_object_put(object);
}

static void respond_health(struct http_server *server, struct response *response) {
  struct http_check checks[CHECKS_MAX];
  bool ready;
  unsigned count = read_checks(server, checks, &ready);
  if (ready) {
    const struct http_options *options = &server->options;
    const char *problem =
        options->storage_problem ? options->storage_problem(options->context) : NULL;
    if (problem)
      buffer_append_format(&response->body, "storage: %s\n", problem);
    else
      buffer_append_text(&response->body, "OK");
    return;
  }
  response->status = MHD_HTTP_SERVICE_UNAVAILABLE;
  for (unsigned i = 0; i < count; i++) {
    if (check_passes(&checks[i])) continue;
    buffer_append_format(&response->body, "%s: %s\n", checks[i].name, checks[i].state);
  }
}

static void respond_metrics(struct http_server *server, struct response *response) {
  response->content_type = "text/plain; version=0.0.4; charset=utf-8";
  server->options.write_metrics(server->options.context, &response->body);
}

static void respond_not_found(struct http_server *server, struct response *response) {
  static const char *const texts[] = {
      [HTTP_HEALTH] = "not found; try /live, /ready or /health\n",
      [HTTP_METRICS] = "not found; try /metrics\n",
      [HTTP_HEALTH | HTTP_METRICS] = "not found; try /live, /ready, /health or /metrics\n",
  };
  response->status = MHD_HTTP_NOT_FOUND;
  buffer_append_text(&response->body, texts[server->options.serves & (HTTP_HEALTH | HTTP_METRICS)]);
}

static void respond_method_not_allowed(struct http_server *server, struct response *response) {
  (void)server;
  response->status = MHD_HTTP_METHOD_NOT_ALLOWED;
  buffer_append_text(&response->body, "method not allowed\n");
}

typedef void handler_function(struct http_server *server, struct response *response);

static handler_function *find_handler(unsigned serves, const char *path, const char *method) {
  static const struct {
    const char *path;
    unsigned part;
    handler_function *function;
  } routes[] = {
      {"/live", HTTP_HEALTH, respond_live},        {"/ready", HTTP_HEALTH, respond_ready},
      {"/health", HTTP_HEALTH, respond_health},    {"/", HTTP_HEALTH, respond_health},
      {"/metrics", HTTP_METRICS, respond_metrics},
  };
  for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
    if (!(serves & routes[i].part) || strcmp(path, routes[i].path) != 0) continue;
    bool reads = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
    return reads ? routes[i].function : respond_method_not_allowed;
  }
  return respond_not_found;
}

/* HTTP */

/* For HEAD, libmicrohttpd omits the body but still sends its length. */
static enum MHD_Result send_response(struct MHD_Connection *connection, struct response *response) {
  struct MHD_Response *mhd_response = MHD_create_response_from_buffer(
      response->body.length, response->body.data, MHD_RESPMEM_MUST_FREE);
  if (!mhd_response) {
    buffer_release(&response->body);
    return MHD_NO;
  }
  MHD_add_response_header(mhd_response, MHD_HTTP_HEADER_CONTENT_TYPE, response->content_type);
  MHD_add_response_header(mhd_response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  if (response->status == MHD_HTTP_METHOD_NOT_ALLOWED) {
    MHD_add_response_header(mhd_response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
  }
  enum MHD_Result result = MHD_queue_response(connection, response->status, mhd_response);
  MHD_destroy_response(mhd_response);
  return result;
}

/* "/" is the console's entry point for browsers, and a health check for other clients. */
static bool is_for_console(const struct http_server *server, const struct exchange *exchange,
                           handler_function *found) {
  if (found == respond_not_found)
    return server->options.serves & (HTTP_CONSOLE | HTTP_SCHEMAS | HTTP_REST);
  if (!(server->options.serves & HTTP_CONSOLE)) return false;
  const char *accepted = exchange_header(exchange, MHD_HTTP_HEADER_ACCEPT);
  return strcmp(exchange->path, "/") == 0 && accepted && strstr(accepted, "text/html");
}

const char *http_write_status(const struct exchange *exchange, struct exchange_response *out) {
  struct http_server *server = exchange->port->owner;
  struct response response = {.status = MHD_HTTP_OK, .content_type = text_plain};
  find_handler(server->options.serves, exchange->path, exchange->method)(server, &response);
  out->status = response.status;
  out->body = response.body;
  return response.content_type;
}

static struct http_client *client_of(struct MHD_Connection *connection) {
  return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static void reject_plaintext(void *context, struct exchange *exchange) {
  (void)context;
  exchange_reject(exchange, MHD_HTTP_BAD_REQUEST, "this port requires TLS: use https://");
}

static void reject_host(void *context, struct exchange *exchange) {
  (void)context;
  exchange_refuse(exchange, MHD_HTTP_FORBIDDEN,
                  "The name in the Host header is unknown. Add it to http_allowed_hosts.");
}

/* A loopback port serves only known hosts. So does any other port, unless TLS or a login already
 * keeps web pages out: a container's port may be published on a loopback address. Load balancers
 * probe under any name. */
static bool accepts_host(const struct http_server *server, const struct exchange *exchange,
                         handler_function *function) {
  const struct http_options *options = &server->options;
  bool is_probe = function == respond_live || function == respond_ready;
  bool is_status = function == respond_health || function == respond_metrics;
  bool needs_login = is_status ? server->protects_status : options->requires_login;
  if (!server->acceptor.is_local && (is_probe || needs_login || options->tls)) return true;
  return options->is_known_host(options->context, exchange_header(exchange, MHD_HTTP_HEADER_HOST));
}

static void evict(struct http_client *client);

/* /metrics is large and may need no login, so its slow readers must not exhaust the budget. */
static void evict_slow_readers(struct http_server *server, const struct http_client *spared) {
  size_t limit = server->port.budget->limit / UNTRUSTED_BUDGET_DIVISOR;
  struct slot *slot;
  while ((slot = slots_choose_slow_reader(server->port.slots, limit, &spared->slot))) {
    limit_report("request_memory_bytes", "an HTTP connection with an unread response was closed");
    evict(container_of(slot, struct http_client, slot));
  }
}

static enum MHD_Result on_request(void *context, struct MHD_Connection *connection,
                                  const char *path, const char *method, const char *version,
                                  const char *upload, size_t *upload_size, void **request) {
  (void)version;
  struct http_server *server = context;
  const struct http_options *options = &server->options;
  const struct http_client *client = client_of(connection);
  struct exchange *exchange = *request;
  if (client->is_evicted) return MHD_NO;
  if (client->tunnel && tunnel_is_encrypted(client->tunnel)) exchange->is_encrypted = true;
  bool lacks_tls = options->tls && !exchange->is_encrypted;
  handler_function *function = find_handler(options->serves, path, method);
  if (!accepts_host(server, exchange, function)) {
    return exchange_run(exchange, method, upload, upload_size, reject_host, NULL);
  }
  if (lacks_tls && function != respond_live && function != respond_ready) {
    return exchange_run(exchange, method, upload, upload_size, reject_plaintext, NULL);
  }
  bool is_protected =
      server->protects_status && (function == respond_health || function == respond_metrics);
  exchange->is_status = is_protected && !is_for_console(server, exchange, function);
  if (is_protected || is_for_console(server, exchange, function)) {
    return exchange_run(exchange, method, upload, upload_size, options->on_exchange,
                        options->context);
  }
  struct response response = {.status = MHD_HTTP_OK,
                              .content_type = text_plain,
                              .is_terse = server->protects_status || lacks_tls};
  function(server, &response);
  exchange_charge_response(exchange, response.body.length);
  evict_slow_readers(server, client);
  return send_response(connection, &response);
}

static void *on_begin(void *context, const char *uri, struct MHD_Connection *connection) {
  struct http_server *server = context;
  struct http_client *client = client_of(connection);
  if (!client->is_evicted) { /* it is now the most recently used */
    DL_DELETE(server->port.slots, &client->slot);
    DL_APPEND(server->port.slots, &client->slot);
  }
  return exchange_create(connection, uri, &server->port, &client->slot);
}

static void on_end(void *context, struct MHD_Connection *connection, void **request,
                   enum MHD_RequestTerminationCode reason) {
  (void)context;
  (void)connection;
  (void)reason;
  if (*request) exchange_free(*request);
  *request = NULL;
}

/* Event loop */

static void run_daemon(struct http_server *server) {
  MHD_run(server->daemon);
  MHD_UNSIGNED_LONG_LONG timeout_ms;
  ev_timer_stop(server->loop, &server->timer);
  if (MHD_get_timeout(server->daemon, &timeout_ms) != MHD_YES) return;
  ev_timer_set(&server->timer, (double)timeout_ms / 1000., 0.);
  ev_timer_start(server->loop, &server->timer);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int revents) {
  (void)loop;
  (void)revents;
  run_daemon(watcher->data);
}

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  run_daemon(timer->data);
}

/* Deferred, because the caller may be inside MHD_run(). */
static void run_daemon_soon(void *owner) {
  struct http_server *server = owner;
  ev_timer_stop(server->loop, &server->timer);
  ev_timer_set(&server->timer, 0., 0.);
  ev_timer_start(server->loop, &server->timer);
}

/* Connections */

static void unlist(struct http_client *client) {
  DL_DELETE(client->server->port.slots, &client->slot);
  client->server->client_count--;
  reservation_return(RESERVED_HTTP_CONNECTIONS, 1);
}

static void free_if_closed(struct http_client *client) {
  if (client->fd >= 0 || client->tunnel) return;
  if (!client->is_evicted) unlist(client);
  free(client);
}

static void close_tunnel(void *owner) {
  struct http_client *client = owner;
  if (client->tunnel) tunnel_close(client->tunnel);
  client->tunnel = NULL;
  free_if_closed(client);
}

/* The client whose socket was just passed to the daemon, or NULL. */
static struct http_client *find_new_client(const struct http_server *server, int fd) {
  for (struct slot *slot = server->port.slots; slot; slot = slot->next) {
    struct http_client *client = container_of(slot, struct http_client, slot);
    if (client->fd == fd && !client->is_started) return client;
  }
  return NULL;
}

static void on_connection(void *context, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode event) {
  struct http_client *client = *socket_context;
  if (event == MHD_CONNECTION_NOTIFY_STARTED) {
    client = find_new_client(
        context,
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd);
    client->is_started = true;
    *socket_context = client;
  } else {
    client->fd = -1;
    free_if_closed(client);
  }
}

/* The daemon sees EOF and closes its socket. */
static void evict(struct http_client *client) {
  unlist(client);
  client->is_evicted = true;
  if (client->fd >= 0) (void)shutdown(client->fd, SHUT_RDWR);
  close_tunnel(client);
}

static void on_accept(void *owner, int fd, const struct sockaddr_storage *address,
                      socklen_t length) {
  struct http_server *server = owner;
  if (server->client_count >=
      HTTP_CONNECTIONS_MAX + slots_count(server->port.slots, SLOT_POLLING)) {
    struct slot *idle = slots_choose_connection(server->port.slots);
    limit_report("http_connections",
                 idle ? "an idle connection was closed" : "a connection was rejected");
    if (idle == NULL) { /* requests that cannot be displaced have exceeded their slots */
      close(fd);
      return;
    }
    evict(container_of(idle, struct http_client, slot));
    MHD_run(server->daemon);
  }
  struct http_client *client = memory_allocate_zeroed(1, sizeof *client);
  if (server->options.tls) {
    char peer[SOCKET_ADDRESS_SIZE];
    socket_format_address(address, length, peer);
    client->tunnel = tunnel_open(&server->tunnels, fd, peer, client, &fd);
    if (client->tunnel == NULL) {
      free(client);
      return;
    }
  }
  client->server = server;
  client->fd = fd;
  client->slot.network = slot_network(address);
  DL_APPEND(server->port.slots, &client->slot);
  server->client_count++;
  reservation_take(RESERVED_HTTP_CONNECTIONS, 1);
  /* Closes the socket on failure, and may have reported that to on_connection(). */
  if (MHD_add_connection(server->daemon, fd, (const struct sockaddr *)address, length) != MHD_YES) {
    client = find_new_client(server, fd);
    if (client) {
      client->fd = -1;
      close_tunnel(client);
    }
  }
  run_daemon(server);
}

static bool start_daemon(struct http_server *server) {
  server->daemon = MHD_start_daemon(
      MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL,
      on_request, server, MHD_OPTION_URI_LOG_CALLBACK, on_begin, server,
      MHD_OPTION_NOTIFY_COMPLETED, on_end, server, MHD_OPTION_NOTIFY_CONNECTION, on_connection,
      server, MHD_OPTION_CONNECTION_LIMIT,
      HTTP_CONNECTIONS_MAX + CLOSING_MAX + server->options.max_long_polls,
      MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)CONNECTION_TIMEOUT_SECONDS,
      MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_MEMORY, MHD_OPTION_END);
  if (!server->daemon) return false;
  const union MHD_DaemonInfo *info = MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_EPOLL_FD);
  if (!info || info->epoll_fd < 0) return false;
  ev_io_init(&server->watcher, on_readable, info->epoll_fd, EV_READ);
  ev_io_start(server->loop, &server->watcher);
  return true;
}

struct http_server *http_start(struct ev_loop *loop, const struct http_options *options,
                               char **reason) {
  struct http_server *server = memory_allocate_zeroed(1, sizeof *server);
  server->loop = loop;
  server->options = *options;
  server->options.host = server->options.port = NULL;
  ev_timer_init(&server->timer, on_timeout, 0., 0.);
  server->watcher.data = server->timer.data = server;
  server->port = (struct exchange_port){
      .budget = options->budget, .on_response = run_daemon_soon, .owner = server};
  server->tunnels =
      (struct tunnel_context){.loop = loop, .tls = options->tls, .on_end = close_tunnel};
  server->acceptor.on_accept = on_accept;
  server->acceptor.owner = server;
  bool started = start_daemon(server);
  if (!started) *reason = memory_copy_text("the HTTP server (libmicrohttpd) did not start");
  if (started &&
      acceptor_open(&server->acceptor, loop, options->host, options->port, NULL, reason)) {
    return server;
  }
  http_stop(server);
  return NULL;
}

const char *http_address(const struct http_server *server) {
  return server->acceptor.address;
}

bool http_is_local(const struct http_server *server) {
  return server->acceptor.is_local;
}

void http_protect_status(struct http_server *server) {
  server->protects_status = true;
}

/* For libmicrohttpd a request is complete once its response is in the tunnel. */
static bool is_serving_user(const struct http_client *client) {
  const struct exchange *exchange = client->slot.exchange;
  if (exchange && exchange->is_admitted) return true;
  return client->slot.is_trusted && client->tunnel && tunnel_has_output(client->tunnel);
}

bool http_is_idle(const struct http_server *server) {
  struct slot *slot;
  DL_FOREACH(server->port.slots, slot) {
    if (is_serving_user(container_of(slot, struct http_client, slot))) return false;
  }
  return server->port.waiting == 0;
}

void http_stop(struct http_server *server) {
  acceptor_stop(&server->acceptor);
  ev_io_stop(server->loop, &server->watcher);
  if (server->daemon) MHD_stop_daemon(server->daemon);
  ev_timer_stop(server->loop, &server->timer);
  struct slot *slot, *next;
  DL_FOREACH_SAFE(server->port.slots, slot, next) close_tunnel(slot);
  free(server);
}
