/* JSON Schema, from draft 4 to 2020-12, as a graph. Every node says one thing: a schema that says
 * several is a list of them, of which all must hold. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H

#include <json-c/json.h>

#include "registry/format/json_schema/json_pattern.h"
#include "registry/format/name_index.h"
#include "registry/format/schema_private.h"

enum json_kind {
  JSON_ANYTHING,
  JSON_NOTHING,
  JSON_NULL,
  JSON_BOOLEAN,
  JSON_NUMBER, /* also of integers */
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
  struct slice name; /* of a property, or a pattern; empty in lists */
  const struct json_schema *schema;
  struct json_pattern *pattern;
  bool has_default;
};

struct json_parts {
  struct json_part *items;
  size_t count;
  struct name_index index; /* of properties */
};

struct json_schema {
  enum json_kind kind;
  bool is_integer;                 /* a number without a fraction */
  bool is_implied;                 /* a list that stands for several keywords, or types */
  struct json_object *source;      /* has limits and other simple values */
  const struct json_schema *inner; /* of `not`, of a reference, and of all items of an array */
  struct json_parts parts;         /* alternatives, properties, or an array's first items */
  struct json_parts patterns;      /* patternProperties */
  struct json_parts dependencies;  /* schemas that a property brings with it */
  struct name_index required;
  struct name_index values; /* of an enum, as texts */
  /* What there may be besides; NULL stands for anything. The second is about what nothing else,
   * anywhere, says something of. */
  const struct json_schema *additional, *unevaluated;
};

struct json_schema_text {
  struct schema;
  struct json_object *value;
  const struct json_schema *top;
};

bool json_schema_reads(struct comparison *comparison);

#endif
