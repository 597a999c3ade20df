/* HTTP listeners, served by libmicrohttpd on the broker's event loop without threads or blocking.
 * /live, /ready, /health, / and /metrics are handled here. Other paths go to `on_exchange`. */
#ifndef PGCURSUS_HTTP_HTTP_H
#define PGCURSUS_HTTP_HTTP_H

#include <stdbool.h>

struct buffer;
struct ev_loop;
struct exchange;
struct exchange_response;
struct http_server;
struct memory_budget;
struct tls_server;

/* Maximum connections per port. At the limit, an idle connection is evicted (http/slots.h). With
 * TLS, each takes HTTP_TLS_DESCRIPTORS descriptors. */
enum { HTTP_CONNECTIONS_MAX = 128, HTTP_TLS_DESCRIPTORS = 3 };

/* One readiness check. `state` is "ok" or a description of the problem. */
struct http_check {
  const char *name;
  const char *state;
  bool is_tolerated; /* transient problem: reported, but still ready */
};

/* Endpoints that a port can serve. */
enum {
  HTTP_HEALTH = 1u << 0,  /* /live, /ready, /health and / */
  HTTP_METRICS = 1u << 1, /* /metrics */
  HTTP_CONSOLE = 1u << 2, /* console pages and API; requires HTTP_HEALTH */
  HTTP_SCHEMAS = 1u << 3, /* schema registry; requires HTTP_HEALTH */
  HTTP_REST = 1u << 4,    /* REST API; requires HTTP_HEALTH */
};

struct http_options {
  const char *host;
  const char *port;
  unsigned serves;
  unsigned max_long_polls;      /* connections in addition to HTTP_CONNECTIONS_MAX */
  struct memory_budget *budget; /* charged for responses until they have been sent */
  struct tls_server *tls;       /* if set, only /live and /ready are also served without TLS */
  bool requires_login;          /* for the console, the schema registry and the REST API */
  /* Decides on a Host header, which may be NULL (http/host.h). */
  bool (*is_known_host)(void *context, const char *host);
  /* Fills at most `capacity` checks and returns how many there are. All "ok" means ready. */
  unsigned (*readiness)(void *context, struct http_check *checks, unsigned capacity);
  /* Optional. A storage problem for /health to show, or NULL. It does not affect readiness, because
   * another broker would do no better and consumers must keep their connections. */
  const char *(*storage_problem)(void *context);
  void (*write_metrics)(void *context, struct buffer *out);
  /* Handles HTTP_CONSOLE, HTTP_SCHEMAS and HTTP_REST requests (http/exchange.h). */
  void (*on_exchange)(void *context, struct exchange *exchange);
  void *context;
};

/* On failure, returns NULL and sets `*reason`, which the caller frees. */
struct http_server *http_start(struct ev_loop *loop, const struct http_options *options,
                               char **reason) __attribute__((warn_unused_result));

/* The bound "host:port". */
const char *http_address(const struct http_server *server);

/* True if the port is bound to loopback addresses only. */
bool http_is_local(const struct http_server *server);

/* From now on /health, / and /metrics go to `on_exchange`, and /ready has no details. */
void http_protect_status(struct http_server *server);

/* Fills the status and body of the response for /health, / or /metrics, which `on_exchange` has
 * authorized. Returns its content type. */
const char *http_write_status(const struct exchange *exchange, struct exchange_response *response);

/* True if no request is waiting for the broker, and the response to every admitted request has been
 * written to its client's socket. */
bool http_is_idle(const struct http_server *server);

void http_stop(struct http_server *server);

#endif
