/* A library for LD_PRELOAD that redirects connections to 169.254.0.0/16, where AWS's credential
 * endpoints are, to the port LINK_LOCAL_PORT of 127.0.0.1. */
#include <arpa/inet.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, const struct sockaddr *address, socklen_t length) {
  const struct sockaddr_in *wanted = (const void *)address;
  struct sockaddr_in local = {.sin_family = AF_INET,
                              .sin_port = htons((uint16_t)atoi(getenv("LINK_LOCAL_PORT"))),
                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  if (address->sa_family == AF_INET && ntohl(wanted->sin_addr.s_addr) >> 16 == 0xA9FE) {
    address = (const void *)&local;
  }
  return (int)syscall(SYS_connect, fd, address, length);
}
