/* Encodes options from their text form into messages. */
#include "registry/format/protobuf/proto_option.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "registry/format/protobuf/proto_scan.h"

struct reader {
  struct proto_schema *schema;
  struct arena *arena;
  unsigned depth;
};

static bool put_value(struct reader *reader, struct proto_scanner *scan,
                      const struct proto_field *field, struct buffer *out);

enum proto_wire proto_wire_of(int32_t kind) {
  switch (kind) {
    case PROTO_DOUBLE:
    case PROTO_FIXED64:
    case PROTO_SFIXED64:
      return PROTO_64_BITS;
    case PROTO_FLOAT:
    case PROTO_FIXED32:
    case PROTO_SFIXED32:
      return PROTO_32_BITS;
    case PROTO_STRING:
    case PROTO_BYTES:
    case PROTO_MESSAGE:
    case PROTO_GROUP:
      return PROTO_LENGTH;
    default:
      return PROTO_VARINT;
  }
}

const struct proto_message *proto_options_type(const struct proto_schema *schema,
                                               const char *name) {
  char full[64];
  int length = snprintf(full, sizeof full, "google.protobuf.%s", name);
  const struct proto_type *type = name_index_find(&schema->types, slice_of(full, (size_t)length));
  return type && !type->is_enum ? proto_message_of(type) : NULL;
}

int proto_compare_numbers(const void *a, const void *b) {
  const struct proto_field *const *left = a, *const *right = b;
  if ((*left)->number != (*right)->number) return (*left)->number < (*right)->number ? -1 : 1;
  return slice_compare((*left)->extendee, (*right)->extendee);
}

const struct proto_field *proto_find_number(const struct proto_schema *schema,
                                            const struct proto_message *message, uint32_t number) {
  char extendee[PROTO_MAX_NAME + 1];
  struct proto_field wanted = {.number = (int32_t)number};
  const struct proto_field *key = &wanted, *const *found = NULL;
  if (message->fields.count)
    found =
        bsearch(&key, message->by_number, message->fields.count, sizeof key, proto_compare_numbers);
  if (found || schema->extensions.count == 0) return found ? *found : NULL;
  int length = snprintf(extendee, sizeof extendee, ".%.*s", SLICE_PRINT(message->base.full_name));
  wanted.extendee = slice_of(extendee, (size_t)length);
  found = bsearch(&key, schema->extensions.items, schema->extensions.count, sizeof key,
                  proto_compare_numbers);
  return found ? *found : NULL;
}

static const struct proto_field *find_extension(const struct reader *reader,
                                                const struct proto_message *message,
                                                struct slice name) {
  const struct proto_field *field =
      proto_find(&reader->schema->extension_index, reader->schema->file->package, name);
  /* If its number stands for another field, the option is not encoded, but kept as text. */
  bool owns_number =
      field && proto_find_number(reader->schema, message, (uint32_t)field->number) == field;
  return owns_number ? field : NULL;
}

/* `name: value`, `name { ... }`, `[an.extension]: value` or `name: [value, value]` */
static bool put_member(struct reader *reader, struct proto_scanner *scan,
                       const struct proto_message *message, struct buffer *out) {
  struct slice name;
  bool is_extension = proto_accept(scan, "[");
  if (!proto_take_dotted(scan, reader->arena, "a name", &name) ||
      (is_extension && !proto_expect(scan, "]")))
    return false;
  const struct proto_field *field = is_extension ? find_extension(reader, message, name)
                                                 : name_index_find(&message->field_index, name);
  (void)proto_accept(scan, ":");
  if (!field) return false;
  if (!proto_accept(scan, "[")) return put_value(reader, scan, field, out);
  while (!proto_accept(scan, "]")) {
    if (!put_value(reader, scan, field, out)) return false;
    (void)proto_accept(scan, ",");
  }
  return true;
}

static bool put_message(struct reader *reader, struct proto_scanner *scan,
                        const struct proto_field *field, struct buffer *out) {
  struct buffer members = {0};
  bool is_complete = proto_accept(scan, "{");
  while (is_complete && !proto_accept(scan, "}")) {
    is_complete = put_member(reader, scan, proto_message_of(field->type), &members);
    (void)(proto_accept(scan, ",") || proto_accept(scan, ";"));
  }
  if (is_complete) proto_put_bytes(out, (uint32_t)field->number, buffer_slice(&members));
  buffer_release(&members);
  return is_complete;
}

static bool take_real(struct proto_scanner *scan, double *value) {
  char digits[64] = "", *end;
  bool is_negative = proto_accept(scan, "-");
  if (scan->token == PROTO_TOKEN_END || scan->written.length >= sizeof digits) return false;
  memcpy(digits, scan->written.data, scan->written.length);
  *value = strtod(digits, &end);
  if (is_negative) *value = -*value;
  proto_next(scan);
  return end != digits && (*end == 0 || strcmp(end, "f") == 0);
}

/* Parses a number into its wire representation. */
static bool take_number(struct proto_scanner *scan, const struct proto_field *field,
                        uint64_t *bits) {
  bool is_negative;
  double real;
  float single;
  uint32_t single_bits;
  if (field->kind == PROTO_DOUBLE || field->kind == PROTO_FLOAT) {
    if (!take_real(scan, &real)) return false;
    single = (float)real;
    memcpy(&single_bits, &single, sizeof single);
    memcpy(bits, &real, sizeof real);
    if (field->kind == PROTO_FLOAT) *bits = single_bits;
    return true;
  }
  if (!proto_take_integer(scan, &is_negative, bits)) return false;
  if (field->kind == PROTO_SINT32 || field->kind == PROTO_SINT64)
    *bits = *bits << 1 ^ (is_negative ? UINT64_MAX : 0);
  return true;
}

static bool take_enum_value(struct proto_scanner *scan, const struct proto_field *field,
                            uint64_t *bits) {
  const struct proto_list *values = &proto_enum_of(field->type)->values;
  for (uint32_t i = 0; i < values->count; i++) {
    const struct proto_value *value = values->items[i];
    *bits = (uint64_t)(int64_t)value->number;
    if (!slice_equals(value->name, scan->written)) continue;
    proto_next(scan);
    return true;
  }
  return false;
}

static bool put_value(struct reader *reader, struct proto_scanner *scan,
                      const struct proto_field *field, struct buffer *out) {
  uint64_t bits = 0;
  struct slice text;
  bool is_complete;
  switch (field->kind) {
    case PROTO_GROUP:
      return false;
    case PROTO_MESSAGE:
      if (reader->depth == PROTO_MAX_VALUE_DEPTH) return false;
      reader->depth++;
      is_complete = put_message(reader, scan, field, out);
      reader->depth--;
      return is_complete;
    case PROTO_STRING:
    case PROTO_BYTES:
      if (!proto_take_text(scan, reader->arena, &text)) return false;
      proto_put_bytes(out, (uint32_t)field->number, text);
      return true;
    case PROTO_BOOL:
      bits = proto_is(scan, "true");
      if (!proto_accept(scan, "true") && !proto_accept(scan, "false")) return false;
      break;
    case PROTO_ENUM:
      if (!take_enum_value(scan, field, &bits)) return false;
      break;
    default:
      if (!take_number(scan, field, &bits)) return false;
  }
  proto_put_number(out, (uint32_t)field->number, proto_wire_of(field->kind), bits);
  return true;
}

/* Takes the first component of `(an.extension).field.field`. */
static struct slice take_part(struct slice *name) {
  if (name->length && name->data[0] == '.') *name = slice_of(name->data + 1, name->length - 1);
  char border = name->length && name->data[0] == '(' ? ')' : '.';
  const uint8_t *end = name->length ? memchr(name->data, border, name->length) : NULL;
  size_t length = end ? (size_t)(end - name->data) + (border == ')') : name->length;
  struct slice part = slice_of(name->data, length);
  *name = slice_of(name->data + length, name->length - length);
  return part;
}

static bool put_option(struct reader *reader, const struct proto_message *message,
                       struct slice name, struct slice value, struct buffer *out) {
  struct slice part = take_part(&name);
  bool is_extension = part.length > 2 && part.data[0] == '(';
  const struct proto_field *field =
      is_extension ? find_extension(reader, message, slice_of(part.data + 1, part.length - 2))
                   : name_index_find(&message->field_index, part);
  if (!field) return false;
  if (name.length == 0) {
    struct proto_scanner scan = proto_scan(value, NULL);
    return put_value(reader, &scan, field, out) && scan.token == PROTO_TOKEN_END;
  }
  if (field->kind != PROTO_MESSAGE || reader->depth == PROTO_MAX_VALUE_DEPTH) return false;
  struct buffer inner = {0};
  reader->depth++;
  bool is_known = put_option(reader, proto_message_of(field->type), name, value, &inner);
  reader->depth--;
  if (is_known) proto_put_bytes(out, (uint32_t)field->number, buffer_slice(&inner));
  buffer_release(&inner);
  return is_known;
}

static int compare_entries(const void *a, const void *b) {
  const struct proto_entry *left = a, *right = b;
  if (left->number != right->number) return left->number < right->number ? -1 : 1;
  return left->written.data < right->written.data ? -1 : 1;
}

static struct proto_entry *list_entries(struct slice bytes, size_t *count) {
  struct proto_entry entry, *entries;
  struct cursor cursor = cursor_over(bytes);
  for (*count = 0; proto_take_entry(&cursor, &entry);) ++*count;
  entries = memory_allocate(array_bytes(*count + 1, sizeof *entries));
  cursor = cursor_over(bytes);
  for (size_t i = 0; i < *count; i++) (void)proto_take_entry(&cursor, &entries[i]);
  qsort(entries, *count, sizeof *entries, compare_entries);
  return entries;
}

static void put_packed(const struct proto_field *field, struct slice values, struct buffer *out) {
  struct cursor cursor = cursor_over(values);
  struct proto_entry entry;
  while (proto_take_packed(&cursor, proto_wire_of(field->kind), &entry))
    proto_put_number(out, (uint32_t)field->number, entry.wire, entry.value);
}

static void put_in_order(struct reader *reader, const struct proto_message *message,
                         struct slice bytes, struct buffer *out);

/* Merges all entries of one field. Message values are combined, and otherwise the last value of a
 * singular field wins. */
static void put_field(struct reader *reader, const struct proto_field *field,
                      const struct proto_entry *entries, size_t count, struct buffer *out) {
  struct buffer whole = {0}, ordered = {0};
  bool is_repeated = field->label == PROTO_REPEATED;
  for (size_t i = is_repeated || field->kind == PROTO_MESSAGE ? 0 : count - 1; i < count; i++) {
    if (entries[i].wire == PROTO_LENGTH && proto_wire_of(field->kind) != PROTO_LENGTH) {
      put_packed(field, entries[i].bytes, out);
    } else if (field->kind != PROTO_MESSAGE) {
      buffer_append_slice(out, entries[i].written);
    } else {
      buffer_append_slice(&whole, entries[i].bytes);
      if (!is_repeated && i + 1 < count) continue;
      put_in_order(reader, proto_message_of(field->type), buffer_slice(&whole), &ordered);
      proto_put_bytes(out, (uint32_t)field->number, buffer_slice(&ordered));
      buffer_cut(&whole, 0);
      buffer_cut(&ordered, 0);
    }
  }
  buffer_release(&whole);
  buffer_release(&ordered);
}

/* Writes a message with its fields sorted by number. */
static void put_in_order(struct reader *reader, const struct proto_message *message,
                         struct slice bytes, struct buffer *out) {
  if (reader->depth == PROTO_MAX_VALUE_DEPTH) return;
  reader->depth++;
  size_t count;
  struct proto_entry *entries = list_entries(bytes, &count);
  for (size_t i = 0, next; i < count; i = next) {
    const struct proto_field *field = proto_find_number(reader->schema, message, entries[i].number);
    for (next = i + 1; next < count && entries[next].number == entries[i].number;) next++;
    if (field) put_field(reader, field, entries + i, next - i, out);
    for (size_t j = i; !field && j < next; j++) buffer_append_slice(out, entries[j].written);
  }
  free(entries);
  reader->depth--;
}

/* Encodes the options whose definitions are known and merges them into `bytes`. */
static void read_options(struct reader *reader, struct proto_options *options, const char *type) {
  const struct proto_message *message = proto_options_type(reader->schema, type);
  struct buffer known = {0}, ordered = {0};
  uint32_t kept = 0;
  if (!message || (options->unknown.count == 0 && options->bytes.length == 0)) return;
  buffer_append_slice(&known, options->bytes);
  for (uint32_t i = 0; i < options->unknown.count; i++) {
    struct proto_option *option = options->unknown.items[i];
    size_t mark = known.length;
    if (put_option(reader, message, option->name, option->value, &known)) continue;
    buffer_cut(&known, mark);
    options->unknown.items[kept++] = option;
  }
  options->unknown.count = kept;
  put_in_order(reader, message, buffer_slice(&known), &ordered);
  options->bytes = arena_copy(reader->arena, buffer_slice(&ordered));
  buffer_release(&known);
  buffer_release(&ordered);
}

/* Stores a default as descriptors do: a string unescaped, anything else in .proto syntax. */
static bool read_default(struct reader *reader, struct proto_field *field,
                         struct proto_scanner *scan) {
  if (field->kind == PROTO_STRING)
    return proto_take_text(scan, reader->arena, &field->default_value);
  struct buffer value = {0}, text = {0};
  struct proto_entry entry;
  bool is_known = field->kind != PROTO_MESSAGE && put_value(reader, scan, field, &value) &&
                  scan->token == PROTO_TOKEN_END;
  if (is_known) {
    struct cursor cursor = cursor_over(buffer_slice(&value));
    (void)proto_take_entry(&cursor, &entry);
    proto_write_value(reader->schema, &text, field, &entry);
    struct slice written = buffer_slice(&text);
    if (field->kind == PROTO_BYTES) written = slice_of(written.data + 1, written.length - 2);
    field->default_value = arena_copy(reader->arena, written);
  }
  buffer_release(&value);
  buffer_release(&text);
  return is_known;
}

/* The default JSON name of foo_bar is fooBar. */
static bool is_default_json_name(const struct proto_field *field) {
  struct slice name = field->name, json_name = field->json_name;
  size_t length = 0;
  for (size_t i = 0; i < name.length; i++) {
    uint8_t byte = name.data[i];
    if (byte == '_') continue;
    if (i && name.data[i - 1] == '_') byte = (uint8_t)toupper(byte);
    if (length == json_name.length || json_name.data[length++] != byte) return false;
  }
  return length == json_name.length;
}

/* Handles the pseudo-options json_name and default. A json_name equal to the default is dropped. */
static void read_field_words(struct reader *reader, struct proto_field *field) {
  struct proto_list *options = &field->options.unknown;
  uint32_t kept = 0;
  for (uint32_t i = 0; i < options->count; i++) {
    struct proto_option *option = options->items[i];
    struct proto_scanner scan = proto_scan(option->value, NULL);
    bool is_name = slice_equals_text(option->name, "json_name");
    if (is_name && proto_take_text(&scan, reader->arena, &field->json_name)) continue;
    if (slice_equals_text(option->name, "default") && read_default(reader, field, &scan)) continue;
    options->items[kept++] = option;
  }
  options->count = kept;
  if (is_default_json_name(field)) field->json_name.length = 0;
}

static void read_fields(struct reader *reader, const struct proto_list *fields) {
  for (uint32_t i = 0; i < fields->count; i++) {
    struct proto_field *field = fields->items[i];
    read_field_words(reader, field);
    read_options(reader, &field->options, PROTO_FIELD_OPTIONS);
  }
}

static void read_enums(struct reader *reader, const struct proto_list *enums) {
  for (uint32_t i = 0; i < enums->count; i++) {
    struct proto_enum *type = enums->items[i];
    read_options(reader, &type->options, PROTO_ENUM_OPTIONS);
    for (uint32_t j = 0; j < type->values.count; j++)
      read_options(reader, &((struct proto_value *)type->values.items[j])->options,
                   PROTO_VALUE_OPTIONS);
  }
}

static void read_messages(struct reader *reader, const struct proto_list *messages) {
  for (uint32_t i = 0; i < messages->count; i++) {
    struct proto_message *message = messages->items[i];
    const struct proto_list *oneofs = &message->oneofs, *ranges = &message->extension_ranges;
    read_options(reader, &message->options, PROTO_MESSAGE_OPTIONS);
    read_fields(reader, &message->fields);
    read_fields(reader, &message->extensions);
    for (uint32_t j = 0; j < oneofs->count; j++)
      read_options(reader, &((struct proto_oneof *)oneofs->items[j])->options, PROTO_ONEOF_OPTIONS);
    for (uint32_t j = 0; j < ranges->count; j++)
      read_options(reader, &((struct proto_range *)ranges->items[j])->options, PROTO_RANGE_OPTIONS);
    read_enums(reader, &message->enums);
    read_messages(reader, &message->messages);
  }
}

static void read_services(struct reader *reader, const struct proto_list *services) {
  for (uint32_t i = 0; i < services->count; i++) {
    struct proto_service *service = services->items[i];
    read_options(reader, &service->options, PROTO_SERVICE_OPTIONS);
    for (uint32_t j = 0; j < service->methods.count; j++)
      read_options(reader, &((struct proto_method *)service->methods.items[j])->options,
                   PROTO_METHOD_OPTIONS);
  }
}

/* Decoding needs the defaults of imported messages. */
static void read_imported_defaults(struct reader *reader) {
  const struct name_index *types = &reader->schema->types;
  for (size_t i = 0; i < types->count; i++) {
    const struct proto_type *type = container_of(types->names[i], struct proto_type, full_name);
    if (type->is_enum || type->file == reader->schema->file) continue;
    const struct proto_list *fields = &proto_message_of(type)->fields;
    for (uint32_t j = 0; j < fields->count; j++) read_field_words(reader, fields->items[j]);
  }
}

void proto_read_options(struct proto_schema *schema) {
  struct reader reader = {.schema = schema, .arena = &schema->base.arena};
  struct proto_file *file = schema->file;
  read_options(&reader, &file->options, PROTO_FILE_OPTIONS);
  read_messages(&reader, &file->messages);
  read_enums(&reader, &file->enums);
  read_services(&reader, &file->services);
  read_fields(&reader, &file->extensions);
  read_imported_defaults(&reader);
}
