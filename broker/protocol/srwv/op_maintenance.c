/* TriggerLogCompaction, GetCompactionStatus and VerifyLogIntegrity (SRWV specification, section 9).
 * Compaction and verification run in steps, to keep locks short, until they finish or the request's
 * deadline approaches. */
#include "base/clock.h"
#include "db/array.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static CONTROL_STATEMENT(compact_now,
                         .sql =
                             "SELECT next_log_id, next_partition, more, records, bytes, segments "
                             "FROM pgcursus_internal.compact_now($1, $2, $3, $4, $5)",
                         .types = {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED, .skips_standby = true);
enum step_column { STEP_LOG, STEP_PARTITION, STEP_MORE, STEP_RECORDS, STEP_BYTES, STEP_SEGMENTS };
static CONTROL_STATEMENT(compaction_status,
                         .sql =
                             "SELECT topic, partition_count, cleanup_policy, segment_count, "
                             "byte_count FROM pgcursus_internal.compaction_status($1)",
                         .types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(verify_logs,
                         .sql =
                             "SELECT log_id, partition, next_offset, topic, is_last, batch_count, "
                             "byte_count, broken_offsets, broken_bytes "
                             "FROM pgcursus_internal.verify_logs($1, $2, $3, $4, $5)",
                         .types = {DB_TEXT, DB_INT4, DB_INT8, DB_INT4, DB_INT8},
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

/* Whether another step might miss the deadline, or the client has disconnected. */
static bool maintenance_is_late(const struct srwv_call *call) {
  int64_t time_us = call->deadline_us - call->started_us;
  return call->client == NULL || clock_monotonic_us() > call->deadline_us - time_us / 10;
}

/* ------------------------------------------------------------------ TriggerLogCompaction */

static void compact_query(struct srwv_call *call, int64_t log_id, int32_t partition);

static void compact_on_step(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_trigger_log_compaction_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *row = result->rows;
  if (db_is_null(row, 0, STEP_MORE)) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR,
              "cannot compact while a synchronous standby is unavailable");
    return;
  }
  int64_t log_id = db_get_int8(row, 0, STEP_LOG);
  int32_t partition = db_get_int4(row, 0, STEP_PARTITION);
  response->success = !db_get_bool(row, 0, STEP_MORE);
  response->records_removed += db_get_int8(row, 0, STEP_RECORDS);
  response->bytes_removed += db_get_int8(row, 0, STEP_BYTES);
  response->segments_compacted += (int32_t)db_get_int8(row, 0, STEP_SEGMENTS);
  request_drop_rows(request, row);
  if (response->success || maintenance_is_late(call)) {
    srwv_respond(call);
  } else {
    compact_query(call, log_id, partition);
  }
}

static void compact_query(struct srwv_call *call, int64_t log_id, int32_t partition) {
  request_query(&call->request, &compact_now,
                DB_VALUES(db_number(log_id), db_number(partition),
                          db_number((clock_monotonic_us() - call->started_us) / 1000),
                          db_number(call->config->log_segment_bytes),
                          db_number(call->config->log_segment_roll_ms)),
                compact_on_step);
}

void srwv_handle_trigger_log_compaction(struct srwv_call *call) {
  compact_query(call, 0, 0);
}

/* ------------------------------------------------------------------ GetCompactionStatus */

static void status_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_get_compaction_status_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  SRWV_ARRAY(call, response->topics, get_compaction_status_response_topics,
             PQntuples(result->rows));
  for (int32_t i = 0; i < response->topics.count; i++) {
    response->topics.items[i] = (struct srwv_get_compaction_status_response_topics){
        .topic = db_get_bytes(result->rows, i, 0),
        .partition_count = db_get_int4(result->rows, i, 1),
        .cleanup_policy = db_get_bytes(result->rows, i, 2),
        .segment_count = (int32_t)db_get_int8(result->rows, i, 3),
        .total_bytes = db_get_int8(result->rows, i, 4)};
  }
  srwv_respond(call);
}

static void status_on_topics(struct request *request) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  for (unsigned i = 0; i < call->topics.count; i++) {
    const struct topic_set_item *item = &call->topics.items[i];
    if (item->error == SRWV_NONE) db_array_add_bytes(&names, item->name);
  }
  request_query(request, &compaction_status,
                DB_VALUES(db_text(db_array_keep(&names, &call->arena))), status_on_rows);
}

void srwv_handle_get_compaction_status(struct srwv_call *call) {
  srwv_list_topics(call, status_on_topics);
}

/* ------------------------------------------------------------------ VerifyLogIntegrity */

/* Further corrupt batches are counted but not listed. */
#define MAX_DETAILS 10000

typedef struct srwv_verify_log_integrity_response verified_response;
typedef struct srwv_verify_log_integrity_response_details verified_detail;

/* Growable arrays for the response. */
struct verification {
  struct buffer topics;  /* struct slice */
  struct buffer details; /* verified_detail */
};

static void verify_free(struct srwv_call *call) {
  struct verification *verification = call->state;
  buffer_release(&verification->topics);
  buffer_release(&verification->details);
}

static void verify_respond(struct srwv_call *call) {
  struct verification *verification = call->state;
  verified_response *response = call->response;
  response->topics_verified.items = (struct slice *)verification->topics.data;
  response->topics_verified.count =
      (int32_t)(verification->topics.length / sizeof *response->topics_verified.items);
  response->details.items = (verified_detail *)verification->details.data;
  response->details.count =
      (int32_t)(verification->details.length / sizeof *response->details.items);
  response->duration_ms = (clock_monotonic_us() - call->started_us) / 1000;
  srwv_respond(call);
}

static void verify_add_broken(struct srwv_call *call, const PGresult *rows, int row) {
  const struct srwv_verify_log_integrity_request *request = call->body;
  verified_response *response = call->response;
  struct verification *verification = call->state;
  struct cursor offsets, bytes;
  uint32_t count = db_array_open(&offsets, db_get_bytes(rows, row, VERIFIED_BROKEN_OFFSETS));
  db_array_open(&bytes, db_get_bytes(rows, row, VERIFIED_BROKEN_BYTES));
  for (uint32_t i = 0; i < count; i++) {
    int64_t offset = db_array_next_int8(&offsets), length = db_array_next_int8(&bytes);
    response->corrupted_batches++;
    response->corrupted_bytes += length;
    if (!request->include_details || response->corrupted_batches > MAX_DETAILS) continue;
    const verified_detail detail = {
        .topic = slice_text(arena_copy_text(&call->arena, db_get_bytes(rows, row, VERIFIED_TOPIC))),
        .partition = db_get_int4(rows, row, VERIFIED_PARTITION),
        .base_offset = offset,
        .batch_length = (int32_t)length};
    buffer_append_slice(&verification->details, slice_of(&detail, sizeof detail));
  }
}

static void verify_add(struct srwv_call *call, const PGresult *rows, int row) {
  verified_response *response = call->response;
  struct verification *verification = call->state;
  bool is_done = db_is_null(rows, row, VERIFIED_NEXT_OFFSET);
  response->batches_checked += (int32_t)db_get_int8(rows, row, VERIFIED_BATCHES);
  response->bytes_checked += db_get_int8(rows, row, VERIFIED_BYTES);
  response->partitions_checked += is_done;
  verify_add_broken(call, rows, row);
  if (is_done && db_get_bool(rows, row, VERIFIED_IS_LAST)) {
    struct slice topic =
        slice_text(arena_copy_text(&call->arena, db_get_bytes(rows, row, VERIFIED_TOPIC)));
    buffer_append_slice(&verification->topics, slice_of(&topic, sizeof topic));
  }
}

static void verify_query(struct srwv_call *call, int64_t log_id, int32_t partition, int64_t offset);

/* Running out of time without finding corruption is an error, since the rest is unverified. */
static void verify_on_step(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_verify_log_integrity_request *request = call->body;
  const verified_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *rows = result->rows;
  int count = PQntuples(rows), last = count - 1;
  for (int row = 0; row < count; row++) verify_add(call, rows, row);
  int32_t broken = response->corrupted_batches, limit = request->max_corrupted_batches;
  bool is_late = maintenance_is_late(call);
  if (count == 0 || (limit > 0 && broken >= limit) || (is_late && broken > 0)) {
    verify_respond(call);
  } else if (is_late) {
    srwv_fail(call, SRWV_TIMEOUT,
              "timed out after verifying %d partitions without errors; "
              "specify a topic or a partition",
              response->partitions_checked);
  } else {
    int64_t log_id = db_get_int8(rows, last, VERIFIED_LOG);
    int32_t partition = db_get_int4(rows, last, VERIFIED_PARTITION);
    bool has_more = !db_is_null(rows, last, VERIFIED_NEXT_OFFSET);
    int64_t offset = db_get_int8(rows, last, VERIFIED_NEXT_OFFSET);
    request_drop_rows(base, rows);
    verify_query(call, log_id, partition + !has_more, offset);
  }
}

static void verify_query(struct srwv_call *call, int64_t log_id, int32_t partition,
                         int64_t offset) {
  const struct srwv_verify_log_integrity_request *request = call->body;
  request_query(&call->request, &verify_logs,
                DB_VALUES(request->topic.length ? db_text(request->topic) : DB_NULL,
                          db_number_if(request->partition >= 0, request->partition),
                          db_number(log_id), db_number(partition), db_number(offset)),
                verify_on_step);
}

static void verify_begin(struct srwv_call *call, struct topic *topic) {
  (void)topic;
  call->state = arena_allocate_zeroed(&call->arena, sizeof(struct verification));
  call->on_free = verify_free;
  verify_query(call, 0, 0, 0);
}

void srwv_handle_verify_log_integrity(struct srwv_call *call) {
  const struct srwv_verify_log_integrity_request *request = call->body;
  if (request->topic.length == 0) {
    verify_begin(call, NULL);
  } else if (request->partition < 0) {
    srwv_find_topic(call, request->topic, USE_CHANGE, false, verify_begin);
  } else {
    srwv_find_partition(call, request->topic, request->partition, USE_CHANGE, false, verify_begin);
  }
}
