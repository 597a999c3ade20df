/* A reversible mapping of a client's strings to text that PostgreSQL can store, which excludes NUL.
 *
 * The escape character is U+FDD0, which Unicode reserves for internal use. NUL becomes the escape
 * character and "0", and the escape character is doubled. Other text is unchanged. */
#ifndef PGCURSUS_BASE_STORABLE_TEXT_H
#define PGCURSUS_BASE_STORABLE_TEXT_H

#include <stddef.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

/* Returns `bytes` itself, or an escaped copy in the arena. A byte that is not part of a UTF-8
 * character becomes U+FFFD, as in Apache Kafka. */
struct slice storable_text_of(struct slice bytes, struct arena *arena);

/* Returns the client's string: `text` itself, or a copy in the empty buffer `scratch`. */
struct slice storable_text_restore(struct slice text, struct buffer *scratch);

/* The length of the client's string in UTF-16 code units, which Kafka's limits count. */
size_t storable_text_length(struct slice text);

#endif
