/* JSON Schema, drafts 4 to 2020-12, as a graph. Each node is a single constraint, and a schema with
 * several becomes an implied allOf. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H

#include <json-c/json.h>

#include "base/regex.h"
#include "registry/format/name_index.h"
#include "registry/format/schema_private.h"

enum json_kind {
  JSON_ANYTHING,
  JSON_NOTHING,
  JSON_NULL,
  JSON_BOOLEAN,
  JSON_NUMBER, /* includes integers */
  JSON_STRING,
  JSON_ARRAY,
  JSON_OBJECT,
  JSON_ENUM,
  JSON_CONST,
  JSON_NOT,
  JSON_CONDITION,
  JSON_ALL_OF,
  JSON_ANY_OF,
  JSON_ONE_OF,
  JSON_REFERENCE,
  JSON_KINDS
};

struct json_part {
  struct slice name; /* property name or pattern; empty in lists */
  const struct json_schema *schema;
  struct regex *pattern;
  bool has_default;
};

struct json_parts {
  struct json_part *items;
  size_t count;
  struct name_index index; /* of properties */
};

struct json_schema {
  enum json_kind kind;
  bool is_integer;                 /* the type is "integer" */
  bool is_implied;                 /* synthesized from several keywords or types */
  struct json_object *source;      /* holds limits and other scalar keywords */
  const struct json_schema *inner; /* `not` operand, $ref target, or array items */
  struct json_parts parts;         /* subschemas, properties, or prefix items */
  struct json_parts patterns;      /* patternProperties */
  struct json_parts dependencies;  /* dependent schemas */
  struct name_index required;
  struct name_index values; /* enum values, serialized */
  /* Schemas for additional and unevaluated properties or items. NULL allows anything. */
  const struct json_schema *additional, *unevaluated;
};

struct json_schema_text {
  struct schema base;
  struct json_object *value;
  const struct json_schema *top;
};

bool json_schema_reads(struct comparison *comparison);

#endif
