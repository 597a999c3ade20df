#include "http/host.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "config/config.h"

struct slice host_authority_of(const char *url) {
  const char *start = strstr(url, "://");
  start = start ? start + 3 : url;
  return slice_of(start, strcspn(start, "/"));
}

static bool has_suffix(const char *name, const char *suffix) {
  size_t length = strlen(name), wanted = strlen(suffix);
  return length >= wanted && strcasecmp(name + length - wanted, suffix) == 0;
}

bool host_header_is_known(const struct config *config, const char *host) {
  static const char *const suffixes[] = {".localhost", ".internal", ".svc", ".cluster.local"};
  if (host == NULL || *host == '[') return true;
  char name[256];
  struct in_addr address;
  size_t length = strcspn(host, ":");
  if (length >= sizeof name) return false;
  memcpy(name, host, length);
  name[length] = '\0';
  if (!strchr(name, '.') || inet_pton(AF_INET, name, &address) == 1) return true;
  for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
    if (has_suffix(name, suffixes[i])) return true;
  }
  struct slice allowed = slice_text(config->http_allowed_hosts), item;
  while (text_take_item(&allowed, ',', &item)) {
    item = text_trim(item);
    if (slice_equals_ignoring_case(slice_text(name), item) || slice_equals_text(item, "*"))
      return true;
  }
  for (unsigned i = 0; i < config->listeners.count; i++) {
    const char *advertised = config->listeners.items[i].advertise.host;
    if (advertised && strcasecmp(name, advertised) == 0) return true;
  }
  return *config->console_url &&
         slice_equals_ignoring_case(slice_text(host), host_authority_of(config->console_url));
}
