/* Parses Boolean values. The CLI links this file without the rest of the loader. */
#include <strings.h>

#include "config/config.h"

bool config_parse_boolean(const char *text, bool *value) {
  static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "0", "1"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (strcasecmp(text, words[i]) != 0) continue;
    *value = i % 2;
    return true;
  }
  return false;
}
