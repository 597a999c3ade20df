/* DescribeQuorum (KIP-595, KIP-836, KIP-853). PostgreSQL's WAL takes the place of the metadata log.
 * All live brokers read it through the same primary, so they appear as voters without lag, and the
 * broker that Metadata names as the controller as their leader. */
#include <ctype.h>

#include "admin/cluster_status.h"
#include "base/clock.h"
#include "net/endpoint.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "server/brokers.h"

/* The Java client rejects a listener name that is not in upper case. */
static struct slice quorum_listener_name(struct request *request) {
  char *name = arena_format(&request->arena, "%s", request->endpoint->name);
  for (char *at = name; *at; at++) *at = (char)toupper((unsigned char)*at);
  return slice_text(name);
}

static void quorum_describe(struct kafka_call *call, struct cluster_position position,
                            struct describe_quorum_response_topics_partitions *row) {
  struct describe_quorum_response *response = call->response;
  const struct broker_list *brokers = brokers_list(&call->request);
  row->leader_id = brokers->all[0].number;
  row->leader_epoch = position.epoch;
  row->high_watermark = position.wal_bytes;
  if (!KAFKA_ARRAY(call, row->current_voters,
                   describe_quorum_response_topics_partitions_current_voters, brokers->count))
    return;
  if (!KAFKA_ARRAY(call, response->nodes, describe_quorum_response_nodes, brokers->count)) return;
  int64_t now_ms = clock_wall_us() / 1000;
  for (unsigned i = 0; i < brokers->count; i++) {
    const struct broker *broker = &brokers->all[i];
    row->current_voters.items[i] =
        (struct describe_quorum_response_topics_partitions_current_voters){
            .replica_id = broker->number,
            .log_end_offset = position.wal_bytes,
            .last_fetch_timestamp = now_ms,
            .last_caught_up_timestamp = now_ms};
    struct describe_quorum_response_nodes *node = &response->nodes.items[i];
    node->node_id = broker->number;
    KAFKA_FIXED_ARRAY(call, node->listeners, describe_quorum_response_nodes_listeners, 1);
    *node->listeners.items = (struct describe_quorum_response_nodes_listeners){
        .name = quorum_listener_name(&call->request),
        .host = broker->host,
        .port = (uint16_t)broker->port};
  }
}

static void quorum_on_position(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct describe_quorum_response *response = call->response;
  struct describe_quorum_response_topics_partitions *row = response->topics.items->partitions.items;
  if (result->status == CONTROL_OK) {
    quorum_describe(call, cluster_status_position(result), row);
  } else {
    row->error_code = KAFKA_NOT_LEADER_OR_FOLLOWER; /* as while a quorum has no leader */
  }
  kafka_respond(call);
}

/* As in Kafka, a request must name the metadata partition and nothing else. */
void kafka_handle_describe_quorum(struct kafka_call *call) {
  const struct describe_quorum_request *request = call->body;
  struct describe_quorum_response *response = call->response;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  const struct describe_quorum_request_topics *topics = request->topics.items;
  bool is_valid = request->topics.count == 1 &&
                  slice_equals_text(topics->topic_name, "__cluster_metadata") &&
                  topics->partitions.count == 1 && topics->partitions.items->partition_index == 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, describe_quorum_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    struct describe_quorum_response_topics *topic = &response->topics.items[t];
    topic->topic_name = topics[t].topic_name;
    if (!KAFKA_ARRAY_OR_FAIL(call, topic->partitions, describe_quorum_response_topics_partitions,
                             topics[t].partitions.count))
      return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      topic->partitions.items[p].partition_index = topics[t].partitions.items[p].partition_index;
      if (!is_valid) topic->partitions.items[p].error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
  }
  if (is_valid) {
    cluster_status_read_position(&call->request, quorum_on_position);
  } else {
    kafka_respond(call);
  }
}
