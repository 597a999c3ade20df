/* InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn
 * (docs/reference/srwv-protocol.md#transactions).
 *
 * Produce has no transactional ID, so the connection supplies it. InitProducerId,
 * AddPartitionsToTxn and AddOffsetsToTxn bind the connection to a transactional ID, and records
 * produced on it then belong to that transaction (op_produce.c). EndTxn ends the binding, and later
 * records are non-transactional.
 *
 * A binding covers one transaction: once that has begun, records cannot begin another. The requests
 * that change a binding run alone on their connection (opcodes.c). */
#include <stdlib.h>

#include "admin/transaction_views.h"
#include "base/memory.h"
#include "db/error_code.h"
#include "group/offset_commit.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "transaction/transaction.h"

/* ------------------------------------------------------------------ errors */

/* Validates and authorizes a transactional ID. */
static enum srwv_error txn_check_id(const struct srwv_call *call, struct slice id) {
  if (id.length == 0) return SRWV_INVALID_TXN_STATE;
  if (!classic_name_is_valid(id)) return SRWV_INVALID_REQUEST;
  return access_allows(&call->request, ON_TRANSACTIONAL_ID, id) ? SRWV_NONE
                                                                : SRWV_AUTHORIZATION_FAILED;
}

static enum srwv_error txn_error(struct srwv_call *call, const struct control_result *result) {
  const char *text;
  return result->status == CONTROL_OK ? SRWV_NONE : srwv_error_of(call, result, &text);
}

/* Sends a response that has no fields to fill in besides the error. */
static void txn_respond(struct srwv_call *call, enum srwv_error error) {
  if (error) {
    srwv_fail(call, error, "transaction coordinator rejected the request");
  } else {
    srwv_respond(call);
  }
}

/* ------------------------------------------------------------------ the binding */

static bool binding_is_to(const struct srwv_binding *binding, struct slice id) {
  return id.length > 0 && slice_equals(binding->session.transactional_id, id);
}

static bool binding_has_session(const struct srwv_binding *binding,
                                const struct txn_producer *session) {
  return binding_is_to(binding, session->transactional_id) &&
         binding->session.producer == session->producer && binding->session.epoch == session->epoch;
}

static bool binding_is_open_for_another(const struct srwv_call *call, struct slice id) {
  if (call->request.client == NULL) return false;
  const struct srwv_binding *binding = &srwv_client_of(call)->binding;
  return binding->is_open && !binding_is_to(binding, id);
}

void srwv_bind(struct srwv_client *client, const struct txn_producer *session) {
  struct srwv_binding *binding = &client->binding;
  struct slice old_id = binding->session.transactional_id, id = session->transactional_id;
  if (old_id.length == 0 && id.length == 0) return;
  *binding = (struct srwv_binding){.follows_another = old_id.length > 0 && id.length > 0 &&
                                                      !slice_equals(old_id, id)};
  free((void *)old_id.data);
  if (id.length == 0) return;
  binding->session = *session;
  binding->session.transactional_id = slice_text(memory_copy_slice(id));
}

/* Binds the connection to a transaction that AddPartitionsToTxn or AddOffsetsToTxn has begun.
 * Returns the request's error. */
static enum srwv_error binding_take_begun(struct srwv_call *call,
                                          const struct txn_producer *session,
                                          const struct control_result *result) {
  enum srwv_error error = txn_error(call, result);
  if (error || call->request.client == NULL) return error;
  if (binding_is_open_for_another(call, session->transactional_id)) return SRWV_INVALID_TXN_STATE;
  struct srwv_client *client = srwv_client_of(call);
  if (!binding_has_session(&client->binding, session)) srwv_bind(client, session);
  client->binding.is_open = true;
  return SRWV_NONE;
}

/* Applies an EndTxn to the binding, regardless of its outcome. Returns false if the client may have
 * sent records outside the transaction that it believes to be part of it. */
static bool binding_end(struct srwv_client *client, const struct txn_producer *session) {
  struct srwv_binding *binding = &client->binding;
  if (binding_has_session(binding, session)) {
    srwv_bind(client, &(struct txn_producer){0});
  } else if (binding->follows_another && binding->has_sent) {
    return false;
  }
  if (binding->session.transactional_id.length == 0) {
    *binding = (struct srwv_binding){.follows_another = true};
  }
  return true;
}

/* ------------------------------------------------------------------ InitProducerId */

static void init_respond(struct srwv_call *call, const struct txn_producer *session) {
  struct srwv_init_producer_id_response *response = call->response;
  if (call->request.client) srwv_bind(srwv_client_of(call), session);
  response->producer_id = session->producer;
  response->producer_epoch = (int16_t)session->epoch;
  srwv_respond(call);
}

/* Bumping the epoch of an unknown transactional ID is reported as an invalid epoch. */
static void init_on_begun(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_init_producer_id_request *request = call->body;
  struct txn_producer session = {.transactional_id = request->transactional_id};
  enum srwv_error error = txn_error(call, result);
  if (error) {
    txn_respond(call, error == SRWV_UNKNOWN_PRODUCER_ID ? SRWV_INVALID_PRODUCER_EPOCH : error);
    return;
  }
  txn_producer_read_epoch(result, &session.producer, &session.epoch);
  init_respond(call, &session);
}

/* A producer without a transactional ID only needs a unique producer ID. */
static void init_number(struct srwv_call *call) {
  const struct txn_producer session = {.producer = producer_new_id()};
  if (!access_may(&call->request, OPERATION_INIT_PRODUCER)) {
    txn_respond(call, SRWV_AUTHORIZATION_FAILED);
  } else if (session.producer < 0) {
    txn_respond(call, SRWV_UNKNOWN_ERROR);
  } else {
    init_respond(call, &session);
  }
}

static void init_begin(struct srwv_call *call) {
  const struct srwv_init_producer_id_request *request = call->body;
  const struct txn_producer last = {request->transactional_id, request->producer_id,
                                    request->producer_epoch};
  int64_t timeout_ms = request->timeout_ms,
          max_ms = call->request.config->transaction_max_timeout_ms;
  if (timeout_ms <= 0) timeout_ms = call->request.config->transaction_timeout_ms;
  txn_producer_init(&call->request, &last, timeout_ms < max_ms ? timeout_ms : max_ms,
                    init_on_begun);
}

static void init_on_bound_session(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  if (result->status != CONTROL_OK) {
    txn_respond(call, txn_error(call, result));
    return;
  }
  const struct txn_descriptions found = transaction_views_described(base, result);
  if (found.count == 1 && found.items->producer == call->session.producer &&
      found.items->epoch == call->session.epoch && found.items->is_open) {
    txn_respond(call, SRWV_INVALID_TXN_STATE);
  } else {
    init_begin(call);
  }
}

/* The connection's transaction may have timed out, or have been ended from another connection. */
static void init_check_bound_session(struct srwv_call *call) {
  transaction_views_describe(&call->request, (struct name_list){&call->session.transactional_id, 1},
                             init_on_bound_session);
}

void srwv_handle_init_producer_id(struct srwv_call *call) {
  const struct srwv_init_producer_id_request *request = call->body;
  call->request.operation = OPERATION_TRANSACT;
  if (request->transactional_id.length == 0) {
    init_number(call);
    return;
  }
  enum srwv_error error = txn_check_id(call, request->transactional_id);
  if (error == SRWV_NONE && (request->producer_id == -1) != (request->producer_epoch == -1)) {
    error = SRWV_INVALID_PRODUCER_EPOCH;
  }
  if (error) {
    txn_respond(call, error);
  } else if (binding_is_open_for_another(call, request->transactional_id)) {
    init_check_bound_session(call);
  } else {
    init_begin(call);
  }
}

/* ------------------------------------------------------------------ per-partition requests */

/* AddPartitionsToTxn and TxnOffsetCommit have the same response layout. */
typedef struct srwv_add_partitions_to_txn_response txn_partitions;

/* These two respond if they fail. */
static bool txn_begin_topics(struct srwv_call *call, int32_t count) {
  txn_partitions *response = call->response;
  return srwv_begin_topics(call, count) &&
         SRWV_ARRAY_OR_FAIL(call, response->topics, add_partitions_to_txn_response_topics, count);
}

/* Adds a topic to the response and returns its partitions, whose indexes the caller sets. */
static struct srwv_add_partitions_to_txn_response_topics_partitions *txn_add_topic(
    struct srwv_call *call, int32_t index, struct slice name, int32_t partition_count) {
  txn_partitions *response = call->response;
  call->topics.items[index].name = response->topics.items[index].topic = name;
  if (!srwv_topic_name_is_valid(name)) call->topics.items[index].error = SRWV_INVALID_REQUEST;
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics.items[index].partitions,
                          add_partitions_to_txn_response_topics_partitions, partition_count))
    return NULL;
  return response->topics.items[index].partitions.items;
}

/* Responds, setting `error` on every partition that has no error yet. */
static void txn_respond_partitions(struct srwv_call *call, enum srwv_error error) {
  txn_partitions *response = call->response;
  for (int32_t t = 0; t < response->topics.count; t++) {
    for (int32_t p = 0; p < response->topics.items[t].partitions.count; p++) {
      uint16_t *own = &response->topics.items[t].partitions.items[p].error_code;
      if (*own == SRWV_NONE) *own = (uint16_t)error;
    }
  }
  srwv_respond(call);
}

static void txn_find_topics(struct srwv_call *call, struct slice transactional_id,
                            void (*on_done)(struct request *request)) {
  enum srwv_error error = txn_check_id(call, transactional_id);
  call->topics.on_done = on_done;
  if (error) {
    txn_respond_partitions(call, error);
  } else {
    topic_set_find(&call->topics);
  }
}

/* Sets the errors of unknown or unauthorized topics and partitions. */
static void txn_check_partitions(struct srwv_call *call) {
  txn_partitions *response = call->response;
  for (int32_t t = 0; t < response->topics.count; t++) {
    const struct topic_set_item *topic = &call->topics.items[t];
    for (int32_t p = 0; p < response->topics.items[t].partitions.count; p++) {
      struct srwv_add_partitions_to_txn_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      bool is_there =
          topic->error || (row->partition >= 0 && row->partition < topic->topic->partition_count);
      row->error_code = (uint16_t)(is_there ? topic->error : SRWV_PARTITION_NOT_FOUND);
    }
  }
}

/* ------------------------------------------------------------------ AddPartitionsToTxn */

static void add_partitions_on_begun(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_add_partitions_to_txn_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_respond_partitions(call, binding_take_begun(call, &session, result));
}

/* The log tracks the partitions of a transaction, so this request only begins the transaction. */
static void add_partitions_begin(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_add_partitions_to_txn_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_check_partitions(call);
  unsigned denied = 0;
  for (unsigned i = 0; i < call->topics.count; i++) {
    denied += call->topics.items[i].error == SRWV_AUTHORIZATION_FAILED;
  }
  if (denied > 0 && denied == call->topics.count) {
    srwv_respond(call);
  } else {
    txn_producer_begin(base, &session, add_partitions_on_begun);
  }
}

/* Auto-creates missing topics, as Produce would. */
static void add_partitions_on_topics(struct request *request) {
  srwv_create_missing(srwv_call_of(request), add_partitions_begin);
}

void srwv_handle_add_partitions_to_txn(struct srwv_call *call) {
  const struct srwv_add_partitions_to_txn_request *request = call->body;
  if (!txn_begin_topics(call, request->topics.count)) return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct srwv_add_partitions_to_txn_request_topics *topic = &request->topics.items[t];
    struct srwv_add_partitions_to_txn_response_topics_partitions *rows =
        txn_add_topic(call, t, topic->topic, topic->partitions.count);
    if (rows == NULL) return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      rows[p].partition = topic->partitions.items[p];
    }
  }
  txn_find_topics(call, request->transactional_id, add_partitions_on_topics);
}

/* ------------------------------------------------------------------ AddOffsetsToTxn */

static void add_offsets_on_begun(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_add_offsets_to_txn_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_respond(call, binding_take_begun(call, &session, result));
}

void srwv_handle_add_offsets_to_txn(struct srwv_call *call) {
  const struct srwv_add_offsets_to_txn_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  if (!srwv_check_group(call, request->group_id, slice_of(NULL, 0))) return;
  enum srwv_error error = txn_check_id(call, session.transactional_id);
  if (error) {
    txn_respond(call, error);
  } else {
    txn_producer_begin(&call->request, &session, add_offsets_on_begun);
  }
}

/* ------------------------------------------------------------------ TxnOffsetCommit */

/* Returns the connection's binding if it matches the request's producer and epoch, else NULL. */
static struct srwv_binding *txn_commit_binding(const struct srwv_call *call) {
  const struct srwv_txn_offset_commit_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  if (call->request.client == NULL) return NULL;
  struct srwv_binding *binding = &srwv_client_of(call)->binding;
  return binding_has_session(binding, &session) ? binding : NULL;
}

static void txn_commit_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_binding *binding = txn_commit_binding(call);
  if (binding && result->status == CONTROL_OK) binding->is_open = true;
  parked_end(request->state);
  txn_respond_partitions(call, txn_error(call, result));
}

static void txn_commit_query(struct request *base) {
  const struct srwv_call *call = srwv_call_of(base);
  const struct srwv_txn_offset_commit_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  const struct srwv_binding *binding = txn_commit_binding(call);
  txn_producer_add_offsets(base, &session, !binding || !binding->is_open, base->state,
                           txn_commit_on_done);
}

static void txn_commit_on_cancelled(struct request *request, enum classic_status status) {
  txn_respond_partitions(srwv_call_of(request), srwv_group_error(status));
}

static enum srwv_error txn_commit_check(
    const struct srwv_txn_offset_commit_request_topics_partitions *row) {
  if (row->offset < 0) return SRWV_INVALID_OFFSET;
  return classic_name_is_valid(row->metadata) ? SRWV_NONE : SRWV_INVALID_REQUEST;
}

static void txn_commit_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_txn_offset_commit_request *request = call->body;
  txn_partitions *response = call->response;
  struct group_offsets *commit = arena_allocate_zeroed(&call->request.arena, sizeof *commit);
  commit->base.group = request->group_id;
  commit->generation = -1;
  commit->base.query = txn_commit_query;
  commit->on_done = txn_commit_on_cancelled;
  txn_check_partitions(call);
  for (int32_t t = 0; t < request->topics.count; t++) {
    for (int32_t p = 0; p < request->topics.items[t].partitions.count; p++) {
      const struct srwv_txn_offset_commit_request_topics_partitions *row =
          &request->topics.items[t].partitions.items[p];
      uint16_t *error = &response->topics.items[t].partitions.items[p].error_code;
      if (*error == SRWV_NONE) *error = (uint16_t)txn_commit_check(row);
      if (*error) continue;
      group_offsets_add(commit, call->topics.items[t].topic->log_id, row->partition, row->offset,
                        -1, row->metadata);
    }
  }
  group_offsets_commit(base, commit);
}

void srwv_handle_txn_offset_commit(struct srwv_call *call) {
  const struct srwv_txn_offset_commit_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, slice_of(NULL, 0))) return;
  if (!txn_begin_topics(call, request->topics.count)) return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct srwv_txn_offset_commit_request_topics *topic = &request->topics.items[t];
    struct srwv_add_partitions_to_txn_response_topics_partitions *rows =
        txn_add_topic(call, t, topic->topic, topic->partitions.count);
    if (rows == NULL) return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      rows[p].partition = topic->partitions.items[p].partition;
    }
  }
  txn_find_topics(call, request->transactional_id, txn_commit_on_topics);
}

/* ------------------------------------------------------------------ EndTxn */

/* Ending a transaction that never began succeeds. */
static void end_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  bool is_empty = result->status == CONTROL_REJECTED &&
                  db_error_code_of(slice_text(result->code)) == DB_ERROR_TRANSACTION_NOT_BEGUN;
  txn_respond(call, is_empty ? SRWV_NONE : txn_error(call, result));
}

void srwv_handle_end_txn(struct srwv_call *call) {
  const struct srwv_end_txn_request *request = call->body;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  enum srwv_error error = txn_check_id(call, session.transactional_id);
  if (error == SRWV_NONE && call->request.client && !binding_end(srwv_client_of(call), &session)) {
    error = SRWV_INVALID_TXN_STATE;
  }
  if (error) {
    txn_respond(call, error);
  } else {
    txn_producer_end(&call->request, &session, request->commit, false, end_on_done);
  }
}
