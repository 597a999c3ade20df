#include "log/remote/object_builder.h"

#include "log/read/row_decoder.h"

/* A reader holds whole blocks, so their size times the number of replaying consumers should fit
 * into remote_cache_bytes. Query engines prefer large ones. */
#define BLOCK_BYTES ((size_t)2 << 20)
/* A segment of a tiered topic normally stays below both. */
#define OBJECT_BLOCKS 64
#define OBJECT_BYTES ((uint64_t)80 << 20)

#define BLOCK_ATTRIBUTES 9

static struct log_batch **block_batches(const struct object_builder *builder, unsigned *count) {
  *count = (unsigned)(builder->batches.length / sizeof(struct log_batch *));
  return (void *)builder->batches.data;
}

static void release_batches(struct object_builder *builder) {
  unsigned count;
  struct log_batch **batches = block_batches(builder, &count);
  for (unsigned i = 0; i < count; i++) log_batch_release(batches[i]);
  builder->batches.length = builder->batch_memory = 0;
}

static void describe_block(struct object_builder *builder, const struct block_extent *extent) {
  static const Oid types[BLOCK_ATTRIBUTES] = {DB_INT8, DB_INT8,        DB_INT8,
                                              DB_INT4, DB_INT4,        DB_INT4,
                                              DB_INT8, DB_TIMESTAMPTZ, DB_TIMESTAMPTZ};
  unsigned count;
  struct log_batch **batches = block_batches(builder, &count);
  int64_t max_timestamp = INT64_MIN, first_at = INT64_MAX, last_at = INT64_MIN;
  bool has_data = false;
  for (unsigned i = 0; i < count; i++) {
    if (batches[i]->appended_at < first_at) first_at = batches[i]->appended_at;
    if (batches[i]->appended_at > last_at) last_at = batches[i]->appended_at;
    if (batches[i]->kind != BATCH_DATA) continue;
    int64_t timestamp = log_batch_find_timestamps(batches[i]).max;
    if (timestamp > max_timestamp) max_timestamp = timestamp;
    has_data = true;
  }
  union db_scalar s[BLOCK_ATTRIBUTES];
  const struct db_parameter values[BLOCK_ATTRIBUTES] = {
      db_int8(&s[0], builder->block_offset),
      db_int8(&s[1], builder->next_offset),
      db_int8(&s[2], (int64_t)extent->position),
      db_int4(&s[3], (int32_t)extent->length),
      db_int4(&s[4], (int32_t)extent->checksum),
      db_int4(&s[5], (int32_t)extent->memory),
      has_data ? db_int8(&s[6], max_timestamp) : db_null(),
      count ? db_int8(&s[7], first_at - DB_EPOCH_US) : db_null(),
      count ? db_int8(&s[8], last_at - DB_EPOCH_US) : db_null()};
  db_array_add_row(&builder->blocks, types, values, BLOCK_ATTRIBUTES);
}

/* Ends the block at next_offset, and the object too if it is complete or large enough. */
static const char *finish_block(struct object_builder *builder) {
  unsigned count;
  struct log_batch **batches = block_batches(builder, &count);
  struct block_extent extent;
  const char *error = object_writer_add_block(builder->writer, batches, count, &extent);
  if (error) return error;
  describe_block(builder, &extent);
  release_batches(builder);
  builder->block_offset = builder->next_offset;
  if (builder->blocks.count == OBJECT_BLOCKS || extent.position + extent.length >= OBJECT_BYTES) {
    builder->end_offset = builder->next_offset;
  }
  if (builder->next_offset == builder->end_offset) {
    builder->object = object_writer_finish(builder->writer);
  }
  return NULL;
}

/* Compaction or an import may have left the rest of the range without records. */
static const char *finish_range(struct object_builder *builder) {
  builder->next_offset = builder->end_offset;
  return finish_block(builder);
}

static const char *add_batch(struct object_builder *builder, struct log_batch *stored) {
  if (stored->last_offset >= builder->end_offset) return finish_range(builder);
  if (log_batch_is_undecided(stored)) return "a transaction in the range has not ended";
  struct log_batch *batch =
      log_batch_has_columns(stored) ? log_batch_retain(stored) : log_batch_unpack(stored);
  if (batch == NULL) return "the packed records of a row are corrupt";
  buffer_append(&builder->batches, &batch, sizeof(struct log_batch *));
  builder->batch_memory += batch->memory;
  builder->next_offset = batch->last_offset + 1;
  bool is_full =
      builder->batch_memory >= BLOCK_BYTES || builder->next_offset == builder->end_offset;
  return is_full ? finish_block(builder) : NULL;
}

/* An empty result means that the range has no more records only if none of these applies. */
static const char *check_result(const struct object_builder *builder,
                                const struct fetch_rows *fetched) {
  if (fetched->malformed) return "the stored records cannot be read";
  if (!fetched->log_is_current) return "the topic was deleted or truncated";
  if (fetched->local_start_offset > builder->next_offset) return "the records have been removed";
  if (fetched->stable_offset < builder->end_offset) return "the range is not stable";
  return NULL;
}

const char *object_builder_add(struct object_builder *builder, const PGresult *rows) {
  if (builder->writer == NULL) {
    builder->writer = object_writer_create(builder->partition);
    builder->block_offset = builder->next_offset;
    db_array_begin(&builder->blocks, DB_USER_TYPE);
  }
  struct fetch_rows fetched = {0};
  fetch_read_result(rows, builder->log_id, builder->partition, &fetched);
  const char *error = check_result(builder, &fetched);
  if (error == NULL && fetched.batch_count == 0) error = finish_range(builder);
  for (unsigned i = 0; i < fetched.batch_count && error == NULL && !builder->object.data; i++) {
    /* A merged row also yields batches that end below the offset. */
    if (fetched.batches[i]->last_offset < builder->next_offset) continue;
    error = add_batch(builder, fetched.batches[i]);
  }
  fetch_rows_release(&fetched);
  return error;
}

void object_builder_release(struct object_builder *builder) {
  release_batches(builder);
  buffer_release(&builder->batches);
  db_array_release(&builder->blocks);
  if (builder->writer) object_writer_free(builder->writer);
  *builder = (struct object_builder){0};
}
