/* Accepts and counts connections, and enforces the connection limits by eviction or rejection.
 *
 * Owns the listening sockets, and the lists of open, untrusted and rejected connections. */
#include "net/listener.h"

#include <ev.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "net/connection_private.h"
#include "net/socket.h"

#define uthash_malloc(size) memory_allocate(size)
#include <uthash.h>

enum {
  /* A dead peer is detected after about two minutes. */
  KEEPALIVE_IDLE_SECONDS = 60,
  KEEPALIVE_INTERVAL_SECONDS = 10,
  KEEPALIVE_PROBES = 6,
  /* Explaining a rejection takes one of the reserved descriptors, and perhaps a TLS handshake. */
  MAX_REJECTED = 8,
  MAX_EXPLANATIONS_PER_SECOND = 100,
};

/* A source of connections: an IPv4 address or an IPv6 /64 (one machine can use any address in its
 * /64). Exists while it has connections. */
struct origin {
  uint8_t network[8];
  unsigned connection_count;
  struct connection *untrusted; /* oldest first */
  UT_hash_handle hh;
};

struct listener {
  struct ev_loop *loop;
  struct net_context *context;
  struct listener_options options;
  struct endpoint *endpoints;
  bool is_stopped;

  struct connection *connections;
  unsigned connection_count;
  struct connection *untrusted; /* oldest first */
  int64_t login_timeout_us;     /* 0: none */
  ev_timer login_timer;         /* fires by the oldest one's deadline */
  struct origin *origins;
  /* The origin of a proxy's connections that have no client address, or none yet. It is not in
   * `origins`, and max_connections_per_address does not apply to it. */
  struct origin proxies;

  struct connection *rejected; /* oldest first; no limit counts them */
  int64_t explanations_second;
  unsigned explanations; /* in that second */

  bool was_full;                /* as last logged */
  unsigned rejected_while_full; /* rejected or evicted since then */
};

static void set_socket_options(int fd) {
  static const struct {
    int level, name, value;
  } options[] = {
      {IPPROTO_TCP, TCP_NODELAY, 1},
      {SOL_SOCKET, SO_KEEPALIVE, 1},
      {IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_SECONDS},
      {IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_SECONDS},
      {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES},
  };
  for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
    /* Failures are harmless. */
    (void)setsockopt(fd, options[i].level, options[i].name, &options[i].value,
                     sizeof options[i].value);
  }
}

/* Untrusted connections */

static void count_rejection(const char *reason) {
  static struct metric *rejections;
  if (!rejections) {
    rejections = metric_counter(
        "pgcursus_connections_rejected_total",
        "Client connections rejected or closed, by reason: full (max_client_connections), address "
        "(max_connections_per_address), listener (its max_connections), evicted (unused and "
        "replaced by a new connection), proxy "
        "(invalid or missing PROXY protocol header) or login "
        "(authentication timed out).",
        "reason", NULL);
  }
  metric_add(metric_with(rejections, reason, NULL), 1);
}

/* The timeout is the same for all, so the oldest connection expires first. */
static void arm_login_timer(struct listener *listener) {
  const struct connection *first = listener->untrusted;
  if (listener->login_timeout_us == 0 || first == NULL) return;
  int64_t left = first->accepted_us + listener->login_timeout_us - clock_monotonic_us();
  ev_timer_set(&listener->login_timer, left > 0 ? (double)left / 1e6 : 0., 0.);
  ev_timer_start(listener->loop, &listener->login_timer);
}

static void add_untrusted(struct listener *listener, struct connection *connection) {
  connection->is_untrusted = true;
  connection->accepted_us = clock_monotonic_us();
  DL_APPEND2(listener->untrusted, connection, untrusted_prev, untrusted_next);
  DL_APPEND2(connection->origin->untrusted, connection, sibling_prev, sibling_next);
  if (!ev_is_active(&listener->login_timer)) arm_login_timer(listener);
}

static void remove_untrusted(struct listener *listener, struct connection *connection) {
  if (!connection->is_untrusted) return;
  connection->is_untrusted = false;
  DL_DELETE2(listener->untrusted, connection, untrusted_prev, untrusted_next);
  DL_DELETE2(connection->origin->untrusted, connection, sibling_prev, sibling_next);
}

void listener_trust(struct connection *connection) {
  remove_untrusted(connection->listener, connection);
}

static void on_login_timer(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  struct listener *listener = timer->data;
  int64_t latest_us = clock_monotonic_us() - listener->login_timeout_us;
  struct connection *first;
  while ((first = listener->untrusted) && first->accepted_us <= latest_us) {
    report_event(REPORT_INFO, "closing a connection", "peer", first->peer, "reason",
                 "authentication timed out", NULL);
    count_rejection("login");
    connection_close(first, "authentication timed out");
  }
  arm_login_timer(listener);
}

void listener_set_login_timeout(struct listener *listener, int64_t timeout_ms) {
  listener->login_timeout_us = timeout_ms * 1000;
  ev_timer_stop(listener->loop, &listener->login_timer);
  arm_login_timer(listener);
}

/* Connection limits */

static void note_full(struct listener *listener) {
  listener->rejected_while_full++;
  if (listener->was_full) return;
  listener->was_full = true;
  char count[16];
  snprintf(count, sizeof count, "%u", listener->connection_count);
  report_event(REPORT_WARN,
               "connection limit reached; new connections evict unused ones or are "
               "rejected (see max_client_connections)",
               "address", listener_address(listener), "connections", count, NULL);
}

/* Logs recovery only once a tenth of the slots is free, so that a broker at its limit does not log
 * for every connection. */
static void note_room(struct listener *listener) {
  unsigned max = listener->options.max_connections;
  if (!listener->was_full || listener->is_stopped ||
      listener->connection_count > max - (max + 9) / 10)
    return;
  char count[16];
  snprintf(count, sizeof count, "%u", listener->rejected_while_full);
  report_event(REPORT_INFO, "connection count is below the limit again", "address",
               listener_address(listener), "rejected", count, NULL);
  listener->was_full = false;
  listener->rejected_while_full = 0;
}

/* At a limit, an untrusted connection is evicted so that idle sockets cannot lock clients out: the
 * oldest from the same origin, or else the oldest overall. A connection flood thus evicts its own
 * connections. */
static bool evict(struct connection *victim) {
  if (!victim) return false;
  count_rejection("evicted");
  connection_close(victim, "evicted by a new connection");
  return true;
}

static bool origin_is_full(const struct listener *listener, const struct origin *origin) {
  unsigned max = listener->options.max_connections_per_address;
  return max && origin != &listener->proxies && origin->connection_count > max;
}

/* Finds a slot in a full origin for a new connection, which is counted there but not yet listed as
 * untrusted. Returns NULL, or the reason for rejecting the connection. */
static const char *make_room_in_origin(const struct origin *origin) {
  if (evict(origin->untrusted)) return NULL;
  count_rejection("address");
  return "max_connections_per_address reached";
}

/* Likewise in a full endpoint, which evicts only its own connections. */
static const char *make_room_in_endpoint(const struct endpoint *endpoint,
                                         const struct origin *origin) {
  struct connection *victim = origin->untrusted;
  while (victim && victim->endpoint != endpoint) victim = victim->sibling_next;
  if (!victim) victim = endpoint->listener->untrusted;
  while (victim && victim->endpoint != endpoint) victim = victim->untrusted_next;
  if (evict(victim)) return NULL;
  count_rejection("listener");
  return "max_connections of the listener reached";
}

/* Likewise for all limits. */
static const char *make_room(const struct endpoint *endpoint, int fd, const struct origin *origin) {
  struct listener *listener = endpoint->listener;
  const struct listener_options *options = &listener->options;
  bool is_full = listener->connection_count >= options->max_connections ||
                 (options->descriptor_limit && (unsigned)fd >= options->descriptor_limit);
  if (is_full) note_full(listener);
  if (origin_is_full(listener, origin)) {
    const char *problem = make_room_in_origin(origin);
    if (problem) return problem;
    is_full = false;
  }
  if (endpoint->max_connections && endpoint->connection_count >= endpoint->max_connections) {
    return make_room_in_endpoint(endpoint, origin);
  }
  if (!is_full) return NULL;
  if (origin != &listener->proxies && evict(origin->untrusted)) return NULL;
  if (evict(listener->untrusted)) return NULL;
  count_rejection("full");
  return "max_client_connections reached";
}

static void network_of(const struct sockaddr_storage *address, uint8_t network[8]) {
  memset(network, 0, 8);
  if (address->ss_family == AF_INET6) {
    memcpy(network, &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr, 8);
  } else if (address->ss_family == AF_INET) {
    memcpy(network + 4, &((const struct sockaddr_in *)(const void *)address)->sin_addr, 4);
  }
}

/* Finds or creates the origin and increments its connection count. NULL stands for a proxy. */
static struct origin *enter_origin(struct listener *listener,
                                   const struct sockaddr_storage *address) {
  if (!address) {
    listener->proxies.connection_count++;
    return &listener->proxies;
  }
  uint8_t network[8];
  network_of(address, network);
  struct origin *origin;
  HASH_FIND(hh, listener->origins, network, sizeof network, origin);
  if (!origin) {
    origin = memory_allocate_zeroed(1, sizeof *origin);
    memcpy(origin->network, network, sizeof network);
    HASH_ADD(hh, listener->origins, network, sizeof network, origin);
  }
  origin->connection_count++;
  return origin;
}

static void leave_origin(struct listener *listener, struct origin *origin) {
  if (--origin->connection_count || origin == &listener->proxies) return;
  HASH_DEL(listener->origins, origin);
  free(origin);
}

/* Connections */

static void remove_admitted(struct listener *listener, struct connection *connection) {
  remove_untrusted(listener, connection);
  leave_origin(listener, connection->origin);
  connection->origin = NULL;
  DL_DELETE2(listener->connections, connection, list_prev, list_next);
  listener->connection_count--;
  connection->endpoint->connection_count--;
  note_room(listener);
}

static void on_connection_released(struct connection *connection, void *context) {
  struct listener *listener = context;
  if (connection->rejection) {
    DL_DELETE2(listener->rejected, connection, list_prev, list_next);
  } else {
    remove_admitted(listener, connection);
  }
}

static bool may_explain_rejection(struct listener *listener) {
  int64_t second = clock_monotonic_us() / 1000000;
  if (second != listener->explanations_second) listener->explanations = 0;
  listener->explanations_second = second;
  return listener->options.on_reject && listener->explanations++ < MAX_EXPLANATIONS_PER_SECOND;
}

/* The oldest makes room, so that silent sockets do not keep a client from its explanation. */
static void add_rejected(struct listener *listener, struct connection *connection,
                         const char *reason) {
  struct connection *each;
  unsigned count;
  DL_COUNT2(listener->rejected, each, count, list_next);
  if (count == MAX_REJECTED) connection_close(listener->rejected, listener->rejected->rejection);
  connection->rejection = reason;
  DL_APPEND2(listener->rejected, connection, list_prev, list_next);
}

const char *listener_rejection(const struct connection *connection) {
  return connection->rejection;
}

/* Starts TLS and passes the connection to the front end. */
static void start_connection(struct listener *listener, struct connection *connection) {
  if (connection->endpoint->tls) {
    void *state;
    const struct transport_ops *ops =
        transport_tls_accept(connection->endpoint->tls, connection->fd, connection->peer, &state);
    if (!ops) {
      report_event(REPORT_WARN, "no memory for TLS", "peer", connection->peer, NULL);
      connection_close(connection, "no memory for TLS");
      return;
    }
    connection->ops = ops;
    connection->transport_state = state;
  }
  const struct listener_options *options = &listener->options;
  (connection->rejection ? options->on_reject : options->on_accept)(connection, options->context);
  if (connection->state == CONNECTION_NEW) connection_close(connection, "no front end attached");
}

/* Moves a proxy's connection, which is still untrusted, to its client's address. Returns NULL, or
 * the reason for rejecting it. */
static const char *move_to_client(struct listener *listener, struct connection *connection,
                                  const struct sockaddr_storage *address) {
  char peer[SOCKET_ADDRESS_SIZE];
  socket_format_address(address, sizeof *address, peer);
  free(connection->peer);
  connection->peer = memory_copy_text(peer);
  struct origin *origin = enter_origin(listener, address);
  const char *problem = origin_is_full(listener, origin) ? make_room_in_origin(origin) : NULL;
  DL_DELETE2(connection->origin->untrusted, connection, sibling_prev, sibling_next);
  leave_origin(listener, connection->origin);
  connection->origin = origin;
  DL_APPEND2(origin->untrusted, connection, sibling_prev, sibling_next);
  return problem;
}

static void on_proxy_header(struct connection *connection, const struct sockaddr_storage *source,
                            const char *problem) {
  struct listener *listener = connection->listener;
  bool is_above_limit = false;
  if (problem) {
    count_rejection("proxy");
  } else if (listener->is_stopped) {
    problem = "the broker is shutting down";
  } else if (source->ss_family != AF_UNSPEC && !connection->rejection) {
    problem = move_to_client(listener, connection, source);
    is_above_limit = problem != NULL;
  }
  if (problem) {
    report_event(REPORT_INFO, "rejecting a connection", "peer", connection->peer, "listener",
                 connection->endpoint->name, "reason", problem, NULL);
    if (!is_above_limit || !may_explain_rejection(listener)) {
      connection_close(connection, problem);
      return;
    }
    remove_admitted(listener, connection);
    add_rejected(listener, connection, problem);
  }
  start_connection(listener, connection);
}

static struct connection *create_connection(struct endpoint *endpoint, int fd, const char *peer) {
  struct listener *listener = endpoint->listener;
  const struct connection_options options = {.fd = fd,
                                             .ops = &transport_plain,
                                             .peer = memory_copy_text(peer),
                                             .write_timeout_ms = listener->options.write_timeout_ms,
                                             .on_released = on_connection_released,
                                             .listener = listener};
  set_socket_options(fd);
  struct connection *connection = connection_create(listener->context, &options);
  connection->endpoint = endpoint;
  return connection;
}

static void add_admitted(struct listener *listener, struct connection *connection,
                         struct origin *origin) {
  connection->origin = origin;
  add_untrusted(listener, connection);
  DL_APPEND2(listener->connections, connection, list_prev, list_next);
  listener->connection_count++;
  connection->endpoint->connection_count++;
}

static bool is_proxy(const struct endpoint *endpoint, const struct sockaddr_storage *address) {
  for (unsigned i = 0; i < endpoint->proxy_count; i++) {
    if (subnet_contains(&endpoint->proxies[i], address)) return true;
  }
  return false;
}

/* If a socket's descriptor is above the limit, moves it to the descriptor that an eviction has just
 * freed. Otherwise the next client would get that descriptor and be admitted without an
 * eviction. */
static int renumber_socket(const struct listener *listener, int fd) {
  unsigned limit = listener->options.descriptor_limit;
  if (!limit || (unsigned)fd < limit) return fd;
  int lower = fcntl(fd, F_DUPFD_CLOEXEC, 0);
  if (lower < 0) return fd;
  close(fd);
  return lower;
}

/* Admits or rejects a new socket. A client that was left in the listen queue instead could not
 * try another broker. */
static void on_accept(void *owner, int fd, const struct sockaddr_storage *address,
                      socklen_t length) {
  struct endpoint *endpoint = owner;
  struct listener *listener = endpoint->listener;
  char peer[SOCKET_ADDRESS_SIZE];
  socket_format_address(address, length, peer);
  bool is_proxied = is_proxy(endpoint, address);
  struct origin *origin = enter_origin(listener, is_proxied ? NULL : address);
  const char *problem = make_room(endpoint, fd, origin);
  if (problem) {
    report_event(REPORT_INFO, "rejecting a connection", "peer", peer, "listener", endpoint->name,
                 "reason", problem, NULL);
    leave_origin(listener, origin);
    if (!may_explain_rejection(listener)) {
      close(fd);
      return;
    }
  }
  struct connection *connection =
      create_connection(endpoint, problem ? fd : renumber_socket(listener, fd), peer);
  if (problem) {
    add_rejected(listener, connection, problem);
  } else {
    add_admitted(listener, connection, origin);
  }
  if (is_proxied) {
    proxy_reader_start(connection, listener->options.proxy_timeout_ms, on_proxy_header);
  } else {
    start_connection(listener, connection);
  }
}

struct listener *listener_open(struct ev_loop *loop, const struct listener_options *options) {
  struct listener *listener = memory_allocate_zeroed(1, sizeof *listener);
  listener->loop = loop;
  listener->context = net_context_create(loop, options->budget);
  listener->options = *options;
  ev_timer_init(&listener->login_timer, on_login_timer, 0., 0.);
  listener->login_timer.data = listener;
  return listener;
}

bool listener_bind(struct listener *listener, struct endpoint *endpoint, const char *host,
                   const char *port, const struct socket_sharing *sharing, char **reason) {
  struct acceptor *acceptor = &endpoint->acceptor;
  acceptor->on_accept = on_accept;
  acceptor->owner = endpoint;
  if (!acceptor_open(acceptor, listener->loop, host, port, sharing, reason)) return false;
  endpoint->listener = listener;
  LL_APPEND(listener->endpoints, endpoint);
  return true;
}

const char *listener_address(const struct listener *listener) {
  return listener->endpoints->acceptor.address;
}

unsigned listener_capacity(const struct listener *listener) {
  unsigned max = listener->options.max_connections, limit = listener->options.descriptor_limit;
  return limit && limit < max ? limit : max;
}

unsigned listener_connection_count(const struct listener *listener) {
  return listener->connection_count;
}

void listener_close_revoked(struct listener *listener) {
  struct connection *connection, *next;
  DL_FOREACH_SAFE2(listener->connections, connection, next, list_next) {
    if (connection_is_closed(connection) || connection->ops == &transport_plain ||
        transport_tls_reverify(connection->endpoint->tls, connection->transport_state)) {
      continue;
    }
    report_event(REPORT_INFO, "closing a connection", "peer", connection->peer, "reason",
                 "the client certificate is revoked", NULL);
    connection_close(connection, "the client certificate is revoked");
  }
}

void listener_stop(struct listener *listener) {
  listener->is_stopped = true;
  for (struct endpoint *endpoint = listener->endpoints; endpoint; endpoint = endpoint->next) {
    acceptor_stop(&endpoint->acceptor);
  }
}

/* Closing a connection removes it from the list, and may close others. */
void listener_close(struct listener *listener) {
  listener_stop(listener);
  while (listener->connections)
    connection_close(listener->connections, "the broker is shutting down");
  while (listener->rejected) connection_close(listener->rejected, "the broker is shutting down");
  ev_timer_stop(listener->loop, &listener->login_timer);
  net_context_free(listener->context);
  free(listener);
}
