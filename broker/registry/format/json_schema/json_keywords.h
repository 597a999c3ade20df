/* The JSON Schema keywords that affect validation, in drafts 4 to 2020-12. All others are
 * annotations. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_KEYWORDS_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_KEYWORDS_H

#include "registry/format/json_schema/json_schema.h"

enum json_content {
  JSON_HOLDS_DATA,
  JSON_HOLDS_SCHEMAS,       /* a schema or an array of them */
  JSON_HOLDS_NAMED_SCHEMAS, /* an object of schemas */
  JSON_HOLDS_REFERENCE,     /* the parser stores the target's JSON as the string's user data */
};

struct json_keyword {
  const char *name;
  enum json_kind subject; /* the instance type that it applies to; JSON_ANYTHING: all */
  enum json_type type;    /* of its value; json_type_null: not checked */
  enum json_draft since;
  enum json_content content;
  enum json_draft removed; /* the first draft without it; JSON_DRAFT_4: none */
};

/* Ends with a NULL name. */
extern const struct json_keyword json_keywords[];

bool json_keyword_is_defined(const struct json_keyword *keyword, enum json_draft draft);

/* Whether two schemas have the same value for a keyword, or both lack it. Annotations are ignored
 * and references are followed. */
bool json_keyword_is_unchanged(struct comparison *comparison, const struct json_keyword *keyword,
                               struct json_object *a, struct json_object *b);

/* Likewise for all keywords. */
bool json_schema_is_unchanged(struct comparison *comparison, struct json_object *a,
                              struct json_object *b);

#endif
