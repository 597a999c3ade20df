#include "base/credential.h"

#include <openssl/crypto.h>
#include <string.h>

#include "base/base64.h"
#include "base/text.h"

static const char *const mechanisms[PASSWORD_ALGORITHMS] = {"SCRAM-SHA-256", "SCRAM-SHA-512"};

struct credential_salt credential_random_salt(unsigned iterations) {
  struct credential_salt salt = {.length = PASSWORD_SALT_SIZE, .iterations = iterations};
  random_bytes(salt.bytes, salt.length);
  return salt;
}

void credential_derive(struct credential *credential, struct slice password) {
  uint8_t salted[PASSWORD_SHA512_SIZE];
  struct slice salt = slice_of(credential->salt.bytes, credential->salt.length);
  if (credential->algorithm == PASSWORD_SHA512) {
    password_hash_sha512(password, salt, credential->salt.iterations, salted);
  } else {
    password_hash_sha256(password, salt, credential->salt.iterations, salted);
  }
  credential_derive_from_salted(credential,
                                slice_of(salted, credential_key_size(credential->algorithm)));
  explicit_bzero(salted, sizeof salted);
}

void credential_derive_from_salted(struct credential *credential, struct slice salted_password) {
  enum password_algorithm algorithm = credential->algorithm;
  uint8_t client_key[PASSWORD_SHA512_SIZE];
  size_t size = password_hmac(algorithm, salted_password, slice_text("Client Key"), client_key);
  password_sum(algorithm, slice_of(client_key, size), credential->stored_key);
  password_hmac(algorithm, salted_password, slice_text("Server Key"), credential->server_key);
  explicit_bzero(client_key, sizeof client_key);
}

bool credential_equals(const struct credential *a, const struct credential *b) {
  return a->algorithm == b->algorithm &&
         CRYPTO_memcmp(a->stored_key, b->stored_key, credential_key_size(a->algorithm)) == 0;
}

static void append_field(struct buffer *out, char separator, const uint8_t *bytes, size_t size) {
  buffer_append_u8(out, (uint8_t)separator);
  base64_append(out, slice_of(bytes, size));
}

void credential_format(const struct credential *credential, struct buffer *out) {
  size_t size = credential_key_size(credential->algorithm);
  buffer_append_format(out, "%s$%u", mechanisms[credential->algorithm],
                       credential->salt.iterations);
  append_field(out, ':', credential->salt.bytes, credential->salt.length);
  append_field(out, '$', credential->stored_key, size);
  append_field(out, ':', credential->server_key, size);
}

/* Decodes base64 of at most `capacity` bytes. Returns their number, or -1. */
static int read_base64(struct slice text, uint8_t *out, size_t capacity) {
  uint8_t bytes[CREDENTIAL_MAX_SALT_SIZE + 3];
  if (text.length / 4 * 3 > sizeof bytes) return -1;
  int length = base64_decode_lenient(text, bytes);
  if (length < 0 || (size_t)length > capacity) return -1;
  memcpy(out, bytes, (size_t)length);
  return length;
}

static bool read_iterations(struct slice digits, unsigned *iterations) {
  *iterations = 0;
  for (size_t i = 0; i < digits.length; i++) {
    if (digits.data[i] < '0' || digits.data[i] > '9') return false;
    *iterations = *iterations * 10 + (unsigned)(digits.data[i] - '0');
    if (*iterations > PASSWORD_HASH_MAX_ITERATIONS) return false;
  }
  return *iterations >= CREDENTIAL_MIN_ITERATIONS;
}

bool credential_parse(struct slice text, struct credential *credential) {
  struct slice mechanism, iterations, salt, stored_key;
  if (!text_take_item(&text, '$', &mechanism) || !text_take_item(&text, ':', &iterations) ||
      !text_take_item(&text, '$', &salt) || !text_take_item(&text, ':', &stored_key)) {
    return false;
  }
  bool is_sha512 = slice_equals_text(mechanism, mechanisms[PASSWORD_SHA512]);
  credential->algorithm = is_sha512 ? PASSWORD_SHA512 : PASSWORD_SHA256;
  size_t size = credential_key_size(credential->algorithm);
  int salt_length = read_base64(salt, credential->salt.bytes, sizeof credential->salt.bytes);
  if (salt_length < 0) return false;
  credential->salt.length = (unsigned)salt_length;
  return slice_equals_text(mechanism, mechanisms[credential->algorithm]) &&
         read_iterations(iterations, &credential->salt.iterations) &&
         read_base64(stored_key, credential->stored_key, size) == (int)size &&
         read_base64(text, credential->server_key, size) == (int)size;
}
