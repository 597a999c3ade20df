/* DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932). */
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/topics.h"
#include "queue/share_offsets.h"
#include "server/brokers.h"

static enum kafka_error offsets_error(enum share_offset_status status) {
  static const enum kafka_error errors[] = {
      [SHARE_OFFSET_OK] = KAFKA_NONE,
      [SHARE_OFFSET_UNKNOWN_TOPIC] = KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
      [SHARE_OFFSET_UNKNOWN_PARTITION] = KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
      [SHARE_OFFSET_OUT_OF_RANGE] = KAFKA_OFFSET_OUT_OF_RANGE,
      [SHARE_OFFSET_FAILED] = KAFKA_UNKNOWN_SERVER_ERROR};
  return errors[status];
}

static enum kafka_error offsets_check_group(const struct kafka_call *call, struct slice group) {
  if (!access_allows(&call->request, ON_GROUP, group)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return group.length > 0 && kafka_text_is_valid(group) ? KAFKA_NONE : KAFKA_INVALID_GROUP_ID;
}

/* ------------------------------------------------------------------ DescribeShareGroupOffsets */

typedef struct describe_share_group_offsets_response_groups offsets_group;
typedef struct describe_share_group_offsets_response_groups_topics offsets_topic;
typedef struct describe_share_group_offsets_response_groups_topics_partitions offsets_partition;

struct describe_call {
  struct changes groups; /* first */
  struct topic_set set;  /* the topics that the request names for the current group */
};

static void describe_free(struct kafka_call *call) {
  topic_set_release(&((struct describe_call *)call->request.state)->set);
}

/* As in Kafka, a topic or partition that the group does not know just has no start offset. */
static void describe_topic(struct kafka_call *call, struct share_topic_offsets topic,
                           offsets_topic *out) {
  out->topic_name = topic.name;
  if (topic.is_known) out->topic_id = brokers_topic_id(&call->request, topic.salted_log_id);
  if (!KAFKA_ARRAY(call, out->partitions,
                   describe_share_group_offsets_response_groups_topics_partitions,
                   topic.partition_count))
    return;
  for (int32_t i = 0; i < topic.partition_count; i++) {
    const struct share_partition_offset *partition = &topic.partitions[i];
    offsets_partition *row = &out->partitions.items[i];
    row->partition_index = partition->partition;
    if (partition->status == SHARE_OFFSET_FAILED) row->error_code = KAFKA_UNKNOWN_SERVER_ERROR;
    row->start_offset = partition->start_offset;
    if (partition->start_offset == SHARE_NO_START) continue;
    row->leader_epoch = partition->leader_epoch;
    row->lag = partition->lag;
  }
}

/* A null topic list means all topics. */
static void describe_group(struct kafka_call *call, struct share_offsets offsets,
                           const struct describe_share_group_offsets_request_groups *request,
                           offsets_group *group) {
  bool is_all = request->topics.count < 0;
  if (!KAFKA_ARRAY(call, group->topics, describe_share_group_offsets_response_groups_topics,
                   is_all ? offsets.topic_count : request->topics.count))
    return;
  group->topics.count = 0;
  for (int32_t i = 0; is_all && i < offsets.topic_count; i++) {
    if (!access_allows(&call->request, ON_TOPIC, offsets.topics[i].name)) continue;
    describe_topic(call, offsets.topics[i], &group->topics.items[group->topics.count++]);
  }
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct describe_share_group_offsets_request_groups_topics *wanted =
        &request->topics.items[i];
    offsets_topic *out = &group->topics.items[group->topics.count++];
    bool is_allowed = access_allows(&call->request, ON_TOPIC, wanted->topic_name);
    struct share_offsets visible = offsets;
    if (!is_allowed) visible.topic_count = 0;
    describe_topic(call,
                   share_offsets_select(&call->request, visible, wanted->topic_name,
                                        wanted->partitions.items, wanted->partitions.count),
                   out);
    const struct topic *topic = ((struct describe_call *)call->request.state)->set.items[i].topic;
    if (is_allowed && topic) out->topic_id = brokers_topic_id(&call->request, topic->salted_log_id);
    for (int32_t p = 0; !is_allowed && p < out->partitions.count; p++) {
      out->partitions.items[p].error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_share_group_offsets_request *request = call->body;
  struct describe_share_group_offsets_response *response = call->response;
  struct changes *groups = call->request.state;
  const struct describe_share_group_offsets_request_groups *requested =
      &request->groups.items[groups->next];
  offsets_group *group = &response->groups.items[groups->next++];
  enum kafka_error error = kafka_group_admin_error(result);
  if (error == KAFKA_NONE) {
    describe_group(call, share_offsets_decode(base, result), requested, group);
  } else if (error == KAFKA_GROUP_ID_NOT_FOUND) {
    describe_group(call, (struct share_offsets){0}, requested, group);
  } else {
    group->error_code = (int16_t)error;
  }
  changes_continue(base);
}

static void describe_on_topics(struct request *base) {
  const struct describe_share_group_offsets_request *request = kafka_call_of(base)->body;
  const struct changes *groups = base->state;
  share_offsets_describe(base, request->groups.items[groups->next].group_id, describe_on_rows);
}

static void describe_find_topics(struct kafka_call *call) {
  const struct describe_share_group_offsets_request *request = call->body;
  struct describe_call *describe = call->request.state;
  const struct describe_share_group_offsets_request_groups *group =
      &request->groups.items[describe->groups.next];
  topic_set_release(&describe->set);
  if (!kafka_topics_begin(&describe->set, call, group->topics.count)) return;
  describe->set.on_done = describe_on_topics;
  for (int32_t i = 0; i < group->topics.count; i++) {
    describe->set.items[i].name = group->topics.items[i].topic_name;
  }
  topic_set_find(&describe->set);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct describe_share_group_offsets_response *response = call->response;
  struct changes *groups = call->request.state;
  offsets_group *group = &response->groups.items[groups->next];
  if (result->outcome == ACCESS_GRANTED) {
    describe_find_topics(call);
    return;
  }
  groups->next++;
  group->error_code = result->outcome == ACCESS_UNDECIDED ? KAFKA_COORDINATOR_NOT_AVAILABLE
                                                          : KAFKA_GROUP_AUTHORIZATION_FAILED;
  changes_continue(base);
}

static bool describe_begin(struct kafka_call *call, int32_t index) {
  struct describe_share_group_offsets_response *response = call->response;
  offsets_group *group = &response->groups.items[index];
  if (group->error_code) return false;
  group->error_code = (int16_t)offsets_check_group(call, group->group_id);
  if (group->error_code) return false;
  const struct access_claim claim = {.group = group->group_id};
  access_check(&call->request, &claim, describe_on_checked);
  return true;
}

/* Rejects duplicate groups to bound the response size: each may have thousands of partitions. */
static void describe_reject_repeated(struct kafka_call *call) {
  struct describe_share_group_offsets_response *response = call->response;
  offsets_group *groups = response->groups.items;
  size_t count = (size_t)response->groups.count;
  const enum repeat *repeats =
      kafka_find_repeats(&call->request.arena, groups, count, sizeof *groups, slice_compare_items);
  if (repeats == NULL) return;
  for (size_t i = 0; i < count; i++) {
    if (repeats[i] == REPEAT_LATER) groups[i].error_code = KAFKA_INVALID_REQUEST;
  }
}

void kafka_handle_describe_share_group_offsets(struct kafka_call *call) {
  const struct describe_share_group_offsets_request *request = call->body;
  struct describe_share_group_offsets_response *response = call->response;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, describe_share_group_offsets_response_groups,
                           request->groups.count))
    return;
  for (int32_t i = 0; i < request->groups.count; i++) {
    response->groups.items[i].group_id = request->groups.items[i].group_id;
  }
  describe_reject_repeated(call);
  changes_create(call, sizeof(struct describe_call), request->groups.count, describe_begin);
  call->on_free = describe_free;
  changes_continue(&call->request);
}

/* ------------------------------------------------------------------ AlterShareGroupOffsets */

/* Returns NULL if it has ended the call. */
static struct topic_set *offsets_begin_topics(struct kafka_call *call, int32_t count,
                                              void (*on_done)(struct request *request)) {
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  if (!kafka_topics_begin(set, call, count)) return NULL;
  set->on_done = on_done;
  set->error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  return set;
}

static void alter_on_done(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct alter_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)kafka_group_admin_error(result);
  if (response->error_code) {
    response->responses.count = 0;
    kafka_respond(call);
    return;
  }
  for (int32_t t = 0, index = 0; t < response->responses.count; t++) {
    struct alter_share_group_offsets_response_responses *topic = &response->responses.items[t];
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      if (topic->partitions.items[p].error_code) continue; /* not submitted */
      topic->partitions.items[p].error_code =
          (int16_t)offsets_error(share_offsets_altered(result, index++));
    }
  }
  kafka_respond(call);
}

static void alter_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct alter_share_group_offsets_request *request = call->body;
  struct alter_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->request.state;
  struct share_offset_changes changes = {.creates_group = true};
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct alter_share_group_offsets_request_topics *requested = &request->topics.items[t];
    struct alter_share_group_offsets_response_responses *topic = &response->responses.items[t];
    const struct topic_set_item *item = &set->items[t];
    topic->topic_name = requested->topic_name;
    if (!item->error) topic->topic_id = brokers_topic_id(base, item->topic->salted_log_id);
    if (!KAFKA_ARRAY(call, topic->partitions,
                     alter_share_group_offsets_response_responses_partitions,
                     requested->partitions.count))
      break;
    for (int32_t p = 0; p < requested->partitions.count; p++) {
      topic->partitions.items[p].partition_index = requested->partitions.items[p].partition_index;
      topic->partitions.items[p].error_code = (int16_t)item->error;
      if (item->error) continue;
      share_offset_changes_set(&changes, requested->topic_name,
                               requested->partitions.items[p].partition_index,
                               requested->partitions.items[p].start_offset);
    }
  }
  share_offsets_alter(base, request->group_id, &changes, alter_on_done);
}

void kafka_handle_alter_share_group_offsets(struct kafka_call *call) {
  const struct alter_share_group_offsets_request *request = call->body;
  struct alter_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)offsets_check_group(call, request->group_id);
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, alter_share_group_offsets_response_responses,
                           request->topics.count))
    return;
  struct topic_set *set = offsets_begin_topics(call, request->topics.count, alter_on_topics);
  if (set == NULL) return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    set->items[t].name = request->topics.items[t].topic_name;
  }
  topic_set_find(set);
}

/* ------------------------------------------------------------------ DeleteShareGroupOffsets */

static void delete_on_done(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct delete_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->request.state;
  response->error_code = (int16_t)kafka_group_admin_error(result);
  if (response->error_code) {
    response->responses.count = 0;
    kafka_respond(call);
    return;
  }
  for (int32_t t = 0, index = 0; t < response->responses.count; t++) {
    if (set->items[t].error) continue; /* not submitted */
    response->responses.items[t].error_code =
        (int16_t)offsets_error(share_offsets_altered(result, index++));
  }
  kafka_respond(call);
}

static void delete_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct delete_share_group_offsets_request *request = call->body;
  struct delete_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->request.state;
  struct share_offset_changes changes = {0};
  for (int32_t t = 0; t < request->topics.count; t++) {
    struct delete_share_group_offsets_response_responses *topic = &response->responses.items[t];
    const struct topic_set_item *item = &set->items[t];
    topic->topic_name = item->name;
    topic->error_code = (int16_t)item->error;
    if (item->error) continue;
    topic->topic_id = brokers_topic_id(base, item->topic->salted_log_id);
    share_offset_changes_remove(&changes, item->name);
  }
  share_offsets_alter(base, request->group_id, &changes, delete_on_done);
}

void kafka_handle_delete_share_group_offsets(struct kafka_call *call) {
  const struct delete_share_group_offsets_request *request = call->body;
  struct delete_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)offsets_check_group(call, request->group_id);
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, delete_share_group_offsets_response_responses,
                           request->topics.count))
    return;
  struct topic_set *set = offsets_begin_topics(call, request->topics.count, delete_on_topics);
  if (set == NULL) return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    set->items[t].name = request->topics.items[t].topic_name;
  }
  topic_set_find(set);
}
