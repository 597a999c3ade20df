/* AlterPartitionReassignments and ListPartitionReassignments (KIP-455), and ElectLeaders (KIP-183,
 * KIP-460). No records move, so a reassignment is complete when it is acknowledged, and leadership
 * follows it at once. */
#include "admin/topic_admin.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"
#include "topic/topic_configs.h"

/* ------------------------------------------------------------------ AlterPartitionReassignments */

struct reassign_call {
  struct changes base; /* first; one per topic */
  struct topic_set set;
  const struct broker_list *brokers;
};

static void reassign_free(struct kafka_call *call) {
  topic_set_release(&((struct reassign_call *)call->request.state)->set);
}

static enum kafka_error reassign_check(
    struct kafka_call *call, const struct topic_set_item *item,
    const struct alter_partition_reassignments_request_topics_partitions *wanted,
    const char **reason) {
  const struct alter_partition_reassignments_request *request = call->body;
  const struct reassign_call *reassign = call->request.state;
  enum kafka_error error = kafka_partition_error(item, wanted->partition_index);
  *reason = NULL;
  if (error) return error;
  if (wanted->replicas.count < 0) return KAFKA_NO_REASSIGNMENT_IN_PROGRESS; /* a cancellation */
  const struct replica_list current =
      brokers_replicas(reassign->brokers, item->topic, wanted->partition_index);
  *reason = brokers_check_replicas(
      &call->request, reassign->brokers,
      (struct broker_ids){wanted->replicas.items, wanted->replicas.count}, &current);
  if (*reason) return KAFKA_INVALID_REPLICA_ASSIGNMENT;
  if (request->allow_replication_factor_change || wanted->replicas.count == current.count)
    return KAFKA_NONE;
  *reason = arena_format(&call->request.arena, "the replication factor would change from %d to %d",
                         current.count, wanted->replicas.count);
  return KAFKA_INVALID_REPLICATION_FACTOR;
}

static void reassign_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct alter_partition_reassignments_response *response = call->response;
  struct reassign_call *reassign = request->state;
  struct alter_partition_reassignments_response_responses *topic =
      &response->responses.items[reassign->base.next++];
  topics_forget(request->front_end->services.topics, topic->name);
  if (result->status != CONTROL_OK) {
    const char *reason;
    enum kafka_error error = kafka_topic_failure(call, result, &reason);
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      if (topic->partitions.items[p].error_code) continue;
      topic->partitions.items[p].error_code = (int16_t)error;
      topic->partitions.items[p].error_message = slice_text(reason);
    }
  }
  changes_continue(request);
}

/* Stores the valid assignments of one topic atomically. */
static bool reassign_begin(struct kafka_call *call, int32_t index) {
  const struct alter_partition_reassignments_request *request = call->body;
  struct alter_partition_reassignments_response *response = call->response;
  const struct reassign_call *reassign = call->request.state;
  const struct alter_partition_reassignments_request_topics *topic = &request->topics.items[index];
  struct alter_partition_reassignments_response_responses *result =
      &response->responses.items[index];
  struct buffer members = {0};
  result->name = topic->name;
  if (!KAFKA_ARRAY(call, result->partitions,
                   alter_partition_reassignments_response_responses_partitions,
                   topic->partitions.count))
    return false;
  for (int32_t p = 0; p < topic->partitions.count; p++) {
    const struct alter_partition_reassignments_request_topics_partitions *wanted =
        &topic->partitions.items[p];
    struct alter_partition_reassignments_response_responses_partitions *row =
        &result->partitions.items[p];
    const char *reason;
    row->partition_index = wanted->partition_index;
    row->error_code = (int16_t)reassign_check(call, &reassign->set.items[index], wanted, &reason);
    if (reason) row->error_message = slice_text(reason);
    if (row->error_code) continue;
    topic_admin_append_assignment(
        &members, wanted->partition_index,
        (struct broker_ids){wanted->replicas.items, wanted->replicas.count});
  }
  if (members.length == 0) return false;
  topic_admin_assign_replicas(&call->request, topic->name,
                              topic_config_end(&members, &call->request.arena), reassign_on_done);
  return true;
}

void kafka_handle_alter_partition_reassignments(struct kafka_call *call) {
  const struct alter_partition_reassignments_request *request = call->body;
  struct alter_partition_reassignments_response *response = call->response;
  response->allow_replication_factor_change = request->allow_replication_factor_change;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  int32_t count = request->topics.count;
  struct reassign_call *reassign = changes_create(call, sizeof *reassign, count, reassign_begin);
  call->on_free = reassign_free;
  reassign->brokers = brokers_list(&call->request);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses,
                           alter_partition_reassignments_response_responses, count))
    return;
  if (!kafka_topics_begin(&reassign->set, call, count)) return;
  for (int32_t t = 0; t < count; t++) {
    const struct alter_partition_reassignments_request_topics *topic = &request->topics.items[t];
    struct topic_set_item *item = &reassign->set.items[t];
    item->name = topic->name;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      int32_t partition = topic->partitions.items[p].partition_index;
      if (partition >= item->min_partitions && partition < INT32_MAX)
        item->min_partitions = partition + 1;
    }
  }
  reassign->set.error_if_unavailable = KAFKA_REQUEST_TIMED_OUT;
  reassign->set.on_done = changes_continue;
  topic_set_find(&reassign->set);
}

/* Lists the reassignments in progress, of which there are never any. */
void kafka_handle_list_partition_reassignments(struct kafka_call *call) {
  struct list_partition_reassignments_response *response = call->response;
  if (!kafka_permits(call)) response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  kafka_respond(call);
}

/* ------------------------------------------------------------------ ElectLeaders */

enum election_type { ELECTION_PREFERRED, ELECTION_UNCLEAN };

/* Every partition has a leader, which is its first assigned replica whenever that is alive. */
static enum kafka_error elect_partition(const struct kafka_call *call,
                                        const struct broker_list *brokers,
                                        const struct topic_set_item *item, int32_t partition) {
  const struct elect_leaders_request *request = call->body;
  enum kafka_error error = kafka_partition_error(item, partition);
  if (error) return error;
  const struct replica_list assigned = topic_assigned_replicas(item->topic, partition);
  bool prefers_another = request->election_type == ELECTION_PREFERRED && assigned.count > 0 &&
                         assigned.ids[0] != brokers_leader(brokers, item->topic, partition)->number;
  return prefers_another ? KAFKA_PREFERRED_LEADER_NOT_AVAILABLE : KAFKA_ELECTION_NOT_NEEDED;
}

/* A request for all partitions omits those that need no election. */
static void elect_respond(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct elect_leaders_request *request = call->body;
  struct elect_leaders_response *response = call->response;
  const struct topic_set *set = base->state;
  const struct broker_list *brokers = brokers_list(base);
  bool is_all = request->topic_partitions.count < 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->replica_election_results,
                           elect_leaders_response_replica_election_results, set->count))
    return;
  for (unsigned t = 0; t < set->count; t++) {
    const struct topic_set_item *item = &set->items[t];
    struct elect_leaders_response_replica_election_results *topic =
        &response->replica_election_results.items[t];
    int32_t count =
        is_all ? item->topic->partition_count : request->topic_partitions.items[t].partitions.count;
    topic->topic = item->name;
    if (!KAFKA_ARRAY_OR_FAIL(call, topic->partition_result,
                             elect_leaders_response_replica_election_results_partition_result,
                             count))
      return;
    topic->partition_result.count = 0;
    for (int32_t p = 0; p < count; p++) {
      int32_t partition = is_all ? p : request->topic_partitions.items[t].partitions.items[p];
      enum kafka_error error = elect_partition(call, brokers, item, partition);
      if (is_all && error == KAFKA_ELECTION_NOT_NEEDED) continue;
      topic->partition_result.items[topic->partition_result.count++] =
          (struct elect_leaders_response_replica_election_results_partition_result){
              .partition_id = partition, .error_code = (int16_t)error};
    }
  }
  kafka_respond(call);
}

static void elect_on_list(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status == CONTROL_OK) {
    kafka_topics_from_list(request->state, call, result);
  } else {
    ((struct elect_leaders_response *)call->response)->error_code = KAFKA_REQUEST_TIMED_OUT;
  }
  elect_respond(request);
}

void kafka_handle_elect_leaders(struct kafka_call *call) {
  const struct elect_leaders_request *request = call->body;
  struct elect_leaders_response *response = call->response;
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  } else if (request->election_type != ELECTION_PREFERRED &&
             request->election_type != ELECTION_UNCLEAN) {
    response->error_code = KAFKA_INVALID_REQUEST;
  } else if (request->topic_partitions.count < 0) {
    topic_admin_list(&call->request, elect_on_list);
    return;
  }
  if (!kafka_topics_begin(set, call, request->topic_partitions.count)) return;
  for (unsigned t = 0; t < set->count; t++) {
    set->items[t].name = request->topic_partitions.items[t].topic;
    set->items[t].error = response->error_code; /* v0 has no error for the whole request */
  }
  set->error_if_unavailable = KAFKA_REQUEST_TIMED_OUT;
  set->on_done = elect_respond;
  topic_set_find(set);
}
