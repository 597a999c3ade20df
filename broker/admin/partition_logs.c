#include "admin/partition_logs.h"

#include "server/rows.h"
#include "server/topic_set.h"

static CONTROL_STATEMENT(
    partition_sizes,
    .sql =
        "SELECT topic, partition, byte_count FROM "
        "pgcursus_internal.partition_sizes($1) ORDER BY topic COLLATE \"C\", partition",
    .types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum partition_sizes_column { SIZE_TOPIC, SIZE_PARTITION, SIZE_BYTES };

static void query_partitions(struct request *request, const struct control_statement *statement,
                             const struct partition_query *queries, size_t count,
                             request_callback on_done) {
  struct db_value values[PARTITION_QUERY_VALUES];
  partition_queries_encode(queries, count, &request->arena, values);
  request_query(request, statement, values, on_done);
}

void partition_logs_find_offsets(struct request *request, const struct partition_query *queries,
                                 size_t count, request_callback on_done) {
  query_partitions(request, &partition_bounds, queries, count, on_done);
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
                              .has_match = !db_is_null(rows, row, BOUNDS_OFFSET),
                              .match_offset = db_get_int8(rows, row, BOUNDS_OFFSET),
                              .match_timestamp = db_get_int8(rows, row, BOUNDS_TIME),
                              .offset_epoch = db_get_int4(rows, row, BOUNDS_OFFSET_EPOCH)};
}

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

struct log_trim partition_logs_trimmed(const struct control_result *result, size_t index) {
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
  ROWS_ALLOCATE(request, list, rows);
  int64_t *bytes = arena_allocate(&request->arena, list.count * sizeof *bytes);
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
