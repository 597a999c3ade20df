/* Keeps text that clients have chosen from controlling a terminal (ECMA-48). Pure functions. */
#ifndef PGCURSUS_BASE_PRINTABLE_H
#define PGCURSUS_BASE_PRINTABLE_H

#include "base/buffer.h"
#include "base/slice.h"

/* Appends the bytes, with \u001b for a control character (C0, DEL or C1), and \x9b for a byte that
 * is not part of a UTF-8 character. Tabs and line ends are kept, and JSON remains valid. */
void printable_append(struct buffer *out, struct slice bytes);

/* Rewrites the buffer's bytes from `start` on as printable_append() does. */
void printable_rewrite(struct buffer *buffer, size_t start);

#endif
