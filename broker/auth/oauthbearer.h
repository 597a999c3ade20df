/* The client's message in SASL OAUTHBEARER (RFC 7628, section 3.1). A pure codec. */
#ifndef PGCURSUS_AUTH_OAUTHBEARER_H
#define PGCURSUS_AUTH_OAUTHBEARER_H

#include <stdbool.h>

#include "base/slice.h"

/* The challenge with which a server rejects a token (section 3.2.2). */
#define OAUTHBEARER_REJECTION "{\"status\":\"invalid_token\"}"

/* The slices point into the decoded bytes. */
struct oauthbearer_message {
  struct slice authorization_id; /* a saslname, still escaped; empty if absent */
  struct slice token;            /* not empty */
};

/* False if the message is malformed. Extensions (KIP-342) are ignored. */
bool oauthbearer_decode(struct slice bytes, struct oauthbearer_message *message)
    __attribute__((warn_unused_result));

/* Extracts the token from "Bearer TOKEN" (RFC 6750, section 2.1), which is also the value of an
 * HTTP Authorization header. False for any other scheme, and if the token is missing. */
bool oauthbearer_read_credentials(struct slice credentials, struct slice *token)
    __attribute__((warn_unused_result));

/* Whether an authorization ID is absent or names this principal. */
bool oauthbearer_authorizes(struct slice authorization_id, const char *principal);

#endif
