/* ListGroups, DescribeGroup, DeleteGroup, GetGroupLag and GetLagSummary (SRWV specification,
 * section 8). They cover the groups of all protocols. */
#include <string.h>

#include "coordinator/classic_group.h"
#include "db/array.h"
#include "db/control.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* Threshold for groups_with_high_lag, in records. */
#define HIGH_LAG 1000

static CONTROL_STATEMENT(
    list_group_offsets,
    .sql =
        "SELECT name, state, member_count, topic, partition, committed, "
        "earliest_offset, stable_offset FROM pgcursus_internal.list_group_offsets($1)",
    .types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum group_positions_column {
  POSITION_GROUP,
  POSITION_STATE,
  POSITION_MEMBERS,
  POSITION_TOPIC,
  POSITION_PARTITION,
  POSITION_COMMITTED,
  POSITION_EARLIEST,
  POSITION_STABLE,
};

static struct slice array_of_one(struct srwv_call *call, struct slice name) {
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  db_array_add_bytes(&names, name);
  return db_array_keep(&names, &call->arena);
}

void srwv_check_view(struct srwv_call *call, struct slice group, access_done *on_checked) {
  const struct access_claim claim = {
      .permissions = CONFIG_PERMISSION_GROUP, .group = group, .concerns_consumed = true};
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
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_list_groups_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  int rows = PQntuples(result->rows);
  SRWV_ARRAY(call, response->groups, list_groups_response_groups, rows);
  response->groups.count = 0;
  for (int i = 0; i < rows; i++) {
    struct slice name = db_get_bytes(result->rows, i, VIEW_NAME);
    if (!access_allows_use(request, ACL_GROUP, name, ACL_DESCRIBE)) continue;
    struct srwv_list_groups_response_groups *row =
        &response->groups.items[response->groups.count++];
    row->group_id = name;
    row->protocol_type = db_get_bytes(result->rows, i, VIEW_PROTOCOL_TYPE);
    row->state = slice_text(classic_group_state_name(db_get_bytes(result->rows, i, VIEW_STATE)));
  }
  srwv_respond(call);
}

void srwv_handle_list_groups(struct srwv_call *call) {
  request_query(&call->request, &classic_groups_describe, DB_VALUES(DB_NULL), list_on_rows);
}

/* ------------------------------------------------------------------ DescribeGroup */

/* Member metadata and assignments of other protocols are omitted, since their encoding differs. */
static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_describe_group_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *rows = result->rows;
  int count = PQntuples(rows);
  if (count == 0) {
    srwv_fail(call, SRWV_GROUP_NOT_FOUND, "group does not exist");
    return;
  }
  response->group_id = db_get_bytes(rows, 0, VIEW_NAME);
  response->state = slice_text(classic_group_state_name(db_get_bytes(rows, 0, VIEW_STATE)));
  response->protocol_type = db_get_bytes(rows, 0, VIEW_PROTOCOL_TYPE);
  response->protocol_name = db_get_bytes(rows, 0, VIEW_PROTOCOL);
  response->generation_id = (int32_t)db_get_int8(rows, 0, VIEW_GENERATION);
  if (PQgetisnull(rows, 0, VIEW_MEMBER_ID)) count = 0;
  SRWV_ARRAY(call, response->members, describe_group_response_members, count);
  for (int i = 0; i < count; i++) {
    struct srwv_describe_group_response_members *member = &response->members.items[i];
    member->member_id = db_get_bytes(rows, i, VIEW_MEMBER_ID);
    member->group_instance_id = db_get_bytes(rows, i, VIEW_INSTANCE_ID);
    member->client_id = db_get_bytes(rows, i, VIEW_CLIENT_ID);
    if (!slice_equals_text(db_get_bytes(rows, i, VIEW_FORMAT), SRWV_MEMBER_FORMAT)) continue;
    member->metadata = db_get_bytes(rows, i, VIEW_METADATA);
    member->assignment = db_get_bytes(rows, i, VIEW_ASSIGNMENT);
  }
  srwv_respond(call);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_describe_group_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  request_query(base, &classic_groups_describe,
                DB_VALUES(db_text(array_of_one(call, request->group_id))), describe_on_rows);
}

void srwv_handle_describe_group(struct srwv_call *call) {
  const struct srwv_describe_group_request *request = call->body;
  srwv_check_view(call, request->group_id, describe_on_checked);
}

/* ------------------------------------------------------------------ DeleteGroup */

static void delete_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status == CONTROL_OK) {
    srwv_respond(call);
  } else {
    srwv_fail_with(call, result);
  }
}

static void delete_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_delete_group_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  request_query(base, &classic_group_delete, DB_VALUES(db_text(request->group_id)), delete_on_done);
}

void srwv_handle_delete_group(struct srwv_call *call) {
  const struct srwv_delete_group_request *request = call->body;
  srwv_check_view(call, request->group_id, delete_on_checked);
}

/* ------------------------------------------------------------------ GetGroupLag */

static int64_t lag_of_row(const PGresult *rows, int row) {
  if (PQgetisnull(rows, row, POSITION_TOPIC)) return 0;
  int64_t lag =
      db_get_int8(rows, row, POSITION_STABLE) - db_get_int8(rows, row, POSITION_COMMITTED);
  return lag > 0 ? lag : 0;
}

/* Consumes the consecutive rows of one topic, and returns the index of the next row. */
static int lag_take_topic(struct srwv_call *call, const PGresult *rows, int first,
                          struct srwv_get_group_lag_response_topics *topic) {
  int end = first, count = PQntuples(rows);
  topic->topic = db_get_bytes(rows, first, POSITION_TOPIC);
  while (end < count && slice_equals(db_get_bytes(rows, end, POSITION_TOPIC), topic->topic)) end++;
  SRWV_ARRAY(call, topic->partitions, get_group_lag_response_topics_partitions, end - first);
  for (int i = first; i < end; i++) {
    struct srwv_get_group_lag_response_topics_partitions *partition =
        &topic->partitions.items[i - first];
    partition->partition = db_get_int4(rows, i, POSITION_PARTITION);
    partition->committed_offset = db_get_int8(rows, i, POSITION_COMMITTED);
    partition->high_watermark = db_get_int8(rows, i, POSITION_STABLE);
    partition->lag = lag_of_row(rows, i);
    partition->log_start_offset = db_get_int8(rows, i, POSITION_EARLIEST);
    topic->total_lag += partition->lag;
  }
  return end;
}

static void lag_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_get_group_lag_request *request = call->body;
  struct srwv_get_group_lag_response *response = call->response;
  response->group_id = request->group_id;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *rows = result->rows;
  int count = PQntuples(rows);
  if (count == 0) {
    srwv_fail(call, SRWV_GROUP_NOT_FOUND, "group does not exist");
    return;
  }
  response->state = slice_text(classic_group_state_name(db_get_bytes(rows, 0, POSITION_STATE)));
  response->member_count = db_get_int4(rows, 0, POSITION_MEMBERS);
  if (PQgetisnull(rows, 0, POSITION_TOPIC)) count = 0;
  response->partition_count = count;
  SRWV_ARRAY(call, response->topics, get_group_lag_response_topics, count);
  response->topics.count = 0;
  for (int row = 0; row < count;) {
    struct srwv_get_group_lag_response_topics *topic =
        &response->topics.items[response->topics.count++];
    row = lag_take_topic(call, rows, row, topic);
    response->total_lag += topic->total_lag;
  }
  srwv_respond(call);
}

static void lag_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_get_group_lag_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  request_query(base, &list_group_offsets,
                DB_VALUES(db_text(array_of_one(call, request->group_id))), lag_on_rows);
}

void srwv_handle_get_group_lag(struct srwv_call *call) {
  const struct srwv_get_group_lag_request *request = call->body;
  srwv_check_view(call, request->group_id, lag_on_checked);
}

/* ------------------------------------------------------------------ GetLagSummary */

static void summary_add(struct srwv_get_lag_summary_response *response,
                        const struct srwv_get_lag_summary_response_groups *group) {
  response->group_count++;
  response->total_lag += group->total_lag;
  if (group->total_lag > HIGH_LAG) response->groups_with_high_lag++;
  if (group->total_lag > response->max_lag) {
    response->max_lag = group->total_lag;
    response->max_lag_group = group->group_id;
  }
}

static void summary_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_get_lag_summary_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  const PGresult *rows = result->rows;
  int count = PQntuples(rows);
  SRWV_ARRAY(call, response->groups, get_lag_summary_response_groups, count);
  response->groups.count = 0;
  for (int row = 0; row < count;) {
    struct srwv_get_lag_summary_response_groups *group =
        &response->groups.items[response->groups.count++];
    group->group_id = db_get_bytes(rows, row, POSITION_GROUP);
    group->state = slice_text(classic_group_state_name(db_get_bytes(rows, row, POSITION_STATE)));
    group->member_count = db_get_int4(rows, row, POSITION_MEMBERS);
    for (; row < count && slice_equals(db_get_bytes(rows, row, POSITION_GROUP), group->group_id);
         row++) {
      group->total_lag += lag_of_row(rows, row);
      group->partition_count += !PQgetisnull(rows, row, POSITION_TOPIC);
    }
    if (access_allows_use(request, ACL_GROUP, group->group_id, ACL_DESCRIBE)) {
      summary_add(response, group);
    } else {
      memset(group, 0, sizeof *group);
      response->groups.count--;
    }
  }
  srwv_respond(call);
}

void srwv_handle_get_lag_summary(struct srwv_call *call) {
  request_query(&call->request, &list_group_offsets, DB_VALUES(DB_NULL), summary_on_rows);
}
