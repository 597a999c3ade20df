/* InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn (KIP-98, KIP-360, KIP-890). The
 * state machine is implemented in SQL, so any broker can act as the coordinator. See api_produce.c
 * for transactional records and api_commits.c for TxnOffsetCommit. */
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/transaction_error.h"
#include "transaction/transaction.h"

enum { INIT_PRODUCER_ID = 22, END_TXN = 26, TXN_OFFSET_COMMIT = 28 }; /* API keys */

/* Since EndTxn v5 (KIP-890), ending a transaction bumps the producer epoch. */
#define BUMPS_EPOCH 5
/* The first versions of TxnOffsetCommit that support TRANSACTION_ABORTABLE and GROUP_ID_NOT_FOUND.
 */
#define KNOWS_ABORTABLE 4
#define KNOWS_GROUP_NOT_FOUND 6

/* ------------------------------------------------------------------ errors */

/* Versions before PRODUCER_FENCED (KIP-588) get INVALID_PRODUCER_EPOCH. */
static enum kafka_error transaction_fenced(const struct kafka_call *call) {
  int first = call->api->key == INIT_PRODUCER_ID ? 4 : 2;
  bool knows_fenced = call->version >= first && call->api->key != TXN_OFFSET_COMMIT;
  return knows_fenced ? KAFKA_PRODUCER_FENCED : KAFKA_INVALID_PRODUCER_EPOCH;
}

enum kafka_error kafka_transaction_error(const struct kafka_call *call,
                                         const struct control_result *result) {
  if (result->status == CONTROL_OK) return KAFKA_NONE;
  if (result->status != CONTROL_REJECTED) return kafka_group_failure(result);
  switch (db_error_code_of(slice_text(result->code))) {
    case DB_ERROR_PRODUCER_NOT_FOUND:
      return call->api->key == INIT_PRODUCER_ID ? transaction_fenced(call)
                                                : KAFKA_INVALID_PRODUCER_ID_MAPPING;
    case DB_ERROR_PRODUCER_FENCED:
      return transaction_fenced(call);
    case DB_ERROR_TRANSACTION_TIMED_OUT:
      return call->api->key == END_TXN && call->version >= BUMPS_EPOCH ? KAFKA_INVALID_TXN_STATE
                                                                       : transaction_fenced(call);
    case DB_ERROR_TRANSACTION_COMMITTING:
    case DB_ERROR_TRANSACTION_NOT_ABORTABLE:
      return KAFKA_CONCURRENT_TRANSACTIONS;
    case DB_ERROR_TRANSACTION_ABORTED:
    case DB_ERROR_TRANSACTION_NOT_BEGUN:
    case DB_ERROR_TRANSACTION_ALREADY_COMMITTED:
    case DB_ERROR_COMMIT_REJECTED:
      return KAFKA_INVALID_TXN_STATE;
    case DB_ERROR_OFFSETS_REJECTED:
      return call->version >= KNOWS_ABORTABLE ? KAFKA_TRANSACTION_ABORTABLE
                                              : KAFKA_INVALID_TXN_STATE;
    case DB_ERROR_GROUP_NOT_FOUND:
      return call->version >= KNOWS_GROUP_NOT_FOUND ? KAFKA_GROUP_ID_NOT_FOUND
                                                    : KAFKA_ILLEGAL_GENERATION;
    case DB_ERROR_WRONG_GENERATION:
      return KAFKA_ILLEGAL_GENERATION;
    case DB_ERROR_INSTANCE_FENCED:
      return KAFKA_FENCED_INSTANCE_ID;
    case DB_ERROR_STALE_MEMBER_EPOCH:
      return KAFKA_STALE_MEMBER_EPOCH;
    case DB_ERROR_MEMBER_NOT_FOUND:
      return KAFKA_UNKNOWN_MEMBER_ID;
    case DB_ERROR_LIMIT_EXCEEDED:
    case DB_ERROR_PRODUCER_REJECTED:
      return KAFKA_POLICY_VIOLATION;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

/* Validation common to all requests with a transactional ID. */
static enum kafka_error transaction_check(const struct kafka_call *call, struct slice id) {
  if (!access_allows(&call->request, ON_TRANSACTIONAL_ID, id)) {
    return KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
  }
  return id.length > 0 && kafka_text_is_valid(id) ? KAFKA_NONE : KAFKA_INVALID_REQUEST;
}

/* ------------------------------------------------------------------ InitProducerId */

static void init_respond(struct kafka_call *call, enum kafka_error error, int64_t id,
                         int64_t epoch) {
  struct init_producer_id_response *response = call->response;
  response->error_code = (int16_t)error;
  response->producer_id = error ? -1 : id;
  response->producer_epoch = error ? -1 : (int16_t)epoch;
  kafka_respond(call);
}

/* An idempotent producer without a transactional ID only needs a unique producer ID. */
static void init_number(struct kafka_call *call) {
  if (!access_may(&call->request, OPERATION_INIT_PRODUCER)) {
    init_respond(call, KAFKA_CLUSTER_AUTHORIZATION_FAILED, -1, -1);
    return;
  }
  int64_t number = producer_new_id();
  init_respond(call, number < 0 ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_NONE, number, 0);
}

static void init_on_begun(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  enum kafka_error error = kafka_transaction_error(call, result);
  int64_t producer = -1, epoch = -1;
  if (error == KAFKA_NONE) txn_producer_read_epoch(result, &producer, &epoch);
  init_respond(call, error, producer, epoch);
}

void kafka_handle_init_producer_id(struct kafka_call *call) {
  const struct init_producer_id_request *request = call->body;
  if (request->transactional_id.data == NULL) {
    init_number(call);
    return;
  }
  bool is_bump = request->producer_id != -1; /* the client is bumping its epoch (KIP-360) */
  enum kafka_error error = transaction_check(call, request->transactional_id);
  if (error == KAFKA_NONE && is_bump != (request->producer_epoch != -1)) {
    error = KAFKA_INVALID_REQUEST;
  }
  if (error == KAFKA_NONE &&
      (request->transaction_timeout_ms < 1 ||
       request->transaction_timeout_ms > call->request.config->transaction_max_timeout_ms)) {
    error = KAFKA_INVALID_TRANSACTION_TIMEOUT;
  }
  if (error) {
    init_respond(call, error, -1, -1);
    return;
  }
  const struct txn_producer last = {request->transactional_id, request->producer_id,
                                    request->producer_epoch};
  txn_producer_init(&call->request, &last, request->transaction_timeout_ms, init_on_begun);
}

/* ------------------------------------------------------------------ AddPartitionsToTxn */

/* Responds, setting `error` on every partition that has no error yet. The partitions themselves are
 * not stored: each append records its partition, so this request only begins the transaction. */
static void add_partitions_respond(struct kafka_call *call, enum kafka_error error) {
  struct add_partitions_to_txn_response *response = call->response;
  for (int32_t t = 0; t < response->results_by_topic_v3_and_below.count; t++) {
    struct add_partitions_to_txn_response_results_by_topic_v3_and_below *topic =
        &response->results_by_topic_v3_and_below.items[t];
    for (int32_t p = 0; p < topic->results_by_partition.count; p++) {
      int16_t *own = &topic->results_by_partition.items[p].partition_error_code;
      if (*own == KAFKA_NONE) *own = (int16_t)error;
    }
  }
  kafka_respond(call);
}

static void add_partitions_on_begun(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  add_partitions_respond(call, kafka_transaction_error(call, result));
}

/* If any partition is invalid, the others get OPERATION_NOT_ATTEMPTED. */
static void add_partitions_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct add_partitions_to_txn_request *request = call->body;
  struct add_partitions_to_txn_response *response = call->response;
  const struct topic_set *set = call->request.state;
  bool is_whole = true;
  for (int32_t t = 0; t < response->results_by_topic_v3_and_below.count; t++) {
    struct add_partitions_to_txn_response_results_by_topic_v3_and_below *topic =
        &response->results_by_topic_v3_and_below.items[t];
    for (int32_t p = 0; p < topic->results_by_partition.count; p++) {
      enum kafka_error error = kafka_partition_error(
          &set->items[t], topic->results_by_partition.items[p].partition_index);
      topic->results_by_partition.items[p].partition_error_code = (int16_t)error;
      if (error) is_whole = false;
    }
  }
  if (!is_whole) {
    add_partitions_respond(call, KAFKA_OPERATION_NOT_ATTEMPTED);
    return;
  }
  const struct txn_producer session = {request->v3_and_below_transactional_id,
                                       request->v3_and_below_producer_id,
                                       request->v3_and_below_producer_epoch};
  txn_producer_begin(&call->request, &session, add_partitions_on_begun);
}

void kafka_handle_add_partitions_to_txn(struct kafka_call *call) {
  const struct add_partitions_to_txn_request *request = call->body;
  struct add_partitions_to_txn_response *response = call->response;
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  int32_t count = request->v3_and_below_topics.count;
  if (!kafka_topics_begin(set, call, count)) return;
  set->on_done = add_partitions_on_topics;
  set->error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results_by_topic_v3_and_below,
                           add_partitions_to_txn_response_results_by_topic_v3_and_below, count))
    return;
  for (int32_t t = 0; t < count; t++) {
    const struct add_partitions_to_txn_request_v3_and_below_topics *topic =
        &request->v3_and_below_topics.items[t];
    struct add_partitions_to_txn_response_results_by_topic_v3_and_below *out =
        &response->results_by_topic_v3_and_below.items[t];
    out->name = set->items[t].name = topic->name;
    if (!KAFKA_ARRAY_OR_FAIL(
            call, out->results_by_partition,
            add_partitions_to_txn_response_results_by_topic_v3_and_below_results_by_partition,
            topic->partitions.count))
      return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      out->results_by_partition.items[p].partition_index = topic->partitions.items[p];
    }
  }
  enum kafka_error error = transaction_check(call, request->v3_and_below_transactional_id);
  if (error) {
    add_partitions_respond(call, error);
  } else {
    topic_set_find(set);
  }
}

/* ------------------------------------------------------------------ AddOffsetsToTxn */

static void add_offsets_respond(struct kafka_call *call, enum kafka_error error) {
  struct add_offsets_to_txn_response *response = call->response;
  response->error_code = (int16_t)error;
  kafka_respond(call);
}

static void add_offsets_on_begun(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  add_offsets_respond(call, kafka_transaction_error(call, result));
}

void kafka_handle_add_offsets_to_txn(struct kafka_call *call) {
  const struct add_offsets_to_txn_request *request = call->body;
  enum kafka_error error = transaction_check(call, request->transactional_id);
  if (error == KAFKA_NONE && !access_allows(&call->request, ON_GROUP, request->group_id)) {
    error = KAFKA_GROUP_AUTHORIZATION_FAILED;
  }
  if (error) {
    add_offsets_respond(call, error);
    return;
  }
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_producer_begin(&call->request, &session, add_offsets_on_begun);
}

/* ------------------------------------------------------------------ EndTxn */

static void end_respond(struct kafka_call *call, enum kafka_error error) {
  struct end_txn_response *response = call->response;
  response->error_code = (int16_t)error;
  kafka_respond(call);
}

static void end_on_done(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct end_txn_response *response = call->response;
  enum kafka_error error = kafka_transaction_error(call, result);
  if (error == KAFKA_NONE && call->version >= BUMPS_EPOCH) {
    int64_t epoch;
    txn_producer_read_epoch(result, &response->producer_id, &epoch);
    response->producer_epoch = (int16_t)epoch;
  }
  end_respond(call, error);
}

void kafka_handle_end_txn(struct kafka_call *call) {
  const struct end_txn_request *request = call->body;
  enum kafka_error error = transaction_check(call, request->transactional_id);
  if (error) {
    end_respond(call, error);
    return;
  }
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_producer_end(&call->request, &session, request->committed, call->version >= BUMPS_EPOCH,
                   end_on_done);
}
