/* ShareGroupHeartbeat and ShareGroupDescribe (KIP-932). */
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "queue/share_members.h"
#include "server/brokers.h"

struct share_group_call {
  struct topic_set set;             /* first */
  struct share_group_views *groups; /* for ShareGroupDescribe */
};

enum kafka_error kafka_check_share_member(const struct kafka_call *call, struct slice group,
                                          struct slice member) {
  if (!access_allows(&call->request, ON_GROUP, group)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return group.length == 0 || member.length == 0 || !kafka_text_is_valid(group) ||
                 !kafka_text_is_valid(member)
             ? KAFKA_INVALID_REQUEST
             : KAFKA_NONE;
}

/* ------------------------------------------------------------------ ShareGroupHeartbeat */

/* Truncates client input that an error message quotes. */
static struct slice heartbeat_quote(struct slice text) {
  return slice_of(text.data ? text.data : (const uint8_t *)"",
                  text.length < 255 ? text.length : 255);
}

static void heartbeat_respond(struct kafka_call *call, enum kafka_error error, const char *reason) {
  const struct share_group_heartbeat_request *request = call->body;
  struct share_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  if (error) {
    response->error_message = slice_text(reason);
  } else {
    response->member_id = request->member_id;
    if (request->member_epoch == SHARE_LEAVE_EPOCH) response->member_epoch = SHARE_LEAVE_EPOCH;
  }
  kafka_respond(call);
}

static enum kafka_error heartbeat_error(enum classic_status status) {
  if (status == CLASSIC_UNKNOWN_GROUP) return KAFKA_GROUP_ID_NOT_FOUND;
  if (status == CLASSIC_ILLEGAL_GENERATION) return KAFKA_FENCED_MEMBER_EPOCH;
  return kafka_group_error(status);
}

/* Responds with an error and returns false unless the client may read all of the topics. */
static bool heartbeat_may_read(struct kafka_call *call) {
  const struct topic_set *set = &((struct share_group_call *)call->request.state)->set;
  if (topic_set_is_unavailable(set)) {
    heartbeat_respond(call, KAFKA_COORDINATOR_NOT_AVAILABLE,
                      "could not look up the subscribed topics");
    return false;
  }
  for (unsigned i = 0; i < set->count; i++) {
    if (set->items[i].error != KAFKA_TOPIC_AUTHORIZATION_FAILED) continue;
    heartbeat_respond(call, KAFKA_TOPIC_AUTHORIZATION_FAILED,
                      arena_format(&call->request.arena, "permission denied to read topic \"%.*s\"",
                                   SLICE_PRINT(set->items[i].name)));
    return false;
  }
  return true;
}

/* Topics that do not exist yet are omitted from the assignment. */
static void heartbeat_on_topics(struct request *request) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_group_heartbeat_response *response = call->response;
  const struct topic_set *set = &((struct share_group_call *)call->request.state)->set;
  if (!heartbeat_may_read(call)) return;
  response->assignment =
      message_allocate(&call->request.arena, &share_group_heartbeat_response_assignment_layout);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->assignment->topic_partitions,
                           share_group_heartbeat_response_assignment_topic_partitions, set->count))
    return;
  response->assignment->topic_partitions.count = 0;
  for (unsigned i = 0; i < set->count; i++) {
    const struct topic_set_item *item = &set->items[i];
    if (item->error) continue;
    struct share_group_heartbeat_response_assignment_topic_partitions *row =
        &response->assignment->topic_partitions
             .items[response->assignment->topic_partitions.count++];
    row->topic_id = brokers_topic_id(request, item->topic->salted_log_id);
    row->partitions.count =
        share_assign_partitions(&call->request, item->topic, &row->partitions.items);
  }
  heartbeat_respond(call, KAFKA_NONE, NULL);
}

static void heartbeat_find_topics(struct kafka_call *call, const struct slice *names, int32_t count,
                                  void (*on_done)(struct request *request)) {
  struct topic_set *set = &((struct share_group_call *)call->request.state)->set;
  topic_set_release(set);
  if (!kafka_topics_begin(set, call, count)) return;
  set->on_done = on_done;
  for (int32_t i = 0; i < count; i++) set->items[i].name = names[i];
  topic_set_find(set);
}

static void heartbeat_on_result(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct share_group_heartbeat_request *request = call->body;
  struct share_group_heartbeat_response *response = call->response;
  if (result->status != CONTROL_OK) {
    const struct db_error error = db_error_parse(result->code, result->detail, &base->arena);
    const char *reason = (const char *)db_error_field(&error, "reason").data;
    bool is_invalid = error.code == DB_ERROR_TOPIC_REJECTED; /* packed, or not declared */
    heartbeat_respond(call, is_invalid ? KAFKA_INVALID_REQUEST : kafka_group_failure(result),
                      reason ? reason : result->code);
    return;
  }
  struct share_membership member = share_heartbeat_decode(base, result);
  bool is_leaving = request->member_epoch == SHARE_LEAVE_EPOCH;
  if (is_leaving || member.status != CLASSIC_OK) {
    heartbeat_respond(
        call, heartbeat_error(member.status),
        arena_format(&base->arena, "heartbeat of member \"%.*s\" in group \"%.*s\" rejected: %s",
                     SLICE_PRINT(request->member_id), SLICE_PRINT(request->group_id),
                     member.reason));
    return;
  }
  response->member_epoch = (int32_t)member.epoch;
  response->heartbeat_interval_ms = member.heartbeat_interval_ms;
  heartbeat_find_topics(call, member.topics, member.topic_count, heartbeat_on_topics);
}

/* A member can subscribe only to topics that it may read. */
static void heartbeat_query(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct share_group_heartbeat_request *request = call->body;
  if (!heartbeat_may_read(call)) return;
  bool is_leaving = request->member_epoch == SHARE_LEAVE_EPOCH;
  const struct share_heartbeat heartbeat = {
      .group = request->group_id,
      .member = request->member_id,
      .epoch = request->member_epoch,
      .topics = request->subscribed_topic_names.items,
      .topic_count = is_leaving ? -1 : request->subscribed_topic_names.count,
      .rack_id = request->rack_id,
      .has_share_session = true,
      .client_id = call->request.client_id.data ? call->request.client_id : slice_text("")};
  share_heartbeat(base, &heartbeat, heartbeat_on_result);
}

/* Returns NULL, or the error message for an ID that is invalid. */
static const char *heartbeat_check_id(struct kafka_call *call, const char *name, struct slice id) {
  struct arena *arena = &call->request.arena;
  if (id.length == 0) return arena_format(arena, "%s must not be empty", name);
  if (kafka_text_is_valid(id)) return NULL;
  return arena_format(arena, "invalid %s \"%.*s\": expected at most 1000 bytes", name,
                      SLICE_PRINT(heartbeat_quote(id)));
}

/* Returns NULL, or the message for an INVALID_REQUEST error. */
static const char *heartbeat_check_fields(struct kafka_call *call) {
  const struct share_group_heartbeat_request *request = call->body;
  struct arena *arena = &call->request.arena;
  int32_t count = request->subscribed_topic_names.count;
  const char *reason = heartbeat_check_id(call, "group ID", request->group_id);
  if (!reason) reason = heartbeat_check_id(call, "member ID", request->member_id);
  if (!reason && request->rack_id.data)
    reason = heartbeat_check_id(call, "rack ID", request->rack_id);
  if (reason) return reason;
  if (request->member_epoch < SHARE_LEAVE_EPOCH) {
    return arena_format(arena, "invalid member epoch %d: expected at least %d",
                        request->member_epoch, SHARE_LEAVE_EPOCH);
  }
  if (request->member_epoch == 0 && count <= 0) {
    return "subscribed topic names are required when joining with member epoch 0";
  }
  if (count > call->request.config->max_topics) {
    return arena_format(arena, "subscription to %d topics exceeds max_topics (%lld)", count,
                        (long long)call->request.config->max_topics);
  }
  return NULL;
}

static enum kafka_error heartbeat_check(struct kafka_call *call, const char **reason) {
  const struct share_group_heartbeat_request *request = call->body;
  if (!access_allows(&call->request, ON_GROUP, request->group_id)) {
    *reason = arena_format(&call->request.arena, "permission denied for share group \"%.*s\"",
                           SLICE_PRINT(heartbeat_quote(request->group_id)));
    return KAFKA_GROUP_AUTHORIZATION_FAILED;
  }
  *reason = heartbeat_check_fields(call);
  return *reason ? KAFKA_INVALID_REQUEST : KAFKA_NONE;
}

void kafka_handle_share_group_heartbeat(struct kafka_call *call) {
  const struct share_group_heartbeat_request *request = call->body;
  kafka_topics_create(call, sizeof(struct share_group_call));
  const char *reason;
  enum kafka_error error = heartbeat_check(call, &reason);
  if (error) {
    heartbeat_respond(call, error, reason);
  } else if (request->member_epoch == SHARE_LEAVE_EPOCH ||
             request->subscribed_topic_names.count < 0) {
    heartbeat_query(&call->request);
  } else {
    heartbeat_find_topics(call, request->subscribed_topic_names.items,
                          request->subscribed_topic_names.count, heartbeat_query);
  }
}

/* ------------------------------------------------------------------ ShareGroupDescribe */

static void describe_member(struct kafka_call *call, const struct share_member_view *view,
                            struct share_group_describe_response_groups_members *member) {
  const struct topic_set *set = &((struct share_group_call *)call->request.state)->set;
  size_t count = (size_t)view->topic_count;
  member->member_id = view->id;
  member->rack_id = view->rack_id;
  member->client_id = view->client_id;
  member->client_host = view->client_host;
  member->subscribed_topic_names.items = arena_try_allocate_zeroed(
      &call->request.arena, array_bytes(count, sizeof *member->subscribed_topic_names.items));
  if (!KAFKA_ARRAY(call, member->assignment.topic_partitions,
                   share_group_describe_response_groups_members_assignment_topic_partitions, count))
    return;
  member->assignment.topic_partitions.count = 0;
  for (int32_t i = 0; i < view->topic_count; i++) {
    const struct topic_set_item *item = &set->items[view->first_topic + i];
    if (item->error == KAFKA_TOPIC_AUTHORIZATION_FAILED) continue;
    member->subscribed_topic_names.items[member->subscribed_topic_names.count++] = item->name;
    if (item->error) continue;
    struct share_group_describe_response_groups_members_assignment_topic_partitions *held =
        &member->assignment.topic_partitions.items[member->assignment.topic_partitions.count++];
    held->topic_id = brokers_topic_id(&call->request, item->topic->salted_log_id);
    held->topic_name = item->name;
    held->partitions.count =
        share_assign_partitions(&call->request, item->topic, &held->partitions.items);
  }
}

static void describe_on_topics(struct request *request) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_group_describe_response *response = call->response;
  const struct share_group_call *own = call->request.state;
  struct share_group_views *groups = own->groups;
  bool is_unavailable = topic_set_is_unavailable(&own->set);
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct share_group_describe_response_groups *group = &response->groups.items[i];
    if (!group->error_code && is_unavailable) group->error_code = KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (group->error_code) continue;
    struct share_group_view view;
    if (!share_groups_take(groups, group->group_id, &view)) {
      group->error_code = KAFKA_GROUP_ID_NOT_FOUND;
      group->error_message =
          slice_text(arena_format(&call->request.arena, "share group \"%.*s\" does not exist",
                                  SLICE_PRINT(group->group_id)));
      continue;
    }
    group->group_state = view.state;
    group->assignor_name = slice_text("simple");
    group->group_epoch = group->assignment_epoch = (int32_t)view.epoch;
    if (!KAFKA_ARRAY_OR_FAIL(call, group->members, share_group_describe_response_groups_members,
                             view.member_count))
      return;
    for (int32_t m = 0; m < view.member_count; m++) {
      group->members.items[m].member_epoch = (int32_t)view.epoch;
      describe_member(call, &view.members[m], &group->members.items[m]);
    }
  }
  kafka_respond(call);
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_group_describe_response *response = call->response;
  if (result->status != CONTROL_OK) {
    for (int32_t i = 0; i < response->groups.count; i++) {
      struct share_group_describe_response_groups *group = &response->groups.items[i];
      if (!group->error_code) group->error_code = (int16_t)kafka_group_failure(result);
    }
    kafka_respond(call);
    return;
  }
  struct share_group_call *own = kafka_topics_create(call, sizeof *own);
  own->groups = share_groups_decode(request, result);
  if (!kafka_topics_begin(&own->set, call, own->groups->topic_count)) return;
  own->set.on_done = describe_on_topics;
  for (unsigned i = 0; i < own->set.count; i++) own->set.items[i].name = own->groups->topics[i];
  topic_set_find(&own->set);
}

static void describe_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct share_group_describe_request *request = call->body;
  struct share_group_describe_response *response = call->response;
  struct name_list names = name_list_create(&call->request.arena, request->group_ids.count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, share_group_describe_response_groups,
                           request->group_ids.count))
    return;
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct share_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    if (request->include_authorized_operations) {
      group->authorized_operations = kafka_group_operations(call, group->group_id);
    }
    group->error_code = (int16_t)kafka_authorize_group(call, group->group_id);
    if (group->error_code) continue;
    if (group->group_id.length == 0 || !kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      name_list_add(&names, group->group_id);
    }
  }
  share_groups_describe(&call->request, names, describe_on_rows);
}

void kafka_handle_share_group_describe(struct kafka_call *call) {
  const struct share_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
