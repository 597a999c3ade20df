/* Cross-topic transactions (docs/reference/srwv-protocol.md#transactions). Writes are buffered in
 * PostgreSQL, and the commit appends them to the log atomically. Brokers hold no state, so a
 * transaction can continue on another broker, and a retried commit returns the original outcome. */
#include <ctype.h>

#include "db/control.h"
#include "group/classic_group.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "transaction/cross_topic.h"

#define DEFAULT_TIMEOUT_S 60
#define MAX_TIMEOUT_S 900
#define ID_LENGTH 32

/* Maps the transaction state to an error, unless it is `expected`. */
static enum srwv_error cross_error(enum cross_topic_state state, enum cross_topic_state expected) {
  if (state == expected) return SRWV_NONE;
  if (state == CROSS_TOPIC_NOT_FOUND) return SRWV_CROSS_TOPIC_TXN_NOT_FOUND;
  if (state == CROSS_TOPIC_TIMED_OUT) return SRWV_CROSS_TOPIC_TXN_TIMED_OUT;
  if (state == CROSS_TOPIC_FULL) return SRWV_CROSS_TOPIC_TXN_MAX_WRITES_EXCEEDED;
  return SRWV_CROSS_TOPIC_TXN_INVALID_STATE;
}

static bool cross_id_is_valid(struct slice id) {
  size_t digits = 0;
  while (digits < id.length && isxdigit(id.data[digits])) digits++;
  return digits == ID_LENGTH && id.length == ID_LENGTH;
}

/* ------------------------------------------------------------------ Begin */

static void begin_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_cross_topic_txn_begin_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  response->transaction_id = cross_topic_begun(result);
  srwv_respond(call);
}

void srwv_handle_cross_topic_txn_begin(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_begin_request *request = call->body;
  int64_t timeout_s = request->timeout_seconds > 0 ? request->timeout_seconds : DEFAULT_TIMEOUT_S;
  if (timeout_s > MAX_TIMEOUT_S) timeout_s = MAX_TIMEOUT_S;
  if (classic_name_is_valid(request->producer_id)) {
    cross_topic_begin(&call->request, request->producer_id, timeout_s * 1000, begin_on_done);
  } else {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "invalid producer ID: expected at most 1000 bytes of UTF-8");
  }
}

/* ------------------------------------------------------------------ AddWrite */

static void write_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_cross_topic_txn_add_write_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  enum cross_topic_state state = cross_topic_written(result, &response->pending_writes);
  response->error_code = (uint16_t)cross_error(state, CROSS_TOPIC_OPEN);
  srwv_respond(call);
}

/* The total size of a transaction's writes is limited to one frame payload. */
static void write_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_cross_topic_txn_add_write_request *request = call->body;
  const char *reason;
  enum srwv_error error = srwv_check_append(call, topic, request->partition, &reason);
  struct record_rules rules = record_rules_for(topic, srwv_sender(call));
  struct record_summary record =
      record_summary_of(&(struct log_record){.key = request->key, .payload = request->value});
  struct record_violation violation = record_rules_check(&rules, &record);
  if (error == SRWV_NONE && violation.rule) {
    error = srwv_rule_error(violation.rule);
    reason = record_violation_describe(violation, &call->request.arena);
  }
  if (error) {
    srwv_fail(call, error, "%s", reason);
    return;
  }
  cross_topic_write(&call->request, request->transaction_id, topic->log_id, request->partition,
                    request->key, request->value, SRWV_MAX_PAYLOAD, write_on_done);
  request_set_enqueued(&call->request);
}

void srwv_handle_cross_topic_txn_add_write(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_add_write_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    srwv_find_partition(call, request->topic, request->partition, true, write_on_topic);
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
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_cross_topic_txn_commit_response *response = call->response;
  if (result->status != CONTROL_OK) {
    commit_fail_with(call, result);
    return;
  }
  const struct cross_topic_outcome outcome = cross_topic_finish_commit(request, result);
  if (outcome.failure) {
    commit_fail(call, SRWV_CROSS_TOPIC_TXN_COMMIT_FAILED, outcome.failure);
    return;
  }
  enum srwv_error error = cross_error(outcome.state, CROSS_TOPIC_COMMITTED);
  if (error) {
    commit_fail(call, error, commit_describe(error));
    return;
  }
  response->topics_written = outcome.topics;
  response->messages_written = outcome.records;
  response->duration_ms = outcome.duration_ms;
  srwv_respond(call);
}

/* Rechecks write access. Losing it aborts the transaction; a database outage does not. */
static void commit_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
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
      denial = arena_format(&call->request.arena, "permission denied to write to topic \"%.*s\"",
                            SLICE_PRINT(topic->name));
    }
  }
  cross_topic_commit(base, request->transaction_id, denial, commit_on_done);
}

static void commit_on_names(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (result->status != CONTROL_OK) {
    commit_fail_with(call, result);
    return;
  }
  const struct name_list names = cross_topic_topics(request, result);
  srwv_find_topics(call, names.items, (int32_t)names.count, commit_on_topics);
}

void srwv_handle_cross_topic_txn_commit(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_commit_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    cross_topic_list_topics(&call->request, request->transaction_id, commit_on_names);
  } else {
    commit_fail(call, SRWV_CROSS_TOPIC_TXN_NOT_FOUND,
                commit_describe(SRWV_CROSS_TOPIC_TXN_NOT_FOUND));
  }
}

/* ------------------------------------------------------------------ Abort */

/* Aborting an unknown or finished transaction succeeds. */
void srwv_handle_cross_topic_txn_abort(struct srwv_call *call) {
  const struct srwv_cross_topic_txn_abort_request *request = call->body;
  if (cross_id_is_valid(request->transaction_id)) {
    cross_topic_abort(&call->request, request->transaction_id, srwv_respond_result);
  } else {
    srwv_respond(call);
  }
}
