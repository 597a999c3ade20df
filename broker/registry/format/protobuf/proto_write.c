/* Normalizes a Protobuf schema: one statement per line, fully qualified type names, decimal
 * numbers, and options sorted by number. The normal form also sorts every list whose order has no
 * meaning. The order of messages has one: records name their type by its index. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "registry/format/protobuf/proto_option.h"
#include "registry/format/protobuf/proto_scan.h"

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

struct writer {
  const struct proto_schema *schema;
  struct buffer *out;
  unsigned depth;
  bool sorts;
  struct arena arena; /* for order_of() */
};

struct sorting {
  const struct proto_list *list;
  int (*compare)(const void *item, const void *other);
};

static int compare_indexes(const void *left, const void *right, void *context) {
  const struct sorting *sorting = context;
  uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
  int order = sorting->compare(sorting->list->items[a], sorting->list->items[b]);
  return order ? order : ORDER(a, b);
}

/* Returns the list's indexes in the order in which they are written. The first `fixed` items stay
 * in place, and equal items keep their order. Declarations start with their name, so
 * slice_compare_items() sorts them. */
static const uint32_t *order_of(struct writer *writer, const struct proto_list *list,
                                int (*compare)(const void *, const void *), uint32_t fixed) {
  uint32_t *indexes =
      arena_try_allocate(&writer->arena, array_bytes(list->count + 1, sizeof *indexes));
  for (uint32_t i = 0; i < list->count; i++) indexes[i] = i;
  if (writer->sorts && list->count > fixed)
    qsort_r(indexes + fixed, list->count - fixed, sizeof *indexes, compare_indexes,
            &(struct sorting){list, compare});
  return indexes;
}

static int compare_ranges(const void *a, const void *b) {
  return ORDER(((const struct proto_range *)a)->start, ((const struct proto_range *)b)->start);
}

static int compare_values(const void *a, const void *b) {
  return ORDER(((const struct proto_value *)a)->number, ((const struct proto_value *)b)->number);
}

/* The output is always valid UTF-8. For `bytes`, all non-ASCII bytes are escaped, as in
 * descriptors. */
static void write_quoted(struct buffer *out, struct slice text, bool is_bytes) {
  static const char letters[] = "\nn\tt\rr\"\"\\\\";
  buffer_append_u8(out, '"');
  while (text.length) {
    uint8_t byte = *text.data;
    size_t length = text_utf8_length(text);
    const char *letter = letters;
    while (*letter && byte != (uint8_t)*letter) letter += 2;
    if (*letter)
      buffer_append_format(out, "\\%c", letter[1]);
    else if (length == 0 || byte < 0x20 || byte == 0x7F || (is_bytes && length > 1))
      buffer_append_format(out, "\\%03o", byte), length = 1;
    else
      buffer_append(out, text.data, length);
    text = slice_of(text.data + length, text.length - length);
  }
  buffer_append_u8(out, '"');
}

/* Uses the fewest digits that round-trip. */
static void write_real(struct buffer *out, double value, bool is_single) {
  char text[40];
  int digits = is_single ? 6 : 15, max = is_single ? 9 : 17;
  do {
    snprintf(text, sizeof text, "%.*g", digits, value);
  } while (++digits <= max &&
           (is_single ? (double)strtof(text, NULL) != value : strtod(text, NULL) != value));
  buffer_append_text(out, isnan(value) ? "nan" : text);
}

static void write_fixed(struct buffer *out, int32_t kind, uint64_t bits) {
  uint32_t single_bits = (uint32_t)bits;
  float single;
  double real;
  memcpy(&single, &single_bits, sizeof single);
  memcpy(&real, &bits, sizeof real);
  if (kind == PROTO_FLOAT || kind == PROTO_DOUBLE)
    write_real(out, kind == PROTO_FLOAT ? (double)single : real, kind == PROTO_FLOAT);
  else if (kind == PROTO_SFIXED32)
    buffer_append_format(out, "%" PRId32, (int32_t)single_bits);
  else if (kind == PROTO_SFIXED64)
    buffer_append_format(out, "%" PRId64, (int64_t)bits);
  else
    buffer_append_format(out, "%" PRIu64, bits);
}

static void write_enum_value(struct buffer *out, const struct proto_field *field, int32_t number) {
  const struct proto_list *values = &proto_enum_of(field->type)->values;
  for (uint32_t i = 0; i < values->count; i++) {
    const struct proto_value *value = values->items[i];
    if (value->number != number) continue;
    buffer_append_slice(out, value->name);
    return;
  }
  buffer_append_format(out, "%" PRId32, number);
}

static void write_members(const struct proto_schema *schema, struct buffer *out,
                          const struct proto_message *message, struct slice bytes) {
  struct cursor cursor = cursor_over(bytes);
  struct proto_entry entry;
  const char *before = "{";
  while (proto_take_entry(&cursor, &entry)) {
    const struct proto_field *field = proto_find_number(schema, message, entry.number);
    if (!field || entry.wire != proto_wire_of(field->kind)) continue;
    buffer_append_text(out, before);
    buffer_append_format(
        out, field->extendee.length ? "[%.*s]: " : "%.*s: ", SLICE_PRINT(field->full_name));
    proto_write_value(schema, out, field, &entry);
    before = ", ";
  }
  buffer_append_text(out, *before == '{' ? "{}" : "}");
}

void proto_write_value(const struct proto_schema *schema, struct buffer *out,
                       const struct proto_field *field, const struct proto_entry *entry) {
  uint64_t value = entry->value;
  switch (field->kind) {
    case PROTO_MESSAGE:
    case PROTO_GROUP:
      write_members(schema, out, proto_message_of(field->type), entry->bytes);
      break;
    case PROTO_STRING:
    case PROTO_BYTES:
      write_quoted(out, entry->bytes, field->kind == PROTO_BYTES);
      break;
    case PROTO_ENUM:
      write_enum_value(out, field, (int32_t)value);
      break;
    case PROTO_BOOL:
      buffer_append_text(out, value ? "true" : "false");
      break;
    case PROTO_INT32:
    case PROTO_INT64:
      buffer_append_format(out, "%" PRId64, (int64_t)value);
      break;
    case PROTO_SINT32:
    case PROTO_SINT64:
      buffer_append_format(out, "%" PRId64, (int64_t)(value >> 1 ^ -(value & 1)));
      break;
    default:
      write_fixed(out, field->kind, value);
  }
}

static void begin_line(struct writer *writer) {
  buffer_append_format(writer->out, "%*s", (int)writer->depth * 2, "");
}

/* Writes an uninterpreted option without its comments. */
static void write_unknown(struct buffer *out, const struct proto_option *option) {
  struct proto_scanner scan = proto_scan(option->value, NULL);
  buffer_append_format(out, "%.*s =", SLICE_PRINT(option->name));
  for (; scan.token != PROTO_TOKEN_END; proto_next(&scan))
    buffer_append_format(out, " %.*s", SLICE_PRINT(scan.written));
}

/* Starts an option, either as a statement or as the next item of `[a = 1, b = 2]`. */
static void begin_option(struct writer *writer, bool is_line, bool *has_some) {
  if (is_line) begin_line(writer);
  buffer_append_text(writer->out, is_line ? "option " : *has_some ? ", " : " [");
  *has_some = true;
}

static void write_options(struct writer *writer, const struct proto_options *options,
                          const char *type, bool is_line, bool has_some) {
  const struct proto_message *message = proto_options_type(writer->schema, type);
  struct cursor cursor = cursor_over(options->bytes);
  struct proto_entry entry;
  while (message && proto_take_entry(&cursor, &entry)) {
    const struct proto_field *field = proto_find_number(writer->schema, message, entry.number);
    if (!field || entry.wire != proto_wire_of(field->kind)) continue;
    begin_option(writer, is_line, &has_some);
    buffer_append_format(writer->out, field->extendee.length ? "(%.*s) = " : "%.*s = ",
                         SLICE_PRINT(field->full_name));
    proto_write_value(writer->schema, writer->out, field, &entry);
    if (is_line) buffer_append_text(writer->out, ";\n");
  }
  for (uint32_t i = 0; i < options->unknown.count; i++) {
    begin_option(writer, is_line, &has_some);
    write_unknown(writer->out, options->unknown.items[i]);
    if (is_line) buffer_append_text(writer->out, ";\n");
  }
  if (!is_line && has_some) buffer_append_u8(writer->out, ']');
}

static void write_field_options(struct writer *writer, const struct proto_field *field) {
  bool has_some = false;
  if (field->default_value.data) {
    begin_option(writer, false, &has_some);
    buffer_append_text(writer->out, "default = ");
    if (field->kind == PROTO_STRING)
      write_quoted(writer->out, field->default_value, false);
    else
      buffer_append_format(writer->out, field->kind == PROTO_BYTES ? "\"%.*s\"" : "%.*s",
                           SLICE_PRINT(field->default_value));
  }
  if (field->json_name.length) {
    begin_option(writer, false, &has_some);
    buffer_append_text(writer->out, "json_name = ");
    write_quoted(writer->out, field->json_name, false);
  }
  write_options(writer, &field->options, PROTO_FIELD_OPTIONS, false, has_some);
}

static void write_message_body(struct writer *writer, const struct proto_message *message);

static void write_type(struct buffer *out, const struct proto_field *field) {
  if (field->type)
    buffer_append_slice(out, field->type_name);
  else
    buffer_append_text(out, proto_kind_names[field->kind]);
}

static void write_label(struct writer *writer, const struct proto_field *field) {
  bool is_proto3 = slice_equals_text(writer->schema->file->syntax, "proto3");
  if (field->label == PROTO_REPEATED)
    buffer_append_text(writer->out, "repeated ");
  else if (field->label == PROTO_REQUIRED)
    buffer_append_text(writer->out, "required ");
  else if (is_proto3 ? field->is_proto3_optional : !field->oneof)
    buffer_append_text(writer->out, "optional ");
}

static void write_field(struct writer *writer, const struct proto_field *field) {
  struct buffer *out = writer->out;
  const struct proto_message *own = field->is_owner ? proto_message_of(field->type) : NULL;
  begin_line(writer);
  if (own && own->is_map_entry) {
    buffer_append_text(out, "map<");
    write_type(out, own->by_number[0]);
    buffer_append_text(out, ", ");
    write_type(out, own->by_number[1]);
    buffer_append_text(out, ">");
  } else {
    write_label(writer, field);
    if (own)
      buffer_append_text(out, "group");
    else
      write_type(out, field);
  }
  buffer_append_format(out, " %.*s = %" PRId32,
                       SLICE_PRINT(own && !own->is_map_entry ? own->base.name : field->name),
                       field->number);
  write_field_options(writer, field);
  if (own && !own->is_map_entry)
    write_message_body(writer, own);
  else
    buffer_append_text(out, ";\n");
}

/* Writes the messages before index `end`. Maps and groups are written with their fields, and
 * interleaving preserves the message order, on which the message indexes in records depend. */
static void write_messages_before(struct writer *writer, const struct proto_list *messages,
                                  uint32_t *next, uint32_t end) {
  for (; *next < end; ++*next) {
    const struct proto_message *message = messages->items[*next];
    if (message->is_owned) continue;
    begin_line(writer);
    buffer_append_format(writer->out, "message %.*s", SLICE_PRINT(message->base.name));
    write_message_body(writer, message);
  }
}

static void begin_block(struct writer *writer) {
  buffer_append_text(writer->out, " {\n");
  writer->depth++;
}

static void end_block(struct writer *writer) {
  writer->depth--;
  begin_line(writer);
  buffer_append_text(writer->out, "}\n");
}

static void write_oneof(struct writer *writer, const struct proto_oneof *oneof) {
  begin_line(writer);
  buffer_append_format(writer->out, "oneof %.*s", SLICE_PRINT(oneof->name));
  begin_block(writer);
  write_options(writer, &oneof->options, PROTO_ONEOF_OPTIONS, true, false);
  for (uint32_t i = 0; i < oneof->fields.count; i++) write_field(writer, oneof->fields.items[i]);
  end_block(writer);
}

/* Whether sorting the fields by number would move a map or group past a nested message, and so
 * change that message's index. */
static bool sorting_moves_messages(const struct proto_message *message) {
  uint32_t next = 0, last_written = 0;
  for (uint32_t i = 0; i < message->fields.count; i++) {
    const struct proto_field *field = message->by_number[i];
    if (!field->is_owner || field->oneof) continue;
    uint32_t index = proto_message_of(field->type)->index;
    if (index < last_written) return true;
    for (; next < index; next++)
      if (!((const struct proto_message *)message->messages.items[next])->is_owned)
        last_written = next;
  }
  return false;
}

/* Sorted by number where possible, with each oneof at its first field. Field order is otherwise
 * insignificant, and not all tools preserve it. */
static void write_fields(struct writer *writer, const struct proto_message *message,
                         uint32_t *next_message) {
  bool keeps_order = sorting_moves_messages(message);
  for (uint32_t i = 0; i < message->fields.count; i++) {
    const struct proto_field *field =
        keeps_order ? message->fields.items[i] : message->by_number[i];
    const struct proto_oneof *oneof =
        field->oneof && !field->is_proto3_optional ? message->oneofs.items[field->oneof - 1] : NULL;
    if (field->is_owner)
      write_messages_before(writer, &message->messages, next_message,
                            proto_message_of(field->type)->index);
    if (!oneof)
      write_field(writer, field);
    else if (oneof->fields.items[0] == field)
      write_oneof(writer, oneof);
  }
}

/* `end` is exclusive in messages and inclusive in enums. */
static void write_range(struct writer *writer, const char *word, const struct proto_range *range,
                        bool is_enum) {
  int64_t last = (int64_t)range->end - !is_enum; /* a descriptor may have any number */
  int32_t largest = is_enum ? INT32_MAX : PROTO_MAX_FIELD_NUMBER;
  begin_line(writer);
  buffer_append_format(writer->out, "%s %" PRId32, word, range->start);
  if (last == largest)
    buffer_append_text(writer->out, " to max");
  else if (last != range->start)
    buffer_append_format(writer->out, " to %" PRId64, last);
  if (!is_enum) write_options(writer, &range->options, PROTO_RANGE_OPTIONS, false, false);
  buffer_append_text(writer->out, ";\n");
}

static void write_reserved(struct writer *writer, const struct proto_list *ranges,
                           const struct proto_list *names, bool is_enum) {
  const uint32_t *order = order_of(writer, ranges, compare_ranges, 0);
  for (uint32_t i = 0; i < ranges->count;) {
    struct proto_range merged = *(const struct proto_range *)ranges->items[order[i++]];
    for (; writer->sorts && i < ranges->count; i++) {
      const struct proto_range *next = ranges->items[order[i]];
      if (next->start > (int64_t)merged.end + is_enum) break;
      if (next->end > merged.end) merged.end = next->end;
    }
    write_range(writer, "reserved", &merged, is_enum);
  }
  order = order_of(writer, names, slice_compare_items, 0);
  for (uint32_t i = 0; i < names->count; i++) {
    begin_line(writer);
    buffer_append_text(writer->out, "reserved ");
    write_quoted(writer->out, *(const struct slice *)names->items[order[i]], false);
    buffer_append_text(writer->out, ";\n");
  }
}

/* The first value stays first, because it is the default. Among aliases, the first is the name that
 * JSON shows. */
static void write_enums(struct writer *writer, const struct proto_list *enums) {
  const uint32_t *order = order_of(writer, enums, slice_compare_items, 0);
  for (uint32_t i = 0; i < enums->count; i++) {
    const struct proto_enum *type = enums->items[order[i]];
    const uint32_t *values = order_of(writer, &type->values, compare_values, 1);
    begin_line(writer);
    buffer_append_format(writer->out, "enum %.*s", SLICE_PRINT(type->base.name));
    begin_block(writer);
    write_options(writer, &type->options, PROTO_ENUM_OPTIONS, true, false);
    write_reserved(writer, &type->reserved_ranges, &type->reserved_names, true);
    for (uint32_t j = 0; j < type->values.count; j++) {
      const struct proto_value *value = type->values.items[values[j]];
      begin_line(writer);
      buffer_append_format(writer->out, "%.*s = %" PRId32, SLICE_PRINT(value->name), value->number);
      write_options(writer, &value->options, PROTO_VALUE_OPTIONS, false, false);
      buffer_append_text(writer->out, ";\n");
    }
    end_block(writer);
  }
}

/* Consecutive extensions of the same message share a block. */
static void write_extensions(struct writer *writer, const struct proto_list *extensions) {
  uint32_t fixed = 0; /* a group is also a message, so it keeps its place */
  for (uint32_t i = 0; i < extensions->count; i++)
    if (((const struct proto_field *)extensions->items[i])->is_owner) fixed = i + 1;
  const uint32_t *order = order_of(writer, extensions, slice_compare_items, fixed);
  for (uint32_t i = 0; i < extensions->count;) {
    struct slice extendee = ((const struct proto_field *)extensions->items[order[i]])->extendee;
    begin_line(writer);
    buffer_append_format(writer->out, "extend %.*s", SLICE_PRINT(extendee));
    begin_block(writer);
    for (; i < extensions->count; i++) {
      const struct proto_field *field = extensions->items[order[i]];
      if (!slice_equals(field->extendee, extendee)) break;
      write_field(writer, field);
    }
    end_block(writer);
  }
}

static void write_message_body(struct writer *writer, const struct proto_message *message) {
  uint32_t next = 0;
  begin_block(writer);
  write_options(writer, &message->options, PROTO_MESSAGE_OPTIONS, true, false);
  write_reserved(writer, &message->reserved_ranges, &message->reserved_names, false);
  const uint32_t *order = order_of(writer, &message->extension_ranges, compare_ranges, 0);
  for (uint32_t i = 0; i < message->extension_ranges.count; i++)
    write_range(writer, "extensions", message->extension_ranges.items[order[i]], false);
  write_fields(writer, message, &next);
  write_messages_before(writer, &message->messages, &next, message->messages.count);
  write_enums(writer, &message->enums);
  write_extensions(writer, &message->extensions);
  end_block(writer);
}

static void write_method(struct writer *writer, const struct proto_method *method) {
  begin_line(writer);
  buffer_append_format(writer->out, "rpc %.*s(%s%.*s) returns (%s%.*s)", SLICE_PRINT(method->name),
                       method->is_client_streaming ? "stream " : "", SLICE_PRINT(method->input),
                       method->is_server_streaming ? "stream " : "", SLICE_PRINT(method->output));
  if (method->options.bytes.length == 0 && method->options.unknown.count == 0) {
    buffer_append_text(writer->out, ";\n");
    return;
  }
  begin_block(writer);
  write_options(writer, &method->options, PROTO_METHOD_OPTIONS, true, false);
  end_block(writer);
}

static void write_services(struct writer *writer, const struct proto_list *services) {
  const uint32_t *order = order_of(writer, services, slice_compare_items, 0);
  for (uint32_t i = 0; i < services->count; i++) {
    const struct proto_service *service = services->items[order[i]];
    const uint32_t *methods = order_of(writer, &service->methods, slice_compare_items, 0);
    buffer_append_format(writer->out, "service %.*s", SLICE_PRINT(service->name));
    begin_block(writer);
    write_options(writer, &service->options, PROTO_SERVICE_OPTIONS, true, false);
    for (uint32_t j = 0; j < service->methods.count; j++)
      write_method(writer, service->methods.items[methods[j]]);
    end_block(writer);
  }
}

static bool has_index(const struct proto_list *indexes, uint32_t index) {
  for (uint32_t i = 0; i < indexes->count; i++)
    if (*(const int32_t *)indexes->items[i] == (int32_t)index) return true;
  return false;
}

static void write_imports(struct writer *writer, const struct proto_file *file) {
  struct buffer *out = writer->out;
  const uint32_t *order = order_of(writer, &file->imports, slice_compare_items, 0);
  for (uint32_t i = 0; i < file->imports.count; i++) {
    buffer_append_text(out, "import ");
    if (has_index(&file->public_imports, order[i])) buffer_append_text(out, "public ");
    if (has_index(&file->weak_imports, order[i])) buffer_append_text(out, "weak ");
    write_quoted(out, *(const struct slice *)file->imports.items[order[i]], false);
    buffer_append_text(out, ";\n");
  }
}

static void write_file(const struct schema *schema, struct buffer *out, bool sorts) {
  struct writer writer = {.schema = proto_schema_of(schema), .out = out, .sorts = sorts};
  const struct proto_file *file = writer.schema->file;
  uint32_t next = 0;
  buffer_append_text(out, "syntax = ");
  write_quoted(out, file->syntax.length ? file->syntax : slice_text("proto2"), false);
  buffer_append_text(out, ";\n");
  if (file->package.length)
    buffer_append_format(out, "package %.*s;\n", SLICE_PRINT(file->package));
  write_imports(&writer, file);
  write_options(&writer, &file->options, PROTO_FILE_OPTIONS, true, false);
  write_extensions(&writer, &file->extensions);
  write_messages_before(&writer, &file->messages, &next, file->messages.count);
  write_enums(&writer, &file->enums);
  write_services(&writer, &file->services);
  arena_release(&writer.arena);
}

void proto_write_normal(const struct schema *schema, struct buffer *out) {
  write_file(schema, out, true);
}

void proto_write_unsorted(const struct schema *schema, struct buffer *out) {
  write_file(schema, out, false);
}
