/* Password hashing using OpenSSL. Passwords are never retained or logged. */
#include "base/password_hash.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>

/* OpenSSL fails here only if it is out of memory or incorrectly installed. */
static void check_openssl(bool done) {
  if (done) return;
  fputs("OpenSSL cannot compute hashes or random numbers\n", stderr);
  abort();
}

static void derive(struct slice password, struct slice salt, unsigned iterations,
                   const EVP_MD *digest, int size, uint8_t *hash) {
  const char *text = password.length ? (const char *)password.data : "";
  check_openssl(PKCS5_PBKDF2_HMAC(text, (int)password.length, salt.data, (int)salt.length,
                                  (int)iterations, digest, size, hash) == 1);
}

void password_hash_sha256(struct slice password, struct slice salt, unsigned iterations,
                          uint8_t hash[PASSWORD_HASH_SIZE]) {
  derive(password, salt, iterations, EVP_sha256(), PASSWORD_HASH_SIZE, hash);
}

void password_hash_sha512(struct slice password, struct slice salt, unsigned iterations,
                          uint8_t hash[PASSWORD_SHA512_SIZE]) {
  derive(password, salt, iterations, EVP_sha512(), PASSWORD_SHA512_SIZE, hash);
}

void password_digest(struct slice key, struct slice password, uint8_t digest[PASSWORD_HASH_SIZE]) {
  const uint8_t *text = password.length ? password.data : (const uint8_t *)"";
  check_openssl(
      HMAC(EVP_sha256(), key.data, (int)key.length, text, password.length, digest, NULL) != NULL);
}

static const EVP_MD *digest_of(enum password_algorithm algorithm) {
  return algorithm == PASSWORD_SHA512 ? EVP_sha512() : EVP_sha256();
}

size_t password_hmac(enum password_algorithm algorithm, struct slice key, struct slice text,
                     uint8_t out[PASSWORD_SHA512_SIZE]) {
  unsigned length = 0;
  check_openssl(HMAC(digest_of(algorithm), key.data, (int)key.length, text.data, text.length, out,
                     &length) != NULL);
  return length;
}

size_t password_sum(enum password_algorithm algorithm, struct slice bytes,
                    uint8_t out[PASSWORD_SHA512_SIZE]) {
  unsigned length = 0;
  check_openssl(EVP_Digest(bytes.data, bytes.length, out, &length, digest_of(algorithm), NULL) ==
                1);
  return length;
}

bool password_hash_equals(const uint8_t a[PASSWORD_HASH_SIZE],
                          const uint8_t b[PASSWORD_HASH_SIZE]) {
  return CRYPTO_memcmp(a, b, PASSWORD_HASH_SIZE) == 0;
}

void random_bytes(uint8_t *bytes, unsigned length) {
  check_openssl(RAND_bytes(bytes, (int)length) == 1);
}
