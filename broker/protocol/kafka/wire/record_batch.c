/* A batch is a 61-byte header followed by the records, optionally compressed as a whole.
 * log/packed.c reads and writes the records. */
#include "protocol/kafka/wire/record_batch.h"

#include "base/crc32c.h"

/* Byte offsets of header fields. */
#define BATCH_LENGTH_AT 8u
#define BATCH_MAGIC_AT 16u
#define BATCH_CRC_AT 17u
#define BATCH_SUMMED_AT 21u
#define BATCH_PRODUCER_AT 43u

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

static void read_producer(struct cursor *cursor, struct record_batch *batch) {
  batch->producer_id = (int64_t)cursor_u64(cursor);
  batch->producer_epoch = (int16_t)cursor_u16(cursor);
  batch->base_sequence = (int32_t)cursor_u32(cursor);
}

bool record_batch_peek_producer(struct slice bytes, struct record_batch *batch) {
  if (bytes.length < RECORD_BATCH_HEADER_SIZE) return false;
  struct cursor cursor = cursor_over(bytes);
  (void)cursor_take(&cursor, BATCH_PRODUCER_AT);
  read_producer(&cursor, batch);
  return batch->producer_id >= 0;
}

enum kafka_error record_batch_open(struct slice bytes, int produce_version,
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
  read_producer(&cursor, batch);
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
  uint32_t actual = crc32c(slice_of(bytes.data + BATCH_SUMMED_AT, bytes.length - BATCH_SUMMED_AT));
  if (actual != crc) {
    *reason =
        arena_format(arena, "batch checksum mismatch: stored %08x, computed %08x", crc, actual);
    return KAFKA_CORRUPT_MESSAGE;
  }
  *reason = check_header_fields(batch, last_offset_delta, arena);
  return *reason ? KAFKA_INVALID_RECORD : KAFKA_NONE;
}

enum kafka_error record_batch_decompress(struct record_batch *batch, struct compress_budget *budget,
                                         struct buffer *plain, const char **reason) {
  enum compression codec = (enum compression)(batch->attributes & RECORD_BATCH_CODEC);
  if (codec == COMPRESSION_NONE) return KAFKA_NONE;
  *reason = compress_decode_unsized(codec, batch->records, PACKED_MAX_PLAIN, budget, plain);
  if (*reason == compress_too_long || *reason == compress_over_budget)
    return KAFKA_MESSAGE_TOO_LARGE;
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

/* The header fields that depend on how the records were encoded. */
struct batch_header {
  int64_t first_offset, last_offset;
  int64_t base_timestamp, max_timestamp;
  uint32_t record_count;
  unsigned attributes;
};

/* Appends the records in the header's offset range, and sets its count and max timestamp. */
static void append_records(const struct log_batch *batch, struct batch_header *header,
                           struct buffer *out) {
  int64_t appended_ms = batch->appended_at / 1000;
  struct batch_iterator iterator;
  struct log_record record;
  batch_iterator_begin(&iterator, batch);
  while (batch_iterator_next(&iterator, &record) && record.offset <= header->last_offset) {
    if (record.offset < header->first_offset) continue;
    int64_t timestamp = record.has_timestamp ? record.timestamp : appended_ms;
    if (header->record_count++ == 0 || timestamp > header->max_timestamp) {
      header->max_timestamp = timestamp;
    }
    packed_add_record(&record, timestamp - header->base_timestamp,
                      record.offset - header->first_offset, out);
  }
}

/* Returns the first record's timestamp, or 0 if the delta to another record's would overflow. */
static int64_t choose_base_timestamp(const struct log_batch *batch) {
  struct log_batch_timestamps timestamps = log_batch_find_timestamps(batch);
  int64_t delta;
  bool overflows = __builtin_sub_overflow(timestamps.min, timestamps.first, &delta) ||
                   __builtin_sub_overflow(timestamps.max, timestamps.first, &delta);
  return overflows ? 0 : timestamps.first;
}

/* Fills the RECORD_BATCH_HEADER_SIZE bytes at `position`. The records may be elsewhere. */
static void write_header(const struct log_batch *batch, const struct batch_header *header,
                         struct slice records, struct buffer *out, size_t position) {
  struct buffer room = {.data = out->data + position, .capacity = RECORD_BATCH_HEADER_SIZE};
  unsigned attributes =
      header->attributes | (batch->transaction_id ? RECORD_BATCH_TRANSACTIONAL : 0u);
  buffer_append_u64(&room, (uint64_t)header->first_offset);
  buffer_append_u32(&room,
                    (uint32_t)(RECORD_BATCH_HEADER_SIZE - BATCH_LENGTH_AT - 4 + records.length));
  buffer_append_u32(&room, (uint32_t)batch->log_epoch);
  buffer_append_u8(&room, BATCH_MAGIC);
  buffer_append_u32(&room, 0); /* CRC; set below */
  buffer_append_u16(&room, (uint16_t)attributes);
  buffer_append_u32(&room, (uint32_t)(header->last_offset - header->first_offset));
  buffer_append_u64(&room, (uint64_t)header->base_timestamp);
  buffer_append_u64(&room, (uint64_t)header->max_timestamp);
  /* Consumers tell transactions apart only by producer ID, so the broker's transaction number is
   * sent in that field. */
  buffer_append_u64(&room, batch->transaction_id ? (uint64_t)batch->transaction_id : UINT64_MAX);
  buffer_append_u16(&room, batch->transaction_id ? 0 : UINT16_MAX);
  buffer_append_u32(&room, UINT32_MAX); /* sequence */
  buffer_append_u32(&room, header->record_count);
  uint32_t crc = crc32c(slice_of(room.data + BATCH_SUMMED_AT, room.length - BATCH_SUMMED_AT));
  buffer_patch_u32(&room, BATCH_CRC_AT, crc32c_continue(crc, records));
}

void record_batch_encode_header(const struct log_batch *batch, struct buffer *out) {
  const struct packed_records *packed = &batch->packed;
  const struct batch_header header = {
      .first_offset = batch->base_offset,
      .last_offset = batch->last_offset,
      .base_timestamp = packed->base_timestamp,
      .max_timestamp = packed->uses_append_time ? batch->appended_at / 1000 : packed->max_timestamp,
      .record_count = batch->record_count,
      .attributes = batch->compression | (packed->uses_append_time ? RECORD_BATCH_LOG_TIME : 0u)};
  size_t start = out->length;
  buffer_extend(out, RECORD_BATCH_HEADER_SIZE);
  write_header(batch, &header, packed->bytes, out, start);
}

/* If the codec fails, the records are appended uncompressed. */
static void append_compressed(const struct log_batch *batch, struct batch_header *header,
                              struct compression_choice compression, struct buffer *out) {
  struct buffer plain = {0};
  buffer_reserve(&plain, batch->memory);
  append_records(batch, header, &plain);
  if (compress_encode_records(compression, buffer_slice(&plain), out)) {
    buffer_append_slice(out, buffer_slice(&plain));
  } else {
    header->attributes |= compression.codec;
  }
  buffer_release(&plain);
}

void record_batch_encode_compressed(const struct log_batch *batch, int64_t first_offset,
                                    int64_t last_offset, struct compression_choice compression,
                                    struct buffer *out) {
  struct batch_header header = {
      .first_offset = first_offset > batch->base_offset ? first_offset : batch->base_offset,
      .last_offset = last_offset < batch->last_offset ? last_offset : batch->last_offset};
  size_t start = out->length, body = start + RECORD_BATCH_HEADER_SIZE;
  buffer_extend(out, RECORD_BATCH_HEADER_SIZE);
  if (batch->kind != BATCH_DATA) {
    header.base_timestamp = header.max_timestamp = batch->appended_at / 1000;
    header.record_count = 1;
    header.attributes = RECORD_BATCH_CONTROL;
    append_marker(batch, out);
  } else {
    header.base_timestamp = header.max_timestamp = choose_base_timestamp(batch);
    header.attributes = batch->columns[COLUMN_TIMESTAMPS].length ? 0u : RECORD_BATCH_LOG_TIME;
    if (compression.codec) {
      append_compressed(batch, &header, compression, out);
    } else {
      append_records(batch, &header, out);
    }
  }
  write_header(batch, &header, slice_of(out->data + body, out->length - body), out, start);
}

void record_batch_encode_some(const struct log_batch *batch, int64_t first_offset,
                              int64_t last_offset, struct buffer *out) {
  record_batch_encode_compressed(batch, first_offset, last_offset, (struct compression_choice){0},
                                 out);
}

void record_batch_encode(const struct log_batch *batch, struct buffer *out) {
  record_batch_encode_some(batch, batch->base_offset, batch->last_offset, out);
}
