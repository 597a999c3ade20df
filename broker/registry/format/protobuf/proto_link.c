/* Resolves type names across a file and its imports, and validates names and field numbers. */
#include <stdlib.h>

#include "registry/format/protobuf/proto_option.h"

/* Bounds name resolution to a few tenths of a second. A lookup costs the length of its scope. */
#define MAX_STEPS 4000000

/* Enum values are searched linearly for each enum-valued option. */
#define MAX_ENUM_VALUES 5000

struct linker {
  struct proto_schema *schema;
  const struct schema_source *source;
  struct arena *arena;
  struct proto_list types;
  unsigned steps;
};

/* A missing import is an error only if one of its types is used. */
static struct slice find_import(const struct linker *linker, struct slice path) {
  for (size_t i = 0; i < linker->source->import_count; i++)
    if (slice_equals(linker->source->imports[i].name, path)) return linker->source->imports[i].text;
  return proto_known_import(path);
}

static bool is_loaded(const struct linker *linker, struct slice path) {
  const struct proto_list *files = &linker->schema->files;
  for (uint32_t i = 0; i < files->count; i++)
    if (slice_equals(((const struct proto_file *)files->items[i])->path, path)) return true;
  return false;
}

static bool load_file(struct linker *linker, struct slice path) {
  struct slice text = find_import(linker, path);
  if (is_loaded(linker, path) || !text.data) return true;
  struct proto_file *file = proto_add(&linker->schema->files, linker->arena, sizeof *file);
  file->path = path;
  return proto_parse_file(linker->arena, linker->source, text, file) ||
         schema_import_error(linker->source, path);
}

/* The list grows during the iteration. */
static bool load_imports(struct linker *linker) {
  for (uint32_t i = 0; i < linker->schema->files.count; i++) {
    const struct proto_file *file = linker->schema->files.items[i];
    for (uint32_t j = 0; j < file->imports.count; j++)
      if (!load_file(linker, *(const struct slice *)file->imports.items[j])) return false;
  }
  return true;
}

static bool join_name(struct linker *linker, struct slice scope, struct slice name,
                      struct slice *full) {
  if (arena_is_full(linker->arena)) return false;
  if (scope.length + name.length + 2 > PROTO_MAX_NAME)
    return schema_error(linker->source, "a fully qualified name is longer than %d bytes",
                        PROTO_MAX_NAME);
  *full = scope.length ? slice_text(arena_format(linker->arena, "%.*s.%.*s", SLICE_PRINT(scope),
                                                 SLICE_PRINT(name)))
                       : name;
  return true;
}

/* Only a descriptor can contain an empty name. */
static bool error_unnamed(const struct linker *linker) {
  return schema_error(linker->source, "a type or a field has no name");
}

static bool define_type(struct linker *linker, const struct proto_file *file, struct slice scope,
                        struct proto_type *type) {
  if (type->name.length == 0) return error_unnamed(linker);
  type->file = file;
  proto_append(&linker->types, linker->arena, type);
  return join_name(linker, scope, type->name, &type->full_name);
}

static bool define_types(struct linker *linker, const struct proto_file *file, struct slice scope,
                         const struct proto_list *messages, const struct proto_list *enums) {
  for (uint32_t i = 0; i < enums->count; i++) {
    ((struct proto_enum *)enums->items[i])->base.is_enum = true;
    if (!define_type(linker, file, scope, enums->items[i])) return false;
  }
  for (uint32_t i = 0; i < messages->count; i++) {
    struct proto_message *message = messages->items[i];
    if (!define_type(linker, file, scope, messages->items[i]) ||
        !define_types(linker, file, message->base.full_name, &message->messages, &message->enums))
      return false;
  }
  return true;
}

static bool define_all(struct linker *linker) {
  struct proto_schema *schema = linker->schema;
  for (uint32_t i = 0; i < schema->files.count; i++) {
    const struct proto_file *file = schema->files.items[i];
    if (!define_types(linker, file, file->package, &file->messages, &file->enums)) return false;
  }
  const struct slice *duplicate = name_index_build_list(&schema->types, linker->arena,
                                                        linker->types.items, linker->types.count);
  return !duplicate || schema_error(linker->source, "the type \"%.*s\" is defined twice",
                                    SLICE_PRINT(*duplicate));
}

/* Resolves `*name` and replaces it with the fully qualified name. */
static struct proto_type *find_type(struct linker *linker, struct slice scope, struct slice *name) {
  if (arena_is_full(linker->arena)) return NULL;
  linker->steps += (unsigned)scope.length + 1;
  if (linker->steps > MAX_STEPS) {
    schema_error(linker->source, "the schema refers to too many types");
    return NULL;
  }
  struct proto_type *type = proto_find(&linker->schema->types, scope, *name);
  if (type)
    *name = slice_text(arena_format(linker->arena, ".%.*s", SLICE_PRINT(type->full_name)));
  else
    schema_error(linker->source,
                 "\"%.*s\" refers to \"%.*s\", which is defined neither here nor in an import",
                 SLICE_PRINT(scope), SLICE_PRINT(*name));
  return type;
}

static bool link_field(struct linker *linker, struct slice scope, struct proto_field *field) {
  field->full_name = field->name;
  if (field->name.length == 0) return error_unnamed(linker);
  if (field->kind < 0 || field->kind >= PROTO_KINDS)
    return schema_error(linker->source, "field \"%.*s\" has an invalid type",
                        SLICE_PRINT(field->name));
  if (field->kind && proto_kind_names[field->kind]) {
    field->type_name = slice_of(NULL, 0);
    return true;
  }
  field->type = find_type(linker, scope, &field->type_name);
  if (!field->type) return false;
  if (field->type->is_enum)
    field->kind = PROTO_ENUM;
  else if (field->kind != PROTO_GROUP)
    field->kind = PROTO_MESSAGE;
  return true;
}

static bool has_name_of(struct linker *linker, const struct proto_field *field,
                        const struct proto_type *type) {
  struct slice name = field->name;
  if (field->kind == PROTO_GROUP) return slice_equals_ignoring_case(name, type->name);
  return slice_equals(type->name, proto_entry_name(linker->arena, name));
}

/* Marks the types that are defined inline by a field: map entries and groups. */
static bool own_types(struct linker *linker, struct slice scope, const struct proto_list *fields) {
  for (uint32_t i = 0; i < fields->count; i++) {
    struct proto_field *field = fields->items[i];
    bool is_message = field->type && !field->type->is_enum;
    struct proto_message *type =
        is_message ? container_of(field->type, struct proto_message, base) : NULL;
    bool is_own = type && (type->is_map_entry || field->kind == PROTO_GROUP) &&
                  slice_equals(schema_namespace(type->base.full_name), scope) &&
                  has_name_of(linker, field, field->type);
    if (field->kind == PROTO_GROUP && (!is_own || type->is_owned))
      return schema_error(linker->source, "the group \"%.*s\" has no definition of its own",
                          SLICE_PRINT(field->name));
    field->is_owner = is_own && !type->is_owned;
    if (is_own) type->is_owned = true;
  }
  return true;
}

static bool link_extensions(struct linker *linker, struct slice scope,
                            const struct proto_list *extensions) {
  for (uint32_t i = 0; i < extensions->count; i++) {
    struct proto_field *field = extensions->items[i];
    field->extended = find_type(linker, scope, &field->extendee);
    if (!field->extended || !link_field(linker, scope, field) ||
        !join_name(linker, scope, field->name, &field->full_name))
      return false;
    proto_append(&linker->schema->extensions, linker->arena, field);
  }
  return own_types(linker, scope, extensions);
}

static bool index_fields(struct linker *linker, struct proto_message *message) {
  const struct proto_list *fields = &message->fields;
  size_t size = array_bytes(fields->count, sizeof *message->by_number);
  message->by_number = arena_try_allocate(linker->arena, size);
  if (size) memcpy(message->by_number, fields->items, size);
  if (size)
    qsort(message->by_number, fields->count, sizeof *message->by_number, proto_compare_numbers);
  for (uint32_t i = 1; i < fields->count; i++) {
    const struct proto_field *field = message->by_number[i], *other = message->by_number[i - 1];
    if (field->number == other->number)
      return schema_error(linker->source,
                          "message \"%.*s\": \"%.*s\" and \"%.*s\" both have the number %d",
                          SLICE_PRINT(message->base.full_name), SLICE_PRINT(other->name),
                          SLICE_PRINT(field->name), field->number);
  }
  const struct slice *duplicate =
      name_index_build_list(&message->field_index, linker->arena, fields->items, fields->count);
  return !duplicate || schema_error(linker->source, "message \"%.*s\" has two fields \"%.*s\"",
                                    SLICE_PRINT(message->base.full_name), SLICE_PRINT(*duplicate));
}

static bool link_oneofs(struct linker *linker, const struct proto_message *message) {
  for (uint32_t i = 0; i < message->fields.count; i++) {
    struct proto_field *field = message->by_number[i];
    if (field->oneof == 0) continue;
    if (field->oneof < 0 || (uint32_t)field->oneof > message->oneofs.count)
      return schema_error(linker->source, "field \"%.*s\" belongs to an undefined oneof",
                          SLICE_PRINT(field->name));
    struct proto_oneof *oneof = message->oneofs.items[field->oneof - 1];
    proto_append(&oneof->fields, linker->arena, field);
  }
  for (uint32_t i = 0; i < message->oneofs.count; i++) {
    const struct proto_oneof *oneof = message->oneofs.items[i];
    if (oneof->fields.count == 0)
      return schema_error(linker->source, "the oneof \"%.*s\" has no fields",
                          SLICE_PRINT(oneof->name));
  }
  return true;
}

/* Also recognizes an explicit `option map_entry = true`. */
static bool is_map_entry(const struct proto_options *options) {
  struct cursor cursor = cursor_over(options->bytes);
  struct proto_entry entry;
  bool is_entry = false;
  while (proto_take_entry(&cursor, &entry)) is_entry |= entry.number == 7 && entry.value;
  for (uint32_t i = 0; i < options->unknown.count; i++) {
    const struct proto_option *option = options->unknown.items[i];
    is_entry |=
        slice_equals_text(option->name, "map_entry") && slice_equals_text(option->value, "true");
  }
  return is_entry;
}

/* A map key must be an integer, bool or string. */
static bool check_map_entry(struct linker *linker, struct proto_message *message) {
  static const unsigned other = 1u << PROTO_DOUBLE | 1u << PROTO_FLOAT | 1u << PROTO_GROUP |
                                1u << PROTO_MESSAGE | 1u << PROTO_BYTES | 1u << PROTO_ENUM;
  message->is_map_entry = is_map_entry(&message->options);
  if (!message->is_map_entry) return true;
  if (message->fields.count == 2 && message->by_number[0]->number == 1 &&
      message->by_number[1]->number == 2 && !(other & 1u << message->by_number[0]->kind))
    return true;
  return schema_error(linker->source, "map \"%.*s\": the key must be an integer, bool or string",
                      SLICE_PRINT(message->base.full_name));
}

static bool link_enums(const struct linker *linker, const struct proto_list *enums) {
  for (uint32_t i = 0; i < enums->count; i++) {
    const struct proto_enum *type = enums->items[i];
    if (type->values.count == 0 || type->values.count > MAX_ENUM_VALUES)
      return schema_error(linker->source, "enum \"%.*s\" has no values, or more than %d",
                          SLICE_PRINT(type->base.full_name), MAX_ENUM_VALUES);
    /* Each field of the type repeats a value's name as its default. */
    for (uint32_t j = 0; j < type->values.count; j++) {
      if (((const struct proto_value *)type->values.items[j])->name.length > PROTO_MAX_NAME)
        return schema_error(linker->source, "enum \"%.*s\" has a name longer than %d bytes",
                            SLICE_PRINT(type->base.full_name), PROTO_MAX_NAME);
    }
  }
  return true;
}

static bool link_messages(struct linker *linker, const struct proto_list *messages) {
  for (uint32_t i = 0; i < messages->count; i++) {
    struct proto_message *message = messages->items[i];
    message->index = i;
    for (uint32_t j = 0; j < message->fields.count; j++)
      if (!link_field(linker, message->base.full_name, message->fields.items[j])) return false;
    if (!index_fields(linker, message) || !link_oneofs(linker, message) ||
        !check_map_entry(linker, message) || !link_enums(linker, &message->enums) ||
        !link_messages(linker, &message->messages) ||
        !own_types(linker, message->base.full_name, &message->fields) ||
        !link_extensions(linker, message->base.full_name, &message->extensions))
      return false;
  }
  return true;
}

static bool link_services(struct linker *linker, const struct proto_file *file) {
  for (uint32_t i = 0; i < file->services.count; i++) {
    const struct proto_service *service = file->services.items[i];
    for (uint32_t j = 0; j < service->methods.count; j++) {
      struct proto_method *method = service->methods.items[j];
      if (!find_type(linker, file->package, &method->input) ||
          !find_type(linker, file->package, &method->output))
        return false;
    }
  }
  return true;
}

/* Independent files may give two extensions one number. proto_find_number() must then find the same
 * one, in whatever order they were defined. */
static int compare_extensions(const void *a, const void *b) {
  const struct proto_field *const *left = a, *const *right = b;
  int order = proto_compare_numbers(a, b);
  return order ? order : slice_compare((*left)->full_name, (*right)->full_name);
}

bool proto_link(struct proto_schema *schema, const struct schema_source *source) {
  struct linker linker = {.schema = schema, .source = source, .arena = &schema->base.arena};
  /* descriptor.proto defines the options. */
  if (!slice_equals_text(schema->file->package, "google.protobuf") &&
      !load_file(&linker, slice_text("google/protobuf/descriptor.proto")))
    return false;
  if (!load_imports(&linker) || !define_all(&linker)) return false;
  for (uint32_t i = 0; i < schema->files.count; i++) {
    const struct proto_file *file = schema->files.items[i];
    if (!link_messages(&linker, &file->messages) || !link_enums(&linker, &file->enums) ||
        !link_extensions(&linker, file->package, &file->extensions) ||
        !link_services(&linker, file))
      return false;
  }
  if (schema->extensions.count)
    qsort(schema->extensions.items, schema->extensions.count, sizeof(void *), compare_extensions);
  const struct slice *duplicate = name_index_build_list(
      &schema->extension_index, linker.arena, schema->extensions.items, schema->extensions.count);
  return !duplicate ||
         schema_error(source, "the extension \"%.*s\" is defined twice", SLICE_PRINT(*duplicate));
}
