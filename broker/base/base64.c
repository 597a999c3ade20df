#include "base/base64.h"

#include <ctype.h>
#include <limits.h>
#include <openssl/evp.h>

int base64_decode_lenient(struct slice text, uint8_t *out) {
  if (text.length == 0) return 0;
  if (text.length % 4 || text.length > INT_MAX) return -1;
  int length = EVP_DecodeBlock(out, text.data, (int)text.length);
  if (length < 0) return -1;
  return length - (text.data[text.length - 1] == '=') - (text.data[text.length - 2] == '=');
}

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
  if (bytes == NULL || base64_decode_lenient(text, (uint8_t *)bytes) < 0) return NULL;
  *length = text.length / 4 * 3 - padding;
  bytes[*length] = '\0';
  return bytes;
}

void base64_append(struct buffer *out, struct slice bytes) {
  if (buffer_is_full(out)) return;
  uint8_t *text = buffer_reserve(out, (bytes.length + 2) / 3 * 4 + 1); /* and a NUL */
  out->length += (size_t)EVP_EncodeBlock(text, bytes.data, (int)bytes.length);
}

void base64_format_uuid(char text[static BASE64_UUID_SIZE], const uint8_t uuid[static 16]) {
  char padded[BASE64_UUID_SIZE + 2];
  EVP_EncodeBlock((uint8_t *)padded, uuid, 16);
  for (char *at = padded; (at = strpbrk(at, "+/"));) *at = *at == '+' ? '-' : '_';
  memcpy(text, padded, BASE64_UUID_SIZE - 1);
  text[BASE64_UUID_SIZE - 1] = '\0';
}
