/* Accepts and counts connections, and enforces the connection limits by eviction or rejection.
 *
 * Owns the listening sockets, the list of open connections and the list of untrusted ones. */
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
#include "net/acceptor.h"
#include "net/connection_private.h"
#include "net/socket.h"

#define uthash_malloc(size) memory_allocate(size)
#include <uthash.h>

enum {
  /* A dead peer is detected after about two minutes. */
  KEEPALIVE_IDLE_SECONDS = 60,
  KEEPALIVE_INTERVAL_SECONDS = 10,
  KEEPALIVE_PROBES = 6,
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
  struct listener_options options; /* host and port are not kept */
  struct acceptor acceptor;

  struct connection *connections;
  unsigned connection_count;
  struct connection *untrusted; /* oldest first */
  int64_t login_timeout_us;     /* 0: none */
  ev_timer login_timer;         /* fires by the oldest one's deadline */
  struct origin *origins;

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
        "(max_connections_per_address), evicted (unused and replaced by a new connection) or login "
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
               "address", listener->acceptor.address, "connections", count, NULL);
}

/* Logs recovery only once a tenth of the slots is free, so that a broker at its limit does not log
 * for every connection. */
static void note_room(struct listener *listener) {
  unsigned max = listener->options.max_connections;
  if (!listener->was_full || !listener->acceptor.socket_count ||
      listener->connection_count > max - (max + 9) / 10)
    return;
  char count[16];
  snprintf(count, sizeof count, "%u", listener->rejected_while_full);
  report_event(REPORT_INFO, "connection count is below the limit again", "address",
               listener->acceptor.address, "rejected", count, NULL);
  listener->was_full = false;
  listener->rejected_while_full = 0;
}

/* Finds a slot for a new connection, which is already counted in `origin`. Returns NULL, or the
 * reason for rejecting the connection.
 *
 * At a limit, an untrusted connection is evicted so that idle sockets cannot lock clients out: the
 * oldest from the same origin, or else the oldest overall. A connection flood thus evicts its own
 * connections. */
static const char *make_room(struct listener *listener, int fd, const struct origin *origin) {
  const struct listener_options *options = &listener->options;
  bool is_full = listener->connection_count >= options->max_connections ||
                 (options->descriptor_limit && (unsigned)fd >= options->descriptor_limit);
  bool address_is_full = options->max_connections_per_address &&
                         origin->connection_count > options->max_connections_per_address;
  if (!is_full && !address_is_full) return NULL;
  if (is_full) note_full(listener);
  struct connection *victim = origin->untrusted;
  if (!victim && !address_is_full) victim = listener->untrusted;
  if (victim) {
    count_rejection("evicted");
    connection_close(victim, "evicted by a new connection");
    return NULL;
  }
  count_rejection(address_is_full ? "address" : "full");
  return address_is_full ? "max_connections_per_address reached" : "max_client_connections reached";
}

static void network_of(const struct sockaddr_storage *address, uint8_t network[8]) {
  memset(network, 0, 8);
  if (address->ss_family == AF_INET6) {
    memcpy(network, &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr, 8);
  } else if (address->ss_family == AF_INET) {
    memcpy(network + 4, &((const struct sockaddr_in *)(const void *)address)->sin_addr, 4);
  }
}

/* Finds or creates the origin and increments its connection count. */
static struct origin *enter_origin(struct listener *listener,
                                   const struct sockaddr_storage *address) {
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
  if (--origin->connection_count) return;
  HASH_DEL(listener->origins, origin);
  free(origin);
}

/* Connections */

static void on_connection_released(struct connection *connection, void *context) {
  struct listener *listener = context;
  remove_untrusted(listener, connection);
  leave_origin(listener, connection->origin);
  DL_DELETE2(listener->connections, connection, list_prev, list_next);
  listener->connection_count--;
  note_room(listener);
}

static void add_connection(struct listener *listener, int fd, const char *peer,
                           struct origin *origin) {
  struct connection_options options = {.fd = fd,
                                       .ops = &transport_plain,
                                       .peer = memory_copy_text(peer),
                                       .write_timeout_ms = listener->options.write_timeout_ms,
                                       .on_released = on_connection_released,
                                       .listener = listener};
  if (listener->options.tls) {
    options.ops =
        transport_tls_accept(listener->options.tls, fd, options.peer, &options.transport_state);
    if (!options.ops) {
      report_event(REPORT_WARN, "no memory for TLS", "peer", peer, NULL);
      close(fd);
      free(options.peer);
      leave_origin(listener, origin);
      return;
    }
  }
  struct connection *connection = connection_create(listener->context, &options);
  connection->origin = origin;
  add_untrusted(listener, connection);
  DL_APPEND2(listener->connections, connection, list_prev, list_next);
  listener->connection_count++;
  listener->options.on_accept(connection, listener->options.context);
  if (connection->state == CONNECTION_NEW) connection_close(connection, "no front end attached");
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

/* Admits or rejects a new socket. Rejection closes it immediately, because a client left in the
 * listen queue could not try another broker. */
static void on_accept(void *owner, int fd, const struct sockaddr_storage *address,
                      socklen_t length) {
  struct listener *listener = owner;
  char peer[SOCKET_ADDRESS_SIZE];
  socket_format_address(address, length, peer);
  struct origin *origin = enter_origin(listener, address);
  const char *problem = make_room(listener, fd, origin);
  if (!problem) {
    set_socket_options(fd);
    add_connection(listener, renumber_socket(listener, fd), peer, origin);
    return;
  }
  report_event(REPORT_INFO, "rejecting a connection", "peer", peer, "reason", problem, NULL);
  leave_origin(listener, origin);
  close(fd);
}

struct listener *listener_open(struct ev_loop *loop, const struct listener_options *options,
                               char **reason) {
  struct listener *listener = memory_allocate_zeroed(1, sizeof *listener);
  listener->loop = loop;
  listener->context = net_context_create(loop, options->budget);
  listener->options = *options;
  listener->options.host = listener->options.port = NULL;
  ev_timer_init(&listener->login_timer, on_login_timer, 0., 0.);
  listener->login_timer.data = listener;
  listener->acceptor.on_accept = on_accept;
  listener->acceptor.owner = listener;
  if (!acceptor_open(&listener->acceptor, loop, options->host, options->port, true, reason)) {
    net_context_free(listener->context);
    free(listener);
    return NULL;
  }
  return listener;
}

const char *listener_address(const struct listener *listener) {
  return listener->acceptor.address;
}

bool listener_is_local(const struct listener *listener) {
  for (unsigned i = 0; i < listener->acceptor.socket_count; i++) {
    if (!socket_is_local(listener->acceptor.sockets[i].fd)) return false;
  }
  return true;
}

unsigned listener_connection_count(const struct listener *listener) {
  return listener->connection_count;
}

void listener_stop(struct listener *listener) {
  acceptor_stop(&listener->acceptor);
}

/* Closing a connection removes it from the list, and may close others. */
void listener_close(struct listener *listener) {
  listener_stop(listener);
  while (listener->connections)
    connection_close(listener->connections, "the broker is shutting down");
  ev_timer_stop(listener->loop, &listener->login_timer);
  net_context_free(listener->context);
  free(listener);
}
