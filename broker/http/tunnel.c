/* Each direction buffers one TLS record, and reads again only after that has been written. */
#include "http/tunnel.h"

#include <errno.h>
#include <ev.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/socket.h"
#include "net/transport.h"

enum {
  RECORD_SIZE = 16384,
  TLS_HANDSHAKE_RECORD = 22, /* RFC 8446, section 5.1 */
  HANDSHAKES_PER_ITERATION_US = 2000,
  WRITE_TIMEOUT_SECONDS = 10,
};

struct pending {
  uint8_t bytes[RECORD_SIZE];
  size_t start, end;
};

struct tunnel {
  struct tunnel_context *context;
  void *owner;
  ev_io client, server;
  ev_timer write_timeout;          /* libmicrohttpd times out the other waits */
  const struct transport_ops *ops; /* NULL until the client's first byte arrives */
  void *transport;
  bool input_ended;
  struct pending input, output;
  char peer[SOCKET_ADDRESS_SIZE];
};

static bool is_empty(const struct pending *pending) {
  return pending->start == pending->end;
}

static void set_length(struct pending *pending, ssize_t length) {
  pending->start = 0;
  pending->end = (size_t)length;
}

static bool would_block(void) {
  return errno == EAGAIN || errno == EINTR;
}

/* This and the following steps return false if the tunnel has ended. */
static bool choose_transport(struct tunnel *tunnel) {
  uint8_t first;
  ssize_t count = recv(tunnel->client.fd, &first, 1, MSG_PEEK);
  if (count <= 0) return count < 0 && would_block();
  tunnel->ops = first != TLS_HANDSHAKE_RECORD
                    ? &transport_plain
                    : transport_tls_accept(tunnel->context->tls, tunnel->client.fd, tunnel->peer,
                                           &tunnel->transport);
  return tunnel->ops != NULL;
}

/* Handshakes get a limited time per iteration of the event loop. The socket of a postponed one
 * stays readable. */
static ssize_t read_client(struct tunnel *tunnel) {
  struct tunnel_context *context = tunnel->context;
  if (context->iteration != ev_iteration(context->loop)) {
    context->iteration = ev_iteration(context->loop);
    context->handshakes_us = 0;
  }
  bool is_handshake = tunnel->ops->is_handshaking(tunnel->transport);
  if (is_handshake && context->handshakes_us >= HANDSHAKES_PER_ITERATION_US) {
    errno = EAGAIN;
    return -1;
  }
  int64_t started_us = clock_monotonic_us();
  ssize_t count =
      tunnel->ops->read(tunnel->client.fd, tunnel->transport, tunnel->input.bytes, RECORD_SIZE);
  if (is_handshake) context->handshakes_us += clock_monotonic_us() - started_us;
  return count;
}

static bool relay_input(struct tunnel *tunnel) {
  struct pending *input = &tunnel->input;
  if (tunnel->ops == NULL && !choose_transport(tunnel)) return false;
  if (tunnel->ops == NULL || tunnel->input_ended) return true;
  if (is_empty(input)) {
    ssize_t count = read_client(tunnel);
    if (count < 0) return would_block();
    if (count == 0) {
      tunnel->input_ended = true;
      return shutdown(tunnel->server.fd, SHUT_WR) == 0;
    }
    set_length(input, count);
  }
  ssize_t sent =
      send(tunnel->server.fd, input->bytes + input->start, input->end - input->start, MSG_NOSIGNAL);
  if (sent >= 0) {
    input->start += (size_t)sent;
  } else if (!would_block()) { /* the server has closed, but its response may be pending */
    set_length(input, 0);
    tunnel->input_ended = true;
  }
  return true;
}

static bool relay_output(struct tunnel *tunnel) {
  struct pending *output = &tunnel->output;
  if (is_empty(output)) {
    ssize_t count = recv(tunnel->server.fd, output->bytes, RECORD_SIZE, 0);
    if (count <= 0) return count < 0 && would_block();
    if (tunnel->ops == NULL) return false;
    set_length(output, count);
    ev_timer_again(tunnel->context->loop, &tunnel->write_timeout);
  }
  const struct iovec part = {output->bytes + output->start, output->end - output->start};
  ssize_t sent = tunnel->ops->write(tunnel->client.fd, tunnel->transport, &part, 1);
  if (sent < 0) return would_block();
  output->start += (size_t)sent;
  if (is_empty(output)) ev_timer_stop(tunnel->context->loop, &tunnel->write_timeout);
  return true;
}

static void watch(struct ev_loop *loop, ev_io *watcher, int events) {
  if (ev_is_active(watcher) && (watcher->events & (EV_READ | EV_WRITE)) == events) return;
  ev_io_stop(loop, watcher);
  ev_io_set(watcher, watcher->fd, events);
  if (events) ev_io_start(loop, watcher);
}

static void update_watchers(struct tunnel *tunnel) {
  struct ev_loop *loop = tunnel->context->loop;
  const struct transport_ops *ops = tunnel->ops ? tunnel->ops : &transport_plain;
  bool reads = is_empty(&tunnel->input) && !tunnel->input_ended;
  bool writes = !is_empty(&tunnel->output);
  int events = 0;
  if (reads) events |= ops->read_needs_write(tunnel->transport) ? EV_WRITE : EV_READ;
  if (writes) events |= ops->write_needs_read(tunnel->transport) ? EV_READ : EV_WRITE;
  watch(loop, &tunnel->client, events);
  watch(loop, &tunnel->server, (writes ? 0 : EV_READ) | (is_empty(&tunnel->input) ? 0 : EV_WRITE));
  if (reads && ops->has_pending_input(tunnel->transport)) {
    ev_feed_event(loop, &tunnel->client, EV_READ);
  }
}

static void on_ready(struct ev_loop *loop, ev_io *watcher, int revents) {
  (void)loop;
  (void)revents;
  struct tunnel *tunnel = watcher->data;
  if (relay_input(tunnel) && relay_output(tunnel)) {
    update_watchers(tunnel);
  } else {
    tunnel->context->on_end(tunnel->owner);
  }
}

static void on_write_timeout(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  const struct tunnel *tunnel = timer->data;
  tunnel->context->on_end(tunnel->owner);
}

struct tunnel *tunnel_open(struct tunnel_context *context, int fd, const char *peer, void *owner,
                           int *plain_fd) {
  int pair[2], on = 1;
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0) {
    close(fd);
    return NULL;
  }
  (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  struct tunnel *tunnel = memory_allocate_zeroed(1, sizeof *tunnel);
  tunnel->context = context;
  tunnel->owner = owner;
  snprintf(tunnel->peer, sizeof tunnel->peer, "%s", peer);
  ev_io_init(&tunnel->client, on_ready, fd, 0);
  ev_io_init(&tunnel->server, on_ready, pair[0], 0);
  ev_timer_init(&tunnel->write_timeout, on_write_timeout, 0., WRITE_TIMEOUT_SECONDS);
  tunnel->client.data = tunnel->server.data = tunnel->write_timeout.data = tunnel;
  update_watchers(tunnel);
  *plain_fd = pair[1];
  return tunnel;
}

bool tunnel_is_encrypted(const struct tunnel *tunnel) {
  return tunnel->transport != NULL;
}

bool tunnel_has_output(const struct tunnel *tunnel) {
  uint8_t next;
  return !is_empty(&tunnel->output) || recv(tunnel->server.fd, &next, 1, MSG_PEEK) > 0;
}

void tunnel_close(struct tunnel *tunnel) {
  struct ev_loop *loop = tunnel->context->loop;
  (void)relay_output(tunnel);
  ev_io_stop(loop, &tunnel->client);
  ev_io_stop(loop, &tunnel->server);
  ev_timer_stop(loop, &tunnel->write_timeout);
  (tunnel->ops ? tunnel->ops : &transport_plain)->close(tunnel->client.fd, tunnel->transport);
  close(tunnel->server.fd);
  explicit_bzero(&tunnel->input, sizeof tunnel->input); /* may hold a password */
  free(tunnel);
}
