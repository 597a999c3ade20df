/* Decoder of the PROXY protocol header, version 2, in which a load balancer passes on the address
 * of its client (HAProxy's proxy-protocol.txt, section 2.2). A pure function. */
#ifndef PGCURSUS_NET_PROXY_HEADER_H
#define PGCURSUS_NET_PROXY_HEADER_H

#include <stddef.h>
#include <sys/socket.h>

#include "base/slice.h"

/* Maximum size of a header in bytes, including its TLVs, which are skipped. */
enum { PROXY_HEADER_MAX = 4096 };

struct proxy_header {
  /* The size of the header as far as it is known, at most PROXY_HEADER_MAX. If it exceeds the
   * input, the header is incomplete: read up to this size and decode again. */
  size_t length;
  /* The client's address. AF_UNSPEC if the header is incomplete or has no IP address, as with the
   * LOCAL command of a health check. An IPv4-mapped address is converted to IPv4. */
  struct sockaddr_storage source;
};

/* Decodes the start of `input`. Returns NULL, or a static error message as soon as the input cannot
 * be the start of a valid header. */
const char *proxy_header_decode(struct slice input, struct proxy_header *header)
    __attribute__((warn_unused_result));

#endif
