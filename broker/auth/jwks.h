/* A JSON Web Key Set (RFC 7517): the public keys with which an issuer's tokens are verified. A set
 * is immutable, so any thread may read it. */
#ifndef PGCURSUS_AUTH_JWKS_H
#define PGCURSUS_AUTH_JWKS_H

#include <cjose/jwk.h>
#include <stdbool.h>

#include "base/slice.h"

enum { JWKS_MAX_BYTES = 256 << 10, JWKS_MAX_KEYS = 100 };

struct jwks;

/* Returns a set with one reference, or NULL and a static text in `*error`. The set has the
 * signature keys that have a key ID and are RSA keys of 2,048 to 8,192 bits or lie on P-256, P-384
 * or P-521. Other keys are ignored (section 5), so the set may be empty. */
struct jwks *jwks_parse(struct slice text, const char **error) __attribute__((warn_unused_result));

/* These accept NULL. Only one thread at a time may change the references of a set. */
struct jwks *jwks_retain(struct jwks *set);
void jwks_release(struct jwks *set);

unsigned jwks_count(const struct jwks *set);

/* Whether `algorithm` is a supported "alg" value (RFC 7518, section 3.1). All are asymmetric. */
bool jwks_supports(const char *algorithm);

/* The key with this ID, if it may be used with the algorithm; otherwise NULL. `*is_known` tells
 * whether any key has the ID. A NULL set is empty. */
const cjose_jwk_t *jwks_find(const struct jwks *set, const char *key_id, const char *algorithm,
                             bool *is_known);

#endif
