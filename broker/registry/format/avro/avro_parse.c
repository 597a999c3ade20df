/* Parses Avro JSON into types. A name refers to an earlier definition in the schema or to one in an
 * import. Imports are parsed on demand, so their order does not matter. */
#include <stdarg.h>
#include <stdio.h>
#include <uthash.h>

#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"

/* Bytes in the full name of a type. */
#define MAX_NAME 1000

struct named_type {
  const struct avro_type *type;
  UT_hash_handle hh;
};

struct parser {
  struct schema *schema;
  const struct schema_source *source;
  struct named_type *named;
  bool *is_import_used; /* for each import */
  bool is_in_import;
  struct slice record, field; /* current location, for messages */
  unsigned default_steps;
};

static const struct avro_type *parse_type(struct parser *parser, struct json_object *value,
                                          struct slice space);

/* Records an error with its location. Returns NULL. */
static void *parse_error(struct parser *parser, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void *parse_error(struct parser *parser, const char *format, ...) {
  va_list arguments;
  char text[500];
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  if (parser->field.length)
    schema_error(parser->source, "field \"%.*s\" of record \"%.*s\": %s",
                 SLICE_PRINT(parser->field), SLICE_PRINT(parser->record), text);
  else
    schema_error(parser->source, "%s", text);
  return NULL;
}

/* Primitives without attributes are shared constants. */
static const struct avro_type *find_primitive(struct slice name) {
#define PRIMITIVE(number, text) \
  [number] = {.kind = number, .name = {(const uint8_t *)(text), sizeof(text) - 1} }
  static const struct avro_type primitives[AVRO_PRIMITIVES] = {
      PRIMITIVE(AVRO_NULL, "null"),   PRIMITIVE(AVRO_BOOLEAN, "boolean"),
      PRIMITIVE(AVRO_INT, "int"),     PRIMITIVE(AVRO_LONG, "long"),
      PRIMITIVE(AVRO_FLOAT, "float"), PRIMITIVE(AVRO_DOUBLE, "double"),
      PRIMITIVE(AVRO_BYTES, "bytes"), PRIMITIVE(AVRO_STRING, "string"),
  };
#undef PRIMITIVE
  for (unsigned i = 0; i < AVRO_PRIMITIVES; i++)
    if (slice_equals(name, primitives[i].name)) return &primitives[i];
  return NULL;
}

/* Matches [A-Za-z_][A-Za-z0-9_]*. Avro for Java also accepts letters outside ASCII. */
static bool is_name(struct slice name) {
  for (size_t i = 0; i < name.length; i++) {
    uint8_t byte = name.data[i], letter = (uint8_t)(byte | 0x20);
    bool is_letter = byte == '_' || byte >= 0x80 || (letter >= 'a' && letter <= 'z');
    if (!is_letter && (i == 0 || byte < '0' || byte > '9')) return false;
  }
  return name.length > 0;
}

/* An alias may be any string. */
static bool is_text(struct slice name) {
  return name.data != NULL;
}

static bool is_namespace(struct slice space) {
  while (space.length && is_name(schema_simple_name(space))) space = schema_namespace(space);
  return space.length == 0;
}

/* schema_defect() reports only the first defect, and none of an import. */
static bool seeks_defect(const struct parser *parser) {
  return !parser->is_in_import && parser->schema->defect == NULL;
}

/* Like Avro for Java up to 1.11, this does not restrict the namespace, which often contains a host
 * name with hyphens. */
static bool is_full_name(struct slice name) {
  return is_name(schema_simple_name(name)) && !memchr(name.data, 0, name.length);
}

static struct slice join_name(struct parser *parser, struct slice space, struct slice name) {
  if (space.length == 0 || memchr(name.data, '.', name.length)) return name;
  const char *full =
      arena_format(&parser->schema->arena, "%.*s.%.*s", SLICE_PRINT(space), SLICE_PRINT(name));
  return slice_text(full);
}

static const struct avro_type *find_defined(const struct parser *parser, struct slice name) {
  struct named_type *found = NULL;
  HASH_FIND(hh, parser->named, name.data, name.length, found);
  return found ? found->type : NULL;
}

/* Parses one import in the null namespace. */
static bool parse_import(struct parser *parser, size_t number) {
  const struct schema_import *import = &parser->source->imports[number];
  struct parser outer = *parser;
  parser->is_import_used[number] = true;
  parser->is_in_import = true;
  parser->record = parser->field = slice_of(NULL, 0);
  struct json_object *value = json_parse(parser->schema, parser->source, import->text);
  bool is_parsed = value && parse_type(parser, value, slice_of(NULL, 0));
  parser->is_in_import = outer.is_in_import;
  parser->record = outer.record;
  parser->field = outer.field;
  return is_parsed || schema_import_error(parser->source, import->name);
}

/* Parses imports until one defines the name, starting with the import of that name. */
static bool parse_imports_for(struct parser *parser, struct slice name) {
  const struct schema_source *source = parser->source;
  for (int any = 0; any < 2; any++) {
    for (size_t i = 0; i < source->import_count; i++) {
      if (parser->is_import_used[i] || (!any && !slice_equals(source->imports[i].name, name)))
        continue;
      if (!parse_import(parser, i)) return false;
      if (find_defined(parser, name)) return true;
    }
  }
  return true;
}

/* An unqualified name is looked up in the enclosing namespace, then in the null namespace. */
static const struct avro_type *find_type(struct parser *parser, struct slice name,
                                         struct slice space) {
  const struct avro_type *type = find_primitive(name);
  if (type) return type;
  if (!is_full_name(name))
    return parse_error(parser, "invalid type name \"%.*s\"", SLICE_PRINT(name));
  struct slice full = join_name(parser, space, name);
  type = find_defined(parser, full);
  if (!type) type = find_defined(parser, name);
  if (type) return type;
  if (!parse_imports_for(parser, full)) return NULL;
  type = find_defined(parser, full);
  if (!type) type = find_defined(parser, name);
  return type ? type : parse_error(parser, "the type \"%.*s\" is not defined", SLICE_PRINT(full));
}

static struct avro_type *new_type(struct parser *parser, enum avro_kind kind,
                                  struct json_object *definition) {
  struct avro_type *type = arena_allocate_zeroed(&parser->schema->arena, sizeof *type);
  type->kind = kind;
  type->name = slice_text(avro_kind_names[kind]);
  type->definition = definition;
  return type;
}

/* Parses an optional array of names. Returns false if it is invalid. */
static bool parse_names(struct parser *parser, struct json_object *array,
                        bool (*is_valid)(struct slice), struct slice **names, size_t *count) {
  if (!array) return true;
  if (!json_object_is_type(array, json_type_array)) return false;
  *count = json_object_array_length(array);
  *names = arena_try_allocate(&parser->schema->arena, array_bytes(*count + 1, sizeof **names));
  for (size_t i = 0; i < *count; i++) {
    (*names)[i] = json_string_of(json_object_array_get_idx(array, i));
    if (!is_valid((*names)[i])) return false;
  }
  return true;
}

/* Registers a named type with its name, aliases and number. */
static bool define_type(struct parser *parser, struct avro_type *type, struct slice space) {
  struct json_object *own_space = json_member(type->definition, "namespace");
  struct slice name = json_string_of(json_member(type->definition, "name")), *aliases = NULL;
  if (!name.data) return parse_error(parser, "a %s has no name", avro_kind_names[type->kind]);
  type->name = join_name(parser, own_space ? json_string_of(own_space) : space, name);
  if (type->name.length > MAX_NAME)
    return parse_error(parser, "the type name \"%.50s...\" is longer than %d bytes",
                       (const char *)type->name.data, MAX_NAME);
  if (!is_full_name(type->name) || find_primitive(type->name))
    return parse_error(parser, "\"%.*s\" cannot be the name of a type", SLICE_PRINT(type->name));
  if (find_defined(parser, type->name))
    return parse_error(parser, "the type \"%.*s\" is defined twice", SLICE_PRINT(type->name));
  if (HASH_COUNT(parser->named) >= AVRO_MAX_NAMED_TYPES)
    return parse_error(parser, "the schema has more than %d named types", AVRO_MAX_NAMED_TYPES);

  if (!parse_names(parser, json_member(type->definition, "aliases"), is_text, &aliases,
                   &type->alias_count))
    return parse_error(parser, "the aliases of \"%.*s\" must be an array of names",
                       SLICE_PRINT(type->name));
  for (size_t i = 0; i < type->alias_count && !arena_is_full(&parser->schema->arena); i++)
    aliases[i] = join_name(parser, schema_namespace(type->name), aliases[i]);
  type->aliases = aliases;

  struct named_type *named = arena_allocate_zeroed(&parser->schema->arena, sizeof *named);
  named->type = type;
  type->number = HASH_COUNT(parser->named);
  type->is_imported = parser->is_in_import;
  HASH_ADD_KEYPTR(hh, parser->named, type->name.data, type->name.length, named);
  if (seeks_defect(parser) && !is_namespace(schema_namespace(type->name)))
    parser->schema->defect = arena_format(
        &parser->schema->arena, "the namespace of \"%.*s\" is invalid", SLICE_PRINT(type->name));
  return true;
}

static bool parse_enum(struct parser *parser, struct avro_type *type) {
  struct json_object *symbols = json_member(type->definition, "symbols");
  struct json_object *other = json_member(type->definition, "default");
  struct slice *names = NULL;
  if (!symbols || !parse_names(parser, symbols, is_name, &names, &type->symbol_count))
    return parse_error(parser, "the symbols of enum \"%.*s\" must be an array of names",
                       SLICE_PRINT(type->name));
  type->symbols = names;
  const struct slice *duplicate = name_index_build(&type->symbol_index, &parser->schema->arena,
                                                   names, type->symbol_count, sizeof *names);
  if (duplicate)
    return parse_error(parser, "enum \"%.*s\" has the symbol \"%.*s\" twice",
                       SLICE_PRINT(type->name), SLICE_PRINT(*duplicate));
  type->has_default = other != NULL;
  if (other && !name_index_find(&type->symbol_index, json_string_of(other)))
    return parse_error(parser, "the default of enum \"%.*s\" is not one of its symbols",
                       SLICE_PRINT(type->name));
  return true;
}

static bool parse_size(struct parser *parser, struct avro_type *type) {
  struct json_object *size = json_member(type->definition, "size");
  type->size = json_object_get_int64(size);
  if (json_object_is_type(size, json_type_int) && type->size >= 0 && type->size <= INT32_MAX)
    return true;
  return parse_error(parser, "the size of fixed \"%.*s\" must be a non-negative integer",
                     SLICE_PRINT(type->name));
}

/* Case-insensitive. */
static bool parse_order(struct json_object *order, struct avro_field *field) {
  static const char *const others[] = {"descending", "ignore"};
  struct slice word = json_string_of(order);
  if (!order || (word.data && strcasecmp((const char *)word.data, "ascending") == 0)) return true;
  for (size_t i = 0; word.data && i < 2; i++)
    if (strcasecmp((const char *)word.data, others[i]) == 0) field->order = others[i];
  return field->order != NULL;
}

static bool parse_field(struct parser *parser, struct json_object *value, struct slice space,
                        struct avro_field *field) {
  struct slice *aliases = NULL;
  struct json_object *type = json_member(value, "type");
  field->definition = value;
  field->name = json_string_of(json_member(value, "name"));
  if (!is_name(field->name))
    return parse_error(parser, "record \"%.*s\" has a field without a valid name",
                       SLICE_PRINT(parser->record));
  parser->field = field->name;
  if (!type) return parse_error(parser, "missing type");
  if (!parse_names(parser, json_member(value, "aliases"), is_text, &aliases, &field->alias_count))
    return parse_error(parser, "aliases must be an array of names");
  field->aliases = aliases;
  if (!parse_order(json_member(value, "order"), field))
    return parse_error(parser, "order must be ascending, descending or ignore");
  field->type = parse_type(parser, type, space);
  if (!field->type) return false;
  struct json_object *other = NULL;
  field->has_default = json_object_object_get_ex(value, "default", &other);
  field->is_default_valid =
      field->has_default && avro_is_value(field->type, other, &parser->default_steps);
  if (seeks_defect(parser) && field->has_default && !field->is_default_valid)
    parser->schema->defect = arena_format(
        &parser->schema->arena, "field \"%.*s\" of record \"%.*s\" has the invalid default %.100s",
        SLICE_PRINT(field->name), SLICE_PRINT(parser->record),
        json_object_to_json_string_ext(other, JSON_C_TO_STRING_PLAIN));
  return true;
}

static bool parse_record(struct parser *parser, struct avro_type *type) {
  struct json_object *fields = json_member(type->definition, "fields");
  if (!json_object_is_type(fields, json_type_array))
    return parse_error(parser, "record \"%.*s\" has no fields", SLICE_PRINT(type->name));
  struct slice outer_record = parser->record, outer_field = parser->field;
  size_t count = json_object_array_length(fields);
  struct avro_field *list =
      arena_try_allocate_zeroed(&parser->schema->arena, array_bytes(count + 1, sizeof *list));
  for (size_t i = 0; i < count; i++) {
    parser->record = type->name;
    parser->field = slice_of(NULL, 0);
    if (!parse_field(parser, json_object_array_get_idx(fields, i), schema_namespace(type->name),
                     &list[i]))
      return false;
  }
  type->fields = list;
  type->field_count = count;
  parser->record = outer_record;
  parser->field = outer_field;
  const struct slice *duplicate =
      name_index_build(&type->field_index, &parser->schema->arena, list, count, sizeof *list);
  if (!duplicate) return true;
  return parse_error(parser, "record \"%.*s\" has the field \"%.*s\" twice",
                     SLICE_PRINT(type->name), SLICE_PRINT(*duplicate));
}

static const struct avro_type *parse_union(struct parser *parser, struct json_object *array,
                                           struct slice space) {
  struct arena *arena = &parser->schema->arena;
  struct avro_type *type = new_type(parser, AVRO_UNION, NULL);
  size_t count = type->branch_count = json_object_array_length(array);
  type->branches = arena_try_allocate(arena, array_bytes(count + 1, sizeof(void *)));
  type->branch_names = arena_try_allocate(arena, array_bytes(count + 1, sizeof(struct slice)));
  for (size_t i = 0; i < count; i++) {
    const struct avro_type *branch = parse_type(parser, json_object_array_get_idx(array, i), space);
    if (!branch) return NULL;
    if (branch->kind == AVRO_UNION) return parse_error(parser, "a union directly contains a union");
    type->branches[i] = branch;
    type->branch_names[i] = branch->name;
  }
  const struct slice *duplicate =
      name_index_build(&type->branch_index, arena, type->branch_names, count, sizeof(struct slice));
  return duplicate ? parse_error(parser, "a union contains %.*s twice", SLICE_PRINT(*duplicate))
                   : type;
}

static const struct avro_type *parse_container(struct parser *parser, struct avro_type *type,
                                               const char *member, struct slice space) {
  struct json_object *items = json_member(type->definition, member);
  if (!items) return parse_error(parser, "%s has no \"%s\"", avro_kind_names[type->kind], member);
  type->items = parse_type(parser, items, space);
  return type->items ? type : NULL;
}

static const struct avro_type *parse_object(struct parser *parser, struct json_object *object,
                                            struct slice space) {
  struct slice name = json_string_of(json_member(object, "type"));
  if (!name.data) return parse_error(parser, "\"type\" must be a string");
  if (slice_equals_text(name, "array"))
    return parse_container(parser, new_type(parser, AVRO_ARRAY, object), "items", space);
  if (slice_equals_text(name, "map"))
    return parse_container(parser, new_type(parser, AVRO_MAP, object), "values", space);

  static const struct {
    const char *name;
    enum avro_kind kind;
    bool (*parse)(struct parser *parser, struct avro_type *type);
  } named[] = {{"record", AVRO_RECORD, parse_record},
               {"error", AVRO_RECORD, parse_record},
               {"enum", AVRO_ENUM, parse_enum},
               {"fixed", AVRO_FIXED, parse_size}};
  for (size_t i = 0; i < sizeof named / sizeof *named; i++) {
    if (!slice_equals_text(name, named[i].name)) continue;
    struct avro_type *type = new_type(parser, named[i].kind, object);
    return define_type(parser, type, space) && named[i].parse(parser, type) ? type : NULL;
  }

  const struct avro_type *known = find_type(parser, name, space);
  if (!known || known->kind >= AVRO_PRIMITIVES || json_object_object_length(object) == 1)
    return known;
  return new_type(parser, known->kind, object);
}

static const struct avro_type *parse_type(struct parser *parser, struct json_object *value,
                                          struct slice space) {
  if (arena_is_full(&parser->schema->arena)) return NULL;
  switch (json_object_get_type(value)) {
    case json_type_string:
      return find_type(parser, json_string_of(value), space);
    case json_type_array:
      return parse_union(parser, value, space);
    case json_type_object:
      return parse_object(parser, value, space);
    default:
      return parse_error(parser, "a type must be a name, an object or an array");
  }
}

bool avro_parse(struct schema *schema, const struct schema_source *source) {
  struct parser parser = {.schema = schema, .source = source};
  parser.is_import_used = arena_try_allocate_zeroed(&schema->arena, source->import_count + 1);
  struct json_object *value = json_parse(schema, source, source->text);
  const struct avro_type *top = value ? parse_type(&parser, value, slice_of(NULL, 0)) : NULL;
  container_of(schema, struct avro_schema, base)->top = top;
  HASH_CLEAR(hh, parser.named);
  return top != NULL;
}
