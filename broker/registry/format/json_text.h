/* The JSON that schemas are written in: parsed, looked into, and written in one form only. Nothing
 * here changes a value once it is parsed, so several threads may use a schema. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_TEXT_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_TEXT_H

#include <json-c/json.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "registry/format/schema_private.h"

/* Parses JSON that lives as long as the schema. NULL, after schema_refuse(): it is none, or null.
 */
struct json_object *json_parse(struct schema *schema, const struct schema_source *source,
                               struct slice text) __attribute__((warn_unused_result));

void json_free(struct schema *schema);

/* NULL: it is absent, or null, or `object` is none. */
struct json_object *json_member(struct json_object *object, const char *name);

/* A string's bytes; `data` is NULL for anything else. */
struct slice json_string(struct json_object *value);

/* Appends a value without spaces, and with the members of objects sorted. */
void json_write_sorted(struct buffer *out, struct json_object *value);

/* Appends `,"name":value` for each member, sorted, but for those whose names stand in `without`,
 * which ends with NULL. */
void json_write_members(struct buffer *out, struct json_object *object, const char *const *without);

#endif
