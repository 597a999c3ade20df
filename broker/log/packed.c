/* Integers inside a record are zigzag varints. */
#include "log/packed.h"

#include "log/record_headers.h"

/* ------------------------------------------------------------------ varints */

static int64_t read_varint(struct cursor *cursor, unsigned max_bytes) {
  uint64_t value = 0;
  for (unsigned i = 0; i < max_bytes; i++) {
    uint8_t byte = cursor_u8(cursor);
    value |= (uint64_t)(byte & 0x7F) << (7 * i);
    if (byte < 0x80) return (int64_t)(value >> 1) ^ -(int64_t)(value & 1);
  }
  cursor->failed = true;
  return 0;
}

static int32_t read_varint32(struct cursor *cursor) {
  int64_t value = read_varint(cursor, 5);
  if (value < INT32_MIN || value > INT32_MAX) cursor->failed = true;
  return (int32_t)value;
}

static uint64_t zigzag(int64_t value) {
  return (uint64_t)value << 1 ^ (uint64_t)(value >> 63);
}

static size_t varint_size(int64_t value) {
  uint64_t rest = zigzag(value) | 1;
  return (size_t)(63 - __builtin_clzll(rest)) / 7 + 1;
}

static uint8_t *put_varint(uint8_t *at, int64_t value) {
  uint64_t rest = zigzag(value);
  for (; rest >= 0x80; rest >>= 7) *at++ = (uint8_t)(rest | 0x80);
  *at++ = (uint8_t)rest;
  return at;
}

/* ------------------------------------------------------------------ decoding */

void packed_reader_begin(struct packed_reader *reader, struct slice plain, int32_t record_count,
                         int64_t base_timestamp, struct arena *arena) {
  *reader = (struct packed_reader){.cursor = cursor_over(plain),
                                   .record_count = record_count,
                                   .base_timestamp = base_timestamp,
                                   .is_dense = true,
                                   .arena = arena,
                                   .max_header_bytes = SIZE_MAX};
}

/* Reads length-prefixed bytes; a length of -1 means null. */
static struct slice read_bytes(struct cursor *cursor) {
  int32_t length = read_varint32(cursor);
  if (length < -1) cursor->failed = true;
  return length < 0 || cursor->failed ? slice_of(NULL, 0) : cursor_take(cursor, (size_t)length);
}

/* Converts the record headers to the block format of log/headers.h. */
static void read_headers(struct packed_reader *reader, struct cursor *cursor, int32_t count,
                         struct log_record *record) {
  /* A header takes at least two bytes on the wire, and eight plus its key and value in the
   * block. */
  if (count < 0 || (size_t)count > cursor_remaining(cursor) / 2) {
    cursor->failed = true;
    return;
  }
  if (count == 0) return;
  size_t size = 4 + 6 * (size_t)count + cursor_remaining(cursor);
  if (size > reader->max_header_bytes) {
    reader->is_too_large = cursor->failed = true;
    return;
  }
  uint8_t *block = arena_try_allocate(reader->arena, size);
  uint8_t *at = block + 4;
  for (int32_t i = 0; i < count; i++) {
    struct slice key = read_bytes(cursor), value = read_bytes(cursor);
    if (key.data == NULL) cursor->failed = true;
    if (cursor->failed) return;
    record_header_to_field(key, value, record);
    uint32_t key_length = htobe32((uint32_t)key.length);
    uint32_t value_length = value.data ? htobe32((uint32_t)value.length) : UINT32_MAX;
    memcpy(at, &key_length, 4);
    memcpy(at + 4, key.data, key.length);
    memcpy(at + 4 + key.length, &value_length, 4);
    if (value.data) memcpy(at + 8 + key.length, value.data, value.length);
    at += 8 + key.length + value.length;
  }
  uint32_t stored = htobe32((uint32_t)count);
  memcpy(block, &stored, 4);
  record->headers = slice_of(block, (size_t)(at - block));
}

bool packed_reader_next(struct packed_reader *reader, struct log_record *record) {
  struct cursor *cursor = &reader->cursor;
  if (cursor->failed || reader->index == reader->record_count) return false;
  int32_t length = read_varint32(cursor);
  if (length < 0) cursor->failed = true;
  struct cursor body = cursor_over(cursor_take(cursor, cursor->failed ? 0 : (size_t)length));
  *record = (struct log_record){0};
  (void)cursor_u8(&body); /* attributes; unused */
  int64_t timestamp_delta = read_varint(&body, 10);
  record->offset = read_varint32(&body);
  if (record->offset != reader->index) reader->is_dense = false;
  record->key = read_bytes(&body);
  record->payload = read_bytes(&body);
  read_headers(reader, &body, read_varint32(&body), record);
  /* Every timestamp is kept, including -1 (no timestamp). The sum wraps around, as it does in
   * Java. */
  record->has_timestamp = true;
  record->timestamp = (int64_t)((uint64_t)reader->base_timestamp + (uint64_t)timestamp_delta);
  if (!cursor_is_finished(&body)) cursor->failed = true;
  reader->index++;
  reader->record_bytes = (size_t)length;
  return !cursor->failed;
}

bool packed_reader_is_finished(const struct packed_reader *reader) {
  return reader->index == reader->record_count && cursor_is_finished(&reader->cursor);
}

/* ------------------------------------------------------------------ encoding */

static uint8_t *put_bytes(uint8_t *at, struct slice bytes) {
  at = put_varint(at, bytes.data ? (int64_t)bytes.length : -1);
  if (bytes.data) memcpy(at, bytes.data, bytes.length);
  return at + bytes.length;
}

static size_t bytes_size(struct slice bytes) {
  return bytes.data ? varint_size((int64_t)bytes.length) + bytes.length : 1;
}

/* Returns the number of headers in a stored block, and adds their encoded size to `*bytes`. */
static uint32_t measure_headers(struct slice stored, size_t *bytes) {
  struct cursor block = cursor_over(stored);
  uint32_t count = cursor_u32(&block);
  struct slice key, value;
  for (uint32_t i = 0; i < count && record_header_next(&block, &key, &value); i++) {
    *bytes += bytes_size(key) + bytes_size(value);
  }
  return block.failed ? 0 : count;
}

static uint8_t *put_headers(uint8_t *at, struct slice stored, uint32_t count) {
  struct cursor block = cursor_over(stored);
  struct slice key, value;
  (void)cursor_u32(&block);
  for (uint32_t i = 0; i < count; i++) {
    if (record_header_next(&block, &key, &value)) at = put_bytes(put_bytes(at, key), value);
  }
  return at;
}

/* Returns the encoded size of the record's key, value and headers. */
static size_t measure_content(const struct log_record *record, const struct record_own_headers *own,
                              uint32_t *header_count) {
  size_t bytes = bytes_size(record->key) + bytes_size(record->payload);
  *header_count = record->headers.length ? measure_headers(record->headers, &bytes) : 0;
  for (unsigned i = 0; i < own->count; i++) {
    bytes += bytes_size(slice_text(own->items[i].key)) + bytes_size(own->items[i].value);
  }
  return bytes + varint_size((int64_t)*header_count + own->count);
}

size_t packed_measure_record(const struct log_record *record) {
  struct record_own_headers own;
  uint32_t header_count;
  record_headers_of_fields(record, &own);
  size_t length = 1 + varint_size(INT64_MAX) + varint_size(INT32_MAX) +
                  measure_content(record, &own, &header_count);
  return varint_size((int64_t)length) + length;
}

void packed_add_record(const struct log_record *record, int64_t timestamp_delta,
                       int64_t offset_delta, struct buffer *out) {
  struct record_own_headers own;
  record_headers_of_fields(record, &own);
  uint32_t header_count;
  size_t length = 1 + varint_size(timestamp_delta) + varint_size(offset_delta) +
                  measure_content(record, &own, &header_count);
  uint8_t *start = buffer_extend(out, varint_size((int64_t)length) + length);
  uint8_t *at = put_varint(start, (int64_t)length);
  *at++ = 0;
  at = put_varint(put_varint(at, timestamp_delta), offset_delta);
  at = put_bytes(put_bytes(at, record->key), record->payload);
  at = put_varint(at, (int64_t)header_count + own.count);
  at = put_headers(at, record->headers, header_count);
  for (unsigned i = 0; i < own.count; i++) {
    at = put_bytes(put_bytes(at, slice_text(own.items[i].key)), own.items[i].value);
  }
}
