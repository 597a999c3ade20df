/* CreateTopic, DeleteTopic, ListTopics, DescribeTopic, CreatePartitions and DeleteRecords
 * (docs/reference/srwv-protocol.md#administration). */
#include "admin/partition_logs.h"
#include "admin/topic_definitions.h"
#include "db/control.h"
#include "protocol/srwv/configs.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/brokers.h"
#include "server/save_topic.h"

/* ------------------------------------------------------------------ CreateTopic */

void srwv_handle_create_topic(struct srwv_call *call) {
  const struct srwv_create_topic_request *request = call->body;
  struct srwv_configs configs = {0};
  if (!srwv_topic_name_is_valid(request->name) ||
      memchr(request->name.data, '=', request->name.length)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid topic name \"%.*s\"",
              SLICE_PRINT(request->name));
    return;
  }
  if (!srwv_authorize(call, ON_TOPIC, request->name)) return;
  if (request->partitions == 0 || request->partitions < -1) {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "invalid number of partitions %d: expected a positive number or -1",
              request->partitions);
    return;
  }
  if (request->replication_factor > TOPIC_MAX_REPLICAS) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid replication factor %d: expected at most %d",
              request->replication_factor, TOPIC_MAX_REPLICAS);
    return;
  }
  for (int32_t i = 0; i < request->configs.count; i++) {
    srwv_configs_add(call, &configs, request->configs.items[i].key,
                     request->configs.items[i].value);
  }
  if (!srwv_configs_end(call, &configs)) return;
  const struct topic_change topic = {.name = request->name,
                                     .partitions = request->partitions,
                                     .replication_factor = request->replication_factor,
                                     .configs = configs.object,
                                     .keeps_unknown = true};
  save_topic(&call->request, &topic, srwv_respond_result);
}

/* ------------------------------------------------------------------ DeleteTopic */

static void delete_on_topic(struct srwv_call *call, struct topic *topic) {
  topic_definitions_delete(&call->request, slice_text(topic->name), false,
                           srwv_respond_topic_change);
}

void srwv_handle_delete_topic(struct srwv_call *call) {
  const struct srwv_delete_topic_request *request = call->body;
  srwv_find_topic(call, request->name, false, delete_on_topic);
}

/* ------------------------------------------------------------------ ListTopics */

static void list_respond(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_list_topics_response *response = call->response;
  int32_t count = 0;
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics, list_topics_response_topics, call->topics.count))
    return;
  for (unsigned i = 0; i < call->topics.count; i++) {
    const struct topic_set_item *item = &call->topics.items[i];
    if (item->error) continue;
    response->topics.items[count].name = item->name;
    response->topics.items[count++].partition_count = item->topic->partition_count;
  }
  response->topics.count = count;
  srwv_respond(call);
}

void srwv_handle_list_topics(struct srwv_call *call) {
  srwv_list_topics(call, list_respond);
}

/* ------------------------------------------------------------------ DescribeTopic */

static void describe_on_bounds(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_describe_topic_response *response = call->response;
  const struct topic *topic = call->topics.items->topic;
  const struct broker_list *brokers = brokers_list(request);
  if (srwv_query_failed(call, result)) return;
  response->topic = slice_text(topic->name);
  response->topic_id = brokers_topic_id(request, topic->salted_log_id);
  response->partition_count = topic->partition_count;
  response->replication_factor = (int16_t)topic->replication_factor;
  if (!SRWV_ARRAY_OR_FAIL(call, response->partitions, describe_topic_response_partitions,
                          topic->partition_count))
    return;
  for (int32_t i = 0; i < topic->partition_count; i++) {
    struct srwv_describe_topic_response_partitions *row = &response->partitions.items[i];
    const struct partition_placement placement = brokers_place(request, brokers, topic, i);
    const struct log_offsets log = partition_logs_offsets(result, (size_t)i);
    row->partition = i;
    row->leader = placement.leader;
    row->leader_epoch = log.leader_epoch;
    row->replicas.items = placement.replicas.items;
    row->replicas.count = placement.replicas.count;
    row->isr.items = placement.in_sync.items;
    row->isr.count = placement.in_sync.count;
    row->high_watermark = log.last_stable_offset;
    row->log_start_offset = log.log_start_offset;
  }
  srwv_respond(call);
}

static void describe_on_topic(struct srwv_call *call, struct topic *topic) {
  size_t count = (size_t)topic->partition_count;
  struct partition_query *queries =
      arena_try_allocate(&call->request.arena, array_bytes(count, sizeof *queries));
  if (!srwv_check_allocation(call, queries != NULL)) return;
  for (size_t i = 0; i < count; i++) {
    queries[i] = (struct partition_query){topic->log_id, (int32_t)i, NO_NUMBER};
  }
  partition_logs_find_offsets(&call->request, queries, count, describe_on_bounds);
}

void srwv_handle_describe_topic(struct srwv_call *call) {
  const struct srwv_describe_topic_request *request = call->body;
  srwv_find_topic(call, request->topic, false, describe_on_topic);
}

/* ------------------------------------------------------------------ CreatePartitions */

static void partitions_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_create_partitions_request *request = call->body;
  const struct topic_change change = {.name = slice_text(topic->name),
                                      .partitions = request->total_partitions};
  add_partitions(&call->request, &change, srwv_respond_topic_change);
}

void srwv_handle_create_partitions(struct srwv_call *call) {
  const struct srwv_create_partitions_request *request = call->body;
  srwv_find_topic(call, request->topic, false, partitions_on_topic);
}

/* ------------------------------------------------------------------ DeleteRecords */

#define TRIM_ALL (-1)

static void trim_query(struct srwv_call *call, int64_t before_offset);

/* An offset beyond the high watermark deletes all records. */
static void trim_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_delete_records_request *request = call->body;
  struct srwv_delete_records_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct log_trim trimmed = partition_logs_trimmed(base, result, 0);
  if (trimmed.is_beyond) {
    trim_query(call, TRIM_ALL);
  } else {
    response->topic = request->topic;
    response->partition = request->partition;
    response->low_watermark = trimmed.log_start_offset;
    srwv_respond(call);
  }
}

static void trim_query(struct srwv_call *call, int64_t before_offset) {
  const struct srwv_delete_records_request *request = call->body;
  int64_t log_id = call->topics.items->topic->log_id;
  const struct partition_query query = {log_id, request->partition, before_offset};
  partition_logs_trim(&call->request, &query, 1, trim_on_done);
}

static void trim_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_delete_records_request *request = call->body;
  if (request->partition < topic->partition_count) {
    trim_query(call, request->before_offset);
  } else {
    srwv_fail(call, SRWV_TOPIC_NOT_FOUND, "topic \"%s\" has no partition %d", topic->name,
              request->partition);
  }
}

void srwv_handle_delete_records(struct srwv_call *call) {
  const struct srwv_delete_records_request *request = call->body;
  if (request->partition < 0 || request->before_offset < TRIM_ALL) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "partition must be at least 0 and offset at least -1");
    return;
  }
  srwv_find_topic(call, request->topic, false, trim_on_topic);
}
