/* Converts JSON to Protobuf's wire format. It accepts what proto_decode.c writes, and also the
 * camel-case names and quoted integers of ProtoJSON.
 *
 * Fields are written in the order of their numbers and proto3 defaults are omitted, as generated
 * code does, so that a key has the same bytes and reaches the same partition. */
#include <ctype.h>
#include <stdlib.h>

#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "registry/format/protobuf/proto_option.h"
#include "registry/format/varint.h"

/* NOLINTBEGIN(misc-no-recursion): bounded by CONVERSION_MAX_DEPTH */

/* FieldOptions.packed */
#define OPTION_PACKED 2

struct member {
  const struct proto_field *field;
  struct slice value;
};

static bool encode_message(struct conversion *conversion, const struct proto_message *message,
                           struct slice json);

static const struct proto_schema *schema_of(const struct conversion *conversion) {
  return proto_schema_of(conversion->schema);
}

static void put_tag(struct conversion *conversion, const struct proto_field *field,
                    enum proto_wire wire) {
  buffer_append_varint(&conversion->out, (uint64_t)field->number << 3 | wire);
}

/* Turns the output after `start` into a length-delimited field. */
static void wrap(struct conversion *conversion, const struct proto_field *field, size_t start) {
  struct buffer *out = &conversion->out;
  size_t length = out->length - start;
  uint8_t head[20];
  put_tag(conversion, field, PROTO_LENGTH);
  buffer_append_varint(out, length);
  size_t head_length = out->length - start - length;
  memcpy(head, out->data + start + length, head_length);
  memmove(out->data + start + head_length, out->data + start, length);
  memcpy(out->data + start, head, head_length);
}

/* ------------------------------------------------------------------ scalars */

static bool is_null_value(const struct proto_field *field) {
  return field->type && slice_equals_text(field->type->full_name, "google.protobuf.NullValue");
}

static bool read_enum(struct conversion *conversion, const struct proto_field *field,
                      struct slice json, uint64_t *bits) {
  const struct proto_list *values = &proto_enum_of(field->type)->values;
  *bits = 0;
  if (json_scan_is_null(json) && is_null_value(field)) return true;
  if (json.data[0] != '"') return scalar_read_integer(conversion, json, INT32_MIN, INT32_MAX, bits);
  struct slice name = json_scan_string(json, &conversion->arena);
  for (uint32_t i = 0; i < values->count && conversion_step(conversion, i % 8 == 7); i++) {
    const struct proto_value *value = values->items[i];
    *bits = (uint64_t)value->number;
    if (slice_equals(value->name, name)) return true;
  }
  return conversion_expected(conversion, "a value of the enum", json);
}

static bool read_number(struct conversion *conversion, const struct proto_field *field,
                        struct slice json, uint64_t *bits) {
  int32_t kind = field->kind;
  if (kind == PROTO_ENUM) return read_enum(conversion, field, json, bits);
  if (kind == PROTO_FLOAT || kind == PROTO_DOUBLE)
    return scalar_read_real(conversion, json, kind == PROTO_FLOAT ? 4 : 8, bits);
  if (json.data[0] == '"' && json.length > 2) json = slice_of(json.data + 1, json.length - 2);
  if (kind == PROTO_BOOL) return scalar_read_bool(conversion, json, bits);
  if (kind == PROTO_UINT64 || kind == PROTO_FIXED64)
    return scalar_read_integer(conversion, json, 0, UINT64_MAX, bits);
  if (kind == PROTO_UINT32 || kind == PROTO_FIXED32)
    return scalar_read_integer(conversion, json, 0, UINT32_MAX, bits);
  bool is_wide = kind == PROTO_INT64 || kind == PROTO_SINT64 || kind == PROTO_SFIXED64;
  int64_t maximum = is_wide ? INT64_MAX : INT32_MAX;
  if (!scalar_read_integer(conversion, json, -maximum - 1, (uint64_t)maximum, bits)) return false;
  if (kind == PROTO_SINT32 || kind == PROTO_SINT64) *bits = zigzag_encode((int64_t)*bits);
  return true;
}

/* ------------------------------------------------------------------ fields */

/* Writes one value with its tag. With `omits_zero`, a zero or empty scalar is left out. */
static bool encode_single(struct conversion *conversion, const struct proto_field *field,
                          struct slice json, bool omits_zero) {
  struct buffer *out = &conversion->out;
  size_t start = out->length;
  if (!conversion_step(conversion, 4 + json.length / SCANNED_BYTES_PER_STEP)) return false;
  if (proto_is_message(field)) {
    if (field->kind == PROTO_GROUP) put_tag(conversion, field, PROTO_START_GROUP);
    if (!encode_message(conversion, proto_message_of(field->type), json)) return false;
    if (field->kind == PROTO_GROUP)
      put_tag(conversion, field, PROTO_END_GROUP);
    else
      wrap(conversion, field, start);
  } else if (field->kind == PROTO_STRING || field->kind == PROTO_BYTES) {
    struct slice bytes;
    if (!(field->kind == PROTO_STRING ? scalar_read_string : scalar_read_bytes)(conversion, json,
                                                                                &bytes))
      return false;
    if (bytes.length || !omits_zero) proto_put_bytes(out, (uint32_t)field->number, bytes);
  } else {
    uint64_t bits;
    if (!read_number(conversion, field, json, &bits)) return false;
    if (bits || !omits_zero)
      proto_put_number(out, (uint32_t)field->number, proto_wire_of(field->kind), bits);
  }
  return true;
}

static bool encode_map(struct conversion *conversion, const struct proto_field *field,
                       struct slice json) {
  struct proto_field *const *entry = proto_message_of(field->type)->by_number;
  if (json.data[0] != '{') return conversion_expected(conversion, "an object", json);
  struct json_scan scan = json_scan_open(json);
  struct slice key, value;
  while (json_scan_next_member(&scan, &key, &value)) {
    size_t start = conversion->out.length, mark = conversion_push_name(conversion, key);
    if (!encode_single(conversion, entry[0], key, false) ||
        !encode_single(conversion, entry[1], value, false))
      return false;
    wrap(conversion, field, start);
    buffer_cut(&conversion->path, mark);
  }
  return true;
}

static bool is_packed(const struct proto_field *field, bool is_proto3) {
  struct cursor options = cursor_over(field->options.bytes);
  struct proto_entry option;
  if (!proto_is_packable(field)) return false;
  while (proto_take_entry(&options, &option))
    if (option.number == OPTION_PACKED) return option.value != 0;
  return is_proto3;
}

static bool encode_array(struct conversion *conversion, const struct proto_field *field,
                         struct slice json, bool packs) {
  if (json.data[0] != '[') return conversion_expected(conversion, "an array", json);
  struct json_scan scan = json_scan_open(json);
  size_t start = conversion->out.length;
  for (size_t i = 0; json_scan_next_element(&scan, &json); i++) {
    size_t mark = conversion_push_index(conversion, i);
    uint64_t bits = 0;
    if (!(packs ? read_number(conversion, field, json, &bits)
                : encode_single(conversion, field, json, false)))
      return false;
    if (packs) proto_put_packed(&conversion->out, proto_wire_of(field->kind), bits);
    buffer_cut(&conversion->path, mark);
  }
  if (packs && conversion->out.length > start) wrap(conversion, field, start);
  return true;
}

static bool encode_field(struct conversion *conversion, const struct proto_message *message,
                         const struct proto_field *field, struct slice json) {
  bool is_proto3 = slice_equals_text(message->base.file->syntax, "proto3");
  if (!conversion_step(conversion, 1 + field->options.bytes.length / 8)) return false;
  if (proto_is_map(field)) return encode_map(conversion, field, json);
  if (field->label == PROTO_REPEATED)
    return encode_array(conversion, field, json, is_packed(field, is_proto3));
  return encode_single(conversion, field, json, is_proto3 && !field->oneof && !field->extended);
}

/* ------------------------------------------------------------------ members */

static bool has_json_name(const struct proto_field *field, struct slice name) {
  if (field->json_name.length) return slice_equals(field->json_name, name);
  size_t matched = 0;
  for (size_t i = 0; i < field->name.length; i++) {
    int letter = field->name.data[i];
    if (letter == '_') continue;
    if (i > 0 && field->name.data[i - 1] == '_') letter = toupper(letter);
    if (matched == name.length || name.data[matched++] != letter) return false;
  }
  return matched == name.length;
}

static const struct proto_field *find_field(struct conversion *conversion,
                                            const struct proto_message *message,
                                            struct slice name) {
  const struct proto_field *field = name_index_find(&message->field_index, name);
  if (field) return field;
  if (name.length > 2 && name.data[0] == '[' && name.data[name.length - 1] == ']') {
    field = name_index_find(&schema_of(conversion)->extension_index,
                            slice_of(name.data + 1, name.length - 2));
    return field && field->extended == &message->base ? field : NULL;
  }
  for (uint32_t i = 0; i < message->fields.count && conversion_step(conversion, 1); i++)
    if (has_json_name(message->by_number[i], name)) return message->by_number[i];
  return NULL;
}

/* null means that a field is absent, unless its type can represent it. */
static bool is_absent(const struct proto_field *field, struct slice json) {
  bool is_value = field->type && slice_equals_text(field->type->full_name, "google.protobuf.Value");
  return json_scan_is_null(json) &&
         (field->label == PROTO_REPEATED || !(is_value || is_null_value(field)));
}

/* Appends a struct member for each field that is present. */
static bool list_members(struct conversion *conversion, const struct proto_message *message,
                         struct slice json, bool is_in_any, struct buffer *members) {
  if (json.data[0] != '{') return conversion_expected(conversion, "an object", json);
  struct json_scan scan = json_scan_open(json);
  struct slice name, value;
  while (json_scan_next_member(&scan, &name, &value)) {
    struct slice plain = json_scan_string(name, &conversion->arena);
    if (is_in_any && slice_equals_text(plain, "@type")) continue;
    struct member member = {find_field(conversion, message, plain), value};
    if (member.field == NULL)
      return conversion_fail(conversion, "%.*s has no field %.*s",
                             SLICE_PRINT(message->base.full_name), SLICE_PRINT(name));
    if (!is_absent(member.field, value)) buffer_append(members, &member, sizeof member);
  }
  return true;
}

static int compare_members(const void *a, const void *b) {
  const struct member *left = a, *right = b;
  return (left->field->number > right->field->number) -
         (left->field->number < right->field->number);
}

/* Checks sorted members for duplicates, conflicts in a oneof, and missing required fields. */
static bool check_members(struct conversion *conversion, const struct proto_message *message,
                          const struct member *members, size_t count) {
  const struct proto_field **chosen =
      memory_allocate_zeroed(message->oneofs.count + 1, sizeof(void *));
  bool is_valid = conversion_step(conversion, message->fields.count + message->oneofs.count);
  for (size_t i = 0; is_valid && i < count; i++) {
    const struct proto_field *field = members[i].field;
    int32_t oneof = field->extended ? 0 : field->oneof;
    if (i > 0 && members[i - 1].field == field)
      is_valid = conversion_fail(conversion, "field %.*s is given twice", SLICE_PRINT(field->name));
    else if (oneof && chosen[oneof])
      is_valid = conversion_fail(conversion, "only one of %.*s and %.*s may be set",
                                 SLICE_PRINT(chosen[oneof]->name), SLICE_PRINT(field->name));
    chosen[oneof] = field;
  }
  free(chosen);
  for (uint32_t i = 0; is_valid && i < message->fields.count; i++) {
    const struct member wanted = {.field = message->by_number[i]};
    if (wanted.field->label != PROTO_REQUIRED) continue;
    is_valid = (count && bsearch(&wanted, members, count, sizeof wanted, compare_members)) ||
               conversion_fail(conversion, "the required field %.*s is missing",
                               SLICE_PRINT(wanted.field->name));
  }
  return is_valid;
}

static bool encode_members(struct conversion *conversion, const struct proto_message *message,
                           struct slice json, bool is_in_any) {
  struct buffer list = {0};
  bool is_done = list_members(conversion, message, json, is_in_any, &list);
  struct member *members = (void *)list.data;
  size_t count = list.length / sizeof *members;
  if (count) qsort(members, count, sizeof *members, compare_members);
  is_done = is_done && check_members(conversion, message, members, count);
  for (size_t i = 0; is_done && i < count; i++) {
    size_t mark = conversion_push_name(conversion, members[i].field->name);
    is_done = encode_field(conversion, message, members[i].field, members[i].value);
    buffer_cut(&conversion->path, mark);
  }
  buffer_release(&list);
  return is_done;
}

/* ------------------------------------------------------------------ well-known types */

static void put_integer(struct conversion *conversion, const struct proto_field *field,
                        int64_t value) {
  if (value)
    proto_put_number(&conversion->out, (uint32_t)field->number, PROTO_VARINT, (uint64_t)value);
}

static bool read_duration(struct conversion *conversion, struct slice json, struct instant *time) {
  char text[40] = "", *end = text;
  if (json.length < sizeof text) memcpy(text, json.data, json.length);
  int sign = text[1] == '-' ? -1 : 1;
  const char *at = text + (sign < 0 ? 2 : 1);
  int64_t seconds = isdigit((unsigned char)*at) ? strtoll(at, &end, 10) : 0;
  at = end;
  *time = (struct instant){sign * seconds, sign * scalar_take_fraction(&at)};
  return (*text == '"' && strcmp(at, "s\"") == 0 && seconds <= PROTO_MAX_DURATION) ||
         conversion_expected(conversion, "a duration such as \"1.5s\"", json);
}

/* Writes a type whose JSON form is a string or a number. */
static bool encode_from_scalar(struct conversion *conversion, const struct proto_message *message,
                               const char *form, struct slice json) {
  struct proto_field *const *fields = message->by_number;
  if (strcmp(form, "field_mask") == 0) {
    struct slice paths, path;
    if (!scalar_read_string(conversion, json, &paths)) return false;
    while (text_take_item(&paths, ',', &path))
      proto_put_bytes(&conversion->out, (uint32_t)fields[0]->number, path);
  } else if (strcmp(form, "decimal") == 0) {
    struct decimal decimal;
    if (!scalar_read_decimal(conversion, json, -1, &decimal)) return false;
    proto_put_bytes(&conversion->out, (uint32_t)fields[0]->number, decimal.unscaled);
    put_integer(conversion, fields[1], decimal.precision);
    put_integer(conversion, fields[2], decimal.scale);
  } else {
    struct instant time;
    if (!(strcmp(form, "duration") == 0 ? read_duration(conversion, json, &time)
                                        : scalar_read_time(conversion, json, TIME_INSTANT, &time)))
      return false;
    put_integer(conversion, fields[0], time.seconds);
    put_integer(conversion, fields[1], time.nanos);
  }
  return true;
}

/* A wrapper has one field, except for Value, which has one for each type of JSON. */
static bool encode_wrapper(struct conversion *conversion, const struct proto_message *message,
                           struct slice json) {
  uint8_t first = json.data[0];
  uint32_t position = message->fields.count == 1 || first == 'n' ? 0
                      : first == '"'                             ? 2
                      : first == 't' || first == 'f'             ? 3
                      : first == '{'                             ? 4
                      : first == '['                             ? 5
                                                                 : 1;
  return encode_field(conversion, message, message->by_number[position], json);
}

static bool encode_any(struct conversion *conversion, const struct proto_message *any,
                       struct slice json) {
  struct slice url, value;
  if (!json_scan_find(json, slice_text("@type"), &url))
    return encode_members(conversion, any, json, false);
  if (!encode_single(conversion, any->by_number[0], url, true)) return false;
  const struct proto_message *message =
      proto_find_url(schema_of(conversion), json_scan_string(url, &conversion->arena));
  bool has_members = message && !proto_well_known_form(message);
  if (!has_members && !json_scan_find(json, slice_text("value"), &value))
    return conversion_fail(conversion, "an Any of type %.*s needs \"value\"", SLICE_PRINT(url));
  if (message == NULL) return encode_single(conversion, any->by_number[1], value, true);
  size_t start = conversion->out.length;
  if (!(has_members ? encode_members(conversion, message, json, true)
                    : encode_message(conversion, message, value)))
    return false;
  if (conversion->out.length > start) wrap(conversion, any->by_number[1], start);
  return true;
}

/* ------------------------------------------------------------------ messages */

static bool encode_message(struct conversion *conversion, const struct proto_message *message,
                           struct slice json) {
  const char *form = proto_well_known_form(message);
  bool is_done;
  if (!conversion_step(conversion, 4 + json.length / SCANNED_BYTES_PER_STEP)) return false;
  conversion->depth++;
  if (form && strcmp(form, "wrapper") == 0)
    is_done = encode_wrapper(conversion, message, json);
  else if (form && strcmp(form, "any") == 0)
    is_done = encode_any(conversion, message, json);
  else if (form && json.data[0] != '{')
    is_done = encode_from_scalar(conversion, message, form, json);
  else
    is_done = encode_members(conversion, message, json, false);
  conversion->depth--;
  return is_done;
}

/* Finds the indexes that lead to a message, and returns their count or 0. */
static size_t find_indexes(const struct proto_list *level, const void *wanted, uint32_t *indexes,
                           size_t room) {
  for (uint32_t i = 0; room > 0 && i < level->count; i++) {
    const struct proto_message *message = level->items[i];
    *indexes = i;
    if (message == wanted) return 1;
    size_t below = find_indexes(&message->messages, wanted, indexes + 1, room - 1);
    if (below) return below + 1;
  }
  return 0;
}

/* NOLINTEND(misc-no-recursion) */

bool proto_encode(struct conversion *conversion, struct slice name, struct slice json) {
  const struct proto_schema *schema = schema_of(conversion);
  const struct proto_list *top = &schema->file->messages;
  const void *message = name.length  ? proto_find(&schema->types, schema->file->package, name)
                        : top->count ? top->items[0]
                                     : NULL;
  uint32_t indexes[CONVERSION_MAX_DEPTH];
  size_t count = find_indexes(top, message, indexes, CONVERSION_MAX_DEPTH);
  if (count == 0)
    return conversion_fail(conversion, "the schema defines no message \"%.*s\"", SLICE_PRINT(name));
  if (count == 1 && indexes[0] == 0) count = 0;
  buffer_append_varint(&conversion->out, zigzag_encode((int64_t)count));
  for (size_t i = 0; i < count; i++)
    buffer_append_varint(&conversion->out, zigzag_encode(indexes[i]));
  return encode_message(conversion, message, json);
}
