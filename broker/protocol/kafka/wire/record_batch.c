/* A batch is a 61-byte header followed by the records, optionally compressed as a whole. Integers
 * inside a record are zigzag varints. */
#include "protocol/kafka/wire/record_batch.h"

#include "base/crc32c.h"
#include "log/record_headers.h"

/* Byte offsets of header fields. */
#define BATCH_LENGTH_AT 8u
#define BATCH_MAGIC_AT 16u
#define BATCH_CRC_AT 17u
#define BATCH_SUMMED_AT 21u
#define BATCH_MAX_TIMESTAMP_AT 35u
#define BATCH_COUNT_AT 57u

#define BATCH_MAGIC 2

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

/* Returns NULL, or the reason why the header's attributes and counters are invalid. */
static const char *check_header_fields(const struct record_batch *batch, int32_t last_offset_delta,
                                       struct arena *arena) {
  if (batch->record_count < 1) {
    return arena_format(arena, "invalid record count %d: expected at least 1", batch->record_count);
  }
  if (last_offset_delta != batch->record_count - 1) {
    return arena_format(arena, "last offset delta %d does not match record count %d",
                        last_offset_delta, batch->record_count);
  }
  if (batch->attributes & RECORD_BATCH_CONTROL) return "clients cannot write control batches";
  if (batch->producer_id >= 0 && batch->base_sequence < 0) {
    return arena_format(arena, "invalid base sequence %d for producer %lld: must not be negative",
                        batch->base_sequence, (long long)batch->producer_id);
  }
  return NULL;
}

enum kafka_error record_batch_open(struct slice bytes, int produce_version, size_t max_bytes,
                                   struct record_batch *batch, struct arena *arena,
                                   const char **reason) {
  struct cursor cursor = cursor_over(bytes);
  if (bytes.length > BATCH_MAGIC_AT && bytes.data[BATCH_MAGIC_AT] != BATCH_MAGIC) {
    *reason = arena_format(arena, "unsupported message format v%d: expected v2",
                           bytes.data[BATCH_MAGIC_AT]);
    return bytes.data[BATCH_MAGIC_AT] < BATCH_MAGIC ? KAFKA_INVALID_RECORD : KAFKA_CORRUPT_MESSAGE;
  }
  if (bytes.length < RECORD_BATCH_HEADER_SIZE) {
    *reason = arena_format(arena, "batch of %zu bytes is shorter than its header", bytes.length);
    return KAFKA_INVALID_RECORD;
  }
  int64_t base_offset = (int64_t)cursor_u64(&cursor);
  uint32_t length = cursor_u32(&cursor);
  (void)cursor_take(&cursor, BATCH_CRC_AT - BATCH_LENGTH_AT - 4);
  uint32_t crc = cursor_u32(&cursor);
  batch->attributes = cursor_u16(&cursor);
  int32_t last_offset_delta = (int32_t)cursor_u32(&cursor);
  batch->base_timestamp = (int64_t)cursor_u64(&cursor);
  (void)cursor_u64(&cursor); /* max timestamp; recomputed from the records */
  batch->producer_id = (int64_t)cursor_u64(&cursor);
  batch->producer_epoch = (int16_t)cursor_u16(&cursor);
  batch->base_sequence = (int32_t)cursor_u32(&cursor);
  batch->record_count = (int32_t)cursor_u32(&cursor);
  batch->records = slice_of(cursor.position, cursor_remaining(&cursor));
  if (length != bytes.length - BATCH_LENGTH_AT - 4) {
    *reason =
        arena_format(arena, "batch length is %u, but %zu bytes follow: expected exactly one batch",
                     length, bytes.length - BATCH_LENGTH_AT - 4);
    return KAFKA_INVALID_RECORD;
  }
  if ((batch->attributes & RECORD_BATCH_CODEC) == COMPRESSION_ZSTD && produce_version < 7) {
    *reason = arena_format(arena, "zstd compression requires Produce version 7 or later, not %d",
                           produce_version);
    return KAFKA_UNSUPPORTED_COMPRESSION_TYPE;
  }
  if (base_offset != 0) {
    *reason = arena_format(arena, "invalid base offset %lld: expected 0", (long long)base_offset);
    return KAFKA_INVALID_RECORD;
  }
  if (bytes.length > max_bytes) {
    *reason = arena_format(arena, "batch of %zu bytes is larger than max.message.bytes (%zu)",
                           bytes.length, max_bytes);
    return KAFKA_MESSAGE_TOO_LARGE;
  }
  uint32_t actual = crc32c(slice_of(bytes.data + BATCH_SUMMED_AT, bytes.length - BATCH_SUMMED_AT));
  if (actual != crc) {
    *reason =
        arena_format(arena, "batch checksum mismatch: stored %08x, computed %08x", crc, actual);
    return KAFKA_CORRUPT_MESSAGE;
  }
  *reason = check_header_fields(batch, last_offset_delta, arena);
  return *reason ? KAFKA_INVALID_RECORD : KAFKA_NONE;
}

enum kafka_error record_batch_decompress(struct record_batch *batch, uint32_t max_bytes,
                                         struct buffer *plain, const char **reason) {
  enum compression codec = (enum compression)(batch->attributes & RECORD_BATCH_CODEC);
  if (codec == COMPRESSION_NONE) return KAFKA_NONE;
  *reason = compress_decode_unsized(codec, batch->records, max_bytes, plain);
  if (*reason == compress_too_long) return KAFKA_MESSAGE_TOO_LARGE;
  if (*reason) return KAFKA_INVALID_RECORD;
  batch->records = buffer_slice(plain);
  batch->attributes &= ~(unsigned)RECORD_BATCH_CODEC;
  return KAFKA_NONE;
}

void record_batch_read(struct record_batch_reader *reader, const struct record_batch *batch,
                       struct arena *arena) {
  *reader = (struct record_batch_reader){
      .batch = batch, .cursor = cursor_over(batch->records), .arena = arena};
}

/* Reads length-prefixed bytes; a length of -1 means null. */
static struct slice read_bytes(struct cursor *cursor) {
  int32_t length = read_varint32(cursor);
  if (length < -1) cursor->failed = true;
  return length < 0 || cursor->failed ? slice_of(NULL, 0) : cursor_take(cursor, (size_t)length);
}

/* Converts the record headers to the block format of log/headers.h. */
static void read_headers(struct record_batch_reader *reader, struct cursor *cursor, int32_t count,
                         struct log_record *record) {
  /* A header takes at least two bytes on the wire, and eight plus its key and value in the
   * block. */
  if (count < 0 || (size_t)count > cursor_remaining(cursor) / 2) {
    cursor->failed = true;
    return;
  }
  if (count == 0) return;
  uint8_t *block = arena_allocate(reader->arena, 4 + 8 * (size_t)count + cursor_remaining(cursor));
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

bool record_batch_next(struct record_batch_reader *reader, struct log_record *record) {
  const struct record_batch *batch = reader->batch;
  struct cursor *cursor = &reader->cursor;
  if (cursor->failed || reader->index == batch->record_count) return false;
  int32_t length = read_varint32(cursor);
  if (length < 0) cursor->failed = true;
  struct cursor body = cursor_over(cursor_take(cursor, cursor->failed ? 0 : (size_t)length));
  *record = (struct log_record){0};
  (void)cursor_u8(&body); /* attributes; unused */
  int64_t timestamp_delta = read_varint(&body, 10);
  (void)read_varint32(&body); /* offset delta; offsets are assigned sequentially */
  record->key = read_bytes(&body);
  record->payload = read_bytes(&body);
  read_headers(reader, &body, read_varint32(&body), record);
  /* Every timestamp is kept, including -1 (no timestamp). The sum wraps around, as it does in
   * Java. */
  record->has_timestamp = true;
  record->timestamp = (int64_t)((uint64_t)batch->base_timestamp + (uint64_t)timestamp_delta);
  if (!cursor_is_finished(&body)) cursor->failed = true;
  reader->index++;
  reader->record_bytes = (size_t)length;
  return !cursor->failed;
}

bool record_batch_is_read(const struct record_batch_reader *reader) {
  return reader->index == reader->batch->record_count && cursor_is_finished(&reader->cursor);
}

/* ------------------------------------------------------------------ encoding */

static uint8_t *put_bytes(uint8_t *at, struct slice bytes) {
  at = put_varint(at, bytes.data ? (int64_t)bytes.length : -1);
  if (bytes.length) memcpy(at, bytes.data, bytes.length);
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

size_t record_batch_measure_record(const struct log_record *record) {
  struct record_own_headers own;
  uint32_t header_count;
  record_headers_of_fields(record, &own);
  size_t length = 1 + varint_size(INT64_MAX) + varint_size(INT32_MAX) +
                  measure_content(record, &own, &header_count);
  return varint_size((int64_t)length) + length;
}

static void append_record(const struct log_record *record, int64_t timestamp_delta,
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

static void append_marker(const struct log_batch *batch, struct buffer *out) {
  uint8_t key[4] = {0, 0, 0, batch->kind == BATCH_COMMIT_MARKER};
  static const uint8_t value[6];
  const struct log_record record = {.key = slice_of(key, sizeof key),
                                    .payload = slice_of(value, sizeof value)};
  append_record(&record, 0, 0, out);
}

/* Appends and counts the records in the offset range. Returns the max timestamp. */
static int64_t append_records(const struct log_batch *batch, int64_t first_offset,
                              int64_t last_offset, int64_t base_timestamp, int64_t appended_ms,
                              struct buffer *out, uint32_t *count) {
  int64_t greatest = base_timestamp;
  struct batch_iterator iterator;
  struct log_record record;
  batch_iterator_begin(&iterator, batch);
  while (batch_iterator_next(&iterator, &record) && record.offset <= last_offset) {
    if (record.offset < first_offset) continue;
    int64_t timestamp = record.has_timestamp ? record.timestamp : appended_ms;
    if (*count == 0 || timestamp > greatest) greatest = timestamp;
    append_record(&record, timestamp - base_timestamp, record.offset - first_offset, out);
    (*count)++;
  }
  return greatest;
}

/* Returns the first record's timestamp, or 0 if the delta to another record's would overflow. */
static int64_t choose_base_timestamp(const struct log_batch *batch) {
  struct log_batch_timestamps timestamps = log_batch_find_timestamps(batch);
  int64_t delta;
  bool overflows = __builtin_sub_overflow(timestamps.min, timestamps.first, &delta) ||
                   __builtin_sub_overflow(timestamps.max, timestamps.first, &delta);
  return overflows ? 0 : timestamps.first;
}

void record_batch_encode(const struct log_batch *batch, struct buffer *out) {
  buffer_reserve(out, batch->memory); /* an estimate, to avoid reallocation */
  record_batch_encode_some(batch, batch->base_offset, batch->last_offset, out);
}

void record_batch_encode_some(const struct log_batch *batch, int64_t first_offset,
                              int64_t last_offset, struct buffer *out) {
  bool is_marker = batch->kind != BATCH_DATA;
  bool has_timestamps = batch->columns[COLUMN_TIMESTAMPS].length > 0;
  int64_t appended_ms = batch->appended_at / 1000;
  int64_t base_timestamp = is_marker ? appended_ms : choose_base_timestamp(batch);
  unsigned attributes = (is_marker ? RECORD_BATCH_CONTROL : 0u) |
                        (batch->transaction_id ? RECORD_BATCH_TRANSACTIONAL : 0u) |
                        (has_timestamps || is_marker ? 0u : RECORD_BATCH_LOG_TIME);
  size_t start = out->length;
  if (first_offset < batch->base_offset) first_offset = batch->base_offset;
  if (last_offset > batch->last_offset) last_offset = batch->last_offset;
  buffer_append_u64(out, (uint64_t)first_offset);
  buffer_append_u32(out, 0); /* length; set below, like the CRC */
  buffer_append_u32(out, (uint32_t)batch->log_epoch);
  buffer_append_u8(out, BATCH_MAGIC);
  buffer_append_u32(out, 0);
  buffer_append_u16(out, (uint16_t)attributes);
  buffer_append_u32(out, (uint32_t)(last_offset - first_offset));
  buffer_append_u64(out, (uint64_t)base_timestamp);
  buffer_append_u64(out, (uint64_t)base_timestamp); /* max timestamp; set below */
  /* Consumers tell transactions apart only by producer ID, so the broker's transaction number is
   * sent in that field. */
  buffer_append_u64(out, batch->transaction_id ? (uint64_t)batch->transaction_id : UINT64_MAX);
  buffer_append_u16(out, batch->transaction_id ? 0 : UINT16_MAX);
  buffer_append_u32(out, UINT32_MAX); /* sequence */
  buffer_append_u32(out, 0);          /* record count; set below */
  int64_t greatest = base_timestamp;
  uint32_t count = is_marker;
  if (is_marker) {
    append_marker(batch, out);
  } else {
    greatest =
        append_records(batch, first_offset, last_offset, base_timestamp, appended_ms, out, &count);
  }
  uint64_t stored = htobe64((uint64_t)greatest);
  memcpy(out->data + start + BATCH_MAX_TIMESTAMP_AT, &stored, sizeof stored);
  buffer_patch_u32(out, start + BATCH_COUNT_AT, count);
  buffer_patch_u32(out, start + BATCH_LENGTH_AT,
                   (uint32_t)(out->length - start - BATCH_LENGTH_AT - 4));
  struct slice summed =
      slice_of(out->data + start + BATCH_SUMMED_AT, out->length - start - BATCH_SUMMED_AT);
  buffer_patch_u32(out, start + BATCH_CRC_AT, crc32c(summed));
}
