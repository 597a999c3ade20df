/* An HTTP request with an asynchronous response. The handler gets it once the body is complete and
 * must respond exactly once. Until then the libmicrohttpd connection is suspended and the event
 * loop keeps running. */
#ifndef PGCURSUS_HTTP_EXCHANGE_H
#define PGCURSUS_HTTP_EXCHANGE_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "net/socket.h"

enum {
  EXCHANGE_BODY_MAX = 1 << 20,
  EXCHANGE_HEADERS_MAX = 10,
  EXCHANGE_WAITING_MAX = 32, /* per port; leaves connections free for health checks */
};

/* Sending the response takes ownership of `body`. */
struct exchange_response {
  unsigned status;
  struct buffer body;
  struct slice static_body; /* static alternative to `body` */
  struct {
    const char *name, *value; /* copied */
  } headers[EXCHANGE_HEADERS_MAX];
  unsigned header_count;
};

void exchange_add_header(struct exchange_response *response, const char *name, const char *value);

/* The port that a request arrived on. */
struct exchange_port {
  unsigned waiting;                 /* requests whose response is not yet queued */
  void (*on_response)(void *owner); /* a response is ready: run libmicrohttpd soon */
  void *owner;
};

struct exchange {
  const char *method;
  char *path; /* still escaped, without the query string */
  struct buffer body;
  char peer[SOCKET_ADDRESS_SIZE]; /* "address:port" */
  bool is_local;                  /* the peer is on this machine */
  bool is_encrypted;              /* console_url is https, so a proxy terminates TLS */
  /* private to http/ */
  struct MHD_Connection *connection;
  struct exchange_port *port;
  bool is_dispatched, is_suspended, is_waiting;
  unsigned status;
  struct MHD_Response *response; /* NULL until the handler responds */
};

/* These return NULL if the name is absent. Values are valid until the response is sent. Query
 * values are unescaped. */
const char *exchange_header(const struct exchange *exchange, const char *name);
const char *exchange_cookie(const struct exchange *exchange, const char *name);
const char *exchange_query(const struct exchange *exchange, const char *name);
/* Reads HTTP basic authentication credentials. Returns false if there are none. */
bool exchange_credentials(const struct exchange *exchange, struct arena *arena, struct slice *user,
                          struct slice *password);

/* The connection's socket, which stays open until the response is sent; -1 if unknown. */
int exchange_socket(const struct exchange *exchange);

void exchange_respond(struct exchange *exchange, struct exchange_response *response);

/* The rest is called by http.c from libmicrohttpd's callbacks. */
struct exchange *exchange_create(struct MHD_Connection *connection, const char *uri,
                                 struct exchange_port *port)
    __attribute__((returns_nonnull, warn_unused_result));
/* Collects the body, then calls `handle`, which must eventually respond. */
enum MHD_Result exchange_run(struct exchange *exchange, const char *method, const char *upload,
                             size_t *upload_size,
                             void (*handle)(void *context, struct exchange *exchange),
                             void *context);
void exchange_free(struct exchange *exchange);

#endif
