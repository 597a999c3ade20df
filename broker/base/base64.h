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

/* Decodes into `out`, which needs 3 bytes for every 4 characters. Returns the number of bytes, or
 * -1. Unlike base64_decode(), it skips white space at both ends, and reads a misplaced "=" as "A".
 * The one or two bytes that padding stands for are written too, but not counted. */
int base64_decode_lenient(struct slice text, uint8_t *out) __attribute__((warn_unused_result));

void base64_append(struct buffer *out, struct slice bytes);

#define BASE64_UUID_SIZE 23 /* with the NUL */

/* Writes a UUID as Kafka does: in the URL-safe alphabet (section 5), without padding. */
void base64_format_uuid(char text[static BASE64_UUID_SIZE], const uint8_t uuid[static 16]);

#endif
