#include "admin/log_maintenance.h"

#include "base/clock.h"
#include "db/array.h"
#include "server/rows.h"

static CONTROL_STATEMENT(compact_now,
                         .base.sql =
                             "SELECT next_log_id, next_partition, more, records, bytes, segments "
                             "FROM pgcursus_internal.compact_now($1, $2, $3, $4, $5)",
                         .base.types = {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED, .skips_standby = true,
                         .audit = {"compact_logs", "cluster", 0});
enum step_column { STEP_LOG, STEP_PARTITION, STEP_MORE, STEP_RECORDS, STEP_BYTES, STEP_SEGMENTS };

static CONTROL_STATEMENT(compaction_status,
                         .base.sql =
                             "SELECT topic, partition_count, cleanup_policy, segment_count, "
                             "byte_count FROM pgcursus_internal.compaction_status($1)",
                         .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum status_column {
  STATUS_TOPIC,
  STATUS_PARTITIONS,
  STATUS_POLICY,
  STATUS_SEGMENTS,
  STATUS_BYTES
};

static CONTROL_STATEMENT(verify_logs,
                         .base.sql =
                             "SELECT log_id, partition, next_offset, topic, is_last, batch_count, "
                             "byte_count, broken_offsets, broken_bytes "
                             "FROM pgcursus_internal.verify_logs($1, $2, $3, $4, $5)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT8, DB_INT4, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum verified_column {
  VERIFIED_LOG,
  VERIFIED_PARTITION,
  VERIFIED_NEXT_OFFSET,
  VERIFIED_TOPIC,
  VERIFIED_IS_LAST,
  VERIFIED_BATCHES,
  VERIFIED_BYTES,
  VERIFIED_BROKEN_OFFSETS,
  VERIFIED_BROKEN_BYTES,
};

void log_maintenance_compact(struct request *request, int64_t log_id, int32_t partition,
                             request_callback on_done) {
  request_query(request, &compact_now,
                DB_VALUES(db_number(log_id), db_number(partition),
                          db_number((clock_monotonic_us() - request->started_us) / 1000),
                          db_number(request->config->log_segment_bytes),
                          db_number(request->config->log_segment_roll_ms)),
                on_done);
}

struct compaction_step log_maintenance_compacted(struct request *request,
                                                 const struct control_result *result) {
  const PGresult *rows = result->rows;
  const struct compaction_step step = {.has_run = !db_is_null(rows, 0, STEP_MORE),
                                       .has_more = db_get_bool(rows, 0, STEP_MORE),
                                       .next_log_id = db_get_int8(rows, 0, STEP_LOG),
                                       .next_partition = db_get_int4(rows, 0, STEP_PARTITION),
                                       .records = db_get_int8(rows, 0, STEP_RECORDS),
                                       .bytes = db_get_int8(rows, 0, STEP_BYTES),
                                       .segments = db_get_int8(rows, 0, STEP_SEGMENTS)};
  request_drop_rows(request, rows);
  return step;
}

void log_maintenance_describe(struct request *request, struct name_list topics,
                              request_callback on_done) {
  request_query(request, &compaction_status, DB_VALUES(rows_text_array(request, &topics, NULL)),
                on_done);
}

struct compaction_states log_maintenance_described(struct request *request,
                                                   const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct compaction_states list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] =
        (struct compaction_state){.topic = db_get_bytes(rows, row, STATUS_TOPIC),
                                  .partitions = db_get_int4(rows, row, STATUS_PARTITIONS),
                                  .cleanup_policy = db_get_bytes(rows, row, STATUS_POLICY),
                                  .segments = db_get_int8(rows, row, STATUS_SEGMENTS),
                                  .bytes = db_get_int8(rows, row, STATUS_BYTES)};
  }
  return list;
}

void log_maintenance_verify(struct request *request, const struct log_verification *state,
                            request_callback on_done) {
  request_query(request, &verify_logs,
                DB_VALUES(state->topic.length ? db_text(state->topic) : DB_NULL,
                          db_number_if(state->partition >= 0, state->partition),
                          db_number(state->next_log_id), db_number(state->next_partition),
                          db_number(state->next_offset)),
                on_done);
}

static struct slice copy_topic(struct arena *arena, const PGresult *rows, int row) {
  return slice_text(arena_copy_text(arena, db_get_bytes(rows, row, VERIFIED_TOPIC)));
}

static void add_corrupt_batches(struct log_verification *state, struct arena *arena,
                                const PGresult *rows, int row) {
  struct cursor offsets, bytes;
  uint32_t count = db_array_open(&offsets, db_get_bytes(rows, row, VERIFIED_BROKEN_OFFSETS));
  db_array_open(&bytes, db_get_bytes(rows, row, VERIFIED_BROKEN_BYTES));
  for (uint32_t i = 0; i < count; i++) {
    struct corrupt_batch batch = {.partition = db_get_int4(rows, row, VERIFIED_PARTITION),
                                  .offset = db_array_next_int8(&offsets),
                                  .bytes = db_array_next_int8(&bytes)};
    state->corrupt_bytes += batch.bytes;
    if (++state->corrupt_batches > state->max_listed) continue;
    batch.topic = copy_topic(arena, rows, row);
    buffer_append_slice(&state->corrupt, slice_of(&batch, sizeof batch));
  }
}

bool log_maintenance_verified(struct request *request, const struct control_result *result,
                              struct log_verification *state) {
  const PGresult *rows = result->rows;
  int count = PQntuples(rows);
  for (int row = 0; row < count; row++) {
    bool is_done = db_is_null(rows, row, VERIFIED_NEXT_OFFSET);
    state->batches += (int32_t)db_get_int8(rows, row, VERIFIED_BATCHES);
    state->bytes += db_get_int8(rows, row, VERIFIED_BYTES);
    state->partitions += is_done;
    add_corrupt_batches(state, &request->arena, rows, row);
    if (is_done && db_get_bool(rows, row, VERIFIED_IS_LAST)) {
      struct slice topic = copy_topic(&request->arena, rows, row);
      buffer_append_slice(&state->topics, slice_of(&topic, sizeof topic));
    }
    state->next_log_id = db_get_int8(rows, row, VERIFIED_LOG);
    state->next_partition = db_get_int4(rows, row, VERIFIED_PARTITION) + is_done;
    state->next_offset = db_get_int8(rows, row, VERIFIED_NEXT_OFFSET);
  }
  request_drop_rows(request, rows);
  return count > 0;
}
