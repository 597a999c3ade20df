/* Opens listening sockets and formats socket addresses. Blocks only at startup. */
#include "net/socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"

enum { LISTEN_BACKLOG = 4096 };
/* The process that has an address may be starting or stopping, so a refusal takes five seconds. */
enum { SHARING_ATTEMPTS = 25, SHARING_PAUSE_MS = 200 };

static char *listen_failure(const char *host, const char *port, const char *what) {
  return memory_format("cannot listen on %s:%s: %s", *host ? host : "*", port, what);
}

static bool set_option(int fd, int level, int name, int value) {
  return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

/* Returns the socket, or -1 with errno set. */
static int bind_socket(const struct addrinfo *address, bool shared, bool listens) {
  int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  bool ready = set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) &&
               (!shared || set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1)) &&
               (address->ai_family != AF_INET6 || set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1)) &&
               bind(fd, address->ai_addr, address->ai_addrlen) == 0 &&
               (!listens || listen(fd, LISTEN_BACKLOG) == 0);
  if (ready) return fd;
  int error = errno;
  close(fd);
  errno = error;
  return -1;
}

/* Listens exclusively if it can, and admits other processes only afterwards. Of two processes that
 * start together, the second therefore always finds the address in use. */
static int open_socket(const struct addrinfo *address, const struct socket_sharing *sharing,
                       bool listens) {
  if (sharing == NULL) return bind_socket(address, false, listens);
  char text[SOCKET_ADDRESS_SIZE];
  socket_format_address((const struct sockaddr_storage *)(void *)address->ai_addr,
                        address->ai_addrlen, text);
  for (unsigned attempt = 0; attempt < SHARING_ATTEMPTS; attempt++) {
    int fd = bind_socket(address, false, listens);
    if (fd >= 0) set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1);
    if (fd >= 0 || errno != EADDRINUSE) return fd;
    if (sharing->may_share(sharing->context, text)) return bind_socket(address, true, listens);
    poll(NULL, 0, SHARING_PAUSE_MS);
  }
  errno = EADDRINUSE;
  return -1;
}

static uint16_t *port_of(struct sockaddr *address) {
  return address->sa_family == AF_INET6 ? &((struct sockaddr_in6 *)(void *)address)->sin6_port
                                        : &((struct sockaddr_in *)(void *)address)->sin_port;
}

/* Applies the port that the kernel chose for the first socket to the remaining addresses. */
static void share_port(int fd, struct addrinfo *rest) {
  struct sockaddr_storage bound = {0};
  socklen_t length = sizeof bound;
  if (getsockname(fd, (struct sockaddr *)&bound, &length) != 0) return;
  for (; rest; rest = rest->ai_next) {
    /* The static analyzer does not see that getsockname() has filled in `bound`. */
    *port_of(rest->ai_addr) = *port_of((struct sockaddr *)&bound);  // NOLINT
  }
}

/* Returns the result of getaddrinfo(). */
static int resolve(const char *host, const char *port, struct addrinfo **addresses) {
  struct addrinfo hints = {
      .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
  bool every_address = !*host || strcmp(host, "*") == 0;
  return getaddrinfo(every_address ? NULL : host, port, &hints, addresses);
}

static unsigned open_sockets(const char *host, const char *port,
                             const struct socket_sharing *sharing, bool listens,
                             int fds[SOCKET_LISTEN_MAX], char **reason) {
  struct addrinfo *addresses;
  int failure = resolve(host, port, &addresses);
  if (failure) {
    *reason = listen_failure(host, port, gai_strerror(failure));
    return 0;
  }
  unsigned count = 0;
  int error = 0;
  for (struct addrinfo *a = addresses; a && count < SOCKET_LISTEN_MAX; a = a->ai_next) {
    fds[count] = open_socket(a, sharing, listens);
    if (fds[count] >= 0) {
      if (count++ == 0) share_port(fds[0], a->ai_next);
      continue;
    }
    error = errno;
    /* Skip an unsupported address family, but fail if the port is in use or not permitted. */
    if (error == EADDRINUSE || error == EACCES) break;
  }
  freeaddrinfo(addresses);
  if (error == EADDRINUSE || error == EACCES) {
    while (count) close(fds[--count]);
  }
  bool is_refused = error == EADDRINUSE && sharing;
  if (!count) *reason = listen_failure(host, port, is_refused ? sharing->refusal : strerror(error));
  return count;
}

unsigned socket_listen(const char *host, const char *port, const struct socket_sharing *sharing,
                       int fds[SOCKET_LISTEN_MAX], char **reason) {
  return open_sockets(host, port, sharing, true, fds, reason);
}

char *socket_check_address(const char *host, const char *port,
                           const struct socket_sharing *sharing) {
  int fds[SOCKET_LISTEN_MAX];
  char *reason = NULL;
  unsigned count = open_sockets(host, port, sharing, false, fds, &reason);
  for (unsigned i = 0; i < count; i++) close(fds[i]);
  return reason;
}

void socket_format_address(const struct sockaddr_storage *address, socklen_t length,
                           char text[SOCKET_ADDRESS_SIZE]) {
  char host[INET6_ADDRSTRLEN], port[8];
  if (getnameinfo((const struct sockaddr *)address, length, host, sizeof host, port, sizeof port,
                  NI_NUMERICHOST | NI_NUMERICSERV) != 0 ||
      (address->ss_family != AF_INET && address->ss_family != AF_INET6)) {
    snprintf(text, SOCKET_ADDRESS_SIZE, "local");
    return;
  }
  if (address->ss_family == AF_INET6) {
    snprintf(text, SOCKET_ADDRESS_SIZE, "[%s]:%s", host, port);
  } else {
    snprintf(text, SOCKET_ADDRESS_SIZE, "%s:%s", host, port);
  }
}

void socket_local_address(int fd, char text[SOCKET_ADDRESS_SIZE]) {
  struct sockaddr_storage address = {0};
  socklen_t length = sizeof address;
  if (getsockname(fd, (struct sockaddr *)&address, &length) != 0) {
    snprintf(text, SOCKET_ADDRESS_SIZE, "unknown");
    return;
  }
  socket_format_address(&address, length, text);
}

bool socket_is_loopback(const struct sockaddr *address) {
  if (address->sa_family == AF_INET) {
    const struct sockaddr_in *four = (const void *)address;
    return ntohl(four->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
  }
  if (address->sa_family != AF_INET6) return false;
  const struct in6_addr *six = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
  return IN6_IS_ADDR_LOOPBACK(six) ||
         (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == IN_LOOPBACKNET);
}

bool socket_is_local(int fd) {
  struct sockaddr_storage address = {0};
  socklen_t length = sizeof address;
  return getsockname(fd, (struct sockaddr *)&address, &length) == 0 &&
         socket_is_loopback((struct sockaddr *)&address);
}

bool socket_host_is_local(const char *host) {
  struct addrinfo *addresses;
  if (resolve(host, "0", &addresses) != 0) return false;
  bool is_local = true;
  for (const struct addrinfo *a = addresses; a; a = a->ai_next) {
    if (!socket_is_loopback(a->ai_addr)) is_local = false;
  }
  freeaddrinfo(addresses);
  return is_local;
}

bool socket_watch_unsent(int fd) {
  int low_water = 1;
  if (setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &low_water, sizeof low_water) != 0) {
    return false;
  }
  struct pollfd writable = {.fd = fd, .events = POLLOUT};
  return poll(&writable, 1, 0) == 0;
}
