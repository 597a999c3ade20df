/* Converts JSON to Avro's binary encoding. It accepts what avro_decode.c writes, and also the
 * underlying number of a time and a union value wrapped as {"type": value}. */
#include <ctype.h>
#include <float.h>
#include <stdlib.h>

#include "base/json_scan.h"
#include "base/memory.h"
#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"
#include "registry/format/varint.h"

/* NOLINTBEGIN(misc-no-recursion): bounded by CONVERSION_MAX_DEPTH */

/* A JSON value. In a field's default, logical types do not apply and bytes are not in base64. */
struct input {
  struct slice text;
  bool is_default;
};

static bool encode_value(struct conversion *conversion, const struct avro_type *type,
                         struct input input);

static void put_long(struct conversion *conversion, int64_t value) {
  buffer_append_varint(&conversion->out, zigzag_encode(value));
}

static void put_bytes(struct conversion *conversion, struct slice bytes) {
  put_long(conversion, (int64_t)bytes.length);
  buffer_append_slice(&conversion->out, bytes);
}

/* Writes a value of the type bytes. Confluent's serializers write no length at the top level. */
static void put_bytes_value(struct conversion *conversion, const struct avro_type *type,
                            struct slice bytes) {
  if (type != avro_schema_of(conversion->schema)->top) put_long(conversion, (int64_t)bytes.length);
  buffer_append_slice(&conversion->out, bytes);
}

/* ------------------------------------------------------------------ scalars */

static bool encode_time(struct conversion *conversion, const struct avro_logical *logical,
                        struct slice text) {
  struct instant instant;
  if (!scalar_read_time(conversion, text, logical->form, &instant)) return false;
  if (logical->form == TIME_DATE) {
    put_long(conversion, instant.seconds / 86400);
    return true;
  }
  /* Before 1970, count back from the next second, so that the product cannot overflow alone. */
  int64_t value, per_second = 1000000000 / logical->unit, carry = instant.seconds < 0;
  if (instant.nanos % logical->unit ||
      __builtin_mul_overflow(instant.seconds + carry, per_second, &value) ||
      __builtin_add_overflow(value, instant.nanos / logical->unit - carry * per_second, &value))
    return conversion_fail(conversion, "%.*s does not fit in %s", SLICE_PRINT(text), logical->name);
  put_long(conversion, value);
  return true;
}

static bool encode_integer(struct conversion *conversion, const struct avro_type *type,
                           struct slice text) {
  const struct avro_logical logical = avro_logical_of(type);
  if (logical.meaning == AVRO_TIME && text.data[0] == '"')
    return encode_time(conversion, &logical, text);
  int64_t maximum = type->kind == AVRO_INT ? INT32_MAX : INT64_MAX;
  uint64_t bits;
  if (!scalar_read_integer(conversion, text, -maximum - 1, (uint64_t)maximum, &bits)) return false;
  put_long(conversion, (int64_t)bits);
  return true;
}

static bool encode_decimal(struct conversion *conversion, const struct avro_type *type,
                           const struct avro_logical *logical, struct slice text) {
  struct decimal decimal;
  if (!scalar_read_decimal(conversion, text, logical->scale, &decimal)) return false;
  if (decimal.precision > logical->precision)
    return conversion_fail(conversion, "the number has more than %d digits at scale %d",
                           (int)logical->precision, (int)logical->scale);
  if (type->kind == AVRO_BYTES) {
    put_bytes_value(conversion, type, decimal.unscaled);
    return true;
  }
  if (!conversion_step(conversion, (size_t)type->size)) return false;
  for (size_t i = decimal.unscaled.length; i < (size_t)type->size; i++)
    buffer_append_u8(&conversion->out, decimal.unscaled.data[0] >= 0x80 ? 0xFF : 0);
  buffer_append_slice(&conversion->out, decimal.unscaled);
  return true;
}

static bool encode_uuid(struct conversion *conversion, struct slice text) {
  static const char shape[] = "\"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx\"";
  bool is_valid = text.length == strlen(shape);
  for (size_t i = 0; is_valid && i < text.length; i++)
    is_valid = shape[i] == 'x' ? isxdigit(text.data[i]) : text.data[i] == (uint8_t)shape[i];
  if (!is_valid) return conversion_expected(conversion, "a UUID", text);
  for (size_t i = 0; i < text.length; i++) {
    if (shape[i] != 'x') continue;
    const char pair[] = {(char)text.data[i], (char)text.data[i + 1], '\0'};
    buffer_append_u8(&conversion->out, (uint8_t)strtoul(pair, NULL, 16));
    i++;
  }
  return true;
}

static bool encode_duration(struct conversion *conversion, struct slice text) {
  for (int i = 0; i < 3; i++) {
    struct slice part;
    uint64_t bits;
    if (!json_scan_find(text, slice_text(avro_duration_parts[i]), &part))
      return conversion_expected(conversion, "an object with months, days and milliseconds", text);
    if (!scalar_read_integer(conversion, part, 0, UINT32_MAX, &bits)) return false;
    little_endian_put(&conversion->out, bits, 4);
  }
  return true;
}

/* A default has one character from U+0000 to U+00FF per byte. */
static bool read_default_bytes(struct conversion *conversion, struct slice text,
                               struct slice *bytes) {
  if (!scalar_read_string(conversion, text, &text)) return false;
  uint8_t *out = arena_try_allocate(&conversion->arena, text.length + 1);
  size_t length = 0;
  for (size_t i = 0; i < text.length; i++) {
    uint8_t byte = text.data[i];
    if (byte > 0xC3) return conversion_fail(conversion, "the default is not a string of bytes");
    out[length++] = (uint8_t)(byte < 0x80 ? byte : byte << 6 | (text.data[++i] & 0x3F));
  }
  *bytes = slice_of(out, length);
  return true;
}

static bool encode_bytes(struct conversion *conversion, const struct avro_type *type,
                         struct input input) {
  const struct avro_logical logical = avro_logical_of(type);
  enum avro_meaning meaning = input.is_default ? AVRO_PLAIN : logical.meaning;
  struct slice bytes = {0};
  if (meaning == AVRO_DECIMAL) return encode_decimal(conversion, type, &logical, input.text);
  if (meaning == AVRO_UUID) return encode_uuid(conversion, input.text);
  if (meaning == AVRO_DURATION) return encode_duration(conversion, input.text);
  if (!(input.is_default ? read_default_bytes : scalar_read_bytes)(conversion, input.text, &bytes))
    return false;
  if (type->kind == AVRO_BYTES) {
    put_bytes_value(conversion, type, bytes);
    return true;
  }
  buffer_append_slice(&conversion->out, bytes);
  return bytes.length == (size_t)type->size ||
         conversion_fail(conversion, "expected %zu bytes, but found %zu", (size_t)type->size,
                         bytes.length);
}

static bool encode_enum(struct conversion *conversion, const struct avro_type *type,
                        struct slice text) {
  struct slice name;
  if (!scalar_read_string(conversion, text, &name)) return false;
  const struct slice *symbol = name_index_find(&type->symbol_index, name);
  if (symbol == NULL) return conversion_expected(conversion, "a symbol of the enum", text);
  put_long(conversion, symbol - type->symbols);
  return true;
}

/* ------------------------------------------------------------------ containers */

static bool encode_items(struct conversion *conversion, const struct avro_type *type,
                         struct input input) {
  bool is_map = type->kind == AVRO_MAP, is_done = true;
  if (input.text.data[0] != (is_map ? '{' : '['))
    return conversion_expected(conversion, is_map ? "an object" : "an array", input.text);
  struct json_scan scan = json_scan_open(input.text), counting = scan;
  int64_t count = 0;
  while (json_scan_next_element(&counting, &input.text)) count++;
  if (count) put_long(conversion, is_map ? count / 2 : count);
  for (size_t i = 0; is_done && json_scan_next_element(&scan, &input.text); i++) {
    struct slice key =
        is_map ? json_scan_string(input.text, &conversion->arena) : slice_of(NULL, 0);
    if (is_map && json_scan_next_element(&scan, &input.text)) put_bytes(conversion, key);
    size_t mark =
        is_map ? conversion_push_name(conversion, key) : conversion_push_index(conversion, i);
    is_done = encode_value(conversion, type->items, input);
    buffer_cut(&conversion->path, mark);
  }
  put_long(conversion, 0);
  return is_done;
}

/* `input.text` has NULL data if the field is omitted. */
static bool encode_field(struct conversion *conversion, const struct avro_field *field,
                         struct input input) {
  struct buffer text = {0};
  size_t mark = conversion_push_name(conversion, field->name);
  if (input.text.data == NULL && field->has_default) {
    size_t position;
    json_write_sorted(&text, json_member(field->definition, "default"));
    if (json_scan_is_valid(buffer_slice(&text), &position))
      input = (struct input){buffer_slice(&text), true};
  }
  bool is_done = input.text.data ? encode_value(conversion, field->type, input)
                                 : conversion_fail(conversion, "the field is missing");
  buffer_cut(&conversion->path, mark);
  buffer_release(&text);
  return is_done;
}

static bool encode_record(struct conversion *conversion, const struct avro_type *type,
                          struct input input) {
  if (input.text.data[0] != '{') return conversion_expected(conversion, "an object", input.text);
  if (!conversion_step(conversion, type->field_count)) return false;
  struct slice *values = memory_allocate_zeroed(type->field_count + 1, sizeof *values), name, value;
  struct json_scan scan = json_scan_open(input.text);
  bool is_done = true;
  while (is_done && json_scan_next_member(&scan, &name, &value)) {
    const struct avro_field *field =
        name_index_find(&type->field_index, json_scan_string(name, &conversion->arena));
    if (field) values[field - type->fields] = value;
    is_done = field || input.is_default ||
              conversion_fail(conversion, "%.*s has no field %.*s", SLICE_PRINT(type->name),
                              SLICE_PRINT(name));
  }
  for (size_t i = 0; is_done && i < type->field_count; i++)
    is_done =
        encode_field(conversion, &type->fields[i], (struct input){values[i], input.is_default});
  free(values);
  return is_done;
}

static bool try_branch(struct conversion *conversion, const struct avro_type *type, size_t branch,
                       struct input input) {
  size_t start = conversion->out.length;
  put_long(conversion, (int64_t)branch);
  if (encode_value(conversion, type->branches[branch], input)) return true;
  buffer_cut(&conversion->out, start);
  return false;
}

/* Tries {"branch": value}. */
static bool try_wrapped(struct conversion *conversion, const struct avro_type *type,
                        struct input input) {
  if (input.text.data[0] != '{') return false;
  struct json_scan scan = json_scan_open(input.text);
  struct slice name, other;
  if (!json_scan_next_member(&scan, &name, &input.text) || json_scan_next_element(&scan, &other))
    return false;
  const struct slice *branch =
      name_index_find(&type->branch_index, json_scan_string(name, &conversion->arena));
  return branch && try_branch(conversion, type, (size_t)(branch - type->branch_names), input);
}

/* Takes the first branch that accepts the value without rounding an integer, or else the first that
 * accepts it. It takes no float if a double can keep more digits. If only one branch is possible,
 * its error is reported. */
static bool encode_union(struct conversion *conversion, const struct avro_type *type,
                         struct input input) {
  bool has_double = name_index_find(&type->branch_index, slice_text("double")) != NULL;
  struct buffer *out = &conversion->out;
  size_t tried = 0, start = out->length, rounded_before = conversion->rounded_integers;
  size_t fallback = 0; /* the length of the first branch that has rounded, which stays in `out` */
  for (size_t i = 0; i < type->branch_count && conversion_step(conversion, 8); i++) {
    enum avro_kind kind = type->branches[i]->kind;
    if ((kind == AVRO_NULL) != json_scan_is_null(input.text) || (kind == AVRO_FLOAT && has_double))
      continue;
    tried++;
    conversion->rounded_integers = rounded_before;
    if (!try_branch(conversion, type, i, input)) continue;
    if (conversion->rounded_integers == rounded_before) {
      if (fallback)
        memmove(out->data + start, out->data + start + fallback, out->length - start - fallback);
      buffer_cut(out, out->length - fallback);
      return true;
    }
    if (fallback == 0) fallback = out->length - start;
    buffer_cut(out, start + fallback);
  }
  conversion->rounded_integers = rounded_before + (fallback > 0);
  if (fallback) return !conversion->is_over_limit;
  if (tried != 1)
    conversion_expected(conversion, "a value of one of the union's types", input.text);
  return try_wrapped(conversion, type, input);
}

/* Whether the text is an integer beyond the range in which a type of `size` bytes has them all. */
static bool may_round_integer(struct slice text, size_t size) {
  int64_t magnitude, max = INT64_C(1) << (size == 4 ? FLT_MANT_DIG : DBL_MANT_DIG);
  if (text.data[0] == '-') text = slice_of(text.data + 1, text.length - 1);
  for (size_t i = 0; i < text.length; i++)
    if (!isdigit(text.data[i])) return false;
  return !json_scan_natural(text, &magnitude) || magnitude > max;
}

static bool encode_value(struct conversion *conversion, const struct avro_type *type,
                         struct input input) {
  struct slice text = input.text;
  size_t size = type->kind == AVRO_FLOAT ? 4 : type->kind == AVRO_DOUBLE ? 8 : 1;
  uint64_t bits = 0;
  bool is_done;
  if (!conversion_step(conversion, 2 + text.length / SCANNED_BYTES_PER_STEP)) return false;
  switch (type->kind) {
    case AVRO_NULL:
      return json_scan_is_null(text) || conversion_expected(conversion, "null", text);
    case AVRO_BOOLEAN:
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
      is_done = size == 1 ? scalar_read_bool(conversion, text, &bits)
                          : scalar_read_real(conversion, text, size, &bits);
      little_endian_put(&conversion->out, bits, size);
      conversion->rounded_integers += size > 1 && may_round_integer(text, size);
      return is_done;
    case AVRO_INT:
    case AVRO_LONG:
      return encode_integer(conversion, type, text);
    case AVRO_BYTES:
    case AVRO_FIXED:
      return encode_bytes(conversion, type, input);
    case AVRO_STRING:
      is_done = scalar_read_string(conversion, text, &text);
      if (is_done) put_bytes(conversion, text);
      return is_done;
    case AVRO_ENUM:
      return encode_enum(conversion, type, text);
    case AVRO_UNION:
      return encode_union(conversion, type, input);
    default:
      conversion->depth++;
      is_done = (type->kind == AVRO_RECORD ? encode_record : encode_items)(conversion, type, input);
      conversion->depth--;
      return is_done;
  }
}

/* NOLINTEND(misc-no-recursion) */

bool avro_encode(struct conversion *conversion, struct slice message, struct slice json) {
  const struct avro_type *top = avro_schema_of(conversion->schema)->top;
  (void)message;
  return encode_value(conversion, top, (struct input){.text = json});
}
