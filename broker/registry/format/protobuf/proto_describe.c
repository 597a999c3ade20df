/* Describes a Protobuf schema for decode_protobuf(). Types refer to each other by their index in
 * "types".
 *
 *   description  {"messages": [the file's top-level messages], "types": [message or enum],
 *                 "by_name": {full name: message}, if the schema uses google.protobuf.Any}
 *   enum         {number: name}
 *   message      {"header": {"count" of fields, "oneofs", "weight", "defaults": {name: value},
 *                            "well_known"},
 *                 "nested": [messages], "names": [name by slot], "fields": {number: field}}
 *   field        {"slot", "kind", "wire", "type", "oneof", "repeated", "map", "closed"}
 */
#include <math.h>
#include <stdlib.h>

#include "base/text_json.h"
#include "registry/format/conversion.h"
#include "registry/format/protobuf/proto_option.h"
#include "registry/format/protobuf/proto_scan.h"
#include "registry/format/type_queue.h"

struct describer {
  const struct proto_schema *schema;
  struct buffer *out;
  struct type_queue queue;
  const struct proto_field **extensions; /* sorted by extendee, then by number */
  bool has_any;
};

/* Messages with a JSON form of their own. A schema may define these names differently, so the
 * fields must match too. */
static const struct {
  const char *name, *form, *fields;
} well_known_types[] = {
    {"google.protobuf.Any", "any", "string type_url;bytes value;"},
    {"google.protobuf.Timestamp", "timestamp", "int64 seconds;int32 nanos;"},
    {"google.protobuf.Duration", "duration", "int64 seconds;int32 nanos;"},
    {"google.protobuf.FieldMask", "field_mask", "repeated string paths;"},
    {"google.protobuf.Struct", "wrapper", "repeated message fields;"},
    {"google.protobuf.ListValue", "wrapper", "repeated message values;"},
    {"google.protobuf.Value", "wrapper",
     "enum null_value;double number_value;string string_value;bool bool_value;"
     "message struct_value;message list_value;"},
    {"google.protobuf.DoubleValue", "wrapper", "double value;"},
    {"google.protobuf.FloatValue", "wrapper", "float value;"},
    {"google.protobuf.Int64Value", "wrapper", "int64 value;"},
    {"google.protobuf.UInt64Value", "wrapper", "uint64 value;"},
    {"google.protobuf.Int32Value", "wrapper", "int32 value;"},
    {"google.protobuf.UInt32Value", "wrapper", "uint32 value;"},
    {"google.protobuf.BoolValue", "wrapper", "bool value;"},
    {"google.protobuf.StringValue", "wrapper", "string value;"},
    {"google.protobuf.BytesValue", "wrapper", "bytes value;"},
    {"confluent.type.Decimal", "decimal", "bytes value;uint32 precision;int32 scale;"},
};

/* A group is a message with another wire type. */
static const char *kind_name(const struct proto_field *field) {
  if (!field->type) return proto_kind_names[field->kind];
  return field->type->is_enum ? "enum" : "message";
}

const char *proto_well_known_form(const struct proto_message *message) {
  for (size_t i = 0; i < sizeof well_known_types / sizeof *well_known_types; i++) {
    if (!slice_equals_text(message->base.full_name, well_known_types[i].name)) continue;
    struct buffer fields = {0};
    for (uint32_t j = 0; j < message->fields.count; j++) {
      const struct proto_field *field = message->by_number[j];
      buffer_append_format(&fields, "%s%s %.*s;", field->label == PROTO_REPEATED ? "repeated " : "",
                           kind_name(field), SLICE_PRINT(field->name));
    }
    bool matches = slice_equals_text(buffer_slice(&fields), well_known_types[i].fields);
    buffer_release(&fields);
    return matches ? well_known_types[i].form : NULL;
  }
  return NULL;
}

bool proto_is_map(const struct proto_field *field) {
  if (field->label != PROTO_REPEATED || field->kind != PROTO_MESSAGE) return false;
  const struct proto_message *entry = proto_message_of(field->type);
  if (!entry->is_map_entry || entry->fields.count != 2) return false;
  /* A serialized descriptor can mark any message as an entry. */
  const struct proto_field *key = entry->by_number[0], *value = entry->by_number[1];
  return key->label != PROTO_REPEATED && value->label != PROTO_REPEATED && !key->type &&
         key->kind != PROTO_BYTES && key->kind != PROTO_FLOAT && key->kind != PROTO_DOUBLE;
}

const struct proto_message *proto_find_url(const struct proto_schema *schema, struct slice url) {
  const uint8_t *slash = url.length ? memrchr(url.data, '/', url.length) : NULL;
  if (slash) url = slice_of(slash + 1, (size_t)(url.data + url.length - slash - 1));
  const struct proto_type *type = name_index_find(&schema->types, url);
  return type && !type->is_enum ? proto_message_of(type) : NULL;
}

/* ------------------------------------------------------------------ default values */

void proto_write_enum_value(struct buffer *out, const struct proto_type *type, struct slice name) {
  if (slice_equals_text(type->full_name, "google.protobuf.NullValue"))
    buffer_append_text(out, "null");
  else
    text_append_json_string(out, name);
}

/* jsonb cannot store NUL, which becomes U+FFFD as in decoded strings. */
static void write_string_default(struct buffer *out, struct slice value) {
  struct buffer text = {0};
  for (size_t i = 0; i < value.length; i++) {
    if (value.data[i])
      buffer_append_u8(&text, value.data[i]);
    else
      buffer_append_text(&text, "\xef\xbf\xbd");
  }
  text_append_json_string(out, buffer_slice(&text));
  buffer_release(&text);
}

static void write_bytes_default(struct buffer *out, struct arena *arena, struct slice escaped) {
  const char *quoted = arena_format(arena, "\"%.*s\"", SLICE_PRINT(escaped));
  struct proto_scanner scanner = proto_scan(slice_text(quoted), NULL);
  struct slice bytes = {0};
  (void)proto_take_text(&scanner, arena, &bytes);
  scalar_write_bytes(out, bytes);
}

static void write_real_default(struct buffer *out, const char *written) {
  double value = strtod(written, NULL);
  if (isnan(value))
    buffer_append_text(out, "\"NaN\"");
  else if (isinf(value))
    buffer_append_text(out, value < 0 ? "\"-Infinity\"" : "\"Infinity\"");
  else
    buffer_append_text(out, written);
}

void proto_write_default(struct buffer *out, const struct proto_field *field) {
  struct arena arena = {0};
  bool is_declared = field->default_value.length > 0;
  struct slice value = is_declared ? field->default_value : slice_text("");
  if (field->label == PROTO_REPEATED) {
    buffer_append_text(out, proto_is_map(field) ? "{}" : "[]");
  } else if (field->kind == PROTO_ENUM) {
    const struct proto_value *first = proto_enum_of(field->type)->values.items[0];
    proto_write_enum_value(out, field->type, is_declared ? value : first->name);
  } else if (field->kind == PROTO_STRING) {
    write_string_default(out, value);
  } else if (field->kind == PROTO_BYTES) {
    write_bytes_default(out, &arena, value);
  } else if (!is_declared) {
    buffer_append_text(out, field->kind == PROTO_BOOL ? "false" : "0");
  } else if (field->kind == PROTO_FLOAT || field->kind == PROTO_DOUBLE) {
    write_real_default(out, arena_copy_text(&arena, value));
  } else {
    buffer_append_slice(out, value);
  }
  arena_release(&arena);
}

/* ------------------------------------------------------------------ types */

/* Separates the members of an object or array. */
static void write_comma(struct buffer *out) {
  uint8_t last = out->data[out->length - 1];
  if (last != '{' && last != '[') buffer_append_u8(out, ',');
}

static void write_type_index(struct describer *describer, const void *type) {
  buffer_append_format(describer->out, "%zu", type_queue_add(&describer->queue, type, 1));
}

static void write_messages(struct describer *describer, const struct proto_list *messages) {
  buffer_append_u8(describer->out, '[');
  for (uint32_t i = 0; i < messages->count; i++) {
    write_comma(describer->out);
    write_type_index(describer, messages->items[i]);
  }
  buffer_append_u8(describer->out, ']');
}

/* Written in reverse, so that the first alias of a number is the one that jsonb keeps. */
static void write_enum(struct buffer *out, const struct proto_enum *type) {
  buffer_append_u8(out, '{');
  for (uint32_t i = type->values.count; i-- > 0;) {
    const struct proto_value *value = type->values.items[i];
    write_comma(out);
    buffer_append_format(out, "\"%d\":", value->number);
    proto_write_enum_value(out, &type->base, value->name);
  }
  buffer_append_u8(out, '}');
}

static int compare_extensions(const void *a, const void *b) {
  const struct proto_field *const *left = a, *const *right = b;
  uintptr_t left_type = (uintptr_t)(*left)->extended, right_type = (uintptr_t)(*right)->extended;
  return left_type == right_type ? proto_compare_numbers(a, b) : left_type < right_type ? -1 : 1;
}

/* Lists the message's extensions and then its fields, which thus win if a number is used twice. */
static struct proto_list list_fields(struct describer *describer,
                                     const struct proto_message *message) {
  struct proto_list fields = {0};
  uint32_t count = describer->schema->extensions.count, low = 0, high = count;
  while (low < high) {
    uint32_t middle = low + (high - low) / 2;
    if ((uintptr_t)describer->extensions[middle]->extended < (uintptr_t)message)
      low = middle + 1;
    else
      high = middle;
  }
  for (; low < count && describer->extensions[low]->extended == &message->base; low++)
    proto_append(&fields, &describer->queue.arena, (void *)describer->extensions[low]);
  for (uint32_t i = 0; i < message->fields.count; i++)
    proto_append(&fields, &describer->queue.arena, message->by_number[i]);
  return fields;
}

static void write_name(struct buffer *out, const struct proto_message *message,
                       const struct proto_field *field) {
  write_comma(out);
  if (field->extended)
    buffer_append_format(out, "\"[%.*s]\"", SLICE_PRINT(field->full_name));
  else if (message->is_map_entry)
    buffer_append_text(out, field->number == 1 ? "\"key\"" : "\"value\"");
  else
    text_append_json_string(out, field->name);
}

static void write_field(struct describer *describer, const struct proto_message *message,
                        const struct proto_field *field, uint32_t slot) {
  struct buffer *out = describer->out;
  write_comma(out);
  buffer_append_format(out, "\"%d\":{\"slot\":%u,\"kind\":\"%s\",\"wire\":%d", field->number, slot,
                       kind_name(field),
                       field->kind == PROTO_GROUP ? 3 : (int)proto_wire_of(field->kind));
  if (field->type) {
    buffer_append_text(out, ",\"type\":");
    write_type_index(describer, field->type);
  }
  if (field->oneof) buffer_append_format(out, ",\"oneof\":%d", field->oneof);
  if (field->label == PROTO_REPEATED) buffer_append_text(out, ",\"repeated\":true");
  if (proto_is_map(field)) buffer_append_text(out, ",\"map\":true");
  if (field->kind == PROTO_ENUM && !field->type->file->syntax.length && !message->is_map_entry)
    buffer_append_text(out, ",\"closed\":true");
  buffer_append_u8(out, '}');
}

static void write_header(struct describer *describer, const struct proto_message *message,
                         uint32_t field_count) {
  struct buffer *out = describer->out;
  const char *form = proto_well_known_form(message);
  buffer_append_format(out, "{\"count\":%u,\"oneofs\":%u", field_count, message->oneofs.count);
  /* The cost against the decoder's limit on values, where an array or object counts as four. */
  uint32_t weight = 4 + field_count;
  for (uint32_t i = 0; i < message->fields.count; i++)
    if (message->by_number[i]->label == PROTO_REPEATED) weight += 3;
  buffer_append_format(out, ",\"weight\":%u", weight);
  if (form) buffer_append_format(out, ",\"well_known\":\"%s\"", form);
  describer->has_any |= form && strcmp(form, "any") == 0;
  buffer_append_text(out, ",\"defaults\":{");
  for (uint32_t i = 0; i < message->fields.count; i++) {
    const struct proto_field *field = message->by_number[i];
    if (field->oneof || (proto_is_message(field) && field->label != PROTO_REPEATED)) continue;
    write_name(out, message, field);
    buffer_append_u8(out, ':');
    proto_write_default(out, field);
  }
  buffer_append_text(out, "}}");
}

static void write_message(struct describer *describer, const struct proto_message *message) {
  struct buffer *out = describer->out;
  const struct proto_list fields = list_fields(describer, message);
  buffer_append_text(out, "{\"header\":");
  write_header(describer, message, fields.count);
  if (message->base.file == describer->schema->file) {
    buffer_append_text(out, ",\"nested\":");
    write_messages(describer, &message->messages);
  }
  buffer_append_text(out, ",\"names\":[");
  for (uint32_t i = 0; i < fields.count; i++) write_name(out, message, fields.items[i]);
  buffer_append_text(out, "],\"fields\":{");
  for (uint32_t i = 0; i < fields.count; i++) write_field(describer, message, fields.items[i], i);
  buffer_append_text(out, "}}");
}

/* Writes the types after `last`, or all if it is NULL, including those that they add to the queue.
 * Returns the last one written. */
static const struct queued_type *write_types(struct describer *describer,
                                             const struct queued_type *last) {
  const struct queued_type *entry = last ? last->hh.next : describer->queue.first;
  for (; entry; last = entry, entry = entry->hh.next) {
    write_comma(describer->out);
    if (((const struct proto_type *)entry->type)->is_enum)
      write_enum(describer->out, entry->type);
    else
      write_message(describer, entry->type);
  }
  return last;
}

/* An Any may contain any message of the schema or its imports. descriptor.proto is left out,
 * because it is large and every schema imports it implicitly. */
static void write_names_for_any(struct describer *describer, struct buffer *out) {
  const struct name_index *types = &describer->schema->types;
  for (size_t i = 0; i < types->count; i++) {
    const struct proto_type *type = container_of(types->names[i], struct proto_type, full_name);
    if (type->is_enum || slice_equals_text(type->file->path, "google/protobuf/descriptor.proto"))
      continue;
    write_comma(out);
    text_append_json_string(out, type->full_name);
    buffer_append_format(out, ":%zu", type_queue_add(&describer->queue, type, 1));
  }
}

void proto_write_description(const struct schema *schema, struct buffer *out) {
  struct describer describer = {.schema = proto_schema_of(schema), .out = out};
  const struct proto_list *extensions = &describer.schema->extensions;
  if (extensions->count) {
    size_t size = array_bytes(extensions->count, sizeof(void *));
    describer.extensions = arena_try_allocate(&describer.queue.arena, size);
    memcpy(describer.extensions, extensions->items, size);
    qsort(describer.extensions, extensions->count, sizeof(void *), compare_extensions);
  }
  buffer_append_text(out, "{\"messages\":");
  write_messages(&describer, &describer.schema->file->messages);
  buffer_append_text(out, ",\"types\":[");
  const struct queued_type *last = write_types(&describer, NULL);

  struct buffer by_name = {.limit = out->limit};
  buffer_append_u8(&by_name, '{');
  if (describer.has_any) write_names_for_any(&describer, &by_name);
  write_types(&describer, last);
  buffer_append_text(out, "],\"by_name\":");
  buffer_append_slice(out, buffer_slice(&by_name));
  buffer_append_text(out, "}}");
  buffer_release(&by_name);
  type_queue_release(&describer.queue);
}
