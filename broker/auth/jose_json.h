/* Bounded parsing of the JSON objects and base64url values in tokens and key sets. */
#ifndef PGCURSUS_AUTH_JOSE_JSON_H
#define PGCURSUS_AUTH_JOSE_JSON_H

#include <json-c/json.h>

#include "base/slice.h"

/* Returns NULL unless `text` is exactly one JSON object in UTF-8, with limited nesting and a
 * limited number of objects and arrays. The names of an object's members must be distinct and
 * without NUL (RFC 7515 and RFC 7519, section 4). The caller limits the length, and releases the
 * result with json_object_put(). */
struct json_object *jose_json_parse(struct slice text) __attribute__((warn_unused_result));

/* The bytes of a string, or a slice with NULL data for NULL and for any other type. */
struct slice jose_json_text(struct json_object *value);

/* Likewise for a member of an object. */
struct slice jose_json_member(struct json_object *object, const char *name);

/* Whether `value` is this string, or an array that contains it. */
bool jose_json_contains(struct json_object *value, struct slice text);

/* Whether the text is non-empty base64url without padding (RFC 7515, section 2). Check this before
 * calling cjose, whose decoder fails an assertion on some other input. */
bool jose_is_base64url(struct slice text);

#endif
