#include "base/subnet.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

static bool bit_at(const uint8_t *bytes, unsigned index) {
  return bytes[index / 8] & (0x80u >> index % 8);
}

bool subnet_parse_leniently(struct slice text, struct subnet *subnet) {
  char address[INET6_ADDRSTRLEN + sizeof "/128"] = "";
  if (text.length == 0 || text.length >= sizeof address) return false;
  memcpy(address, text.data, text.length);
  *subnet = (struct subnet){.family = strchr(address, ':') ? AF_INET6 : AF_INET};
  unsigned address_bits = subnet->family == AF_INET6 ? 128 : 32;
  subnet->prefix_bits = address_bits;
  char *slash = strchr(address, '/');
  if (slash) {
    char *end;
    unsigned long bits = strtoul(slash + 1, &end, 10);
    if (!isdigit((unsigned char)slash[1]) || *end || bits > address_bits) return false;
    subnet->prefix_bits = (unsigned)bits;
    *slash = '\0';
  }
  return inet_pton(subnet->family, address, subnet->bytes) == 1;
}

bool subnet_parse(struct slice text, struct subnet *subnet) {
  if (!subnet_parse_leniently(text, subnet)) return false;
  for (unsigned i = subnet->prefix_bits; i < 8 * sizeof subnet->bytes; i++) {
    if (bit_at(subnet->bytes, i)) return false;
  }
  return true;
}

static bool has_prefix(const struct subnet *subnet, const uint8_t *bytes) {
  for (unsigned i = 0; i < subnet->prefix_bits; i++) {
    if (bit_at(bytes, i) != bit_at(subnet->bytes, i)) return false;
  }
  return true;
}

bool subnet_contains(const struct subnet *subnet, const struct sockaddr_storage *address) {
  if (address->ss_family != subnet->family) return false;
  const uint8_t *bytes =
      subnet->family == AF_INET6
          ? ((const struct sockaddr_in6 *)(const void *)address)->sin6_addr.s6_addr
          : (const uint8_t *)&((const struct sockaddr_in *)(const void *)address)->sin_addr;
  return has_prefix(subnet, bytes);
}

bool subnet_contains_text(const struct subnet *subnet, struct slice address) {
  const uint8_t *zone = address.length ? memchr(address.data, '%', address.length) : NULL;
  if (zone) address.length = (size_t)(zone - address.data);
  struct subnet host;
  return subnet_parse(address, &host) && host.family == subnet->family &&
         has_prefix(subnet, host.bytes);
}

struct slice subnet_of_host(struct slice address, char storage[INET6_ADDRSTRLEN]) {
  struct in6_addr parsed;
  if (address.length == 0 || address.length >= INET6_ADDRSTRLEN) return address;
  memcpy(storage, address.data, address.length);
  storage[address.length] = '\0';
  storage[strcspn(storage, "%")] = '\0'; /* the zone of a link-local address */
  if (inet_pton(AF_INET6, storage, &parsed) != 1 || IN6_IS_ADDR_V4MAPPED(&parsed)) return address;
  memset(parsed.s6_addr + 8, 0, 8);
  return slice_text(inet_ntop(AF_INET6, &parsed, storage, INET6_ADDRSTRLEN));
}
