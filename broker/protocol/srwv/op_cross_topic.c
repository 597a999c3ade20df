/* Cross-topic transactions (SRWV specification, section 23). Writes are buffered in PostgreSQL, and
 * the commit appends them to the log atomically. Brokers hold no state, so a transaction can
 * continue on another broker, and a retried commit returns the original outcome. */
#include <ctype.h>

#include "coordinator/classic_group.h"
#include "db/control.h"
#include "log/notify.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define DEFAULT_TIMEOUT_S 60
#define MAX_TIMEOUT_S 900
#define MAX_WRITES 10000
#define ID_LENGTH 32

static CONTROL_STATEMENT(cross_begin,
                         .sql = "SELECT pgcursus_internal.begin_srwv_transaction($1, $2)",
                         .types = {DB_TEXT, DB_INT8}, .isolation = CONTROL_READ_COMMITTED);

/* Pipelined writes are batched into one database transaction, in order. */
static CONTROL_STATEMENT(cross_lock, .sql = "SELECT pgcursus_internal.lock_changes($1, $2, $3)",
                         .types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(
    cross_write,
    .sql =
        "SELECT state, writes FROM "
        "pgcursus_internal.add_srwv_transaction_write($1, $2, $3, $4, $5, $6, $7)",
    .types = {DB_TEXT, DB_INT8, DB_INT4, DB_BYTEA, DB_BYTEA, DB_INT4, DB_INT8},
    .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true, .lock = &cross_lock, .locks = {1});

static CONTROL_STATEMENT(srwv_transaction_topics,
                         .sql = "SELECT topic FROM pgcursus_internal.srwv_transaction_topics($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(cross_commit,
                         .sql =
                             "SELECT state, topics, records, duration_ms, reason, log_ids, "
                             "partitions, end_offsets FROM "
                             "pgcursus_internal.commit_srwv_transaction($1, $2, $3)",
                         .types = {DB_TEXT, DB_TEXT, DB_INT4}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);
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

static CONTROL_STATEMENT(cross_abort, .sql = "SELECT pgcursus_internal.abort_srwv_transaction($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);

/* Maps the transaction state in column 0 to an error, unless it is `expected`. */
static enum srwv_error cross_error(const PGresult *rows, const char *expected) {
  struct slice state = db_get_bytes(rows, 0, 0);
  if (PQgetisnull(rows, 0, 0)) return SRWV_CROSS_TOPIC_TXN_NOT_FOUND;
  if (slice_equals_text(state, expected)) return SRWV_NONE;
  if (slice_equals_text(state, "timed_out")) return SRWV_CROSS_TOPIC_TXN_TIMED_OUT;
  if (slice_equals_text(state, "full")) return SRWV_CROSS_TOPIC_TXN_MAX_WRITES_EXCEEDED;
  return SRWV_CROSS_TOPIC_TXN_INVALID_STATE;
}

static bool cross_id_is_valid(struct slice id) {
  size_t digits = 0;
  while (digits < id.length && isxdigit(id.data[digits])) digits++;
  return digits == ID_LENGTH && id.length == ID_LENGTH;
}

/* ------------------------------------------------------------------ Begin */

static void begin_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_cross_topic_txn_begin_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  response->transaction_id = db_get_bytes(result->rows, 0, 0);
  srwv_respond(call);
}

void srwv_handle_cross_topic_txn_begin(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_begin_request *request = call->body;
  int64_t timeout_s = request->timeout_seconds > 0 ? request->timeout_seconds : DEFAULT_TIMEOUT_S;
  if (timeout_s > MAX_TIMEOUT_S) timeout_s = MAX_TIMEOUT_S;
  if (classic_name_is_valid(request->producer_id)) {
    request_query(&call->request, &cross_begin,
                  DB_VALUES(db_text(request->producer_id), db_number(timeout_s * 1000)),
                  begin_on_done);
  } else {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "invalid producer ID: expected at most 1000 bytes of UTF-8");
  }
}

/* ------------------------------------------------------------------ AddWrite */

static void write_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_cross_topic_txn_add_write_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  response->error_code = (uint16_t)cross_error(result->rows, "open");
  response->pending_writes = db_get_int4(result->rows, 0, 1);
  srwv_respond(call);
}

/* The total size of a transaction's writes is limited to one frame payload. */
static void write_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_cross_topic_txn_add_write_request *request = call->body;
  const char *reason;
  enum srwv_error error = srwv_check_append(call, topic, request->partition,
                                            request->key.length + request->value.length, &reason);
  if (error) {
    srwv_fail(call, error, "%s", reason);
    return;
  }
  request_query(
      &call->request, &cross_write,
      DB_VALUES(db_text(request->transaction_id), db_number(topic->log_id),
                db_number(request->partition), db_text(request->key), db_text(request->value),
                db_number(MAX_WRITES), db_number(SRWV_MAX_PAYLOAD)),
      write_on_done);
  call->is_enqueued = true;
}

void srwv_handle_cross_topic_txn_add_write(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_add_write_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    srwv_find_partition(call, request->topic, request->partition, USE_WRITE, true, write_on_topic);
  } else {
    srwv_fail(call, SRWV_CROSS_TOPIC_TXN_NOT_FOUND, "transaction does not exist");
  }
}

/* ------------------------------------------------------------------ Commit */

static void commit_fail(struct srwv_call *call, enum srwv_error error, const char *text) {
  struct srwv_cross_topic_txn_commit_response *response = call->response;
  response->error = slice_text(text);
  srwv_fail(call, error, "%s", text);
}

static void commit_fail_with(struct srwv_call *call, const struct control_result *result) {
  const char *text;
  enum srwv_error error = srwv_error_of(call, result, &text);
  commit_fail(call, error, text);
}

static const char *commit_describe(enum srwv_error error) {
  switch (error) {
    case SRWV_CROSS_TOPIC_TXN_NOT_FOUND:
      return "transaction does not exist";
    case SRWV_CROSS_TOPIC_TXN_TIMED_OUT:
      return "transaction timed out";
    default:
      return "the transaction was aborted";
  }
}

static void commit_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_cross_topic_txn_commit_response *response = call->response;
  const PGresult *rows = result->rows;
  if (result->status != CONTROL_OK) {
    commit_fail_with(call, result);
    return;
  }
  if (!PQgetisnull(rows, 0, COMMIT_REASON)) {
    commit_fail(call, SRWV_CROSS_TOPIC_TXN_COMMIT_FAILED, PQgetvalue(rows, 0, COMMIT_REASON));
    return;
  }
  enum srwv_error error = cross_error(rows, "committed");
  if (error) {
    commit_fail(call, error, commit_describe(error));
    return;
  }
  notify_end_offsets(call->front_end->notifier, db_get_bytes(rows, 0, COMMIT_LOG_IDS),
                     db_get_bytes(rows, 0, COMMIT_PARTITIONS),
                     db_get_bytes(rows, 0, COMMIT_END_OFFSETS), 0);
  response->topics_written = db_get_int4(rows, 0, COMMIT_TOPICS);
  response->messages_written = db_get_int4(rows, 0, COMMIT_RECORDS);
  response->duration_ms = db_get_int8(rows, 0, COMMIT_DURATION_MS);
  srwv_respond(call);
}

/* Rechecks write access. Losing it aborts the transaction; a database outage does not. */
static void commit_on_topics(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_cross_topic_txn_commit_request *request = call->body;
  const char *denial = NULL;
  for (unsigned i = 0; i < call->topics.count; i++) {
    const struct topic_set_item *topic = &call->topics.items[i];
    if (topic->error == call->topics.error_if_unavailable) {
      commit_fail(call, (enum srwv_error)topic->error,
                  "could not look up the transaction's topics");
      return;
    }
    if (topic->error == SRWV_AUTHORIZATION_FAILED) {
      denial = arena_format(&call->arena, "permission denied to write to topic \"%.*s\"",
                            SLICE_PRINT(topic->name));
    }
  }
  request_query(base, &cross_commit,
                DB_VALUES(db_text(request->transaction_id), db_text(slice_text(denial)),
                          db_number(call->config->min_insync_replicas)),
                commit_on_done);
}

static void commit_on_names(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status != CONTROL_OK) {
    commit_fail_with(call, result);
    return;
  }
  srwv_begin_topics(call, USE_WRITE, PQntuples(result->rows));
  for (unsigned i = 0; i < call->topics.count; i++) {
    call->topics.items[i].name = db_get_bytes(result->rows, (int)i, 0);
  }
  call->topics.on_done = commit_on_topics;
  topic_set_find(&call->topics);
}

void srwv_handle_cross_topic_txn_commit(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_commit_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    request_query(&call->request, &srwv_transaction_topics,
                  DB_VALUES(db_text(request->transaction_id)), commit_on_names);
  } else {
    commit_fail(call, SRWV_CROSS_TOPIC_TXN_NOT_FOUND,
                commit_describe(SRWV_CROSS_TOPIC_TXN_NOT_FOUND));
  }
}

/* ------------------------------------------------------------------ Abort */

static void abort_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status == CONTROL_OK) {
    srwv_respond(call);
  } else {
    srwv_fail_with(call, result);
  }
}

/* Aborting an unknown or finished transaction succeeds. */
void srwv_handle_cross_topic_txn_abort(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_abort_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    request_query(&call->request, &cross_abort, DB_VALUES(db_text(request->transaction_id)),
                  abort_on_done);
  } else {
    srwv_respond(call);
  }
}
