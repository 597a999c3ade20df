#include "log/batch.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "db/array.h"
#include "log/packed.h"

/* True if the array has `count` elements within its bounds. Checked once per batch, so that
 * iteration needs no error path. */
static bool array_is_valid(struct slice array, uint32_t count, uint32_t type) {
  const uint32_t fixed_size = type == DB_INT8 ? 8 : type == DB_INT4 ? 4 : 0;
  struct cursor cursor;
  if (db_array_open(&cursor, array) != count || db_array_type(array) != type) return false;
  for (uint32_t i = 0; i < count; i++) {
    uint32_t size = cursor_u32(&cursor);
    if (size == DB_ARRAY_NULL) continue;
    if (fixed_size && size != fixed_size) return false;
    cursor_take(&cursor, size);
  }
  return cursor_is_finished(&cursor);
}

/* Deltas must be non-negative, increasing, and within the batch's offset range. */
static bool deltas_are_valid(const struct log_batch *batch) {
  if (!array_is_valid(batch->offset_deltas, batch->record_count, DB_INT4)) return false;
  struct cursor cursor;
  db_array_open(&cursor, batch->offset_deltas);
  int64_t before = -1;
  for (uint32_t i = 0; i < batch->record_count; i++) {
    if (cursor_u32(&cursor) == DB_ARRAY_NULL) return false;
    int32_t delta = (int32_t)cursor_u32(&cursor);
    if (delta <= before) return false;
    before = delta;
  }
  return before <= batch->last_offset - batch->base_offset;
}

static bool offsets_are_valid(const struct log_batch *batch) {
  if (batch->offsets.length) return array_is_valid(batch->offsets, batch->record_count, DB_INT8);
  if (batch->base_offset < 0 || batch->last_offset < batch->base_offset) return false;
  if (batch->offset_deltas.length) return deltas_are_valid(batch);
  return batch->last_offset - batch->base_offset == (int64_t)batch->record_count - 1;
}

bool log_batch_is_valid(const struct log_batch *batch) {
  if (!log_batch_has_columns(batch) && batch->packed.bytes.length == 0) return false;
  int64_t skip = batch->packed.skip;
  if (skip < 0 || skip + batch->record_count > INT32_MAX) return false;
  if (batch->compression > COMPRESSION_ZSTD || !offsets_are_valid(batch)) return false;
  for (int i = 0; i < COLUMN_COUNT; i++) {
    if (batch->columns[i].length == 0) continue;
    if (!array_is_valid(batch->columns[i], batch->record_count, column_types[i])) return false;
  }
  return true;
}

static struct slice move_in(uint8_t **out, struct slice bytes) {
  if (bytes.length == 0) return slice_of(NULL, 0);
  memcpy(*out, bytes.data, bytes.length);
  struct slice copy = slice_of(*out, bytes.length);
  *out += bytes.length;
  return copy;
}

static size_t memory_of(const struct log_batch *source) {
  size_t size = sizeof *source + source->producer_id.length + source->transactional_id.length +
                source->offset_deltas.length + source->offsets.length + source->packed.bytes.length;
  for (int i = 0; i < COLUMN_COUNT; i++) size += source->columns[i].length;
  return size;
}

struct log_batch *log_batch_copy_with_room(const struct log_batch *source, size_t extra,
                                           uint8_t **room) {
  size_t size = memory_of(source) + extra;
  struct log_batch *batch = memory_allocate(size);
  *batch = *source;
  batch->references = 1;
  batch->memory = size;
  batch->renderer = batch->rendering_owner = NULL;
  batch->rendering = (struct buffer){0};
  uint8_t *out = (uint8_t *)(batch + 1);
  batch->producer_id = move_in(&out, source->producer_id);
  batch->transactional_id = move_in(&out, source->transactional_id);
  batch->offset_deltas = move_in(&out, source->offset_deltas);
  batch->offsets = move_in(&out, source->offsets);
  batch->packed.bytes = move_in(&out, source->packed.bytes);
  for (int i = 0; i < COLUMN_COUNT; i++) batch->columns[i] = move_in(&out, source->columns[i]);
  *room = out;
  return batch;
}

static struct log_batch *copy_unchecked(const struct log_batch *source) {
  uint8_t *room;
  return log_batch_copy_with_room(source, 0, &room);
}

struct log_batch *log_batch_copy(const struct log_batch *source) {
  return log_batch_is_valid(source) ? copy_unchecked(source) : NULL;
}

struct log_batch *log_batch_from_columns(const struct columns *columns, int64_t log_id,
                                         int32_t partition, int64_t base_offset,
                                         int64_t appended_at) {
  struct log_batch source = {.log_id = log_id,
                             .partition = partition,
                             .base_offset = base_offset,
                             .last_offset = base_offset + columns->record_count - 1,
                             .record_count = columns->record_count,
                             .kind = BATCH_DATA,
                             .appended_at = appended_at,
                             .producer_id = buffer_slice(&columns->producer_id),
                             .producer_epoch = columns->producer_epoch,
                             .first_sequence = columns->first_sequence,
                             .last_sequence = columns->last_sequence,
                             .has_compression = columns->has_compression,
                             .compression = columns->compression,
                             .packed = {.bytes = buffer_slice(&columns->packed),
                                        .base_timestamp = columns->packed_base_timestamp,
                                        .max_timestamp = columns->max_timestamp,
                                        .uses_append_time = columns->lacks_timestamp}};
  for (int i = 0; i < COLUMN_COUNT; i++) source.columns[i] = buffer_slice(&columns->arrays[i]);
  return copy_unchecked(&source);
}

/* Returns false if the packed records are corrupt. */
static bool unpack_columns(const struct log_batch *batch, struct columns *columns) {
  struct buffer plain = {0};
  struct arena arena = {0};
  struct packed_reader reader;
  struct log_record record;
  struct compress_budget budget = compress_budget_for(PACKED_MAX_PLAIN);
  const char *error = compress_decode_unsized(batch->compression, batch->packed.bytes,
                                              PACKED_MAX_PLAIN, &budget, &plain);
  packed_reader_begin(&reader, buffer_slice(&plain),
                      batch->packed.skip + (int32_t)batch->record_count,
                      batch->packed.base_timestamp, &arena);
  while (packed_reader_next(&reader, &record)) {
    record.has_timestamp = !batch->packed.uses_append_time;
    if (reader.index > batch->packed.skip) columns_add(columns, &record);
    if (arena.allocated > COLUMNS_ROW_BYTES) arena_release(&arena);
  }
  columns_finish(columns);
  arena_release(&arena);
  buffer_release(&plain);
  return error == NULL && packed_reader_is_finished(&reader);
}

struct log_batch *log_batch_unpack(const struct log_batch *batch) {
  struct columns *columns = columns_create();
  struct log_batch source = *batch, *unpacked = NULL;
  if (unpack_columns(batch, columns)) {
    source.packed = (struct packed_records){0};
    for (int i = 0; i < COLUMN_COUNT; i++) source.columns[i] = buffer_slice(&columns->arrays[i]);
    unpacked = copy_unchecked(&source);
  }
  columns_free(columns);
  return unpacked;
}

struct log_batch *log_batch_retain(struct log_batch *batch) {
  batch->references++;
  return batch;
}

void log_batch_release(struct log_batch *batch) {
  if (batch == NULL || --batch->references > 0) return;
  buffer_release(&batch->rendering);
  free(batch);
}

#define WIRE_HEADER_BYTES 61
#define TYPICAL_COMPRESSION_RATIO 4

size_t log_batch_wire_bytes(const struct log_batch *batch) {
  if (batch->packed.bytes.length) return WIRE_HEADER_BYTES + batch->packed.bytes.length;
  /* The lengths of the array elements stand in for the framing of the records. */
  size_t bytes = 0;
  for (int i = 0; i < COLUMN_COUNT; i++) {
    if (column_types[i] == DB_INT8 || i == COLUMN_PRODUCER_IDS ||
        batch->columns[i].length < DB_ARRAY_HEADER_SIZE)
      continue;
    bytes += batch->columns[i].length - DB_ARRAY_HEADER_SIZE;
  }
  return WIRE_HEADER_BYTES + (batch->compression ? bytes / TYPICAL_COMPRESSION_RATIO : bytes);
}

struct log_batch_timestamps log_batch_find_timestamps(const struct log_batch *batch) {
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, batch->columns[COLUMN_TIMESTAMPS]);
  int64_t appended_ms = batch->appended_at / 1000, first = appended_ms;
  db_array_read_int8(&cursor, &first);
  struct log_batch_timestamps found = {first, first, first};
  for (uint32_t i = 1; i < count; i++) {
    int64_t timestamp = appended_ms;
    db_array_read_int8(&cursor, &timestamp);
    if (timestamp < found.min) found.min = timestamp;
    if (timestamp > found.max) found.max = timestamp;
  }
  return found;
}

/* ------------------------------------------------------------------ iterating */

void batch_iterator_begin(struct batch_iterator *iterator, const struct log_batch *batch) {
  iterator->batch = batch;
  iterator->index = 0;
  iterator->blank = (struct log_record){0};
  for (int i = 0; i < COLUMN_COUNT; i++) db_array_open(&iterator->columns[i], batch->columns[i]);
  db_array_open(&iterator->offsets, batch->offsets);
  db_array_open(&iterator->offset_deltas, batch->offset_deltas);
}

/* Uses unsigned arithmetic, because arbitrary stored values must not cause overflow. */
static int64_t scalar_sequence(const struct log_batch *batch, uint32_t index) {
  uint64_t first = (uint64_t)batch->first_sequence, last = (uint64_t)batch->last_sequence;
  bool is_run = last - first == (uint64_t)batch->record_count - 1;
  return (int64_t)(is_run ? first + index : first);
}

static void next_producer(struct batch_iterator *iterator, struct log_record *record) {
  const struct log_batch *batch = iterator->batch;
  if (batch->columns[COLUMN_PRODUCER_IDS].length == 0) {
    record->producer_id = batch->producer_id;
  } else {
    db_array_read_bytes(&iterator->columns[COLUMN_PRODUCER_IDS], &record->producer_id);
  }
  record->producer_epoch = batch->producer_epoch;
  db_array_read_int8(&iterator->columns[COLUMN_PRODUCER_EPOCHS], &record->producer_epoch);
  if (!db_array_read_int8(&iterator->columns[COLUMN_SEQUENCES], &record->sequence)) {
    record->sequence = scalar_sequence(batch, iterator->index);
  }
}

bool batch_iterator_next(struct batch_iterator *iterator, struct log_record *record) {
  const struct log_batch *batch = iterator->batch;
  if (iterator->index >= batch->record_count) return false;
  /* Not memset(), which compiles to an instruction that costs as much as the rest of this
   * function. */
  *record = iterator->blank;
  struct cursor *columns = iterator->columns;
  db_array_read_bytes(&columns[COLUMN_PAYLOADS], &record->payload);
  db_array_read_bytes(&columns[COLUMN_KEYS], &record->key);
  record->has_timestamp = db_array_read_int8(&columns[COLUMN_TIMESTAMPS], &record->timestamp);
  next_producer(iterator, record);
  db_array_read_bytes(&columns[COLUMN_EVENT_TYPES], &record->event_type);
  db_array_read_int8(&columns[COLUMN_SCHEMA_VERSIONS], &record->schema_version);
  db_array_read_int8(&columns[COLUMN_AGGREGATE_VERSIONS], &record->aggregate_version);
  db_array_read_bytes(&columns[COLUMN_METADATA], &record->metadata);
  db_array_read_bytes(&columns[COLUMN_EVENT_IDS], &record->event_id);
  db_array_read_bytes(&columns[COLUMN_PAYLOAD_DIGESTS], &record->payload_digest);
  db_array_read_bytes(&columns[COLUMN_HEADERS], &record->headers);
  int64_t delta = iterator->index;
  if (batch->offset_deltas.length) delta = db_array_next_int4(&iterator->offset_deltas);
  /* Unsigned, because the base offset of a batch with `offsets` is not validated. */
  record->offset = (int64_t)((uint64_t)batch->base_offset + (uint64_t)delta);
  db_array_read_int8(&iterator->offsets, &record->offset);
  iterator->index++;
  return true;
}

/* ------------------------------------------------------------------ merged rows */

/* The remainder of a merged row that is being split. */
struct split {
  struct batch_iterator records;
  int64_t base_offset;
  struct db_array columns[COLUMN_COUNT], offset_deltas; /* scratch space */
};

/* Copies a column's next `count` elements into an array; empty if the row lacks the column. */
static struct slice split_column(struct split *split, int column, uint32_t count) {
  struct db_array *array = &split->columns[column];
  if (split->records.batch->columns[column].length == 0) return slice_of(NULL, 0);
  db_array_begin(array, column_types[column]);
  for (uint32_t i = 0; i < count; i++) {
    struct slice value;
    if (db_array_read_bytes(&split->records.columns[column], &value)) {
      db_array_add_bytes(array, value);
    } else {
      db_array_add_null(array);
    }
  }
  return buffer_slice(&array->bytes);
}

/* Sets the offset range of the next part. A gap left by removed records belongs to the part that
 * follows it, or to the last part if none follows. */
static void split_offsets(struct split *split, struct log_batch *part) {
  const struct log_batch *row = split->records.batch;
  part->base_offset = split->base_offset;
  part->last_offset = part->base_offset + (part->record_count - 1);
  if (row->offset_deltas.length == 0) return;
  db_array_begin(&split->offset_deltas, DB_INT4);
  for (uint32_t i = 0; i < part->record_count; i++) {
    part->last_offset = row->base_offset + db_array_next_int4(&split->records.offset_deltas);
    db_array_add_int4(&split->offset_deltas, (int32_t)(part->last_offset - part->base_offset));
  }
  part->offset_deltas = buffer_slice(&split->offset_deltas.bytes);
  if (split->records.index + part->record_count == row->record_count) {
    part->last_offset = row->last_offset;
  }
}

static struct log_batch *split_next(struct split *split, uint32_t count, int64_t delay) {
  const struct log_batch *row = split->records.batch;
  struct log_batch part = *row;
  part.record_count = count;
  part.appended_at = (int64_t)((uint64_t)row->appended_at + (uint64_t)delay);
  part.first_sequence = scalar_sequence(row, split->records.index);
  part.last_sequence = scalar_sequence(row, split->records.index + count - 1);
  for (int i = 0; i < COLUMN_COUNT; i++) part.columns[i] = split_column(split, i, count);
  split_offsets(split, &part);
  split->records.index += count;
  if (split->records.index < row->record_count) split->base_offset = part.last_offset + 1;
  return copy_unchecked(&part);
}

static void split_release(struct split *split) {
  for (int i = 0; i < COLUMN_COUNT; i++) db_array_release(&split->columns[i]);
  db_array_release(&split->offset_deltas);
}

unsigned log_batch_split(const struct log_batch *row, struct slice delays,
                         struct log_batch **batches) {
  if (!log_batch_is_valid(row) || !array_is_valid(delays, row->record_count, DB_INT8)) return 0;
  struct split split = {.base_offset = row->base_offset};
  struct cursor cursor;
  unsigned count = 0;
  batch_iterator_begin(&split.records, row);
  db_array_open(&cursor, delays);
  int64_t delay = db_array_next_int8(&cursor);
  for (uint32_t end = 1; end <= row->record_count; end++) {
    int64_t next = db_array_next_int8(&cursor);
    if (end < row->record_count && next == delay) continue;
    batches[count++] = split_next(&split, end - split.records.index, delay);
    delay = next;
  }
  split_release(&split);
  return count;
}

struct log_batch *log_batch_cut(const struct log_batch *batch, int64_t offset) {
  struct split split = {.base_offset = offset};
  struct log_record record;
  batch_iterator_begin(&split.records, batch);
  struct batch_iterator ahead = split.records;
  while (batch_iterator_next(&ahead, &record) && record.offset < offset) split.records = ahead;
  uint32_t count = batch->record_count - split.records.index;
  struct log_batch *rest = count ? split_next(&split, count, 0) : NULL;
  split_release(&split);
  return rest;
}
