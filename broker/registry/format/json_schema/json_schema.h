/* JSON Schema, drafts 4 to 2020-12, as a graph. Each node is a single constraint, and a schema with
 * several becomes an implied allOf. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_SCHEMA_H

#include <json-c/json.h>

#include "base/regex.h"
#include "registry/format/json_schema/json_reference.h"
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
  JSON_META_SCHEMA,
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
  bool is_integer;         /* the type is "integer" */
  bool is_implied;         /* synthesized from several keywords or types */
  bool allows_other_types; /* `type` is absent, so values of other types are valid */
  enum json_draft draft;
  struct json_object *source;      /* holds limits and other scalar keywords */
  const struct json_schema *inner; /* `not`, `if`, `contains`, `propertyNames` or the $ref target */
  struct json_parts parts;         /* subschemas, properties, prefix items, or `then` and `else` */
  struct json_parts patterns;      /* patternProperties */
  struct json_parts dependencies;  /* dependent schemas */
  struct name_index required;
  struct name_index values; /* enum or const values, serialized */
  /* The schema for other properties or items; NULL allows anything. It is in `unevaluated` instead
   * if sibling keywords such as allOf can exempt some of them. */
  const struct json_schema *additional, *unevaluated;
};

struct json_schema_text {
  struct schema base;
  struct json_object *value;
  const struct json_schema *top;
  bool has_dynamic_scope;  /* the target of a dynamic reference depends on the path to it */
  const char *unsupported; /* a feature that validation would ignore, as a phrase; or NULL */
};

/* Follows references to their target. */
static inline const struct json_schema *json_schema_follow(const struct json_schema *schema) {
  /* The limit ends a cycle. */
  for (int i = 0; schema->kind == JSON_REFERENCE && i < 100; i++) schema = schema->inner;
  return schema;
}

/* Whether no value is valid under both schemas. False if that cannot be shown. */
bool json_schemas_are_disjoint(struct comparison *comparison, const struct json_schema *a,
                               const struct json_schema *b);

bool json_schema_reads(struct comparison *comparison);
bool json_schema_decode(struct conversion *conversion, const struct payload *payload);
bool json_schema_encode(struct conversion *conversion, struct slice message, struct slice json);

#endif
