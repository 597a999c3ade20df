#include "registry/format/protobuf/proto_wire.h"

#include <endian.h>

static uint64_t take_varint(struct cursor *cursor) {
  uint64_t value = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    uint8_t byte = cursor_u8(cursor);
    value |= (uint64_t)(byte & 0x7F) << shift;
    if (byte < 0x80) return value;
  }
  cursor->failed = true;
  return 0;
}

/* Little-endian. */
static uint64_t take_fixed(struct cursor *cursor, size_t size) {
  struct slice bytes = cursor_take(cursor, size);
  uint64_t value = 0;
  for (size_t i = 0; i < bytes.length; i++) value |= (uint64_t)bytes.data[i] << 8 * i;
  return value;
}

bool proto_take_packed(struct cursor *cursor, enum proto_wire wire, struct proto_entry *entry) {
  if (cursor_remaining(cursor) == 0) return false;
  entry->wire = wire;
  switch (wire) {
    case PROTO_VARINT:
      entry->value = take_varint(cursor);
      break;
    case PROTO_64_BITS:
      entry->value = take_fixed(cursor, 8);
      break;
    case PROTO_32_BITS:
      entry->value = take_fixed(cursor, 4);
      break;
    case PROTO_LENGTH:
      entry->bytes = cursor_take(cursor, take_varint(cursor));
      break;
    default: /* groups do not occur in descriptors */
      cursor->failed = true;
  }
  return !cursor->failed;
}

bool proto_take_entry(struct cursor *cursor, struct proto_entry *entry) {
  if (cursor_remaining(cursor) == 0) return false;
  const uint8_t *start = cursor->position;
  uint64_t tag = take_varint(cursor);
  *entry = (struct proto_entry){.number = (uint32_t)(tag >> 3)};
  if (tag >> 3 == 0 || tag >> 3 > 536870911) cursor->failed = true;
  if (cursor->failed) return false;
  /* A tag must be followed by a value. */
  if (!proto_take_packed(cursor, (enum proto_wire)(tag & 7), entry)) {
    cursor->failed = true;
    return false;
  }
  entry->written = slice_of(start, (size_t)(cursor->position - start));
  return true;
}

static void put_varint(struct buffer *out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) buffer_append_u8(out, (uint8_t)(value | 0x80));
  buffer_append_u8(out, (uint8_t)value);
}

void proto_put_number(struct buffer *out, uint32_t number, enum proto_wire wire, uint64_t value) {
  put_varint(out, (uint64_t)number << 3 | wire);
  if (wire == PROTO_VARINT) {
    put_varint(out, value);
    return;
  }
  uint64_t fixed = htole64(value);
  buffer_append(out, &fixed, wire == PROTO_64_BITS ? 8 : 4);
}

void proto_put_bytes(struct buffer *out, uint32_t number, struct slice bytes) {
  put_varint(out, (uint64_t)number << 3 | PROTO_LENGTH);
  put_varint(out, bytes.length);
  buffer_append_slice(out, bytes);
}
