/* DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets
 * (docs/reference/srwv-protocol.md#share-groups). */
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "queue/share_offsets.h"

typedef struct srwv_describe_share_group_offsets_response offsets_response;
typedef struct srwv_describe_share_group_offsets_response_groups_topics offsets_topic;
typedef struct srwv_describe_share_group_offsets_response_groups_topics_partitions
    offsets_partition;

/* Initializes a response with one group, and returns its topics, or NULL at the memory ceiling. */
static offsets_topic *offsets_begin(struct srwv_call *call, struct slice group, int32_t topics) {
  offsets_response *response = call->response;
  SRWV_FIXED_ARRAY(call, response->groups, describe_share_group_offsets_response_groups, 1);
  response->groups.items->group_id = group;
  if (!SRWV_ARRAY(call, response->groups.items->topics,
                  describe_share_group_offsets_response_groups_topics, topics))
    return NULL;
  return response->groups.items->topics.items;
}

static enum srwv_error offsets_error(enum share_offset_status status) {
  static const enum srwv_error errors[] = {
      [SHARE_OFFSET_OK] = SRWV_NONE,
      [SHARE_OFFSET_UNKNOWN_TOPIC] = SRWV_TOPIC_NOT_FOUND,
      [SHARE_OFFSET_UNKNOWN_PARTITION] = SRWV_PARTITION_NOT_FOUND,
      [SHARE_OFFSET_OUT_OF_RANGE] = SRWV_INVALID_OFFSET,
      [SHARE_OFFSET_FAILED] = SRWV_UNKNOWN_ERROR};
  return errors[status];
}

/* ------------------------------------------------------------------ DescribeShareGroupOffsets */

static void describe_topic(struct srwv_call *call, struct share_topic_offsets topic,
                           offsets_topic *out) {
  out->topic = topic.name;
  if (!SRWV_ARRAY(call, out->partitions,
                  describe_share_group_offsets_response_groups_topics_partitions,
                  topic.partition_count))
    return;
  for (int32_t i = 0; i < topic.partition_count; i++) {
    const struct share_partition_offset *partition = &topic.partitions[i];
    offsets_partition *row = &out->partitions.items[i];
    row->partition = partition->partition;
    row->error_code = (int16_t)offsets_error(partition->status);
    row->start_offset = partition->start_offset;
    if (partition->status == SHARE_OFFSET_OK) row->leader_epoch = partition->leader_epoch;
  }
}

/* An empty topic list means all topics. */
static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  if (srwv_query_failed(call, result)) return;
  struct share_offsets offsets = share_offsets_decode(base, result);
  bool is_all = request->topics.count <= 0;
  offsets_topic *topics =
      offsets_begin(call, request->group_id, is_all ? offsets.topic_count : request->topics.count);
  if (!srwv_check_allocation(call, topics != NULL)) return;
  int32_t count = 0;
  for (int32_t i = 0; is_all && i < offsets.topic_count; i++) {
    if (!access_allows(base, ON_TOPIC, offsets.topics[i].name)) continue;
    describe_topic(call, offsets.topics[i], &topics[count++]);
  }
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct srwv_describe_share_group_offsets_request_topics *wanted =
        &request->topics.items[i];
    offsets_topic *out = &topics[count++];
    bool is_allowed = access_allows(base, ON_TOPIC, wanted->topic);
    struct share_offsets visible = offsets;
    if (!is_allowed) visible.topic_count = 0;
    describe_topic(call,
                   share_offsets_select(base, visible, wanted->topic, wanted->partitions.items,
                                        wanted->partitions.count),
                   out);
    for (int32_t p = 0; !is_allowed && p < out->partitions.count; p++) {
      out->partitions.items[p].error_code = SRWV_AUTHORIZATION_FAILED;
    }
  }
  ((offsets_response *)call->response)->groups.items->topics.count = count;
  srwv_respond(call);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  share_offsets_describe(base, request->group_id, describe_on_rows);
}

void srwv_handle_describe_share_group_offsets(struct srwv_call *call) {
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  srwv_check_view(call, request->group_id, describe_on_checked);
}

/* ------------------------------------------------------------------ AlterShareGroupOffsets */

static void alter_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  if (srwv_query_failed(call, result)) return;
  offsets_topic *topics = offsets_begin(call, request->group_id, request->topics.count);
  if (!srwv_check_allocation(call, topics != NULL)) return;
  for (int32_t i = 0, index = 0; i < request->topics.count; i++) {
    const struct srwv_alter_share_group_offsets_request_topics *requested =
        &request->topics.items[i];
    topics[i].topic = requested->topic;
    if (!SRWV_ARRAY_OR_FAIL(call, topics[i].partitions,
                            describe_share_group_offsets_response_groups_topics_partitions,
                            requested->partitions.count))
      return;
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      offsets_partition *partition = &topics[i].partitions.items[j];
      partition->partition = requested->partitions.items[j].partition;
      partition->start_offset = requested->partitions.items[j].start_offset;
      partition->error_code = (int16_t)offsets_error(share_offsets_altered(result, index++));
      if (call->topics.items[i].error) partition->error_code = (int16_t)call->topics.items[i].error;
    }
  }
  srwv_respond(call);
}

static void alter_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  struct share_offset_changes changes = {0};
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct srwv_alter_share_group_offsets_request_topics *requested =
        &request->topics.items[i];
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      share_offset_changes_set(
          &changes, call->topics.items[i].error ? slice_text("") : requested->topic,
          requested->partitions.items[j].partition, requested->partitions.items[j].start_offset);
    }
  }
  share_offsets_alter(base, request->group_id, &changes, alter_on_done);
}

/* The request may add topics to the group, so those are authorized too. */
static void alter_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  if (!srwv_begin_topics(call, request->topics.count)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].name = request->topics.items[i].topic;
  }
  call->topics.on_done = alter_on_topics;
  topic_set_find(&call->topics);
}

void srwv_handle_alter_share_group_offsets(struct srwv_call *call) {
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  srwv_check_view(call, request->group_id, alter_on_checked);
}

/* ------------------------------------------------------------------ DeleteShareGroupOffsets */

/* A topic that has been deleted may still be removed from the group. */
static bool delete_is_rejected(const struct topic_set_item *item) {
  return item->error != SRWV_NONE && item->error != SRWV_TOPIC_NOT_FOUND &&
         item->error != SRWV_INVALID_REQUEST;
}

static void delete_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  struct srwv_delete_share_group_offsets_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  if (!SRWV_ARRAY_OR_FAIL(call, response->results, delete_share_group_offsets_response_results,
                          request->topics.count))
    return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    response->results.items[i].topic = request->topics.items[i];
    response->results.items[i].error_code =
        (int16_t)(delete_is_rejected(&call->topics.items[i])
                      ? (enum srwv_error)call->topics.items[i].error
                      : offsets_error(share_offsets_altered(result, i)));
  }
  srwv_respond(call);
}

static void delete_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  struct share_offset_changes changes = {0};
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct slice name = request->topics.items[i];
    bool is_valid = srwv_topic_name_is_valid(name) && !delete_is_rejected(&call->topics.items[i]);
    share_offset_changes_remove(&changes, is_valid ? name : slice_text(""));
  }
  share_offsets_alter(base, request->group_id, &changes, delete_on_done);
}

static void delete_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  srwv_find_topics(call, request->topics.items, request->topics.count, delete_on_topics);
}

void srwv_handle_delete_share_group_offsets(struct srwv_call *call) {
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  srwv_check_view(call, request->group_id, delete_on_checked);
}
