/* The client listener: accepts connections on one or more endpoints, up to common limits, and
 * passes them to a front end.
 *
 * A connection is untrusted until the front end calls listener_trust(). At the limit, a new
 * connection evicts an untrusted one. If there is none, it is accepted and rejected, so that the
 * client can try another broker, possibly one on the same port. A few rejected connections at a
 * time stay open until the front end has told their clients why. The others are closed at once. */
#ifndef PGCURSUS_NET_LISTENER_H
#define PGCURSUS_NET_LISTENER_H

#include <stdbool.h>
#include <stdint.h>

#include "net/budget.h"
#include "net/connection.h"
#include "net/endpoint.h"

struct ev_loop;
struct listener;

struct listener_options {
  unsigned max_connections;
  /* Per IPv4 address or IPv6 /64; 0 = no limit. */
  unsigned max_connections_per_address;
  /* Client descriptors stay below this number, reserving the rest for other uses; 0 = no limit. */
  unsigned descriptor_limit;
  /* A client that reads no queued output for this long is disconnected. */
  int64_t write_timeout_ms;
  int64_t proxy_timeout_ms; /* for the PROXY protocol header */
  struct memory_budget *budget;
  /* Called for each new connection; must attach a handler. */
  void (*on_accept)(struct connection *connection, void *context);
  /* Likewise for a connection above a limit, which it must close soon. NULL: close it at once. */
  void (*on_reject)(struct connection *connection, void *context);
  void *context;
};

/* Creates a listener without endpoints. */
struct listener *listener_open(struct ev_loop *loop, const struct listener_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Binds an endpoint with socket_listen(), which describes the other arguments, and starts accepting
 * on it. */
bool listener_bind(struct listener *listener, struct endpoint *endpoint, const char *host,
                   const char *port, const struct socket_sharing *sharing, char **reason)
    __attribute__((warn_unused_result));

/* The bound "host:port" of the first endpoint. */
const char *listener_address(const struct listener *listener);

/* For on_reject: static text that names the limit. */
const char *listener_rejection(const struct connection *connection);

/* Exempts a connection from eviction. Call it once the client has authenticated or, if
 * authentication is disabled, has sent a request. */
void listener_trust(struct connection *connection);

/* Closes connections that are still untrusted this long after accept. 0, the default, disables the
 * timeout. */
void listener_set_login_timeout(struct listener *listener, int64_t timeout_ms);

/* The lower of `max_connections` and `descriptor_limit`. */
unsigned listener_capacity(const struct listener *listener);

unsigned listener_connection_count(const struct listener *listener);

/* After the TLS files were reloaded, closes the connections whose certificate is revoked. */
void listener_close_revoked(struct listener *listener);

/* Stops accepting. Open connections are unaffected. */
void listener_stop(struct listener *listener);

/* Closes every connection and frees the listener. */
void listener_close(struct listener *listener);

#endif
