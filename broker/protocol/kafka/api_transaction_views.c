/* ListTransactions, DescribeTransactions and DescribeProducers (KIP-664). They cover the
 * transactional producers of all protocols. */
#include "coordinator/transaction.h"
#include "db/array.h"
#include "db/control.h"
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/transaction_error.h"

/* ------------------------------------------------------------------ ListTransactions */

static void list_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct list_transactions_response *response = call->response;
  if (result->status != CONTROL_OK) {
    bool is_pattern = result->status == CONTROL_REJECTED &&
                      db_error_code_of(slice_text(result->code)) == DB_ERROR_INVALID_PATTERN;
    response->error_code = (int16_t)(is_pattern ? KAFKA_INVALID_REGULAR_EXPRESSION
                                                : kafka_transaction_error(call, result));
    kafka_respond(call);
    return;
  }
  int rows = PQntuples(result->rows);
  KAFKA_ARRAY(call, response->transaction_states, list_transactions_response_transaction_states,
              rows);
  response->transaction_states.count = 0;
  for (int row = 0; row < rows; row++) {
    struct slice id = db_get_bytes(result->rows, row, SESSIONS_ID);
    if (!kafka_may_use_transaction(call, id, ACL_DESCRIBE)) continue;
    struct list_transactions_response_transaction_states *out =
        &response->transaction_states.items[response->transaction_states.count++];
    out->transactional_id = id;
    out->producer_id = db_get_int8(result->rows, row, SESSIONS_PRODUCER);
    out->transaction_state =
        slice_text(txn_state_name(db_get_bytes(result->rows, row, SESSIONS_STATE)));
  }
  kafka_respond(call);
}

/* Unknown states are reported in the response and match nothing. */
static struct slice list_states(struct kafka_call *call) {
  const struct list_transactions_request *request = call->body;
  struct list_transactions_response *response = call->response;
  struct db_array states = {0};
  db_array_begin(&states, DB_TEXT);
  int32_t count = request->state_filters.count;
  response->unknown_state_filters.items =
      arena_allocate(&call->arena, (size_t)count * sizeof(struct slice));
  for (int32_t i = 0; i < count; i++) {
    struct slice filter = request->state_filters.items[i];
    const char *state = txn_state_from_name(filter);
    if (state) {
      db_array_add_bytes(&states, slice_text(state));
    } else {
      response->unknown_state_filters.items[response->unknown_state_filters.count++] = filter;
    }
  }
  return db_array_keep(&states, &call->arena);
}

static struct slice list_producers(struct kafka_call *call) {
  const struct list_transactions_request *request = call->body;
  struct db_array producers = {0};
  db_array_begin(&producers, DB_INT8);
  for (int32_t i = 0; i < request->producer_id_filters.count; i++) {
    db_array_add_int8(&producers, request->producer_id_filters.items[i]);
  }
  return db_array_keep(&producers, &call->arena);
}

void kafka_handle_list_transactions(struct kafka_call *call) {
  const struct list_transactions_request *request = call->body;
  struct list_transactions_response *response = call->response;
  struct slice pattern = request->transactional_id_pattern;
  if (!kafka_permits(call, CONFIG_PERMISSION_TRANSACTION)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  } else if (!kafka_text_is_valid(pattern)) {
    response->error_code = KAFKA_INVALID_REGULAR_EXPRESSION;
  }
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  request_query(
      &call->request, &producer_sessions,
      DB_VALUES(request->state_filters.count > 0 ? db_text(list_states(call)) : DB_NULL,
                request->producer_id_filters.count > 0 ? db_text(list_producers(call)) : DB_NULL,
                db_number_if(request->duration_filter >= 0, request->duration_filter),
                pattern.length ? db_text(pattern) : DB_NULL),
      list_on_rows);
}

/* ------------------------------------------------------------------ DescribeTransactions */

static int64_t unix_ms(const PGresult *rows, int row, int column) {
  return (db_get_int8(rows, row, column) + DB_EPOCH_US) / 1000;
}

/* The arrays are sorted by topic. */
static void describe_partitions(struct kafka_call *call, const PGresult *rows, int row,
                                struct describe_transactions_response_transaction_states *out) {
  struct cursor topics, partitions;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, SESSION_TOPICS));
  if (db_array_open(&partitions, db_get_bytes(rows, row, SESSION_PARTITIONS)) != count) return;
  KAFKA_ARRAY(call, out->topics, describe_transactions_response_transaction_states_topics, count);
  int32_t *numbers = arena_allocate(&call->arena, count * sizeof *numbers);
  struct describe_transactions_response_transaction_states_topics *topic = NULL;
  out->topics.count = 0;
  for (uint32_t i = 0; i < count; i++) {
    struct slice name = db_array_next(&topics);
    if (topic == NULL || !slice_equals(topic->topic, name)) {
      topic = &out->topics.items[out->topics.count++];
      topic->topic = name;
      topic->partitions.items = &numbers[i];
      topic->partitions.count = 0;
    }
    topic->partitions.items[topic->partitions.count++] = db_array_next_int4(&partitions);
  }
}

static void describe_fill(struct kafka_call *call, const PGresult *rows, int row,
                          struct describe_transactions_response_transaction_states *out) {
  out->transaction_state = slice_text(txn_state_name(db_get_bytes(rows, row, SESSION_STATE)));
  out->transaction_timeout_ms = PQgetisnull(rows, row, SESSION_TIMEOUT_MS)
                                    ? (int32_t)call->config->transaction_timeout_ms
                                    : db_get_int4(rows, row, SESSION_TIMEOUT_MS);
  out->transaction_start_time_ms =
      PQgetisnull(rows, row, SESSION_BEGUN_AT) ? -1 : unix_ms(rows, row, SESSION_BEGUN_AT);
  out->producer_id = db_get_int8(rows, row, SESSION_PRODUCER);
  out->producer_epoch = (int16_t)db_get_int8(rows, row, SESSION_EPOCH);
  describe_partitions(call, rows, row, out);
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct describe_transactions_response *response = call->response;
  for (int32_t i = 0; i < response->transaction_states.count; i++) {
    struct describe_transactions_response_transaction_states *out =
        &response->transaction_states.items[i];
    if (out->error_code) continue;
    if (result->status != CONTROL_OK) {
      out->error_code = (int16_t)kafka_transaction_error(call, result);
      continue;
    }
    struct db_rows found = db_find_rows(result->rows, SESSION_ID, out->transactional_id);
    if (found.first == found.end) {
      out->error_code = KAFKA_TRANSACTIONAL_ID_NOT_FOUND;
    } else {
      describe_fill(call, result->rows, found.first, out);
    }
  }
  kafka_respond(call);
}

void kafka_handle_describe_transactions(struct kafka_call *call) {
  const struct describe_transactions_request *request = call->body;
  struct describe_transactions_response *response = call->response;
  int32_t count = request->transactional_ids.count;
  struct db_array ids = {0};
  db_array_begin(&ids, DB_TEXT);
  KAFKA_ARRAY(call, response->transaction_states, describe_transactions_response_transaction_states,
              count);
  for (int32_t i = 0; i < count; i++) {
    struct slice id = request->transactional_ids.items[i];
    response->transaction_states.items[i].transactional_id = id;
    if (!kafka_may_use_transaction(call, id, ACL_DESCRIBE)) {
      response->transaction_states.items[i].error_code =
          KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    } else if (kafka_text_is_valid(id)) { /* an invalid ID cannot exist */
      db_array_add_bytes(&ids, id);
    }
  }
  struct slice requested = db_array_keep(&ids, &call->arena);
  request_query(&call->request, &producer_session_details, DB_VALUES(db_text(requested)),
                describe_on_rows);
}

/* ------------------------------------------------------------------ DescribeProducers */

static CONTROL_STATEMENT(partition_producers,
                         .sql =
                             "SELECT w.place, p.producer, p.epoch, p.last_sequence, p.appended_at, "
                             "p.first_offset FROM unnest($1, $2) WITH ORDINALITY "
                             "AS w (log_id, partition, place) CROSS JOIN LATERAL "
                             "pgcursus_internal.partition_producers(w.log_id, w.partition) p "
                             "ORDER BY w.place",
                         .types = {DB_INT8_ARRAY, DB_INT4_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum producers_column {
  PRODUCERS_INDEX,
  PRODUCERS_NUMBER,
  PRODUCERS_EPOCH,
  PRODUCERS_LAST_SEQUENCE,
  PRODUCERS_APPENDED_AT,
  PRODUCERS_FIRST_OFFSET,
};

struct producers_call {
  struct topic_set set; /* first */
  /* Response partitions, in the order of the query's arrays. */
  struct describe_producers_response_topics_partitions **rows;
  int64_t row_count;
};

static void producers_free(struct kafka_call *call) {
  topic_set_release(call->state);
}

static void producers_fill(struct kafka_call *call, const PGresult *rows, int first, int end,
                           struct describe_producers_response_topics_partitions *out) {
  KAFKA_ARRAY(call, out->active_producers,
              describe_producers_response_topics_partitions_active_producers, end - first);
  for (int row = first; row < end; row++) {
    struct describe_producers_response_topics_partitions_active_producers *producer =
        &out->active_producers.items[row - first];
    producer->producer_id = db_get_int8(rows, row, PRODUCERS_NUMBER);
    producer->producer_epoch = (int32_t)db_get_int8(rows, row, PRODUCERS_EPOCH);
    producer->last_timestamp = unix_ms(rows, row, PRODUCERS_APPENDED_AT);
    if (!PQgetisnull(rows, row, PRODUCERS_LAST_SEQUENCE)) { /* stored 1-based, without wraparound */
      producer->last_sequence =
          (int32_t)((db_get_int8(rows, row, PRODUCERS_LAST_SEQUENCE) - 1) & INT32_MAX);
    }
    if (!PQgetisnull(rows, row, PRODUCERS_FIRST_OFFSET)) {
      producer->current_txn_start_offset = db_get_int8(rows, row, PRODUCERS_FIRST_OFFSET);
    }
  }
}

static void producers_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct producers_call *producers = call->state;
  int count = result->status == CONTROL_OK ? PQntuples(result->rows) : 0;
  for (int64_t i = 0, row = 0; i < producers->row_count; i++) {
    int first = (int)row;
    while (row < count && db_get_int8(result->rows, (int)row, PRODUCERS_INDEX) == i + 1) row++;
    producers->rows[i]->error_code = (int16_t)kafka_transaction_error(call, result);
    producers_fill(call, result->rows, first, (int)row, producers->rows[i]);
  }
  kafka_respond(call);
}

static void producers_on_topics(struct request *base) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct producers_call *producers = call->state;
  struct describe_producers_response *response = call->response;
  struct db_array log_ids = {0}, partitions = {0};
  db_array_begin(&log_ids, DB_INT8);
  db_array_begin(&partitions, DB_INT4);
  for (int32_t t = 0; t < response->topics.count; t++) {
    const struct topic_set_item *topic = &producers->set.items[t];
    for (int32_t p = 0; p < response->topics.items[t].partitions.count; p++) {
      struct describe_producers_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      if (topic->error || row->partition_index < 0 ||
          row->partition_index >= topic->topic->partition_count) {
        row->error_code = (int16_t)(topic->error ? topic->error : KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
        continue;
      }
      db_array_add_int8(&log_ids, topic->topic->log_id);
      db_array_add_int4(&partitions, row->partition_index);
      producers->rows[producers->row_count++] = row;
    }
  }
  struct slice logs = db_array_keep(&log_ids, &call->arena);
  struct slice numbers = db_array_keep(&partitions, &call->arena);
  request_query(&call->request, &partition_producers, DB_VALUES(db_text(logs), db_text(numbers)),
                producers_on_rows);
}

void kafka_handle_describe_producers(struct kafka_call *call) {
  const struct describe_producers_request *request = call->body;
  struct describe_producers_response *response = call->response;
  struct producers_call *producers = arena_allocate_zeroed(&call->arena, sizeof *producers);
  size_t capacity = 0;
  call->state = producers;
  call->on_free = producers_free;
  kafka_topics_begin(&producers->set, call, USE_READ, request->topics.count);
  producers->set.on_done = producers_on_topics;
  KAFKA_ARRAY(call, response->topics, describe_producers_response_topics, request->topics.count);
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct describe_producers_request_topics *topic = &request->topics.items[t];
    struct describe_producers_response_topics *out = &response->topics.items[t];
    out->name = producers->set.items[t].name = topic->name;
    KAFKA_ARRAY(call, out->partitions, describe_producers_response_topics_partitions,
                topic->partition_indexes.count);
    for (int32_t p = 0; p < topic->partition_indexes.count; p++) {
      out->partitions.items[p].partition_index = topic->partition_indexes.items[p];
    }
    capacity += (size_t)topic->partition_indexes.count;
  }
  producers->rows = arena_allocate(&call->arena, capacity * sizeof *producers->rows);
  topic_set_find(&producers->set);
}
