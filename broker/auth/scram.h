/* SCRAM (RFC 5802 and 7677): a client and a server prove to each other that they know a token, and
 * nobody sends it. Four messages: what the client begins with, the token's salt, the client's proof
 * and the server's. Pure functions over bytes; without channel binding. */
#ifndef PGCURSUS_AUTH_SCRAM_H
#define PGCURSUS_AUTH_SCRAM_H

#include <stdbool.h>
#include <stddef.h>

#include "base/buffer.h"
#include "base/password_hash.h"
#include "base/slice.h"

/* Any message; a longer one is malformed. */
#define SCRAM_MAX_LENGTH 4096u

/* One login. Zeroed before scram_begin(), and released once that has been called. */
struct scram {
  enum token_algorithm algorithm;
  struct buffer user;
  /* private */
  struct buffer header; /* what the client has said of channel binding */
  struct buffer said;   /* by both: this is signed */
  struct slice nonce;   /* a view of that */
  uint8_t proof[TOKEN_SHA512_SIZE];
};

/* Reads the client's first message; afterwards `user` is known. False: it is malformed, or asks for
 * channel binding. */
bool scram_begin(struct scram *scram, enum token_algorithm algorithm, struct slice message)
    __attribute__((warn_unused_result));

/* Appends the answer. `random` is text without a comma that nobody can guess. */
void scram_challenge(struct scram *scram, struct slice salt, unsigned iterations,
                     struct slice random, struct buffer *answer);

/* Reads the client's proof. False: it is malformed, or belongs to another login. */
bool scram_take_proof(struct scram *scram, struct slice message)
    __attribute__((warn_unused_result));

/* Whether the client knows the token that has this salted hash (token_hash()). */
bool scram_is_proved(const struct scram *scram, const uint8_t *hash)
    __attribute__((warn_unused_result));

/* Appends the last message: the server's own proof. */
void scram_prove(const struct scram *scram, const uint8_t *hash, struct buffer *answer);

void scram_release(struct scram *scram);

#endif
