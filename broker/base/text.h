/* Helpers for untrusted text: UTF-8, white space and lists. Pure functions. */
#ifndef PGCURSUS_BASE_TEXT_H
#define PGCURSUS_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/buffer.h"
#include "base/slice.h"

/* Returns the length (1..4) of the first UTF-8 character, or 0 if the input is empty, truncated,
 * overlong, a surrogate or above U+10FFFF. */
size_t text_utf8_length(struct slice bytes);

/* Writes a code point of at most 21 bits, and returns the number of bytes (1..4). */
size_t text_encode_utf8(uint8_t *out, uint32_t code_point);

/* True when all of it is valid UTF-8 (NUL bytes are valid UTF-8). */
bool text_is_utf8(struct slice bytes);

/* Whether PostgreSQL can store the bytes as text: UTF-8 without NUL. Null and empty slices pass. */
bool text_is_storable(struct slice bytes);

/* Appends the bytes, with "?" for each that is not part of a UTF-8 character. The length is the
 * same. */
void text_append_utf8(struct buffer *out, struct slice bytes);

/* The first `max_length` bytes at most, without splitting a UTF-8 character. */
struct slice text_truncate(struct slice bytes, size_t max_length);

/* True for space, tab, newline, carriage return, vertical tab and form feed. */
bool text_is_space(uint8_t byte);

/* The bytes without white space at both ends. */
struct slice text_trim(struct slice bytes);

/* Removes the next item from a list. Returns false at the end; a trailing separator yields no
 * item. */
static inline bool text_take_item(struct slice *list, char separator, struct slice *item) {
  if (list->length == 0) return false;
  const uint8_t *end = memchr(list->data, separator, list->length);
  *item = end ? slice_of(list->data, (size_t)(end - list->data)) : *list;
  size_t taken = item->length + (end != NULL);
  *list = slice_of(list->data + taken, list->length - taken);
  return true;
}

#endif
