/* ListTransactions and DescribeTransactions (docs/reference/srwv-protocol.md#transactions). They
 * cover the transactional producers of all protocols. */
#include "admin/transaction_views.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static void list_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  struct srwv_list_transactions_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct txn_listings listings = transaction_views_listed(base, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->transactions, list_transactions_response_transactions,
                          listings.count))
    return;
  response->transactions.count = 0;
  for (size_t i = 0; i < listings.count; i++) {
    const struct txn_listing *txn = &listings.items[i];
    if (!access_allows(base, ON_TRANSACTIONAL_ID, txn->id)) continue;
    struct srwv_list_transactions_response_transactions *row =
        &response->transactions.items[response->transactions.count++];
    row->transactional_id = txn->id;
    row->state = slice_text(txn->state);
    row->producer_id = txn->producer;
    row->producer_epoch = (int16_t)txn->epoch;
  }
  srwv_respond(call);
}

void srwv_handle_list_transactions(struct srwv_call *call) {
  transaction_views_list(&call->request, &(struct txn_filter){.min_duration_ms = -1}, list_on_rows);
}

/* An ID that is requested several times lists its partitions once, to bound the response size. */
static void describe_fill(struct srwv_call *call, const struct txn_description *txn,
                          struct srwv_describe_transactions_response_transactions *out,
                          bool *is_shown) {
  out->state = slice_text(txn->state);
  out->producer_id = txn->producer;
  out->producer_epoch = (int16_t)txn->epoch;
  if (*is_shown) return;
  *is_shown = true;
  if (!SRWV_ARRAY(call, out->partitions, describe_transactions_response_transactions_partitions,
                  txn->partition_count))
    return;
  for (uint32_t i = 0; i < txn->partition_count; i++) {
    out->partitions.items[i].topic = txn->partitions[i].topic;
    out->partitions.items[i].partition = txn->partitions[i].partition;
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_describe_transactions_request *request = call->body;
  struct srwv_describe_transactions_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  int32_t count = request->transactional_ids.count;
  const struct txn_descriptions found = transaction_views_described(base, result);
  bool *is_shown = arena_try_allocate_zeroed(&call->request.arena, found.count);
  if (!SRWV_ARRAY_OR_FAIL(call, response->transactions, describe_transactions_response_transactions,
                          count))
    return;
  for (int32_t i = 0; i < count; i++) {
    struct srwv_describe_transactions_response_transactions *out = &response->transactions.items[i];
    struct slice id = request->transactional_ids.items[i];
    const struct txn_description *txn = txn_descriptions_find(found, id);
    out->transactional_id = id;
    out->state = slice_text("Unknown");
    if (!access_allows(base, ON_TRANSACTIONAL_ID, id)) {
      out->error_code = SRWV_AUTHORIZATION_FAILED;
    } else if (txn == NULL) {
      out->error_code = SRWV_UNKNOWN_PRODUCER_ID;
    } else {
      describe_fill(call, txn, out, &is_shown[txn - found.items]);
    }
  }
  srwv_respond(call);
}

void srwv_handle_describe_transactions(struct srwv_call *call) {
  const struct srwv_describe_transactions_request *request = call->body;
  int32_t count = request->transactional_ids.count;
  const struct name_list ids = {request->transactional_ids.items, count > 0 ? (size_t)count : 0};
  transaction_views_describe(&call->request, ids, describe_on_rows);
}
