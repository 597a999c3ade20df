/* Base64 with padding and the standard alphabet (RFC 4648, section 4). */
#ifndef PGCURSUS_BASE_BASE64_H
#define PGCURSUS_BASE_BASE64_H

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

/* Decodes into `arena` and adds a NUL. Returns the bytes, or NULL for invalid input, including
 * white space. */
char *base64_decode(struct slice text, struct arena *arena, size_t *length)
    __attribute__((warn_unused_result));

void base64_append(struct buffer *out, struct slice bytes);

#endif
