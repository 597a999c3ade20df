/* Shared by the client listener and the HTTP server, which enforce their own connection limits. */
#include "net/acceptor.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/report.h"

enum { ACCEPTS_PER_ITERATION = 64 };
#define PAUSE_SECONDS 0.1

static void acceptor_watch(struct acceptor *acceptor, bool watch) {
  for (unsigned i = 0; i < acceptor->socket_count; i++) {
    if (watch) {
      ev_io_start(acceptor->loop, &acceptor->sockets[i]);
    } else {
      ev_io_stop(acceptor->loop, &acceptor->sockets[i]);
    }
  }
}

static void on_pause_end(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  acceptor_watch(timer->data, true);
}

/* The listening socket stays readable, so without a pause the loop would spin. */
static void acceptor_pause(struct acceptor *acceptor, int error) {
  report_event(REPORT_WARN, "cannot accept connections; they wait in the listen queue", "address",
               acceptor->address, "reason", strerror(error), NULL);
  acceptor_watch(acceptor, false);
  ev_timer_set(&acceptor->pause, PAUSE_SECONDS, 0.);
  ev_timer_start(acceptor->loop, &acceptor->pause);
}

/* Errors that affect only one pending connection; see accept(2). */
static bool failure_is_of_one_connection(int error) {
  return error == EINTR || error == ECONNABORTED || error == EPROTO || error == ENETDOWN ||
         error == ENOPROTOOPT || error == EHOSTDOWN || error == EHOSTUNREACH ||
         error == ENETUNREACH || error == EPERM;
}

static void on_acceptable(struct ev_loop *loop, ev_io *watcher, int revents) {
  (void)loop;
  (void)revents;
  struct acceptor *acceptor = watcher->data;
  for (unsigned i = 0; i < ACCEPTS_PER_ITERATION && acceptor->socket_count; i++) {
    struct sockaddr_storage address = {0};
    socklen_t length = sizeof address;
    int fd =
        accept4(watcher->fd, (struct sockaddr *)&address, &length, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) {
      acceptor->on_accept(acceptor->owner, fd, &address, length);
    } else if (!failure_is_of_one_connection(errno)) {
      if (errno != EAGAIN && errno != EWOULDBLOCK) acceptor_pause(acceptor, errno);
      break;
    }
  }
}

bool acceptor_open(struct acceptor *acceptor, struct ev_loop *loop, const char *host,
                   const char *port, const struct socket_sharing *sharing, char **reason) {
  int fds[SOCKET_LISTEN_MAX];
  acceptor->loop = loop;
  acceptor->socket_count = socket_listen(host, port, sharing, fds, reason);
  if (!acceptor->socket_count) return false;
  socket_local_address(fds[0], acceptor->address);
  acceptor->is_local = true;
  for (unsigned i = 0; i < acceptor->socket_count; i++) {
    if (!socket_is_local(fds[i])) acceptor->is_local = false;
    ev_io_init(&acceptor->sockets[i], on_acceptable, fds[i], EV_READ);
    acceptor->sockets[i].data = acceptor;
  }
  ev_timer_init(&acceptor->pause, on_pause_end, 0., 0.);
  acceptor->pause.data = acceptor;
  acceptor_watch(acceptor, true);
  return true;
}

void acceptor_stop(struct acceptor *acceptor) {
  if (!acceptor->socket_count) return;
  ev_timer_stop(acceptor->loop, &acceptor->pause);
  acceptor_watch(acceptor, false);
  /* Close them: with SO_REUSEPORT the kernel would keep queueing connections on an ignored
   * socket. */
  for (unsigned i = 0; i < acceptor->socket_count; i++) close(acceptor->sockets[i].fd);
  acceptor->socket_count = 0;
}
