#include "base/hex.h"

char *hex_format(char *text, struct slice bytes) {
  static const char digits[] = "0123456789abcdef";
  for (size_t i = 0; i < bytes.length; i++) {
    text[2 * i] = digits[bytes.data[i] >> 4];
    text[2 * i + 1] = digits[bytes.data[i] & 15];
  }
  text[2 * bytes.length] = '\0';
  return text;
}

void hex_append(struct buffer *out, struct slice bytes) {
  if (buffer_is_full(out)) return;
  hex_format((char *)buffer_reserve(out, 2 * bytes.length + 1), bytes);
  out->length += 2 * bytes.length;
}

char *hex_format_uuid(char text[static HEX_UUID_SIZE], const uint8_t uuid[static 16]) {
  char *at = text;
  for (int i = 0; i < 16; i++, at += 2) {
    if (i == 4 || i == 6 || i == 8 || i == 10) *at++ = '-';
    hex_format(at, slice_of(uuid + i, 1));
  }
  return text;
}
