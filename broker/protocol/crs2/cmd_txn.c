/* INIT_PRODUCER_ID, BEGIN_TXN, SEND_OFFSETS_TO_TXN, END_TXN and TXN_STATUS (CRS2 command
 * specification, part 2, section 4). The state machine is implemented in SQL. */
#include "db/array.h"
#include "log/transactions.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "protocol/crs2/offset_list.h"
#include "protocol/crs2/session.h"
#include "server/access.h"

#define LIST_DEFAULT 1000

/* ------------------------------------------------------------------ INIT_PRODUCER_ID */

static void respond_init(struct call *call, const PGresult *rows) {
  call_reply_format(call, "OK transactional_id=%.*s producerId=%.*s epoch=%lld",
                    SLICE_PRINT(call->arguments.transactional_id),
                    SLICE_PRINT(db_get_bytes(rows, 0, TRANSACTION_PRODUCER_ID)),
                    (long long)db_get_int8(rows, 0, TRANSACTION_PRODUCER_EPOCH));
}

void handle_init_producer_id(struct call *call) {
  call_query(call, &transaction_init_producer, respond_init,
             db_text(call->arguments.transactional_id), db_number(TRANSACTION_MAX_IDS),
             db_number(TRANSACTION_MARKER_BATCH));
}

/* ------------------------------------------------------------------ BEGIN_TXN */

static void respond_begin(struct call *call, const PGresult *rows) {
  (void)rows;
  call_reply_format(call, "OK transactional_id=%.*s state=open producerId=%.*s epoch=%lld",
                    SLICE_PRINT(call->arguments.transactional_id),
                    SLICE_PRINT(call->arguments.producer_id), (long long)call->arguments.epoch);
}

void handle_begin_txn(struct call *call) {
  const struct arguments *given = &call->arguments;
  call_query(call, &transaction_begin, respond_begin, db_text(given->transactional_id),
             db_text(given->producer_id), db_number(given->epoch),
             db_number(call->config->transaction_timeout_ms));
}

/* ------------------------------------------------------------------ SEND_OFFSETS_TO_TXN */

static void respond_staged(struct call *call, const PGresult *rows) {
  call_reply_format(call, "OK transactional_id=%.*s staged_offsets=%lld",
                    SLICE_PRINT(call->arguments.transactional_id),
                    (long long)db_get_int8(rows, 0, TRANSACTION_OFFSETS));
}

void handle_send_offsets_to_txn(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct db_array partitions = {0}, offsets = {0};
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&offsets, DB_INT8);
  for (unsigned i = 0; i < given->offsets->count; i++) {
    db_array_add_int4(&partitions, given->offsets->partitions[i]);
    db_array_add_int8(&offsets, given->offsets->offsets[i]);
  }
  call_query(call, &transaction_stage_offsets, respond_staged, db_text(given->transactional_id),
             db_text(given->producer_id), db_number(given->epoch), db_text(given->group),
             db_text(given->topic), db_text(given->member), db_number(given->generation),
             db_text(db_array_keep(&partitions, &call->arena)),
             db_text(db_array_keep(&offsets, &call->arena)), db_number(TRANSACTION_MAX_OFFSETS),
             db_number(TRANSACTION_MARKER_BATCH));
}

/* ------------------------------------------------------------------ END_TXN */

static void respond_end(struct call *call, const PGresult *rows) {
  call_reply_format(call, "OK transactional_id=%.*s state=%.*s messages=%lld offsets=%lld",
                    SLICE_PRINT(call->arguments.transactional_id),
                    SLICE_PRINT(db_get_bytes(rows, 0, TRANSACTION_STATE)),
                    (long long)db_get_int8(rows, 0, TRANSACTION_MESSAGES),
                    (long long)db_get_int8(rows, 0, TRANSACTION_OFFSETS));
}

/* The specification validates `result` after the producer epoch, which only the database knows. An
 * invalid result fails either way, so it is rejected earlier, with the other fields. */
void handle_end_txn(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct slice principal = slice_text(access_user(&call->request));
  if (principal.data) {
    principal = slice_of(arena_copy_text(&call->arena, principal), principal.length);
  }
  call_query(call, &transaction_end, respond_end, db_text(given->transactional_id),
             db_text(given->producer_id), db_number(given->epoch),
             db_number(slice_equals_text(given->result, "commit")), db_text(principal),
             db_number(TRANSACTION_MARKER_BATCH));
}

/* ------------------------------------------------------------------ TXN_STATUS */

static void respond_status(struct call *call, const PGresult *rows) {
  call_reply_format(
      call,
      "OK transactional_id=%.*s mode=exactly_once state=%.*s messages=%lld participants=%lld "
      "offsets=%lld",
      SLICE_PRINT(call->arguments.transactional_id),
      SLICE_PRINT(db_get_bytes(rows, 0, TRANSACTION_STATE)),
      (long long)db_get_int8(rows, 0, TRANSACTION_MESSAGES),
      (long long)db_get_int8(rows, 0, TRANSACTION_PARTICIPANTS),
      (long long)db_get_int8(rows, 0, TRANSACTION_OFFSETS));
}

static CONTROL_STATEMENT(
    list_transactions,
    .sql =
        "SELECT transactional_id, producer_id, producer_epoch, state, age_ms, messages, offsets,"
        " holds_back, touched FROM pgcursus_internal.list_transactions($1)",
    .types = {DB_INT8}, .is_read_only = true);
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

static struct json_object *list_row(const PGresult *rows, int row) {
  struct json_object *object = json_object_new_object();
  json_add_slice(object, "transactional_id", db_get_bytes(rows, row, TRANSACTION_LIST_ID));
  json_add_slice(object, "producer_id", db_get_bytes(rows, row, TRANSACTION_LIST_PRODUCER_ID));
  json_add_number(object, "epoch", db_get_int8(rows, row, TRANSACTION_LIST_EPOCH));
  json_add_slice(object, "state", db_get_bytes(rows, row, TRANSACTION_LIST_STATE));
  json_add_number(object, "age_ms", db_get_int8(rows, row, TRANSACTION_LIST_AGE_MS));
  json_add_number(object, "messages", db_get_int8(rows, row, TRANSACTION_LIST_MESSAGES));
  json_add_number(object, "offsets", db_get_int8(rows, row, TRANSACTION_LIST_OFFSETS));
  json_add_number(object, "holds_back", db_get_int8(rows, row, TRANSACTION_LIST_HOLDS_BACK));
  struct json_object *touched = json_object_new_array();
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, db_get_bytes(rows, row, TRANSACTION_LIST_TOUCHED));
  for (uint32_t i = 0; i < count; i++) {
    struct slice name = db_array_next(&cursor);
    json_object_array_add(touched,
                          json_object_new_string_len((const char *)name.data, (int)name.length));
  }
  json_object_object_add(object, "touched", touched);
  return object;
}

static void respond_list(struct call *call, const PGresult *rows) {
  struct json_object *list = json_object_new_array();
  for (int row = 0; row < PQntuples(rows); row++) json_object_array_add(list, list_row(rows, row));
  json_reply(call, list);
}

/* As an extension for finding hanging transactions, `list=true` may replace the ID. */
void handle_txn_status(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->transactional_id.length) {
    call_query(call, &transaction_status, respond_status, db_text(given->transactional_id),
               db_number(TRANSACTION_MARKER_BATCH));
  } else if (given->list) {
    call_query(call, &list_transactions, respond_list, db_number(LIST_DEFAULT));
  } else {
    call_fail_command(call, "missing_transactional_id");
  }
}
