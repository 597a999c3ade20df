/* Accepts connections on listening sockets and passes the descriptors to an owner. If accept()
 * fails, for example for lack of descriptors, accepting pauses briefly. */
#ifndef PGCURSUS_NET_ACCEPTOR_H
#define PGCURSUS_NET_ACCEPTOR_H

#include <ev.h>
#include <stdbool.h>
#include <sys/socket.h>

#include "net/socket.h"

struct acceptor {
  /* Takes ownership of the non-blocking `fd`. May stop the acceptor. */
  void (*on_accept)(void *owner, int fd, const struct sockaddr_storage *address, socklen_t length);
  void *owner;

  /* Set by acceptor_open(). */
  char address[SOCKET_ADDRESS_SIZE]; /* the bound "host:port" */
  bool is_local;                     /* bound to loopback addresses only */
  struct ev_loop *loop;
  ev_io sockets[SOCKET_LISTEN_MAX];
  unsigned socket_count; /* 0 = stopped */
  ev_timer pause;
};

/* Binds with socket_listen() and starts accepting. Set `on_accept` and `owner` first. On failure
 * returns false and sets `*reason`, which the caller frees. */
bool acceptor_open(struct acceptor *acceptor, struct ev_loop *loop, const char *host,
                   const char *port, const struct socket_sharing *sharing, char **reason)
    __attribute__((warn_unused_result));

/* Closes the sockets. Idempotent. */
void acceptor_stop(struct acceptor *acceptor);

#endif
