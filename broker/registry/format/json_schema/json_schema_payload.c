/* Payloads of a JSON Schema are JSON text. Decoding checks only the syntax. Encoding also validates
 * the value, except for `format`, and refuses a schema that it could apply only in part. */
#include <float.h>
#include <math.h>
#include <stdlib.h>

#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "registry/format/json_number.h"
#include "registry/format/json_schema/json_schema.h"
#include "registry/format/json_text.h"

/* NOLINTBEGIN(misc-no-recursion): bounded by CONVERSION_MAX_DEPTH */

static bool check(struct conversion *conversion, const struct json_schema *schema,
                  struct json_object *value);
static bool check_constraint(struct conversion *conversion, const struct json_schema *schema,
                             struct json_object *value);

/* Returns the normalized text, which the arena owns. */
static struct slice text_of(struct conversion *conversion, struct json_object *value) {
  struct buffer text = {0};
  json_write_comparable(&text, value);
  struct slice kept = arena_copy(&conversion->arena, buffer_slice(&text));
  buffer_release(&text);
  return kept;
}

static bool violates(struct conversion *conversion, const char *keyword) {
  return conversion_fail(conversion, "the value violates \"%s\"", keyword);
}

/* ------------------------------------------------------------------ scalars */

static bool step_over_number(struct conversion *conversion, struct json_object *number) {
  bool has_text = json_object_is_type(number, json_type_double);
  return conversion_step(conversion, has_text ? strlen(json_object_get_userdata(number)) / 4 : 0);
}

/* Checks a lower (`side` 1) or upper (-1) bound, if the schema has it. */
static bool check_bound(struct conversion *conversion, const struct json_schema *schema,
                        const char *keyword, struct json_object *value, int side,
                        bool is_exclusive) {
  struct json_object *bound = json_member(schema->source, keyword);
  if (!json_is_number(bound)) return true;
  if (!step_over_number(conversion, bound) || !step_over_number(conversion, value)) return false;
  int margin = side * json_number_compare(value, bound);
  return margin > 0 || (margin == 0 && !is_exclusive) ||
         conversion_fail(conversion, "the value violates \"%s\": %.*s", keyword,
                         SLICE_PRINT(text_of(conversion, bound)));
}

static bool check_count(struct conversion *conversion, const struct json_schema *schema,
                        const char *minimum, const char *maximum, size_t count) {
  struct json_object *value = json_object_new_uint64(count);
  bool is_valid = check_bound(conversion, schema, minimum, value, 1, false) &&
                  check_bound(conversion, schema, maximum, value, -1, false);
  json_object_put(value);
  return is_valid;
}

/* A factor such as 0.1 has no exact binary form, so the quotient need only be nearly whole. */
static bool is_multiple(struct json_object *value, struct json_object *factor) {
  uint64_t whole = json_object_get_uint64(factor);
  bool is_whole = json_object_is_type(factor, json_type_int) ||
                  (json_is_integer(factor) && whole <= UINT64_C(1) << DBL_MANT_DIG);
  if (is_whole) return json_number_is_multiple(value, whole);
  long double quotient =
      (long double)json_object_get_double(value) / json_object_get_double(factor);
  return !(fabsl(quotient - roundl(quotient)) > fabsl(quotient) * 1e-15L);
}

static bool is_true(const struct json_schema *schema, const char *keyword) {
  struct json_object *value = json_member(schema->source, keyword);
  return json_object_is_type(value, json_type_boolean) && json_object_get_boolean(value);
}

/* In draft 4, the exclusive keywords are booleans that modify the inclusive ones. */
static bool check_number(struct conversion *conversion, const struct json_schema *schema,
                         struct json_object *value) {
  struct json_object *factor = json_member(schema->source, "multipleOf");
  if (!step_over_number(conversion, value) || !step_over_number(conversion, factor)) return false;
  if (schema->is_integer && !json_is_integer(value))
    return conversion_fail(conversion, "expected an integer, but found %.*s",
                           SLICE_PRINT(text_of(conversion, value)));
  if (json_object_get_double(factor) > 0 && !is_multiple(value, factor))
    return violates(conversion, "multipleOf");
  return check_bound(conversion, schema, "minimum", value, 1,
                     is_true(schema, "exclusiveMinimum")) &&
         check_bound(conversion, schema, "maximum", value, -1,
                     is_true(schema, "exclusiveMaximum")) &&
         check_bound(conversion, schema, "exclusiveMinimum", value, 1, true) &&
         check_bound(conversion, schema, "exclusiveMaximum", value, -1, true);
}

static bool matches(struct conversion *conversion, const struct regex *pattern, struct slice text) {
  struct regex_budget budget = {.steps = conversion->steps_left};
  enum regex_result result = regex_match(pattern, text, &budget);
  conversion->steps_left = budget.steps;
  return conversion_step(conversion, result == REGEX_GAVE_UP ? SIZE_MAX : 1) &&
         result == REGEX_MATCH;
}

static bool check_string(struct conversion *conversion, const struct json_schema *schema,
                         struct slice text) {
  struct slice pattern = json_string_of(json_member(schema->source, "pattern"));
  size_t characters = 0;
  for (size_t i = 0; i < text.length; i++) characters += (text.data[i] & 0xC0) != 0x80;
  if (!conversion_step(conversion, text.length / SCANNED_BYTES_PER_STEP + 4 * pattern.length) ||
      !check_count(conversion, schema, "minLength", "maxLength", characters))
    return false;
  if (pattern.data == NULL) return true;
  struct arena arena = {.limit = conversion->arena.limit};
  const struct regex *regex = regex_compile(&arena, pattern, REGEX_JSON_SCHEMA);
  bool is_valid = regex && matches(conversion, regex, text);
  arena_release(&arena);
  return is_valid || violates(conversion, "pattern");
}

/* ------------------------------------------------------------------ containers */

static bool has_duplicates(struct conversion *conversion, struct json_object *array) {
  size_t count = json_object_array_length(array);
  struct slice *texts =
      arena_try_allocate(&conversion->arena, array_bytes(count + 1, sizeof *texts));
  struct name_index index;
  for (size_t i = 0; i < count; i++)
    texts[i] = text_of(conversion, json_object_array_get_idx(array, i));
  return name_index_build(&index, &conversion->arena, texts, count, sizeof *texts) != NULL;
}

/* `inner` does not tell, because it is NULL for `true`. */
static bool has_contains(const struct json_schema *schema) {
  return schema->draft >= JSON_DRAFT_6 && json_member(schema->source, "contains");
}

static bool check_array(struct conversion *conversion, const struct json_schema *schema,
                        struct json_object *array) {
  size_t count = json_object_array_length(array), contained = 0;
  bool counts = has_contains(schema);
  for (size_t i = 0; i < count; i++) {
    struct json_object *item = json_object_array_get_idx(array, i);
    size_t mark = conversion_push_index(conversion, i);
    contained += counts && check(conversion, schema->inner, item);
    bool is_valid =
        check(conversion,
              i < schema->parts.count ? schema->parts.items[i].schema : schema->additional, item);
    buffer_cut(&conversion->path, mark);
    if (!is_valid) return false;
  }
  if (counts && contained == 0 && !json_member(schema->source, "minContains"))
    return violates(conversion, "contains");
  if (is_true(schema, "uniqueItems") && has_duplicates(conversion, array))
    return violates(conversion, "uniqueItems");
  return check_count(conversion, schema, "minItems", "maxItems", count) &&
         (!counts || check_count(conversion, schema, "minContains", "maxContains", contained));
}

static bool check_property(struct conversion *conversion, const struct json_schema *schema,
                           const char *name, struct json_object *value) {
  const struct json_part *property = name_index_find(&schema->parts.index, slice_text(name));
  bool is_declared = property != NULL;
  if (property && !check(conversion, property->schema, value)) return false;
  for (size_t i = 0; i < schema->patterns.count && !conversion->is_over_limit; i++) {
    if (!matches(conversion, schema->patterns.items[i].pattern, slice_text(name))) continue;
    if (!check(conversion, schema->patterns.items[i].schema, value)) return false;
    is_declared = true;
  }
  struct json_object *text = schema->inner ? json_object_new_string(name) : NULL;
  bool is_valid = check(conversion, schema->inner, text);
  json_object_put(text);
  return is_valid && (is_declared || check(conversion, schema->additional, value));
}

/* `name` points to a json-c string, so it is NUL-terminated. */
static bool require(struct conversion *conversion, struct json_object *object, struct slice name) {
  return conversion_step(conversion, 1 + name.length / SCANNED_BYTES_PER_STEP) &&
         (!name.data || json_object_object_get_ex(object, (const char *)name.data, NULL) ||
          conversion_fail(conversion, "the property \"%.*s\" is missing", SLICE_PRINT(name)));
}

/* Checks what the presence of a property requires of its object. */
static bool check_dependents(struct conversion *conversion, const struct json_schema *schema,
                             struct json_object *object, const char *name) {
  const char *keyword = schema->draft >= JSON_DRAFT_2019 ? "dependentRequired" : "dependencies";
  struct json_object *names = json_member(json_member(schema->source, keyword), name);
  size_t count = json_object_is_type(names, json_type_array) ? json_object_array_length(names) : 0;
  for (size_t i = 0; i < count; i++)
    if (!require(conversion, object, json_string_of(json_object_array_get_idx(names, i))))
      return false;
  const struct json_part *part = name_index_find(&schema->dependencies.index, slice_text(name));
  return !part || check(conversion, part->schema, object);
}

static bool check_object(struct conversion *conversion, const struct json_schema *schema,
                         struct json_object *object) {
  for (size_t i = 0; i < schema->required.count; i++)
    if (!require(conversion, object, *schema->required.names[i])) return false;
  json_object_object_foreach(object, name, value) {
    size_t mark = conversion_push_name(conversion, slice_text(name));
    bool is_valid = conversion_step(conversion, strlen(name) / SCANNED_BYTES_PER_STEP) &&
                    check_property(conversion, schema, name, value);
    buffer_cut(&conversion->path, mark);
    if (!is_valid || !check_dependents(conversion, schema, object, name)) return false;
  }
  return check_count(conversion, schema, "minProperties", "maxProperties",
                     (size_t)json_object_object_length(object));
}

/* ------------------------------------------------------------------ any value */

static bool check_type(struct conversion *conversion, const struct json_schema *schema,
                       struct json_object *value) {
  static const enum json_kind kinds[] = {
      [json_type_null] = JSON_NULL,     [json_type_boolean] = JSON_BOOLEAN,
      [json_type_double] = JSON_NUMBER, [json_type_int] = JSON_NUMBER,
      [json_type_object] = JSON_OBJECT, [json_type_array] = JSON_ARRAY,
      [json_type_string] = JSON_STRING};
  static const char *const names[] = {
      [JSON_NULL] = "null",       [JSON_BOOLEAN] = "true or false", [JSON_NUMBER] = "a number",
      [JSON_STRING] = "a string", [JSON_ARRAY] = "an array",        [JSON_OBJECT] = "an object"};
  enum json_kind kind = kinds[json_object_get_type(value)];
  const char *expected = schema->is_integer ? "an integer" : names[schema->kind];
  if (kind != schema->kind)
    return schema->allows_other_types ||
           conversion_fail(conversion, "expected %s, but found %s", expected, names[kind]);
  if (kind == JSON_NUMBER) return check_number(conversion, schema, value);
  if (kind == JSON_STRING) return check_string(conversion, schema, json_string_of(value));
  if (kind == JSON_ARRAY) return check_array(conversion, schema, value);
  return kind != JSON_OBJECT || check_object(conversion, schema, value);
}

static bool check_combination(struct conversion *conversion, const struct json_schema *schema,
                              struct json_object *value) {
  size_t valid = 0;
  for (size_t i = 0; i < schema->parts.count && !conversion->is_over_limit; i++) {
    const struct json_schema *part = schema->parts.items[i].schema;
    bool is_valid = schema->is_implied ? check_constraint(conversion, part, value)
                                       : check(conversion, part, value);
    if (schema->kind == (is_valid ? JSON_ANY_OF : JSON_ALL_OF)) return is_valid;
    valid += is_valid;
  }
  if (schema->kind == JSON_ALL_OF || valid == 1) return true;
  return violates(conversion, schema->is_implied            ? "type"
                              : schema->kind == JSON_ANY_OF ? "anyOf"
                                                            : "oneOf");
}

static bool check_node(struct conversion *conversion, const struct json_schema *schema,
                       struct json_object *value) {
  switch (schema->kind) {
    case JSON_ANYTHING:
    case JSON_META_SCHEMA:
      return true;
    case JSON_NOTHING:
      return conversion_fail(conversion, "the schema allows no value here");
    case JSON_ENUM:
    case JSON_CONST:
      return name_index_find(&schema->values, text_of(conversion, value)) ||
             violates(conversion, schema->kind == JSON_ENUM ? "enum" : "const");
    case JSON_NOT:
      return !check(conversion, schema->inner, value) || violates(conversion, "not");
    case JSON_CONDITION:
      return check(conversion, schema->parts.items[!check(conversion, schema->inner, value)].schema,
                   value);
    case JSON_REFERENCE:
      return check(conversion, schema->inner, value);
    case JSON_ALL_OF:
    case JSON_ANY_OF:
    case JSON_ONE_OF:
      return check_combination(conversion, schema, value);
    default:
      return check_type(conversion, schema, value);
  }
}

/* Checks a node, except for its own `unevaluated`, which depends on its siblings. */
static bool check_constraint(struct conversion *conversion, const struct json_schema *schema,
                             struct json_object *value) {
  conversion->depth++;
  bool is_valid =
      conversion_step(conversion, 8) && (!schema || check_node(conversion, schema, value));
  conversion->depth--;
  return is_valid;
}

/* ------------------------------------------------------------------ unevaluated members */

/* unevaluatedProperties and unevaluatedItems apply to the members of a value that no successful
 * subschema of the same value has evaluated (JSON Schema Core 2020-12, section 11). A second pass
 * finds those, so that other schemas pay nothing for it. */
struct evaluation {
  struct conversion *conversion;
  struct json_object *value;
  enum json_kind kind;             /* JSON_OBJECT or JSON_ARRAY */
  const struct json_schema *owner; /* the node whose `unevaluated` is being applied */
  bool *is_evaluated;              /* for each member, in the order of the value */
};

static void mark_evaluated(struct evaluation *evaluation, const struct json_schema *schema);

/* Whether the node has a keyword for all remaining members. The graph omits one that is `true`. */
static bool evaluates_rest(const struct evaluation *evaluation, const struct json_schema *schema,
                           const char *additional, const char *unevaluated) {
  return json_member(schema->source, additional) ||
         (schema != evaluation->owner && schema->draft >= JSON_DRAFT_2019 &&
          json_member(schema->source, unevaluated));
}

static void mark_properties(struct evaluation *evaluation, const struct json_schema *schema) {
  bool marks_all =
      evaluates_rest(evaluation, schema, "additionalProperties", "unevaluatedProperties");
  size_t index = 0;
  json_object_object_foreach(evaluation->value, key, member) {
    (void)member;
    struct slice name = slice_text(key);
    if (!conversion_step(evaluation->conversion, 1 + name.length / SCANNED_BYTES_PER_STEP)) return;
    bool is_evaluated = marks_all || name_index_find(&schema->parts.index, name);
    for (size_t i = 0;
         i < schema->patterns.count && !is_evaluated && !evaluation->conversion->is_over_limit; i++)
      is_evaluated = matches(evaluation->conversion, schema->patterns.items[i].pattern, name);
    evaluation->is_evaluated[index++] |= is_evaluated;
    const struct json_part *dependent = name_index_find(&schema->dependencies.index, name);
    if (dependent) mark_evaluated(evaluation, dependent->schema);
  }
}

static void mark_items(struct evaluation *evaluation, const struct json_schema *schema) {
  bool is_old_tuple = json_object_is_type(json_member(schema->source, "items"), json_type_array);
  bool marks_all = evaluates_rest(evaluation, schema, is_old_tuple ? "additionalItems" : "items",
                                  "unevaluatedItems");
  bool marks_contained = schema->draft >= JSON_DRAFT_2020 && has_contains(schema);
  size_t count = json_object_array_length(evaluation->value);
  for (size_t i = 0; i < count && conversion_step(evaluation->conversion, 1); i++) {
    struct json_object *item = json_object_array_get_idx(evaluation->value, i);
    evaluation->is_evaluated[i] |=
        marks_all || i < schema->parts.count ||
        (marks_contained && check(evaluation->conversion, schema->inner, item));
  }
}

static void mark_node(struct evaluation *evaluation, const struct json_schema *schema) {
  struct conversion *conversion = evaluation->conversion;
  switch (schema->kind) {
    case JSON_OBJECT:
      if (evaluation->kind == JSON_OBJECT) mark_properties(evaluation, schema);
      break;
    case JSON_ARRAY:
      if (evaluation->kind == JSON_ARRAY) mark_items(evaluation, schema);
      break;
    case JSON_REFERENCE:
      mark_evaluated(evaluation, schema->inner);
      break;
    case JSON_CONDITION: {
      bool is_met = check(conversion, schema->inner, evaluation->value);
      if (is_met) mark_evaluated(evaluation, schema->inner);
      mark_evaluated(evaluation, schema->parts.items[!is_met].schema);
      break;
    }
    case JSON_ALL_OF:
    case JSON_ANY_OF:
    case JSON_ONE_OF:
      for (size_t i = 0; i < schema->parts.count && !conversion->is_over_limit; i++) {
        const struct json_schema *part = schema->parts.items[i].schema;
        if (schema->kind == JSON_ALL_OF || schema->is_implied ||
            check(conversion, part, evaluation->value))
          mark_evaluated(evaluation, part);
      }
      break;
    default:
      break;
  }
}

/* The value must be valid under the schema. */
static void mark_evaluated(struct evaluation *evaluation, const struct json_schema *schema) {
  evaluation->conversion->depth++;
  if (conversion_step(evaluation->conversion, 8) && schema) mark_node(evaluation, schema);
  evaluation->conversion->depth--;
}

/* Among the nodes of one schema, finds that with `unevaluated` for this kind of value, or NULL. */
static const struct json_schema *find_owner(const struct json_schema *schema, enum json_kind kind) {
  const struct json_schema *owner = schema->kind == kind && schema->unevaluated ? schema : nullptr;
  for (size_t i = 0; !owner && schema->is_implied && i < schema->parts.count; i++)
    owner = find_owner(schema->parts.items[i].schema, kind);
  return owner;
}

/* Checks a member after its name or index has been pushed to the path at `mark`. */
static bool check_member(const struct evaluation *evaluation, size_t mark,
                         struct json_object *member) {
  bool is_valid = check(evaluation->conversion, evaluation->owner->unevaluated, member);
  buffer_cut(&evaluation->conversion->path, mark);
  return is_valid;
}

static bool check_unmarked(const struct evaluation *evaluation, size_t count) {
  struct conversion *conversion = evaluation->conversion;
  size_t index = 0;
  if (evaluation->kind == JSON_OBJECT) {
    json_object_object_foreach(evaluation->value, name, member) {
      if (evaluation->is_evaluated[index++]) continue;
      if (!check_member(evaluation, conversion_push_name(conversion, slice_text(name)), member))
        return false;
    }
    return true;
  }
  for (; index < count; index++) {
    if (evaluation->is_evaluated[index]) continue;
    struct json_object *item = json_object_array_get_idx(evaluation->value, index);
    if (!check_member(evaluation, conversion_push_index(conversion, index), item)) return false;
  }
  return true;
}

static bool check_unevaluated(struct conversion *conversion, const struct json_schema *schema,
                              struct json_object *value) {
  bool is_object = json_object_is_type(value, json_type_object);
  if (!schema || (!is_object && !json_object_is_type(value, json_type_array))) return true;
  struct evaluation evaluation = {
      .conversion = conversion, .value = value, .kind = is_object ? JSON_OBJECT : JSON_ARRAY};
  evaluation.owner = find_owner(schema, evaluation.kind);
  if (!evaluation.owner) return true;
  size_t count =
      is_object ? (size_t)json_object_object_length(value) : json_object_array_length(value);
  evaluation.is_evaluated = memory_allocate_zeroed(count + 1, sizeof(bool));
  mark_evaluated(&evaluation, schema);
  conversion->depth++;
  bool is_valid = check_unmarked(&evaluation, count);
  conversion->depth--;
  free(evaluation.is_evaluated);
  return is_valid;
}

/* Checks a whole schema or subschema. A NULL schema allows anything. */
static bool check(struct conversion *conversion, const struct json_schema *schema,
                  struct json_object *value) {
  return check_constraint(conversion, schema, value) &&
         check_unevaluated(conversion, schema, value);
}

/* NOLINTEND(misc-no-recursion) */

bool json_schema_decode(struct conversion *conversion, const struct payload *payload) {
  struct slice text = conversion_trim_padding(payload->data);
  size_t position;
  if (!json_scan_is_valid(text, &position))
    return conversion_fail(conversion, "invalid JSON near byte %zu", position);
  /* Valid JSON has line breaks only between tokens. Without them, it fits on a line of output. */
  text = text_trim(text);
  for (size_t i = 0; i < text.length; i++)
    if (text.data[i] != '\n' && text.data[i] != '\r')
      buffer_append_u8(&conversion->out, text.data[i]);
  return true;
}

bool json_schema_encode(struct conversion *conversion, struct slice message, struct slice json) {
  const struct schema_source source = {.problem = conversion->problem,
                                       .problem_size = PAYLOAD_PROBLEM_SIZE};
  const struct json_schema_text *text =
      container_of(conversion->schema, struct json_schema_text, base);
  struct schema owner = {0}; /* of the parsed value */
  (void)message;
  if (text->unsupported)
    return conversion_fail(conversion, "cannot validate with a schema that has %s",
                           text->unsupported);
  struct json_object *value =
      json_scan_is_null(json) ? NULL : json_parse_exact(&owner, &source, json);
  bool is_valid = value || json_scan_is_null(json)
                      ? check(conversion, text->top, value)
                      : conversion_fail(conversion, "the value or one of its numbers is too large");
  buffer_append_slice(&conversion->out, json);
  json_free(&owner);
  arena_release(&owner.arena);
  return is_valid;
}
