/* Converts Avro's binary encoding (Avro 1.12, "Binary Encoding") to JSON. */
#include <inttypes.h>

#include "registry/format/avro/avro.h"
#include "registry/format/varint.h"

/* NOLINTBEGIN(misc-no-recursion): bounded by CONVERSION_MAX_DEPTH */

static bool decode_value(struct conversion *conversion, const struct avro_type *type,
                         struct cursor *data);

static bool is_intact(struct conversion *conversion, const struct cursor *data) {
  return !data->failed || conversion_fail(conversion, "unexpected end of data");
}

static bool take_long(struct conversion *conversion, struct cursor *data, int64_t *value) {
  *value = zigzag_decode(varint_take(data));
  return is_intact(conversion, data);
}

/* Reads a number from 0 to `limit`, exclusive. */
static bool take_below(struct conversion *conversion, struct cursor *data, const char *what,
                       size_t limit, size_t *number) {
  int64_t value;
  if (!take_long(conversion, data, &value)) return false;
  *number = (size_t)value;
  return *number < limit || conversion_fail(conversion, "invalid %s %" PRId64, what, value);
}

static bool take_bytes(struct conversion *conversion, struct cursor *data, struct slice *bytes) {
  size_t length;
  if (!take_below(conversion, data, "length", INT32_MAX, &length)) return false;
  *bytes = cursor_take(data, length);
  return is_intact(conversion, data);
}

static struct instant instant_of(int64_t value, const struct avro_logical *logical) {
  if (logical->form == TIME_DATE) return (struct instant){.seconds = value * 86400};
  int64_t per_second = 1000000000 / logical->unit, rest = value % per_second;
  return (struct instant){.seconds = value / per_second - (rest < 0),
                          .nanos = (rest < 0 ? rest + per_second : rest) * logical->unit};
}

static bool decode_integer(struct conversion *conversion, const struct avro_type *type,
                           struct cursor *data) {
  const struct avro_logical logical = avro_logical_of(type);
  int64_t value;
  if (!take_long(conversion, data, &value)) return false;
  if (type->kind == AVRO_INT && (value < INT32_MIN || value > INT32_MAX))
    return conversion_fail(conversion, "%" PRId64 " is out of range for an int", value);
  if (logical.meaning != AVRO_TIME ||
      !scalar_write_time(&conversion->out, instant_of(value, &logical), logical.form))
    buffer_append_format(&conversion->out, "%" PRId64, value);
  return true;
}

static void write_bytes(struct buffer *out, const struct avro_type *type, struct slice bytes) {
  const struct avro_logical logical = avro_logical_of(type);
  if (logical.meaning == AVRO_UUID) {
    buffer_append_u8(out, '"');
    scalar_write_uuid(out, bytes.data);
    buffer_append_u8(out, '"');
  } else if (logical.meaning == AVRO_DURATION) {
    struct cursor parts = cursor_over(bytes);
    for (int i = 0; i < 3; i++)
      buffer_append_format(out, "%c\"%s\":%" PRIu64, i ? ',' : '{', avro_duration_parts[i],
                           little_endian_take(&parts, 4));
    buffer_append_u8(out, '}');
  } else if (logical.meaning != AVRO_DECIMAL || !scalar_write_decimal(out, bytes, logical.scale)) {
    scalar_write_bytes(out, bytes);
  }
}

static bool decode_bytes(struct conversion *conversion, const struct avro_type *type,
                         struct cursor *data) {
  struct slice bytes = {0};
  if (type->kind == AVRO_FIXED) bytes = cursor_take(data, (size_t)type->size);
  if (type->kind == AVRO_FIXED ? !is_intact(conversion, data)
                               : !take_bytes(conversion, data, &bytes))
    return false;
  write_bytes(&conversion->out, type, bytes);
  return true;
}

static bool decode_member(struct conversion *conversion, struct slice name,
                          const struct avro_type *type, struct cursor *data) {
  if (!scalar_write_string(conversion, name)) return false;
  buffer_append_u8(&conversion->out, ':');
  size_t mark = conversion_push_name(conversion, name);
  bool is_done = decode_value(conversion, type, data);
  buffer_cut(&conversion->path, mark);
  return is_done;
}

static bool decode_item(struct conversion *conversion, const struct avro_type *type,
                        struct cursor *data) {
  struct slice key;
  conversion_separate(conversion);
  if (type->kind == AVRO_ARRAY) return decode_value(conversion, type->items, data);
  return take_bytes(conversion, data, &key) && decode_member(conversion, key, type->items, data);
}

/* Arrays and maps consist of blocks. A negative count is followed by the block's size. */
static bool decode_blocks(struct conversion *conversion, const struct avro_type *type,
                          struct cursor *data) {
  int64_t count, size = 0;
  while (take_long(conversion, data, &count)) {
    if (count == 0) return true;
    if (count < 0 && !take_long(conversion, data, &size)) return false;
    const uint8_t *start = data->position;
    for (uint64_t left = count < 0 ? -(uint64_t)count : (uint64_t)count; left > 0; left--)
      if (!decode_item(conversion, type, data)) return false;
    if (count < 0 && data->position - start != size)
      return conversion_fail(conversion, "invalid block size %" PRId64, size);
  }
  return false;
}

static bool decode_fields(struct conversion *conversion, const struct avro_type *type,
                          struct cursor *data) {
  for (size_t i = 0; i < type->field_count; i++) {
    conversion_separate(conversion);
    if (!decode_member(conversion, type->fields[i].name, type->fields[i].type, data)) return false;
  }
  return true;
}

static bool decode_container(struct conversion *conversion, const struct avro_type *type,
                             struct cursor *data) {
  buffer_append_u8(&conversion->out, type->kind == AVRO_ARRAY ? '[' : '{');
  conversion->depth++;
  bool is_done =
      (type->kind == AVRO_RECORD ? decode_fields : decode_blocks)(conversion, type, data);
  conversion->depth--;
  buffer_append_u8(&conversion->out, type->kind == AVRO_ARRAY ? ']' : '}');
  return is_done;
}

static bool decode_value(struct conversion *conversion, const struct avro_type *type,
                         struct cursor *data) {
  struct slice text;
  size_t number;
  if (!conversion_step(conversion, 2)) return false;
  switch (type->kind) {
    case AVRO_NULL:
      buffer_append_text(&conversion->out, "null");
      return true;
    case AVRO_BOOLEAN:
      number = cursor_u8(data);
      buffer_append_text(&conversion->out, number ? "true" : "false");
      return number <= 1 ? is_intact(conversion, data)
                         : conversion_fail(conversion, "invalid boolean %zu", number);
    case AVRO_INT:
    case AVRO_LONG:
      return decode_integer(conversion, type, data);
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
      number = type->kind == AVRO_FLOAT ? 4 : 8;
      scalar_write_real(&conversion->out, little_endian_take(data, number), number);
      return is_intact(conversion, data) && conversion_step(conversion, REAL_STEPS);
    case AVRO_BYTES:
    case AVRO_FIXED:
      return decode_bytes(conversion, type, data);
    case AVRO_STRING:
      return take_bytes(conversion, data, &text) && scalar_write_string(conversion, text);
    case AVRO_ENUM:
      return take_below(conversion, data, "enum index", type->symbol_count, &number) &&
             scalar_write_string(conversion, type->symbols[number]);
    case AVRO_UNION:
      return take_below(conversion, data, "union index", type->branch_count, &number) &&
             decode_value(conversion, type->branches[number], data);
    default:
      return decode_container(conversion, type, data);
  }
}

/* NOLINTEND(misc-no-recursion) */

bool avro_decode(struct conversion *conversion, const struct payload *payload) {
  const struct avro_type *top = avro_schema_of(conversion->schema)->top;
  if (top->kind == AVRO_BYTES) { /* Confluent's serializers write no length at the top level */
    write_bytes(&conversion->out, top, payload->data);
    return true;
  }
  struct cursor data = cursor_over(payload->data);
  if (!decode_value(conversion, top, &data)) return false;
  struct slice rest = cursor_take(&data, cursor_remaining(&data));
  return (!data.failed && conversion_trim_padding(rest).length == 0) ||
         conversion_fail(conversion, "%zu bytes follow the value", rest.length);
}
