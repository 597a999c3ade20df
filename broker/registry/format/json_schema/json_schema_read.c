/* JSON Schema compatibility: does the reader accept every value that the writer allows? As in other
 * registries, the check goes keyword by keyword. It is conservative: a change that cannot be shown
 * to be safe is incompatible. The one exception is a newly required property with a default. */
#include <math.h>
#include <stdio.h>

#include "registry/format/json_number.h"
#include "registry/format/json_schema/json_keywords.h"
#include "registry/format/json_schema/json_schema.h"
#include "registry/format/json_text.h"

static bool schemas_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer);

static const struct json_schema anything = {.kind = JSON_ANYTHING};

/* Names for messages. */
static const char *const kind_names[JSON_KINDS] = {
    [JSON_ANYTHING] = "any value",
    [JSON_NOTHING] = "no value",
    [JSON_NULL] = "null",
    [JSON_BOOLEAN] = "a boolean",
    [JSON_NUMBER] = "a number",
    [JSON_STRING] = "a string",
    [JSON_ARRAY] = "an array",
    [JSON_OBJECT] = "an object",
    [JSON_ENUM] = "an enum",
    [JSON_CONST] = "a constant",
    [JSON_NOT] = "a negation",
    [JSON_CONDITION] = "a condition",
    [JSON_ALL_OF] = "allOf",
    [JSON_ANY_OF] = "anyOf",
    [JSON_ONE_OF] = "oneOf",
    [JSON_REFERENCE] = "itself",
    [JSON_META_SCHEMA] = "a meta-schema",
};

static bool fits_silently(struct comparison *comparison, const struct json_schema *reader,
                          const struct json_schema *writer) {
  comparison->silent++;
  bool fits = schemas_fit(comparison, reader, writer);
  comparison->silent--;
  return fits;
}

/* Compares two subschemas, extending the path by a keyword and a name. */
static bool part_fits(struct comparison *comparison, const char *keyword, struct slice name,
                      const struct json_schema *reader, const struct json_schema *writer) {
  size_t mark = comparison_enter(comparison, keyword, name);
  bool fits = schemas_fit(comparison, reader, writer);
  comparison_leave(comparison, mark);
  return fits;
}

/* Compares optional subschemas. An absent one allows anything. */
static bool rest_fits(struct comparison *comparison, const char *keyword,
                      const struct json_schema *reader, const struct json_schema *writer) {
  static const struct slice none;
  return !reader || part_fits(comparison, keyword, none, reader, writer ? writer : &anything);
}

/* For a subschema that selects values, so that neither a wider nor a narrower one is safe. */
static bool are_equivalent(struct comparison *comparison, const struct json_schema *a,
                           const struct json_schema *b) {
  a = a ? a : &anything;
  b = b ? b : &anything;
  return fits_silently(comparison, a, b) && fits_silently(comparison, b, a);
}

/* A bound that the reader may only relax. `direction` is 1 for a maximum and -1 for a minimum. */
struct limit {
  const char *keyword;
  int direction;
};

/* Ignores the boolean exclusiveMinimum and exclusiveMaximum of draft 4. */
static struct json_object *number_of(const struct json_schema *schema, const char *keyword) {
  struct json_object *value = json_member(schema->source, keyword);
  return json_is_number(value) ? value : NULL;
}

static bool limits_fit(struct comparison *comparison, const struct json_schema *reader,
                       const struct json_schema *writer, const struct limit *limits) {
  bool fits = true;
  for (; limits->keyword; limits++) {
    struct json_object *read = number_of(reader, limits->keyword);
    struct json_object *written = number_of(writer, limits->keyword);
    if (!read || (written && json_number_compare(read, written) * limits->direction >= 0)) continue;
    fits = comparison_mismatch(comparison, "the reader's %s is stricter than the writer's",
                               limits->keyword);
  }
  return fits;
}

/* For a keyword that the reader may only remove. */
static bool text_fits(struct comparison *comparison, const struct json_schema *reader,
                      const struct json_schema *writer, const char *keyword) {
  struct json_object *read = json_member(reader->source, keyword);
  return !read || json_values_are_equal(read, json_member(writer->source, keyword)) ||
         comparison_mismatch(comparison, "the reader has a %s that the writer does not have",
                             keyword);
}

/* Many validators enforce `format`, although the specification makes that optional. */
static bool strings_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  static const struct limit limits[] = {{"minLength", -1}, {"maxLength", 1}, {NULL, 0}};
  bool fits = limits_fit(comparison, reader, writer, limits);
  fits &= text_fits(comparison, reader, writer, "pattern");
  return text_fits(comparison, reader, writer, "format") && fits;
}

static bool is_true(const struct json_schema *schema, const char *keyword) {
  struct json_object *value = json_member(schema->source, keyword);
  return json_object_is_type(value, json_type_boolean) && json_object_get_boolean(value);
}

/* In draft 4, a boolean makes the minimum or maximum exclusive. */
static bool exclusion_fits(struct comparison *comparison, const struct json_schema *reader,
                           const struct json_schema *writer, const char *bound, const char *flag) {
  struct json_object *read = number_of(reader, bound), *written = number_of(writer, bound);
  if (!read || !is_true(reader, flag) || is_true(writer, flag) || !written ||
      json_number_compare(read, written) != 0)
    return true;
  return comparison_mismatch(comparison, "the reader's %s is stricter than the writer's", flag);
}

static bool numbers_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  static const struct limit limits[] = {{"minimum", -1},
                                        {"exclusiveMinimum", -1},
                                        {"maximum", 1},
                                        {"exclusiveMaximum", 1},
                                        {NULL, 0}};
  struct json_object *read = number_of(reader, "multipleOf");
  struct json_object *written = number_of(writer, "multipleOf");
  bool fits = limits_fit(comparison, reader, writer, limits);
  if (reader->is_integer && !writer->is_integer)
    fits = comparison_mismatch(
        comparison, "the reader accepts only integers, but the writer allows any number");
  fits &= exclusion_fits(comparison, reader, writer, "minimum", "exclusiveMinimum");
  fits &= exclusion_fits(comparison, reader, writer, "maximum", "exclusiveMaximum");
  if (!read) return fits;
  double times = written ? json_object_get_double(written) / json_object_get_double(read) : NAN;
  if (fabs(times - round(times)) <= 1e-15 * fabs(times)) return fits;
  return comparison_mismatch(comparison, "the reader's multipleOf is stricter than the writer's");
}

/* The reader's schema for unlisted properties, or for items past the prefix. NULL: any value. */
static const struct json_schema *rest_of(const struct json_schema *reader) {
  return reader->additional ? reader->additional : reader->unevaluated;
}

/* Iterates over the schemas that apply to a property: its own and those of all matching patterns,
 * or else `rest`. */
struct property_schemas {
  const struct json_schema *object, *rest;
  struct slice name;
  size_t position; /* 0: the property's own schema; otherwise the pattern's index + 1 */
};

/* Returns NULL after the last. There is at least one. */
static const struct json_schema *next_schema(struct comparison *comparison,
                                             struct property_schemas *schemas) {
  const struct json_parts *patterns = &schemas->object->patterns;
  bool is_first = schemas->position == 0;
  const struct json_part *part =
      is_first ? name_index_find(&schemas->object->parts.index, schemas->name) : NULL;
  schemas->position += is_first;
  while (!part && schemas->position <= patterns->count && !comparison->is_exhausted) {
    const struct json_part *next = &patterns->items[schemas->position++ - 1];
    if (comparison_matches(comparison, next->pattern, schemas->name)) part = next;
  }
  if (part) return part->schema;
  if (!is_first) return NULL;
  return schemas->rest ? schemas->rest : &anything;
}

/* Whether one of the writer's schemas for a property fits `read`. The last one supplies the reason.
 */
static bool property_value_fits(struct comparison *comparison, const struct json_schema *read,
                                const struct json_schema *writer, struct slice name) {
  struct property_schemas schemas = {writer, writer->additional, name, 0};
  const struct json_schema *written = next_schema(comparison, &schemas), *next;
  for (; (next = next_schema(comparison, &schemas)); written = next)
    if (fits_silently(comparison, read, written)) return true;
  return schemas_fit(comparison, read, written);
}

static bool requires(const struct json_schema *object, struct slice name) {
  return name_index_find(&object->required, name) != NULL;
}

/* `read` or `written` is NULL if that side does not list the property. */
static bool property_fits(struct comparison *comparison, const struct json_schema *reader,
                          const struct json_schema *writer, const struct json_part *read,
                          const struct json_part *written) {
  struct slice name = read ? read->name : written->name;
  size_t mark = comparison_enter(comparison, "/properties/", name);
  struct property_schemas schemas = {reader, rest_of(reader), name, 0};
  bool fits = true;
  for (const struct json_schema *schema; (schema = next_schema(comparison, &schemas));)
    fits &= property_value_fits(comparison, schema, writer, name);
  if (read && !read->has_default && requires(reader, name) && !requires(writer, name))
    fits = comparison_mismatch(
        comparison,
        "the reader requires it and has no default, and the writer does not require it");
  comparison_leave(comparison, mark);
  return fits;
}

static bool properties_fit(struct comparison *comparison, const struct json_schema *reader,
                           const struct json_schema *writer) {
  bool fits = true;
  for (size_t i = 0; i < writer->parts.count && comparison_wants_more(comparison, fits); i++) {
    const struct json_part *written = &writer->parts.items[i];
    fits &= property_fits(comparison, reader, writer,
                          name_index_find(&reader->parts.index, written->name), written);
  }
  for (size_t i = 0; i < reader->parts.count && comparison_wants_more(comparison, fits); i++) {
    const struct json_part *read = &reader->parts.items[i];
    if (!name_index_find(&writer->parts.index, read->name))
      fits &= property_fits(comparison, reader, writer, read, NULL);
  }
  return fits;
}

/* Checks the required properties that property_fits() does not see. */
static bool required_fit(struct comparison *comparison, const struct json_schema *reader,
                         const struct json_schema *writer) {
  bool fits = true;
  for (size_t i = 0; i < reader->required.count && comparison_step(comparison); i++) {
    struct slice name = *reader->required.names[i];
    if (name_index_find(&reader->parts.index, name) || requires(writer, name)) continue;
    fits = comparison_mismatch(comparison, "the reader requires %.*s, and the writer does not",
                               SLICE_PRINT(name));
  }
  return fits;
}

/* Compares the properties that neither side lists. Different patterns may match the same name. */
static bool patterns_fit(struct comparison *comparison, const struct json_schema *reader,
                         const struct json_schema *writer) {
  static const char keyword[] = "/patternProperties/";
  const struct json_parts *read = &reader->patterns, *written = &writer->patterns;
  bool fits = true;
  for (size_t i = 0; i < read->count && !comparison->is_exhausted; i++) {
    const struct json_part *part = &read->items[i],
                           *same = name_index_find(&written->index, part->name);
    const struct json_schema *other = writer->additional ? writer->additional : &anything;
    fits &= part_fits(comparison, keyword, part->name, part->schema, same ? same->schema : other);
    for (size_t j = 0; !same && j < written->count; j++)
      fits &= part_fits(comparison, keyword, part->name, part->schema, written->items[j].schema);
  }
  for (size_t i = 0; rest_of(reader) && i < written->count; i++) {
    const struct json_part *part = &written->items[i];
    if (!name_index_find(&read->index, part->name))
      fits &= part_fits(comparison, keyword, part->name, rest_of(reader), part->schema);
  }
  return fits;
}

static bool has_name(struct comparison *comparison, struct json_object *names, struct slice name) {
  size_t count = json_object_is_type(names, json_type_array) ? json_object_array_length(names) : 0;
  comparison->steps += (unsigned)count;
  for (size_t i = 0; i < count; i++)
    if (slice_equals(json_string_of(json_object_array_get_idx(names, i)), name)) return true;
  return false;
}

/* Compares dependent required properties (dependentRequired, or dependencies in older drafts). */
static bool companions_fit(struct comparison *comparison, const struct json_schema *reader,
                           const struct json_schema *writer, const char *keyword) {
  struct json_object *read = json_member(reader->source, keyword),
                     *written = json_member(writer->source, keyword);
  bool fits = true;
  if (!json_object_is_type(read, json_type_object)) return true;
  json_object_object_foreach(read, name, names) {
    struct json_object *known = json_member(written, name);
    if (!json_object_is_type(names, json_type_array)) continue;
    for (size_t i = 0; i < json_object_array_length(names); i++) {
      struct slice other = json_string_of(json_object_array_get_idx(names, i));
      if (!comparison_step(comparison)) return false;
      if (has_name(comparison, known, other)) continue;
      fits = comparison_mismatch(
          comparison, "the reader requires %.*s together with %s, but the writer does not",
          SLICE_PRINT(other), name);
    }
  }
  return fits;
}

static bool objects_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  static const struct limit limits[] = {{"minProperties", -1}, {"maxProperties", 1}, {NULL, 0}};
  bool fits = properties_fit(comparison, reader, writer);
  fits &= companions_fit(comparison, reader, writer, "dependencies");
  fits &= companions_fit(comparison, reader, writer, "dependentRequired");
  for (size_t i = 0; i < reader->dependencies.count; i++) {
    const struct json_part *read = &reader->dependencies.items[i];
    const struct json_part *written = name_index_find(&writer->dependencies.index, read->name);
    fits &= part_fits(comparison, "/dependencies/", read->name, read->schema,
                      written ? written->schema : &anything);
  }
  fits &= required_fit(comparison, reader, writer);
  fits &= patterns_fit(comparison, reader, writer);
  fits &= rest_fits(comparison, "/propertyNames", reader->inner, writer->inner);
  fits &= rest_fits(comparison,
                    reader->unevaluated ? "/unevaluatedProperties" : "/additionalProperties",
                    rest_of(reader), writer->additional);
  return limits_fit(comparison, reader, writer, limits) && fits;
}

static const struct json_schema *item_at(const struct json_schema *array, size_t number,
                                         const struct json_schema *rest) {
  if (number < array->parts.count) return array->parts.items[number].schema;
  return rest ? rest : &anything;
}

static bool items_fit(struct comparison *comparison, const struct json_schema *reader,
                      const struct json_schema *writer) {
  bool fits = true;
  for (size_t i = 0; i < reader->parts.count || i < writer->parts.count; i++) {
    char number[24];
    snprintf(number, sizeof number, "%zu", i);
    fits &= part_fits(comparison, "/items/", slice_text(number),
                      item_at(reader, i, rest_of(reader)), item_at(writer, i, writer->additional));
  }
  return fits;
}

static bool has_contains(const struct json_schema *array) {
  return array->draft >= JSON_DRAFT_6 && json_member(array->source, "contains");
}

/* The bound on the number of items that match `contains`. */
static long double contains_bound(const struct json_schema *array, const char *keyword,
                                  long double otherwise) {
  struct json_object *bound = array->draft >= JSON_DRAFT_2019 ? number_of(array, keyword) : NULL;
  return bound ? json_object_get_double(bound) : otherwise;
}

static bool contains_fits(struct comparison *comparison, const struct json_schema *reader,
                          const struct json_schema *writer) {
  if (!has_contains(reader)) return true;
  if (!has_contains(writer))
    return comparison_mismatch(comparison, "the reader has contains, but the writer does not");
  long double maximum = contains_bound(reader, "maxContains", INFINITY);
  if (contains_bound(reader, "minContains", 1) > contains_bound(writer, "minContains", 1))
    return comparison_mismatch(comparison,
                               "the reader's minContains is stricter than the writer's");
  if (maximum < contains_bound(writer, "maxContains", INFINITY))
    return comparison_mismatch(comparison,
                               "the reader's maxContains is stricter than the writer's");
  if (!rest_fits(comparison, "/contains", reader->inner, writer->inner)) return false;
  size_t mark = comparison_enter(comparison, "/contains", slice_of(NULL, 0));
  bool fits = isinf(maximum) || are_equivalent(comparison, reader->inner, writer->inner) ||
              comparison_mismatch(comparison, "the reader counts more items towards maxContains");
  comparison_leave(comparison, mark);
  return fits;
}

static bool arrays_fit(struct comparison *comparison, const struct json_schema *reader,
                       const struct json_schema *writer) {
  static const struct limit limits[] = {{"minItems", -1}, {"maxItems", 1}, {NULL, 0}};
  bool fits = items_fit(comparison, reader, writer);
  fits &= rest_fits(comparison, reader->unevaluated ? "/unevaluatedItems" : "/items",
                    rest_of(reader), writer->additional);
  fits &= contains_fits(comparison, reader, writer);
  if (json_object_get_boolean(json_member(reader->source, "uniqueItems")) &&
      !json_object_get_boolean(json_member(writer->source, "uniqueItems")))
    fits = comparison_mismatch(comparison,
                               "the reader requires unique items, but the writer does not");
  return limits_fit(comparison, reader, writer, limits) && fits;
}

static bool enums_fit(struct comparison *comparison, const struct json_schema *reader,
                      const struct json_schema *writer) {
  bool fits = true;
  for (size_t i = 0; i < writer->values.count; i++) {
    const struct slice *value = writer->values.names[i];
    if (name_index_find(&reader->values, *value)) continue;
    fits = comparison_mismatch(comparison, "the reader's enum does not have %.*s",
                               SLICE_PRINT(*value));
  }
  return fits;
}

static bool constants_fit(struct comparison *comparison, const struct json_schema *reader,
                          const struct json_schema *writer) {
  return json_values_are_equal(json_member(reader->source, "const"),
                               json_member(writer->source, "const")) ||
         comparison_mismatch(comparison, "the reader's constant differs from the writer's");
}

static bool conditions_fit(struct comparison *comparison, const struct json_schema *reader,
                           const struct json_schema *writer) {
  size_t mark = comparison_enter(comparison, "/if", slice_of(NULL, 0));
  bool fits = are_equivalent(comparison, reader->inner, writer->inner) ||
              comparison_mismatch(comparison, "the reader's condition differs from the writer's");
  comparison_leave(comparison, mark);
  fits &=
      rest_fits(comparison, "/then", reader->parts.items[0].schema, writer->parts.items[0].schema);
  return rest_fits(comparison, "/else", reader->parts.items[1].schema,
                   writer->parts.items[1].schema) &&
         fits;
}

/* Whether a keyword is one of those that a node stands for. */
static bool is_keyword_of(const struct json_keyword *keyword, enum json_kind kind) {
  if (kind == JSON_CONST) return strcmp(keyword->name, "const") == 0;
  if (kind == JSON_CONDITION) return strcmp(keyword->name, "if") == 0;
  return keyword->subject == kind;
}

/* The reader cannot rely on a keyword that the writer's draft ignores. A keyword outside the
 * reader's draft must be unchanged, because validators assume different drafts by default. */
static bool drafts_fit(struct comparison *comparison, const struct json_schema *reader,
                       const struct json_schema *writer) {
  for (const struct json_keyword *keyword = json_keywords; keyword->name; keyword++) {
    struct json_object *value;
    if (!is_keyword_of(keyword, reader->kind) ||
        !json_object_object_get_ex(reader->source, keyword->name, &value))
      continue;
    if (keyword->subject == JSON_NUMBER && json_object_is_type(value, json_type_boolean))
      continue; /* see exclusion_fits() */
    if (!json_keyword_is_defined(keyword, reader->draft)) {
      if (json_keyword_is_unchanged(comparison, keyword, reader->source, writer->source)) continue;
      return comparison_mismatch(
          comparison,
          "%s has changed, and cannot be compared because the draft in $schema does not define it",
          keyword->name);
    }
    if (!json_keyword_is_defined(keyword, writer->draft) &&
        json_object_object_get_ex(writer->source, keyword->name, NULL))
      return comparison_mismatch(
          comparison, "the reader's draft defines %s, but the writer's does not", keyword->name);
  }
  return true;
}

/* A bipartite matching between the subschemas of reader and writer. */
struct matching {
  struct comparison *comparison;
  const struct json_parts *read, *written;
  size_t *partners; /* per reader subschema: writer index + 1, or 0 */
  bool *was_tried;
};

/* Searches an augmenting path for one writer subschema, starting at the same index, where the match
 * usually is. */
static bool find_partner(struct matching *matching, size_t number) {
  const struct json_parts *read = matching->read;
  static const struct slice none;
  bool is_found = false;
  size_t mark = comparison_enter(matching->comparison, "", none);
  for (size_t i = 0; i < read->count && !is_found; i++) {
    size_t other = (number + i) % read->count;
    if (matching->was_tried[other] ||
        !fits_silently(matching->comparison, read->items[other].schema,
                       matching->written->items[number].schema))
      continue;
    matching->was_tried[other] = true;
    is_found = !matching->partners[other] || find_partner(matching, matching->partners[other] - 1);
    if (is_found) matching->partners[other] = number + 1;
  }
  comparison_leave(matching->comparison, mark);
  return is_found;
}

/* Whether every subschema of the shorter list is matched. Marks the writer's unmatched ones in
 * `is_unmatched`. */
static bool match_parts(struct comparison *comparison, const struct json_parts *read,
                        const struct json_parts *written, size_t *partners, bool *is_unmatched) {
  struct arena *arena = &comparison->arena;
  struct matching matching = {comparison, read, written, partners,
                              arena_try_allocate(arena, read->count)};
  size_t pairs = 0;
  for (size_t i = 0; i < written->count && comparison_step(comparison); i++) {
    memset(matching.was_tried, 0, read->count);
    is_unmatched[i] = !find_partner(&matching, i);
    pairs += !is_unmatched[i];
  }
  return pairs == (read->count < written->count ? read->count : written->count);
}

/* Explains a failed matching by comparing subschemas at the same index. Falls back to a generic
 * reason if that yields none, as for a pair that is still being compared. */
static bool explain_unmatched(struct comparison *comparison, const struct json_schema *reader,
                              const struct json_schema *writer, const bool *is_unmatched) {
  unsigned known = comparison->reason_count;
  for (size_t i = 0; i < reader->parts.count && i < writer->parts.count; i++) {
    char name[40] = "";
    if (!is_unmatched[i]) continue;
    if (!reader->is_implied) snprintf(name, sizeof name, "/%s/%zu", kind_names[reader->kind], i);
    (void)part_fits(comparison, name, slice_of(NULL, 0), reader->parts.items[i].schema,
                    writer->parts.items[i].schema);
    if (comparison->silent || comparison->reason_count > known) return false;
  }
  return comparison_mismatch(
      comparison, "the writer's %s subschemas cannot be matched one-to-one with the reader's",
      kind_names[writer->kind]);
}

static bool overlap_mismatch(struct comparison *comparison, size_t number) {
  return comparison_mismatch(
      comparison,
      "a value of the writer may match both subschema %zu and another of the reader's oneOf",
      number);
}

/* A value must match only one subschema of the reader's oneOf. So each subschema that is new or
 * wider must reject the values that the writer has for the others. */
static bool choices_stay_exclusive(struct comparison *comparison, const struct json_schema *reader,
                                   const struct json_schema *writer, const size_t *partners) {
  for (size_t i = 0; i < reader->parts.count; i++) {
    const struct json_schema *read = reader->parts.items[i].schema;
    if (partners[i] && writer->kind == JSON_ONE_OF &&
        fits_silently(comparison, writer->parts.items[partners[i] - 1].schema, read))
      continue;
    for (size_t j = 0; j < writer->parts.count; j++) {
      if (j + 1 != partners[i] &&
          !json_schemas_are_disjoint(comparison, read, writer->parts.items[j].schema))
        return overlap_mismatch(comparison, i);
    }
  }
  return true;
}

/* Whether the reader's subschemas other than `chosen` reject all values of the writer. */
static bool is_only_choice(struct comparison *comparison, const struct json_schema *reader,
                           size_t chosen, const struct json_schema *writer) {
  for (size_t i = 0; i < reader->parts.count; i++) {
    if (i != chosen &&
        !json_schemas_are_disjoint(comparison, reader->parts.items[i].schema, writer))
      return overlap_mismatch(comparison, i);
  }
  return true;
}

static bool alternatives_fit(struct comparison *comparison, const struct json_schema *reader,
                             const struct json_schema *writer) {
  size_t read = reader->parts.count, written = writer->parts.count;
  bool is_wider = reader->kind == writer->kind || reader->kind == JSON_ANY_OF ||
                  (read == 1 && written == 1) || (written == 1 && reader->kind == JSON_ONE_OF) ||
                  (read == 1 && writer->kind == JSON_ALL_OF);
  if (!is_wider)
    return comparison_mismatch(comparison, "the writer has %s, the reader %s",
                               kind_names[writer->kind], kind_names[reader->kind]);
  if (written < read && reader->kind == JSON_ALL_OF)
    return comparison_mismatch(comparison, "the reader has more allOf constraints than the writer");
  if (written > read && writer->kind != JSON_ALL_OF)
    return comparison_mismatch(comparison, "the writer has more alternatives than the reader");
  bool *is_unmatched = arena_try_allocate_zeroed(&comparison->arena, written);
  size_t *partners =
      arena_try_allocate_zeroed(&comparison->arena, array_bytes(read, sizeof *partners));
  if (!match_parts(comparison, &reader->parts, &writer->parts, partners, is_unmatched))
    return explain_unmatched(comparison, reader, writer, is_unmatched);
  return reader->kind != JSON_ONE_OF ||
         choices_stay_exclusive(comparison, reader, writer, partners);
}

/* Compares a single schema with a combination. One matching subschema suffices. */
static bool any_fits(struct comparison *comparison, const struct json_schema *reader,
                     const struct json_schema *writer) {
  bool is_reader =
      reader->kind == JSON_ANY_OF || reader->kind == JSON_ONE_OF || reader->kind == JSON_ALL_OF;
  const struct json_schema *list = is_reader ? reader : writer;
  if (list->parts.count != 1 && (list->kind == JSON_ALL_OF) == is_reader) return false;
  for (size_t i = 0; i < list->parts.count; i++) {
    const struct json_schema *part = list->parts.items[i].schema;
    if (fits_silently(comparison, is_reader ? part : reader, is_reader ? writer : part))
      return reader->kind != JSON_ONE_OF || is_only_choice(comparison, reader, i, writer);
  }
  return false;
}

static bool pair_fits(struct comparison *comparison, const void *reader_schema,
                      const void *writer_schema) {
  const struct json_schema *reader = reader_schema, *writer = writer_schema;
  if (reader->kind == JSON_REFERENCE ||
      writer->kind == JSON_REFERENCE) { /* a long chain or a cycle */
    return part_fits(comparison, "", slice_of(NULL, 0),
                     reader->kind == JSON_REFERENCE ? reader->inner : reader,
                     writer->kind == JSON_REFERENCE ? writer->inner : writer);
  }
  bool is_list = reader->kind >= JSON_ALL_OF, was_list = writer->kind >= JSON_ALL_OF;
  if (is_list && was_list) return alternatives_fit(comparison, reader, writer);
  if (is_list != was_list && any_fits(comparison, reader, writer)) return true;
  if (reader->kind == JSON_ANYTHING || writer->kind == JSON_NOTHING) return true;
  if (reader->kind != writer->kind)
    return comparison_mismatch(comparison, "the writer has %s, the reader takes %s",
                               kind_names[writer->kind], kind_names[reader->kind]);
  if (writer->allows_other_types && !reader->allows_other_types)
    return comparison_mismatch(comparison, "the writer has no type, and the reader takes only %s",
                               kind_names[reader->kind]);
  /* Unevaluated properties and items depend on the whole schema. The rules below apply the
   * reader's keyword to all unlisted ones, which is too strict for an unchanged schema. */
  if (reader->unevaluated && reader->draft == writer->draft &&
      json_schema_is_unchanged(comparison, reader->source, writer->source))
    return true;
  if (!drafts_fit(comparison, reader, writer)) return false;
  switch (reader->kind) {
    case JSON_NUMBER:
      return numbers_fit(comparison, reader, writer);
    case JSON_STRING:
      return strings_fit(comparison, reader, writer);
    case JSON_ARRAY:
      return arrays_fit(comparison, reader, writer);
    case JSON_OBJECT:
      return objects_fit(comparison, reader, writer);
    case JSON_ENUM:
      return enums_fit(comparison, reader, writer);
    case JSON_CONST:
      return constants_fit(comparison, reader, writer);
    case JSON_NOT: /* the writer must exclude all that the reader does */
      return fits_silently(comparison, writer->inner, reader->inner) ||
             comparison_mismatch(comparison, "the reader excludes more than the writer");
    case JSON_CONDITION:
      return conditions_fit(comparison, reader, writer);
    case JSON_META_SCHEMA:
      return text_fits(comparison, reader, writer, "$ref");
    default:
      return true;
  }
}

static bool schemas_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  return comparison_step(comparison) && comparison_once(comparison, json_schema_follow(reader),
                                                        json_schema_follow(writer), pair_fits);
}

bool json_schema_reads(struct comparison *comparison) {
  const struct json_schema_text *reader = (const void *)comparison->reader,
                                *writer = (const void *)comparison->writer;
  if ((reader->has_dynamic_scope || writer->has_dynamic_scope) &&
      !json_values_are_equal(reader->value, writer->value))
    return comparison_mismatch(
        comparison, "changes cannot be compared in a schema with several dynamic anchors");
  size_t mark = comparison_enter(comparison, "", slice_text("#"));
  bool fits = schemas_fit(comparison, reader->top, writer->top);
  comparison_leave(comparison, mark);
  return fits;
}
