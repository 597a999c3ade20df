/* Listening sockets and addresses as text, for the listener and for HTTP. */
#ifndef PGCURSUS_NET_SOCKET_H
#define PGCURSUS_NET_SOCKET_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

enum {
  SOCKET_LISTEN_MAX = 4,    /* maximum addresses per host name */
  SOCKET_ADDRESS_SIZE = 64, /* "[address]:port" with its NUL */
};

/* Decides with which other processes a socket shares its address (SO_REUSEPORT). */
struct socket_sharing {
  /* Called for an "address:port" that is in use, and again for a few seconds while it says no. */
  bool (*may_share)(const char *context, const char *address);
  const char *context;
  const char *refusal; /* the error message if it keeps saying no */
};

/* Opens non-blocking listening sockets on every address of `host` ("*" or "" = all interfaces).
 * With port "0" they all get the same free port. With `sharing` NULL, no other process can use the
 * addresses. Returns the number of sockets in `fds`, or 0 with `*reason` set, which the caller
 * frees. */
unsigned socket_listen(const char *host, const char *port, const struct socket_sharing *sharing,
                       int fds[SOCKET_LISTEN_MAX], char **reason)
    __attribute__((warn_unused_result));

/* Returns why socket_listen() would fail, which the caller frees, or NULL. It only binds, so it
 * takes no connection from a process that shares the port. */
char *socket_check_address(const char *host, const char *port, const struct socket_sharing *sharing)
    __attribute__((warn_unused_result));

/* The local address of `fd` as "address:port" or "[address]:port". */
void socket_local_address(int fd, char text[SOCKET_ADDRESS_SIZE]);

/* Formats any address the same way, or as "local" if it is not an IP address. */
void socket_format_address(const struct sockaddr_storage *address, socklen_t length,
                           char text[SOCKET_ADDRESS_SIZE]);

/* True for 127.0.0.0/8, also as IPv4-mapped addresses, and for ::1. */
bool socket_is_loopback(const struct sockaddr *address);

/* True when `fd` is bound to a loopback address. */
bool socket_is_local(int fd);

/* True if socket_listen() would bind only loopback addresses. False if `host` does not resolve. */
bool socket_host_is_local(const char *host);

/* True if the kernel has output of a live TCP connection that it has not sent yet. From this call
 * on, `fd` is writable only when there is none (tcp_notsent_lowat in Linux's "IP Sysctl"). */
bool socket_watch_unsent(int fd);

#endif
