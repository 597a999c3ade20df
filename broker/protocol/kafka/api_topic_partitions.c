/* DescribeTopicPartitions (KIP-966): topics in name order, in pages that a cursor continues. */
#include <stdlib.h>

#include "admin/topic_admin.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"

/* Kafka's default for max.request.partition.size.limit. */
#define MAX_PAGE_PARTITIONS 2000

static void page_add_partitions(struct kafka_call *call, const struct broker_list *brokers,
                                const struct topic *topic, int32_t first, int32_t count,
                                struct describe_topic_partitions_response_topics *row) {
  row->topic_id = brokers_topic_id(&call->request, topic->salted_log_id);
  row->is_internal = topic == &kafka_offsets_topic;
  row->topic_authorized_operations = kafka_topic_operations(call, slice_text(topic->name), topic);
  if (!KAFKA_ARRAY(call, row->partitions, describe_topic_partitions_response_topics_partitions,
                   count))
    return;
  for (int32_t i = 0; i < count; i++) {
    struct describe_topic_partitions_response_topics_partitions *partition =
        &row->partitions.items[i];
    const struct partition_placement placement =
        brokers_place(&call->request, brokers, topic, first + i);
    partition->partition_index = first + i;
    partition->leader_id = placement.leader;
    partition->leader_epoch = topic_leader_epoch(topic, first + i);
    KAFKA_SHARE_ARRAY(partition->replica_nodes, placement.replicas);
    KAFKA_SHARE_ARRAY(partition->isr_nodes, placement.in_sync);
    KAFKA_SHARE_ARRAY(partition->offline_replicas, placement.offline);
    partition->eligible_leader_replicas.count = partition->last_known_elr.count = 0;
  }
}

static void page_end_at(struct kafka_call *call, struct slice topic, int32_t partition) {
  struct describe_topic_partitions_response *response = call->response;
  response->next_cursor = message_allocate(&call->request.arena,
                                           &describe_topic_partitions_response_next_cursor_layout);
  response->next_cursor->topic_name = topic;
  response->next_cursor->partition_index = partition;
}

static void page_respond(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_topic_partitions_request *request = call->body;
  struct describe_topic_partitions_response *response = call->response;
  const struct topic_set *set = base->state;
  const struct broker_list *brokers = brokers_list(base);
  int32_t room = request->response_partition_limit < 1 ? 1 : request->response_partition_limit;
  if (room > MAX_PAGE_PARTITIONS) room = MAX_PAGE_PARTITIONS;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, describe_topic_partitions_response_topics,
                           set->count))
    return;
  response->topics.count = 0;
  for (unsigned i = 0; i < set->count && !response->next_cursor; i++) {
    const struct topic_set_item *item = &set->items[i];
    int order = request->cursor ? slice_compare(item->name, request->cursor->topic_name) : 1;
    if (item->error != KAFKA_INVALID_REQUEST && order < 0) continue;
    if (item->error && request->topics.count <= 0) continue;
    if (room == 0) {
      page_end_at(call, item->name, 0);
      break;
    }
    struct describe_topic_partitions_response_topics *row =
        &response->topics.items[response->topics.count++];
    row->name = item->name;
    row->error_code = (int16_t)item->error;
    if (item->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || item->error == KAFKA_INVALID_TOPIC)
      row->topic_authorized_operations = kafka_topic_operations(call, item->name, NULL);
    if (item->error) continue;
    int32_t total = item->topic->partition_count,
            first = order == 0 ? request->cursor->partition_index : 0;
    int32_t count = first < total ? total - first : 0;
    if (count > room) {
      count = room;
      page_end_at(call, item->name, first + count);
    }
    page_add_partitions(call, brokers, item->topic, first, count, row);
    room -= count;
  }
  kafka_respond(call);
}

static void page_on_list(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status != CONTROL_OK) {
    kafka_disconnect(call, "could not list topics"); /* the response has no place for the error */
    return;
  }
  kafka_topics_from_list(request->state, call, result);
  page_respond(request);
}

static int compare_items(const void *a, const void *b) {
  return slice_compare(((const struct topic_set_item *)a)->name,
                       ((const struct topic_set_item *)b)->name);
}

/* A cursor must name one of the requested topics, if there are any. */
static bool cursor_is_valid(const struct describe_topic_partitions_request *request) {
  if (request->cursor == NULL) return true;
  bool is_named = request->topics.count <= 0;
  for (int32_t i = 0; i < request->topics.count && !is_named; i++) {
    is_named = slice_equals(request->topics.items[i].name, request->cursor->topic_name);
  }
  return is_named && request->cursor->partition_index >= 0;
}

void kafka_handle_describe_topic_partitions(struct kafka_call *call) {
  const struct describe_topic_partitions_request *request = call->body;
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  bool is_valid = cursor_is_valid(request);
  if (request->topics.count <= 0 && is_valid) {
    topic_admin_list(&call->request, page_on_list);
    return;
  }
  if (!kafka_topics_begin(set, call, request->topics.count)) return;
  kafka_topics_validate_names(set);
  for (unsigned i = 0; i < set->count; i++) {
    set->items[i].name = request->topics.items[i].name;
    if (!is_valid) set->items[i].error = KAFKA_INVALID_REQUEST;
  }
  if (set->count > 0) qsort(set->items, set->count, sizeof *set->items, compare_items);
  unsigned kept = 0;
  for (unsigned i = 0; i < set->count; i++) {
    if (kept == 0 || compare_items(&set->items[kept - 1], &set->items[i]) != 0)
      set->items[kept++] = set->items[i];
  }
  set->count = kept;
  set->on_done = page_respond;
  topic_set_find(set);
}
