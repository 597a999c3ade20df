/* Nack (docs/reference/srwv-protocol.md#subscriptions). After nack_max_retries attempts, the record
 * is copied to a dead-letter topic. Until then it is redelivered if it was pushed by a
 * subscription. The copy requires write access to the dead-letter topic. */
#include <endian.h>

#include "log/record_headers.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "queue/nack.h"

#define SUFFIX ".DLQ"
#define COUNT_HEADER "surgewave-retry-count"

/* Builds the header block (log/headers.h) of a dead letter. Clients expect a little-endian
 * count. */
static struct slice nack_header(struct srwv_call *call) {
  uint32_t count = htole32((uint32_t)call->request.config->nack_max_retries);
  struct buffer block = {0};
  record_header_add(&block, slice_text(COUNT_HEADER), slice_of(&count, sizeof count));
  struct slice kept = arena_copy(&call->request.arena, buffer_slice(&block));
  buffer_release(&block);
  return kept;
}

static void nack_send(struct srwv_call *call, bool may_write);

struct target_check {
  struct topic_load load;
  struct srwv_call *call;
  struct slice name;
};

/* A dead-letter topic that does not exist yet will inherit the access rules of its source. */
static void nack_on_target(struct topic_load *load, enum control_status status, struct topic *topic,
                           const char *reason) {
  const struct target_check *check = container_of(load, struct target_check, load);
  struct srwv_call *call = check->call;
  const struct request *request = &call->request;
  if (status != CONTROL_OK) {
    srwv_fail_with(call, &(struct control_result){.status = status, .code = reason, .detail = ""});
    return;
  }
  if (access_may_on_topic(request, OPERATION_PRODUCE, topic ? topic : call->topics.items->topic)) {
    nack_send(call, true);
  } else {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED,
              "permission denied to write to dead-letter topic: %.*s", SLICE_PRINT(check->name));
  }
}

static void nack_check_target(struct srwv_call *call, struct slice name) {
  struct target_check *check = arena_allocate(&call->request.arena, sizeof *check);
  *check = (struct target_check){
      .load = {.deadline_us = call->request.deadline_us, .on_done = nack_on_target},
      .call = call,
      .name = name};
  topics_load(call->request.front_end->services.topics, &check->load, name);
}

static void nack_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_nack_request *request = call->body;
  struct srwv_nack_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  struct nack_outcome outcome = nack_decode(result);
  if (outcome.needs_topic.data) {
    nack_check_target(call, outcome.needs_topic);
    return;
  }
  response->routed_to_dlq = outcome.is_dead_lettered;
  response->retry_count = outcome.retry_count;
  if (!response->routed_to_dlq && call->request.client) {
    srwv_redeliver(srwv_client_of(call), call->topics.items->topic->log_id, request->partition,
                   request->offset, (double)response->retry_count);
  }
  srwv_respond(call);
}

static void nack_send(struct srwv_call *call, bool may_write) {
  const struct srwv_nack_request *request = call->body;
  const struct nack nack = {.log_id = call->topics.items->topic->log_id,
                            .partition = request->partition,
                            .offset = request->offset,
                            .max_retries = call->request.config->nack_max_retries,
                            .suffix = slice_text(SUFFIX),
                            .headers = nack_header(call),
                            .may_write = may_write};
  nack_submit(&call->request, &nack, nack_on_done);
}

static void nack_on_topic(struct srwv_call *call, struct topic *topic) {
  (void)topic;
  nack_send(call, false);
}

void srwv_handle_nack(struct srwv_call *call) {
  const struct srwv_nack_request *request = call->body;
  srwv_find_partition(call, request->topic, request->partition, false, nack_on_topic);
}
