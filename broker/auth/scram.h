/* Server side of SCRAM (RFC 5802, RFC 7677, KIP-84), without channel binding. The exchange has four
 * messages: client-first, server-first, client-final and server-final. Pure functions. */
#ifndef PGCURSUS_AUTH_SCRAM_H
#define PGCURSUS_AUTH_SCRAM_H

#include <stdbool.h>

#include "base/buffer.h"
#include "base/credential.h"
#include "base/slice.h"

/* Longer messages are rejected as malformed. */
#define SCRAM_MAX_LENGTH 4096u

/* One exchange. Zero it before scram_begin(), and release it afterwards. */
struct scram {
  enum password_algorithm algorithm;
  struct buffer user;
  /* private */
  struct buffer header;       /* the client's gs2-header */
  struct buffer auth_message; /* AuthMessage, which both sides sign */
  struct slice nonce;         /* points into the AuthMessage */
  uint8_t proof[PASSWORD_SHA512_SIZE];
};

/* Parses client-first and sets `user`. False if it is malformed or requires channel binding. */
bool scram_begin(struct scram *scram, enum password_algorithm algorithm, struct slice message)
    __attribute__((warn_unused_result));

/* Appends server-first. `random` is the server nonce: unpredictable, and without commas. */
void scram_challenge(struct scram *scram, struct slice salt, unsigned iterations,
                     struct slice random, struct buffer *response);

/* Parses client-final. False if it is malformed or belongs to another exchange. */
bool scram_take_proof(struct scram *scram, struct slice message)
    __attribute__((warn_unused_result));

/* Verifies the client's proof against the credential's StoredKey. */
bool scram_is_proved(const struct scram *scram, const struct credential *credential)
    __attribute__((warn_unused_result));

/* Appends server-final, which carries the server signature. */
void scram_prove(const struct scram *scram, const struct credential *credential,
                 struct buffer *response);

void scram_release(struct scram *scram);

#endif
