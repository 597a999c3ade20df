/* An HTTP request with an asynchronous response. The handler gets it once the headers are complete
 * and must respond exactly once. The body is discarded unless the handler asks for it. While the
 * handler works, the libmicrohttpd connection is suspended and the event loop keeps running.
 *
 * A relayed exchange (console/relay.c) has no HTTP connection, and so no headers, query string or
 * slot. */
#ifndef PGCURSUS_HTTP_EXCHANGE_H
#define PGCURSUS_HTTP_EXCHANGE_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "net/socket.h"

struct memory_budget;
struct slot;

enum { EXCHANGE_HEADERS_MAX = 10 };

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
  struct slot *slots;               /* its connections */
  struct memory_budget *budget;     /* for responses that have not been sent */
  unsigned waiting;                 /* requests whose response is not yet queued */
  void (*on_response)(void *owner); /* a response is ready: run libmicrohttpd soon */
  void *owner;
};

enum exchange_body {
  EXCHANGE_BODY_PARTIAL, /* more has arrived; all other states are final */
  EXCHANGE_BODY_COMPLETE,
  EXCHANGE_BODY_TOO_LARGE,
  EXCHANGE_BODY_ABORTED, /* the client disconnected, or its slot is needed */
};

struct exchange {
  const char *method;
  char *path;                     /* still escaped, without the query string */
  bool has_body;                  /* according to the headers */
  struct buffer body;             /* filled by exchange_read_body() */
  char peer[SOCKET_ADDRESS_SIZE]; /* "address:port" */
  bool is_local;                  /* the peer is on this machine */
  bool is_encrypted;              /* by TLS on this port, or at the proxy of console_url */
  bool is_status;                 /* for /health, / or /metrics, and must be authorized */
  /* Set by a handler that waits. `on_displace` is called when the slot of a login is needed, and
   * responds before it returns if it can. */
  void *owner;
  void (*on_displace)(void *owner);
  /* Set for a relayed exchange. The callback takes the response's body and frees the exchange. */
  void (*on_relayed_response)(struct exchange *exchange, struct exchange_response *response);
  struct slice relayed_body;
  /* private to http/ */
  struct MHD_Connection *connection;
  struct exchange_port *port;
  struct slot *slot;
  void (*on_body)(void *owner, enum exchange_body state); /* set while the body is read */
  size_t body_limit;
  bool is_admitted; /* by exchange_admit() */
  bool has_nul, is_past_headers, is_dispatched, is_suspended, is_waiting;
  unsigned status; /* 0 until the handler responds */
  struct MHD_Response *response;
};

/* These return NULL if the name is absent. Values are valid until the response is sent. Query
 * values are unescaped. */
const char *exchange_header(const struct exchange *exchange, const char *name);
const char *exchange_cookie(const struct exchange *exchange, const char *name);
const char *exchange_query(const struct exchange *exchange, const char *name);
/* Reads HTTP basic authentication credentials. Returns false if there are none. */
bool exchange_credentials(const struct exchange *exchange, struct arena *arena, struct slice *user,
                          struct slice *password);

/* The first name in the query string for which `is_known` is false, or NULL. */
const char *exchange_find_unknown_query(const struct exchange *exchange,
                                        bool (*is_known)(const void *owner, const char *name),
                                        const void *owner);

/* The connection's socket, which stays open until the response is sent; -1 if unknown. */
int exchange_socket(const struct exchange *exchange);

/* Records the user name of a login, so that an attack on one name displaces only its own logins. */
void exchange_claim_user(struct exchange *exchange, struct slice user);

/* Whether an unauthenticated request may start a query, which cannot be displaced. The user name
 * from exchange_claim_user() must be authentic. */
bool exchange_may_query(const struct exchange *exchange);

/* Moves the request from the slots of unauthenticated clients to those of users. Returns false if
 * none is free. Call it again once the body is complete. */
bool exchange_admit(struct exchange *exchange, struct slice user)
    __attribute__((warn_unused_result));

/* Moves an admitted request to the slots of long polls. The caller enforces their limit. */
void exchange_begin_long_poll(struct exchange *exchange);

/* Collects at most `limit` bytes in `body`. `on_body` is called with one final state, possibly
 * before this returns, and must respond unless the body is complete. */
void exchange_read_body(struct exchange *exchange, size_t limit,
                        void (*on_body)(void *owner, enum exchange_body state));

/* Responds with a line of plain text. */
void exchange_reject(struct exchange *exchange, unsigned status, const char *text);

#define API_PATH "/api/v1"

/* Like exchange_reject(), but below API_PATH the response is the API's error not_here. */
void exchange_refuse(struct exchange *exchange, unsigned status, const char *message);

void exchange_respond(struct exchange *exchange, struct exchange_response *response);

/* The rest is called by http.c from libmicrohttpd's callbacks. */
struct exchange *exchange_create(struct MHD_Connection *connection, const char *uri,
                                 struct exchange_port *port, struct slot *slot)
    __attribute__((returns_nonnull, warn_unused_result));
/* Advances the request. Calls `handle` once, which must eventually respond. */
enum MHD_Result exchange_run(struct exchange *exchange, const char *method, const char *upload,
                             size_t *upload_size,
                             void (*handle)(void *context, struct exchange *exchange),
                             void *context);
/* Charges a response body to the budget until the exchange is freed. */
void exchange_charge_response(struct exchange *exchange, size_t bytes);
void exchange_free(struct exchange *exchange);

#endif
