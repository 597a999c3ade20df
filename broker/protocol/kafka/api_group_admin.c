/* DeleteGroups (KIP-229) and OffsetDelete (KIP-496). */
#include "admin/group_views.h"
#include "db/error_code.h"
#include "group/committed_offsets.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/topics.h"

static enum kafka_error admin_check_group(const struct kafka_call *call, struct slice group) {
  if (!access_allows(&call->request, ON_GROUP, group)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return kafka_text_is_valid(group) ? KAFKA_NONE : KAFKA_INVALID_GROUP_ID;
}

enum kafka_error kafka_group_admin_error(const struct control_result *result) {
  if (result->status == CONTROL_OK) return KAFKA_NONE;
  if (result->status != CONTROL_REJECTED) return kafka_group_failure(result);
  switch (db_error_code_of(slice_text(result->code))) {
    case DB_ERROR_GROUP_NOT_FOUND:
      return KAFKA_GROUP_ID_NOT_FOUND;
    case DB_ERROR_GROUP_IN_USE:
      return KAFKA_NON_EMPTY_GROUP;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

/* ------------------------------------------------------------------ DeleteGroups */

static void remove_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct delete_groups_response *response = call->response;
  struct changes *changes = call->request.state;
  struct delete_groups_response_results *row = &response->results.items[changes->next++];
  row->error_code = (int16_t)kafka_group_admin_error(result);
  if (row->error_code == KAFKA_NON_EMPTY_GROUP) { /* Kafka's tools show only the members */
    struct db_error error = db_error_parse(result->code, result->detail, &request->arena);
    row->error_message = db_error_message(&error, &request->arena);
  }
  changes_continue(&call->request);
}

static void remove_on_checked(struct request *request, const struct access_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct delete_groups_response *response = call->response;
  struct changes *changes = call->request.state;
  struct delete_groups_response_results *row = &response->results.items[changes->next];
  if (result->outcome == ACCESS_GRANTED) {
    group_views_delete(request, row->group_id, remove_on_done);
    return;
  }
  changes->next++;
  row->error_code = result->outcome == ACCESS_UNDECIDED ? KAFKA_COORDINATOR_NOT_AVAILABLE
                                                        : KAFKA_GROUP_AUTHORIZATION_FAILED;
  changes_continue(request);
}

static bool remove_begin(struct kafka_call *call, int32_t index) {
  struct delete_groups_response *response = call->response;
  struct delete_groups_response_results *row = &response->results.items[index];
  struct slice group = row->group_id;
  row->error_code = (int16_t)admin_check_group(call, group);
  if (row->error_code) return false;
  const struct access_claim claim = {.group = group};
  access_check(&call->request, &claim, remove_on_checked);
  return true;
}

void kafka_handle_delete_groups(struct kafka_call *call) {
  const struct delete_groups_request *request = call->body;
  struct delete_groups_response *response = call->response;
  const struct slice *names = request->groups_names.items;
  size_t count = (size_t)request->groups_names.count;
  const enum repeat *repeats =
      kafka_find_repeats(&call->request.arena, names, count, sizeof *names, slice_compare_items);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, delete_groups_response_results, count)) return;
  response->results.count = 0;
  for (size_t i = 0; i < count; i++) {
    if (repeats[i] != REPEAT_LATER)
      response->results.items[response->results.count++].group_id = names[i];
  }
  changes_create(call, sizeof(struct changes), response->results.count, remove_begin);
  changes_continue(&call->request);
}

/* ------------------------------------------------------------------ OffsetDelete */

static void offset_delete_reject(struct kafka_call *call, enum kafka_error error) {
  struct offset_delete_response *response = call->response;
  response->error_code = (int16_t)error;
  response->topics.count = 0;
  kafka_respond(call);
}

static void offset_delete_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status != CONTROL_OK) {
    offset_delete_reject(call, kafka_group_admin_error(result));
  } else if (!committed_offsets_were_deleted(result)) {
    offset_delete_reject(call, KAFKA_COORDINATOR_NOT_AVAILABLE);
  } else {
    kafka_respond(call);
  }
}

/* Marks the topics that a member subscribes to. Their offsets cannot be deleted. */
static void offset_delete_mark_subscribed(struct topic_set *set, struct name_list subscription) {
  for (unsigned i = 0; i < set->count; i++) {
    struct topic_set_item *item = &set->items[i];
    for (size_t t = 0; item->error == 0 && t < subscription.count; t++) {
      if (slice_equals(subscription.items[t], item->name)) {
        item->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
      }
    }
  }
}

/* Subscriptions are known for server-side assignment, and for classic members with the "consumer"
 * protocol type. */
static enum kafka_error offset_delete_check_members(struct kafka_call *call,
                                                    struct group_views groups) {
  if (groups.count == 0) return KAFKA_GROUP_ID_NOT_FOUND;
  const struct group_view *group = groups.items;
  bool has_subscriptions = group->group_type.data
                               ? !slice_equals_text(group->group_type, "share")
                               : slice_equals_text(group->member_format, "classic") &&
                                     slice_equals_text(group->protocol_type, "consumer");
  if (group->member_count > 0 && !has_subscriptions) return KAFKA_NON_EMPTY_GROUP;
  for (int32_t i = 0; i < group->member_count; i++) {
    offset_delete_mark_subscribed(call->request.state, group->members[i].subscription);
  }
  return KAFKA_NONE;
}

static void offset_delete_on_members(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct offset_delete_request *request = call->body;
  struct offset_delete_response *response = call->response;
  const struct topic_set *set = call->request.state;
  enum kafka_error error = result->status == CONTROL_OK
                               ? offset_delete_check_members(call, group_views_decode(base, result))
                               : kafka_group_failure(result);
  if (error) {
    offset_delete_reject(call, error);
    return;
  }
  struct partition_list list = {0};
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct topic_set_item *topic = &set->items[t];
    for (int32_t p = 0; p < request->topics.items[t].partitions.count; p++) {
      int32_t partition = request->topics.items[t].partitions.items[p].partition_index;
      enum kafka_error fault = kafka_partition_error(topic, partition);
      response->topics.items[t].partitions.items[p].error_code = (int16_t)fault;
      if (!fault) partition_list_add(&list, topic->topic->log_id, partition);
    }
  }
  if (partition_list_is_empty(&list)) {
    kafka_respond(call);
  } else {
    committed_offsets_delete(base, request->group_id, &list, offset_delete_on_done);
  }
}

static void offset_delete_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct offset_delete_request *request = call->body;
  struct slice name = request->group_id;
  group_views_describe(base, (struct name_list){&name, 1}, offset_delete_on_members);
}

void kafka_handle_offset_delete(struct kafka_call *call) {
  const struct offset_delete_request *request = call->body;
  struct offset_delete_response *response = call->response;
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  enum kafka_error error = admin_check_group(call, request->group_id);
  if (error == KAFKA_NONE && request->group_id.length == 0) error = KAFKA_INVALID_GROUP_ID;
  if (error) {
    offset_delete_reject(call, error);
    return;
  }
  if (!kafka_topics_begin(set, call, request->topics.count)) return;
  set->on_done = offset_delete_on_topics;
  set->error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, offset_delete_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct offset_delete_request_topics *topic = &request->topics.items[t];
    response->topics.items[t].name = set->items[t].name = topic->name;
    if (!KAFKA_ARRAY_OR_FAIL(call, response->topics.items[t].partitions,
                             offset_delete_response_topics_partitions, topic->partitions.count))
      return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      response->topics.items[t].partitions.items[p].partition_index =
          topic->partitions.items[p].partition_index;
    }
  }
  topic_set_find(set);
}
