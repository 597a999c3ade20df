/* Produce and ProduceBatch (docs/reference/srwv-protocol.md#produce), which differ only in their
 * responses. Durability is that of acks=all. If the connection is bound to a transactional ID, the
 * records belong to its transaction. */
#include <stddef.h>
#include <stdio.h>

#include "log/append/produce.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"
#include "server/request_audit.h"

struct produced {
  struct produce base;
  struct srwv_call *call;
  const char *build_error; /* why the records are invalid, or NULL */
};

/* ------------------------------------------------------------------ responses */

static bool produce_is_batch(const struct srwv_call *call) {
  return call->opcode->response == &srwv_produce_batch_ack_response_layout;
}

static void produce_respond_batch(struct srwv_call *call, enum srwv_error error, int64_t offset) {
  const struct srwv_produce_request *request = call->body;
  struct srwv_produce_batch_ack_response *response = call->response;
  SRWV_FIXED_ARRAY(call, response->topics, produce_batch_ack_response_topics, 1);
  SRWV_FIXED_ARRAY(call, response->topics.items->partitions,
                   produce_batch_ack_response_topics_partitions, 1);
  response->topics.items->topic = request->topic;
  response->topics.items->partitions.items->partition = request->partition;
  response->topics.items->partitions.items->error_code = (int16_t)error;
  response->topics.items->partitions.items->base_offset = offset;
  srwv_respond(call);
}

static void produce_fail(struct srwv_call *call, enum srwv_error error, const char *reason) {
  if (produce_is_batch(call)) {
    produce_respond_batch(call, error, -1);
  } else {
    srwv_fail(call, error, "%s", reason);
  }
}

static enum srwv_error produce_error(enum append_status status) {
  switch (status) {
    case APPEND_APPENDED:
    case APPEND_DUPLICATE:
      return SRWV_NONE;
    case APPEND_STALE_TOPIC:
      return SRWV_TOPIC_NOT_FOUND;
    case APPEND_NO_PARTITION:
      return SRWV_PARTITION_NOT_FOUND;
    case APPEND_READ_ONLY:
    case APPEND_TOO_MANY_DELAYED:
      return SRWV_INVALID_REQUEST;
    case APPEND_TIMED_OUT:
      return SRWV_TIMEOUT;
    case APPEND_FENCED:
      return SRWV_INVALID_PRODUCER_EPOCH;
    case APPEND_NO_TRANSACTION:
      return SRWV_UNKNOWN_PRODUCER_ID;
    case APPEND_NOT_OPEN:
      return SRWV_INVALID_TXN_STATE;
    case APPEND_TRANSACTION_TIMED_OUT:
      return SRWV_TRANSACTION_TIMEOUT;
    default:
      return SRWV_UNKNOWN_ERROR;
  }
}

static void produce_on_appended(struct append_item *item, const struct append_result *result) {
  struct srwv_call *call = container_of(item, struct produced, base.item)->call;
  const struct srwv_produce_request *request = call->body;
  enum srwv_error error = produce_error(result->status);
  int64_t base_offset = append_base_offset(result, request->record_count);
  if (result->status == APPEND_UNAVAILABLE || result->status == APPEND_UNKNOWN ||
      result->status == APPEND_TOO_FEW_REPLICAS) {
    call->request.outcome = "availability";
  }
  if (error == SRWV_NONE && call->request.client && call->session.transactional_id.length) {
    srwv_client_of(call)->binding.is_open = true;
  }
  if (error) {
    produce_fail(call, error, produce_describe(item, result, &call->request.arena));
  } else if (produce_is_batch(call)) {
    produce_respond_batch(call, SRWV_NONE, base_offset);
  } else {
    struct srwv_produce_ack_response *response = call->response;
    response->base_offset = base_offset;
    response->count = request->record_count;
    srwv_respond(call);
  }
}

/* ------------------------------------------------------------------ appending */

enum srwv_error srwv_check_append(const struct srwv_call *call, const struct topic *topic,
                                  int32_t partition, const char **reason) {
  *reason = "permission denied to write to the topic";
  if (!access_allows_topic(&call->request, topic)) {
    audit_note_refusal(&call->request, "topic", slice_text(topic->name), true);
    return SRWV_AUTHORIZATION_FAILED;
  }
  *reason = "partition does not exist";
  return partition < 0 || partition >= topic->partition_count ? SRWV_PARTITION_NOT_FOUND
                                                              : SRWV_NONE;
}

static void produce_on_violation(struct produce *produce, struct record_violation violation) {
  struct srwv_call *call = container_of(produce, struct produced, base)->call;
  produce_fail(call, srwv_rule_error(violation.rule),
               record_violation_describe(violation, &call->request.arena));
}

static enum produce_verdict produce_check(struct produce *produce, const struct topic *topic) {
  struct srwv_call *call = container_of(produce, struct produced, base)->call;
  const struct srwv_produce_request *request = call->body;
  const char *reason;
  enum srwv_error error = srwv_check_append(call, topic, request->partition, &reason);
  if (error == SRWV_NONE) return PRODUCE_PASSED;
  if (!produce->is_fresh) return PRODUCE_RELOAD_TOPIC;
  produce_fail(call, error, reason);
  return PRODUCE_REJECTED;
}

static void produce_on_no_topic(struct produce *produce, enum control_status status,
                                const char *reason) {
  struct srwv_call *call = container_of(produce, struct produced, base)->call;
  if (status == CONTROL_OK) {
    produce_fail(call, SRWV_TOPIC_NOT_FOUND, "topic was deleted");
  } else {
    call->request.outcome = "availability";
    produce_fail(call, status == CONTROL_TIMED_OUT ? SRWV_TIMEOUT : SRWV_UNKNOWN_ERROR, reason);
  }
}

/* May run on a worker thread. */
static void produce_build(struct produce *produce) {
  struct produced *produced = container_of(produce, struct produced, base);
  const struct srwv_produce_request *request = produced->call->body;
  struct cursor cursor = cursor_over(request->records);
  struct columns **last = &produced->base.item.rows;
  struct log_record record;
  char producer[24];
  snprintf(producer, sizeof producer, "%lld", (long long)produced->call->session.producer);
  for (int32_t i = 0; i < request->record_count; i++) {
    if (!srwv_record_read(&cursor, &record)) {
      produced->build_error = "the payload is too short for its records";
      return;
    }
    if (produced->base.item.transactional_id.length) {
      record.producer_id = slice_text(producer);
      record.producer_epoch = produced->call->session.epoch;
    }
    if (*last && !columns_have_room(*last, log_record_bytes(&record))) last = &(*last)->next;
    if (*last == NULL) *last = columns_create();
    columns_add(*last, &record);
  }
}

static bool produce_on_built(struct produce *produce) {
  struct produced *produced = container_of(produce, struct produced, base);
  struct srwv_call *call = produced->call;
  if (produced->build_error) {
    produce_fail(call, SRWV_INVALID_REQUEST, produced->build_error);
    return false;
  }
  if (!srwv_check_allocation(call, request_begin_change(&call->request))) return false;
  size_t held = call->bytes.capacity + call->plain.capacity + produced->base.item.bytes;
  request_set_charge(&call->request, MAX(held, call->request.charged));
  request_set_enqueued(&call->request);
  return true;
}

/* ------------------------------------------------------------------ request */

static void produce_free(struct srwv_call *call) {
  struct produced *produced = call->request.state;
  columns_free_list(produced->base.item.rows);
}

/* Transactions share an epoch, so late records would join the next transaction. */
static bool produce_is_abandoned(const struct append_item *item) {
  return request_is_abandoned(&container_of(item, struct produced, base.item)->call->request);
}

static void produce_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_produce_request *request = call->body;
  struct produced *produced = arena_allocate_zeroed(&call->request.arena, sizeof *produced);
  produced->call = call;
  produced->base.item = (struct append_item){.topic = slice_text(topic->name),
                                             .partition = request->partition,
                                             .deadline_us = call->request.deadline_us,
                                             .wait_for_replicas = true,
                                             .transactional_id = call->session.transactional_id,
                                             .may_begin = call->may_begin,
                                             .on_done = produce_on_appended};
  if (produced->base.item.transactional_id.length)
    produced->base.item.is_abandoned = produce_is_abandoned;
  produced->base.topics = call->request.front_end->services.topics;
  produced->base.append = call->request.front_end->services.append;
  produced->base.workers = call->request.front_end->services.workers;
  produced->base.is_large = request->records.length > SRWV_LARGE_BYTES;
  produced->base.sender = srwv_sender(call);
  produced->base.records.batch_bytes = (int64_t)request->records.length;
  produced->base.check = produce_check;
  produced->base.build = produce_build;
  produced->base.on_built = produce_on_built;
  produced->base.on_violation = produce_on_violation;
  produced->base.on_no_topic = produce_on_no_topic;
  call->request.state = produced;
  call->on_free = produce_free;
  produce_submit(&produced->base);
}

void srwv_handle_produce(struct srwv_call *call) {
  const struct srwv_produce_request *request = call->body;
  struct slice id = call->session.transactional_id;
  if (request->record_count <= 0) {
    produce_fail(call, SRWV_INVALID_REQUEST, "request has no records");
  } else if (id.length && !access_may_on(&call->request, OPERATION_PRODUCE_IN_TRANSACTION,
                                         ON_TRANSACTIONAL_ID, id)) {
    produce_fail(call, SRWV_AUTHORIZATION_FAILED, "permission denied for the transactional ID");
  } else {
    if (call->request.client) srwv_client_of(call)->binding.has_sent = true;
    srwv_find_topic(call, request->topic, true, produce_on_topic);
  }
}

void srwv_handle_produce_batch(struct srwv_call *call) {
  call->on_topic_error = produce_fail;
  srwv_handle_produce(call);
}
