#include "net/proxy_header.h"

#include <netinet/in.h>
#include <string.h>

static const uint8_t signature[12] = {0x0D, 0x0A, 0x0D, 0x0A, 0x00, 0x0D,
                                      0x0A, 0x51, 0x55, 0x49, 0x54, 0x0A};

/* Offsets in the fixed part, which follows the signature and precedes the addresses. */
enum { AT_COMMAND = 12, AT_FAMILY = 13, AT_LENGTH = 14, FIXED_LENGTH = 16 };
/* The version is in the high four bits. */
enum { COMMAND_LOCAL = 0x20, COMMAND_PROXY = 0x21 };
/* The address family is in the high four bits, and the transport in the low ones. */
enum { FAMILY_UNSPECIFIED = 0x00, FAMILY_TCP4 = 0x11, FAMILY_TCP6 = 0x21, FAMILY_UNIX = 0x31 };

static void set_ipv4(struct sockaddr_storage *source, const uint8_t *address, const uint8_t *port) {
  struct sockaddr_in v4 = {.sin_family = AF_INET};
  memcpy(&v4.sin_addr, address, sizeof v4.sin_addr);
  memcpy(&v4.sin_port, port, sizeof v4.sin_port);
  memcpy(source, &v4, sizeof v4);
}

static void set_ipv6(struct sockaddr_storage *source, const uint8_t *address, const uint8_t *port) {
  struct sockaddr_in6 v6 = {.sin6_family = AF_INET6};
  memcpy(&v6.sin6_addr, address, sizeof v6.sin6_addr);
  memcpy(&v6.sin6_port, port, sizeof v6.sin6_port);
  if (IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) {
    set_ipv4(source, address + 12, port);
  } else {
    memcpy(source, &v6, sizeof v6);
  }
}

/* `block` holds the source and destination addresses, then the two ports, then the TLVs. */
static const char *decode_source(uint8_t family, struct slice block,
                                 struct sockaddr_storage *source) {
  if (family == FAMILY_UNSPECIFIED || family == FAMILY_UNIX) return NULL;
  if (family != FAMILY_TCP4 && family != FAMILY_TCP6) {
    return "unsupported address family or transport in the PROXY protocol header";
  }
  size_t size = family == FAMILY_TCP4 ? sizeof(struct in_addr) : sizeof(struct in6_addr);
  if (block.length < 2 * (size + sizeof(in_port_t))) {
    return "the PROXY protocol header is too short for its addresses";
  }
  (family == FAMILY_TCP4 ? set_ipv4 : set_ipv6)(source, block.data, block.data + 2 * size);
  return NULL;
}

const char *proxy_header_decode(struct slice input, struct proxy_header *header) {
  *header = (struct proxy_header){.length = FIXED_LENGTH};
  size_t compared = input.length < sizeof signature ? input.length : sizeof signature;
  if (compared && memcmp(input.data, signature, compared) != 0) {
    return input.length >= 5 && memcmp(input.data, "PROXY", 5) == 0
               ? "PROXY protocol version 1 is not supported; configure the proxy for version 2"
               : "expected a PROXY protocol header, because the address is in proxy_protocol_from";
  }
  if (input.length < FIXED_LENGTH) return NULL;
  uint8_t command = input.data[AT_COMMAND];
  if (command != COMMAND_LOCAL && command != COMMAND_PROXY) {
    return "unsupported version or command in the PROXY protocol header";
  }
  size_t rest = (size_t)input.data[AT_LENGTH] << 8 | input.data[AT_LENGTH + 1];
  if (FIXED_LENGTH + rest > PROXY_HEADER_MAX) {
    return "the PROXY protocol header is larger than 4096 bytes";
  }
  header->length = FIXED_LENGTH + rest;
  if (input.length < header->length || command == COMMAND_LOCAL) return NULL;
  return decode_source(input.data[AT_FAMILY], slice_of(input.data + FIXED_LENGTH, rest),
                       &header->source);
}
