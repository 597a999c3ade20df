#include "transaction/single_transaction.h"

#include "db/array.h"
#include "log/transactions.h"
#include "server/access.h"
#include "server/rows.h"

void single_txn_init_producer(struct request *request, struct slice transactional_id,
                              request_callback on_done) {
  request_query(
      request, &transaction_init_producer,
      DB_VALUES(db_text(transactional_id), db_number(request->config->max_transactional_ids),
                db_number(TRANSACTION_MARKER_BATCH)),
      on_done);
}

void single_txn_begin(struct request *request, struct single_txn_producer producer,
                      request_callback on_done) {
  request_query(
      request, &transaction_begin,
      DB_VALUES(db_text(producer.transactional_id), db_text(producer.producer_id),
                db_number(producer.epoch), db_number(request->config->transaction_timeout_ms)),
      on_done);
}

int32_t single_txn_log_epoch(const struct control_result *begun) {
  return db_get_int4(begun->rows, 0, PQfnumber(begun->rows, "log_epoch"));
}

void single_txn_add_offsets(struct request *request, struct single_txn_producer producer,
                            struct assigned_member member, const int32_t *partitions,
                            const int64_t *offsets, size_t count, request_callback on_done) {
  struct db_array partition_array = {0}, offset_array = {0};
  db_array_begin(&partition_array, DB_INT4);
  db_array_begin(&offset_array, DB_INT8);
  for (size_t i = 0; i < count; i++) {
    db_array_add_int4(&partition_array, partitions[i]);
    db_array_add_int8(&offset_array, offsets[i]);
  }
  request_query(request, &transaction_stage_offsets,
                DB_VALUES(db_text(producer.transactional_id), db_text(producer.producer_id),
                          db_number(producer.epoch), db_text(member.group), db_text(member.topic),
                          db_text(member.id), db_number(member.generation),
                          db_text(db_array_keep(&partition_array, &request->arena)),
                          db_text(db_array_keep(&offset_array, &request->arena)),
                          db_number(TRANSACTION_MAX_OFFSETS), db_number(TRANSACTION_MARKER_BATCH)),
                on_done);
}

void single_txn_end(struct request *request, struct single_txn_producer producer, bool commit,
                    const int64_t *log_epoch, request_callback on_done) {
  struct slice principal = slice_text(access_user(request));
  if (principal.data) { /* the client may disconnect or reauthenticate */
    principal = arena_copy(&request->arena, principal);
  }
  request_query(
      request, &transaction_end,
      DB_VALUES(db_text(producer.transactional_id), db_text(producer.producer_id),
                db_number(producer.epoch), db_number(commit), db_text(principal),
                db_number(TRANSACTION_MARKER_BATCH), log_epoch ? db_number(*log_epoch) : DB_NULL),
      on_done);
}

void single_txn_describe(struct request *request, struct slice transactional_id,
                         request_callback on_done) {
  request_query(request, &transaction_status,
                DB_VALUES(db_text(transactional_id), db_number(TRANSACTION_MARKER_BATCH)), on_done);
}

struct single_txn_status single_txn_read_status(const struct control_result *result) {
  const PGresult *rows = result->rows;
  return (struct single_txn_status){
      .producer_id = db_get_bytes(rows, 0, TRANSACTION_PRODUCER_ID),
      .producer_epoch = db_get_int8(rows, 0, TRANSACTION_PRODUCER_EPOCH),
      .state = db_get_bytes(rows, 0, TRANSACTION_STATE),
      .messages = db_get_int8(rows, 0, TRANSACTION_MESSAGES),
      .participants = db_get_int8(rows, 0, TRANSACTION_PARTICIPANTS),
      .offsets = db_get_int8(rows, 0, TRANSACTION_OFFSETS)};
}

/* ------------------------------------------------------------------ lookup and listing */

static CONTROL_STATEMENT(transactional_id_of,
                         .base.sql = "SELECT pgcursus_internal.transactional_id_of($1)",
                         .base.types = {DB_INT8}, .is_read_only = true);

void single_txn_find_id(struct request *request, int64_t transaction, request_callback on_done) {
  request_query(request, &transactional_id_of, DB_VALUES(db_number(transaction)), on_done);
}

struct slice single_txn_found_id(const struct control_result *result) {
  return db_get_bytes(result->rows, 0, ONLY_COLUMN);
}

static CONTROL_STATEMENT(
    list_transactions,
    .base.sql =
        "SELECT transactional_id, producer_id, producer_epoch, state, age_ms, messages, offsets,"
        " holds_back, touched FROM pgcursus_internal.list_transactions($1)",
    .base.types = {DB_INT8}, .is_read_only = true);
enum transaction_list_column {
  TRANSACTION_LIST_ID,
  TRANSACTION_LIST_PRODUCER_ID,
  TRANSACTION_LIST_EPOCH,
  TRANSACTION_LIST_STATE,
  TRANSACTION_LIST_AGE_MS,
  TRANSACTION_LIST_MESSAGES,
  TRANSACTION_LIST_OFFSETS,
  TRANSACTION_LIST_HOLDS_BACK,
  TRANSACTION_LIST_TOUCHED,
};

void single_txn_list(struct request *request, int64_t limit, request_callback on_done) {
  request_query(request, &list_transactions, DB_VALUES(db_number(limit)), on_done);
}

struct single_txn_listings single_txn_listed(struct request *request,
                                             const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct single_txn_listings list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct cursor cursor;
    size_t touched_count =
        db_array_open(&cursor, db_get_bytes(rows, row, TRANSACTION_LIST_TOUCHED));
    struct slice *touched =
        arena_try_allocate(&request->arena, array_bytes(touched_count, sizeof *touched));
    if (touched == NULL) return (struct single_txn_listings){0};
    for (size_t i = 0; i < touched_count; i++) touched[i] = db_array_next(&cursor);
    list.items[row] = (struct single_txn_listing){
        .id = db_get_bytes(rows, row, TRANSACTION_LIST_ID),
        .producer_id = db_get_bytes(rows, row, TRANSACTION_LIST_PRODUCER_ID),
        .state = db_get_bytes(rows, row, TRANSACTION_LIST_STATE),
        .epoch = db_get_int8(rows, row, TRANSACTION_LIST_EPOCH),
        .age_ms = db_get_int8(rows, row, TRANSACTION_LIST_AGE_MS),
        .messages = db_get_int8(rows, row, TRANSACTION_LIST_MESSAGES),
        .offsets = db_get_int8(rows, row, TRANSACTION_LIST_OFFSETS),
        .holds_back = db_get_int8(rows, row, TRANSACTION_LIST_HOLDS_BACK),
        .are_messages_counted = !db_is_null(rows, row, TRANSACTION_LIST_MESSAGES),
        .touched = touched,
        .touched_count = touched_count};
  }
  return list;
}
