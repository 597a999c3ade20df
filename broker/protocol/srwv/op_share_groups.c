/* ShareGroupHeartbeat, ShareGroupJoin, ShareGroupLeave and ShareGroupDescribe (SRWV specification,
 * section 15). Every member is assigned all partitions of its topics, so there are no
 * rebalances. */
#include "coordinator/share_group.h"
#include "db/array.h"
#include "db/control.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/brokers.h"

/* Assigns all partitions of `number` topics of call->topics from `first`, skipping errors. */
#define SHARE_ASSIGN(call, assignment, element, first, number)                                     \
  do {                                                                                             \
    SRWV_ARRAY(call, assignment, element, number);                                                 \
    (assignment).count = 0;                                                                        \
    for (uint32_t i_ = 0; i_ < (uint32_t)(number); i_++) {                                         \
      const struct topic_set_item *item_ = &(call)->topics.items[(first) + i_];                    \
      if (item_->error) continue;                                                                  \
      struct srwv_##element *row_ = &(assignment).items[(assignment).count++];                     \
      row_->topic_id = brokers_topic_id(&(call)->request, item_->topic->log_id);                   \
      row_->partitions.count = share_list_partitions(call, item_->topic, &row_->partitions.items); \
    }                                                                                              \
  } while (0)

static int32_t share_list_partitions(struct srwv_call *call, const struct topic *topic,
                                     int32_t **partitions) {
  *partitions = arena_allocate(&call->arena, (size_t)topic->partition_count * sizeof **partitions);
  for (int32_t i = 0; i < topic->partition_count; i++) (*partitions)[i] = i;
  return topic->partition_count;
}

/* ------------------------------------------------------------------ heartbeats */

static enum srwv_error heartbeat_error(struct slice status) {
  static const struct {
    const char *status;
    enum srwv_error error;
  } errors[] = {{"unknown_group", SRWV_GROUP_NOT_FOUND},
                {"unknown_member", SRWV_UNKNOWN_MEMBER_ID},
                {"wrong_epoch", SRWV_ILLEGAL_GENERATION},
                {"inconsistent", SRWV_INCONSISTENT_GROUP_PROTOCOL}};
  for (unsigned i = 0; i < sizeof errors / sizeof *errors; i++) {
    if (slice_equals_text(status, errors[i].status)) return errors[i].error;
  }
  return status.length ? SRWV_UNKNOWN_ERROR : SRWV_NONE;
}

static void heartbeat_respond(struct srwv_call *call, enum srwv_error error) {
  struct srwv_share_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  call->error = error;
  srwv_respond(call);
}

/* Unauthorized topics and topics that do not exist yet are omitted from the assignment. */
static void heartbeat_on_topics(struct request *request) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_share_group_heartbeat_response *response = call->response;
  SHARE_ASSIGN(call, response->assignment, share_group_heartbeat_response_assignment, 0,
               call->topics.count);
  heartbeat_respond(call, SRWV_NONE);
}

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_share_group_heartbeat_response *response = call->response;
  if (result->status != CONTROL_OK) {
    const char *text;
    heartbeat_respond(call, srwv_error_of(call, result, &text));
    return;
  }
  enum srwv_error error = heartbeat_error(db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_STATUS));
  if (error) {
    heartbeat_respond(call, error);
    return;
  }
  response->member_epoch = (int32_t)db_get_int8(result->rows, 0, SHARE_HEARTBEAT_EPOCH);
  response->heartbeat_interval_ms = SHARE_HEARTBEAT_INTERVAL_MS;
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_TOPICS));
  topic_set_release(&call->topics); /* the request's topics, which may have duplicates */
  srwv_begin_topics(call, USE_READ, (int32_t)count);
  for (uint32_t i = 0; i < count; i++) call->topics.items[i].name = db_array_next(&cursor);
  call->topics.on_done = heartbeat_on_topics;
  topic_set_find(&call->topics);
}

/* The subscribed topics are added to the group, so the client needs read access to them. */
static void heartbeat_query(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_group_heartbeat_request *request = call->body;
  struct srwv_share_group_heartbeat_response *response = call->response;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  for (int32_t i = 0; i < request->topics.count; i++) {
    if (call->topics.items[i].error == SRWV_AUTHORIZATION_FAILED) {
      db_array_release(&names);
      heartbeat_respond(call, SRWV_AUTHORIZATION_FAILED);
      return;
    }
    db_array_add_bytes(&names, request->topics.items[i]);
  }
  struct slice topics = db_array_keep(&names, &call->arena);
  response->member_id = request->member_id;
  if (request->member_epoch == 0 && request->member_id.length == 0) {
    response->member_id = classic_new_member_id(&call->request, slice_text("worker"));
  }
  share_heartbeat(
      &call->request,
      &(struct share_heartbeat){.group = request->group_id,
                                .worker = response->member_id,
                                .epoch = request->member_epoch,
                                .topics = request->topics.count >= 0 ? topics : slice_of(NULL, 0),
                                .rack_id = request->rack_id,
                                .client_id = slice_text("")},
      heartbeat_on_result);
}

void srwv_handle_share_group_heartbeat(struct srwv_call *call) {
  const struct srwv_share_group_heartbeat_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  bool is_valid =
      classic_name_is_valid(request->rack_id) && request->topics.count <= call->config->max_topics;
  for (int32_t i = 0; i < request->topics.count && is_valid; i++) {
    is_valid = srwv_topic_name_is_valid(request->topics.items[i]);
  }
  if (!is_valid) {
    heartbeat_respond(call, SRWV_INVALID_REQUEST);
    return;
  }
  srwv_begin_topics(call, USE_READ, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].name = request->topics.items[i];
  }
  call->topics.on_done = heartbeat_query;
  topic_set_find(&call->topics);
}

void srwv_handle_share_group_join(struct srwv_call *call) {
  ((struct srwv_share_group_heartbeat_request *)call->body)->member_epoch = 0;
  srwv_handle_share_group_heartbeat(call);
}

static void leave_on_result(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_share_group_leave_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  response->error_code =
      (uint16_t)heartbeat_error(db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_STATUS));
  srwv_respond(call);
}

void srwv_handle_share_group_leave(struct srwv_call *call) {
  const struct srwv_share_group_leave_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  share_heartbeat(
      &call->request,
      &(struct share_heartbeat){
          .group = request->group_id, .worker = request->member_id, .epoch = SHARE_LEAVE_EPOCH},
      leave_on_result);
}

/* ------------------------------------------------------------------ ShareGroupDescribe */

static bool describe_may_see(struct srwv_call *call, struct slice group) {
  return group.length > 0 && classic_name_is_valid(group) &&
         access_allows_use(&call->request, ACL_GROUP, group, ACL_DESCRIBE);
}

/* call->topics has the topics of all members, in row order. A group that is requested several times
 * lists its members only once, to bound the response size. */
static void describe_on_topics(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_group_describe_request *request = call->body;
  struct srwv_share_group_describe_response *response = call->response;
  const PGresult *rows = call->state;
  uint32_t *first = arena_allocate(&call->arena, ((size_t)PQntuples(rows) + 1) * sizeof *first);
  first[0] = 0;
  for (int i = 0; i < PQntuples(rows); i++) {
    struct cursor cursor;
    first[i + 1] = first[i] + db_array_open(&cursor, db_get_bytes(rows, i, WORKER_TOPICS));
  }
  bool *is_shown = arena_allocate_zeroed(&call->arena, (size_t)PQntuples(rows));
  SRWV_ARRAY(call, response->groups, share_group_describe_response_groups,
             request->group_ids.count);
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct srwv_share_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->state = group->assignor = slice_text("");
    if (!describe_may_see(call, group->group_id)) continue;
    struct db_rows own = db_find_rows(rows, WORKER_GROUP, group->group_id);
    if (own.first == own.end) continue;
    bool is_empty = db_is_null(rows, own.first, WORKER_ID);
    group->state = slice_text(is_empty ? "Empty" : "Stable");
    group->assignor = slice_text("uniform");
    if (is_empty || is_shown[own.first]) continue;
    is_shown[own.first] = true;
    SRWV_ARRAY(call, group->members, share_group_describe_response_groups_members,
               own.end - own.first);
    for (int row = own.first; row < own.end; row++) {
      struct srwv_share_group_describe_response_groups_members *member =
          &group->members.items[row - own.first];
      uint32_t count = first[row + 1] - first[row];
      member->member_id = db_get_bytes(rows, row, WORKER_ID);
      member->rack_id = db_get_bytes(rows, row, WORKER_RACK);
      member->client_id = db_get_bytes(rows, row, WORKER_CLIENT_ID);
      member->client_host = db_get_bytes(rows, row, WORKER_CLIENT_HOST);
      member->topics.items =
          arena_allocate_zeroed(&call->arena, count * sizeof *member->topics.items);
      for (uint32_t t = 0; t < count; t++) {
        const struct topic_set_item *item = &call->topics.items[first[row] + t];
        if (item->error == SRWV_AUTHORIZATION_FAILED) continue;
        member->topics.items[member->topics.count++] = item->name;
      }
      SHARE_ASSIGN(call, member->assignment,
                   share_group_describe_response_groups_members_assignment, first[row], count);
    }
  }
  srwv_respond(call);
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  struct cursor cursor;
  uint32_t count = 0, next = 0;
  for (int i = 0; i < PQntuples(result->rows); i++) {
    count += db_array_open(&cursor, db_get_bytes(result->rows, i, WORKER_TOPICS));
  }
  srwv_begin_topics(call, USE_SEE, (int32_t)count);
  for (int i = 0; i < PQntuples(result->rows); i++) {
    uint32_t own = db_array_open(&cursor, db_get_bytes(result->rows, i, WORKER_TOPICS));
    for (; own > 0; own--) call->topics.items[next++].name = db_array_next(&cursor);
  }
  call->state = result->rows;
  call->topics.on_done = describe_on_topics;
  topic_set_find(&call->topics);
}

void srwv_handle_share_group_describe(struct srwv_call *call) {
  const struct srwv_share_group_describe_request *request = call->body;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    if (describe_may_see(call, request->group_ids.items[i])) {
      db_array_add_bytes(&names, request->group_ids.items[i]);
    }
  }
  request_query(&call->request, &queue_workers,
                DB_VALUES(db_text(db_array_keep(&names, &call->arena))), describe_on_rows);
}
