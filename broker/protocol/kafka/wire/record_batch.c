/* A batch is a 61-byte header followed by the records, optionally compressed as a whole.
 * log/packed.c reads and writes the records. */
#include "protocol/kafka/wire/record_batch.h"

#include "base/crc32c.h"

/* Byte offsets of header fields. */
#define BATCH_LENGTH_AT 8u
#define BATCH_MAGIC_AT 16u
#define BATCH_CRC_AT 17u
#define BATCH_SUMMED_AT 21u
#define BATCH_MAX_TIMESTAMP_AT 35u
#define BATCH_COUNT_AT 57u

#define BATCH_MAGIC 2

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

void record_batch_read(struct packed_reader *reader, const struct record_batch *batch,
                       struct arena *arena) {
  packed_reader_begin(reader, batch->records, batch->record_count, batch->base_timestamp, arena);
}

/* ------------------------------------------------------------------ encoding */

static void append_marker(const struct log_batch *batch, struct buffer *out) {
  uint8_t key[4] = {0, 0, 0, batch->kind == BATCH_COMMIT_MARKER};
  static const uint8_t value[6];
  const struct log_record record = {.key = slice_of(key, sizeof key),
                                    .payload = slice_of(value, sizeof value)};
  packed_add_record(&record, 0, 0, out);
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
    packed_add_record(&record, timestamp - base_timestamp, record.offset - first_offset, out);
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
