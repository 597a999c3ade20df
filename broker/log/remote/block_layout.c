#include "log/remote/block_layout.h"

#include <assert.h>

#include "db/array.h"

static_assert(COLUMN_COUNT == 13, "another column needs a new BLOCK_FORMAT_VERSION");

/* Three numbers for each section, and the format version. */
#define TRAILER_SIZE (BLOCK_SECTION_COUNT * 12u + 4u)

enum placement { ARRAY_ABSENT = 0, ARRAY_IN_PAGE = 1, ARRAY_INLINE = 2 };

void block_append_trailer(struct buffer *out,
                          const struct block_section sections[BLOCK_SECTION_COUNT]) {
  for (int i = 0; i < BLOCK_SECTION_COUNT; i++) {
    buffer_append_u32(out, sections[i].position);
    buffer_append_u32(out, sections[i].length);
    buffer_append_u32(out, sections[i].plain_length);
  }
  buffer_append_u32(out, BLOCK_FORMAT_VERSION);
}

/* The last `length` bytes, or none if the block is shorter. */
static struct cursor cursor_over_end(struct slice block, size_t length) {
  if (block.length < length) return cursor_over(slice_of(NULL, 0));
  return cursor_over(slice_of(block.data + block.length - length, length));
}

const char *block_read_trailer(struct slice block,
                               struct block_section sections[BLOCK_SECTION_COUNT]) {
  struct cursor version = cursor_over_end(block, 4), trailer = cursor_over_end(block, TRAILER_SIZE);
  if (cursor_u32(&version) != BLOCK_FORMAT_VERSION) return "unsupported format version of block";
  for (int i = 0; i < BLOCK_SECTION_COUNT; i++) {
    sections[i].position = cursor_u32(&trailer);
    sections[i].length = cursor_u32(&trailer);
    sections[i].plain_length = cursor_u32(&trailer);
    uint64_t end = (uint64_t)sections[i].position + sections[i].length;
    if (end + TRAILER_SIZE > block.length) return "invalid trailer in block";
  }
  return NULL;
}

enum parquet_column block_page_of(enum column column) {
  switch (column) {
    case COLUMN_PAYLOADS:
      return PARQUET_PAYLOAD;
    case COLUMN_KEYS:
      return PARQUET_KEY;
    case COLUMN_TIMESTAMPS:
      return PARQUET_TIMESTAMP;
    case COLUMN_EVENT_TYPES:
      return PARQUET_EVENT_TYPE;
    case COLUMN_SCHEMA_VERSIONS:
      return PARQUET_SCHEMA_VERSION;
    case COLUMN_AGGREGATE_VERSIONS:
      return PARQUET_AGGREGATE_VERSION;
    case COLUMN_METADATA:
      return PARQUET_METADATA;
    case COLUMN_HEADERS:
      return PARQUET_HEADER_KEY;
    default:
      return PARQUET_COLUMN_COUNT;
  }
}

/* ------------------------------------------------------------------ the directory */

static void append_column(struct buffer *out, struct slice array, uint32_t paged_length) {
  if (paged_length) {
    assert(array.length == DB_ARRAY_HEADER_SIZE);
    buffer_append_u8(out, ARRAY_IN_PAGE);
    buffer_append_slice(out, array);
    buffer_append_u32(out, paged_length);
  } else if (array.length) {
    buffer_append_u8(out, ARRAY_INLINE);
    buffer_append_string(out, array);
  } else {
    buffer_append_u8(out, ARRAY_ABSENT);
  }
}

void directory_append_entry(struct buffer *out, struct directory_base *base,
                            const struct directory_entry *entry) {
  const struct log_batch *batch = &entry->batch;
  buffer_append_u64(out, (uint64_t)batch->base_offset - base->last_offset);
  buffer_append_u64(out, (uint64_t)batch->last_offset - (uint64_t)batch->base_offset);
  buffer_append_u64(out, (uint64_t)batch->appended_at - base->appended_at);
  *base = (struct directory_base){(uint64_t)batch->last_offset, (uint64_t)batch->appended_at};
  buffer_append_u32(out, batch->record_count);
  buffer_append_u32(out, (uint32_t)batch->log_epoch);
  buffer_append_u8(out, (uint8_t)batch->kind);
  buffer_append_u8(out, (uint8_t)batch->decision);
  buffer_append_u8(out, batch->has_compression);
  buffer_append_u8(out, (uint8_t)batch->compression);
  buffer_append_string(out, batch->producer_id);
  buffer_append_u64(out, (uint64_t)batch->producer_epoch);
  buffer_append_u64(out, (uint64_t)batch->first_sequence);
  buffer_append_u64(out, (uint64_t)batch->last_sequence - (uint64_t)batch->first_sequence);
  buffer_append_u64(out, (uint64_t)batch->transaction_id);
  buffer_append_string(out, batch->transactional_id);
  buffer_append_string(out, batch->offset_deltas);
  buffer_append_string(out, batch->offsets);
  for (int i = 0; i < COLUMN_COUNT; i++) {
    append_column(out, batch->columns[i], entry->paged_lengths[i]);
  }
}

static bool read_column(struct cursor *directory, struct directory_entry *entry,
                        enum column column) {
  uint8_t placement = cursor_u8(directory);
  if (placement == ARRAY_INLINE) entry->batch.columns[column] = cursor_bytes(directory);
  if (placement != ARRAY_IN_PAGE) return placement <= ARRAY_INLINE;
  entry->batch.columns[column] = cursor_take(directory, DB_ARRAY_HEADER_SIZE);
  entry->paged_lengths[column] = cursor_u32(directory);
  return entry->paged_lengths[column] >= DB_ARRAY_HEADER_SIZE &&
         block_page_of(column) != PARQUET_COLUMN_COUNT && block_batch_has_rows(&entry->batch);
}

bool directory_read_entry(struct cursor *directory, struct directory_base *base,
                          struct directory_entry *entry) {
  *entry = (struct directory_entry){0};
  struct log_batch *batch = &entry->batch;
  batch->base_offset = (int64_t)(base->last_offset += cursor_u64(directory));
  batch->last_offset = (int64_t)(base->last_offset += cursor_u64(directory));
  batch->appended_at = (int64_t)(base->appended_at += cursor_u64(directory));
  batch->record_count = cursor_u32(directory);
  batch->log_epoch = (int32_t)cursor_u32(directory);
  batch->kind = (enum batch_kind)cursor_u8(directory);
  batch->decision = (enum transaction_decision)cursor_u8(directory);
  batch->has_compression = cursor_u8(directory) != 0;
  batch->compression = (enum compression)cursor_u8(directory);
  batch->producer_id = cursor_bytes(directory);
  batch->producer_epoch = (int64_t)cursor_u64(directory);
  batch->first_sequence = (int64_t)cursor_u64(directory);
  batch->last_sequence = (int64_t)((uint64_t)batch->first_sequence + cursor_u64(directory));
  batch->transaction_id = (int64_t)cursor_u64(directory);
  batch->transactional_id = cursor_bytes(directory);
  batch->offset_deltas = cursor_bytes(directory);
  batch->offsets = cursor_bytes(directory);
  for (enum column column = 0; column < COLUMN_COUNT; column++) {
    if (!read_column(directory, entry, column)) return false;
  }
  return !directory->failed && batch->kind <= BATCH_ABORT_MARKER &&
         batch->decision <= TRANSACTION_DECIDED_ABORT && !log_batch_is_undecided(batch);
}

uint64_t directory_entry_memory(const struct directory_entry *entry) {
  const struct log_batch *batch = &entry->batch;
  uint64_t memory = BLOCK_BATCH_MEMORY + batch->producer_id.length +
                    batch->transactional_id.length + batch->offset_deltas.length +
                    batch->offsets.length;
  for (int i = 0; i < COLUMN_COUNT; i++) {
    memory += entry->paged_lengths[i] ? entry->paged_lengths[i] : batch->columns[i].length;
  }
  return memory;
}
