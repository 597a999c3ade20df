#include "protocol/crs2/trailing_login.h"

#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"

static constexpr char first_word[] = "principal=";

static struct trailing_login digest_of(struct slice text) {
  struct trailing_login login = {.length = text.length};
  if (SHA256(text.data, text.length, login.digest) == nullptr) abort();
  return login;
}

struct trailing_login trailing_login_of(struct slice principal, struct slice token) {
  struct buffer text = {0};
  buffer_append_format(&text, "%s%.*s auth_token=", first_word, SLICE_PRINT(principal));
  buffer_append_slice(&text, token);
  struct trailing_login login = digest_of(buffer_slice(&text));
  buffer_release(&text);
  return login;
}

struct slice trailing_login_remove(const struct trailing_login *login, struct slice message) {
  if (login->length < sizeof first_word || message.length < login->length) return message;
  size_t start = message.length - login->length;
  if (memcmp(message.data + start, first_word, strlen(first_word)) != 0) return message;
  struct trailing_login found = digest_of(slice_of(message.data + start, login->length));
  if (CRYPTO_memcmp(found.digest, login->digest, sizeof found.digest) != 0) return message;
  /* The SDKs trim the message, so an empty one loses the space. */
  bool has_space = start > 0 && message.data[start - 1] == ' ';
  return slice_of(message.data, has_space ? start - 1 : start);
}
