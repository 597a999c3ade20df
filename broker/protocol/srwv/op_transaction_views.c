/* ListTransactions and DescribeTransactions (SRWV specification, section 10). They cover the
 * transactional producers of all protocols. */
#include "coordinator/classic_group.h"
#include "coordinator/transaction.h"
#include "db/array.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static struct slice view_state(const PGresult *rows, int row, int column) {
  return slice_text(txn_state_name(db_get_bytes(rows, row, column)));
}

static void list_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  struct srwv_list_transactions_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  int rows = PQntuples(result->rows);
  SRWV_ARRAY(call, response->transactions, list_transactions_response_transactions, rows);
  response->transactions.count = 0;
  for (int i = 0; i < rows; i++) {
    struct slice id = db_get_bytes(result->rows, i, SESSIONS_ID);
    if (!access_allows_use(base, ACL_TRANSACTIONAL_ID, id, ACL_DESCRIBE)) continue;
    struct srwv_list_transactions_response_transactions *row =
        &response->transactions.items[response->transactions.count++];
    row->transactional_id = id;
    row->state = view_state(result->rows, i, SESSIONS_STATE);
    row->producer_id = db_get_int8(result->rows, i, SESSIONS_PRODUCER);
    row->producer_epoch = (int16_t)db_get_int8(result->rows, i, SESSIONS_EPOCH);
  }
  srwv_respond(call);
}

void srwv_handle_list_transactions(struct srwv_call *call) {
  request_query(&call->request, &producer_sessions, DB_VALUES(DB_NULL, DB_NULL, DB_NULL, DB_NULL),
                list_on_rows);
}

/* An ID that is requested several times lists its partitions once, to bound the response size. */
static void describe_fill(struct srwv_call *call, const PGresult *rows, int row,
                          struct srwv_describe_transactions_response_transactions *out,
                          bool *is_shown) {
  struct cursor topics, partitions;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, SESSION_TOPICS));
  out->state = view_state(rows, row, SESSION_STATE);
  out->producer_id = db_get_int8(rows, row, SESSION_PRODUCER);
  out->producer_epoch = (int16_t)db_get_int8(rows, row, SESSION_EPOCH);
  if (*is_shown ||
      db_array_open(&partitions, db_get_bytes(rows, row, SESSION_PARTITIONS)) != count) {
    return;
  }
  *is_shown = true;
  SRWV_ARRAY(call, out->partitions, describe_transactions_response_transactions_partitions, count);
  for (uint32_t i = 0; i < count; i++) {
    out->partitions.items[i].topic = db_array_next(&topics);
    out->partitions.items[i].partition = db_array_next_int4(&partitions);
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_describe_transactions_request *request = call->body;
  struct srwv_describe_transactions_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  int32_t count = request->transactional_ids.count;
  bool *is_shown = arena_allocate_zeroed(&call->arena, (size_t)PQntuples(result->rows));
  SRWV_ARRAY(call, response->transactions, describe_transactions_response_transactions, count);
  for (int32_t i = 0; i < count; i++) {
    struct srwv_describe_transactions_response_transactions *out = &response->transactions.items[i];
    struct slice id = request->transactional_ids.items[i];
    struct db_rows found = db_find_rows(result->rows, SESSION_ID, id);
    out->transactional_id = id;
    out->state = slice_text("Unknown");
    if (!access_allows_use(base, ACL_TRANSACTIONAL_ID, id, ACL_DESCRIBE)) {
      out->error_code = SRWV_AUTHORIZATION_FAILED;
    } else if (found.first == found.end) {
      out->error_code = SRWV_UNKNOWN_PRODUCER_ID;
    } else {
      describe_fill(call, result->rows, found.first, out, &is_shown[found.first]);
    }
  }
  srwv_respond(call);
}

void srwv_handle_describe_transactions(struct srwv_call *call) {
  const struct srwv_describe_transactions_request *request = call->body;
  struct db_array ids = {0};
  db_array_begin(&ids, DB_TEXT);
  for (int32_t i = 0; i < request->transactional_ids.count; i++) {
    struct slice id = request->transactional_ids.items[i];
    if (classic_name_is_valid(id)) db_array_add_bytes(&ids, id); /* an invalid ID cannot exist */
  }
  struct slice requested = db_array_keep(&ids, &call->arena);
  request_query(&call->request, &producer_session_details, DB_VALUES(db_text(requested)),
                describe_on_rows);
}
