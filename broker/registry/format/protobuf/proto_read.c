/* Protobuf compatibility. Fields are matched by number, and may change between wire-compatible
 * types. Messages must keep their names, because a record identifies its message type by position
 * in the schema. */
#include "registry/format/protobuf/proto.h"

/* Groups of wire-compatible types. */
enum family { NUMBER, SIGNED_NUMBER, TEXT, FIXED_32, FIXED_64, SINGLE, REAL, MESSAGE, GROUP, MAP };

static const enum family families[PROTO_KINDS] = {
    [PROTO_DOUBLE] = REAL,       [PROTO_FLOAT] = SINGLE,         [PROTO_INT64] = NUMBER,
    [PROTO_UINT64] = NUMBER,     [PROTO_INT32] = NUMBER,         [PROTO_FIXED64] = FIXED_64,
    [PROTO_FIXED32] = FIXED_32,  [PROTO_BOOL] = NUMBER,          [PROTO_STRING] = TEXT,
    [PROTO_GROUP] = GROUP,       [PROTO_MESSAGE] = MESSAGE,      [PROTO_BYTES] = TEXT,
    [PROTO_UINT32] = NUMBER,     [PROTO_ENUM] = NUMBER,          [PROTO_SFIXED32] = FIXED_32,
    [PROTO_SFIXED64] = FIXED_64, [PROTO_SINT32] = SIGNED_NUMBER, [PROTO_SINT64] = SIGNED_NUMBER,
};

static bool messages_fit(struct comparison *comparison, const void *reader, const void *writer);

static const struct proto_message *map_entry(const struct proto_field *field) {
  if (field->kind != PROTO_MESSAGE) return NULL;
  const struct proto_message *entry = proto_message_of(field->type);
  return entry->is_map_entry ? entry : NULL;
}

static enum family family_of(const struct proto_field *field) {
  return map_entry(field) ? MAP : families[field->kind];
}

/* A field's type, for messages. */
static const char *type_name(const struct proto_field *field) {
  if (map_entry(field)) return "a map";
  const char *name = proto_kind_names[field->kind];
  return name                         ? name
         : field->kind == PROTO_ENUM  ? "an enum"
         : field->kind == PROTO_GROUP ? "a group"
                                      : "a message";
}

/* The name without its package, which may change in imports. */
static struct slice local_name(const struct proto_type *type) {
  size_t package = type->file->package.length ? type->file->package.length + 1 : 0;
  return slice_of(type->full_name.data + package, type->full_name.length - package);
}

static bool types_fit(struct comparison *comparison, const struct proto_field *reader,
                      const struct proto_field *writer) {
  enum family family = family_of(writer);
  if (family_of(reader) != family)
    return comparison_mismatch(comparison, "the writer's type, %s, cannot be read as %s",
                               type_name(writer), type_name(reader));
  if (family == MAP) {
    const struct proto_message *read = map_entry(reader), *written = map_entry(writer);
    bool fits = types_fit(comparison, read->by_number[0], written->by_number[0]);
    return types_fit(comparison, read->by_number[1], written->by_number[1]) && fits;
  }
  if (family != MESSAGE && family != GROUP) return true;
  if (!slice_equals(local_name(reader->type), local_name(writer->type)))
    return comparison_mismatch(comparison, "the writer's message is %.*s, the reader's %.*s",
                               SLICE_PRINT(writer->type->full_name),
                               SLICE_PRINT(reader->type->full_name));
  return comparison_once(comparison, reader->type, writer->type, messages_fit);
}

/* Strings, bytes and messages may change between singular and repeated. Repeated numbers are
 * packed, so a singular reader cannot read them. */
static bool labels_fit(struct comparison *comparison, const struct proto_field *reader,
                       const struct proto_field *writer) {
  enum family family = family_of(writer);
  bool is_number = family != TEXT && family != MESSAGE && family != GROUP && family != MAP;
  if (reader->label == writer->label) return true;
  if (reader->label == PROTO_REQUIRED)
    return comparison_mismatch(comparison, "the reader requires it, and the writer does not");
  if (!is_number || (writer->label != PROTO_REPEATED && !(reader->has_label && writer->has_label)))
    return true;
  return comparison_mismatch(comparison,
                             "a number cannot change between optional, required and repeated");
}

/* The explicit oneof's index + 1, or 0. */
static int32_t oneof_of(const struct proto_field *field) {
  return field->is_proto3_optional ? 0 : field->oneof;
}

static const struct proto_field *find_number(const struct proto_message *message, int32_t number) {
  size_t first = 0, end = message->fields.count;
  while (first < end) {
    size_t middle = (first + end) / 2;
    if (message->by_number[middle]->number < number)
      first = middle + 1;
    else
      end = middle;
  }
  bool is_found = first < message->fields.count && message->by_number[first]->number == number;
  return is_found ? message->by_number[first] : NULL;
}

/* Fields that share a oneof in the reader must share one in the writer, or the data may contain
 * both. */
static bool oneofs_fit(struct comparison *comparison, const struct proto_message *reader,
                       const struct proto_message *writer) {
  bool fits = true;
  for (uint32_t i = 0; i < reader->oneofs.count; i++) {
    const struct proto_oneof *oneof = reader->oneofs.items[i];
    const struct proto_field *first = NULL;
    for (uint32_t j = 0; j < oneof->fields.count; j++) {
      const struct proto_field *field =
          find_number(writer, ((const struct proto_field *)oneof->fields.items[j])->number);
      if (!field) continue;
      if (!first) first = field;
      if (first == field || (oneof_of(field) && oneof_of(field) == oneof_of(first))) continue;
      fits = comparison_mismatch(
          comparison,
          "the reader's oneof %.*s excludes %.*s together with %.*s, but the writer does not",
          SLICE_PRINT(oneof->name), SLICE_PRINT(field->name), SLICE_PRINT(first->name));
      break;
    }
  }
  return fits;
}

/* Removing an entire oneof is allowed. */
static bool is_oneof_gone(const struct proto_message *reader, const struct proto_oneof *oneof) {
  for (uint32_t i = 0; i < reader->oneofs.count; i++)
    if (slice_equals(((const struct proto_oneof *)reader->oneofs.items[i])->name, oneof->name))
      return false;
  for (uint32_t i = 0; i < oneof->fields.count; i++)
    if (find_number(reader, ((const struct proto_field *)oneof->fields.items[i])->number))
      return false;
  return true;
}

static bool may_remove(struct comparison *comparison, const struct proto_message *reader,
                       const struct proto_message *writer, const struct proto_field *field) {
  if (oneof_of(field) == 0)
    return field->label != PROTO_REQUIRED ||
           comparison_mismatch(comparison,
                               "the writer requires it, and the reader does not have it");
  const struct proto_oneof *oneof = writer->oneofs.items[field->oneof - 1];
  return is_oneof_gone(reader, oneof) ||
         comparison_mismatch(comparison, "it is missing in the reader's oneof %.*s",
                             SLICE_PRINT(oneof->name));
}

static bool field_fits(struct comparison *comparison, const struct proto_message *reader,
                       const struct proto_message *writer, const struct proto_field *written) {
  const struct proto_field *read = find_number(reader, written->number);
  if (!comparison_step(comparison)) return false;
  if (!read) return may_remove(comparison, reader, writer, written);
  return types_fit(comparison, read, written) && labels_fit(comparison, read, written);
}

static bool fields_fit(struct comparison *comparison, const struct proto_message *reader,
                       const struct proto_message *writer) {
  bool fits = true;
  for (uint32_t i = 0; i < writer->fields.count; i++) {
    size_t mark = comparison_enter(comparison, ".", writer->by_number[i]->name);
    fits &= field_fits(comparison, reader, writer, writer->by_number[i]);
    comparison_leave(comparison, mark);
  }
  for (uint32_t i = 0; i < reader->fields.count; i++) {
    const struct proto_field *read = reader->by_number[i];
    if (read->label != PROTO_REQUIRED || find_number(writer, read->number)) continue;
    fits = comparison_mismatch(
        comparison, "the reader requires the field %.*s, and the writer does not have it",
        SLICE_PRINT(read->name));
  }
  return fits;
}

/* Every message of the writer must exist in the reader, because any of them can be a record's type.
 * `scope` is the reader's enclosing name. */
static bool definitions_fit(struct comparison *comparison, struct slice scope,
                            const struct proto_list *written) {
  const struct proto_schema *schema = proto_schema_of(comparison->reader);
  bool fits = true;
  for (uint32_t i = 0; i < written->count; i++) {
    const struct proto_message *writer = written->items[i];
    const struct proto_type *reader = proto_find_in(&schema->types, scope, writer->base.name);
    if (writer->is_map_entry) continue;
    size_t mark =
        comparison_enter(comparison, comparison->path.length ? "." : "", writer->base.name);
    if (reader && !reader->is_enum)
      fits &= comparison_once(comparison, reader, writer, messages_fit);
    else
      fits = comparison_mismatch(comparison, "the reader does not have this message");
    comparison_leave(comparison, mark);
  }
  return fits;
}

static bool messages_fit(struct comparison *comparison, const void *reader_message,
                         const void *writer_message) {
  const struct proto_message *reader = reader_message, *writer = writer_message;
  if (!comparison_step(comparison)) return false;
  bool fits = oneofs_fit(comparison, reader, writer);
  fits &= fields_fit(comparison, reader, writer);
  return definitions_fit(comparison, reader->base.full_name, &writer->messages) && fits;
}

/* The field or extension with which a schema reads a number of the message `extended`, or NULL. */
static const struct proto_field *find_field(struct comparison *comparison,
                                            const struct schema *base,
                                            const struct proto_type *extended, int32_t number) {
  const struct proto_schema *schema = proto_schema_of(base);
  const struct proto_type *type = name_index_find(&schema->types, extended->full_name);
  if (!type || type->is_enum) return NULL;
  const struct proto_field *field = find_number(proto_message_of(type), number);
  for (uint32_t i = 0; !field && i < schema->extensions.count && comparison_step(comparison); i++) {
    const struct proto_field *extension = schema->extensions.items[i];
    if (extension->extended == type && extension->number == number) field = extension;
  }
  return field;
}

/* An extension is encoded like a field, so its number must keep a compatible type. Options extend
 * the descriptor messages, and do not appear in records. */
static bool extensions_fit(struct comparison *comparison, const struct schema *schema) {
  const struct proto_list *extensions = &proto_schema_of(schema)->extensions;
  bool fits = true;
  for (uint32_t i = 0; i < extensions->count; i++) {
    const struct proto_field *extension = extensions->items[i];
    if (!extension->extended ||
        slice_equals_text(extension->extended->file->package, "google.protobuf"))
      continue;
    const struct proto_field *read =
        find_field(comparison, comparison->reader, extension->extended, extension->number);
    const struct proto_field *written =
        find_field(comparison, comparison->writer, extension->extended, extension->number);
    if (!read || !written || (schema == comparison->reader && written->extended)) continue;
    size_t mark = comparison_enter(comparison, "", extension->full_name);
    fits &= types_fit(comparison, read, written) && labels_fit(comparison, read, written);
    comparison_leave(comparison, mark);
  }
  return fits;
}

bool proto_reads(struct comparison *comparison) {
  const struct proto_file *reader = proto_schema_of(comparison->reader)->file;
  const struct proto_file *writer = proto_schema_of(comparison->writer)->file;
  bool fits =
      slice_equals(reader->package, writer->package) ||
      comparison_mismatch(comparison, "the writer's package is \"%.*s\", the reader's \"%.*s\"",
                          SLICE_PRINT(writer->package), SLICE_PRINT(reader->package));
  fits &= extensions_fit(comparison, comparison->writer);
  fits &= extensions_fit(comparison, comparison->reader);
  return definitions_fit(comparison, reader->package, &writer->messages) && fits;
}
