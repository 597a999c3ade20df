/* ListGroups, DescribeGroup, DeleteGroup, GetGroupLag and GetLagSummary
 * (docs/reference/srwv-protocol.md#consumer-groups). They cover the groups of all protocols. */
#include "admin/group_views.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* Threshold for groups_with_high_lag, in records. */
#define HIGH_LAG 1000

void srwv_check_view(struct srwv_call *call, struct slice group, access_done *on_checked) {
  const struct access_claim claim = {.group = group};
  if (srwv_check_group(call, group, slice_of(NULL, 0))) {
    access_check(&call->request, &claim, on_checked);
  }
}

bool srwv_view_is_denied(struct srwv_call *call, const struct access_result *result) {
  if (result->outcome == ACCESS_GRANTED) return false;
  if (result->outcome == ACCESS_UNDECIDED) {
    srwv_fail(call, SRWV_COORDINATOR_NOT_AVAILABLE, "authorization is temporarily unavailable");
  } else {
    srwv_fail(call, SRWV_GROUP_AUTHORIZATION_FAILED,
              "permission denied to read the group's topics");
  }
  return true;
}

/* ------------------------------------------------------------------ ListGroups */

static void list_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_list_groups_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  struct group_views groups = group_views_decode(request, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->groups, list_groups_response_groups, groups.count))
    return;
  response->groups.count = 0;
  for (int32_t i = 0; i < groups.count; i++) {
    const struct group_view *group = &groups.items[i];
    if (!access_allows(request, ON_GROUP, group->name)) continue;
    struct srwv_list_groups_response_groups *row =
        &response->groups.items[response->groups.count++];
    row->group_id = group->name;
    row->protocol_type = group->protocol_type;
    row->state = group->state;
  }
  srwv_respond(call);
}

void srwv_handle_list_groups(struct srwv_call *call) {
  group_views_list(&call->request, list_on_rows);
}

/* ------------------------------------------------------------------ DescribeGroup */

/* Member metadata and assignments of other protocols are omitted, since their encoding differs. */
static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_describe_group_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  struct group_views groups = group_views_decode(request, result);
  if (groups.count == 0) {
    srwv_fail(call, SRWV_GROUP_NOT_FOUND, "group does not exist");
    return;
  }
  const struct group_view *group = groups.items;
  response->group_id = group->name;
  response->state = group->state;
  response->protocol_type = group->protocol_type;
  response->protocol_name = group->protocol;
  response->generation_id = (int32_t)group->generation;
  if (!SRWV_ARRAY_OR_FAIL(call, response->members, describe_group_response_members,
                          group->member_count))
    return;
  for (int32_t i = 0; i < group->member_count; i++) {
    struct srwv_describe_group_response_members *member = &response->members.items[i];
    member->member_id = group->members[i].id;
    member->group_instance_id = group->members[i].instance_id;
    member->client_id = group->members[i].client_id;
    if (!slice_equals_text(group->member_format, SRWV_MEMBER_FORMAT)) continue;
    member->metadata = group->members[i].metadata;
    member->assignment = group->members[i].assignment;
  }
  srwv_respond(call);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_describe_group_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  struct slice name = request->group_id;
  group_views_describe(base, (struct name_list){&name, 1}, describe_on_rows);
}

void srwv_handle_describe_group(struct srwv_call *call) {
  const struct srwv_describe_group_request *request = call->body;
  srwv_check_view(call, request->group_id, describe_on_checked);
}

/* ------------------------------------------------------------------ DeleteGroup */

static void delete_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_delete_group_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  group_views_delete(base, request->group_id, srwv_respond_result);
}

void srwv_handle_delete_group(struct srwv_call *call) {
  const struct srwv_delete_group_request *request = call->body;
  srwv_check_view(call, request->group_id, delete_on_checked);
}

/* ------------------------------------------------------------------ GetGroupLag */

/* Describe on a group does not cover the offsets of its topics. */
static void lag_hide_topics(const struct request *request, struct group_lag *group) {
  int32_t kept = 0;
  for (int32_t i = 0; i < group->topic_count; i++) {
    const struct topic_lag topic = group->topics[i];
    if (access_allows(request, ON_TOPIC, topic.name)) {
      group->topics[kept++] = topic;
    } else {
      group->partition_count -= topic.partition_count;
      group->lag -= topic.lag;
    }
  }
  group->topic_count = kept;
}

static void lag_encode_topic(struct srwv_call *call, const struct topic_lag *topic,
                             struct srwv_get_group_lag_response_topics *out) {
  out->topic = topic->name;
  out->total_lag = topic->lag;
  if (!SRWV_ARRAY(call, out->partitions, get_group_lag_response_topics_partitions,
                  topic->partition_count))
    return;
  for (int32_t i = 0; i < topic->partition_count; i++) {
    const struct partition_lag *partition = &topic->partitions[i];
    struct srwv_get_group_lag_response_topics_partitions *row = &out->partitions.items[i];
    row->partition = partition->partition;
    row->committed_offset = partition->committed_offset;
    row->high_watermark = partition->stable_offset;
    row->lag = partition->lag;
    row->log_start_offset = partition->log_start_offset;
  }
}

static void lag_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_get_group_lag_request *request = call->body;
  struct srwv_get_group_lag_response *response = call->response;
  response->group_id = request->group_id;
  if (srwv_query_failed(call, result)) return;
  struct group_lags groups = group_lags_decode(base, result);
  if (groups.count == 0) {
    srwv_fail(call, SRWV_GROUP_NOT_FOUND, "group does not exist");
    return;
  }
  struct group_lag *group = groups.items;
  lag_hide_topics(base, group);
  response->state = group->state;
  response->member_count = group->member_count;
  response->partition_count = group->partition_count;
  response->total_lag = group->lag;
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics, get_group_lag_response_topics,
                          group->topic_count))
    return;
  for (int32_t i = 0; i < group->topic_count; i++) {
    lag_encode_topic(call, &group->topics[i], &response->topics.items[i]);
  }
  srwv_respond(call);
}

static void lag_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_get_group_lag_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  struct slice name = request->group_id;
  group_lags_query(base, &(struct name_list){&name, 1}, lag_on_rows);
}

void srwv_handle_get_group_lag(struct srwv_call *call) {
  const struct srwv_get_group_lag_request *request = call->body;
  srwv_check_view(call, request->group_id, lag_on_checked);
}

/* ------------------------------------------------------------------ GetLagSummary */

static void summary_add(struct srwv_get_lag_summary_response *response,
                        const struct group_lag *group) {
  struct srwv_get_lag_summary_response_groups *row =
      &response->groups.items[response->groups.count++];
  row->group_id = group->name;
  row->state = group->state;
  row->member_count = group->member_count;
  row->partition_count = group->partition_count;
  row->total_lag = group->lag;
  response->group_count++;
  response->total_lag += group->lag;
  if (group->lag > HIGH_LAG) response->groups_with_high_lag++;
  if (group->lag > response->max_lag) {
    response->max_lag = group->lag;
    response->max_lag_group = group->name;
  }
}

static void summary_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_get_lag_summary_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  struct group_lags groups = group_lags_decode(request, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->groups, get_lag_summary_response_groups, groups.count))
    return;
  response->groups.count = 0;
  for (int32_t i = 0; i < groups.count; i++) {
    enum access_outcome outcome = access_check_group(request, groups.items[i].name);
    if (outcome == ACCESS_UNDECIDED) {
      srwv_fail(call, SRWV_COORDINATOR_NOT_AVAILABLE, "authorization is temporarily unavailable");
      return;
    }
    if (outcome != ACCESS_GRANTED) continue;
    lag_hide_topics(request, &groups.items[i]);
    summary_add(response, &groups.items[i]);
  }
  srwv_respond(call);
}

static void summary_on_loaded(struct request *request) {
  group_lags_query(request, NULL, summary_on_rows);
}

void srwv_handle_get_lag_summary(struct srwv_call *call) {
  access_load_groups(&call->request, NULL, summary_on_loaded);
}
