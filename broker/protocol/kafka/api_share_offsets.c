/* DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932). */
#include <stdlib.h>

#include "coordinator/share_group.h"
#include "db/array.h"
#include "db/error_code.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"

/* Start offset of a partition from which no record has been acquired yet. */
#define NO_START (-1)

static enum kafka_error offsets_error(struct slice code) {
  switch (db_error_code_of(code)) {
    case DB_ERROR_GROUP_NOT_FOUND:
      return KAFKA_GROUP_ID_NOT_FOUND;
    case DB_ERROR_GROUP_IN_USE:
      return KAFKA_NON_EMPTY_GROUP;
    case DB_ERROR_TOPIC_NOT_FOUND:
    case DB_ERROR_PARTITION_NOT_FOUND:
      return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case DB_ERROR_OFFSET_OUT_OF_RANGE:
      return KAFKA_OFFSET_OUT_OF_RANGE;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

static enum kafka_error offsets_failure(const struct control_result *result) {
  if (result->status == CONTROL_OK) return KAFKA_NONE;
  return result->status == CONTROL_REJECTED ? offsets_error(slice_text(result->code))
                                            : kafka_group_failure(result);
}

static enum kafka_error offsets_check_group(const struct kafka_call *call, struct slice group,
                                            enum acl_operation operation) {
  if (!kafka_may_use_group(call, group, operation)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return group.length > 0 && kafka_text_is_valid(group) ? KAFKA_NONE : KAFKA_INVALID_GROUP_ID;
}

/* ------------------------------------------------------------------ DescribeShareGroupOffsets */

typedef struct describe_share_group_offsets_response_groups offsets_group;
typedef struct describe_share_group_offsets_response_groups_topics offsets_topic;
typedef struct describe_share_group_offsets_response_groups_topics_partitions offsets_partition;

static void describe_fill(offsets_partition *partition, const PGresult *rows, int row) {
  partition->start_offset = NO_START;
  if (db_is_null(rows, row, QUEUE_START)) return;
  partition->start_offset = db_get_int8(rows, row, QUEUE_START);
  partition->leader_epoch = (int32_t)db_get_int8(rows, row, QUEUE_LEADER_EPOCH);
  partition->lag = db_get_int8(rows, row, QUEUE_LAG);
}

/* Describes the requested partitions, in request order. */
static void describe_requested(struct kafka_call *call, const PGresult *rows,
                               const struct describe_share_group_offsets_request_groups *request,
                               offsets_group *group) {
  KAFKA_ARRAY(call, group->topics, describe_share_group_offsets_response_groups_topics,
              request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct describe_share_group_offsets_request_groups_topics *requested =
        &request->topics.items[i];
    offsets_topic *topic = &group->topics.items[i];
    struct db_rows own = db_find_rows(rows, QUEUE_TOPIC, requested->topic_name);
    topic->topic_name = requested->topic_name;
    if (own.first < own.end) {
      topic->topic_id = brokers_topic_id(&call->request, db_get_int8(rows, own.first, QUEUE_LOG));
    }
    KAFKA_ARRAY(call, topic->partitions,
                describe_share_group_offsets_response_groups_topics_partitions,
                requested->partitions.count);
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      offsets_partition *partition = &topic->partitions.items[j];
      int32_t number = requested->partitions.items[j];
      partition->partition_index = number;
      if (number >= 0 && number < own.end - own.first) {
        describe_fill(partition, rows, own.first + number);
      } else {
        partition->start_offset = NO_START;
        partition->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
      }
    }
  }
}

/* Rows are sorted by topic and partition, so partition 0 starts a new topic. */
static void describe_all(struct kafka_call *call, const PGresult *rows, offsets_group *group) {
  int count = 0, end = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    count += db_get_int4(rows, row, QUEUE_PARTITION) == 0;
  }
  KAFKA_ARRAY(call, group->topics, describe_share_group_offsets_response_groups_topics, count);
  for (int i = 0; i < count; i++) {
    offsets_topic *topic = &group->topics.items[i];
    int first = end++;
    while (end < PQntuples(rows) && db_get_int4(rows, end, QUEUE_PARTITION) > 0) end++;
    topic->topic_name = db_get_bytes(rows, first, QUEUE_TOPIC);
    topic->topic_id = brokers_topic_id(&call->request, db_get_int8(rows, first, QUEUE_LOG));
    KAFKA_ARRAY(call, topic->partitions,
                describe_share_group_offsets_response_groups_topics_partitions, end - first);
    for (int32_t j = 0; j < topic->partitions.count; j++) {
      topic->partitions.items[j].partition_index = j;
      describe_fill(&topic->partitions.items[j], rows, first + j);
    }
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct describe_share_group_offsets_request *request = call->body;
  struct describe_share_group_offsets_response *response = call->response;
  struct changes *groups = call->state;
  const struct describe_share_group_offsets_request_groups *requested =
      &request->groups.items[groups->next];
  offsets_group *group = &response->groups.items[groups->next++];
  group->error_code = (int16_t)offsets_failure(result);
  if (!group->error_code && requested->topics.count >= 0) {
    describe_requested(call, result->rows, requested, group);
  } else if (!group->error_code) {
    describe_all(call, result->rows, group);
  }
  changes_continue(base);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct describe_share_group_offsets_response *response = call->response;
  struct changes *groups = call->state;
  offsets_group *group = &response->groups.items[groups->next];
  if (result->outcome == ACCESS_GRANTED) {
    request_query(base, &queue_offsets, DB_VALUES(db_text(group->group_id)), describe_on_rows);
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
  group->error_code = (int16_t)offsets_check_group(call, group->group_id, ACL_DESCRIBE);
  if (group->error_code) return false;
  const struct access_claim claim = {
      .permissions = CONFIG_PERMISSION_GROUP, .group = group->group_id, .concerns_consumed = true};
  access_check(&call->request, &claim, describe_on_checked);
  return true;
}

static int compare_groups(const void *a, const void *b) {
  const offsets_group *first = *(offsets_group *const *)a, *second = *(offsets_group *const *)b;
  return slice_compare(first->group_id, second->group_id);
}

/* Rejects duplicate groups to bound the response size: each may have thousands of partitions. */
static void describe_reject_repeated(struct kafka_call *call) {
  struct describe_share_group_offsets_response *response = call->response;
  size_t count = (size_t)response->groups.count;
  offsets_group **groups = arena_allocate(&call->arena, (count + 1) * sizeof *groups);
  for (size_t i = 0; i < count; i++) groups[i] = &response->groups.items[i];
  qsort(groups, count, sizeof *groups, compare_groups);
  for (size_t i = 1; i < count; i++) {
    if (slice_equals(groups[i]->group_id, groups[i - 1]->group_id)) {
      groups[i]->error_code = KAFKA_INVALID_REQUEST;
    }
  }
}

void kafka_handle_describe_share_group_offsets(struct kafka_call *call) {
  const struct describe_share_group_offsets_request *request = call->body;
  struct describe_share_group_offsets_response *response = call->response;
  KAFKA_ARRAY(call, response->groups, describe_share_group_offsets_response_groups,
              request->groups.count);
  for (int32_t i = 0; i < request->groups.count; i++) {
    response->groups.items[i].group_id = request->groups.items[i].group_id;
  }
  describe_reject_repeated(call);
  changes_create(call, sizeof(struct changes), request->groups.count, describe_begin);
  changes_continue(&call->request);
}

/* ------------------------------------------------------------------ AlterShareGroupOffsets */

static void offsets_free(struct kafka_call *call) {
  topic_set_release(call->state);
}

static struct topic_set *offsets_begin_topics(struct kafka_call *call, int32_t count,
                                              void (*on_done)(struct request *request)) {
  struct topic_set *set = arena_allocate_zeroed(&call->arena, sizeof *set);
  call->state = set;
  call->on_free = offsets_free;
  kafka_topics_begin(set, call, USE_READ, count);
  set->on_done = on_done;
  set->error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  return set;
}

/* Each result row is an error: the 1-based index of a submitted partition, and an error code.
 * Partitions of topics that were not found were not submitted. */
static void alter_on_done(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct alter_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)offsets_failure(result);
  if (response->error_code) {
    response->responses.count = 0;
    kafka_respond(call);
    return;
  }
  const struct topic_set *set = call->state;
  int index = 0, row = 0;
  for (int32_t t = 0; t < response->responses.count; t++) {
    for (int32_t p = 0;
         set->items[t].error == 0 && p < response->responses.items[t].partitions.count; p++) {
      index++;
      if (row == PQntuples(result->rows) || db_get_int4(result->rows, row, 0) != index) continue;
      response->responses.items[t].partitions.items[p].error_code =
          (int16_t)offsets_error(db_get_bytes(result->rows, row++, 1));
    }
  }
  kafka_respond(call);
}

static void alter_on_topics(struct request *base) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct alter_share_group_offsets_request *request = call->body;
  struct alter_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->state;
  struct db_array topics = {0}, partitions = {0}, offsets = {0};
  db_array_begin(&topics, DB_TEXT);
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&offsets, DB_INT8);
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct alter_share_group_offsets_request_topics *requested = &request->topics.items[t];
    struct alter_share_group_offsets_response_responses *topic = &response->responses.items[t];
    const struct topic_set_item *item = &set->items[t];
    topic->topic_name = requested->topic_name;
    if (!item->error) topic->topic_id = brokers_topic_id(base, item->topic->log_id);
    KAFKA_ARRAY(call, topic->partitions, alter_share_group_offsets_response_responses_partitions,
                requested->partitions.count);
    for (int32_t p = 0; p < requested->partitions.count; p++) {
      topic->partitions.items[p].partition_index = requested->partitions.items[p].partition_index;
      topic->partitions.items[p].error_code = (int16_t)item->error;
      if (item->error) continue;
      db_array_add_bytes(&topics, requested->topic_name);
      db_array_add_int4(&partitions, requested->partitions.items[p].partition_index);
      db_array_add_int8(&offsets, requested->partitions.items[p].start_offset);
    }
  }
  struct slice all_topics = db_array_keep(&topics, &call->arena);
  struct slice all_partitions = db_array_keep(&partitions, &call->arena);
  request_query(base, &queue_move,
                DB_VALUES(db_text(request->group_id), db_text(all_topics), db_text(all_partitions),
                          db_text(db_array_keep(&offsets, &call->arena))),
                alter_on_done);
}

void kafka_handle_alter_share_group_offsets(struct kafka_call *call) {
  const struct alter_share_group_offsets_request *request = call->body;
  struct alter_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)offsets_check_group(call, request->group_id, ACL_READ);
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  KAFKA_ARRAY(call, response->responses, alter_share_group_offsets_response_responses,
              request->topics.count);
  struct topic_set *set = offsets_begin_topics(call, request->topics.count, alter_on_topics);
  for (int32_t t = 0; t < request->topics.count; t++) {
    set->items[t].name = request->topics.items[t].topic_name;
  }
  topic_set_find(set);
}

/* ------------------------------------------------------------------ DeleteShareGroupOffsets */

static void delete_on_done(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  struct delete_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->state;
  response->error_code = (int16_t)offsets_failure(result);
  if (response->error_code) {
    response->responses.count = 0;
    kafka_respond(call);
    return;
  }
  int index = 0, row = 0;
  for (int32_t t = 0; t < response->responses.count; t++) {
    if (set->items[t].error) continue;
    index++;
    if (row == PQntuples(result->rows) || db_get_int4(result->rows, row, 0) != index) continue;
    response->responses.items[t].error_code =
        (int16_t)offsets_error(db_get_bytes(result->rows, row++, 1));
  }
  kafka_respond(call);
}

static void delete_on_topics(struct request *base) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct delete_share_group_offsets_request *request = call->body;
  struct delete_share_group_offsets_response *response = call->response;
  const struct topic_set *set = call->state;
  struct db_array topics = {0};
  db_array_begin(&topics, DB_TEXT);
  for (int32_t t = 0; t < request->topics.count; t++) {
    struct delete_share_group_offsets_response_responses *topic = &response->responses.items[t];
    const struct topic_set_item *item = &set->items[t];
    topic->topic_name = item->name;
    topic->error_code = (int16_t)item->error;
    if (item->error) continue;
    topic->topic_id = brokers_topic_id(base, item->topic->log_id);
    db_array_add_bytes(&topics, item->name);
  }
  request_query(base, &queue_move,
                DB_VALUES(db_text(request->group_id), db_text(db_array_keep(&topics, &call->arena)),
                          DB_NULL, DB_NULL),
                delete_on_done);
}

void kafka_handle_delete_share_group_offsets(struct kafka_call *call) {
  const struct delete_share_group_offsets_request *request = call->body;
  struct delete_share_group_offsets_response *response = call->response;
  response->error_code = (int16_t)offsets_check_group(call, request->group_id, ACL_DELETE);
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  KAFKA_ARRAY(call, response->responses, delete_share_group_offsets_response_responses,
              request->topics.count);
  struct topic_set *set = offsets_begin_topics(call, request->topics.count, delete_on_topics);
  for (int32_t t = 0; t < request->topics.count; t++) {
    set->items[t].name = request->topics.items[t].topic_name;
  }
  topic_set_find(set);
}
