/* Keeps a client's password out of its transactional records.
 *
 * Cursus's Python and Java SDKs build a request as a line of text, in which `message` extends to
 * the end. To TXN_PUBLISH and TXN_APPEND_STREAM they append ` principal=NAME auth_token=PASSWORD`,
 * which thus becomes part of the message. A connection remembers a digest of that text from its
 * AUTH, so that only its own login is removed. */
#ifndef PGCURSUS_PROTOCOL_CRS2_TRAILING_LOGIN_H
#define PGCURSUS_PROTOCOL_CRS2_TRAILING_LOGIN_H

#include <openssl/sha.h>

#include "base/slice.h"

/* Zeroed, it matches no message. */
struct trailing_login {
  size_t length;
  uint8_t digest[SHA256_DIGEST_LENGTH];
};

struct trailing_login trailing_login_of(struct slice principal, struct slice token);

/* Returns the message without the login at its end, or unchanged if it has none. */
struct slice trailing_login_remove(const struct trailing_login *login, struct slice message);

#endif
