/* Decodes the credentials in HTTP headers. Results are allocated from `arena`, are NUL-terminated
 * and contain no other NUL. Nothing is verified here. */
#ifndef PGCURSUS_HTTP_CREDENTIALS_H
#define PGCURSUS_HTTP_CREDENTIALS_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/slice.h"

/* Decodes an Authorization header with the scheme Basic (RFC 7617). Returns false for another
 * scheme or invalid input. */
bool credentials_decode_basic(const char *header, struct arena *arena, struct slice *user,
                              struct slice *password) __attribute__((warn_unused_result));

enum { CREDENTIALS_SECRET_SIZE = 32 }; /* bytes, of a session cookie */

/* Decodes a session cookie, PRINCIPAL.SECRET in hex. Returns the principal, or NULL for invalid
 * input. */
const char *credentials_decode_cookie(const char *cookie, struct arena *arena)
    __attribute__((warn_unused_result));

#endif
