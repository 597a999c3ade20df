/* Base-128 integers and the zigzag encoding, which Avro and Protobuf share. */
#ifndef PGCURSUS_REGISTRY_FORMAT_VARINT_H
#define PGCURSUS_REGISTRY_FORMAT_VARINT_H

#include "base/buffer.h"
#include "base/cursor.h"

/* Marks the cursor as failed after ten bytes. */
static inline uint64_t varint_take(struct cursor *cursor) {
  uint64_t value = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    uint8_t byte = cursor_u8(cursor);
    value |= (uint64_t)(byte & 0x7F) << shift;
    if (byte < 0x80) return value;
  }
  cursor->failed = true;
  return 0;
}

static inline int64_t zigzag_decode(uint64_t bits) {
  return (int64_t)(bits >> 1 ^ -(bits & 1));
}

static inline uint64_t zigzag_encode(int64_t value) {
  return (uint64_t)value << 1 ^ -((uint64_t)value >> 63);
}

/* Little-endian integers of `size` bytes. */
static inline uint64_t little_endian_take(struct cursor *cursor, size_t size) {
  struct slice bytes = cursor_take(cursor, size);
  uint64_t value = 0;
  for (size_t i = 0; i < bytes.length; i++) value |= (uint64_t)bytes.data[i] << 8 * i;
  return value;
}

static inline void little_endian_put(struct buffer *out, uint64_t value, size_t size) {
  value = htole64(value);
  buffer_append(out, &value, size);
}

#endif
