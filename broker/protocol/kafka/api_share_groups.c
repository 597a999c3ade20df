/* ShareGroupHeartbeat and ShareGroupDescribe (KIP-932). Every member is assigned all partitions of
 * its topics, so there are no rebalances. */
#include "coordinator/share_group.h"
#include "db/array.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"

struct share_group_call {
  struct topic_set set;
  struct share_heartbeat heartbeat;
  const PGresult *rows; /* members, for ShareGroupDescribe */
};

static void share_group_free(struct kafka_call *call) {
  topic_set_release(&((struct share_group_call *)call->state)->set);
}

static struct share_group_call *share_group_begin(struct kafka_call *call) {
  struct share_group_call *own = arena_allocate_zeroed(&call->arena, sizeof *own);
  call->state = own;
  call->on_free = share_group_free;
  return own;
}

static int32_t share_list_partitions(struct kafka_call *call, const struct topic *topic,
                                     int32_t **partitions) {
  *partitions = arena_allocate(&call->arena, (size_t)topic->partition_count * sizeof **partitions);
  for (int32_t i = 0; i < topic->partition_count; i++) (*partitions)[i] = i;
  return topic->partition_count;
}

enum kafka_error kafka_check_share_member(const struct kafka_call *call, struct slice group,
                                          struct slice member) {
  if (!kafka_may_use_group(call, group, ACL_READ)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return group.length == 0 || member.length == 0 || !kafka_text_is_valid(group) ||
                 !kafka_text_is_valid(member)
             ? KAFKA_INVALID_REQUEST
             : KAFKA_NONE;
}

/* ------------------------------------------------------------------ ShareGroupHeartbeat */

static void heartbeat_respond(struct kafka_call *call, enum kafka_error error, const char *reason) {
  struct share_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  if (error) response->error_message = slice_text(reason);
  kafka_respond(call);
}

static enum kafka_error heartbeat_error(struct slice status) {
  static const struct {
    const char *status;
    enum kafka_error error;
  } errors[] = {{"unknown_group", KAFKA_GROUP_ID_NOT_FOUND},
                {"unknown_member", KAFKA_UNKNOWN_MEMBER_ID},
                {"wrong_epoch", KAFKA_FENCED_MEMBER_EPOCH},
                {"inconsistent", KAFKA_INCONSISTENT_GROUP_PROTOCOL}};
  for (unsigned i = 0; i < sizeof errors / sizeof *errors; i++) {
    if (slice_equals_text(status, errors[i].status)) return errors[i].error;
  }
  return status.length ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_NONE;
}

/* Responds with an error and returns false if the client may not read one of the topics. */
static bool heartbeat_may_read(struct kafka_call *call) {
  const struct topic_set *set = &((struct share_group_call *)call->state)->set;
  for (unsigned i = 0; i < set->count; i++) {
    if (set->items[i].error != KAFKA_TOPIC_AUTHORIZATION_FAILED) continue;
    heartbeat_respond(call, KAFKA_TOPIC_AUTHORIZATION_FAILED,
                      "permission denied to read a subscribed topic");
    return false;
  }
  return true;
}

/* Topics that do not exist yet are omitted from the assignment. */
static void heartbeat_on_topics(struct request *request) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct share_group_heartbeat_response *response = call->response;
  const struct topic_set *set = &((struct share_group_call *)call->state)->set;
  if (!heartbeat_may_read(call)) return;
  response->assignment =
      message_allocate(&call->arena, &share_group_heartbeat_response_assignment_layout, 1);
  KAFKA_ARRAY(call, response->assignment->topic_partitions,
              share_group_heartbeat_response_assignment_topic_partitions, set->count);
  response->assignment->topic_partitions.count = 0;
  for (unsigned i = 0; i < set->count; i++) {
    const struct topic_set_item *item = &set->items[i];
    if (item->error) continue;
    struct share_group_heartbeat_response_assignment_topic_partitions *row =
        &response->assignment->topic_partitions
             .items[response->assignment->topic_partitions.count++];
    row->topic_id = brokers_topic_id(request, item->topic->log_id);
    row->partitions.count = share_list_partitions(call, item->topic, &row->partitions.items);
  }
  heartbeat_respond(call, KAFKA_NONE, NULL);
}

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct share_group_call *own = call->state;
  struct share_group_heartbeat_response *response = call->response;
  if (result->status != CONTROL_OK) {
    heartbeat_respond(call, kafka_group_failure(result), result->code);
    return;
  }
  struct slice status = db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_STATUS);
  if (status.length > 0) {
    heartbeat_respond(call, heartbeat_error(status), arena_copy_text(&call->arena, status));
    return;
  }
  response->member_epoch = (int32_t)db_get_int8(result->rows, 0, SHARE_HEARTBEAT_EPOCH);
  response->heartbeat_interval_ms = SHARE_HEARTBEAT_INTERVAL_MS;
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_TOPICS));
  topic_set_release(&own->set); /* the request's topics, which may have duplicates */
  kafka_topics_begin(&own->set, call, USE_READ, (int32_t)count);
  own->set.on_done = heartbeat_on_topics;
  for (uint32_t i = 0; i < count; i++) own->set.items[i].name = db_array_next(&cursor);
  topic_set_find(&own->set);
}

static void leave_on_result(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct share_group_heartbeat_response *response = call->response;
  if (result->status != CONTROL_OK) {
    heartbeat_respond(call, kafka_group_failure(result), result->code);
    return;
  }
  struct slice status = db_get_bytes(result->rows, 0, SHARE_HEARTBEAT_STATUS);
  response->member_epoch = SHARE_LEAVE_EPOCH;
  heartbeat_respond(call, heartbeat_error(status), arena_copy_text(&call->arena, status));
}

/* A member can subscribe only to topics that it may read. */
static void heartbeat_on_named(struct request *request) {
  struct kafka_call *call = (struct kafka_call *)request;
  if (heartbeat_may_read(call)) {
    share_heartbeat(request, &((struct share_group_call *)call->state)->heartbeat,
                    heartbeat_on_result);
  }
}

static void heartbeat_for_topics(struct kafka_call *call) {
  const struct share_group_heartbeat_request *request = call->body;
  struct share_group_call *own = call->state;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  kafka_topics_begin(&own->set, call, USE_READ, request->subscribed_topic_names.count);
  own->set.on_done = heartbeat_on_named;
  for (int32_t i = 0; i < request->subscribed_topic_names.count; i++) {
    own->set.items[i].name = request->subscribed_topic_names.items[i];
    db_array_add_bytes(&names, own->set.items[i].name);
  }
  own->heartbeat.topics = db_array_keep(&names, &call->arena);
  topic_set_find(&own->set);
}

static enum kafka_error heartbeat_check(const struct kafka_call *call) {
  const struct share_group_heartbeat_request *request = call->body;
  int32_t count = request->subscribed_topic_names.count;
  enum kafka_error error = kafka_check_share_member(call, request->group_id, request->member_id);
  if (error) return error;
  if (!kafka_text_is_valid(request->rack_id) || !kafka_text_is_valid(call->client_id) ||
      request->member_epoch < SHARE_LEAVE_EPOCH || (request->member_epoch == 0 && count < 0) ||
      count > call->config->max_topics) {
    return KAFKA_INVALID_REQUEST;
  }
  for (int32_t i = 0; i < count; i++) {
    if (!topic_name_is_valid(request->subscribed_topic_names.items[i])) return KAFKA_INVALID_TOPIC;
  }
  return KAFKA_NONE;
}

void kafka_handle_share_group_heartbeat(struct kafka_call *call) {
  const struct share_group_heartbeat_request *request = call->body;
  struct share_group_heartbeat_response *response = call->response;
  struct share_group_call *own = share_group_begin(call);
  enum kafka_error error = heartbeat_check(call);
  response->member_id = request->member_id;
  own->heartbeat = (struct share_heartbeat){
      .group = request->group_id,
      .worker = request->member_id,
      .epoch = request->member_epoch,
      .rack_id = request->rack_id,
      .client_id = call->client_id.data ? call->client_id : slice_text("")};
  if (error) {
    heartbeat_respond(call, error,
                      error == KAFKA_GROUP_AUTHORIZATION_FAILED
                          ? "permission denied for the share group"
                          : "invalid group ID, member ID, member epoch or subscription");
  } else if (request->member_epoch == SHARE_LEAVE_EPOCH) {
    share_heartbeat(&call->request, &own->heartbeat, leave_on_result);
  } else if (request->subscribed_topic_names.count >= 0) {
    heartbeat_for_topics(call);
  } else {
    share_heartbeat(&call->request, &own->heartbeat, heartbeat_on_result);
  }
}

/* ------------------------------------------------------------------ ShareGroupDescribe */

/* `first` is the index of the member's first topic in the set. */
static void describe_member(struct kafka_call *call, const PGresult *rows, int row, uint32_t first,
                            struct share_group_describe_response_groups_members *member) {
  const struct topic_set *set = &((struct share_group_call *)call->state)->set;
  struct cursor topics;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, WORKER_TOPICS));
  member->member_id = db_get_bytes(rows, row, WORKER_ID);
  member->rack_id = db_get_bytes(rows, row, WORKER_RACK);
  member->member_epoch = (int32_t)db_get_int8(rows, row, WORKER_EPOCH);
  member->client_id = db_get_bytes(rows, row, WORKER_CLIENT_ID);
  member->client_host = db_get_bytes(rows, row, WORKER_CLIENT_HOST);
  member->subscribed_topic_names.items =
      arena_allocate_zeroed(&call->arena, count * sizeof *member->subscribed_topic_names.items);
  KAFKA_ARRAY(call, member->assignment.topic_partitions,
              share_group_describe_response_groups_members_assignment_topic_partitions, count);
  member->assignment.topic_partitions.count = 0;
  for (uint32_t i = 0; i < count; i++) {
    const struct topic_set_item *item = &set->items[first + i];
    if (item->error == KAFKA_TOPIC_AUTHORIZATION_FAILED) continue;
    member->subscribed_topic_names.items[member->subscribed_topic_names.count++] = item->name;
    if (item->error) continue;
    struct share_group_describe_response_groups_members_assignment_topic_partitions *held =
        &member->assignment.topic_partitions.items[member->assignment.topic_partitions.count++];
    held->topic_id = brokers_topic_id(&call->request, item->topic->log_id);
    held->topic_name = item->name;
    held->partitions.count = share_list_partitions(call, item->topic, &held->partitions.items);
  }
}

/* The set has the topics of all members, in row order. A group that is requested several times
 * lists its members only once, to bound the response size. */
static void describe_on_topics(struct request *request) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct share_group_describe_response *response = call->response;
  const PGresult *rows = ((struct share_group_call *)call->state)->rows;
  uint32_t *first = arena_allocate(&call->arena, ((size_t)PQntuples(rows) + 1) * sizeof *first);
  first[0] = 0;
  for (int i = 0; i < PQntuples(rows); i++) {
    struct cursor cursor;
    first[i + 1] = first[i] + db_array_open(&cursor, db_get_bytes(rows, i, WORKER_TOPICS));
  }
  bool *is_shown = arena_allocate_zeroed(&call->arena, (size_t)PQntuples(rows));
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct share_group_describe_response_groups *group = &response->groups.items[i];
    if (group->error_code) continue;
    struct db_rows own = db_find_rows(rows, WORKER_GROUP, group->group_id);
    if (own.first == own.end) {
      group->error_code = KAFKA_GROUP_ID_NOT_FOUND;
      group->error_message = slice_text(arena_format(
          &call->arena, "share group \"%.*s\" does not exist", SLICE_PRINT(group->group_id)));
      group->group_state = slice_text("Dead");
      continue;
    }
    bool is_empty = db_is_null(rows, own.first, WORKER_ID);
    group->group_state = slice_text(is_empty ? "Empty" : "Stable");
    group->assignor_name = slice_text("simple");
    group->group_epoch = group->assignment_epoch =
        (int32_t)db_get_int8(rows, own.first, WORKER_EPOCH);
    if (is_empty || is_shown[own.first]) continue;
    is_shown[own.first] = true;
    KAFKA_ARRAY(call, group->members, share_group_describe_response_groups_members,
                own.end - own.first);
    for (int row = own.first; row < own.end; row++) {
      describe_member(call, rows, row, first[row], &group->members.items[row - own.first]);
    }
  }
  kafka_respond(call);
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct share_group_describe_response *response = call->response;
  if (result->status != CONTROL_OK) {
    for (int32_t i = 0; i < response->groups.count; i++) {
      struct share_group_describe_response_groups *group = &response->groups.items[i];
      if (!group->error_code) group->error_code = (int16_t)kafka_group_failure(result);
    }
    kafka_respond(call);
    return;
  }
  struct cursor cursor;
  uint32_t count = 0, next = 0;
  for (int i = 0; i < PQntuples(result->rows); i++) {
    count += db_array_open(&cursor, db_get_bytes(result->rows, i, WORKER_TOPICS));
  }
  struct share_group_call *own = share_group_begin(call);
  kafka_topics_begin(&own->set, call, USE_SEE, (int32_t)count);
  own->set.on_done = describe_on_topics;
  own->rows = result->rows;
  for (int i = 0; i < PQntuples(result->rows); i++) {
    uint32_t left = db_array_open(&cursor, db_get_bytes(result->rows, i, WORKER_TOPICS));
    for (; left > 0; left--) own->set.items[next++].name = db_array_next(&cursor);
  }
  topic_set_find(&own->set);
}

void kafka_handle_share_group_describe(struct kafka_call *call) {
  const struct share_group_describe_request *request = call->body;
  struct share_group_describe_response *response = call->response;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  KAFKA_ARRAY(call, response->groups, share_group_describe_response_groups,
              request->group_ids.count);
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct share_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    if (request->include_authorized_operations) {
      group->authorized_operations = kafka_group_operations(call);
    }
    if (!kafka_may_use_group(call, group->group_id, ACL_DESCRIBE)) {
      group->error_code = KAFKA_GROUP_AUTHORIZATION_FAILED;
    } else if (group->group_id.length == 0 || !kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      db_array_add_bytes(&names, group->group_id);
    }
  }
  request_query(&call->request, &queue_workers,
                DB_VALUES(db_text(db_array_keep(&names, &call->arena))), describe_on_rows);
}
