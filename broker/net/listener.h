/* The client listener: accepts connections up to a limit and passes them to a front end.
 *
 * A connection is untrusted until the front end calls listener_trust(). At the limit, a new
 * connection evicts an untrusted one. If there is none, it is accepted and closed, so that the
 * client can try another broker, possibly one on the same port. */
#ifndef PGCURSUS_NET_LISTENER_H
#define PGCURSUS_NET_LISTENER_H

#include <stdbool.h>
#include <stdint.h>

#include "net/budget.h"
#include "net/connection.h"

struct ev_loop;
struct listener;
struct tls_server;

struct listener_options {
  const char *host; /* name or address; "*" or "" means every address */
  const char *port; /* decimal; "0" lets the system choose */
  unsigned max_connections;
  /* Per IPv4 address or IPv6 /64; 0 = no limit. */
  unsigned max_connections_per_address;
  /* Client descriptors stay below this number, reserving the rest for other uses; 0 = no limit. */
  unsigned descriptor_limit;
  /* A client that reads no queued output for this long is disconnected. */
  int64_t write_timeout_ms;
  struct memory_budget *budget;
  struct tls_server *tls; /* NULL: plain sockets. Outlives the listener */
  /* Called for each new connection; must attach a handler. */
  void (*on_accept)(struct connection *connection, void *context);
  void *context;
};

/* Binds (SO_REUSEADDR, SO_REUSEPORT) and starts accepting. On failure returns NULL and sets
 * `*reason`, which the caller frees. */
struct listener *listener_open(struct ev_loop *loop, const struct listener_options *options,
                               char **reason) __attribute__((warn_unused_result));

/* The bound "host:port". */
const char *listener_address(const struct listener *listener);

/* True if all sockets are bound to loopback addresses. */
bool listener_is_local(const struct listener *listener);

/* Exempts a connection from eviction. Call it once the client has authenticated or, if
 * authentication is disabled, has sent a request. */
void listener_trust(struct connection *connection);

/* Closes connections that are still untrusted this long after accept. 0, the default, disables the
 * timeout. */
void listener_set_login_timeout(struct listener *listener, int64_t timeout_ms);

unsigned listener_connection_count(const struct listener *listener);

/* Stops accepting. Open connections are unaffected. */
void listener_stop(struct listener *listener);

/* Closes every connection and frees the listener. */
void listener_close(struct listener *listener);

#endif
