/* Table-driven encoding and decoding of protocol messages as C structs. Each protocol lists its
 * messages' fields in wire/messages.tsv, from which tools/generate-messages generates the structs
 * and the layouts used here. All functions are pure.
 *
 * A string or byte field is null if its `data` is NULL; an array is null if its count is -1. */
#ifndef PGCURSUS_BASE_MESSAGE_H
#define PGCURSUS_BASE_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/cursor.h"
#include "base/slice.h"

struct message_uuid {
  uint8_t bytes[16]; /* all zero: none */
};

/* A byte field stored as a sequence of slices (scatter-gather). */
struct message_pieces {
  const struct slice *items;
  int32_t count;
};

enum message_type {
  MESSAGE_BOOL,
  MESSAGE_INT8,
  MESSAGE_INT16,
  MESSAGE_UINT16,
  MESSAGE_INT32,
  MESSAGE_UINT32,
  MESSAGE_INT64,
  MESSAGE_FLOAT64,
  MESSAGE_UUID,
  MESSAGE_STRING,
  MESSAGE_BYTES,
  MESSAGE_RECORDS,
  MESSAGE_REST, /* all remaining bytes */
  MESSAGE_PIECES,
  MESSAGE_STRUCT,
  MESSAGE_POINTER, /* nullable struct, preceded by a presence byte */
};

/* Encoding of an array's element count. */
enum message_count {
  MESSAGE_COUNT_LONG,  /* 32 bits, or a varint in flexible versions */
  MESSAGE_COUNT_SHORT, /* 16 bits */
  MESSAGE_COUNT_APART, /* in a separate, earlier int32 field */
};

struct message_versions {
  int16_t first, last; /* empty if first > last */
};

struct message_field {
  size_t offset; /* in its struct */
  enum message_type type;
  bool is_array;
  bool is_optional; /* the message may end before this field */
  bool is_marked;   /* preceded by a presence byte; null if absent */
  enum message_count count;
  size_t counted_at; /* MESSAGE_COUNT_APART: offset of the count in the same struct */
  struct message_versions versions;
  struct message_versions nullable;
  int tag;               /* -1: not a tagged field */
  int64_t initial;       /* default value of a numeric field */
  bool is_error;         /* the field is an error code */
  bool is_error_message; /* free text that may quote client input; written as valid UTF-8 */
  bool is_throttle_time; /* the field is throttle_time_ms, an int32 */
  const struct message_layout *members;
};

struct message_layout {
  const char *name;
  const struct message_field *fields;
  unsigned field_count;
  size_t size; /* of the C struct */
  struct message_versions versions;
  bool escapes_strings;  /* in the structs, strings have the form of base/storable_text.h */
  int8_t first_flexible; /* first version with compact lengths and tagged fields (KIP-482) */
};

static inline bool message_has_version(struct message_versions versions, int version) {
  return versions.first <= version && version <= versions.last;
}

static inline bool message_is_flexible(const struct message_layout *layout, int version) {
  return version >= layout->first_flexible;
}

/* Allocates a struct with all fields set to their defaults. */
void *message_allocate(struct arena *arena, const struct message_layout *layout)
    __attribute__((warn_unused_result));

/* Likewise for `count` structs. Returns NULL at the arena's ceiling. */
void *message_try_allocate(struct arena *arena, const struct message_layout *layout, int32_t count)
    __attribute__((warn_unused_result));

/* Sets the fields of `count` zeroed structs to their defaults, and returns `items`. */
void *message_initialize(void *items, const struct message_layout *layout, int32_t count);

/* Gives an array `number` elements of the type `struct element`, with their defaults. At the
 * arena's ceiling, it leaves the array empty and yields false. */
#define MESSAGE_ARRAY(arena, array, element, number)                              \
  ((array).count = (int32_t)(number),                                             \
   (array).items = message_try_allocate(arena, &element##_layout, (array).count), \
   (array).count = (array).items ? (array).count : 0, arena_succeeded((array).items))

/* Likewise for a small constant number, which cannot fail. */
#define MESSAGE_FIXED_ARRAY(arena, array, element, number)                                        \
  ((array).count = (number), (array).items = message_initialize(                                  \
                                 arena_allocate_zeroed(arena, (number) * sizeof(struct element)), \
                                 &element##_layout, number))

/* Limit on the total number of array elements in one message. An element can be two bytes on the
 * wire but occupy hundreds in memory until the response is sent. */
#define MESSAGE_MAX_ELEMENTS 100000

/* Decodes a body into `message`, a struct of the given layout. Strings and bytes point into the
 * input; arrays and escaped strings are allocated in the arena. Trailing input is left unread.
 * Returns false if the body is malformed, has too many elements or reaches the arena's ceiling. */
bool message_decode(const struct message_layout *layout, int version, struct cursor *body,
                    struct arena *arena, void *message) __attribute__((warn_unused_result));

/* Appends a body, omitting fields that the version lacks. Returns the first nonzero error code in
 * the message, or 0. Stops early if `out` becomes full (buffer_is_full()). */
int16_t message_encode(const struct message_layout *layout, int version, const void *message,
                       struct buffer *out);

/* Skips a tagged fields section. */
void message_skip_tags(struct cursor *cursor);

#endif
