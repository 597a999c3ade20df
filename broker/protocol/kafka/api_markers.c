/* WriteTxnMarkers, as Admin.abortTransaction() sends it (KIP-664). In Kafka, a marker ends a
 * transaction in one partition only. Here an abort marker aborts the whole transaction, and a
 * commit marker is rejected, so that a transaction never commits in part. */
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "transaction/transaction.h"

/* One marker in one partition. */
struct marker_target {
  const struct write_txn_markers_request_markers *marker;
  const struct topic_set_item *topic;
  struct write_txn_markers_response_markers_topics_partitions *row;
};

struct markers_call {
  struct changes base; /* first */
  struct topic_set set;
  struct marker_target *targets;
};

static enum kafka_error markers_error(const struct control_result *result) {
  if (result->status == CONTROL_OK) return KAFKA_NONE;
  if (result->status == CONTROL_FAILED) return KAFKA_UNKNOWN_SERVER_ERROR;
  return result->status == CONTROL_REJECTED ? KAFKA_INVALID_TXN_STATE
                                            : KAFKA_NOT_LEADER_OR_FOLLOWER; /* retriable */
}

static void markers_finish_one(struct request *request, enum kafka_error error) {
  struct markers_call *markers = request->state;
  markers->targets[markers->base.next++].row->error_code = (int16_t)error;
  changes_continue(request);
}

static void markers_on_aborted(struct request *request, const struct control_result *result) {
  markers_finish_one(request, markers_error(result));
}

/* As in Kafka, a marker for a producer without an open transaction succeeds. */
static void markers_on_found(struct request *request, const struct control_result *result) {
  const struct markers_call *markers = request->state;
  struct txn_in_partition found;
  if (result->status != CONTROL_OK || !txn_read_found(result, &found)) {
    markers_finish_one(request, markers_error(result));
  } else if (found.epoch != markers->targets[markers->base.next].marker->producer_epoch) {
    markers_finish_one(request, KAFKA_INVALID_PRODUCER_EPOCH);
  } else {
    txn_abort_for_operator(request, &found, markers_on_aborted);
  }
}

static enum kafka_error markers_check(const struct marker_target *target) {
  enum kafka_error error = kafka_partition_error(target->topic, target->row->partition_index);
  if (error) return error;
  return target->marker->transaction_result ? KAFKA_INVALID_TXN_STATE : KAFKA_NONE;
}

/* The coordinator epoch is not checked, because there is no coordinator to be fenced. */
static bool markers_begin(struct kafka_call *call, int32_t index) {
  const struct marker_target *target =
      &((struct markers_call *)call->request.state)->targets[index];
  target->row->error_code = (int16_t)markers_check(target);
  if (target->row->error_code) return false;
  txn_find_in_partition(&call->request, target->marker->producer_id, target->topic->topic->log_id,
                        target->row->partition_index, markers_on_found);
  return true;
}

/* Prepares a marker's response and targets. Returns the next unused topic item, or NULL at the
 * memory ceiling. */
static struct topic_set_item *markers_add(struct kafka_call *call,
                                          const struct write_txn_markers_request_markers *marker,
                                          struct write_txn_markers_response_markers *out,
                                          struct topic_set_item *item) {
  struct markers_call *markers = call->request.state;
  out->producer_id = marker->producer_id;
  if (!KAFKA_ARRAY(call, out->topics, write_txn_markers_response_markers_topics,
                   marker->topics.count))
    return NULL;
  for (int32_t t = 0; t < marker->topics.count; t++, item++) {
    const struct write_txn_markers_request_markers_topics *topic = &marker->topics.items[t];
    struct write_txn_markers_response_markers_topics *rows = &out->topics.items[t];
    rows->name = item->name = topic->name;
    if (!kafka_permits(call)) item->error = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    if (!KAFKA_ARRAY(call, rows->partitions, write_txn_markers_response_markers_topics_partitions,
                     topic->partition_indexes.count))
      return NULL;
    for (int32_t p = 0; p < topic->partition_indexes.count; p++) {
      struct write_txn_markers_response_markers_topics_partitions *row = &rows->partitions.items[p];
      row->partition_index = topic->partition_indexes.items[p];
      markers->targets[markers->base.count++] = (struct marker_target){marker, item, row};
    }
  }
  return item;
}

static void markers_free(struct kafka_call *call) {
  topic_set_release(&((struct markers_call *)call->request.state)->set);
}

void kafka_handle_write_txn_markers(struct kafka_call *call) {
  const struct write_txn_markers_request *request = call->body;
  struct write_txn_markers_response *response = call->response;
  struct markers_call *markers = changes_create(call, sizeof *markers, 0, markers_begin);
  int32_t topic_count = 0;
  size_t partition_count = 0;
  for (int32_t m = 0; m < request->markers.count; m++) {
    const struct write_txn_markers_request_markers *marker = &request->markers.items[m];
    topic_count += marker->topics.count;
    for (int32_t t = 0; t < marker->topics.count; t++)
      partition_count += (size_t)marker->topics.items[t].partition_indexes.count;
  }
  markers->targets = arena_try_allocate(&call->request.arena,
                                        array_bytes(partition_count, sizeof *markers->targets));
  if (!kafka_topics_begin(&markers->set, call, topic_count)) return;
  markers->set.error_if_unavailable = KAFKA_NOT_LEADER_OR_FOLLOWER;
  markers->set.on_done = changes_continue;
  call->on_free = markers_free;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->markers, write_txn_markers_response_markers,
                           request->markers.count))
    return;
  struct topic_set_item *item = markers->set.items;
  for (int32_t m = 0; m < request->markers.count && item; m++)
    item = markers_add(call, &request->markers.items[m], &response->markers.items[m], item);
  topic_set_find(&markers->set);
}
