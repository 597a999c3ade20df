/* Validation of signed JSON Web Tokens (RFC 7519, RFC 8725). Pure functions that can run on any
 * thread. cjose verifies the signature, and the claims are parsed only after that. */
#ifndef PGCURSUS_AUTH_JWT_H
#define PGCURSUS_AUTH_JWT_H

#include <stdint.h>

#include "base/slice.h"

struct jwks;

enum { JWT_MAX_BYTES = 16 << 10, JWT_MAX_SUBJECT_BYTES = 249 };

enum jwt_verdict {
  JWT_VALID,
  JWT_TOO_LARGE,
  JWT_MALFORMED,
  JWT_BAD_ALGORITHM,
  JWT_UNKNOWN_KEY,
  JWT_BAD_SIGNATURE,
  JWT_NO_EXPIRY,
  JWT_EXPIRED,
  JWT_NOT_YET_VALID,
  JWT_WRONG_ISSUER,
  JWT_WRONG_AUDIENCE,
  JWT_BAD_SUBJECT,
  JWT_OTHER_SUBJECT, /* for callers: the client asked to act as another principal */
};

struct jwt_rules {
  const char *issuer;
  const char *audiences;     /* comma-separated; the token must name one of them */
  const char *subject_claim; /* the claim that has the principal */
  int64_t clock_skew_ms;     /* tolerance for "exp" and "nbf" */
};

struct jwt_claims {
  char subject[JWT_MAX_SUBJECT_BYTES + 1]; /* a valid principal, and not a reserved one */
  /* The time until "exp", at least 1. If only the clock skew makes the token valid, the time until
   * that tolerance ends. */
  int64_t lifetime_ms;
};

/* Validates a token in compact serialization at `now_ms` (Unix time). `keys` may be NULL. `claims`
 * is meaningful only after JWT_VALID. */
enum jwt_verdict jwt_verify(struct slice token, const struct jwks *keys,
                            const struct jwt_rules *rules, int64_t now_ms,
                            struct jwt_claims *claims) __attribute__((warn_unused_result));

/* The second half of jwt_verify(), for a payload whose signature is valid. */
enum jwt_verdict jwt_check_claims(struct slice payload, const struct jwt_rules *rules,
                                  int64_t now_ms, struct jwt_claims *claims)
    __attribute__((warn_unused_result));

/* Static texts: a metric label, and a message for the client and the log. */
const char *jwt_verdict_name(enum jwt_verdict verdict);
const char *jwt_verdict_message(enum jwt_verdict verdict);

#endif
