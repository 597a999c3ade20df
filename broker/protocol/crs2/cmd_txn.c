/* INIT_PRODUCER_ID, BEGIN_TXN, SEND_OFFSETS_TO_TXN, END_TXN and TXN_STATUS
 * (docs/reference/crs2.md#transactions). The state machine is implemented in SQL. */
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "protocol/crs2/offset_list.h"
#include "transaction/single_transaction.h"

#define LIST_DEFAULT 1000

static struct single_txn_producer producer_of(const struct call *call) {
  const struct arguments *given = &call->arguments;
  return (struct single_txn_producer){given->transactional_id, given->producer_id, given->epoch};
}

/* Kafka producers can use IDs that are not identifiers. TXN_STATUS and INIT_PRODUCER_ID accept such
 * an ID if it exists, so that its transaction can be inspected and aborted. */
static void on_described(struct request *request, const struct control_result *result) {
  struct call *call = call_of(request);
  if (result->status == CONTROL_REJECTED &&
      !field_is_identifier(call->arguments.transactional_id)) {
    call_fail_command(call, "invalid_transactional_id");
  } else {
    call_on_result(request, result);
  }
}

static void describe(struct call *call,
                     void (*on_success)(struct call *call, const struct control_result *result)) {
  call->on_success = on_success;
  single_txn_describe(&call->request, call->arguments.transactional_id, on_described);
}

/* Only an identifier can be a field of a response. */
static struct slice shown_id(const struct call *call) {
  struct slice id = call->arguments.transactional_id;
  return field_is_identifier(id) ? id : slice_text("");
}

/* ------------------------------------------------------------------ INIT_PRODUCER_ID */

static void respond_init(struct call *call, const struct control_result *result) {
  struct single_txn_status status = single_txn_read_status(result);
  call_reply_format(call, "OK transactional_id=%.*s producerId=%.*s epoch=%lld",
                    SLICE_PRINT(shown_id(call)), SLICE_PRINT(status.producer_id),
                    (long long)status.producer_epoch);
}

static void init_producer(struct call *call, const struct control_result *described) {
  (void)described;
  single_txn_init_producer(&call->request, call->arguments.transactional_id,
                           call_then(call, respond_init));
}

void handle_init_producer_id(struct call *call) {
  if (field_is_identifier(call->arguments.transactional_id)) {
    init_producer(call, NULL);
  } else {
    describe(call, init_producer);
  }
}

/* ------------------------------------------------------------------ BEGIN_TXN */

static void respond_begin(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  const char *history =
      given->include_history == true
          ? arena_format(&call->request.arena, " log_epoch=%d", single_txn_log_epoch(result))
          : "";
  call_reply_format(call, "OK transactional_id=%.*s state=open producerId=%.*s epoch=%lld%s",
                    SLICE_PRINT(given->transactional_id), SLICE_PRINT(given->producer_id),
                    (long long)given->epoch, history);
}

void handle_begin_txn(struct call *call) {
  single_txn_begin(&call->request, producer_of(call), call_then(call, respond_begin));
}

/* ------------------------------------------------------------------ SEND_OFFSETS_TO_TXN */

static void respond_staged(struct call *call, const struct control_result *result) {
  struct single_txn_status status = single_txn_read_status(result);
  call_reply_format(call, "OK transactional_id=%.*s staged_offsets=%lld",
                    SLICE_PRINT(call->arguments.transactional_id), (long long)status.offsets);
}

void handle_send_offsets_to_txn(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct assigned_member member = {given->group, given->member, given->topic, given->generation};
  single_txn_add_offsets(&call->request, producer_of(call), member, given->offsets->partitions,
                         given->offsets->offsets, given->offsets->count,
                         call_then(call, respond_staged));
}

/* ------------------------------------------------------------------ END_TXN */

static void respond_end(struct call *call, const struct control_result *result) {
  struct single_txn_status status = single_txn_read_status(result);
  call_reply_format(call, "OK transactional_id=%.*s state=%.*s messages=%lld offsets=%lld",
                    SLICE_PRINT(call->arguments.transactional_id), SLICE_PRINT(status.state),
                    (long long)status.messages, (long long)status.offsets);
}

/* Cursus validates `result` after the producer epoch, which only the database knows. An invalid
 * result fails either way, so it is rejected earlier, with the other fields. */
void handle_end_txn(struct call *call) {
  const struct arguments *given = &call->arguments;
  single_txn_end(&call->request, producer_of(call), slice_equals_text(given->result, "commit"),
                 given->log_epoch == ABSENT ? NULL : &given->log_epoch,
                 call_then(call, respond_end));
}

/* ------------------------------------------------------------------ TXN_STATUS */

static void respond_status(struct call *call, const struct control_result *result) {
  struct single_txn_status status = single_txn_read_status(result);
  call_reply_format(
      call,
      "OK transactional_id=%.*s mode=exactly_once state=%.*s messages=%lld participants=%lld "
      "offsets=%lld",
      SLICE_PRINT(shown_id(call)), SLICE_PRINT(status.state), (long long)status.messages,
      (long long)status.participants, (long long)status.offsets);
}

static struct json_object *listing_json(const struct single_txn_listing *item) {
  struct json_object *object = json_object_new_object();
  json_add_slice(object, "transactional_id", item->id);
  json_add_slice(object, "producer_id", item->producer_id);
  json_add_number(object, "epoch", item->epoch);
  json_add_slice(object, "state", item->state);
  json_add_number(object, "age_ms", item->age_ms);
  json_object_object_add(object, "messages",
                         item->are_messages_counted ? json_object_new_int64(item->messages) : NULL);
  json_add_number(object, "offsets", item->offsets);
  json_add_number(object, "blocked_records", item->holds_back);
  struct json_object *touched = json_object_new_array();
  for (size_t i = 0; i < item->touched_count; i++) {
    struct slice name = item->touched[i];
    json_object_array_add(touched,
                          json_object_new_string_len((const char *)name.data, (int)name.length));
  }
  json_object_object_add(object, "partitions", touched);
  return object;
}

static void respond_list(struct call *call, const struct control_result *result) {
  struct json_object *list = json_object_new_array();
  struct single_txn_listings listings = single_txn_listed(&call->request, result);
  for (size_t i = 0; i < listings.count; i++) {
    json_object_array_add(list, listing_json(&listings.items[i]));
  }
  json_reply(call, list);
}

/* As an extension for finding hanging transactions, `list=true` may replace the ID. */
void handle_txn_status(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->transactional_id.length) {
    describe(call, respond_status);
  } else if (given->list) {
    single_txn_list(&call->request, LIST_DEFAULT, call_then(call, respond_list));
  } else {
    call_fail_command(call, "missing_transactional_id");
  }
}
