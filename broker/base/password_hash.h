/* Salted password hashes and related cryptographic primitives. */
#ifndef PGCURSUS_BASE_PASSWORD_HASH_H
#define PGCURSUS_BASE_PASSWORD_HASH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

enum {
  PASSWORD_HASH_SIZE = 32,
  PASSWORD_SHA512_SIZE = 64,
  PASSWORD_SALT_SIZE = 16,
  /* About 5 to 10 ms of CPU time. Generated passwords are random and need no stretching; this
   * protects passwords that users choose. */
  PASSWORD_HASH_ITERATIONS = 20000,
  PASSWORD_HASH_MAX_ITERATIONS = 2000000,
};

/* The hash functions of SCRAM (base/credential.h). */
enum password_algorithm { PASSWORD_SHA256, PASSWORD_SHA512, PASSWORD_ALGORITHMS };

/* PBKDF2-HMAC-SHA256. Takes milliseconds: do not call on the event loop. */
void password_hash_sha256(struct slice password, struct slice salt, unsigned iterations,
                          uint8_t hash[PASSWORD_HASH_SIZE]);

/* PBKDF2-HMAC-SHA512. */
void password_hash_sha512(struct slice password, struct slice salt, unsigned iterations,
                          uint8_t hash[PASSWORD_SHA512_SIZE]);

/* HMAC-SHA256, for comparing passwords of any length in constant time. Takes microseconds. */
void password_digest(struct slice key, struct slice password, uint8_t digest[PASSWORD_HASH_SIZE]);

/* HMAC and plain digest with either algorithm. Both return the length of the output. */
size_t password_hmac(enum password_algorithm algorithm, struct slice key, struct slice text,
                     uint8_t out[PASSWORD_SHA512_SIZE]);
size_t password_sum(enum password_algorithm algorithm, struct slice bytes,
                    uint8_t out[PASSWORD_SHA512_SIZE]);

/* Constant-time comparison. */
bool password_hash_equals(const uint8_t a[PASSWORD_HASH_SIZE], const uint8_t b[PASSWORD_HASH_SIZE]);

/* Fills `bytes` with cryptographically secure random data. Aborts on failure. */
void random_bytes(uint8_t *bytes, unsigned length);

#endif
