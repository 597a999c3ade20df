/* Validation of Avro default values. */
#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"

/* Bounds the check, which nested unions can make exponential. */
#define MAX_STEPS 1000000

static bool are_items(const struct avro_type *type, struct json_object *array, unsigned *steps) {
  if (!json_object_is_type(array, json_type_array)) return false;
  for (size_t i = 0; i < json_object_array_length(array); i++)
    if (!avro_is_value(type->items, json_object_array_get_idx(array, i), steps)) return false;
  return true;
}

static bool is_map(const struct avro_type *type, struct json_object *object, unsigned *steps) {
  if (!json_object_is_type(object, json_type_object)) return false;
  json_object_object_foreach(object, name, value) {
    (void)name;
    if (!avro_is_value(type->items, value, steps)) return false;
  }
  return true;
}

/* An omitted field needs its own default, which is validated separately. A record that is still
 * being parsed is rejected, because its default would be infinitely recursive. */
static bool is_record(const struct avro_type *type, struct json_object *object, unsigned *steps) {
  if (!json_object_is_type(object, json_type_object) || !type->fields) return false;
  for (size_t i = 0; i < type->field_count; i++) {
    const struct avro_field *field = &type->fields[i];
    struct json_object *value = NULL;
    /* The field name points to a json-c string, so it is NUL-terminated. */
    if (json_object_object_get_ex(object, (const char *)field->name.data, &value)) {
      if (!avro_is_value(field->type, value, steps)) return false;
    } else if (!field->has_default) {
      return false;
    }
  }
  return true;
}

static bool is_of_branch(const struct avro_type *type, struct json_object *value, unsigned *steps) {
  for (size_t i = 0; i < type->branch_count; i++)
    if (avro_is_value(type->branches[i], value, steps)) return true;
  return false;
}

static bool is_integer(struct json_object *value, int64_t smallest, int64_t largest) {
  if (!json_object_is_type(value, json_type_int)) return false;
  int64_t number = json_object_get_int64(value); /* saturates at INT64_MAX */
  return number >= smallest && number <= largest &&
         (number != INT64_MAX || json_object_get_uint64(value) == INT64_MAX);
}

/* NaN and the infinities are written as strings. */
static bool is_number(struct json_object *value) {
  struct slice word = json_string_of(value);
  return json_object_is_type(value, json_type_int) ||
         json_object_is_type(value, json_type_double) || slice_equals_text(word, "NaN") ||
         slice_equals_text(word, "Infinity") || slice_equals_text(word, "-Infinity");
}

bool avro_is_value(const struct avro_type *type, struct json_object *value, unsigned *steps) {
  if (++*steps > MAX_STEPS) return false;
  switch (type->kind) {
    case AVRO_NULL:
      return value == NULL;
    case AVRO_BOOLEAN:
      return json_object_is_type(value, json_type_boolean);
    case AVRO_INT:
      return is_integer(value, INT32_MIN, INT32_MAX);
    case AVRO_LONG:
      return is_integer(value, INT64_MIN, INT64_MAX);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
      return is_number(value);
    case AVRO_ARRAY:
      return are_items(type, value, steps);
    case AVRO_MAP:
      return is_map(type, value, steps);
    case AVRO_UNION:
      return is_of_branch(type, value, steps);
    case AVRO_RECORD:
      return is_record(type, value, steps);
    default: /* bytes are strings too */
      return json_object_is_type(value, json_type_string);
  }
}
