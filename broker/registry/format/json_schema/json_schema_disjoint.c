/* Shows that no value is valid under two JSON Schemas, as the subschemas of a oneOf require. It
 * recognizes different types, different constants, and a required property that tells objects
 * apart. */
#include "registry/format/json_schema/json_schema.h"

/* Properties nested deeper than this do not tell objects apart. It also ends cycles. */
#define MAX_DEPTH 12

static bool are_disjoint(struct comparison *comparison, const struct json_schema *a,
                         const struct json_schema *b, unsigned depth);

static bool is_type(const struct json_schema *schema) {
  return schema->kind >= JSON_NULL && schema->kind <= JSON_OBJECT;
}

static bool has_values(const struct json_schema *schema) {
  return schema->kind == JSON_ENUM || (schema->kind == JSON_CONST && schema->draft >= JSON_DRAFT_6);
}

static enum json_kind kind_of_value(struct slice text) {
  switch (text.data[0]) {
    case 'n':
      return JSON_NULL;
    case 't':
    case 'f':
      return JSON_BOOLEAN;
    case '"':
      return JSON_STRING;
    case '[':
      return JSON_ARRAY;
    case '{':
      return JSON_OBJECT;
    default:
      return JSON_NUMBER;
  }
}

static bool rejects_values(struct comparison *comparison, const struct json_schema *schema,
                           const struct name_index *values) {
  comparison->steps += (unsigned)(values->count + schema->values.count);
  bool has_other_types = !is_type(schema) || schema->allows_other_types;
  if (has_other_types && !has_values(schema)) return false;
  for (size_t i = 0; i < values->count; i++) {
    struct slice value = *values->names[i];
    if (has_values(schema) ? name_index_find(&schema->values, value) != NULL
                           : kind_of_value(value) == schema->kind)
      return false;
  }
  return true;
}

/* Whether `b` rejects every value of a property that `a` requires. */
static bool has_discriminator(struct comparison *comparison, const struct json_schema *a,
                              const struct json_schema *b, unsigned depth) {
  bool is_closed = b->additional && b->additional->kind == JSON_NOTHING && b->patterns.count == 0;
  for (size_t i = 0; i < a->required.count && comparison_step(comparison); i++) {
    const struct json_part *left = name_index_find(&a->parts.index, *a->required.names[i]);
    const struct json_part *right = name_index_find(&b->parts.index, *a->required.names[i]);
    if (right ? left && are_disjoint(comparison, left->schema, right->schema, depth + 1)
              : is_closed)
      return true;
  }
  return false;
}

/* One subschema of an allOf suffices, whereas all alternatives must be disjoint. */
static bool list_is_disjoint(struct comparison *comparison, const struct json_schema *list,
                             const struct json_schema *other, unsigned depth) {
  bool is_all_of = list->kind == JSON_ALL_OF;
  for (size_t i = 0; i < list->parts.count; i++) {
    if (are_disjoint(comparison, list->parts.items[i].schema, other, depth + 1) == is_all_of)
      return is_all_of;
  }
  return !is_all_of;
}

static bool are_disjoint(struct comparison *comparison, const struct json_schema *a,
                         const struct json_schema *b, unsigned depth) {
  a = json_schema_follow(a);
  b = json_schema_follow(b);
  if (depth > MAX_DEPTH || !comparison_step(comparison) || a->kind == JSON_REFERENCE ||
      b->kind == JSON_REFERENCE)
    return false;
  if (a->kind == JSON_NOTHING || b->kind == JSON_NOTHING) return true;
  if (a->kind >= JSON_ALL_OF) return list_is_disjoint(comparison, a, b, depth);
  if (b->kind >= JSON_ALL_OF) return list_is_disjoint(comparison, b, a, depth);
  if (has_values(a)) return rejects_values(comparison, b, &a->values);
  if (has_values(b)) return rejects_values(comparison, a, &b->values);
  if (!is_type(a) || !is_type(b)) return false;
  if (a->kind != b->kind) return !a->allows_other_types && !b->allows_other_types;
  return a->kind == JSON_OBJECT && !(a->allows_other_types && b->allows_other_types) &&
         (has_discriminator(comparison, a, b, depth) || has_discriminator(comparison, b, a, depth));
}

bool json_schemas_are_disjoint(struct comparison *comparison, const struct json_schema *a,
                               const struct json_schema *b) {
  return are_disjoint(comparison, a, b, 0);
}
