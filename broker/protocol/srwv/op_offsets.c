/* CommitOffset, FetchOffset and ListOffsets (docs/reference/srwv-protocol.md#offsets). Committed
 * offsets are shared by all protocols. */
#include <stddef.h>

#include "admin/partition_logs.h"
#include "group/offset_commit.h"
#include "group/offset_lookups.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* ------------------------------------------------------------------ CommitOffset */

/* A commit without a generation is accepted even if the group has members. */
static void commit_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_commit_offset_request *request = call->body;
  bool is_member = request->generation_id > 0;
  struct group_offsets *commit = arena_allocate_zeroed(&call->request.arena, sizeof *commit);
  commit->base.group = request->group_id;
  commit->member = is_member ? request->member_id : slice_of(NULL, 0);
  commit->generation = is_member ? request->generation_id : -1;
  commit->is_forced = !is_member;
  commit->on_done = srwv_respond_group_status;
  group_offsets_add(commit, topic->log_id, request->partition, request->offset, -1,
                    slice_of(NULL, 0));
  group_offsets_commit(&call->request, commit);
}

void srwv_handle_commit_offset(struct srwv_call *call) {
  const struct srwv_commit_offset_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  if (request->offset < 0) {
    srwv_fail(call, SRWV_INVALID_OFFSET, "invalid offset %lld: must not be negative",
              (long long)request->offset);
  } else {
    srwv_find_partition(call, request->topic, request->partition, false, commit_on_topic);
  }
}

/* ------------------------------------------------------------------ FetchOffset */

struct fetch_offset {
  struct offset_lookup lookup;
  struct srwv_call *call;
};

static void fetch_offset_respond(struct srwv_call *call, int64_t offset) {
  struct srwv_fetch_offset_response *response = call->response;
  response->offset = offset;
  srwv_respond(call);
}

static void fetch_offset_on_found(struct offset_lookup *lookup, enum control_status status,
                                  int64_t next_offset, const char *reason) {
  struct srwv_call *call = container_of(lookup, struct fetch_offset, lookup)->call;
  if (status == CONTROL_OK) {
    fetch_offset_respond(call, next_offset);
  } else {
    srwv_fail_with(call, &(struct control_result){.status = status, .code = reason});
  }
}

static void fetch_offset_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_fetch_offset_request *request = call->body;
  struct fetch_offset *fetch = arena_allocate_zeroed(&call->request.arena, sizeof *fetch);
  fetch->call = call;
  fetch->lookup.group = request->group_id;
  fetch->lookup.log_id = topic->log_id;
  fetch->lookup.partition = request->partition;
  fetch->lookup.principal = identity_key(call->request.identity);
  fetch->lookup.deadline_us = call->request.deadline_us;
  fetch->lookup.on_done = fetch_offset_on_found;
  offset_lookups_submit(call->request.front_end->services.offset_lookups, &fetch->lookup);
}

/* An unknown topic is not an error; it just has no committed offset. */
static void fetch_offset_on_no_topic(struct srwv_call *call, enum srwv_error error,
                                     const char *reason) {
  if (error == SRWV_TOPIC_NOT_FOUND || error == SRWV_INVALID_REQUEST) {
    fetch_offset_respond(call, -1);
  } else {
    srwv_fail(call, error, "%s", reason);
  }
}

void srwv_handle_fetch_offset(struct srwv_call *call) {
  const struct srwv_fetch_offset_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, slice_of(NULL, 0))) return;
  call->on_topic_error = fetch_offset_on_no_topic;
  srwv_find_topic(call, request->topic, false, fetch_offset_on_topic);
}

/* ------------------------------------------------------------------ ListOffsets */

enum wanted_time { WANTED_LATEST = -1, WANTED_EARLIEST = -2 };

static void list_offsets_on_bounds(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_list_offsets_request *request = call->body;
  struct srwv_list_offsets_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  struct log_offsets log = partition_logs_offsets(result, 0);
  if (!log.exists) {
    srwv_fail(call, SRWV_TOPIC_NOT_FOUND, "topic was deleted");
    return;
  }
  if (log.is_unavailable) {
    srwv_fail_with(call, &(struct control_result){.status = CONTROL_UNAVAILABLE,
                                                  .code = "remote storage is unavailable"});
    return;
  }
  response->offset = log.last_stable_offset;
  if (request->timestamp == WANTED_EARLIEST) {
    response->offset = log.log_start_offset;
  } else if (log.has_match && log.match_offset < log.last_stable_offset &&
             log.match_timestamp >= request->timestamp) {
    response->offset = log.match_offset;
  }
  srwv_respond(call);
}

static void list_offsets_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_list_offsets_request *request = call->body;
  if (request->timestamp < WANTED_EARLIEST) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid timestamp %lld", (long long)request->timestamp);
    return;
  }
  /* INT64_MAX looks up the max timestamp, so list_offsets_on_bounds() checks the result. */
  int64_t time = request->timestamp < 0 ? NO_NUMBER : request->timestamp;
  const struct partition_query query = {topic->log_id, request->partition, time};
  partition_logs_find_offsets(&call->request, &query, 1, list_offsets_on_bounds);
}

void srwv_handle_list_offsets(struct srwv_call *call) {
  const struct srwv_list_offsets_request *request = call->body;
  srwv_find_partition(call, request->topic, request->partition, true, list_offsets_on_topic);
}
