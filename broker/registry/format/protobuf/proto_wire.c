#include "registry/format/protobuf/proto_wire.h"

#include "registry/format/varint.h"

bool proto_take_packed(struct cursor *cursor, enum proto_wire wire, struct proto_entry *entry) {
  if (cursor_remaining(cursor) == 0) return false;
  entry->wire = wire;
  switch (wire) {
    case PROTO_VARINT:
      entry->value = varint_take(cursor);
      break;
    case PROTO_64_BITS:
      entry->value = little_endian_take(cursor, 8);
      break;
    case PROTO_32_BITS:
      entry->value = little_endian_take(cursor, 4);
      break;
    case PROTO_LENGTH:
      entry->bytes = cursor_take(cursor, varint_take(cursor));
      break;
    default: /* groups do not occur in descriptors */
      cursor->failed = true;
  }
  return !cursor->failed;
}

bool proto_take_entry(struct cursor *cursor, struct proto_entry *entry) {
  if (cursor_remaining(cursor) == 0) return false;
  const uint8_t *start = cursor->position;
  uint64_t tag = varint_take(cursor);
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

void proto_put_packed(struct buffer *out, enum proto_wire wire, uint64_t value) {
  if (wire == PROTO_VARINT)
    buffer_append_varint(out, value);
  else
    little_endian_put(out, value, wire == PROTO_64_BITS ? 8 : 4);
}

void proto_put_number(struct buffer *out, uint32_t number, enum proto_wire wire, uint64_t value) {
  buffer_append_varint(out, (uint64_t)number << 3 | wire);
  proto_put_packed(out, wire, value);
}

void proto_put_bytes(struct buffer *out, uint32_t number, struct slice bytes) {
  buffer_append_varint(out, (uint64_t)number << 3 | PROTO_LENGTH);
  buffer_append_varint(out, bytes.length);
  buffer_append_slice(out, bytes);
}
