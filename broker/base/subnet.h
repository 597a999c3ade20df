/* IP address ranges in CIDR notation (RFC 4632, RFC 4291 section 2.3). Pure functions. */
#ifndef PGCURSUS_BASE_SUBNET_H
#define PGCURSUS_BASE_SUBNET_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/slice.h"

struct subnet {
  sa_family_t family; /* AF_INET or AF_INET6 */
  uint8_t bytes[16];  /* in network byte order */
  unsigned prefix_bits;
};

/* Parses "10.0.0.0/8", "fd00::/64" or a single address. Returns false if the text is malformed or
 * has bits set after the prefix, as in "10.0.0.5/8", which may have been meant as one host. */
bool subnet_parse(struct slice text, struct subnet *subnet) __attribute__((warn_unused_result));

/* The same, but bits after the prefix are allowed, and have no effect. */
bool subnet_parse_leniently(struct slice text, struct subnet *subnet)
    __attribute__((warn_unused_result));

/* An IPv4 range contains no IPv6 address, and vice versa. */
bool subnet_contains(const struct subnet *subnet, const struct sockaddr_storage *address);

/* The same for an address in text form. No range contains text that is not an address. */
bool subnet_contains_text(const struct subnet *subnet, struct slice address);

/* The key by which to limit a host: the /64 of an IPv6 address, in which one host can use any
 * address, written to `storage`. Other text, including an IPv4-mapped address, is returned as is.
 */
struct slice subnet_of_host(struct slice address, char storage[INET6_ADDRSTRLEN]);

#endif
