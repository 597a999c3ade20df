/* Parses JSON Schema into the graph. $ref targets are queued and parsed iteratively, so a long
 * chain cannot overflow the stack. */
#include <stdarg.h>
#include <stdio.h>
#include <uthash.h>

#include "registry/format/json_number.h"
#include "registry/format/json_schema/json_keywords.h"
#include "registry/format/json_schema/json_reference.h"
#include "registry/format/json_schema/json_schema.h"
#include "registry/format/json_text.h"

struct parsed {
  struct json_object *value;
  const struct json_schema *schema;
  UT_hash_handle hh;
};

struct pending {
  struct pending *next;
  struct json_schema *reference;
  struct json_location target;
};

struct parser {
  struct json_library library;
  struct arena *arena;
  struct parsed *parsed;
  struct pending *pending;
  struct json_object *top;
  bool has_dynamic_reference, has_unevaluated;
  bool has_lone_if;        /* without `then` and `else`. It has no node, but evaluates members */
  const char *unsupported; /* see struct json_schema_text */
  struct buffer path;      /* from the document or $ref root, for messages */
};

static const struct json_schema anything = {.kind = JSON_ANYTHING},
                                nothing = {.kind = JSON_NOTHING};

static void *parse_error(struct parser *parser, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void *parse_error(struct parser *parser, const char *format, ...) {
  va_list arguments;
  char text[300];
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  struct slice path = buffer_slice(&parser->path);
  schema_error(parser->library.source, "%.*s%s%s", SLICE_PRINT(path), path.length ? ": " : "",
               text);
  return NULL;
}

static const struct json_schema *parse_location(struct parser *parser,
                                                struct json_location location);

/* Parses a subschema: a keyword's value, or its member `name`. */
static const struct json_schema *parse_below(struct parser *parser, struct json_location location,
                                             const char *keyword, struct slice name,
                                             struct json_object *value) {
  size_t mark = parser->path.length;
  buffer_append_format(&parser->path, name.length ? "/%s/" : "/%s", keyword);
  buffer_append_slice(&parser->path, name);
  const struct json_schema *schema =
      parse_location(parser, json_step(&parser->library, location, value));
  buffer_cut(&parser->path, mark);
  return schema;
}

static struct json_schema *new_node(struct parser *parser, enum json_kind kind,
                                    struct json_location location) {
  struct json_schema *node = arena_allocate_zeroed(parser->arena, sizeof *node);
  node->kind = kind;
  node->source = location.value;
  node->draft = location.resource->draft;
  return node;
}

static struct json_parts new_parts(struct parser *parser, size_t count) {
  return (struct json_parts){.items = arena_try_allocate_zeroed(
                                 parser->arena, array_bytes(count + 1, sizeof(struct json_part)))};
}

/* Parses an array of subschemas. */
static bool parse_list(struct parser *parser, struct json_location location, const char *keyword,
                       struct json_parts *parts) {
  struct json_object *array = json_member(location.value, keyword);
  size_t count = json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
  *parts = new_parts(parser, count);
  for (size_t i = 0; i < count; i++) {
    char number[24];
    snprintf(number, sizeof number, "%zu", i);
    parts->items[i].schema = parse_below(parser, location, keyword, slice_text(number),
                                         json_object_array_get_idx(array, i));
    if (!parts->items[i].schema) return false;
  }
  parts->count = count;
  return true;
}

/* Parses an object of named subschemas. Array values are lists of property names, and are read
 * during the comparison. */
static bool parse_members(struct parser *parser, struct json_location location, const char *keyword,
                          struct json_parts *parts) {
  struct json_object *object = json_member(location.value, keyword);
  if (!object) return true;
  *parts = new_parts(parser, (size_t)json_object_object_length(object));
  json_object_object_foreach(object, name, value) {
    struct json_part *part = &parts->items[parts->count];
    if (json_object_is_type(value, json_type_array)) continue;
    part->name = slice_text(name);
    part->has_default = json_object_is_type(value, json_type_object) &&
                        json_object_object_get_ex(value, "default", NULL);
    part->schema = parse_below(parser, location, keyword, part->name, value);
    if (!part->schema) return false;
    parts->count++;
  }
  (void)name_index_build(&parts->index, parser->arena, parts->items, parts->count,
                         sizeof *parts->items);
  return true;
}

/* Parses an optional subschema. One that accepts everything is stored as NULL. */
static bool parse_one(struct parser *parser, struct json_location location, const char *keyword,
                      const struct json_schema **schema) {
  struct json_object *value = NULL;
  if (!json_object_object_get_ex(location.value, keyword, &value)) return true;
  const struct json_schema *found =
      parse_below(parser, location, keyword, slice_of(NULL, 0), value);
  *schema = found && found->kind == JSON_ANYTHING ? NULL : found;
  return found != NULL;
}

static bool parse_names(struct parser *parser, struct json_object *array,
                        struct name_index *index) {
  size_t count = array ? json_object_array_length(array) : 0;
  struct slice *names = arena_try_allocate(parser->arena, array_bytes(count + 1, sizeof *names));
  for (size_t i = 0; i < count; i++) {
    names[i] = json_string_of(json_object_array_get_idx(array, i));
    if (!names[i].data) return parse_error(parser, "\"required\" must contain only strings");
  }
  (void)name_index_build(index, parser->arena, names, count, sizeof *names);
  return true;
}

static bool parse_patterns(struct parser *parser, struct json_parts *patterns) {
  for (size_t i = 0; i < patterns->count; i++) {
    struct json_part *part = &patterns->items[i];
    part->pattern = regex_compile(parser->arena, part->name, REGEX_JSON_SCHEMA);
    if (!part->pattern)
      return parse_error(parser, "invalid pattern \"%.*s\"", SLICE_PRINT(part->name));
  }
  return true;
}

/* Whether the schema has a keyword that can evaluate properties or items in a subschema. */
static bool has_applicator(struct json_object *schema) {
  static const char *const names[] = {"allOf",   "anyOf",       "oneOf",         "if",
                                      "$ref",    "$dynamicRef", "$recursiveRef", "dependentSchemas",
                                      "contains"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++)
    if (json_member(schema, names[i])) return true;
  return false;
}

/* Parses the schema for other properties or items. The keyword `additional` leaves nothing to the
 * keyword `unevaluated`. */
static bool parse_rest(struct parser *parser, struct json_location location, const char *additional,
                       const char *unevaluated, struct json_schema *node) {
  if (json_object_object_get_ex(location.value, additional, NULL) || node->draft < JSON_DRAFT_2019)
    return parse_one(parser, location, additional, &node->additional);
  bool is_parsed =
      parse_one(parser, location, unevaluated,
                has_applicator(location.value) ? &node->unevaluated : &node->additional);
  parser->has_unevaluated |= node->unevaluated != NULL;
  return is_parsed;
}

static bool parse_object(struct parser *parser, struct json_location location,
                         struct json_schema *node) {
  bool is_modern = node->draft >= JSON_DRAFT_2019;
  return parse_members(parser, location, "properties", &node->parts) &&
         parse_members(parser, location, "patternProperties", &node->patterns) &&
         parse_patterns(parser, &node->patterns) &&
         parse_members(parser, location, is_modern ? "dependentSchemas" : "dependencies",
                       &node->dependencies) &&
         parse_names(parser, json_member(location.value, "required"), &node->required) &&
         (node->draft < JSON_DRAFT_6 ||
          parse_one(parser, location, "propertyNames", &node->inner)) &&
         parse_rest(parser, location, "additionalProperties", "unevaluatedProperties", node);
}

/* Before 2020-12, tuples use items and additionalItems instead of prefixItems and items. */
static bool parse_array(struct parser *parser, struct json_location location,
                        struct json_schema *node) {
  bool is_old_tuple = json_object_is_type(json_member(location.value, "items"), json_type_array);
  bool has_prefix = node->draft >= JSON_DRAFT_2020 && !is_old_tuple;
  return parse_list(parser, location, has_prefix ? "prefixItems" : "items", &node->parts) &&
         (node->draft < JSON_DRAFT_6 || parse_one(parser, location, "contains", &node->inner)) &&
         parse_rest(parser, location, is_old_tuple ? "additionalItems" : "items",
                    "unevaluatedItems", node);
}

/* Parses the constraints for one instance type. */
static struct json_schema *parse_type(struct parser *parser, struct json_location location,
                                      enum json_kind kind, bool is_integer) {
  struct json_schema *node = new_node(parser, kind, location);
  node->is_integer = is_integer;
  if (kind == JSON_OBJECT && !parse_object(parser, location, node)) return NULL;
  if (kind == JSON_ARRAY && !parse_array(parser, location, node)) return NULL;
  return node;
}

/* The constraints of one schema. */
struct statements {
  struct json_part items[24];
  size_t count;
  unsigned types; /* bit set of the kinds already constrained */
};

static bool add(struct statements *statements, const struct json_schema *schema) {
  if (schema) statements->items[statements->count++].schema = schema;
  return schema != NULL;
}

/* Combines constraints into an allOf or anyOf node, unless there are fewer than two. */
static const struct json_schema *join(struct parser *parser, enum json_kind kind,
                                      struct json_location location,
                                      const struct statements *statements) {
  if (statements->count == 0) return &anything;
  if (statements->count == 1) return statements->items[0].schema;
  struct json_schema *node = new_node(parser, kind, location);
  node->is_implied = true;
  node->parts = new_parts(parser, statements->count);
  node->parts.count = statements->count;
  memcpy(node->parts.items, statements->items, statements->count * sizeof *statements->items);
  return node;
}

static bool lists_number(struct json_object *schema) {
  struct json_object *types = json_member(schema, "type");
  for (size_t i = 0;
       json_object_is_type(types, json_type_array) && i < json_object_array_length(types); i++)
    if (slice_equals_text(json_string_of(json_object_array_get_idx(types, i)), "number"))
      return true;
  return false;
}

static bool add_type(struct parser *parser, struct json_location location, struct json_object *name,
                     struct statements *statements) {
  static const struct {
    const char *name;
    enum json_kind kind;
  } types[] = {{"null", JSON_NULL},      {"boolean", JSON_BOOLEAN}, {"number", JSON_NUMBER},
               {"integer", JSON_NUMBER}, {"string", JSON_STRING},   {"array", JSON_ARRAY},
               {"object", JSON_OBJECT}};
  struct slice wanted = json_string_of(name);
  for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
    if (!slice_equals_text(wanted, types[i].name)) continue;
    if (statements->types & 1u << types[i].kind) return true;
    bool is_integer = slice_equals_text(wanted, "integer") && !lists_number(location.value);
    statements->types |= 1u << types[i].kind;
    return add(statements, parse_type(parser, location, types[i].kind, is_integer));
  }
  return parse_error(parser, "unknown type \"%.*s\"", SLICE_PRINT(wanted));
}

/* `type` may be a name, or an array of them. */
static bool add_types(struct parser *parser, struct json_location location,
                      struct statements *statements) {
  struct json_object *types = json_member(location.value, "type");
  struct statements alternatives = {0};
  if (!types) return true;
  if (!json_object_is_type(types, json_type_array))
    return add_type(parser, location, types, statements);
  for (size_t i = 0; i < json_object_array_length(types); i++)
    if (!add_type(parser, location, json_object_array_get_idx(types, i), &alternatives))
      return false;
  statements->types |= alternatives.types;
  return add(statements, join(parser, JSON_ANY_OF, location, &alternatives));
}

static bool has_type(struct json_object *value, enum json_type type) {
  return type == json_type_null || json_object_is_type(value, type) ||
         (type == json_type_double && json_is_number(value)) ||
         (type == json_type_int && json_is_integer(value));
}

static bool check_keywords(struct parser *parser, struct json_location location) {
  for (const struct json_keyword *keyword = json_keywords; keyword->name; keyword++) {
    struct json_object *value = NULL;
    if (location.resource->draft >= keyword->since &&
        json_object_object_get_ex(location.value, keyword->name, &value) &&
        !has_type(value, keyword->type))
      return parse_error(parser, "\"%s\" has a value of the wrong type", keyword->name);
  }
  return true;
}

/* Without `type`, the keywords of each type still apply to instances of that type. */
static bool add_other_types(struct parser *parser, struct json_location location,
                            struct statements *statements) {
  if (statements->types) return true;
  for (const struct json_keyword *keyword = json_keywords; keyword->name; keyword++) {
    if (keyword->subject == JSON_ANYTHING || statements->types & 1u << keyword->subject ||
        !json_member(location.value, keyword->name))
      continue;
    statements->types |= 1u << keyword->subject;
    struct json_schema *node = parse_type(parser, location, keyword->subject, false);
    if (!add(statements, node)) return false;
    node->allows_other_types = true;
  }
  return true;
}

/* Indexes an array's values by the text that `write_value` gives them. */
static const struct slice *index_values(struct arena *arena, struct json_object *array,
                                        void (*write_value)(struct buffer *, struct json_object *),
                                        struct name_index *index) {
  size_t count = json_object_array_length(array);
  struct slice *texts = arena_try_allocate(arena, array_bytes(count + 1, sizeof *texts));
  for (size_t i = 0; i < count; i++) {
    struct buffer text = {0};
    write_value(&text, json_object_array_get_idx(array, i));
    texts[i] = arena_copy(arena, buffer_slice(&text));
    buffer_release(&text);
  }
  (void)name_index_build(index, arena, texts, count, sizeof *texts);
  return texts;
}

/* Removes duplicate subschemas. */
static void drop_duplicates(struct json_object *array, struct json_parts *parts) {
  struct arena arena = {0};
  struct name_index index;
  const struct slice *texts = index_values(&arena, array, json_write_sorted, &index);
  size_t kept = 0;
  for (size_t i = 0; i < parts->count; i++)
    if (name_index_find(&index, texts[i]) == &texts[i]) parts->items[kept++] = parts->items[i];
  parts->count = kept;
  arena_release(&arena);
}

/* allOf, anyOf and oneOf. */
static bool add_alternatives(struct parser *parser, struct json_location location,
                             struct statements *statements) {
  static const struct {
    const char *keyword;
    enum json_kind kind;
  } lists[] = {{"allOf", JSON_ALL_OF}, {"anyOf", JSON_ANY_OF}, {"oneOf", JSON_ONE_OF}};
  for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
    if (!json_member(location.value, lists[i].keyword)) continue;
    struct json_schema *node = new_node(parser, lists[i].kind, location);
    if (!parse_list(parser, location, lists[i].keyword, &node->parts)) return false;
    /* A value that matches a repeated oneOf subschema is invalid, so those must stay. */
    if (node->kind != JSON_ONE_OF)
      drop_duplicates(json_member(location.value, lists[i].keyword), &node->parts);
    (void)add(statements, node);
  }
  return true;
}

static void add_values(struct parser *parser, struct json_location location,
                       struct statements *statements) {
  struct json_object *values = json_member(location.value, "enum"), *constant = NULL;
  if (values) {
    struct json_schema *node = new_node(parser, JSON_ENUM, location);
    (void)index_values(parser->arena, values, json_write_comparable, &node->values);
    (void)add(statements, node);
  }
  if (json_object_object_get_ex(location.value, "const", &constant)) {
    struct json_schema *node = new_node(parser, JSON_CONST, location);
    values = json_object_new_array();
    json_object_array_add(values, json_object_get(constant));
    (void)index_values(parser->arena, values, json_write_comparable, &node->values);
    json_object_put(values);
    (void)add(statements, node);
  }
}

/* not, and if with then or else. */
static bool add_logic(struct parser *parser, struct json_location location,
                      struct statements *statements) {
  if (json_member(location.value, "if") &&
      (json_member(location.value, "then") || json_member(location.value, "else"))) {
    struct json_schema *node = new_node(parser, JSON_CONDITION, location);
    node->parts = new_parts(parser, 2);
    if (!parse_one(parser, location, "if", &node->inner) ||
        !parse_one(parser, location, "then", &node->parts.items[0].schema) ||
        !parse_one(parser, location, "else", &node->parts.items[1].schema))
      return false;
    (void)add(statements, node);
  } else if (json_member(location.value, "if")) {
    parser->has_lone_if = true;
  }
  struct json_object *excluded = NULL;
  if (!json_object_object_get_ex(location.value, "not", &excluded)) return true;
  struct json_schema *node = new_node(parser, JSON_NOT, location);
  node->inner = parse_below(parser, location, "not", slice_of(NULL, 0), excluded);
  return node->inner && add(statements, node);
}

/* The standard meta-schemas are not loaded, and are compared by name. */
static bool is_meta_schema(struct slice reference) {
  static const char host[] = "://json-schema.org/";
  return reference.length && memmem(reference.data, reference.length, host, sizeof host - 1);
}

static bool add_reference(struct parser *parser, struct json_location location,
                          struct statements *statements) {
  static const char *const keywords_of_references[] = {"$ref", "$dynamicRef", "$recursiveRef"};
  for (size_t i = 0; i < 3; i++) {
    struct json_object *text = json_member(location.value, keywords_of_references[i]);
    struct slice reference = json_string_of(text);
    if (!reference.data) continue;
    if (is_meta_schema(reference)) {
      parser->unsupported = "a reference to a meta-schema";
      (void)add(statements, new_node(parser, JSON_META_SCHEMA, location));
      continue;
    }
    struct pending *pending = arena_allocate(parser->arena, sizeof *pending);
    *pending = (struct pending){parser->pending, new_node(parser, JSON_REFERENCE, location), {0}};
    if (!json_resolve(&parser->library, location, reference, &pending->target)) return false;
    json_object_set_userdata(text, pending->target.value, NULL);
    parser->has_dynamic_reference |= i > 0;
    parser->pending = pending;
    (void)add(statements, pending->reference);
  }
  return true;
}

/* Without $schema, the draft is 7, although the author of a later keyword has meant it to apply. */
static void note_later_keywords(struct parser *parser, struct json_location location) {
  if (json_member(parser->top, "$schema") || json_member(location.resource->root, "$schema"))
    return;
  for (const struct json_keyword *keyword = json_keywords; keyword->name && !parser->unsupported;
       keyword++) {
    if (keyword->since > location.resource->draft && json_member(location.value, keyword->name)) {
      parser->unsupported = arena_format(
          parser->arena, "\"%s\", which the default draft 7 lacks. Add \"$schema\"", keyword->name);
    }
  }
}

static const struct json_schema *parse_statements(struct parser *parser,
                                                  struct json_location location) {
  struct statements statements = {0};
  note_later_keywords(parser, location);
  if (!add_reference(parser, location, &statements)) return NULL;
  /* Up to draft 7, keywords beside $ref are ignored. */
  if (statements.count && location.resource->draft < JSON_DRAFT_2019)
    return statements.items[0].schema;
  if (!check_keywords(parser, location)) return NULL;
  add_values(parser, location, &statements);
  if (!add_logic(parser, location, &statements) || !add_types(parser, location, &statements) ||
      !add_other_types(parser, location, &statements) ||
      !add_alternatives(parser, location, &statements))
    return NULL;
  return join(parser, JSON_ALL_OF, location, &statements);
}

static const struct json_schema *parse_location(struct parser *parser,
                                                struct json_location location) {
  if (arena_is_full(parser->arena)) return NULL;
  if (json_object_is_type(location.value, json_type_boolean))
    return json_object_get_boolean(location.value) ? &anything : &nothing;
  if (!json_object_is_type(location.value, json_type_object))
    return parse_error(parser, "a schema must be an object or a boolean");
  struct parsed *parsed = NULL;
  HASH_FIND_PTR(parser->parsed, &location.value, parsed);
  if (parsed) return parsed->schema;
  const struct json_schema *schema = parse_statements(parser, location);
  if (!schema) return NULL;
  parsed = arena_allocate_zeroed(parser->arena, sizeof *parsed);
  parsed->value = location.value;
  parsed->schema = schema;
  HASH_ADD_PTR(parser->parsed, value, parsed);
  return schema;
}

static bool parse_references(struct parser *parser) {
  while (parser->pending) {
    struct pending *pending = parser->pending;
    parser->pending = pending->next;
    pending->reference->inner = parse_location(parser, pending->target);
    if (!pending->reference->inner) return false;
  }
  return true;
}

static const char *find_unsupported(const struct parser *parser,
                                    const struct json_schema_text *text) {
  if (text->has_dynamic_scope)
    return "a dynamic reference and several dynamic anchors. Use \"$ref\"";
  if (parser->has_unevaluated && parser->has_lone_if)
    return "\"unevaluatedProperties\" or \"unevaluatedItems\", and an \"if\" without \"then\" or "
           "\"else\"";
  return parser->unsupported;
}

static bool parse_text(struct schema *schema, const struct schema_source *source) {
  struct json_schema_text *text = container_of(schema, struct json_schema_text, base);
  struct parser parser = {.arena = &schema->arena};
  struct json_location top;
  bool is_parsed = false;
  if (json_library_open(&parser.library, schema, source, &top)) {
    text->value = parser.top = top.value;
    text->top = parse_location(&parser, top);
    is_parsed = text->top && parse_references(&parser);
    text->has_dynamic_scope = parser.has_dynamic_reference && parser.library.dynamic_anchors > 1;
    text->unsupported = find_unsupported(&parser, text);
  }
  HASH_CLEAR(hh, parser.parsed);
  json_library_close(&parser.library);
  buffer_release(&parser.path);
  return is_parsed;
}

static void write_normal(const struct schema *schema, struct buffer *out) {
  json_write_sorted(out, container_of(schema, struct json_schema_text, base)->value);
}

const struct schema_language json_schema_language = {
    .size = sizeof(struct json_schema_text),
    .parse = parse_text,
    .write_normal = write_normal,
    .reads = json_schema_reads,
    .decode = json_schema_decode,
    .encode = json_schema_encode,
};
