#include "admin/transaction_views.h"

#include "db/array.h"
#include "group/classic_group.h"
#include "server/rows.h"
#include "transaction/transaction.h"

static CONTROL_STATEMENT(producer_sessions,
                         .base.sql =
                             "SELECT transactional_id, producer, epoch, state FROM "
                             "pgcursus_internal.list_transactional_ids($1, $2, "
                             "$3)",
                         .base.types = {DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum producer_sessions_column {
  SESSIONS_ID,
  SESSIONS_PRODUCER,
  SESSIONS_EPOCH,
  SESSIONS_STATE,
};

static CONTROL_STATEMENT(
    producer_session_details,
    .base.sql =
        "SELECT transactional_id, producer, epoch, state, timeout_ms, begun_at, topics, "
        "partitions FROM pgcursus_internal.describe_transactional_ids($1) ORDER BY "
        "transactional_id COLLATE "
        "\"C\"",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum producer_session_details_column {
  SESSION_ID,
  SESSION_PRODUCER,
  SESSION_EPOCH,
  SESSION_STATE,
  SESSION_TIMEOUT_MS,
  SESSION_BEGUN_AT,
  SESSION_TOPICS,
  SESSION_PARTITIONS,
};

/* An idle producer is left out after $4 ms, as after Kafka's producer.id.expiration.ms. */
static CONTROL_STATEMENT(
    partition_producers,
    .base.sql =
        "SELECT w.ordinal, p.producer, p.epoch, p.last_sequence, p.appended_at, "
        "p.first_offset FROM unnest($1, $2) WITH ORDINALITY "
        "AS w (log_id, partition, ordinal) CROSS JOIN LATERAL "
        "pgcursus_internal.partition_producers(w.log_id, w.partition) p "
        "WHERE p.first_offset IS NOT NULL OR extract(epoch FROM now() - p.appended_at) * 1000 < $4 "
        "ORDER BY w.ordinal LIMIT $3",
    .base.types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
enum producers_column {
  PRODUCERS_INDEX,
  PRODUCERS_NUMBER,
  PRODUCERS_EPOCH,
  PRODUCERS_LAST_SEQUENCE,
  PRODUCERS_APPENDED_AT,
  PRODUCERS_FIRST_OFFSET,
};

void transaction_views_list(struct request *request, const struct txn_filter *filter,
                            request_callback on_done) {
  struct db_array array = {0};
  db_array_begin(&array, DB_INT8);
  for (int32_t i = 0; i < filter->producer_count; i++)
    db_array_add_int8(&array, filter->producers[i]);
  struct slice producers = db_array_keep(&array, &request->arena);
  request_query(request, &producer_sessions,
                DB_VALUES(rows_text_array(request, filter->states, classic_name_is_valid),
                          filter->producer_count > 0 ? db_text(producers) : DB_NULL,
                          db_number_if(filter->min_duration_ms >= 0, filter->min_duration_ms)),
                on_done);
}

struct txn_listings transaction_views_listed(struct request *request,
                                             const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct txn_listings list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] =
        (struct txn_listing){.id = db_get_bytes(rows, row, SESSIONS_ID),
                             .producer = db_get_int8(rows, row, SESSIONS_PRODUCER),
                             .epoch = db_get_int8(rows, row, SESSIONS_EPOCH),
                             .state = txn_state_name(db_get_bytes(rows, row, SESSIONS_STATE))};
  }
  return list;
}

void transaction_views_describe(struct request *request, struct name_list ids,
                                request_callback on_done) {
  request_query(request, &producer_session_details,
                DB_VALUES(rows_text_array(request, &ids, classic_name_is_valid)), on_done);
}

static struct txn_description read_description(struct request *request, const PGresult *rows,
                                               int row) {
  struct slice state = db_get_bytes(rows, row, SESSION_STATE);
  struct txn_description txn = {.id = db_get_bytes(rows, row, SESSION_ID),
                                .producer = db_get_int8(rows, row, SESSION_PRODUCER),
                                .epoch = db_get_int8(rows, row, SESSION_EPOCH),
                                .state = txn_state_name(state),
                                .is_open = slice_equals_text(state, "open"),
                                .timeout_ms = db_is_null(rows, row, SESSION_TIMEOUT_MS)
                                                  ? (int32_t)request->config->transaction_timeout_ms
                                                  : db_get_int4(rows, row, SESSION_TIMEOUT_MS),
                                .begun_ms = db_is_null(rows, row, SESSION_BEGUN_AT)
                                                ? -1
                                                : db_get_time(rows, row, SESSION_BEGUN_AT) / 1000};
  struct cursor topics, partitions;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, SESSION_TOPICS));
  if (db_array_open(&partitions, db_get_bytes(rows, row, SESSION_PARTITIONS)) != count) return txn;
  txn.partitions = arena_try_allocate(&request->arena, array_bytes(count, sizeof *txn.partitions));
  if (txn.partitions == NULL) return txn;
  while (txn.partition_count < count) {
    txn.partitions[txn.partition_count++] =
        (struct txn_partition){db_array_next(&topics), db_array_next_int4(&partitions)};
  }
  return txn;
}

struct txn_descriptions transaction_views_described(struct request *request,
                                                    const struct control_result *result) {
  struct txn_descriptions list;
  if (!ROWS_ALLOCATE(request, list, result->rows)) return list;
  for (size_t i = 0; i < list.count; i++)
    list.items[i] = read_description(request, result->rows, (int)i);
  return list;
}

const struct txn_description *txn_descriptions_find(struct txn_descriptions list, struct slice id) {
  return ROWS_FIND(list, id);
}

void transaction_views_list_producers(struct request *request,
                                      const struct partition_query *queries, size_t count,
                                      request_callback on_done) {
  struct db_value values[PARTITION_QUERY_VALUES];
  partition_queries_encode(queries, count, &request->arena, values);
  /* A row takes more than 64 bytes in libpq, so a result that reaches this limit fails the request.
   * The limit only saves PostgreSQL from computing the rest. */
  int64_t max_rows = (int64_t)(request->config->max_request_memory_bytes + request->charged) / 64;
  request_query(request, &partition_producers,
                DB_VALUES(values[0], values[1], db_number(max_rows),
                          db_number(request->config->producer_state_ttl_ms)),
                on_done);
}

struct active_producers transaction_views_producers(struct request *request,
                                                    const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct active_producers list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct active_producer){
        .producer = db_get_int8(rows, row, PRODUCERS_NUMBER),
        .epoch = db_get_int8(rows, row, PRODUCERS_EPOCH),
        .query = (size_t)db_get_int8(rows, row, PRODUCERS_INDEX) - 1,
        .appended_ms = db_get_time(rows, row, PRODUCERS_APPENDED_AT) / 1000,
        .last_sequence = -1,
        .txn_start_offset = -1};
    if (!db_is_null(rows, row, PRODUCERS_LAST_SEQUENCE)) { /* stored 1-based, without wraparound */
      list.items[row].last_sequence =
          (int32_t)((db_get_int8(rows, row, PRODUCERS_LAST_SEQUENCE) - 1) & INT32_MAX);
    }
    if (!db_is_null(rows, row, PRODUCERS_FIRST_OFFSET)) {
      list.items[row].txn_start_offset = db_get_int8(rows, row, PRODUCERS_FIRST_OFFSET);
    }
  }
  return list;
}
