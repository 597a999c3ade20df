/* GetMetadata, FindCoordinator, GetClusterInfo, ListBrokers and partition reassignments
 * (docs/reference/srwv-protocol.md#administration). Broker IDs are the same as in the Kafka
 * protocol. */
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/brokers.h"

/* ------------------------------------------------------------------ GetMetadata */

static void metadata_describe(struct srwv_call *call, const struct broker_list *brokers,
                              const struct topic_set_item *item,
                              struct srwv_get_metadata_response_topics *row) {
  row->name = item->name;
  row->error_code = (int16_t)item->error;
  if (item->error) return;
  if (!SRWV_ARRAY(call, row->partitions, get_metadata_response_topics_partitions,
                  item->topic->partition_count))
    return;
  for (int32_t i = 0; i < row->partitions.count; i++) {
    row->partitions.items[i].partition = i;
    row->partitions.items[i].leader_id = brokers_leader(brokers, item->topic, i)->number;
  }
}

/* When all topics are requested, unauthorized topics are omitted. */
static void metadata_respond(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_get_metadata_request *request = call->body;
  struct srwv_get_metadata_response *response = call->response;
  const struct broker_list *brokers = brokers_list(base);
  if (!SRWV_ARRAY_OR_FAIL(call, response->brokers, get_metadata_response_brokers, brokers->count))
    return;
  for (unsigned i = 0; i < brokers->count; i++) {
    response->brokers.items[i].broker_id = brokers->all[i].number;
    response->brokers.items[i].host = brokers->all[i].host;
    response->brokers.items[i].port = brokers->all[i].port;
  }
  int32_t count = 0;
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics, get_metadata_response_topics, call->topics.count))
    return;
  topic_set_note_repeated(&call->topics);
  for (unsigned i = 0; i < call->topics.count; i++) {
    const struct topic_set_item *item = &call->topics.items[i];
    if (item->name.data == NULL || item->is_repeated) continue;
    if (item->error && request->topics.count <= 0) continue;
    metadata_describe(call, brokers, item, &response->topics.items[count++]);
  }
  response->topics.count = count;
  srwv_respond(call);
}

void srwv_handle_get_metadata(struct srwv_call *call) {
  const struct srwv_get_metadata_request *request = call->body;
  if (request->topics.count <= 0) {
    srwv_list_topics(call, metadata_respond);
    return;
  }
  srwv_find_topics(call, request->topics.items, request->topics.count, metadata_respond);
}

/* ------------------------------------------------------------------ brokers */

void srwv_handle_find_coordinator(struct srwv_call *call) {
  const struct srwv_find_coordinator_request *request = call->body;
  struct srwv_find_coordinator_response *response = call->response;
  if (!srwv_authorize(call, ON_GROUP, request->key)) return;
  const struct broker *broker = brokers_coordinator(brokers_list(&call->request), request->key);
  response->coordinator_id = broker->number;
  response->host = broker->host;
  response->port = broker->port;
  srwv_respond(call);
}

void srwv_handle_list_brokers(struct srwv_call *call) {
  struct srwv_list_brokers_response *response = call->response;
  const struct broker_list *brokers = brokers_list(&call->request);
  if (!SRWV_ARRAY_OR_FAIL(call, response->brokers, list_brokers_response_brokers, brokers->count))
    return;
  for (unsigned i = 0; i < brokers->count; i++) {
    response->brokers.items[i].broker_id = brokers->all[i].number;
    response->brokers.items[i].host = brokers->all[i].host;
    response->brokers.items[i].port = brokers->all[i].port;
    response->brokers.items[i].is_controller = i == 0;
    response->brokers.items[i].is_alive = true;
  }
  srwv_respond(call);
}

static void info_respond(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_get_cluster_info_response *response = call->response;
  const struct broker_list *brokers = brokers_list(request);
  response->broker_id = brokers->own->number;
  response->host = brokers->own->host;
  response->port = brokers->own->port;
  response->controller_id = brokers->all[0].number;
  response->is_controller = brokers->own == &brokers->all[0];
  response->controller_epoch = 1;
  for (unsigned i = 0; i < call->topics.count; i++) {
    if (call->topics.items[i].error) continue;
    response->topic_count++;
    response->total_partitions += call->topics.items[i].topic->partition_count;
  }
  srwv_respond(call);
}

void srwv_handle_get_cluster_info(struct srwv_call *call) {
  srwv_list_topics(call, info_respond);
}

/* ------------------------------------------------------------------ reassignments */

void srwv_handle_alter_partition_reassignments(struct srwv_call *call) {
  const struct srwv_alter_partition_reassignments_request *request = call->body;
  struct srwv_alter_partition_reassignments_response *response = call->response;
  response->partition_count = request->reassignments.count > 0 ? request->reassignments.count : 0;
  srwv_respond(call);
}

void srwv_handle_list_partition_reassignments(struct srwv_call *call) {
  srwv_respond(call);
}
