/* Resolves a host name without blocking. getaddrinfo(3) has no timeout and cannot be cancelled, so
 * it runs in a thread, which may outlive the wait for it. */
#include <arpa/inet.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "connector.h"

struct lookup {
  atomic_int owners; /* the caller and the thread */
  atomic_bool is_done;
  int fd; /* readable once it is done; -1 without a thread */
  int status;
  struct addrinfo *addresses;
  const char *port; /* follows the host */
  char host[];
};

bool client_is_ip_address(const char *host) {
  unsigned char bytes[sizeof(struct in6_addr)];
  return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

void lookup_release(struct lookup *lookup) {
  if (lookup == NULL || --lookup->owners > 0) return;
  if (lookup->fd >= 0) close(lookup->fd);
  if (lookup->status == 0) freeaddrinfo(lookup->addresses);
  free(lookup);
}

static void resolve(struct lookup *lookup) {
  const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
  lookup->status = getaddrinfo(lookup->host, lookup->port, &hints, &lookup->addresses);
  lookup->is_done = true;
}

static void *run(void *argument) {
  struct lookup *lookup = argument;
  resolve(lookup);
  (void)eventfd_write(lookup->fd, 1);
  lookup_release(lookup);
  return NULL;
}

struct lookup *lookup_start(const char *host, const char *port) {
  size_t host_size = strlen(host) + 1, port_size = strlen(port) + 1;
  struct lookup *lookup = memory_allocate_zeroed(1, sizeof *lookup + host_size + port_size);
  if (lookup == NULL) return NULL;
  memcpy(lookup->host, host, host_size);
  lookup->port = memcpy(lookup->host + host_size, port, port_size);
  lookup->fd = client_is_ip_address(host) ? -1 : eventfd(0, EFD_CLOEXEC);
  lookup->owners = 2;
  pthread_t thread;
  if (lookup->fd >= 0 && client_start_thread(&thread, run, lookup)) {
    pthread_detach(thread);
  } else {
    lookup->owners = 1;
    resolve(lookup);
  }
  return lookup;
}

int lookup_fd(const struct lookup *lookup) {
  return lookup->fd;
}

int lookup_result(const struct lookup *lookup, const struct addrinfo **addresses) {
  if (!lookup->is_done) return EAI_INPROGRESS;
  *addresses = lookup->addresses;
  return lookup->status;
}
