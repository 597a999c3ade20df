/* The wire format of headers is the storage format (log/headers.h), so they are copied as is. */
#include "protocol/srwv/wire/records.h"

#include <endian.h>
#include <string.h>

#include "log/record_headers.h"

/* ------------------------------------------------------------------ decoding */

/* Reads length-prefixed bytes; a negative length means null. */
static struct slice read_bytes(struct cursor *cursor) {
  int32_t length = (int32_t)cursor_u32(cursor);
  return length < 0 ? slice_of(NULL, 0) : cursor_take(cursor, (size_t)length);
}

/* Skips the headers, setting the record fields that they carry. */
static void read_headers(struct cursor *cursor, uint32_t count, struct log_record *record) {
  struct slice key, value;
  for (uint32_t i = 0; i < count && record_header_next(cursor, &key, &value); i++) {
    record_header_to_field(key, value, record);
  }
}

bool srwv_record_read(struct cursor *cursor, struct log_record *record) {
  *record = (struct log_record){0};
  record->key = read_bytes(cursor);
  record->payload = read_bytes(cursor);
  const uint8_t *block = cursor->position;
  int32_t count = (int32_t)cursor_u32(cursor);
  if (count > 0) {
    read_headers(cursor, (uint32_t)count, record);
    if (cursor->failed) return false;
    record->headers = slice_of(block, (size_t)(cursor->position - block));
  }
  return !cursor->failed;
}

/* ------------------------------------------------------------------ encoding */

static uint8_t *put_number(uint8_t *at, uint32_t value) {
  uint32_t bytes = htobe32(value);
  memcpy(at, &bytes, sizeof bytes);
  return at + sizeof bytes;
}

static uint8_t *put_long(uint8_t *at, int64_t value) {
  uint64_t bytes = htobe64((uint64_t)value);
  memcpy(at, &bytes, sizeof bytes);
  return at + sizeof bytes;
}

static uint8_t *put_bytes(uint8_t *at, struct slice bytes) {
  at = put_number(at, bytes.data ? (uint32_t)bytes.length : UINT32_MAX);
  if (bytes.data) memcpy(at, bytes.data, bytes.length);
  return at + bytes.length;
}

static uint8_t *put_start(uint8_t *at, const struct log_record *record, int64_t appended_ms) {
  at = put_long(at, record->offset);
  at = put_long(at, log_record_time(record, appended_ms));
  return put_bytes(at, record->key);
}

/* Offset, timestamp, key length and value length. */
#define RECORD_FIXED_SIZE 24u

static size_t record_size(const struct log_record *record, const struct record_own_headers *own) {
  size_t size = RECORD_FIXED_SIZE + record->key.length + record->payload.length +
                (record->headers.length ? record->headers.length : 4);
  for (unsigned i = 0; i < own->count; i++) {
    size += 8 + strlen(own->items[i].key) + own->items[i].value.length;
  }
  return size;
}

size_t srwv_record_size(const struct log_record *record) {
  struct record_own_headers own;
  record_headers_of_fields(record, &own);
  return record_size(record, &own);
}

void srwv_record_append(const struct log_record *record, int64_t appended_ms, struct buffer *out) {
  struct record_own_headers own;
  record_headers_of_fields(record, &own);
  uint8_t *at = put_start(buffer_extend(out, record_size(record, &own)), record, appended_ms);
  at = put_bytes(at, record->payload);
  uint32_t count = 0;
  if (record->headers.length) {
    struct cursor cursor = cursor_over(record->headers);
    count = cursor_u32(&cursor);
    memcpy(at, record->headers.data, record->headers.length);
  }
  put_number(at, count + own.count);
  at += record->headers.length ? record->headers.length : 4;
  for (unsigned i = 0; i < own.count; i++) {
    at = put_bytes(put_bytes(at, slice_text(own.items[i].key)), own.items[i].value);
  }
}

void srwv_record_append_pushed(const struct log_record *record, int64_t appended_ms,
                               struct buffer *out) {
  size_t size = RECORD_FIXED_SIZE + record->key.length + record->payload.length;
  uint8_t *at = put_start(buffer_extend(out, size), record, appended_ms);
  put_bytes(at, record->payload.data ? record->payload : slice_text(""));
}
