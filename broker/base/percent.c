#include "base/percent.h"

#include <ctype.h>

void percent_append(struct buffer *out, const char *text, const char *kept) {
  for (const uint8_t *at = (const uint8_t *)text; *at; at++) {
    if (isalnum(*at) || strchr("-._~", *at) || strchr(kept, *at)) {
      buffer_append_u8(out, *at);
    } else {
      buffer_append_format(out, "%%%02X", *at);
    }
  }
}
