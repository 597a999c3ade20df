#include "registry/format/protobuf/proto_option.h"

#include <ctype.h>

const char *const proto_kind_names[PROTO_KINDS] = {
    [PROTO_DOUBLE] = "double",     [PROTO_FLOAT] = "float",   [PROTO_INT64] = "int64",
    [PROTO_UINT64] = "uint64",     [PROTO_INT32] = "int32",   [PROTO_FIXED64] = "fixed64",
    [PROTO_FIXED32] = "fixed32",   [PROTO_BOOL] = "bool",     [PROTO_STRING] = "string",
    [PROTO_BYTES] = "bytes",       [PROTO_UINT32] = "uint32", [PROTO_SFIXED32] = "sfixed32",
    [PROTO_SFIXED64] = "sfixed64", [PROTO_SINT32] = "sint32", [PROTO_SINT64] = "sint64",
};

void proto_append(struct proto_list *list, struct arena *arena, void *item) {
  if (list->count == list->capacity) {
    list->capacity = list->capacity ? 2 * list->capacity : 4;
    void **items = arena_try_allocate(arena, array_bytes(list->capacity, sizeof *items));
    if (list->count) memcpy(items, list->items, list->count * sizeof *items);
    list->items = items;
  }
  list->items[list->count++] = item;
}

void *proto_add(struct proto_list *list, struct arena *arena, size_t size) {
  void *item = arena_try_allocate_zeroed(arena, size);
  proto_append(list, arena, item);
  return item;
}

void *proto_find_in(const struct name_index *index, struct slice scope, struct slice name) {
  char full[PROTO_MAX_NAME];
  if (scope.length == 0) return name_index_find(index, name);
  if (name.length == 0 || scope.length + name.length + 1 >= sizeof full) return NULL;
  memcpy(full, scope.data, scope.length);
  full[scope.length] = '.';
  memcpy(full + scope.length + 1, name.data, name.length);
  return name_index_find(index, slice_of(full, scope.length + 1 + name.length));
}

void *proto_find(const struct name_index *index, struct slice scope, struct slice name) {
  if (name.length && name.data[0] == '.')
    return name_index_find(index, slice_of(name.data + 1, name.length - 1));
  void *found = proto_find_in(index, scope, name);
  while (!found && scope.length) {
    scope = schema_namespace(scope);
    found = proto_find_in(index, scope, name);
  }
  return found;
}

struct slice proto_entry_name(struct arena *arena, struct slice field) {
  char *name = arena_format(arena, "%.*sEntry", SLICE_PRINT(field)), *end = name;
  bool is_start = true;
  for (const char *at = name; *at; at++) {
    if (*at != '_') *end++ = (char)(is_start ? toupper((unsigned char)*at) : *at);
    is_start = *at == '_';
  }
  return slice_of(name, (size_t)(end - name));
}

static bool parse_text(struct proto_schema *schema, const struct schema_source *source,
                       struct slice text) {
  schema->files = schema->extensions = (struct proto_list){0};
  schema->file = proto_add(&schema->files, &schema->base.arena, sizeof *schema->file);
  if (!proto_parse_file(&schema->base.arena, source, text, schema->file) ||
      !proto_link(schema, source))
    return false;
  proto_read_options(schema);
  return true;
}

/* A descriptor can express things that .proto syntax cannot, so it is converted to text and parsed
 * again. */
static bool parse(struct schema *schema, const struct schema_source *source) {
  struct proto_schema *result = container_of(schema, struct proto_schema, base);
  if (!parse_text(result, source, source->text)) return false;
  if (!result->file->was_serialized) return true;
  struct buffer text = {0};
  proto_write_unsorted(schema, &text);
  bool is_parsed = parse_text(result, source, buffer_slice(&text));
  buffer_release(&text);
  return is_parsed;
}

const struct schema_language proto_language = {
    .size = sizeof(struct proto_schema),
    .parse = parse,
    .write_normal = proto_write_normal,
    .write_unsorted = proto_write_unsorted,
    .write_serialized = proto_write_serialized,
    .write_description = proto_write_description,
    .reads = proto_reads,
    .decode = proto_decode,
    .encode = proto_encode,
};
