/* ShareGroupHeartbeat, ShareGroupJoin, ShareGroupLeave and ShareGroupDescribe
 * (docs/reference/srwv-protocol.md#share-groups). */
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "queue/share_members.h"
#include "server/brokers.h"

/* Assigns all partitions of the `number` topics that start at index `first` of call->topics,
 * skipping topics with errors. */
#define SHARE_ASSIGN(call, assignment, element, first, number)                              \
  do {                                                                                      \
    if (!SRWV_ARRAY(call, assignment, element, number)) break;                              \
    (assignment).count = 0;                                                                 \
    for (int32_t i_ = 0; i_ < (int32_t)(number); i_++) {                                    \
      const struct topic_set_item *item_ = &(call)->topics.items[(first) + i_];             \
      if (item_->error) continue;                                                           \
      struct srwv_##element *row_ = &(assignment).items[(assignment).count++];              \
      row_->topic_id = brokers_topic_id(&(call)->request, item_->topic->salted_log_id);     \
      row_->partitions.count =                                                              \
          share_assign_partitions(&(call)->request, item_->topic, &row_->partitions.items); \
    }                                                                                       \
  } while (0)

/* ------------------------------------------------------------------ heartbeats */

static void heartbeat_respond(struct srwv_call *call, enum srwv_error error) {
  struct srwv_share_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  call->error = error;
  srwv_respond(call);
}

/* Fails the request if a topic could not be looked up, which would make it seem not to exist. */
static bool share_check_topics(struct srwv_call *call) {
  if (!topic_set_is_unavailable(&call->topics)) return true;
  call->request.outcome = "availability";
  srwv_fail(call, (enum srwv_error)call->topics.error_if_unavailable,
            "could not look up the subscribed topics");
  return false;
}

/* Unauthorized topics and topics that do not exist yet are omitted from the assignment. */
static void heartbeat_on_topics(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_share_group_heartbeat_response *response = call->response;
  if (!share_check_topics(call)) return;
  SHARE_ASSIGN(call, response->assignment, share_group_heartbeat_response_assignment, 0,
               call->topics.count);
  heartbeat_respond(call, SRWV_NONE);
}

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_share_group_heartbeat_response *response = call->response;
  if (result->status != CONTROL_OK) {
    const char *text;
    heartbeat_respond(call, srwv_error_of(call, result, &text));
    return;
  }
  struct share_membership member = share_heartbeat_decode(request, result);
  if (member.status != CLASSIC_OK) {
    heartbeat_respond(call, srwv_group_error(member.status));
    return;
  }
  response->member_epoch = (int32_t)member.epoch;
  response->heartbeat_interval_ms = member.heartbeat_interval_ms;
  topic_set_release(&call->topics); /* those of the request */
  srwv_find_topics(call, member.topics, member.topic_count, heartbeat_on_topics);
}

/* The subscribed topics are added to the group, so the client needs read access to them. */
static void heartbeat_query(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_group_heartbeat_request *request = call->body;
  struct srwv_share_group_heartbeat_response *response = call->response;
  if (!share_check_topics(call)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    if (call->topics.items[i].error == SRWV_AUTHORIZATION_FAILED) {
      heartbeat_respond(call, SRWV_AUTHORIZATION_FAILED);
      return;
    }
  }
  response->member_id = request->member_id;
  if (request->member_epoch == 0 && request->member_id.length == 0) {
    response->member_id = classic_new_member_id(&call->request, slice_text("worker"));
  }
  share_heartbeat(&call->request,
                  &(struct share_heartbeat){.group = request->group_id,
                                            .member = response->member_id,
                                            .epoch = request->member_epoch,
                                            .topics = request->topics.items,
                                            .topic_count = request->topics.count,
                                            .rack_id = request->rack_id,
                                            .client_id = slice_text("")},
                  heartbeat_on_result);
}

void srwv_handle_share_group_heartbeat(struct srwv_call *call) {
  const struct srwv_share_group_heartbeat_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  bool is_valid = classic_name_is_valid(request->rack_id) &&
                  request->topics.count <= call->request.config->max_topics;
  for (int32_t i = 0; i < request->topics.count && is_valid; i++) {
    is_valid = srwv_topic_name_is_valid(request->topics.items[i]);
  }
  if (!is_valid) {
    heartbeat_respond(call, SRWV_INVALID_REQUEST);
    return;
  }
  srwv_find_topics(call, request->topics.items, request->topics.count, heartbeat_query);
}

void srwv_handle_share_group_join(struct srwv_call *call) {
  ((struct srwv_share_group_heartbeat_request *)call->body)->member_epoch = 0;
  srwv_handle_share_group_heartbeat(call);
}

static void leave_on_result(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_share_group_leave_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  response->error_code = (uint16_t)srwv_group_error(share_heartbeat_decode(request, result).status);
  srwv_respond(call);
}

void srwv_handle_share_group_leave(struct srwv_call *call) {
  const struct srwv_share_group_leave_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  share_heartbeat(&call->request,
                  &(struct share_heartbeat){.group = request->group_id,
                                            .member = request->member_id,
                                            .epoch = SHARE_LEAVE_EPOCH,
                                            .topic_count = -1},
                  leave_on_result);
}

/* ------------------------------------------------------------------ ShareGroupDescribe */

static bool describe_may_see(struct srwv_call *call, struct slice group) {
  return group.length > 0 && classic_name_is_valid(group) &&
         access_check_group(&call->request, group) == ACCESS_GRANTED;
}

static void describe_member(struct srwv_call *call, const struct share_member_view *view,
                            struct srwv_share_group_describe_response_groups_members *member) {
  member->member_id = view->id;
  member->rack_id = view->rack_id;
  member->client_id = view->client_id;
  member->client_host = view->client_host;
  member->topics.items = arena_try_allocate(
      &call->request.arena, array_bytes((size_t)view->topic_count, sizeof *member->topics.items));
  if (member->topics.items == NULL) return;
  for (int32_t i = 0; i < view->topic_count; i++) {
    const struct topic_set_item *item = &call->topics.items[view->first_topic + i];
    if (item->error == SRWV_AUTHORIZATION_FAILED) continue;
    member->topics.items[member->topics.count++] = item->name;
  }
  SHARE_ASSIGN(call, member->assignment, share_group_describe_response_groups_members_assignment,
               view->first_topic, view->topic_count);
}

static void describe_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_group_describe_request *request = call->body;
  struct srwv_share_group_describe_response *response = call->response;
  struct share_group_views *groups = call->request.state;
  if (!share_check_topics(call)) return;
  if (!SRWV_ARRAY_OR_FAIL(call, response->groups, share_group_describe_response_groups,
                          request->group_ids.count))
    return;
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct srwv_share_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->state = group->assignor = slice_text("");
    if (!describe_may_see(call, group->group_id)) continue;
    struct share_group_view view;
    if (!share_groups_take(groups, group->group_id, &view)) continue;
    group->state = view.state;
    group->assignor = slice_text("uniform");
    if (!SRWV_ARRAY_OR_FAIL(call, group->members, share_group_describe_response_groups_members,
                            view.member_count))
      return;
    for (int32_t m = 0; m < view.member_count; m++) {
      describe_member(call, &view.members[m], &group->members.items[m]);
    }
  }
  srwv_respond(call);
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct share_group_views *groups = share_groups_decode(request, result);
  call->request.state = groups;
  srwv_find_topics(call, groups->topics, groups->topic_count, describe_on_topics);
}

static void describe_on_loaded(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_group_describe_request *request = call->body;
  struct name_list names = name_list_create(&call->request.arena, request->group_ids.count);
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct slice name = request->group_ids.items[i];
    if (access_check_group(base, name) == ACCESS_UNDECIDED) {
      srwv_fail(call, SRWV_COORDINATOR_NOT_AVAILABLE, "authorization is temporarily unavailable");
      return;
    }
    if (describe_may_see(call, name)) name_list_add(&names, name);
  }
  share_groups_describe(&call->request, names, describe_on_rows);
}

void srwv_handle_share_group_describe(struct srwv_call *call) {
  const struct srwv_share_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
