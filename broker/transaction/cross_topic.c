#include "transaction/cross_topic.h"

#include "log/notify.h"
#include "server/rows.h"

#define MAX_WRITES 10000

static CONTROL_STATEMENT(cross_begin,
                         .base.sql = "SELECT pgcursus_internal.begin_srwv_transaction($1, $2)",
                         .base.types = {DB_TEXT, DB_INT8}, .isolation = CONTROL_READ_COMMITTED);

/* Pipelined writes share one database transaction, in order. This statement takes their locks up
 * front. */
static CONTROL_STATEMENT(cross_lock,
                         .base.sql = "SELECT pgcursus_internal.lock_changes($1, $2, $3)",
                         .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(
    cross_write,
    .base.sql =
        "SELECT state, writes FROM "
        "pgcursus_internal.add_srwv_transaction_write($1, $2, $3, $4, $5, $6, $7)",
    .base.types = {DB_TEXT, DB_INT8, DB_INT4, DB_BYTEA, DB_BYTEA, DB_INT4, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true, .lock = &cross_lock, .locks = {1});
enum write_column { WRITE_STATE, WRITE_COUNT };

static CONTROL_STATEMENT(
    srwv_transaction_topics,
    .base.sql = "SELECT topic FROM pgcursus_internal.srwv_transaction_topics($1)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(cross_commit,
                         .base.sql =
                             "SELECT state, topics, records, duration_ms, reason, log_ids, "
                             "partitions, end_offsets FROM "
                             "pgcursus_internal.commit_srwv_transaction($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT4},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);
enum commit_column {
  COMMIT_STATE,
  COMMIT_TOPICS,
  COMMIT_RECORDS,
  COMMIT_DURATION_MS,
  COMMIT_REASON,
  COMMIT_LOG_IDS,
  COMMIT_PARTITIONS,
  COMMIT_END_OFFSETS,
};

static CONTROL_STATEMENT(cross_abort,
                         .base.sql = "SELECT pgcursus_internal.abort_srwv_transaction($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);

static enum cross_topic_state read_state(const PGresult *rows, int column) {
  struct slice state = db_get_bytes(rows, 0, column);
  if (db_is_null(rows, 0, column)) return CROSS_TOPIC_NOT_FOUND;
  if (slice_equals_text(state, "open")) return CROSS_TOPIC_OPEN;
  if (slice_equals_text(state, "committed")) return CROSS_TOPIC_COMMITTED;
  if (slice_equals_text(state, "timed_out")) return CROSS_TOPIC_TIMED_OUT;
  return slice_equals_text(state, "full") ? CROSS_TOPIC_FULL : CROSS_TOPIC_ABORTED;
}

void cross_topic_begin(struct request *request, struct slice producer, int64_t timeout_ms,
                       request_callback on_done) {
  request_query(request, &cross_begin, DB_VALUES(db_text(producer), db_number(timeout_ms)),
                on_done);
}

struct slice cross_topic_begun(const struct control_result *result) {
  return db_get_bytes(result->rows, 0, ONLY_COLUMN);
}

void cross_topic_write(struct request *request, struct slice id, int64_t log_id, int32_t partition,
                       struct slice key, struct slice value, int64_t max_bytes,
                       request_callback on_done) {
  request_query(request, &cross_write,
                DB_VALUES(db_text(id), db_number(log_id), db_number(partition), db_text(key),
                          db_text(value), db_number(MAX_WRITES), db_number(max_bytes)),
                on_done);
}

enum cross_topic_state cross_topic_written(const struct control_result *result,
                                           int32_t *pending_writes) {
  *pending_writes = db_get_int4(result->rows, 0, WRITE_COUNT);
  return read_state(result->rows, WRITE_STATE);
}

void cross_topic_list_topics(struct request *request, struct slice id, request_callback on_done) {
  request_query(request, &srwv_transaction_topics, DB_VALUES(db_text(id)), on_done);
}

struct name_list cross_topic_topics(struct request *request, const struct control_result *result) {
  return rows_to_names(request, result);
}

void cross_topic_commit(struct request *request, struct slice id, const char *denial,
                        request_callback on_done) {
  request_query(request, &cross_commit,
                DB_VALUES(db_text(id), db_text(slice_text(denial)),
                          db_number(request->config->min_insync_replicas)),
                on_done);
}

struct cross_topic_outcome cross_topic_finish_commit(struct request *request,
                                                     const struct control_result *result) {
  const PGresult *rows = result->rows;
  const struct cross_topic_outcome outcome = {
      .state = read_state(rows, COMMIT_STATE),
      .failure = (const char *)db_get_bytes(rows, 0, COMMIT_REASON).data,
      .topics = db_get_int4(rows, 0, COMMIT_TOPICS),
      .records = db_get_int4(rows, 0, COMMIT_RECORDS),
      .duration_ms = db_get_int8(rows, 0, COMMIT_DURATION_MS)};
  if (outcome.failure == NULL && outcome.state == CROSS_TOPIC_COMMITTED) {
    notify_end_offsets(request->front_end->services.notifier, db_get_bytes(rows, 0, COMMIT_LOG_IDS),
                       db_get_bytes(rows, 0, COMMIT_PARTITIONS),
                       db_get_bytes(rows, 0, COMMIT_END_OFFSETS), 0);
  }
  return outcome;
}

void cross_topic_abort(struct request *request, struct slice id, request_callback on_done) {
  request_query(request, &cross_abort, DB_VALUES(db_text(id)), on_done);
}
