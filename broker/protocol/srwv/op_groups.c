/* JoinGroup, SyncGroup, LeaveGroup and Heartbeat (docs/reference/srwv-protocol.md#consumer-groups),
 * on top of group/classic_group.h. Some errors that Kafka clients retry are fatal to SRWV clients,
 * so these handlers are more lenient than Kafka's. */
#include "group/classic_group.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define DEFAULT_SESSION_MS 10000
#define MIN_SESSION_MS 1000
#define MAX_SESSION_MS 1800000

enum srwv_error srwv_group_error(enum classic_status status) {
  switch (status) {
    case CLASSIC_OK:
      return SRWV_NONE;
    case CLASSIC_UNKNOWN_GROUP:
      return SRWV_GROUP_NOT_FOUND;
    case CLASSIC_UNKNOWN_MEMBER:
    case CLASSIC_FENCED:
    case CLASSIC_MEMBER_ID_REQUIRED:
      return SRWV_UNKNOWN_MEMBER_ID;
    case CLASSIC_ILLEGAL_GENERATION:
    case CLASSIC_STALE_MEMBER_EPOCH:
    case CLASSIC_MEMBER_EPOCH_NEEDED:
      return SRWV_ILLEGAL_GENERATION;
    case CLASSIC_INCONSISTENT_PROTOCOL:
      return SRWV_INCONSISTENT_GROUP_PROTOCOL;
    case CLASSIC_REBALANCING:
      return SRWV_REBALANCE_IN_PROGRESS;
    case CLASSIC_CANCELLED:
    case CLASSIC_UNAVAILABLE:
      return SRWV_COORDINATOR_NOT_AVAILABLE;
    case CLASSIC_GROUP_FULL:
    case CLASSIC_LIMIT_EXCEEDED:
      return SRWV_INVALID_REQUEST;
    case CLASSIC_FAILED:
      break;
  }
  return SRWV_UNKNOWN_ERROR;
}

void srwv_respond_group_status(struct request *request, enum classic_status status) {
  struct srwv_call *call = srwv_call_of(request);
  enum srwv_error error = srwv_group_error(status);
  if (error) {
    srwv_fail(call, error, "%s",
              status == CLASSIC_LIMIT_EXCEEDED
                  ? "cannot create the group: the principal has reached its quota max_groups"
                  : "group coordinator rejected the request");
  } else {
    srwv_respond(call);
  }
}

bool srwv_check_group(struct srwv_call *call, struct slice group, struct slice member) {
  if (group.length == 0 || !classic_name_is_valid(group) || !classic_name_is_valid(member)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid group ID or member ID");
    return false;
  }
  return srwv_authorize(call, ON_GROUP, group);
}

/* ------------------------------------------------------------------ JoinGroup */

static void join_on_done(struct request *request, const struct classic_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_join_group_response *response = call->response;
  response->error_code = (uint16_t)srwv_group_error(result->status);
  if (result->status == CLASSIC_OK) {
    response->generation_id = (int32_t)result->generation;
    response->protocol_name = result->protocol;
    response->leader_id = result->leader_id;
    response->member_id = result->member_id;
    if (!SRWV_ARRAY_OR_FAIL(call, response->members, join_group_response_members,
                            result->member_count))
      return;
  }
  for (int32_t i = 0; i < response->members.count; i++) {
    response->members.items[i].member_id = result->members[i].id;
    response->members.items[i].group_instance_id = result->members[i].instance;
    response->members.items[i].metadata = result->members[i].metadata;
  }
  srwv_respond(call);
}

static int64_t join_session_ms(int32_t requested) {
  if (requested <= 0) return DEFAULT_SESSION_MS;
  return requested < MIN_SESSION_MS   ? MIN_SESSION_MS
         : requested > MAX_SESSION_MS ? MAX_SESSION_MS
                                      : requested;
}

/* Extracts the subscribed topics from consumer metadata, for group descriptions. */
static void join_note_topics(struct srwv_call *call, struct classic_join *join,
                             struct slice metadata) {
  struct srwv_consumer_subscription subscription = {0};
  struct cursor cursor = cursor_over(metadata);
  struct name_list topics = {0};
  if (message_decode(&srwv_consumer_subscription_layout, 0, &cursor, &call->request.arena,
                     &subscription) &&
      subscription.topics.count > 0) {
    topics = (struct name_list){subscription.topics.items, (size_t)subscription.topics.count};
  }
  classic_join_set_topics(&call->request, join, topics, topic_name_is_valid);
}

static bool join_check(struct srwv_call *call) {
  const struct srwv_join_group_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return false;
  bool is_valid = classic_name_is_valid(request->client_id) &&
                  classic_name_is_valid(request->group_instance_id) &&
                  classic_name_is_valid(request->protocol_type);
  for (int32_t i = 0; i < request->protocols.count; i++) {
    is_valid = is_valid && classic_name_is_valid(request->protocols.items[i].name);
  }
  if (!is_valid)
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid client ID, instance ID or protocol name");
  return is_valid;
}

/* An unknown member ID joins as a new member: clients reuse their ID after a session timeout. */
static void join_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  if (srwv_view_is_denied(call, result)) return;
  const struct srwv_join_group_request *request = call->body;
  if (!join_check(call)) return;
  bool is_new = request->member_id.length == 0;
  struct classic_join *join = arena_allocate_zeroed(&call->request.arena, sizeof *join);
  join->base.group = request->group_id;
  join->new_id =
      is_new ? classic_new_member_id(&call->request, request->client_id) : request->member_id;
  if (request->group_instance_id.length) join->instance = request->group_instance_id;
  join->client_id = request->client_id;
  join->session_ms = join_session_ms(request->session_timeout_ms);
  join->rebalance_ms =
      request->rebalance_timeout_ms > 0 ? request->rebalance_timeout_ms : join->session_ms;
  join->format = SRWV_MEMBER_FORMAT;
  join->type = request->protocol_type.length ? request->protocol_type : slice_text("consumer");
  join->leaves_if_disconnected = is_new;
  join->on_done = join_on_done;
  for (int32_t i = 0; i < request->protocols.count; i++) {
    classic_join_add_protocol(join, request->protocols.items[i].name,
                              request->protocols.items[i].metadata);
  }
  if (request->protocols.count > 0 && slice_equals_text(join->type, "consumer")) {
    join_note_topics(call, join, request->protocols.items[0].metadata);
  }
  classic_group_join(&call->request, join);
}

void srwv_handle_join_group(struct srwv_call *call) {
  const struct srwv_join_group_request *request = call->body;
  srwv_check_view(call, request->group_id, join_on_checked);
}

/* ------------------------------------------------------------------ SyncGroup */

static void sync_on_done(struct request *request, const struct classic_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_sync_group_response *response = call->response;
  response->assignment = result->assignment;
  srwv_respond_group_status(request, result->status);
}

void srwv_handle_sync_group(struct srwv_call *call) {
  const struct srwv_sync_group_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  struct classic_sync *sync = arena_allocate_zeroed(&call->request.arena, sizeof *sync);
  sync->base.group = request->group_id;
  sync->member = request->member_id.data ? request->member_id : slice_text("");
  sync->generation = request->generation_id;
  sync->is_lenient = true;
  sync->on_done = sync_on_done;
  for (int32_t i = 0; i < request->assignments.count; i++) {
    struct slice member = request->assignments.items[i].member_id;
    if (classic_name_is_valid(member)) {
      classic_sync_add_assignment(sync, member, request->assignments.items[i].assignment);
    }
  }
  classic_group_sync(&call->request, sync);
}

/* ------------------------------------------------------------------ LeaveGroup and Heartbeat */

/* Leaving succeeds for an unknown member. */
static void leave_on_done(struct request *request, enum classic_status status,
                          const enum classic_status *of_members) {
  bool is_unknown = status == CLASSIC_OK && of_members[0] == CLASSIC_UNKNOWN_GROUP;
  srwv_respond_group_status(request, is_unknown ? CLASSIC_UNKNOWN_GROUP : status);
}

static void leave_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  if (srwv_view_is_denied(call, result)) return;
  const struct srwv_leave_group_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  struct classic_member *member = arena_allocate_zeroed(&call->request.arena, sizeof *member);
  member->id = request->member_id;
  classic_group_leave(&call->request, request->group_id, member, 1, leave_on_done);
}

void srwv_handle_leave_group(struct srwv_call *call) {
  const struct srwv_leave_group_request *request = call->body;
  srwv_check_view(call, request->group_id, leave_on_checked);
}

void srwv_handle_heartbeat(struct srwv_call *call) {
  const struct srwv_heartbeat_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  struct slice member = request->member_id.data ? request->member_id : slice_text("");
  classic_group_heartbeat(&call->request, request->group_id, member, slice_of(NULL, 0),
                          request->generation_id, srwv_respond_group_status);
}
