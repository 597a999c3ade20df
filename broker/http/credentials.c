#include "http/credentials.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/base64.h"
#include "base/text.h"

#define HEX_DIGITS "0123456789abcdef"

bool credentials_decode_basic(const char *header, struct arena *arena, struct slice *user,
                              struct slice *password) {
  if (strncasecmp(header, "Basic ", 6) != 0) return false;
  struct slice encoded = text_trim(slice_text(header + 6));
  size_t length;
  char *text = base64_decode(encoded, arena, &length);
  if (text == NULL) return false;
  char *colon = strchr(text, ':');
  if (colon == NULL || strlen(text) != length) return false;
  *colon = '\0';
  *user = slice_text(text);
  *password = slice_text(colon + 1);
  return true;
}

const char *credentials_decode_cookie(const char *cookie, struct arena *arena) {
  size_t length = strspn(cookie, HEX_DIGITS) / 2;
  if (length == 0 || cookie[2 * length] != '.') return NULL;
  if (strlen(cookie + 2 * length + 1) != (size_t)2 * CREDENTIALS_SECRET_SIZE) return NULL;
  char *principal = arena_try_allocate(arena, length + 1);
  if (principal == NULL) return NULL;
  for (size_t i = 0; i < length; i++) {
    principal[i] = (char)strtoul((char[]){cookie[2 * i], cookie[2 * i + 1], '\0'}, NULL, 16);
    if (principal[i] == '\0') return NULL;
  }
  principal[length] = '\0';
  return principal;
}
