/* DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (SRWV
 * specification, section 15). */
#include "coordinator/share_group.h"
#include "db/array.h"
#include "db/control.h"
#include "db/error_code.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

/* Start offset of a partition from which no record has been acquired yet. */
#define NO_START (-1)

typedef struct srwv_describe_share_group_offsets_response offsets_response;
typedef struct srwv_describe_share_group_offsets_response_groups_topics offsets_topic;
typedef struct srwv_describe_share_group_offsets_response_groups_topics_partitions
    offsets_partition;

/* Initializes a response with one group, and returns its topics. */
static offsets_topic *offsets_begin(struct srwv_call *call, struct slice group, int32_t topics) {
  offsets_response *response = call->response;
  SRWV_ARRAY(call, response->groups, describe_share_group_offsets_response_groups, 1);
  response->groups.items->group_id = group;
  SRWV_ARRAY(call, response->groups.items->topics,
             describe_share_group_offsets_response_groups_topics, topics);
  return response->groups.items->topics.items;
}

static enum srwv_error offsets_error(struct slice code) {
  switch (db_error_code_of(code)) {
    case DB_ERROR_TOPIC_NOT_FOUND:
      return SRWV_TOPIC_NOT_FOUND;
    case DB_ERROR_PARTITION_NOT_FOUND:
      return SRWV_PARTITION_NOT_FOUND;
    case DB_ERROR_OFFSET_OUT_OF_RANGE:
      return SRWV_INVALID_OFFSET;
    default:
      return SRWV_UNKNOWN_ERROR;
  }
}

/* ------------------------------------------------------------------ DescribeShareGroupOffsets */

static void offsets_fill(offsets_partition *partition, const PGresult *rows, int row) {
  partition->start_offset =
      db_is_null(rows, row, QUEUE_START) ? NO_START : db_get_int8(rows, row, QUEUE_START);
  partition->leader_epoch = (int32_t)db_get_int8(rows, row, QUEUE_LEADER_EPOCH);
}

/* Describes the requested partitions, in request order. */
static void describe_requested(struct srwv_call *call, const PGresult *rows) {
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  offsets_topic *topics = offsets_begin(call, request->group_id, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct srwv_describe_share_group_offsets_request_topics *requested =
        &request->topics.items[i];
    struct db_rows own = db_find_rows(rows, QUEUE_TOPIC, requested->topic);
    topics[i].topic = requested->topic;
    SRWV_ARRAY(call, topics[i].partitions,
               describe_share_group_offsets_response_groups_topics_partitions,
               requested->partitions.count);
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      offsets_partition *partition = &topics[i].partitions.items[j];
      int32_t number = requested->partitions.items[j];
      partition->partition = number;
      if (number >= 0 && number < own.end - own.first) {
        offsets_fill(partition, rows, own.first + number);
      } else {
        partition->start_offset = NO_START;
        partition->error_code =
            own.first == own.end ? SRWV_TOPIC_NOT_FOUND : SRWV_PARTITION_NOT_FOUND;
      }
    }
  }
}

/* Rows are sorted by topic and partition, so partition 0 starts a new topic. */
static void describe_all(struct srwv_call *call, const PGresult *rows) {
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  int count = 0, end = 0;
  for (int row = 0; row < PQntuples(rows); row++)
    count += db_get_int4(rows, row, QUEUE_PARTITION) == 0;
  offsets_topic *topics = offsets_begin(call, request->group_id, count);
  for (int i = 0; i < count; i++) {
    int first = end++;
    while (end < PQntuples(rows) && db_get_int4(rows, end, QUEUE_PARTITION) > 0) end++;
    topics[i].topic = db_get_bytes(rows, first, QUEUE_TOPIC);
    SRWV_ARRAY(call, topics[i].partitions,
               describe_share_group_offsets_response_groups_topics_partitions, end - first);
    for (int32_t j = 0; j < topics[i].partitions.count; j++) {
      topics[i].partitions.items[j].partition = j;
      offsets_fill(&topics[i].partitions.items[j], rows, first + j);
    }
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  if (request->topics.count > 0) {
    describe_requested(call, result->rows);
  } else {
    describe_all(call, result->rows);
  }
  srwv_respond(call);
}

static void describe_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  request_query(base, &queue_offsets, DB_VALUES(db_text(request->group_id)), describe_on_rows);
}

void srwv_handle_describe_share_group_offsets(struct srwv_call *call) {
  const struct srwv_describe_share_group_offsets_request *request = call->body;
  srwv_check_view(call, request->group_id, describe_on_checked);
}

/* ------------------------------------------------------------------ AlterShareGroupOffsets */

static void alter_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  offsets_topic *topics = offsets_begin(call, request->group_id, request->topics.count);
  int index = 0, row = 0; /* each row is the error of one partition, by 1-based index */
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct srwv_alter_share_group_offsets_request_topics *requested =
        &request->topics.items[i];
    topics[i].topic = requested->topic;
    SRWV_ARRAY(call, topics[i].partitions,
               describe_share_group_offsets_response_groups_topics_partitions,
               requested->partitions.count);
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      offsets_partition *partition = &topics[i].partitions.items[j];
      partition->partition = requested->partitions.items[j].partition;
      partition->start_offset = requested->partitions.items[j].start_offset;
      index++;
      if (row < PQntuples(result->rows) && db_get_int4(result->rows, row, 0) == index) {
        partition->error_code = (int16_t)offsets_error(db_get_bytes(result->rows, row++, 1));
      }
      if (call->topics.items[i].error) partition->error_code = (int16_t)call->topics.items[i].error;
    }
  }
  srwv_respond(call);
}

static void alter_on_topics(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  struct db_array topics = {0}, partitions = {0}, offsets = {0};
  db_array_begin(&topics, DB_TEXT);
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&offsets, DB_INT8);
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct srwv_alter_share_group_offsets_request_topics *requested =
        &request->topics.items[i];
    for (int32_t j = 0; j < requested->partitions.count; j++) {
      db_array_add_bytes(&topics, call->topics.items[i].error ? slice_text("") : requested->topic);
      db_array_add_int4(&partitions, requested->partitions.items[j].partition);
      db_array_add_int8(&offsets, requested->partitions.items[j].start_offset);
    }
  }
  request_query(base, &queue_move,
                DB_VALUES(db_text(request->group_id), db_text(db_array_keep(&topics, &call->arena)),
                          db_text(db_array_keep(&partitions, &call->arena)),
                          db_text(db_array_keep(&offsets, &call->arena))),
                alter_on_done);
}

/* The request may add topics to the group, so those are authorized too. */
static void alter_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_alter_share_group_offsets_request *request = call->body;
  if (srwv_view_is_denied(call, result)) return;
  srwv_begin_topics(call, USE_READ, request->topics.count);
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

static void delete_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  struct srwv_delete_share_group_offsets_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  SRWV_ARRAY(call, response->results, delete_share_group_offsets_response_results,
             request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    response->results.items[i].topic = request->topics.items[i];
  }
  for (int row = 0; row < PQntuples(result->rows); row++) {
    response->results.items[db_get_int4(result->rows, row, 0) - 1].error_code =
        (int16_t)offsets_error(db_get_bytes(result->rows, row, 1));
  }
  srwv_respond(call);
}

static void delete_on_checked(struct request *base, const struct access_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  struct db_array topics = {0};
  if (srwv_view_is_denied(call, result)) return;
  db_array_begin(&topics, DB_TEXT);
  for (int32_t i = 0; i < request->topics.count; i++) {
    bool is_valid = srwv_topic_name_is_valid(request->topics.items[i]);
    db_array_add_bytes(&topics, is_valid ? request->topics.items[i] : slice_text(""));
  }
  request_query(base, &queue_move,
                DB_VALUES(db_text(request->group_id), db_text(db_array_keep(&topics, &call->arena)),
                          DB_NULL, DB_NULL),
                delete_on_done);
}

void srwv_handle_delete_share_group_offsets(struct srwv_call *call) {
  const struct srwv_delete_share_group_offsets_request *request = call->body;
  srwv_check_view(call, request->group_id, delete_on_checked);
}
