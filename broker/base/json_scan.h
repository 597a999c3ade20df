/* Validates JSON text (RFC 8259) and walks it in place. Pure functions.
 *
 * Record values must be stored and returned byte for byte. json-c cannot do that: it clamps large
 * integers, drops duplicate names and does not report where a value starts. */
#ifndef PGCURSUS_BASE_JSON_SCAN_H
#define PGCURSUS_BASE_JSON_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"

struct json_object;

enum { JSON_SCAN_MAX_DEPTH = 64 };

/* The text that remains to be scanned. */
struct json_scan {
  const uint8_t *at, *end;
};

/* Whether the text is one value in UTF-8, without unpaired surrogates, and nested at most
 * JSON_SCAN_MAX_DEPTH deep. Otherwise `*position` is the approximate byte offset of the error. */
bool json_scan_is_valid(struct slice text, size_t *position) __attribute__((warn_unused_result));

/* The same with another limit. */
bool json_scan_is_valid_to_depth(struct slice text, unsigned max_depth, size_t *position)
    __attribute__((warn_unused_result));

/* Consumes a punctuation mark, or a value that is neither an array nor an object. The text must be
 * valid, and must have another token. */
struct slice json_scan_next_token(struct json_scan *scan);

/* Parses text from another program into a tree of json-c, which the caller puts. `*value` is NULL
 * for null. Returns false as json_scan_is_valid() does, with `max_depth` as the limit; `position`
 * may be NULL. As in json-c, an integer is clamped to 64 bits, a member's name ends at NUL, and the
 * last of the members with one name remains.
 *
 * It does not use json-c's parser, whose results differ by version: 0.16 decodes some surrogate
 * pairs as U+FFFD, and the strict mode of 0.18 rejects every character outside ASCII. */
bool json_scan_parse(struct slice text, unsigned max_depth, struct json_object **value,
                     size_t *position);

/* The same, but an integer beyond 64 bits becomes a double. Every double has its text as userdata.
 */
bool json_scan_parse_exact(struct slice text, unsigned max_depth, struct json_object **value,
                           size_t *position);

/* Parses an object or array that this project or PostgreSQL has written, whose strings need not be
 * UTF-8. Returns NULL if the text is empty or invalid. */
struct json_object *json_scan_parse_own(struct slice text) __attribute__((warn_unused_result));

/* The functions below take a valid value without surrounding white space. Its first byte gives its
 * type. */

static inline bool json_scan_is_null(struct slice value) {
  return value.data[0] == 'n';
}

/* Starts the iteration over an object or an array. */
struct json_scan json_scan_open(struct slice container);

/* Return false after the last element or member. `name` is still quoted. */
bool json_scan_next_element(struct json_scan *array, struct slice *value);
bool json_scan_next_member(struct json_scan *object, struct slice *name, struct slice *value);

/* Finds an object's last member with this name. False if there is none, or if `object` is a value
 * of another type. */
bool json_scan_find(struct slice object, struct slice name, struct slice *value);

/* The contents of a string, in `arena` if it has escapes. `data` is never NULL. */
struct slice json_scan_string(struct slice value, struct arena *arena);

/* False unless the value is an integer from 0 to INT64_MAX, without fraction or exponent. */
bool json_scan_natural(struct slice value, int64_t *number) __attribute__((warn_unused_result));

#endif
