/* TriggerLogCompaction, GetCompactionStatus and VerifyLogIntegrity
 * (docs/reference/srwv-protocol.md#administration). Compaction and verification run in steps, to
 * keep locks short, until they finish or the request's deadline approaches. */
#include "admin/log_maintenance.h"
#include "base/clock.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* Whether another step might miss the deadline, or the client has disconnected. */
static bool maintenance_is_late(const struct srwv_call *call) {
  int64_t time_us = call->request.deadline_us - call->request.started_us;
  return call->request.client == NULL ||
         clock_monotonic_us() > call->request.deadline_us - time_us / 10;
}

/* ------------------------------------------------------------------ TriggerLogCompaction */

static void compact_on_step(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_trigger_log_compaction_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct compaction_step step = log_maintenance_compacted(request, result);
  if (!step.has_run) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR,
              "cannot compact while a synchronous standby is unavailable");
    return;
  }
  response->success = !step.has_more;
  response->records_removed += step.records;
  response->bytes_removed += step.bytes;
  response->segments_compacted += (int32_t)step.segments;
  if (response->success || maintenance_is_late(call)) {
    srwv_respond(call);
  } else {
    log_maintenance_compact(request, step.next_log_id, step.next_partition, compact_on_step);
  }
}

void srwv_handle_trigger_log_compaction(struct srwv_call *call) {
  log_maintenance_compact(&call->request, 0, 0, compact_on_step);
}

/* ------------------------------------------------------------------ GetCompactionStatus */

static void status_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_get_compaction_status_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct compaction_states states = log_maintenance_described(request, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics, get_compaction_status_response_topics,
                          states.count))
    return;
  for (size_t i = 0; i < states.count; i++) {
    const struct compaction_state *state = &states.items[i];
    response->topics.items[i] = (struct srwv_get_compaction_status_response_topics){
        .topic = state->topic,
        .partition_count = state->partitions,
        .cleanup_policy = state->cleanup_policy,
        .segment_count = (int32_t)state->segments,
        .total_bytes = state->bytes};
  }
  srwv_respond(call);
}

static void status_on_topics(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  struct name_list names = name_list_create(&call->request.arena, (int32_t)call->topics.count);
  for (unsigned i = 0; i < call->topics.count; i++) {
    const struct topic_set_item *item = &call->topics.items[i];
    if (item->error == SRWV_NONE) name_list_add(&names, item->name);
  }
  log_maintenance_describe(request, names, status_on_rows);
}

void srwv_handle_get_compaction_status(struct srwv_call *call) {
  srwv_list_topics(call, status_on_topics);
}

/* ------------------------------------------------------------------ VerifyLogIntegrity */

/* Further corrupt batches are counted but not listed. */
#define MAX_DETAILS 10000

static void verify_free(struct srwv_call *call) {
  struct log_verification *state = call->request.state;
  buffer_release(&state->topics);
  buffer_release(&state->corrupt);
}

static void verify_respond(struct srwv_call *call) {
  const struct log_verification *state = call->request.state;
  struct srwv_verify_log_integrity_response *response = call->response;
  const struct corrupt_batch *corrupt = (const struct corrupt_batch *)state->corrupt.data;
  response->topics_verified.items = (struct slice *)state->topics.data;
  response->topics_verified.count = (int32_t)(state->topics.length / sizeof(struct slice));
  if (!SRWV_ARRAY_OR_FAIL(call, response->details, verify_log_integrity_response_details,
                          state->corrupt.length / sizeof *corrupt))
    return;
  for (int32_t i = 0; i < response->details.count; i++) {
    response->details.items[i] = (struct srwv_verify_log_integrity_response_details){
        .topic = corrupt[i].topic,
        .partition = corrupt[i].partition,
        .base_offset = corrupt[i].offset,
        .batch_length = (int32_t)corrupt[i].bytes};
  }
  response->duration_ms = (clock_monotonic_us() - call->request.started_us) / 1000;
  srwv_respond(call);
}

/* Running out of time without finding corruption is an error, since the rest is unverified. */
static void verify_on_step(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_verify_log_integrity_request *request = call->body;
  struct srwv_verify_log_integrity_response *response = call->response;
  struct log_verification *state = call->request.state;
  if (srwv_query_failed(call, result)) return;
  bool has_more = log_maintenance_verified(base, result, state);
  response->partitions_checked = state->partitions;
  response->batches_checked = state->batches;
  response->bytes_checked = state->bytes;
  response->corrupted_batches = state->corrupt_batches;
  response->corrupted_bytes = state->corrupt_bytes;
  int32_t corrupt = state->corrupt_batches, limit = request->max_corrupted_batches;
  bool is_late = maintenance_is_late(call);
  if (!has_more || (limit > 0 && corrupt >= limit) || (is_late && corrupt > 0)) {
    verify_respond(call);
  } else if (is_late) {
    srwv_fail(call, SRWV_TIMEOUT,
              "timed out after verifying %d partitions without errors; "
              "specify a topic or a partition",
              state->partitions);
  } else {
    log_maintenance_verify(base, state, verify_on_step);
  }
}

static void verify_begin(struct srwv_call *call, struct topic *topic) {
  const struct srwv_verify_log_integrity_request *request = call->body;
  struct log_verification *state = arena_allocate(&call->request.arena, sizeof *state);
  (void)topic;
  *state = (struct log_verification){.topic = request->topic,
                                     .partition = request->partition,
                                     .max_listed = request->include_details ? MAX_DETAILS : 0};
  call->request.state = state;
  call->on_free = verify_free;
  log_maintenance_verify(&call->request, state, verify_on_step);
}

void srwv_handle_verify_log_integrity(struct srwv_call *call) {
  const struct srwv_verify_log_integrity_request *request = call->body;
  if (request->topic.length == 0) {
    verify_begin(call, NULL);
  } else if (request->partition < 0) {
    srwv_find_topic(call, request->topic, false, verify_begin);
  } else {
    srwv_find_partition(call, request->topic, request->partition, false, verify_begin);
  }
}
