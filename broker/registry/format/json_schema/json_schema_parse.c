/* Parses JSON Schema into the graph. $ref targets are queued and parsed iteratively, so a long
 * chain cannot overflow the stack. */
#include <stdarg.h>
#include <stdio.h>
#include <uthash.h>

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
  struct buffer path; /* from the document or $ref root, for messages */
};

static const struct json_schema anything = {.kind = JSON_ANYTHING},
                                nothing = {.kind = JSON_NOTHING};

/* Keywords, with the instance type they apply to and the required type of their value. */
static const struct keyword {
  const char *name;
  enum json_kind subject; /* JSON_ANYTHING: any instance */
  enum json_type type;    /* json_type_null: not checked here */
  enum json_draft since;
} keywords[] = {
    {"minimum", JSON_NUMBER, json_type_double, JSON_DRAFT_4},
    {"maximum", JSON_NUMBER, json_type_double, JSON_DRAFT_4},
    {"exclusiveMinimum", JSON_NUMBER, json_type_double, JSON_DRAFT_6},
    {"exclusiveMaximum", JSON_NUMBER, json_type_double, JSON_DRAFT_6},
    {"multipleOf", JSON_NUMBER, json_type_double, JSON_DRAFT_4},
    {"minLength", JSON_STRING, json_type_int, JSON_DRAFT_4},
    {"maxLength", JSON_STRING, json_type_int, JSON_DRAFT_4},
    {"pattern", JSON_STRING, json_type_string, JSON_DRAFT_4},
    {"format", JSON_STRING, json_type_string, JSON_DRAFT_4},
    {"items", JSON_ARRAY, json_type_null, JSON_DRAFT_4},
    {"additionalItems", JSON_ARRAY, json_type_null, JSON_DRAFT_4},
    {"prefixItems", JSON_ARRAY, json_type_array, JSON_DRAFT_2020},
    {"unevaluatedItems", JSON_ARRAY, json_type_null, JSON_DRAFT_2019},
    {"contains", JSON_ARRAY, json_type_null, JSON_DRAFT_6},
    {"minContains", JSON_ARRAY, json_type_int, JSON_DRAFT_2019},
    {"maxContains", JSON_ARRAY, json_type_int, JSON_DRAFT_2019},
    {"minItems", JSON_ARRAY, json_type_int, JSON_DRAFT_4},
    {"maxItems", JSON_ARRAY, json_type_int, JSON_DRAFT_4},
    {"uniqueItems", JSON_ARRAY, json_type_boolean, JSON_DRAFT_4},
    {"properties", JSON_OBJECT, json_type_object, JSON_DRAFT_4},
    {"patternProperties", JSON_OBJECT, json_type_object, JSON_DRAFT_4},
    {"additionalProperties", JSON_OBJECT, json_type_null, JSON_DRAFT_4},
    {"unevaluatedProperties", JSON_OBJECT, json_type_null, JSON_DRAFT_2019},
    {"propertyNames", JSON_OBJECT, json_type_null, JSON_DRAFT_6},
    {"required", JSON_OBJECT, json_type_array, JSON_DRAFT_4},
    {"dependencies", JSON_OBJECT, json_type_object, JSON_DRAFT_4},
    {"dependentRequired", JSON_OBJECT, json_type_object, JSON_DRAFT_2019},
    {"dependentSchemas", JSON_OBJECT, json_type_object, JSON_DRAFT_2019},
    {"minProperties", JSON_OBJECT, json_type_int, JSON_DRAFT_4},
    {"maxProperties", JSON_OBJECT, json_type_int, JSON_DRAFT_4},
    {"allOf", JSON_ANYTHING, json_type_array, JSON_DRAFT_4},
    {"anyOf", JSON_ANYTHING, json_type_array, JSON_DRAFT_4},
    {"oneOf", JSON_ANYTHING, json_type_array, JSON_DRAFT_4},
    {"enum", JSON_ANYTHING, json_type_array, JSON_DRAFT_4},
};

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
                                    struct json_object *source) {
  struct json_schema *node = arena_allocate_zeroed(parser->arena, sizeof *node);
  node->kind = kind;
  node->source = source;
  return node;
}

static struct json_parts new_parts(struct parser *parser, size_t count) {
  return (struct json_parts){
      .items = arena_allocate_zeroed(parser->arena, (count + 1) * sizeof(struct json_part))};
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
  struct slice *names = arena_allocate(parser->arena, (count + 1) * sizeof *names);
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

static bool parse_object(struct parser *parser, struct json_location location,
                         struct json_schema *node) {
  bool is_modern = location.resource->draft >= JSON_DRAFT_2019;
  return parse_members(parser, location, "properties", &node->parts) &&
         parse_members(parser, location, "patternProperties", &node->patterns) &&
         parse_patterns(parser, &node->patterns) &&
         parse_members(parser, location, is_modern ? "dependentSchemas" : "dependencies",
                       &node->dependencies) &&
         parse_names(parser, json_member(location.value, "required"), &node->required) &&
         parse_one(parser, location, "additionalProperties", &node->additional) &&
         (!is_modern || parse_one(parser, location, "unevaluatedProperties", &node->unevaluated));
}

/* Before 2020-12, tuples use items and additionalItems instead of prefixItems and items. */
static bool parse_array(struct parser *parser, struct json_location location,
                        struct json_schema *node) {
  bool has_prefix = location.resource->draft >= JSON_DRAFT_2020;
  struct json_object *items = json_member(location.value, "items");
  if (!parse_list(parser, location, has_prefix ? "prefixItems" : "items", &node->parts))
    return false;
  if (!json_object_is_type(items, json_type_array) &&
      !parse_one(parser, location, "items",
                 has_prefix && node->parts.count ? &node->additional : &node->inner))
    return false;
  return (has_prefix || parse_one(parser, location, "additionalItems", &node->additional)) &&
         (location.resource->draft < JSON_DRAFT_2019 ||
          parse_one(parser, location, "unevaluatedItems", &node->unevaluated));
}

/* Parses the constraints for one instance type. */
static const struct json_schema *parse_type(struct parser *parser, struct json_location location,
                                            enum json_kind kind, bool is_integer) {
  struct json_schema *node = new_node(parser, kind, location.value);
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
                                      struct json_object *source,
                                      const struct statements *statements) {
  if (statements->count == 0) return &anything;
  if (statements->count == 1) return statements->items[0].schema;
  struct json_schema *node = new_node(parser, kind, source);
  node->is_implied = true;
  node->parts = new_parts(parser, statements->count);
  node->parts.count = statements->count;
  memcpy(node->parts.items, statements->items, statements->count * sizeof *statements->items);
  return node;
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
    statements->types |= 1u << types[i].kind;
    return add(statements,
               parse_type(parser, location, types[i].kind, slice_equals_text(wanted, "integer")));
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
  return add(statements, join(parser, JSON_ANY_OF, location.value, &alternatives));
}

static bool has_type(struct json_object *value, enum json_type type) {
  return type == json_type_null || json_object_is_type(value, type) ||
         (type == json_type_double && json_object_is_type(value, json_type_int));
}

/* Whether the keyword is present and defined in the schema's draft. */
static bool has_keyword(struct json_location location, const struct keyword *keyword,
                        struct json_object **value) {
  return location.resource->draft >= keyword->since &&
         json_object_object_get_ex(location.value, keyword->name, value);
}

static bool check_keywords(struct parser *parser, struct json_location location) {
  for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
    struct json_object *value = NULL;
    if (has_keyword(location, &keywords[i], &value) && !has_type(value, keywords[i].type))
      return parse_error(parser, "\"%s\" has a value of the wrong type", keywords[i].name);
  }
  return true;
}

/* Keywords for a type that `type` does not name still apply to instances of that type. */
static bool add_other_types(struct parser *parser, struct json_location location,
                            struct statements *statements) {
  for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
    struct json_object *value = NULL;
    enum json_kind subject = keywords[i].subject;
    if (subject == JSON_ANYTHING || statements->types & 1u << subject ||
        !has_keyword(location, &keywords[i], &value))
      continue;
    statements->types |= 1u << subject;
    if (!add(statements, parse_type(parser, location, subject, false))) return false;
  }
  return true;
}

/* Indexes an array's values by their normalized JSON text. */
static const struct slice *index_values(struct arena *arena, struct json_object *array,
                                        struct name_index *index) {
  size_t count = json_object_array_length(array);
  struct slice *texts = arena_allocate(arena, (count + 1) * sizeof *texts);
  for (size_t i = 0; i < count; i++) {
    struct buffer text = {0};
    json_write_sorted(&text, json_object_array_get_idx(array, i));
    texts[i] = slice_of(arena_copy_text(arena, buffer_slice(&text)), text.length);
    buffer_release(&text);
  }
  (void)name_index_build(index, arena, texts, count, sizeof *texts);
  return texts;
}

/* Removes duplicate subschemas. */
static void drop_duplicates(struct json_object *array, struct json_parts *parts) {
  struct arena arena = {0};
  struct name_index index;
  const struct slice *texts = index_values(&arena, array, &index);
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
    struct json_schema *node = new_node(parser, lists[i].kind, location.value);
    if (!parse_list(parser, location, lists[i].keyword, &node->parts)) return false;
    drop_duplicates(json_member(location.value, lists[i].keyword), &node->parts);
    (void)add(statements, node);
  }
  return true;
}

static bool add_values(struct parser *parser, struct json_location location,
                       struct statements *statements) {
  struct json_object *values = json_member(location.value, "enum"), *excluded = NULL;
  if (values) {
    struct json_schema *node = new_node(parser, JSON_ENUM, location.value);
    (void)index_values(parser->arena, values, &node->values);
    (void)add(statements, node);
  }
  if (json_object_object_get_ex(location.value, "const", NULL))
    (void)add(statements, new_node(parser, JSON_CONST, location.value));
  if (json_member(location.value, "if"))
    (void)add(statements, new_node(parser, JSON_CONDITION, location.value));
  if (!json_object_object_get_ex(location.value, "not", &excluded)) return true;
  struct json_schema *node = new_node(parser, JSON_NOT, location.value);
  node->inner = parse_below(parser, location, "not", slice_of(NULL, 0), excluded);
  return node->inner && add(statements, node);
}

/* References to the standard meta-schemas are ignored; they do not describe records. */
static bool is_meta_schema(struct slice reference) {
  static const char host[] = "://json-schema.org/";
  return reference.length && memmem(reference.data, reference.length, host, sizeof host - 1);
}

static bool add_reference(struct parser *parser, struct json_location location,
                          struct statements *statements) {
  static const char *const keywords_of_references[] = {"$ref", "$dynamicRef", "$recursiveRef"};
  for (size_t i = 0; i < 3; i++) {
    struct slice reference = json_string_of(json_member(location.value, keywords_of_references[i]));
    if (!reference.data || is_meta_schema(reference)) continue;
    struct pending *pending = arena_allocate(parser->arena, sizeof *pending);
    *pending =
        (struct pending){parser->pending, new_node(parser, JSON_REFERENCE, location.value), {0}};
    if (!json_resolve(&parser->library, location, reference, &pending->target)) return false;
    parser->pending = pending;
    (void)add(statements, pending->reference);
  }
  return true;
}

static const struct json_schema *parse_statements(struct parser *parser,
                                                  struct json_location location) {
  struct statements statements = {0};
  if (!add_reference(parser, location, &statements)) return NULL;
  /* Up to draft 7, keywords beside $ref are ignored. */
  if (statements.count && location.resource->draft < JSON_DRAFT_2019)
    return statements.items[0].schema;
  if (!check_keywords(parser, location) || !add_values(parser, location, &statements) ||
      !add_types(parser, location, &statements) ||
      !add_other_types(parser, location, &statements) ||
      !add_alternatives(parser, location, &statements))
    return NULL;
  return join(parser, JSON_ALL_OF, location.value, &statements);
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

static bool parse_text(struct schema *schema, const struct schema_source *source) {
  struct json_schema_text *text = (struct json_schema_text *)schema;
  struct parser parser = {.arena = &schema->arena};
  struct json_location top;
  bool is_parsed = false;
  if (json_library_open(&parser.library, schema, source, &top)) {
    text->value = top.value;
    text->top = parse_location(&parser, top);
    is_parsed = text->top && parse_references(&parser);
  }
  HASH_CLEAR(hh, parser.parsed);
  json_library_close(&parser.library);
  buffer_release(&parser.path);
  return is_parsed;
}

static void write_normal(const struct schema *schema, struct buffer *out) {
  json_write_sorted(out, ((const struct json_schema_text *)schema)->value);
}

const struct schema_language json_schema_language = {
    .size = sizeof(struct json_schema_text),
    .parse = parse_text,
    .write_normal = write_normal,
    .reads = json_schema_reads,
};
