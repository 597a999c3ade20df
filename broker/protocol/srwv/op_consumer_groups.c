/* ConsumerGroupHeartbeat and ConsumerGroupDescribe
 * (docs/reference/srwv-protocol.md#consumer-groups). These are the groups of KIP-848, so one group
 * can have Kafka and SRWV members. */
#include "admin/consumer_group_views.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/brokers.h"

#define DEFAULT_REBALANCE_MS 300000

/* The assignments of all messages have the same fields, but are different C types. */
#define PUT_ASSIGNMENT(call, out, element, assignment)                                    \
  do {                                                                                    \
    if (!SRWV_ARRAY(call, out, element, (assignment).topic_count)) break;                 \
    for (int32_t i_ = 0; i_ < (out).count; i_++) {                                        \
      const struct assigned_topic *topic_ = &(assignment).topics[i_];                     \
      (out).items[i_] = (struct srwv_##element){                                          \
          .topic_id = brokers_topic_id(&(call)->request, topic_->salted_log_id),          \
          .partitions = {.items = topic_->partitions, .count = topic_->partition_count}}; \
    }                                                                                     \
  } while (0)

enum srwv_error srwv_group_access_error(const struct srwv_call *call, struct slice group) {
  enum access_outcome outcome = access_check_group(&call->request, group);
  if (outcome == ACCESS_UNDECIDED) return SRWV_COORDINATOR_NOT_AVAILABLE;
  return outcome == ACCESS_GRANTED ? SRWV_NONE : SRWV_GROUP_AUTHORIZATION_FAILED;
}

/* ------------------------------------------------------------------ ConsumerGroupHeartbeat */

static const enum srwv_error heartbeat_errors[] = {
    [CONSUMER_OK] = SRWV_NONE,
    [CONSUMER_INVALID_REQUEST] = SRWV_INVALID_REQUEST,
    [CONSUMER_UNSUPPORTED_ASSIGNOR] = SRWV_INCONSISTENT_GROUP_PROTOCOL,
    [CONSUMER_INVALID_REGEX] = SRWV_INVALID_REQUEST,
    [CONSUMER_INVALID_TOPOLOGY] = SRWV_INVALID_REQUEST,
    [CONSUMER_GROUP_DENIED] = SRWV_GROUP_AUTHORIZATION_FAILED,
    [CONSUMER_TOPIC_DENIED] = SRWV_AUTHORIZATION_FAILED,
    [CONSUMER_UNKNOWN_GROUP] = SRWV_UNKNOWN_MEMBER_ID,
    [CONSUMER_WRONG_GROUP_TYPE] = SRWV_INCONSISTENT_GROUP_PROTOCOL,
    [CONSUMER_UNKNOWN_MEMBER] = SRWV_UNKNOWN_MEMBER_ID,
    [CONSUMER_FENCED_EPOCH] = SRWV_ILLEGAL_GENERATION,
    [CONSUMER_FENCED_INSTANCE] = SRWV_UNKNOWN_MEMBER_ID,
    [CONSUMER_UNRELEASED_INSTANCE] = SRWV_INVALID_REQUEST,
    [CONSUMER_GROUP_FULL] = SRWV_INVALID_REQUEST,
    [CONSUMER_LIMIT_EXCEEDED] = SRWV_INVALID_REQUEST,
    [CONSUMER_UNAVAILABLE] = SRWV_COORDINATOR_NOT_AVAILABLE,
    [CONSUMER_FAILED] = SRWV_UNKNOWN_ERROR,
};

enum srwv_error srwv_membership_error(enum consumer_status status) {
  return heartbeat_errors[status];
}

static void heartbeat_on_done(struct request *request, const struct consumer_membership *member) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_consumer_group_heartbeat_response *response = call->response;
  call->error = heartbeat_errors[member->status];
  response->error_code = (int16_t)call->error;
  response->error_message = slice_text(member->reason);
  if (call->error) response->member_id = slice_of(NULL, 0);
  response->member_epoch = (int32_t)member->epoch;
  response->heartbeat_interval_ms = member->heartbeat_interval_ms;
  response->assignment.count = -1;
  if (member->has_assignment) {
    PUT_ASSIGNMENT(call, response->assignment, consumer_group_heartbeat_response_assignment,
                   member->assignment);
  }
  srwv_respond(call);
}

/* Surgewave has three assignors that spread partitions evenly. */
static struct slice heartbeat_assignor(struct slice name) {
  bool is_uniform = slice_equals_text(name, "roundrobin") || slice_equals_text(name, "sticky") ||
                    slice_equals_text(name, "cooperative-sticky");
  return is_uniform ? slice_text("uniform") : name;
}

static void heartbeat_begin(struct srwv_call *call) {
  const struct srwv_consumer_group_heartbeat_request *request = call->body;
  struct srwv_consumer_group_heartbeat_response *response = call->response;
  bool is_joining = request->member_epoch == CONSUMER_JOIN_EPOCH;
  response->member_id = is_joining && request->member_id.length == 0
                            ? classic_new_member_id(&call->request, slice_text("consumer"))
                            : request->member_id;
  struct consumer_heartbeat heartbeat = {.group = request->group_id,
                                         .member = response->member_id,
                                         .epoch = request->member_epoch,
                                         .instance_id = request->instance_id,
                                         .rack_id = request->rack_id,
                                         .rebalance_timeout_ms = request->rebalance_timeout_ms,
                                         .topics = request->subscribed_topics.items,
                                         .topic_count = request->subscribed_topics.count,
                                         .assignor = heartbeat_assignor(request->server_assignor),
                                         .reports_owned = true,
                                         .wants_it_if_unowned = true};
  if (heartbeat.rebalance_timeout_ms <= 0) {
    heartbeat.rebalance_timeout_ms = is_joining ? DEFAULT_REBALANCE_MS : -1;
  }
  for (int32_t t = 0; t < request->owned_partitions.count; t++) {
    const struct srwv_consumer_group_heartbeat_request_owned_partitions *topic =
        &request->owned_partitions.items[t];
    int64_t log_id = brokers_log_of_id(&call->request, &topic->topic_id);
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      partition_list_add(&heartbeat.owned, log_id, topic->partitions.items[p]);
    }
  }
  consumer_group_heartbeat(&call->request, &heartbeat, heartbeat_on_done);
}

static void heartbeat_on_loaded(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_consumer_group_heartbeat_request *request = call->body;
  const struct access_result access = {.outcome = access_check_group(base, request->group_id)};
  if (!srwv_view_is_denied(call, &access)) heartbeat_begin(call);
}

void srwv_handle_consumer_group_heartbeat(struct srwv_call *call) {
  const struct srwv_consumer_group_heartbeat_request *request = call->body;
  struct slice group = request->group_id;
  if (!srwv_check_group(call, group, request->member_id)) return;
  if (request->member_epoch == CONSUMER_JOIN_EPOCH) {
    access_load_groups(&call->request, &(struct name_list){&group, 1}, heartbeat_on_loaded);
  } else {
    heartbeat_begin(call);
  }
}

/* ------------------------------------------------------------------ ConsumerGroupDescribe */

static void describe_member(struct srwv_call *call, const struct consumer_member_view *view,
                            struct srwv_consumer_group_describe_response_groups_members *member) {
  member->member_id = view->id;
  member->instance_id = view->instance_id;
  member->rack_id = view->rack_id;
  member->client_id = view->client_id;
  member->client_host = view->client_host;
  member->subscribed_topics.items = view->topics.items;
  member->subscribed_topics.count = (int32_t)view->topics.count;
  member->subscribed_regex = view->regex;
  PUT_ASSIGNMENT(call, member->assignment,
                 consumer_group_describe_response_groups_members_assignment, view->assignment);
  PUT_ASSIGNMENT(call, member->target_assignment,
                 consumer_group_describe_response_groups_members_target_assignment, view->target);
}

static enum srwv_error describe_group(struct srwv_call *call, const struct control_result *result,
                                      struct srwv_consumer_group_describe_response_groups *group) {
  enum srwv_error error = srwv_group_access_error(call, group->group_id);
  if (error) return error;
  struct consumer_group_view view;
  if (!consumer_group_views_find(&call->request, result, group->group_id, &view) ||
      !view.is_consumer_group) {
    return SRWV_GROUP_NOT_FOUND;
  }
  if (!consumer_group_view_is_visible(&call->request, &view)) return SRWV_AUTHORIZATION_FAILED;
  /* Surgewave does not know the state Assigning. */
  group->group_state =
      slice_equals_text(view.state, "Assigning") ? slice_text("Reconciling") : view.state;
  group->group_epoch = (int32_t)view.epoch;
  group->assignment_epoch = (int32_t)view.assignment_epoch;
  group->assignor_name = view.assignor;
  if (!SRWV_ARRAY(call, group->members, consumer_group_describe_response_groups_members,
                  view.member_count))
    return SRWV_NONE;
  for (int32_t i = 0; i < view.member_count; i++) {
    describe_member(call, &view.members[i], &group->members.items[i]);
  }
  return SRWV_NONE;
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_consumer_group_describe_request *request = call->body;
  struct srwv_consumer_group_describe_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  if (!SRWV_ARRAY_OR_FAIL(call, response->groups, consumer_group_describe_response_groups,
                          request->group_ids.count))
    return;
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct srwv_consumer_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->error_code = (int16_t)describe_group(call, result, group);
  }
  srwv_respond(call);
}

static void describe_on_loaded(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_consumer_group_describe_request *request = call->body;
  struct name_list names = name_list_create(&base->arena, request->group_ids.count);
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct slice name = request->group_ids.items[i];
    if (classic_name_is_valid(name) && srwv_group_access_error(call, name) == SRWV_NONE) {
      name_list_add(&names, name);
    }
  }
  consumer_group_views_describe(base, names, describe_on_rows);
}

void srwv_handle_consumer_group_describe(struct srwv_call *call) {
  const struct srwv_consumer_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
