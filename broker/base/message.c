/* One reader and one writer for all messages, driven by their layouts. */
#include "base/message.h"

#include "base/storable_text.h"
#include "base/text.h"

/* The common layout of all generated array types. */
struct any_array {
  void *items;
  int32_t count;
};

static const size_t message_sizes[] = {
    [MESSAGE_BOOL] = sizeof(bool),
    [MESSAGE_INT8] = sizeof(int8_t),
    [MESSAGE_INT16] = sizeof(int16_t),
    [MESSAGE_UINT16] = sizeof(uint16_t),
    [MESSAGE_INT32] = sizeof(int32_t),
    [MESSAGE_UINT32] = sizeof(uint32_t),
    [MESSAGE_INT64] = sizeof(int64_t),
    [MESSAGE_FLOAT64] = sizeof(double),
    [MESSAGE_UUID] = sizeof(struct message_uuid),
    [MESSAGE_STRING] = sizeof(struct slice),
    [MESSAGE_BYTES] = sizeof(struct slice),
    [MESSAGE_RECORDS] = sizeof(struct slice),
    [MESSAGE_PIECES] = sizeof(struct message_pieces),
    [MESSAGE_REST] = sizeof(struct slice),
    [MESSAGE_POINTER] = sizeof(void *),
};

static size_t message_element_size(const struct message_field *field) {
  return field->type == MESSAGE_STRUCT ? field->members->size : message_sizes[field->type];
}

/* ------------------------------------------------------------------ numbers */

static void message_set_number(enum message_type type, void *address, int64_t value) {
  switch (type) {
    case MESSAGE_BOOL:
      *(bool *)address = value != 0;
      break;
    case MESSAGE_INT8:
      *(int8_t *)address = (int8_t)value;
      break;
    case MESSAGE_INT16:
      *(int16_t *)address = (int16_t)value;
      break;
    case MESSAGE_UINT16:
      *(uint16_t *)address = (uint16_t)value;
      break;
    case MESSAGE_INT32:
      *(int32_t *)address = (int32_t)value;
      break;
    case MESSAGE_UINT32:
      *(uint32_t *)address = (uint32_t)value;
      break;
    case MESSAGE_INT64:
      *(int64_t *)address = value;
      break;
    case MESSAGE_FLOAT64:
      memcpy(address, &value, sizeof(double));
      break;
    default:
      break;
  }
}

static int64_t message_number(enum message_type type, const void *address) {
  int64_t bits = 0;
  switch (type) {
    case MESSAGE_BOOL:
      return *(const bool *)address;
    case MESSAGE_INT8:
      return *(const int8_t *)address;
    case MESSAGE_INT16:
      return *(const int16_t *)address;
    case MESSAGE_UINT16:
      return *(const uint16_t *)address;
    case MESSAGE_INT32:
      return *(const int32_t *)address;
    case MESSAGE_UINT32:
      return *(const uint32_t *)address;
    case MESSAGE_INT64:
      return *(const int64_t *)address;
    case MESSAGE_FLOAT64:
      memcpy(&bits, address, sizeof(double));
      return bits;
    default:
      return 0;
  }
}

/* Unsigned varint: least significant seven bits first, at most five bytes. */
static uint32_t message_read_uvarint(struct cursor *cursor) {
  uint64_t value = 0;
  for (unsigned shift = 0; shift < 35; shift += 7) {
    uint8_t byte = cursor_u8(cursor);
    value |= (uint64_t)(byte & 0x7F) << shift;
    if (byte < 0x80) {
      if (value > UINT32_MAX) cursor->failed = true;
      return (uint32_t)value;
    }
  }
  cursor->failed = true;
  return 0;
}

/* ------------------------------------------------------------------ defaults */

static void message_set_defaults(const struct message_layout *layout, void *message) {
  for (unsigned i = 0; i < layout->field_count; i++) {
    const struct message_field *field = &layout->fields[i];
    char *address = (char *)message + field->offset;
    if (field->is_array) continue;
    if (field->type == MESSAGE_STRUCT) {
      message_set_defaults(field->members, address);
    } else if (field->initial != 0) {
      message_set_number(field->type, address, field->initial);
    }
  }
}

void *message_initialize(void *items, const struct message_layout *layout, int32_t count) {
  for (int32_t i = 0; i < count; i++) {
    message_set_defaults(layout, (char *)items + (size_t)i * layout->size);
  }
  return items;
}

void *message_allocate(struct arena *arena, const struct message_layout *layout) {
  return message_initialize(arena_allocate_small_zeroed(arena, layout->size), layout, 1);
}

void *message_try_allocate(struct arena *arena, const struct message_layout *layout,
                           int32_t count) {
  void *items = arena_try_allocate_zeroed(arena, array_bytes((size_t)count, layout->size));
  return items ? message_initialize(items, layout, count) : NULL;
}

/* Tagged fields with these values are not written. */
static bool message_is_default(const struct message_field *field, const void *address) {
  if (field->is_array) return ((const struct any_array *)address)->count == 0;
  if (field->type == MESSAGE_STRUCT) {
    for (unsigned i = 0; i < field->members->field_count; i++) {
      const struct message_field *member = &field->members->fields[i];
      if (!message_is_default(member, (const char *)address + member->offset)) return false;
    }
    return true;
  }
  if (field->type == MESSAGE_UUID) {
    static const struct message_uuid none;
    return memcmp(address, &none, sizeof none) == 0;
  }
  if (field->type == MESSAGE_PIECES) return ((const struct message_pieces *)address)->count == 0;
  if (field->type == MESSAGE_POINTER) return *(void *const *)address == NULL;
  if (field->type >= MESSAGE_STRING) return ((const struct slice *)address)->data == NULL;
  return message_number(field->type, address) == field->initial;
}

/* ------------------------------------------------------------------ reading */

struct reading {
  struct cursor *cursor;
  struct arena *arena;
  int version;
  bool is_flexible;
  bool escapes_strings;
  int32_t elements_left; /* remaining budget of array elements */
};

static void message_read_members(struct reading *reading, const struct message_layout *layout,
                                 void *message);

/* A length or a count; -1: null. */
static int32_t message_read_length(struct reading *reading, bool is_short) {
  int32_t length;
  if (reading->is_flexible) {
    uint32_t more = message_read_uvarint(reading->cursor);
    if (more > INT32_MAX) reading->cursor->failed = true;
    length = (int32_t)more - 1;
  } else if (is_short) {
    length = (int16_t)cursor_u16(reading->cursor);
  } else {
    length = (int32_t)cursor_u32(reading->cursor);
  }
  return reading->cursor->failed ? 0 : length < 0 ? -1 : length;
}

/* Reads the field as a single piece. */
static void message_read_pieces(struct reading *reading, struct message_pieces *pieces) {
  int32_t length = message_read_length(reading, false);
  if (length <= 0) return;
  struct slice *bytes = arena_allocate(reading->arena, sizeof *bytes);
  *bytes = cursor_take(reading->cursor, (size_t)length);
  *pieces = (struct message_pieces){bytes, 1};
}

static void message_read_value(struct reading *reading, const struct message_field *field,
                               void *address) {
  struct cursor *cursor = reading->cursor;
  struct slice uuid;
  int32_t length;
  switch (field->type) {
    case MESSAGE_BOOL:
    case MESSAGE_INT8:
      message_set_number(field->type, address, (int8_t)cursor_u8(cursor));
      break;
    case MESSAGE_INT16:
    case MESSAGE_UINT16:
      message_set_number(field->type, address, (int16_t)cursor_u16(cursor));
      break;
    case MESSAGE_INT32:
    case MESSAGE_UINT32:
      message_set_number(field->type, address, (int32_t)cursor_u32(cursor));
      break;
    case MESSAGE_INT64:
    case MESSAGE_FLOAT64:
      message_set_number(field->type, address, (int64_t)cursor_u64(cursor));
      break;
    case MESSAGE_UUID:
      uuid = cursor_take(cursor, sizeof(struct message_uuid));
      if (uuid.data) memcpy(address, uuid.data, uuid.length);
      break;
    case MESSAGE_STRING:
    case MESSAGE_BYTES:
    case MESSAGE_RECORDS:
      length = message_read_length(reading, field->type == MESSAGE_STRING);
      if (length >= 0) {
        struct slice bytes = cursor_take(cursor, (size_t)length);
        bool escapes = field->type == MESSAGE_STRING && reading->escapes_strings;
        *(struct slice *)address = escapes ? storable_text_of(bytes, reading->arena) : bytes;
      } else if (!message_has_version(field->nullable, reading->version)) {
        cursor->failed = true;
      }
      break;
    case MESSAGE_REST:
      *(struct slice *)address = cursor_take(cursor, cursor_remaining(cursor));
      break;
    case MESSAGE_PIECES:
      message_read_pieces(reading, address);
      break;
    case MESSAGE_STRUCT:
      message_read_members(reading, field->members, address);
      break;
    case MESSAGE_POINTER:
      if ((int8_t)cursor_u8(cursor) < 0) break;
      *(void **)address = message_allocate(reading->arena, field->members);
      message_read_members(reading, field->members, *(void **)address);
      break;
  }
}

static size_t message_count_size(bool is_flexible, const struct message_field *array) {
  static const size_t sizes[] = {
      [MESSAGE_COUNT_LONG] = 4, [MESSAGE_COUNT_SHORT] = 2, [MESSAGE_COUNT_APART] = 0};
  return is_flexible ? 1 : sizes[array->count];
}

/* Minimum encoded size of an element, used to validate a count against the remaining input. */
static size_t message_min_bytes(const struct reading *reading, const struct message_field *field) {
  static const size_t min_bytes[] = {
      [MESSAGE_BOOL] = 1,   [MESSAGE_INT8] = 1,    [MESSAGE_INT16] = 2,
      [MESSAGE_UINT16] = 2, [MESSAGE_INT32] = 4,   [MESSAGE_UINT32] = 4,
      [MESSAGE_INT64] = 8,  [MESSAGE_FLOAT64] = 8, [MESSAGE_UUID] = 16};
  if (field->type == MESSAGE_STRUCT) {
    size_t bytes = reading->is_flexible;
    for (unsigned i = 0; i < field->members->field_count; i++) {
      const struct message_field *member = &field->members->fields[i];
      if (member->tag >= 0 || !message_has_version(member->versions, reading->version)) continue;
      bytes += member->is_marked  ? 1
               : member->is_array ? message_count_size(reading->is_flexible, member)
                                  : message_min_bytes(reading, member);
    }
    return bytes;
  }
  if (field->type < MESSAGE_STRING) return min_bytes[field->type];
  if (field->type == MESSAGE_POINTER) return 1;
  return reading->is_flexible ? 1 : field->type == MESSAGE_STRING ? 2 : 4;
}

static int32_t message_read_count(struct reading *reading, const struct message_field *field,
                                  const void *address) {
  if (field->count != MESSAGE_COUNT_APART) {
    return message_read_length(reading, field->count == MESSAGE_COUNT_SHORT);
  }
  int32_t count;
  memcpy(&count, (const char *)address - field->offset + field->counted_at, sizeof count);
  return count < 0 ? -1 : count;
}

static void message_read_field(struct reading *reading, const struct message_field *field,
                               void *address) {
  struct any_array *array = address;
  if (field->is_marked && cursor_u8(reading->cursor) == 0) {
    if (field->is_array) array->count = -1;
    return;
  }
  if (!field->is_array) {
    message_read_value(reading, field, address);
    return;
  }
  int32_t count = message_read_count(reading, field, address);
  if (count < 0 && !message_has_version(field->nullable, reading->version)) {
    reading->cursor->failed = true;
  }
  if (count > 0 &&
      (count > reading->elements_left ||
       (size_t)count > cursor_remaining(reading->cursor) / message_min_bytes(reading, field))) {
    reading->cursor->failed = true;
  }
  if (reading->cursor->failed) return;
  array->count = count;
  if (count <= 0) return;
  reading->elements_left -= count;
  size_t size = message_element_size(field);
  array->items = field->type == MESSAGE_STRUCT
                     ? message_try_allocate(reading->arena, field->members, count)
                     : arena_try_allocate_zeroed(reading->arena, array_bytes((size_t)count, size));
  if (array->items == NULL) reading->cursor->failed = true;
  for (int32_t i = 0; i < count && !reading->cursor->failed; i++) {
    message_read_value(reading, field, (char *)array->items + (size_t)i * size);
  }
}

/* Decodes each tagged field within its declared size and skips unknown tags. */
static void message_read_tags(struct reading *reading, const struct message_layout *layout,
                              void *message) {
  struct cursor *cursor = reading->cursor;
  for (uint32_t left = message_read_uvarint(cursor); left > 0 && !cursor->failed; left--) {
    uint32_t tag = message_read_uvarint(cursor);
    struct cursor value = cursor_over(cursor_take(cursor, message_read_uvarint(cursor)));
    for (unsigned i = 0; i < layout->field_count; i++) {
      const struct message_field *field = &layout->fields[i];
      if (field->tag != (int64_t)tag || !message_has_version(field->versions, reading->version)) {
        continue;
      }
      reading->cursor = &value;
      message_read_field(reading, field, (char *)message + field->offset);
      reading->cursor = cursor;
      if (value.failed) cursor->failed = true;
    }
  }
}

static void message_read_members(struct reading *reading, const struct message_layout *layout,
                                 void *message) {
  for (unsigned i = 0; i < layout->field_count && !reading->cursor->failed; i++) {
    const struct message_field *field = &layout->fields[i];
    if (field->is_optional && cursor_remaining(reading->cursor) == 0) return;
    if (field->tag < 0 && message_has_version(field->versions, reading->version)) {
      message_read_field(reading, field, (char *)message + field->offset);
    }
  }
  if (reading->is_flexible) message_read_tags(reading, layout, message);
}

bool message_decode(const struct message_layout *layout, int version, struct cursor *body,
                    struct arena *arena, void *message) {
  struct reading reading = {.cursor = body,
                            .arena = arena,
                            .version = version,
                            .is_flexible = message_is_flexible(layout, version),
                            .escapes_strings = layout->escapes_strings,
                            .elements_left = MESSAGE_MAX_ELEMENTS};
  memset(message, 0, layout->size);
  message_set_defaults(layout, message);
  message_read_members(&reading, layout, message);
  return !body->failed;
}

void message_skip_tags(struct cursor *cursor) {
  for (uint32_t left = message_read_uvarint(cursor); left > 0 && !cursor->failed; left--) {
    (void)message_read_uvarint(cursor);
    (void)cursor_take(cursor, message_read_uvarint(cursor));
  }
}

/* ------------------------------------------------------------------ writing */

struct writing {
  struct buffer *out;
  int version;
  bool is_flexible;
  bool escapes_strings;
  int16_t *error; /* first nonzero error code */
};

static void message_write_members(const struct writing *writing,
                                  const struct message_layout *layout, const void *message);

static void message_write_length(const struct writing *writing, bool is_short, int32_t length) {
  if (writing->is_flexible) {
    buffer_append_varint(writing->out, (uint32_t)(length + 1));
  } else if (is_short) {
    buffer_append_u16(writing->out, (uint16_t)length);
  } else {
    buffer_append_u32(writing->out, (uint32_t)length);
  }
}

/* Null is written as empty if the field is not nullable in this version. */
static void message_write_bytes(const struct writing *writing, const struct message_field *field,
                                struct slice bytes) {
  bool is_null = bytes.data == NULL && message_has_version(field->nullable, writing->version);
  struct buffer scratch = {0};
  if (field->type == MESSAGE_STRING) {
    if (writing->escapes_strings) bytes = storable_text_restore(bytes, &scratch);
    bytes = text_truncate(bytes, INT16_MAX);
  }
  message_write_length(writing, field->type == MESSAGE_STRING,
                       is_null ? -1 : (int32_t)bytes.length);
  if (field->is_error_message) {
    text_append_utf8(writing->out, bytes);
  } else {
    buffer_append_slice(writing->out, bytes);
  }
  buffer_release(&scratch);
}

static void message_write_pieces(const struct writing *writing,
                                 const struct message_pieces *pieces) {
  size_t length = 0;
  for (int32_t i = 0; i < pieces->count; i++) length += pieces->items[i].length;
  message_write_length(writing, false, (int32_t)length);
  for (int32_t i = 0; i < pieces->count; i++) buffer_append_slice(writing->out, pieces->items[i]);
}

static void message_write_value(const struct writing *writing, const struct message_field *field,
                                const void *address) {
  struct buffer *out = writing->out;
  switch (field->type) {
    case MESSAGE_BOOL:
    case MESSAGE_INT8:
      buffer_append_u8(out, (uint8_t)message_number(field->type, address));
      break;
    case MESSAGE_INT16:
    case MESSAGE_UINT16:
      if (field->is_error && *writing->error == 0) *writing->error = *(const int16_t *)address;
      buffer_append_u16(out, (uint16_t)message_number(field->type, address));
      break;
    case MESSAGE_INT32:
    case MESSAGE_UINT32:
      buffer_append_u32(out, (uint32_t)message_number(field->type, address));
      break;
    case MESSAGE_INT64:
    case MESSAGE_FLOAT64:
      buffer_append_u64(out, (uint64_t)message_number(field->type, address));
      break;
    case MESSAGE_UUID:
      buffer_append(out, address, sizeof(struct message_uuid));
      break;
    case MESSAGE_STRING:
    case MESSAGE_BYTES:
    case MESSAGE_RECORDS:
      message_write_bytes(writing, field, *(const struct slice *)address);
      break;
    case MESSAGE_REST:
      buffer_append_slice(out, *(const struct slice *)address);
      break;
    case MESSAGE_PIECES:
      message_write_pieces(writing, address);
      break;
    case MESSAGE_STRUCT:
      message_write_members(writing, field->members, address);
      break;
    case MESSAGE_POINTER:
      buffer_append_u8(out, *(void *const *)address ? 1 : UINT8_MAX);
      if (*(void *const *)address) {
        message_write_members(writing, field->members, *(void *const *)address);
      }
      break;
  }
}

static void message_write_field(const struct writing *writing, const struct message_field *field,
                                const void *address) {
  const struct any_array *array = address;
  if (field->is_marked) {
    bool is_present =
        field->is_array ? array->count >= 0 : ((const struct slice *)address)->data != NULL;
    buffer_append_u8(writing->out, is_present);
    if (!is_present) return;
  }
  if (!field->is_array) {
    message_write_value(writing, field, address);
    return;
  }
  bool is_null = array->count < 0 && message_has_version(field->nullable, writing->version);
  bool is_short = field->count == MESSAGE_COUNT_SHORT;
  int32_t count = array->count < 0 ? 0 : array->count;
  if (is_short && count > INT16_MAX) count = INT16_MAX; /* the count cannot express more */
  if (field->count != MESSAGE_COUNT_APART) {
    message_write_length(writing, is_short, is_null ? -1 : count);
  }
  size_t size = message_element_size(field);
  for (int32_t i = 0; i < count && !buffer_is_full(writing->out); i++) {
    message_write_value(writing, field, (const char *)array->items + (size_t)i * size);
  }
}

static void message_write_tags(const struct writing *writing, const struct message_layout *layout,
                               const void *message) {
  uint32_t count = 0;
  for (int pass = 0; pass < 2; pass++) { /* the first pass counts them */
    if (pass == 1) buffer_append_varint(writing->out, count);
    for (unsigned i = 0; i < layout->field_count; i++) {
      const struct message_field *field = &layout->fields[i];
      const char *address = (const char *)message + field->offset;
      if (field->tag < 0 || !message_has_version(field->versions, writing->version) ||
          message_is_default(field, address)) {
        continue;
      }
      if (pass == 0) {
        count++;
        continue;
      }
      struct buffer value = {.limit = writing->out->limit};
      struct writing inner = *writing;
      inner.out = &value;
      message_write_field(&inner, field, address);
      buffer_append_varint(writing->out, (uint32_t)field->tag);
      buffer_append_varint(writing->out, (uint32_t)value.length);
      buffer_append_slice(writing->out, buffer_slice(&value));
      buffer_release(&value);
    }
  }
}

static void message_write_members(const struct writing *writing,
                                  const struct message_layout *layout, const void *message) {
  for (unsigned i = 0; i < layout->field_count; i++) {
    const struct message_field *field = &layout->fields[i];
    if (field->tag < 0 && message_has_version(field->versions, writing->version)) {
      message_write_field(writing, field, (const char *)message + field->offset);
    }
  }
  if (writing->is_flexible) message_write_tags(writing, layout, message);
}

int16_t message_encode(const struct message_layout *layout, int version, const void *message,
                       struct buffer *out) {
  int16_t error = 0;
  const struct writing writing = {out, version, message_is_flexible(layout, version),
                                  layout->escapes_strings, &error};
  message_write_members(&writing, layout, message);
  return error;
}
