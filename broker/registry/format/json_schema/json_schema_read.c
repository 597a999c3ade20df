/* JSON Schema compatibility: does the reader accept every value that the writer allows? As in other
 * registries, the check goes keyword by keyword and is conservative. */
#include <math.h>
#include <stdio.h>

#include "registry/format/json_schema/json_schema.h"
#include "registry/format/json_text.h"

static bool schemas_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer);

static const struct json_schema anything = {.kind = JSON_ANYTHING},
                                nothing = {.kind = JSON_NOTHING};

/* Names for messages. */
static const char *const kind_names[JSON_KINDS] = {
    [JSON_ANYTHING] = "any value", [JSON_NOTHING] = "no value", [JSON_NULL] = "null",
    [JSON_BOOLEAN] = "a boolean",  [JSON_NUMBER] = "a number",  [JSON_STRING] = "a string",
    [JSON_ARRAY] = "an array",     [JSON_OBJECT] = "an object", [JSON_ENUM] = "an enum",
    [JSON_CONST] = "a constant",   [JSON_NOT] = "a negation",   [JSON_CONDITION] = "a condition",
    [JSON_ALL_OF] = "allOf",       [JSON_ANY_OF] = "anyOf",     [JSON_ONE_OF] = "oneOf",
    [JSON_REFERENCE] = "itself",
};

/* A longer chain of references is treated as a cycle. */
#define MAX_REFERENCES 100

static const struct json_schema *follow(const struct json_schema *schema) {
  for (int i = 0; schema->kind == JSON_REFERENCE && i < MAX_REFERENCES; i++) schema = schema->inner;
  return schema;
}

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

/* A bound that the reader may only relax. `direction` is 1 for a maximum and -1 for a minimum. */
struct limit {
  const char *keyword;
  int direction;
};

/* Ignores the boolean exclusiveMinimum and exclusiveMaximum of draft 4. */
static struct json_object *number_of(const struct json_schema *schema, const char *keyword) {
  struct json_object *value = json_member(schema->source, keyword);
  return json_object_is_type(value, json_type_boolean) ? NULL : value;
}

static bool limits_fit(struct comparison *comparison, const struct json_schema *reader,
                       const struct json_schema *writer, const struct limit *limits) {
  bool fits = true;
  for (; limits->keyword; limits++) {
    struct json_object *read = number_of(reader, limits->keyword);
    struct json_object *written = number_of(writer, limits->keyword);
    double more = json_object_get_double(read) - json_object_get_double(written);
    if (!read || (written && more * limits->direction >= 0)) continue;
    fits = comparison_mismatch(comparison, "the reader's %s is stricter than the writer's",
                               limits->keyword);
  }
  return fits;
}

static bool strings_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  static const struct limit limits[] = {{"minLength", -1}, {"maxLength", 1}, {NULL, 0}};
  struct slice read = json_string_of(json_member(reader->source, "pattern"));
  struct slice written = json_string_of(json_member(writer->source, "pattern"));
  bool fits = limits_fit(comparison, reader, writer, limits);
  if (!read.data || (written.data && slice_equals(read, written))) return fits;
  return comparison_mismatch(comparison, "the reader has a pattern that the writer does not have");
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
  if (!read) return fits;
  double times = written ? json_object_get_double(written) / json_object_get_double(read) : NAN;
  if (fabs(times - round(times)) <= 1e-9 * fabs(times)) return fits;
  return comparison_mismatch(comparison, "the reader's multipleOf is stricter than the writer's");
}

/* The schema for an unlisted property, or for an item past the prefix. */
static const struct json_schema *rest_of(struct comparison *comparison,
                                         const struct json_schema *schema, struct slice name) {
  for (size_t i = 0; i < schema->patterns.count; i++) {
    if (comparison->is_exhausted) return &nothing;
    if (comparison_matches(comparison, schema->patterns.items[i].pattern, name))
      return schema->patterns.items[i].schema;
  }
  if (schema->additional) return schema->additional;
  if (schema->unevaluated) return schema->unevaluated;
  return schema->patterns.count ? &nothing : &anything;
}

static bool requires(const struct json_schema *object, struct slice name) {
  return name_index_find(&object->required, name) != NULL;
}

/* If `read` or `written` is NULL, that side's schema for unlisted properties is used. */
static bool property_fits(struct comparison *comparison, const struct json_schema *reader,
                          const struct json_schema *writer, const struct json_part *read,
                          const struct json_part *written) {
  struct slice name = read ? read->name : written->name;
  size_t mark = comparison_enter(comparison, "/properties/", name);
  bool fits = schemas_fit(comparison, read ? read->schema : rest_of(comparison, reader, name),
                          written ? written->schema : rest_of(comparison, writer, name));
  if (read && !read->has_default && requires(reader, name) && !(written && requires(writer, name)))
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
  fits &= rest_fits(comparison, "/additionalProperties", reader->additional, writer->additional);
  fits &= rest_fits(comparison, "/unevaluatedProperties", reader->unevaluated, writer->unevaluated);
  return limits_fit(comparison, reader, writer, limits) && fits;
}

static const struct json_schema *item_at(struct comparison *comparison,
                                         const struct json_schema *array, size_t number) {
  return number < array->parts.count ? array->parts.items[number].schema
                                     : rest_of(comparison, array, slice_of(NULL, 0));
}

static bool items_fit(struct comparison *comparison, const struct json_schema *reader,
                      const struct json_schema *writer) {
  bool fits = true;
  for (size_t i = 0; i < reader->parts.count || i < writer->parts.count; i++) {
    char number[24];
    snprintf(number, sizeof number, "%zu", i);
    fits &= part_fits(comparison, "/items/", slice_text(number), item_at(comparison, reader, i),
                      item_at(comparison, writer, i));
  }
  return fits;
}

static bool arrays_fit(struct comparison *comparison, const struct json_schema *reader,
                       const struct json_schema *writer) {
  static const struct limit limits[] = {
      {"minItems", -1}, {"maxItems", 1}, {"minContains", -1}, {"maxContains", 1}, {NULL, 0}};
  bool fits = items_fit(comparison, reader, writer);
  fits &= rest_fits(comparison, "/items", reader->inner, writer->inner);
  fits &= rest_fits(comparison, "/additionalItems", reader->additional, writer->additional);
  fits &= rest_fits(comparison, "/unevaluatedItems", reader->unevaluated, writer->unevaluated);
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
  return json_object_equal(json_member(reader->source, "const"),
                           json_member(writer->source, "const")) ||
         comparison_mismatch(comparison, "the reader's constant differs from the writer's");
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
                        const struct json_parts *written, bool *is_unmatched) {
  struct arena *arena = &comparison->arena;
  struct matching matching = {comparison, read, written,
                              arena_allocate_zeroed(arena, read->count * sizeof(size_t)),
                              arena_allocate(arena, read->count)};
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
  bool *is_unmatched = arena_allocate_zeroed(&comparison->arena, written);
  return match_parts(comparison, &reader->parts, &writer->parts, is_unmatched) ||
         explain_unmatched(comparison, reader, writer, is_unmatched);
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
      return true;
  }
  return false;
}

static bool pair_fits(struct comparison *comparison, const void *reader_schema,
                      const void *writer_schema) {
  const struct json_schema *reader = reader_schema, *writer = writer_schema;
  bool is_list = reader->kind >= JSON_ALL_OF, was_list = writer->kind >= JSON_ALL_OF;
  if (is_list && was_list) return alternatives_fit(comparison, reader, writer);
  if (is_list != was_list && any_fits(comparison, reader, writer)) return true;
  if (reader->kind == JSON_ANYTHING || writer->kind == JSON_NOTHING) return true;
  if (reader->kind != writer->kind)
    return comparison_mismatch(comparison, "the writer has %s, the reader takes %s",
                               kind_names[writer->kind], kind_names[reader->kind]);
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
    default:
      return true;
  }
}

static bool schemas_fit(struct comparison *comparison, const struct json_schema *reader,
                        const struct json_schema *writer) {
  return comparison_step(comparison) &&
         comparison_once(comparison, follow(reader), follow(writer), pair_fits);
}

bool json_schema_reads(struct comparison *comparison) {
  size_t mark = comparison_enter(comparison, "", slice_text("#"));
  bool fits = schemas_fit(comparison, ((const struct json_schema_text *)comparison->reader)->top,
                          ((const struct json_schema_text *)comparison->writer)->top);
  comparison_leave(comparison, mark);
  return fits;
}
