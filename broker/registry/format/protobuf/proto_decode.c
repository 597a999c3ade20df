/* Converts Protobuf's wire format (protobuf.dev, "Encoding") to JSON.
 *
 * Fields may come in any order and more than once. So the occurrences of a message's fields are
 * collected and sorted first, and nested messages are decoded while they are written. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/text_json.h"
#include "registry/format/protobuf/proto_option.h"
#include "registry/format/varint.h"

/* NOLINTBEGIN(misc-no-recursion): bounded by CONVERSION_MAX_DEPTH */

/* This also bounds the memory of the occurrences. */
#define OCCURRENCE_STEPS 10

struct occurrence {
  const struct proto_field *field;
  uint32_t order;
  bool is_packed;
  uint64_t bits;
  struct slice bytes;
};

struct occurrences {
  struct occurrence *items;
  size_t count;
};

struct fields {
  const struct proto_message *message;
  struct occurrences all; /* owned; sorted by field number, then order */
  size_t capacity;
};

static bool write_message(struct conversion *conversion, const struct proto_message *message,
                          struct occurrences parts);

/* ------------------------------------------------------------------ collecting */

/* Like proto_take_entry(), but includes groups. The `bytes` of a group are its fields. */
static bool take_entry(struct conversion *conversion, struct cursor *data,
                       struct proto_entry *entry) {
  uint64_t tag = varint_take(data);
  *entry = (struct proto_entry){.number = (uint32_t)(tag >> 3), .wire = (enum proto_wire)(tag & 7)};
  if (!conversion_step(conversion, OCCURRENCE_STEPS)) return false;
  if (data->failed) return conversion_fail(conversion, "unexpected end of data");
  if (tag >> 3 == 0 || tag >> 3 > PROTO_MAX_FIELD_NUMBER || entry->wire > PROTO_32_BITS)
    return conversion_fail(conversion, "invalid tag %" PRIu64, tag);
  if (entry->wire == PROTO_END_GROUP) return true;
  if (entry->wire != PROTO_START_GROUP)
    return proto_take_packed(data, entry->wire, entry) ||
           conversion_fail(conversion, "field %u extends beyond its message", entry->number);
  const uint8_t *start = data->position;
  struct proto_entry inner;
  conversion->depth++;
  do {
    entry->bytes = slice_of(start, (size_t)(data->position - start));
    if (!take_entry(conversion, data, &inner)) return false;
  } while (inner.wire != PROTO_END_GROUP);
  conversion->depth--;
  return inner.number == entry->number ||
         conversion_fail(conversion, "group %u ends with the tag of group %u", entry->number,
                         inner.number);
}

static const struct proto_value *find_enum_value(struct conversion *conversion,
                                                 const struct proto_field *field, uint64_t bits) {
  const struct proto_list *values = &proto_enum_of(field->type)->values;
  for (uint32_t i = 0; i < values->count && conversion_step(conversion, i % 16 == 15); i++) {
    const struct proto_value *value = values->items[i];
    if (value->number == (int32_t)bits) return value;
  }
  return NULL;
}

/* An undefined value of a proto2 enum counts as an unknown field. */
static bool is_undefined(struct conversion *conversion, const struct proto_field *field,
                         uint64_t bits) {
  return field->kind == PROTO_ENUM && !field->type->file->syntax.length &&
         !find_enum_value(conversion, field, bits);
}

/* Ignores an unknown field, and one with the wrong wire type. */
static void add_entry(struct conversion *conversion, struct fields *fields,
                      const struct proto_entry *entry) {
  const struct proto_field *field =
      proto_find_number(proto_schema_of(conversion->schema), fields->message, entry->number);
  if (field == NULL) return;
  enum proto_wire wire =
      field->kind == PROTO_GROUP ? PROTO_START_GROUP : proto_wire_of(field->kind);
  bool is_packed = entry->wire == PROTO_LENGTH && proto_is_packable(field);
  if (!is_packed && (entry->wire != wire || (!fields->message->is_map_entry &&
                                             is_undefined(conversion, field, entry->value))))
    return;
  struct occurrences *all = &fields->all;
  if (all->count == fields->capacity) {
    fields->capacity = 2 * fields->capacity + 16;
    all->items = memory_resize(all->items, array_bytes(fields->capacity, sizeof *all->items));
  }
  all->items[all->count] =
      (struct occurrence){field, (uint32_t)all->count, is_packed, entry->value, entry->bytes};
  all->count++;
}

/* A member of a oneof discards everything that came before it in the other members. */
static void drop_replaced(struct fields *fields) {
  struct {
    const struct proto_field *last;
    bool is_closed;
  } *oneofs = memory_allocate_zeroed(fields->message->oneofs.count + 1, sizeof *oneofs);
  struct occurrences *all = &fields->all;
  size_t first = all->count;
  for (size_t i = all->count; i-- > 0;) {
    const struct proto_field *field = all->items[i].field;
    int32_t oneof = field->extended ? 0 : field->oneof;
    if (oneofs[oneof].last == NULL) oneofs[oneof].last = field;
    oneofs[oneof].is_closed |= oneof && oneofs[oneof].last != field;
    if (!oneofs[oneof].is_closed) all->items[--first] = all->items[i];
  }
  all->count -= first;
  memmove(all->items, all->items + first, all->count * sizeof *all->items);
  free(oneofs);
}

static int compare_occurrences(const void *a, const void *b) {
  const struct occurrence *left = a, *right = b;
  if (left->field != right->field) return left->field->number < right->field->number ? -1 : 1;
  return (left->order > right->order) - (left->order < right->order);
}

/* Reads the parts of a message, which are merged. The caller frees `all.items` in either case. */
static bool collect(struct conversion *conversion, struct occurrences parts,
                    struct fields *fields) {
  const struct proto_message *message = fields->message;
  if (!conversion_step(conversion, 4 + message->fields.count + message->oneofs.count)) return false;
  for (size_t i = 0; i < parts.count; i++) {
    struct cursor data = cursor_over(parts.items[i].bytes);
    while (cursor_remaining(&data)) {
      struct proto_entry entry;
      if (!take_entry(conversion, &data, &entry)) return false;
      if (entry.wire == PROTO_END_GROUP)
        return conversion_fail(conversion, "group %u ends without having started", entry.number);
      add_entry(conversion, fields, &entry);
    }
  }
  if (fields->all.count == 0) return true;
  if (message->oneofs.count) drop_replaced(fields);
  qsort(fields->all.items, fields->all.count, sizeof *fields->all.items, compare_occurrences);
  return true;
}

static struct occurrences occurrences_of(const struct fields *fields,
                                         const struct proto_field *field) {
  size_t low = 0, high = fields->all.count, count = 0;
  while (low < high) {
    size_t middle = low + (high - low) / 2;
    if (fields->all.items[middle].field->number < field->number)
      low = middle + 1;
    else
      high = middle;
  }
  while (low + count < fields->all.count && fields->all.items[low + count].field == field) count++;
  return (struct occurrences){count ? fields->all.items + low : NULL, count};
}

/* The last occurrence of the message's field at `position`, or a zeroed one. */
static struct occurrence last_of(const struct fields *fields, uint32_t position) {
  struct occurrences found = occurrences_of(fields, fields->message->by_number[position]);
  return found.count ? found.items[found.count - 1] : (struct occurrence){0};
}

/* ------------------------------------------------------------------ fields */

static int64_t signed_value(int32_t kind, uint64_t bits) {
  switch (kind) {
    case PROTO_SINT32:
      return zigzag_decode((uint32_t)bits);
    case PROTO_SINT64:
      return zigzag_decode(bits);
    case PROTO_UINT32:
    case PROTO_FIXED32:
      return (uint32_t)bits;
    case PROTO_INT64:
    case PROTO_SFIXED64:
      return (int64_t)bits;
    default:
      return (int32_t)bits;
  }
}

static bool write_number(struct conversion *conversion, const struct proto_field *field,
                         uint64_t bits) {
  struct buffer *out = &conversion->out;
  bool is_real = field->kind == PROTO_FLOAT || field->kind == PROTO_DOUBLE;
  const struct proto_value *value =
      field->kind == PROTO_ENUM ? find_enum_value(conversion, field, bits) : NULL;
  if (value)
    proto_write_enum_value(out, field->type, value->name);
  else if (is_real)
    scalar_write_real(out, bits, field->kind == PROTO_FLOAT ? 4 : 8);
  else if (field->kind == PROTO_BOOL)
    buffer_append_text(out, bits ? "true" : "false");
  else if (field->kind == PROTO_UINT64 || field->kind == PROTO_FIXED64)
    buffer_append_format(out, "%" PRIu64, bits);
  else
    buffer_append_format(out, "%" PRId64, signed_value(field->kind, bits));
  return conversion_step(conversion, is_real ? REAL_STEPS : 2);
}

/* Writes the merged message, the last scalar, or the default. */
static bool write_single(struct conversion *conversion, const struct proto_field *field,
                         struct occurrences found) {
  if (proto_is_message(field))
    return write_message(conversion, proto_message_of(field->type), found);
  if (found.count == 0) {
    proto_write_default(&conversion->out, field);
    return conversion_step(conversion, 1);
  }
  const struct occurrence *last = &found.items[found.count - 1];
  if (field->kind == PROTO_STRING) return scalar_write_string(conversion, last->bytes);
  if (field->kind != PROTO_BYTES) return write_number(conversion, field, last->bits);
  scalar_write_bytes(&conversion->out, last->bytes);
  return true;
}

static bool write_packed(struct conversion *conversion, const struct occurrence *packed) {
  struct cursor data = cursor_over(packed->bytes);
  struct proto_entry entry = {0};
  while (proto_take_packed(&data, proto_wire_of(packed->field->kind), &entry)) {
    if (!conversion_step(conversion, 1)) return false;
    if (is_undefined(conversion, packed->field, entry.value)) continue;
    conversion_separate(conversion);
    if (!write_number(conversion, packed->field, entry.value)) return false;
  }
  return !data.failed || conversion_fail(conversion, "a packed value is truncated");
}

static bool write_map_entry(struct conversion *conversion, struct occurrence *entry) {
  struct fields fields = {.message = proto_message_of(entry->field->type)};
  const struct proto_field *key = fields.message->by_number[0],
                           *value = fields.message->by_number[1];
  const char *quote = key->kind == PROTO_STRING ? "" : "\"";
  buffer_append_text(&conversion->out, quote);
  bool is_done = collect(conversion, (struct occurrences){entry, 1}, &fields) &&
                 write_single(conversion, key, occurrences_of(&fields, key));
  buffer_append_format(&conversion->out, "%s:", quote);
  is_done = is_done && write_single(conversion, value, occurrences_of(&fields, value));
  free(fields.all.items);
  return is_done;
}

static bool write_field(struct conversion *conversion, const struct proto_field *field,
                        struct occurrences found) {
  if (field->label != PROTO_REPEATED) return write_single(conversion, field, found);
  bool is_map = proto_is_map(field), is_done = true;
  buffer_append_u8(&conversion->out, is_map ? '{' : '[');
  for (size_t i = 0; is_done && i < found.count; i++) {
    struct occurrence *item = &found.items[i];
    if (!item->is_packed) conversion_separate(conversion);
    is_done = item->is_packed ? write_packed(conversion, item)
              : is_map        ? write_map_entry(conversion, item)
                              : write_single(conversion, field, (struct occurrences){item, 1});
  }
  buffer_append_u8(&conversion->out, is_map ? '}' : ']');
  return is_done;
}

static bool write_member(struct conversion *conversion, const struct proto_field *field,
                         struct occurrences found) {
  conversion_separate(conversion);
  if (field->extended)
    buffer_append_format(&conversion->out, "\"[%.*s]\"", SLICE_PRINT(field->full_name));
  else
    text_append_json_string(&conversion->out, field->name);
  buffer_append_u8(&conversion->out, ':');
  size_t mark = conversion_push_name(conversion, field->name);
  bool is_done = write_field(conversion, field, found);
  buffer_cut(&conversion->path, mark);
  return is_done;
}

/* Writes the fields and then the extensions, without braces. */
static bool write_members(struct conversion *conversion, const struct fields *fields) {
  for (uint32_t i = 0; i < fields->message->fields.count; i++) {
    const struct proto_field *field = fields->message->by_number[i];
    struct occurrences found = occurrences_of(fields, field);
    bool is_omissible = field->oneof || (proto_is_message(field) && field->label != PROTO_REPEATED);
    if ((found.count || !is_omissible) && !write_member(conversion, field, found)) return false;
  }
  for (size_t i = 0; i < fields->all.count; i++) {
    const struct proto_field *field = fields->all.items[i].field;
    if (!field->extended || (i > 0 && fields->all.items[i - 1].field == field)) continue;
    if (!write_member(conversion, field, occurrences_of(fields, field))) return false;
  }
  return true;
}

/* ------------------------------------------------------------------ well-known types */

static bool write_duration(struct buffer *out, int64_t seconds, int64_t nanos) {
  if (seconds < -PROTO_MAX_DURATION || seconds > PROTO_MAX_DURATION || llabs(nanos) > 999999999 ||
      (seconds < 0 && nanos > 0) || (seconds > 0 && nanos < 0))
    return false;
  buffer_append_format(out, "\"%s%lld", seconds < 0 || nanos < 0 ? "-" : "", llabs(seconds));
  scalar_write_fraction(out, llabs(nanos));
  buffer_append_text(out, "s\"");
  return true;
}

/* Returns false, without a reason or output, for other forms and for values out of range. */
static bool write_as_scalar(struct buffer *out, const char *form, const struct fields *fields) {
  if (strcmp(form, "decimal") == 0)
    return scalar_write_decimal(out, last_of(fields, 0).bytes, (int32_t)last_of(fields, 2).bits);
  bool is_duration = strcmp(form, "duration") == 0;
  if (!is_duration && strcmp(form, "timestamp") != 0) return false;
  struct instant time = {(int64_t)last_of(fields, 0).bits, (int32_t)last_of(fields, 1).bits};
  return is_duration ? write_duration(out, time.seconds, time.nanos)
                     : scalar_write_time(out, time, TIME_INSTANT);
}

static bool write_field_mask(struct conversion *conversion, const struct fields *fields) {
  struct occurrences paths = occurrences_of(fields, fields->message->by_number[0]);
  struct buffer text = {0};
  for (size_t i = 0; i < paths.count; i++) {
    if (i) buffer_append_u8(&text, ',');
    buffer_append_slice(&text, paths.items[i].bytes);
  }
  bool is_done = scalar_write_string(conversion, buffer_slice(&text));
  buffer_release(&text);
  return is_done;
}

/* A wrapper has one field, except for Value, which has a oneof. */
static bool write_wrapper(struct conversion *conversion, const struct fields *fields) {
  const struct proto_field *field = fields->message->by_number[0];
  if (fields->all.count) field = fields->all.items[0].field;
  return write_field(conversion, field, occurrences_of(fields, field));
}

static bool write_any(struct conversion *conversion, const struct fields *any) {
  struct buffer *out = &conversion->out;
  struct slice url = last_of(any, 0).bytes;
  struct occurrence value = last_of(any, 1);
  if (url.length == 0 && value.bytes.length == 0) return true;
  buffer_append_text(out, "\"@type\":");
  if (!scalar_write_string(conversion, url)) return false;
  struct fields fields = {.message = proto_find_url(proto_schema_of(conversion->schema), url)};
  if (fields.message == NULL || proto_well_known_form(fields.message)) {
    buffer_append_text(out, ",\"value\":");
    if (fields.message)
      return write_message(conversion, fields.message, (struct occurrences){&value, 1});
    scalar_write_bytes(out, value.bytes);
    return true;
  }
  bool is_done = collect(conversion, (struct occurrences){&value, 1}, &fields) &&
                 write_members(conversion, &fields);
  free(fields.all.items);
  return is_done;
}

/* ------------------------------------------------------------------ messages */

static bool write_fields(struct conversion *conversion, const struct fields *fields) {
  const char *form = proto_well_known_form(fields->message);
  if (form && strcmp(form, "wrapper") == 0) return write_wrapper(conversion, fields);
  if (form && strcmp(form, "field_mask") == 0) return write_field_mask(conversion, fields);
  if (form && write_as_scalar(&conversion->out, form, fields)) return true;
  buffer_append_u8(&conversion->out, '{');
  bool is_done = (form && strcmp(form, "any") == 0 ? write_any : write_members)(conversion, fields);
  buffer_append_u8(&conversion->out, '}');
  return is_done;
}

static bool write_message(struct conversion *conversion, const struct proto_message *message,
                          struct occurrences parts) {
  struct fields fields = {.message = message};
  conversion->depth++;
  bool is_done = collect(conversion, parts, &fields) && write_fields(conversion, &fields);
  conversion->depth--;
  free(fields.all.items);
  return is_done;
}

/* NOLINTEND(misc-no-recursion) */

/* The indexes are the path to the message through the file's nested messages, as zigzag varints
 * after their count. A count of 0 stands for the first message. Returns NULL on failure. */
static const struct proto_message *take_indexes(struct conversion *conversion,
                                                struct cursor *data) {
  const struct proto_list *level = &proto_schema_of(conversion->schema)->file->messages;
  const struct proto_message *message = NULL;
  int64_t count = zigzag_decode(varint_take(data));
  for (int64_t i = 0; i == 0 || i < count; i++) {
    int64_t index = count ? zigzag_decode(varint_take(data)) : 0;
    if (data->failed || count < 0 || index < 0 || index >= level->count) {
      conversion_fail(conversion, "the message indexes do not name a message of the schema");
      return NULL;
    }
    message = level->items[index];
    level = &message->messages;
  }
  return message;
}

bool proto_decode(struct conversion *conversion, const struct payload *payload) {
  struct cursor data = cursor_over(payload->data), header = cursor_over(payload->indexes);
  const struct proto_message *message =
      take_indexes(conversion, payload->indexes.data ? &header : &data);
  struct occurrence whole = {.bytes = cursor_take(&data, cursor_remaining(&data))};
  return message && write_message(conversion, message, (struct occurrences){&whole, 1});
}
