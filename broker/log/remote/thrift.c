#include "log/remote/thrift.h"

#include <assert.h>

/* Field ID deltas and list sizes share a byte with a type. */
#define MAX_NIBBLE 15u

static void append_zigzag(struct buffer *out, int64_t value) {
  buffer_append_varint(out, ((uint64_t)value << 1) ^ (value < 0 ? UINT64_MAX : 0));
}

static void begin_field(struct thrift *thrift, unsigned field, enum thrift_type type) {
  if (field == THRIFT_ELEMENT) return;
  unsigned *last = &thrift->last_field[thrift->depth];
  assert(field > *last && field - *last <= MAX_NIBBLE);
  buffer_append_u8(thrift->out, (uint8_t)((field - *last) << 4 | type));
  *last = field;
}

void thrift_true(struct thrift *thrift, unsigned field) {
  begin_field(thrift, field, THRIFT_TRUE);
}

void thrift_i32(struct thrift *thrift, unsigned field, int32_t value) {
  begin_field(thrift, field, THRIFT_I32);
  append_zigzag(thrift->out, value);
}

void thrift_i64(struct thrift *thrift, unsigned field, int64_t value) {
  begin_field(thrift, field, THRIFT_I64);
  append_zigzag(thrift->out, value);
}

void thrift_binary(struct thrift *thrift, unsigned field, struct slice value) {
  begin_field(thrift, field, THRIFT_BINARY);
  buffer_append_varint(thrift->out, value.length);
  buffer_append_slice(thrift->out, value);
}

void thrift_list(struct thrift *thrift, unsigned field, enum thrift_type type, uint32_t count) {
  begin_field(thrift, field, THRIFT_LIST);
  buffer_append_u8(thrift->out, (uint8_t)((count < MAX_NIBBLE ? count : MAX_NIBBLE) << 4 | type));
  if (count >= MAX_NIBBLE) buffer_append_varint(thrift->out, count);
}

void thrift_begin_struct(struct thrift *thrift, unsigned field) {
  begin_field(thrift, field, THRIFT_STRUCT);
  assert(thrift->depth + 1 < THRIFT_MAX_DEPTH);
  thrift->last_field[++thrift->depth] = 0;
}

void thrift_end_struct(struct thrift *thrift) {
  assert(thrift->depth > 0);
  thrift->depth--;
  buffer_append_u8(thrift->out, 0);
}

void thrift_empty_struct(struct thrift *thrift, unsigned field) {
  thrift_begin_struct(thrift, field);
  thrift_end_struct(thrift);
}
