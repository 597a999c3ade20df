/* An Avro schema as a graph of types. */
#ifndef PGCURSUS_REGISTRY_FORMAT_AVRO_AVRO_H
#define PGCURSUS_REGISTRY_FORMAT_AVRO_AVRO_H

#include <json-c/json.h>

#include "registry/format/name_index.h"
#include "registry/format/schema_private.h"

enum avro_kind {
  AVRO_NULL,
  AVRO_BOOLEAN,
  AVRO_INT,
  AVRO_LONG,
  AVRO_FLOAT,
  AVRO_DOUBLE,
  AVRO_BYTES,
  AVRO_STRING,
  AVRO_PRIMITIVES,
  AVRO_ARRAY = AVRO_PRIMITIVES,
  AVRO_MAP,
  AVRO_UNION,
  AVRO_FIXED,
  AVRO_ENUM,
  AVRO_RECORD,
  AVRO_KINDS
};

extern const char *const avro_kind_names[AVRO_KINDS];

/* For a schema and its imports together; far above any real schema. */
#define AVRO_MAX_NAMED_TYPES 20000

struct avro_type {
  struct slice name; /* full name; distinguishes union branches */
  enum avro_kind kind;
  const struct slice *aliases; /* full names */
  size_t alias_count;
  unsigned number; /* of a named type, from 0 in definition order */
  bool is_imported;
  struct json_object *definition; /* NULL: no attributes */
  union {
    const struct avro_type *items; /* array items or map values */
    struct {
      const struct avro_type **branches;
      struct slice *branch_names; /* parallel to `branches` */
      size_t branch_count;
      struct name_index branch_index;
    };
    int64_t size;
    struct {
      const struct slice *symbols;
      size_t symbol_count;
      struct name_index symbol_index;
      bool has_default;
    };
    struct {
      struct avro_field *fields;
      size_t field_count;
      struct name_index field_index;
    };
  };
};

struct avro_field {
  struct slice name;
  const struct avro_type *type;
  const struct slice *aliases;
  size_t alias_count;
  bool has_default, is_default_valid;
  const char *order; /* NULL: ascending, the default */
  struct json_object *definition;
};

struct avro_schema {
  struct schema base;
  const struct avro_type *top;
};

static inline const struct avro_schema *avro_schema_of(const struct schema *schema) {
  return container_of(schema, struct avro_schema, base);
}

/* Arguments for "%s%.*s" that print a type in messages. */
#define AVRO_PRINT(type) avro_kind_prefix((type)->kind), SLICE_PRINT((type)->name)
const char *avro_kind_prefix(enum avro_kind kind);

/* Whether `value` is a valid default for the type. `*steps` counts the work done and starts at
 * 0. */
bool avro_is_value(const struct avro_type *type, struct json_object *value, unsigned *steps);

enum avro_meaning { AVRO_PLAIN, AVRO_TIME, AVRO_DECIMAL, AVRO_UUID, AVRO_DURATION };

struct avro_logical {
  const char *name;
  enum avro_meaning meaning;
  enum time_form form;
  int64_t unit; /* of a time, in nanoseconds */
  int64_t precision, scale;
};

/* Returns a zeroed struct for an unknown or invalid logical type, which readers must ignore. */
struct avro_logical avro_logical_of(const struct avro_type *type);

extern const char *const avro_duration_parts[3];

bool avro_parse(struct schema *schema, const struct schema_source *source);
void avro_write_normal(const struct schema *schema, struct buffer *out);
void avro_write_resolved(const struct schema *schema, struct buffer *out);
void avro_write_description(const struct schema *schema, struct buffer *out);
bool avro_reads(struct comparison *comparison);
bool avro_decode(struct conversion *conversion, const struct payload *payload);
bool avro_encode(struct conversion *conversion, struct slice message, struct slice json);

#endif
