#include "admin/partition_logs.h"

#include "base/clock.h"
#include "db/array.h"
#include "log/read/fetcher.h"
#include "log/remote/remote_storage.h"
#include "server/rows.h"
#include "server/topic_set.h"

static CONTROL_STATEMENT(
    partition_bounds,
    .base.sql =
        "SELECT earliest_offset, end_offset, stable_offset, found_offset, "
        "found_time, leader_epoch, offset_epoch, is_catching_up, remote_blocks, "
        "$1[ordinal], $2[ordinal], CASE WHEN remote_blocks IS NOT NULL THEN $3[ordinal] END FROM "
        "pgcursus_internal.find_offsets($1, $2, $3)",
    .base.types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
enum partition_bounds_column {
  BOUNDS_EARLIEST,
  BOUNDS_END, /* the high watermark */
  BOUNDS_STABLE,
  BOUNDS_OFFSET,
  BOUNDS_TIME,
  BOUNDS_LEADER_EPOCH,
  BOUNDS_OFFSET_EPOCH,
  BOUNDS_IS_CATCHING_UP,
  BOUNDS_REMOTE_BLOCKS, /* set to NULL once they have been searched */
  BOUNDS_LOG_ID,
  BOUNDS_PARTITION,
  BOUNDS_WANTED_TIME,
};
static CONTROL_STATEMENT(partition_epoch_ends,
                         .base.sql =
                             "SELECT current_epoch, leader_epoch, end_offset"
                             " FROM pgcursus_internal.offsets_for_leader_epochs($1, $2, $3)",
                         .base.types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum partition_epoch_column { EPOCH_END_CURRENT, EPOCH_END_LEADER_EPOCH, EPOCH_END_OFFSET };
static CONTROL_STATEMENT(partition_trim,
                         .base.sql =
                             "SELECT earliest_offset, is_beyond, $1[ordinal], $2[ordinal] FROM "
                             "pgcursus_internal.trim_partitions($1, $2, $3) ORDER BY ordinal",
                         .base.types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"delete_records", "topic", 0});
enum partition_trim_column { TRIM_EARLIEST, TRIM_IS_BEYOND, TRIM_LOG_ID, TRIM_PARTITION };
static CONTROL_STATEMENT(
    partition_sizes,
    .base.sql =
        "SELECT topic, partition, byte_count FROM "
        "pgcursus_internal.partition_sizes($1) ORDER BY topic COLLATE \"C\", partition",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum partition_sizes_column { SIZE_TOPIC, SIZE_PARTITION, SIZE_BYTES };

void partition_queries_encode(const struct partition_query *queries, size_t count,
                              struct arena *arena,
                              struct db_value values[static PARTITION_QUERY_VALUES]) {
  struct db_array log_ids = {0}, partitions = {0}, numbers = {0};
  db_array_begin(&log_ids, DB_INT8);
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&numbers, DB_INT8);
  for (size_t i = 0; i < count; i++) {
    db_array_add_int8(&log_ids, queries[i].log_id);
    db_array_add_int4(&partitions, queries[i].partition);
    if (queries[i].number == NO_NUMBER) {
      db_array_add_null(&numbers);
    } else {
      db_array_add_int8(&numbers, queries[i].number);
    }
  }
  values[0] = db_text(db_array_keep(&log_ids, arena));
  values[1] = db_text(db_array_keep(&partitions, arena));
  values[2] = db_text(db_array_keep(&numbers, arena));
}

static void query_partitions(struct request *request, const struct control_statement *statement,
                             const struct partition_query *queries, size_t count,
                             request_callback on_done) {
  struct db_value values[PARTITION_QUERY_VALUES];
  partition_queries_encode(queries, count, &request->arena, values);
  request_query(request, statement, values, on_done);
}

/* ------------------------------------------------------------------ offsets */

/* The response delays the later ones of its connection. The loads continue for the client's retry.
 */
#define BLOCK_WAIT_US 5000000

/* Replaces request->state until `on_done`. */
struct offset_search {
  struct request *request;
  void *state;
  request_callback on_done;
  PGresult *rows; /* updated with the matches in remote storage */
  unsigned unfinished;
};

/* The search of one row's blocks. */
struct block_search {
  struct block_read read;
  struct offset_search *search;
  int row;
  struct cursor locations;
};

static void set_cell(PGresult *rows, int row, int column, struct db_parameter value) {
  PQsetvalue(rows, row, column, (char *)value.data, value.data ? value.length : -1);
}

/* Replaces the row's match if the batch has a better one. */
static void search_batch(PGresult *rows, int row, const struct log_batch *batch) {
  int64_t wanted = db_get_int8(rows, row, BOUNDS_WANTED_TIME);
  int64_t earliest = db_get_int8(rows, row, BOUNDS_EARLIEST);
  bool had_match = !db_is_null(rows, row, BOUNDS_OFFSET), is_better = false;
  int64_t offset = had_match ? db_get_int8(rows, row, BOUNDS_OFFSET) : INT64_MAX;
  int64_t best = had_match ? db_get_int8(rows, row, BOUNDS_TIME) : INT64_MIN;
  struct batch_iterator records;
  struct log_record record;
  batch_iterator_begin(&records, batch);
  while (batch_iterator_next(&records, &record)) {
    int64_t time = record.has_timestamp ? record.timestamp : batch->appended_at / 1000;
    bool is_earlier = record.offset < offset;
    bool matches = wanted == INT64_MAX ? time > best || (time == best && is_earlier)
                                       : time >= wanted && is_earlier;
    if (!matches || record.offset < earliest) continue;
    is_better = true;
    offset = record.offset;
    best = time;
  }
  if (!is_better) return;
  union db_scalar scalar;
  set_cell(rows, row, BOUNDS_OFFSET, db_int8(&scalar, offset));
  set_cell(rows, row, BOUNDS_TIME, db_int8(&scalar, best));
  set_cell(rows, row, BOUNDS_OFFSET_EPOCH, db_int4(&scalar, batch->log_epoch));
}

static void end_search(struct offset_search *search, const struct control_result *result) {
  search->request->state = search->state;
  search->on_done(search->request, result);
}

static bool read_next_block(struct block_search *each) {
  if (!db_array_read_bytes(&each->locations, &each->read.address.location)) return false;
  const struct services *services = &each->search->request->front_end->services;
  block_cache_read(remote_storage_blocks(services->remote), &each->read);
  return true;
}

static void on_block(struct block_read *read, const struct block *block) {
  struct block_search *each = container_of(read, struct block_search, read);
  struct offset_search *search = each->search;
  if (block->state == BLOCK_LOADED) {
    for (unsigned i = 0; i < block->batches.count; i++) {
      const struct log_batch *batch = block->batches.items[i];
      if (batch->kind == BATCH_DATA) search_batch(search->rows, each->row, batch);
    }
    if (read_next_block(each)) return;
    set_cell(search->rows, each->row, BOUNDS_REMOTE_BLOCKS, db_null());
  }
  if (--search->unfinished > 0) return;
  end_search(search, &(struct control_result){.status = CONTROL_OK, .rows = search->rows});
}

static void on_offsets(struct request *request, const struct control_result *result) {
  struct offset_search *search = request->state;
  PGresult *rows = search->rows = result->rows;
  int64_t deadline_us = clock_monotonic_us() + BLOCK_WAIT_US;
  if (deadline_us > request->deadline_us) deadline_us = request->deadline_us;
  for (int row = 0; result->status == CONTROL_OK && row < PQntuples(rows); row++) {
    if (db_is_null(rows, row, BOUNDS_REMOTE_BLOCKS)) continue;
    struct block_search *each = arena_try_allocate(&request->arena, sizeof *each);
    if (each == NULL) break;
    *each = (struct block_search){
        .read = {.address = {.log_id = db_get_int8(rows, row, BOUNDS_LOG_ID),
                             .partition = db_get_int4(rows, row, BOUNDS_PARTITION)},
                 .deadline_us = deadline_us,
                 .on_done = on_block},
        .search = search,
        .row = row};
    db_array_open(&each->locations, db_get_bytes(rows, row, BOUNDS_REMOTE_BLOCKS));
    search->unfinished += read_next_block(each);
  }
  if (search->unfinished == 0) end_search(search, result);
}

void partition_logs_find_offsets(struct request *request, const struct partition_query *queries,
                                 size_t count, request_callback on_done) {
  struct offset_search *search = arena_allocate(&request->arena, sizeof *search);
  *search = (struct offset_search){.request = request, .state = request->state, .on_done = on_done};
  request->state = search;
  query_partitions(request, &partition_bounds, queries, count, on_offsets);
}

struct log_offsets partition_logs_offsets(const struct control_result *result, size_t index) {
  const PGresult *rows = result->rows;
  int row = (int)index;
  return (struct log_offsets){.exists = !db_is_null(rows, row, BOUNDS_END),
                              .log_start_offset = db_get_int8(rows, row, BOUNDS_EARLIEST),
                              .high_watermark = db_get_int8(rows, row, BOUNDS_END),
                              .last_stable_offset = db_get_int8(rows, row, BOUNDS_STABLE),
                              .leader_epoch = db_get_int4(rows, row, BOUNDS_LEADER_EPOCH),
                              .is_catching_up = db_get_bool(rows, row, BOUNDS_IS_CATCHING_UP),
                              .is_unavailable = !db_is_null(rows, row, BOUNDS_REMOTE_BLOCKS),
                              .has_match = !db_is_null(rows, row, BOUNDS_OFFSET),
                              .match_offset = db_get_int8(rows, row, BOUNDS_OFFSET),
                              .match_timestamp = db_get_int8(rows, row, BOUNDS_TIME),
                              .offset_epoch = db_get_int4(rows, row, BOUNDS_OFFSET_EPOCH)};
}

/* ------------------------------------------------------------------ epochs, trimming and sizes */

void partition_logs_find_epoch_ends(struct request *request, const struct partition_query *queries,
                                    size_t count, request_callback on_done) {
  query_partitions(request, &partition_epoch_ends, queries, count, on_done);
}

struct log_epoch_end partition_logs_epoch_end(const struct control_result *result, size_t index) {
  return (struct log_epoch_end){
      .exists = !db_is_null(result->rows, (int)index, EPOCH_END_CURRENT),
      .current_epoch = db_get_int4(result->rows, (int)index, EPOCH_END_CURRENT),
      .leader_epoch = db_get_int4(result->rows, (int)index, EPOCH_END_LEADER_EPOCH),
      .end_offset = db_get_int8(result->rows, (int)index, EPOCH_END_OFFSET)};
}

void partition_logs_trim(struct request *request, const struct partition_query *queries,
                         size_t count, request_callback on_done) {
  query_partitions(request, &partition_trim, queries, count, on_done);
}

struct log_trim partition_logs_trimmed(struct request *request, const struct control_result *result,
                                       size_t index) {
  read_pool_trim(request->front_end->services.fetcher->reads,
                 db_get_int8(result->rows, (int)index, TRIM_LOG_ID),
                 db_get_int4(result->rows, (int)index, TRIM_PARTITION),
                 db_get_int8(result->rows, (int)index, TRIM_EARLIEST));
  return (struct log_trim){
      .exists = !db_is_null(result->rows, (int)index, TRIM_EARLIEST),
      .is_beyond = db_get_bool(result->rows, (int)index, TRIM_IS_BEYOND),
      .log_start_offset = db_get_int8(result->rows, (int)index, TRIM_EARLIEST)};
}

void partition_logs_measure(struct request *request, const struct name_list *topics,
                            request_callback on_done) {
  request_query(request, &partition_sizes,
                DB_VALUES(rows_text_array(request, topics, topic_name_is_valid)), on_done);
}

struct topic_sizes partition_logs_measured(struct request *request,
                                           const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct topic_sizes list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  int64_t *bytes = arena_try_allocate(&request->arena, array_bytes(list.count, sizeof *bytes));
  if (bytes == NULL) return (struct topic_sizes){0};
  list.count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct slice topic = db_get_bytes(rows, row, SIZE_TOPIC);
    if (row == 0 || !slice_equals(topic, list.items[list.count - 1].topic)) {
      list.items[list.count++] = (struct topic_size){.topic = topic, .bytes = &bytes[row]};
    }
    bytes[row] = db_get_int8(rows, row, SIZE_BYTES);
    list.items[list.count - 1].partition_count++;
  }
  return list;
}

const struct topic_size *topic_sizes_find(struct topic_sizes sizes, struct slice topic) {
  return ROWS_FIND(sizes, topic);
}
