/* Parses, inspects and normalizes the JSON of schemas. Parsed values are never modified, so a
 * schema can be shared between threads. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_TEXT_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_TEXT_H

#include <json-c/json.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "registry/format/schema_private.h"

/* Parses JSON, which the schema then owns. Records an error and returns NULL for invalid JSON or
 * null. */
struct json_object *json_parse(struct schema *schema, const struct schema_source *source,
                               struct slice text) __attribute__((warn_unused_result));

/* The same, but it accepts integers beyond 64 bits; see json_number.h. */
struct json_object *json_parse_exact(struct schema *schema, const struct schema_source *source,
                                     struct slice text) __attribute__((warn_unused_result));

void json_free(struct schema *schema);

/* Returns NULL if the member is absent or null, or if `object` is not an object. */
struct json_object *json_member(struct json_object *object, const char *name);

/* A string's bytes; `data` is NULL for anything else. */
struct slice json_string_of(struct json_object *value);

/* Appends a value without whitespace and with object members sorted. */
void json_write_sorted(struct buffer *out, struct json_object *value);

/* The same with one spelling for equal numbers, so that equal values have the same text. */
void json_write_comparable(struct buffer *out, struct json_object *value);

/* Like json_object_equal(), but it compares numbers by their values. */
bool json_values_are_equal(struct json_object *a, struct json_object *b);

/* Appends `,"name":value` for each member in sorted order, except those in the NULL-terminated list
 * `without`. */
void json_write_members(struct buffer *out, struct json_object *object, const char *const *without);

#endif
