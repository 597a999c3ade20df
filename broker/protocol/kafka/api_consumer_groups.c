/* ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848). The coordinator is in
 * group/consumer_group.h. */
#include "admin/consumer_group_views.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "server/brokers.h"

/* Since v1 (KIP-1082), the client generates its member ID. */
#define HAS_OWN_MEMBER_ID 1

/* MemberType (KIP-1099). */
enum { MEMBER_CLASSIC, MEMBER_CONSUMER };

/* ------------------------------------------------------------------ ConsumerGroupHeartbeat */

static const enum kafka_error heartbeat_errors[] = {
    [CONSUMER_OK] = KAFKA_NONE,
    [CONSUMER_INVALID_REQUEST] = KAFKA_INVALID_REQUEST,
    [CONSUMER_UNSUPPORTED_ASSIGNOR] = KAFKA_UNSUPPORTED_ASSIGNOR,
    [CONSUMER_INVALID_REGEX] = KAFKA_INVALID_REGULAR_EXPRESSION,
    [CONSUMER_INVALID_TOPOLOGY] = KAFKA_STREAMS_INVALID_TOPOLOGY,
    [CONSUMER_GROUP_DENIED] = KAFKA_GROUP_AUTHORIZATION_FAILED,
    [CONSUMER_TOPIC_DENIED] = KAFKA_TOPIC_AUTHORIZATION_FAILED,
    [CONSUMER_UNKNOWN_GROUP] = KAFKA_GROUP_ID_NOT_FOUND,
    [CONSUMER_WRONG_GROUP_TYPE] = KAFKA_GROUP_ID_NOT_FOUND,
    [CONSUMER_UNKNOWN_MEMBER] = KAFKA_UNKNOWN_MEMBER_ID,
    [CONSUMER_FENCED_EPOCH] = KAFKA_FENCED_MEMBER_EPOCH,
    [CONSUMER_FENCED_INSTANCE] = KAFKA_FENCED_INSTANCE_ID,
    [CONSUMER_UNRELEASED_INSTANCE] = KAFKA_UNRELEASED_INSTANCE_ID,
    [CONSUMER_GROUP_FULL] = KAFKA_GROUP_MAX_SIZE_REACHED,
    [CONSUMER_LIMIT_EXCEEDED] = KAFKA_POLICY_VIOLATION,
    [CONSUMER_UNAVAILABLE] = KAFKA_COORDINATOR_NOT_AVAILABLE,
    [CONSUMER_FAILED] = KAFKA_UNKNOWN_SERVER_ERROR,
};

enum kafka_error kafka_membership_error(enum consumer_status status) {
  return heartbeat_errors[status];
}

static void heartbeat_reject(struct kafka_call *call, enum kafka_error error, const char *reason) {
  struct consumer_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  response->error_message = slice_text(reason);
  response->member_id = slice_of(NULL, 0);
  kafka_respond(call);
}

static void heartbeat_on_done(struct request *request, const struct consumer_membership *member) {
  struct kafka_call *call = kafka_call_of(request);
  struct consumer_group_heartbeat_response *response = call->response;
  if (member->status != CONSUMER_OK) {
    heartbeat_reject(call, heartbeat_errors[member->status], member->reason);
    return;
  }
  response->member_epoch = (int32_t)member->epoch;
  response->heartbeat_interval_ms = member->heartbeat_interval_ms;
  if (member->has_assignment) {
    response->assignment =
        message_allocate(&request->arena, &consumer_group_heartbeat_response_assignment_layout);
    if (!KAFKA_ARRAY_OR_FAIL(call, response->assignment->topic_partitions,
                             consumer_group_heartbeat_response_assignment_topic_partitions,
                             member->assignment.topic_count))
      return;
  }
  for (int32_t i = 0; i < member->assignment.topic_count; i++) {
    const struct assigned_topic *topic = &member->assignment.topics[i];
    response->assignment->topic_partitions.items[i] =
        (struct consumer_group_heartbeat_response_assignment_topic_partitions){
            .topic_id = brokers_topic_id(request, topic->salted_log_id),
            .partitions = {.items = topic->partitions, .count = topic->partition_count}};
  }
  kafka_respond(call);
}

static void heartbeat_begin(struct kafka_call *call) {
  const struct consumer_group_heartbeat_request *request = call->body;
  struct consumer_group_heartbeat_response *response = call->response;
  response->member_id = request->member_id;
  if (call->version < HAS_OWN_MEMBER_ID && request->member_epoch == CONSUMER_JOIN_EPOCH &&
      request->member_id.length == 0) {
    response->member_id = classic_new_member_id(&call->request, slice_text("consumer"));
  }
  struct consumer_heartbeat heartbeat = {.group = request->group_id,
                                         .member = response->member_id,
                                         .epoch = request->member_epoch,
                                         .instance_id = request->instance_id,
                                         .rack_id = request->rack_id,
                                         .rebalance_timeout_ms = request->rebalance_timeout_ms,
                                         .topics = request->subscribed_topic_names.items,
                                         .topic_count = request->subscribed_topic_names.count,
                                         .regex = request->subscribed_topic_regex,
                                         .assignor = request->server_assignor,
                                         .reports_owned = request->topic_partitions.count >= 0};
  /* A client sends all fields after an error or a lost response. */
  heartbeat.wants_assignment = heartbeat.rebalance_timeout_ms >= 0 && heartbeat.reports_owned &&
                               (heartbeat.topic_count >= 0 || heartbeat.regex.data);
  for (int32_t t = 0; t < request->topic_partitions.count; t++) {
    const struct consumer_group_heartbeat_request_topic_partitions *topic =
        &request->topic_partitions.items[t];
    int64_t log_id = brokers_log_of_id(&call->request, &topic->topic_id);
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      partition_list_add(&heartbeat.owned, log_id, topic->partitions.items[p]);
    }
  }
  consumer_group_heartbeat(&call->request, &heartbeat, heartbeat_on_done);
}

static void heartbeat_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct consumer_group_heartbeat_request *request = call->body;
  enum kafka_error error = kafka_authorize_group(call, request->group_id);
  if (error) {
    heartbeat_reject(call, error, NULL);
  } else {
    heartbeat_begin(call);
  }
}

/* As in the classic protocol, the policies of the group's topics apply to joining only. */
void kafka_handle_consumer_group_heartbeat(struct kafka_call *call) {
  const struct consumer_group_heartbeat_request *request = call->body;
  struct slice group = request->group_id;
  if (request->member_epoch == CONSUMER_JOIN_EPOCH) {
    access_load_groups(&call->request, &(struct name_list){&group, 1}, heartbeat_on_loaded);
  } else if (access_allows(&call->request, ON_GROUP, group)) {
    heartbeat_begin(call);
  } else {
    heartbeat_reject(call, KAFKA_GROUP_AUTHORIZATION_FAILED, NULL);
  }
}

/* ------------------------------------------------------------------ ConsumerGroupDescribe */

/* The current and the target assignment have the same fields, but are different C types. */
#define DESCRIBE_ASSIGNMENT(call, out, element, assignment)                               \
  do {                                                                                    \
    if (!KAFKA_ARRAY(call, out, element, (assignment).topic_count)) break;                \
    for (int32_t i_ = 0; i_ < (out).count; i_++) {                                        \
      const struct assigned_topic *topic_ = &(assignment).topics[i_];                     \
      (out).items[i_] = (struct element){                                                 \
          .topic_id = brokers_topic_id(&(call)->request, topic_->salted_log_id),          \
          .topic_name = topic_->name,                                                     \
          .partitions = {.items = topic_->partitions, .count = topic_->partition_count}}; \
    }                                                                                     \
  } while (0)

static void describe_member(struct kafka_call *call, const struct consumer_member_view *view,
                            struct consumer_group_describe_response_groups_members *member) {
  member->member_id = view->id;
  member->instance_id = view->instance_id;
  member->rack_id = view->rack_id;
  member->member_epoch = (int32_t)view->epoch;
  member->client_id = view->client_id;
  member->client_host = view->client_host;
  member->subscribed_topic_names.items = view->topics.items;
  member->subscribed_topic_names.count = (int32_t)view->topics.count;
  member->subscribed_topic_regex = view->regex.data ? view->regex : slice_text("");
  member->member_type = view->is_classic ? MEMBER_CLASSIC : MEMBER_CONSUMER;
  DESCRIBE_ASSIGNMENT(call, member->assignment.topic_partitions,
                      consumer_group_describe_response_groups_members_assignment_topic_partitions,
                      view->assignment);
  DESCRIBE_ASSIGNMENT(
      call, member->target_assignment.topic_partitions,
      consumer_group_describe_response_groups_members_target_assignment_topic_partitions,
      view->target);
}

static void describe_group(struct kafka_call *call, const struct control_result *result,
                           struct consumer_group_describe_response_groups *group) {
  const struct consumer_group_describe_request *request = call->body;
  struct consumer_group_view view;
  bool exists = consumer_group_views_find(&call->request, result, group->group_id, &view);
  if (!view.is_consumer_group) {
    group->error_code = KAFKA_GROUP_ID_NOT_FOUND;
    group->error_message = slice_text(
        arena_format(&call->request.arena, "group \"%.*s\" %s", SLICE_PRINT(group->group_id),
                     exists ? "is not a consumer group" : "does not exist"));
    return;
  }
  if (!consumer_group_view_is_visible(&call->request, &view)) {
    group->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    group->error_message = slice_text("permission denied to describe a topic of the group");
    return;
  }
  group->group_state = view.state;
  group->group_epoch = (int32_t)view.epoch;
  group->assignment_epoch = (int32_t)view.assignment_epoch;
  group->assignor_name = view.assignor;
  if (request->include_authorized_operations) {
    group->authorized_operations = kafka_group_operations(call, group->group_id);
  }
  if (!KAFKA_ARRAY(call, group->members, consumer_group_describe_response_groups_members,
                   view.member_count))
    return;
  for (int32_t i = 0; i < view.member_count; i++) {
    describe_member(call, &view.members[i], &group->members.items[i]);
  }
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct consumer_group_describe_response *response = call->response;
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct consumer_group_describe_response_groups *group = &response->groups.items[i];
    if (group->error_code) continue;
    if (result->status == CONTROL_OK) {
      describe_group(call, result, group);
    } else {
      group->error_code = (int16_t)kafka_group_failure(result);
    }
  }
  kafka_respond(call);
}

static void describe_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct consumer_group_describe_request *request = call->body;
  struct consumer_group_describe_response *response = call->response;
  struct name_list names = name_list_create(&base->arena, request->group_ids.count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, consumer_group_describe_response_groups,
                           request->group_ids.count))
    return;
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct consumer_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->error_code = (int16_t)kafka_authorize_group(call, group->group_id);
    if (group->error_code) continue;
    if (group->group_id.length == 0 || !kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      name_list_add(&names, group->group_id);
    }
  }
  consumer_group_views_describe(base, names, describe_on_rows);
}

void kafka_handle_consumer_group_describe(struct kafka_call *call) {
  const struct consumer_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
