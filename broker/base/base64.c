#include "base/base64.h"

#include <ctype.h>
#include <openssl/evp.h>

/* OpenSSL accepts white space and misplaced padding, so the text is checked first. */
char *base64_decode(struct slice text, struct arena *arena, size_t *length) {
  if (text.length % 4) return NULL;
  size_t padding = 0;
  while (padding < 2 && padding < text.length && text.data[text.length - padding - 1] == '=') {
    padding++;
  }
  for (size_t i = 0; i < text.length - padding; i++) {
    if (!isalnum(text.data[i]) && text.data[i] != '+' && text.data[i] != '/') return NULL;
  }
  char *bytes = arena_try_allocate(arena, text.length / 4 * 3 + 1);
  if (bytes == NULL) return NULL;
  if (text.length && EVP_DecodeBlock((uint8_t *)bytes, text.data, (int)text.length) < 0) {
    return NULL;
  }
  *length = text.length / 4 * 3 - padding;
  bytes[*length] = '\0';
  return bytes;
}

void base64_append(struct buffer *out, struct slice bytes) {
  uint8_t *text = buffer_reserve(out, (bytes.length + 2) / 3 * 4 + 1); /* and a NUL */
  out->length += (size_t)EVP_EncodeBlock(text, bytes.data, (int)bytes.length);
}
