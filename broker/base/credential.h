/* SCRAM credentials (RFC 5802, section 3): what a server stores instead of a password. StoredKey
 * verifies a password or a proof, and ServerKey signs the server's response. Neither suffices to
 * authenticate as the client. */
#ifndef PGCURSUS_BASE_CREDENTIAL_H
#define PGCURSUS_BASE_CREDENTIAL_H

#include <stdbool.h>

#include "base/buffer.h"
#include "base/password_hash.h"
#include "base/slice.h"

enum {
  CREDENTIAL_MAX_SALT_SIZE = 255,
  CREDENTIAL_MIN_ITERATIONS = 4096, /* RFC 7677; Kafka clients reject lower counts */
};

struct credential_salt {
  uint8_t bytes[CREDENTIAL_MAX_SALT_SIZE];
  unsigned length, iterations;
};

struct credential {
  enum password_algorithm algorithm;
  struct credential_salt salt;
  /* Each has credential_key_size() bytes. */
  uint8_t stored_key[PASSWORD_SHA512_SIZE], server_key[PASSWORD_SHA512_SIZE];
};

static inline size_t credential_key_size(enum password_algorithm algorithm) {
  return algorithm == PASSWORD_SHA512 ? PASSWORD_SHA512_SIZE : PASSWORD_HASH_SIZE;
}

/* A random salt of PASSWORD_SALT_SIZE bytes. */
struct credential_salt credential_random_salt(unsigned iterations);

/* Sets the keys from a password; `algorithm` and `salt` must be set. Takes milliseconds: do not
 * call it on the event loop. */
void credential_derive(struct credential *credential, struct slice password);

/* Likewise from SaltedPassword, in microseconds. */
void credential_derive_from_salted(struct credential *credential, struct slice salted_password);

/* Compares the algorithms, and the StoredKeys in constant time. */
bool credential_equals(const struct credential *a, const struct credential *b);

/* Appends "SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY", with the last three in base64. This
 * is the format of RFC 5803, which PostgreSQL also uses. */
void credential_format(const struct credential *credential, struct buffer *out);

/* Parses that format. False if it is malformed or a value is out of range. */
bool credential_parse(struct slice text, struct credential *credential)
    __attribute__((warn_unused_result));

#endif
