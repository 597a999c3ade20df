/* JoinGroup, SyncGroup, Heartbeat and LeaveGroup: the classic rebalance protocol, including static
 * membership (KIP-345) and MEMBER_ID_REQUIRED (KIP-394). The coordinator is in
 * group/classic_group.h. */
#include "base/report.h"
#include "group/classic_group.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

enum kafka_error kafka_group_error(enum classic_status status) {
  switch (status) {
    case CLASSIC_OK:
      return KAFKA_NONE;
    case CLASSIC_MEMBER_ID_REQUIRED:
      return KAFKA_MEMBER_ID_REQUIRED;
    case CLASSIC_UNKNOWN_GROUP:
    case CLASSIC_UNKNOWN_MEMBER:
      return KAFKA_UNKNOWN_MEMBER_ID;
    case CLASSIC_FENCED:
      return KAFKA_FENCED_INSTANCE_ID;
    case CLASSIC_ILLEGAL_GENERATION:
      return KAFKA_ILLEGAL_GENERATION;
    case CLASSIC_STALE_MEMBER_EPOCH:
      return KAFKA_STALE_MEMBER_EPOCH;
    case CLASSIC_MEMBER_EPOCH_NEEDED:
      return KAFKA_UNSUPPORTED_VERSION;
    case CLASSIC_INCONSISTENT_PROTOCOL:
      return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    case CLASSIC_REBALANCING:
      return KAFKA_REBALANCE_IN_PROGRESS;
    case CLASSIC_CANCELLED:
    case CLASSIC_UNAVAILABLE:
      return KAFKA_COORDINATOR_NOT_AVAILABLE;
    case CLASSIC_GROUP_FULL:
      return KAFKA_GROUP_MAX_SIZE_REACHED;
    case CLASSIC_LIMIT_EXCEEDED:
      return KAFKA_POLICY_VIOLATION;
    case CLASSIC_FAILED:
      break;
  }
  return KAFKA_UNKNOWN_SERVER_ERROR;
}

enum kafka_error kafka_group_failure(const struct control_result *result) {
  return kafka_group_error(classic_status_of_failure(result));
}

/* Validation common to all group requests. */
static enum kafka_error group_check(const struct kafka_call *call, struct slice group,
                                    struct slice member, struct slice instance) {
  enum kafka_error denial = kafka_authorize_group(call, group);
  if (denial) return denial;
  if (group.length == 0 || !kafka_text_is_valid(group)) return KAFKA_INVALID_GROUP_ID;
  if (!kafka_text_is_valid(member) || !kafka_text_is_valid(instance)) {
    return KAFKA_UNKNOWN_MEMBER_ID;
  }
  return KAFKA_NONE;
}

/* Logs why a member joined or left, if the client says so (KIP-800). `message` is a literal. */
static void group_report_reason(struct kafka_call *call, const char *message, struct slice group,
                                struct slice member, struct slice reason) {
  if (reason.length == 0) return;
  struct arena *arena = &call->request.arena;
  report_event(REPORT_INFO, message, "group", arena_copy_text(arena, group), "member",
               arena_copy_text(arena, member), "client_reason", arena_copy_text(arena, reason),
               NULL);
}

/* ------------------------------------------------------------------ JoinGroup */

#define MIN_SESSION_MS 1000
#define MAX_SESSION_MS 1800000

static void join_reject(struct kafka_call *call, enum kafka_error error, struct slice member_id) {
  struct join_group_response *response = call->response;
  response->error_code = (int16_t)error;
  response->generation_id = -1;
  response->member_id = member_id;
  if (call->version < 7) response->protocol_name = slice_text("");
  kafka_respond(call);
}

static void join_on_done(struct request *request, const struct classic_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct join_group_response *response = call->response;
  if (result->status != CLASSIC_OK) {
    join_reject(call, kafka_group_error(result->status), result->member_id);
    return;
  }
  const struct join_group_request *join = call->body;
  group_report_reason(call, "member joined a group", join->group_id, result->member_id,
                      join->reason);
  response->generation_id = (int32_t)result->generation;
  response->protocol_type = result->protocol_type;
  response->protocol_name = result->protocol;
  response->leader = result->leader_id;
  response->member_id = result->member_id;
  response->skip_assignment = result->skips_assignment;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->members, join_group_response_members,
                           result->member_count))
    return;
  for (uint32_t i = 0; i < result->member_count; i++) {
    response->members.items[i].member_id = result->members[i].id;
    response->members.items[i].group_instance_id = result->members[i].instance;
    response->members.items[i].metadata = result->members[i].metadata;
  }
  kafka_respond(call);
}

/* Extracts the subscribed topics from a ConsumerProtocolSubscription, for group descriptions. */
static void join_note_topics(struct kafka_call *call, struct classic_join *join,
                             struct slice metadata) {
  struct consumer_protocol_subscription subscription;
  const struct message_layout *layout = &consumer_protocol_subscription_layout;
  struct cursor cursor = cursor_over(metadata);
  int version = (int16_t)cursor_u16(&cursor);
  if (version > layout->versions.last) version = layout->versions.last;
  if (version < 0 || !message_decode(layout, version, &cursor, &call->request.arena, &subscription))
    return;
  struct name_list topics = {subscription.topics.items, (size_t)subscription.topics.count};
  classic_join_set_topics(&call->request, join, topics, kafka_text_is_valid);
}

static enum kafka_error join_check(const struct kafka_call *call) {
  const struct join_group_request *request = call->body;
  enum kafka_error error =
      group_check(call, request->group_id, request->member_id, request->group_instance_id);
  if (error) return error;
  if (request->session_timeout_ms < MIN_SESSION_MS ||
      request->session_timeout_ms > MAX_SESSION_MS) {
    return KAFKA_INVALID_SESSION_TIMEOUT;
  }
  return KAFKA_NONE;
}

static void join_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct join_group_request *request = call->body;
  enum kafka_error error = join_check(call);
  if (error) {
    join_reject(call, error, request->member_id);
    return;
  }
  bool has_instance = request->group_instance_id.data != NULL;
  struct classic_join *join = arena_allocate_zeroed(&call->request.arena, sizeof *join);
  join->base.group = request->group_id;
  join->member = request->member_id;
  join->new_id = classic_new_member_id(
      &call->request, has_instance ? request->group_instance_id : call->request.client_id);
  join->instance = request->group_instance_id;
  join->client_id = call->request.client_id;
  join->session_ms = request->session_timeout_ms;
  join->rebalance_ms = request->rebalance_timeout_ms > 0 ? request->rebalance_timeout_ms
                                                         : request->session_timeout_ms;
  join->format = "classic";
  join->type = request->protocol_type;
  join->needs_id = call->version >= 4;
  join->may_skip = call->version >= 9;
  join->initial_delay_ms = call->request.config->group_initial_rebalance_delay_ms;
  join->on_done = join_on_done;
  for (int32_t i = 0; i < request->protocols.count; i++) {
    classic_join_add_protocol(join, request->protocols.items[i].name,
                              request->protocols.items[i].metadata);
  }
  if (request->protocols.count > 0 && slice_equals_text(request->protocol_type, "consumer")) {
    join_note_topics(call, join, request->protocols.items[0].metadata);
  }
  classic_group_join(&call->request, join);
}

void kafka_handle_join_group(struct kafka_call *call) {
  const struct join_group_request *request = call->body;
  struct slice group = request->group_id;
  access_load_groups(&call->request, &(struct name_list){&group, 1}, join_on_loaded);
}

/* ------------------------------------------------------------------ SyncGroup */

static void sync_reject(struct kafka_call *call, enum kafka_error error) {
  struct sync_group_response *response = call->response;
  response->error_code = (int16_t)error;
  response->assignment = slice_text("");
  kafka_respond(call);
}

static void sync_on_done(struct request *request, const struct classic_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct sync_group_response *response = call->response;
  if (result->status != CLASSIC_OK) {
    sync_reject(call, kafka_group_error(result->status));
    return;
  }
  response->protocol_type = result->protocol_type;
  response->protocol_name = result->protocol;
  response->assignment = result->assignment;
  kafka_respond(call);
}

void kafka_handle_sync_group(struct kafka_call *call) {
  const struct sync_group_request *request = call->body;
  enum kafka_error error =
      group_check(call, request->group_id, request->member_id, request->group_instance_id);
  /* Since v5 (KIP-559), the protocol is mandatory. */
  if (error == KAFKA_NONE && call->version >= 5 &&
      !(request->protocol_type.data && request->protocol_name.data)) {
    error = KAFKA_INCONSISTENT_GROUP_PROTOCOL;
  }
  if (error) {
    sync_reject(call, error);
    return;
  }
  struct classic_sync *sync = arena_allocate_zeroed(&call->request.arena, sizeof *sync);
  sync->base.group = request->group_id;
  sync->member = request->member_id;
  sync->instance = request->group_instance_id;
  sync->generation = request->generation_id;
  sync->type = request->protocol_type;
  sync->protocol = request->protocol_name;
  sync->on_done = sync_on_done;
  for (int32_t i = 0; i < request->assignments.count; i++) {
    const struct sync_group_request_assignments *row = &request->assignments.items[i];
    /* An invalid ID cannot belong to a member. */
    if (kafka_text_is_valid(row->member_id))
      classic_sync_add_assignment(sync, row->member_id, row->assignment);
  }
  classic_group_sync(&call->request, sync);
}

/* ------------------------------------------------------------------ Heartbeat */

static void heartbeat_respond(struct kafka_call *call, enum kafka_error error) {
  struct heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  kafka_respond(call);
}

static void heartbeat_on_done(struct request *request, enum classic_status status) {
  heartbeat_respond(kafka_call_of(request), kafka_group_error(status));
}

void kafka_handle_heartbeat(struct kafka_call *call) {
  const struct heartbeat_request *request = call->body;
  enum kafka_error error =
      group_check(call, request->group_id, request->member_id, request->group_instance_id);
  if (error) {
    heartbeat_respond(call, error);
  } else {
    classic_group_heartbeat(&call->request, request->group_id, request->member_id,
                            request->group_instance_id, request->generation_id, heartbeat_on_done);
  }
}

/* ------------------------------------------------------------------ LeaveGroup */

/* Up to v2 a request has one member, whose error is the top-level error. */
static void leave_on_done(struct request *base, enum classic_status status,
                          const enum classic_status *of_members) {
  struct kafka_call *call = kafka_call_of(base);
  const struct leave_group_request *request = call->body;
  struct leave_group_response *response = call->response;
  if (status == CLASSIC_OK && call->version < 3) status = of_members[0];
  response->error_code = (int16_t)kafka_group_error(status);
  if (status == CLASSIC_OK && call->version >= 3) {
    if (!KAFKA_ARRAY_OR_FAIL(call, response->members, leave_group_response_members,
                             request->members.count))
      return;
    for (int32_t i = 0; i < request->members.count; i++) {
      response->members.items[i].member_id = request->members.items[i].member_id;
      response->members.items[i].group_instance_id = request->members.items[i].group_instance_id;
      response->members.items[i].error_code = (int16_t)kafka_group_error(of_members[i]);
      if (of_members[i] != CLASSIC_OK) continue;
      const struct leave_group_request_members *left = &request->members.items[i];
      group_report_reason(call, "member left a group", request->group_id,
                          left->member_id.length ? left->member_id : left->group_instance_id,
                          left->reason);
    }
  }
  kafka_respond(call);
}

static void leave_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct leave_group_request *request = call->body;
  struct leave_group_response *response = call->response;
  enum kafka_error error =
      group_check(call, request->group_id, request->member_id, slice_of(NULL, 0));
  uint32_t count = call->version < 3 ? 1 : (uint32_t)request->members.count;
  struct classic_member *members =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count + 1, sizeof *members));
  if (!kafka_check_allocation(call, members != NULL)) return;
  members[0].id = request->member_id;
  for (int32_t i = 0; i < request->members.count && error == KAFKA_NONE; i++) {
    members[i].id = request->members.items[i].member_id;
    members[i].instance = request->members.items[i].group_instance_id;
    if (!kafka_text_is_valid(members[i].id) || !kafka_text_is_valid(members[i].instance)) {
      members[i] = (struct classic_member){.id = slice_text("")}; /* matches no member */
    }
  }
  if (error) {
    response->error_code = (int16_t)error;
    kafka_respond(call);
  } else {
    classic_group_leave(&call->request, request->group_id, members, count, leave_on_done);
  }
}

void kafka_handle_leave_group(struct kafka_call *call) {
  const struct leave_group_request *request = call->body;
  struct slice group = request->group_id;
  access_load_groups(&call->request, &(struct name_list){&group, 1}, leave_on_loaded);
}
