/* OffsetCommit, TxnOffsetCommit (KIP-98, KIP-447) and OffsetFetch. Committed offsets are shared by
 * all protocols; each has an optional metadata string. */
#include "base/storable_text.h"
#include "group/committed_offsets.h"
#include "group/offset_commit.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/transaction_error.h"
#include "server/brokers.h"
#include "transaction/transaction.h"

#define MAX_METADATA 4096u

/* The first versions that use topic IDs: of OffsetCommit and OffsetFetch, and of
 * TxnOffsetCommit. */
#define NAMES_BY_ID 10
#define TXN_NAMES_BY_ID 6
/* Since TxnOffsetCommit v5 (KIP-890), clients skip AddOffsetsToTxn and the first offsets start the
 * transaction. */
#define BEGINS_TRANSACTIONS 5
/* The first version of OffsetCommit that members of a consumer group may use (KIP-848). */
#define HAS_MEMBER_EPOCH 9

static enum kafka_error commits_check_group(const struct kafka_call *call, struct slice group) {
  if (!access_allows(&call->request, ON_GROUP, group)) return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return kafka_text_is_valid(group) ? KAFKA_NONE : KAFKA_INVALID_GROUP_ID;
}

/* ------------------------------------------------------------------ OffsetCommit */

struct commit_call {
  struct group_offsets base; /* first */
  /* For TxnOffsetCommit, else NULL. The offsets take effect when the transaction commits. */
  const struct txn_offset_commit_request *txn_request;
  struct topic_set set;
};

static void commit_free(struct kafka_call *call) {
  topic_set_release(&((struct commit_call *)call->request.state)->set);
}

/* Converts the OffsetCommit response to a TxnOffsetCommit response. */
static void *commit_txn_response(struct kafka_call *call) {
  const struct offset_commit_response *given = call->response;
  struct txn_offset_commit_response *response =
      message_allocate(&call->request.arena, &txn_offset_commit_response_layout);
  if (!KAFKA_ARRAY(call, response->topics, txn_offset_commit_response_topics, given->topics.count))
    return response;
  for (int32_t t = 0; t < given->topics.count; t++) {
    const struct offset_commit_response_topics *topic = &given->topics.items[t];
    struct txn_offset_commit_response_topics *out = &response->topics.items[t];
    out->name = topic->name;
    out->topic_id = topic->topic_id;
    if (!KAFKA_ARRAY(call, out->partitions, txn_offset_commit_response_topics_partitions,
                     topic->partitions.count))
      return response;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      out->partitions.items[p].partition_index = topic->partitions.items[p].partition_index;
      out->partitions.items[p].error_code = topic->partitions.items[p].error_code;
    }
  }
  return response;
}

/* Responds, setting `error` on every partition that has no error yet. */
static void commit_respond(struct kafka_call *call, enum kafka_error error) {
  struct offset_commit_response *response = call->response;
  for (int32_t t = 0; t < response->topics.count; t++) {
    for (int32_t p = 0; p < response->topics.items[t].partitions.count; p++) {
      struct offset_commit_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      if (row->error_code == KAFKA_NONE) row->error_code = (int16_t)error;
    }
  }
  if (((struct commit_call *)call->request.state)->txn_request)
    call->response = commit_txn_response(call);
  kafka_respond(call);
}

static void commit_on_done(struct request *request, enum classic_status status) {
  struct kafka_call *call = kafka_call_of(request);
  if (status == CLASSIC_UNKNOWN_GROUP) {
    commit_respond(call, call->version >= 9 ? KAFKA_GROUP_ID_NOT_FOUND : KAFKA_ILLEGAL_GENERATION);
  } else {
    commit_respond(call, kafka_group_error(status));
  }
}

static void commit_on_txn_result(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  parked_end(call->request.state);
  enum kafka_error error = kafka_transaction_error(call, result);
  /* Older versions do not know this error (KIP-1319). */
  if (error == KAFKA_STALE_MEMBER_EPOCH && call->version < TXN_NAMES_BY_ID) {
    error = KAFKA_ILLEGAL_GENERATION;
  }
  commit_respond(call, error);
}

static void commit_in_transaction(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct commit_call *commit = call->request.state;
  const struct txn_offset_commit_request *request = commit->txn_request;
  const struct txn_producer session = {request->transactional_id, request->producer_id,
                                       request->producer_epoch};
  txn_producer_add_offsets(base, &session, call->version >= BEGINS_TRANSACTIONS, &commit->base,
                           commit_on_txn_result);
}

static enum kafka_error commit_add(struct commit_call *commit, const struct topic_set_item *topic,
                                   const struct offset_commit_request_topics_partitions *row) {
  enum kafka_error error = kafka_partition_error(topic, row->partition_index);
  if (error) return error;
  if (storable_text_length(row->committed_metadata) > MAX_METADATA) {
    return KAFKA_OFFSET_METADATA_TOO_LARGE;
  }
  group_offsets_add(&commit->base, topic->topic->log_id, row->partition_index,
                    row->committed_offset, row->committed_leader_epoch, row->committed_metadata);
  return KAFKA_NONE;
}

static void commit_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct offset_commit_request *request = call->body;
  struct offset_commit_response *response = call->response;
  struct commit_call *commit = call->request.state;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct offset_commit_request_topics *topic = &request->topics.items[t];
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      enum kafka_error error =
          commit_add(commit, &commit->set.items[t], &topic->partitions.items[p]);
      response->topics.items[t].partitions.items[p].error_code = (int16_t)error;
    }
  }
  group_offsets_commit(&call->request, &commit->base);
}

static void commit_begin(struct kafka_call *call, bool by_id,
                         const struct txn_offset_commit_request *txn_request) {
  const struct offset_commit_request *request = call->body;
  struct offset_commit_response *response = call->response;
  struct commit_call *commit = arena_allocate_zeroed(&call->request.arena, sizeof *commit);
  call->request.state = commit;
  call->on_free = commit_free;
  commit->base.base.group = request->group_id;
  commit->base.member = request->member_id;
  commit->base.instance = request->group_instance_id;
  commit->base.generation = request->generation_id_or_member_epoch;
  commit->base.retention_ms = request->retention_time_ms;
  commit->base.predates_member_epochs = call->version < HAS_MEMBER_EPOCH;
  commit->base.on_done = commit_on_done;
  commit->txn_request = txn_request;
  if (txn_request) commit->base.base.query = commit_in_transaction;
  if (!kafka_topics_begin(&commit->set, call, request->topics.count)) return;
  commit->set.on_done = commit_on_topics;
  commit->set.error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, offset_commit_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct offset_commit_request_topics *topic = &request->topics.items[t];
    struct offset_commit_response_topics *out = &response->topics.items[t];
    out->name = commit->set.items[t].name = topic->name;
    out->topic_id = topic->topic_id;
    if (by_id) commit->set.items[t].id = &topic->topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, out->partitions, offset_commit_response_topics_partitions,
                             topic->partitions.count))
      return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      out->partitions.items[p].partition_index = topic->partitions.items[p].partition_index;
    }
  }
  enum kafka_error error = commits_check_group(call, request->group_id);
  if (error == KAFKA_NONE && !(kafka_text_is_valid(request->member_id) &&
                               kafka_text_is_valid(request->group_instance_id))) {
    error = KAFKA_UNKNOWN_MEMBER_ID;
  }
  if (txn_request &&
      !(access_allows(&call->request, ON_TRANSACTIONAL_ID, txn_request->transactional_id) &&
        kafka_text_is_valid(txn_request->transactional_id))) {
    error = KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
  }
  if (txn_request && error == KAFKA_NONE) {
    if (request->group_id.length == 0) error = KAFKA_INVALID_GROUP_ID;
    if (txn_request->transactional_id.length == 0) error = KAFKA_INVALID_REQUEST;
  }
  if (error) {
    commit_respond(call, error);
  } else {
    topic_set_find(&commit->set);
  }
}

void kafka_handle_offset_commit(struct kafka_call *call) {
  commit_begin(call, call->version >= NAMES_BY_ID, NULL);
}

/* ------------------------------------------------------------------ TxnOffsetCommit */

/* Converts the request to an OffsetCommit, which differs only in the final SQL call. */
void kafka_handle_txn_offset_commit(struct kafka_call *call) {
  const struct txn_offset_commit_request *request = call->body;
  struct offset_commit_request *commit =
      message_allocate(&call->request.arena, &offset_commit_request_layout);
  commit->group_id = request->group_id;
  commit->generation_id_or_member_epoch = request->generation_id_or_member_epoch;
  commit->member_id = request->member_id;
  commit->group_instance_id = request->group_instance_id;
  if (!KAFKA_ARRAY_OR_FAIL(call, commit->topics, offset_commit_request_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct txn_offset_commit_request_topics *topic = &request->topics.items[t];
    struct offset_commit_request_topics *copy = &commit->topics.items[t];
    copy->name = topic->name;
    copy->topic_id = topic->topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, copy->partitions, offset_commit_request_topics_partitions,
                             topic->partitions.count))
      return;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      const struct txn_offset_commit_request_topics_partitions *row = &topic->partitions.items[p];
      copy->partitions.items[p] = (struct offset_commit_request_topics_partitions){
          .partition_index = row->partition_index,
          .committed_offset = row->committed_offset,
          .committed_leader_epoch = row->committed_leader_epoch,
          .committed_metadata = row->committed_metadata};
    }
  }
  call->body = commit;
  call->response = message_allocate(&call->request.arena, &offset_commit_response_layout);
  commit_begin(call, call->version >= TXN_NAMES_BY_ID, request);
}

/* ------------------------------------------------------------------ OffsetFetch */

/* Up to v7 a request names one group; v8 (KIP-709) has an array of groups. Older requests are
 * converted to the v8 form. */
struct fetch_offsets {
  struct topic_set set; /* first; topics of the current group */
  int32_t group;
  const struct offset_fetch_request_groups *wanted;
  struct offset_fetch_response_groups *results;
  int32_t count;
  struct committed_offsets offsets; /* of the current group */
};

static void fetch_offsets_next(struct kafka_call *call);

static void fetch_offsets_fill(struct kafka_call *call, const struct committed_offset *offset,
                               struct offset_fetch_response_groups_topics_partitions *out) {
  const struct offset_fetch_request *request = call->body;
  if (request->require_stable && offset->is_pending) {
    out->error_code = KAFKA_UNSTABLE_OFFSET_COMMIT;
    return;
  }
  out->committed_offset = offset->next_offset;
  out->committed_leader_epoch = offset->leader_epoch;
  if (offset->metadata.data) out->metadata = offset->metadata;
}

static void fetch_offsets_clear(struct offset_fetch_response_groups_topics_partitions *out,
                                int32_t partition) {
  out->partition_index = partition;
  out->committed_offset = -1;
  out->metadata = slice_text("");
}

static void fetch_offsets_end_group(struct kafka_call *call) {
  struct fetch_offsets *fetch = call->request.state;
  topic_set_release(&fetch->set);
  fetch->group++;
  fetch_offsets_next(call);
}

/* Returns all committed offsets of the group, except for topics that the client may not read. */
static void fetch_offsets_take_all(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  struct fetch_offsets *fetch = call->request.state;
  struct offset_fetch_response_groups *out = &fetch->results[fetch->group];
  if (!KAFKA_ARRAY_OR_FAIL(call, out->topics, offset_fetch_response_groups_topics,
                           fetch->set.count))
    return;
  out->topics.count = 0;
  for (int32_t t = 0; t < fetch->offsets.topic_count; t++) {
    const struct committed_topic *found = &fetch->offsets.topics[t];
    int error = fetch->set.items[t].error;
    /* Omitting the topic silently would make the client reset its offsets. */
    if (error == KAFKA_COORDINATOR_NOT_AVAILABLE) out->error_code = (int16_t)error;
    if (error) continue;
    struct offset_fetch_response_groups_topics *topic = &out->topics.items[out->topics.count++];
    topic->name = found->name;
    topic->topic_id = brokers_topic_id(base, found->salted_log_id);
    if (!KAFKA_ARRAY_OR_FAIL(call, topic->partitions,
                             offset_fetch_response_groups_topics_partitions,
                             found->partition_count))
      return;
    topic->partitions.count = 0;
    for (int32_t p = 0; p < found->partition_count; p++) {
      struct offset_fetch_response_groups_topics_partitions *row =
          &topic->partitions.items[topic->partitions.count];
      fetch_offsets_clear(row, found->partitions[p].partition);
      fetch_offsets_fill(call, &found->partitions[p], row);
      if (found->partitions[p].is_committed || row->error_code) topic->partitions.count++;
    }
    if (topic->partitions.count == 0) out->topics.count--;
  }
  fetch_offsets_end_group(call);
}

static void fetch_offsets_authorize_all(struct kafka_call *call) {
  struct fetch_offsets *fetch = call->request.state;
  if (!kafka_topics_begin(&fetch->set, call, fetch->offsets.topic_count)) return;
  fetch->set.on_done = fetch_offsets_take_all;
  fetch->set.error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
  for (int32_t t = 0; t < fetch->offsets.topic_count; t++) {
    fetch->set.items[t].name = fetch->offsets.topics[t].name;
  }
  topic_set_find(&fetch->set);
}

/* Fills in the committed offsets of the partitions listed by fetch_offsets_list(). */
static void fetch_offsets_take(struct kafka_call *call) {
  const struct fetch_offsets *fetch = call->request.state;
  struct offset_fetch_response_groups *out = &fetch->results[fetch->group];
  for (int32_t t = 0; t < out->topics.count; t++) {
    const struct topic_set_item *item = &fetch->set.items[t];
    if (item->topic == NULL || item->error) continue;
    for (int32_t p = 0; p < out->topics.items[t].partitions.count; p++) {
      struct offset_fetch_response_groups_topics_partitions *row =
          &out->topics.items[t].partitions.items[p];
      const struct committed_offset *offset =
          committed_offsets_find(fetch->offsets, item->name, row->partition_index);
      if (offset) fetch_offsets_fill(call, offset, row);
    }
  }
  fetch_offsets_end_group(call);
}

static void fetch_offsets_on_result(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct fetch_offsets *fetch = call->request.state;
  if (result->status != CONTROL_OK) {
    fetch->results[fetch->group].error_code = (int16_t)kafka_group_failure(result);
    fetch_offsets_end_group(call);
    return;
  }
  fetch->offsets = committed_offsets_decode(base, result);
  if (fetch->wanted[fetch->group].topics.count < 0) {
    fetch_offsets_authorize_all(call);
  } else {
    fetch_offsets_take(call);
  }
}

/* An unknown topic name just has no offsets. An unknown topic ID is an error. */
static enum kafka_error fetch_offsets_error(const struct topic_set_item *topic) {
  bool is_name =
      topic->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || topic->error == KAFKA_INVALID_TOPIC;
  return is_name ? KAFKA_NONE : topic->error;
}

/* Adds every requested partition to the response, with offset -1. */
static bool fetch_offsets_list(struct kafka_call *call,
                               const struct offset_fetch_request_groups *wanted,
                               struct offset_fetch_response_groups *out) {
  if (wanted->topics.count < 0) return true;
  if (!KAFKA_ARRAY(call, out->topics, offset_fetch_response_groups_topics, wanted->topics.count))
    return false;
  for (int32_t t = 0; t < wanted->topics.count; t++) {
    const struct offset_fetch_request_groups_topics *topic = &wanted->topics.items[t];
    struct offset_fetch_response_groups_topics *row = &out->topics.items[t];
    row->name = topic->name;
    row->topic_id = topic->topic_id;
    if (!KAFKA_ARRAY(call, row->partitions, offset_fetch_response_groups_topics_partitions,
                     topic->partition_indexes.count))
      return false;
    for (int32_t p = 0; p < topic->partition_indexes.count; p++) {
      fetch_offsets_clear(&row->partitions.items[p], topic->partition_indexes.items[p]);
    }
  }
  return true;
}

static void fetch_offsets_query(struct kafka_call *call) {
  struct request *base = &call->request;
  struct fetch_offsets *fetch = call->request.state;
  const struct offset_fetch_request_groups *wanted = &fetch->wanted[fetch->group];
  struct offset_fetch_response_groups *out = &fetch->results[fetch->group];
  struct partition_list list = {0};
  for (int32_t t = 0; t < wanted->topics.count; t++) {
    const struct offset_fetch_request_groups_topics *topic = &wanted->topics.items[t];
    const struct topic_set_item *found = &fetch->set.items[t];
    struct offset_fetch_response_groups_topics *row = &out->topics.items[t];
    for (int32_t p = 0; p < topic->partition_indexes.count; p++) {
      row->partitions.items[p].error_code = (int16_t)fetch_offsets_error(found);
      if (found->error) continue;
      partition_list_add(&list, found->topic->log_id, topic->partition_indexes.items[p]);
    }
  }
  committed_offsets_fetch(base, wanted->group_id, wanted->topics.count < 0 ? NULL : &list,
                          fetch_offsets_on_result);
}

static void fetch_offsets_on_checked(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct fetch_offsets *fetch = base->state;
  struct offset_fetch_response_groups *out = &fetch->results[fetch->group];
  out->error_code = (int16_t)kafka_group_error(group_offsets_fetch_status(result));
  if (out->error_code) {
    out->topics.count = 0;
    fetch_offsets_end_group(call);
  } else {
    fetch_offsets_query(call);
  }
}

/* Since v9, a member of a consumer group sends its ID and epoch (KIP-848). */
static void fetch_offsets_on_topics(struct request *base) {
  const struct fetch_offsets *fetch = base->state;
  const struct offset_fetch_request_groups *wanted = &fetch->wanted[fetch->group];
  if (wanted->member_id.data == NULL && wanted->member_epoch < 0) {
    fetch_offsets_query(kafka_call_of(base));
    return;
  }
  struct slice member = kafka_text_is_valid(wanted->member_id) ? wanted->member_id : slice_text("");
  group_offsets_check_fetch(base, wanted->group_id, member, wanted->member_epoch,
                            fetch_offsets_on_checked);
}

static void fetch_offsets_respond_old(struct kafka_call *call,
                                      const struct offset_fetch_response_groups *out) {
  struct offset_fetch_response *response = call->response;
  response->error_code = out->error_code;
  if (!KAFKA_ARRAY(call, response->topics, offset_fetch_response_topics, out->topics.count)) return;
  for (int32_t t = 0; t < response->topics.count; t++) {
    const struct offset_fetch_response_groups_topics *from = &out->topics.items[t];
    struct offset_fetch_response_topics *topic = &response->topics.items[t];
    topic->name = from->name;
    if (!KAFKA_ARRAY(call, topic->partitions, offset_fetch_response_topics_partitions,
                     from->partitions.count))
      return;
    for (int32_t p = 0; p < from->partitions.count; p++) {
      topic->partitions.items[p] = (struct offset_fetch_response_topics_partitions){
          .partition_index = from->partitions.items[p].partition_index,
          .committed_offset = from->partitions.items[p].committed_offset,
          .committed_leader_epoch = from->partitions.items[p].committed_leader_epoch,
          .metadata = from->partitions.items[p].metadata,
          .error_code = from->partitions.items[p].error_code,
      };
      /* v1 has no top-level error code. Without an error the client would reset its offsets. */
      if (call->version < 2 && out->error_code) {
        topic->partitions.items[p].error_code = out->error_code;
      }
    }
  }
}

/* Reports an unavailable database as COORDINATOR_LOAD_IN_PROGRESS for the whole group, which all
 * clients retry. After COORDINATOR_NOT_AVAILABLE, or an error for a single partition, librdkafka
 * keeps its assignment but never fetches from those partitions. */
static void fetch_offsets_make_retriable(struct offset_fetch_response_groups *out) {
  bool is_unavailable = out->error_code == KAFKA_COORDINATOR_NOT_AVAILABLE;
  for (int32_t t = 0; t < out->topics.count; t++) {
    for (int32_t p = 0; p < out->topics.items[t].partitions.count; p++) {
      int16_t *error = &out->topics.items[t].partitions.items[p].error_code;
      if (*error != KAFKA_COORDINATOR_NOT_AVAILABLE) continue;
      *error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
      is_unavailable = true;
    }
  }
  if (is_unavailable) out->error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
}

static void fetch_offsets_respond(struct kafka_call *call) {
  struct offset_fetch_response *response = call->response;
  const struct fetch_offsets *fetch = call->request.state;
  for (int32_t g = 0; g < fetch->count; g++) fetch_offsets_make_retriable(&fetch->results[g]);
  if (call->version >= 8) {
    response->groups.items = fetch->results;
    response->groups.count = fetch->count;
  } else {
    fetch_offsets_respond_old(call, fetch->results);
  }
  kafka_respond(call);
}

static void fetch_offsets_next(struct kafka_call *call) {
  struct fetch_offsets *fetch = call->request.state;
  for (; fetch->group < fetch->count; fetch->group++) {
    const struct offset_fetch_request_groups *wanted = &fetch->wanted[fetch->group];
    struct offset_fetch_response_groups *out = &fetch->results[fetch->group];
    out->group_id = wanted->group_id;
    out->error_code = (int16_t)commits_check_group(call, wanted->group_id);
    if (!fetch_offsets_list(call, wanted, out)) break;
    if (out->error_code) continue;
    if (!kafka_topics_begin(&fetch->set, call, wanted->topics.count)) return;
    fetch->set.on_done = fetch_offsets_on_topics;
    fetch->set.error_if_unavailable = KAFKA_COORDINATOR_NOT_AVAILABLE;
    for (int32_t t = 0; t < wanted->topics.count; t++) {
      fetch->set.items[t].name = wanted->topics.items[t].name;
      if (call->version >= NAMES_BY_ID) {
        fetch->set.items[t].id = &wanted->topics.items[t].topic_id;
      }
    }
    topic_set_find(&fetch->set);
    return;
  }
  fetch_offsets_respond(call);
}

/* Converts a request before v8 to a v8 request with one group. */
static void fetch_offsets_take_old(struct kafka_call *call, struct fetch_offsets *fetch) {
  const struct offset_fetch_request *request = call->body;
  struct offset_fetch_request_groups *group =
      message_allocate(&call->request.arena, &offset_fetch_request_groups_layout);
  group->group_id = request->group_id;
  if (request->topics.count > 0 &&
      !KAFKA_ARRAY(call, group->topics, offset_fetch_request_groups_topics,
                   request->topics.count)) {
    return;
  }
  group->topics.count = request->topics.count;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct offset_fetch_request_topics *from = &request->topics.items[t];
    group->topics.items[t].name = from->name;
    group->topics.items[t].partition_indexes.items = from->partition_indexes.items;
    group->topics.items[t].partition_indexes.count = from->partition_indexes.count;
  }
  fetch->wanted = group;
  fetch->count = 1;
}

void kafka_handle_offset_fetch(struct kafka_call *call) {
  const struct offset_fetch_request *request = call->body;
  struct fetch_offsets *fetch = kafka_topics_create(call, sizeof *fetch);
  if (call->version >= 8) {
    fetch->wanted = request->groups.items;
    fetch->count = request->groups.count;
  } else {
    fetch_offsets_take_old(call, fetch);
  }
  fetch->results = message_try_allocate(&call->request.arena, &offset_fetch_response_groups_layout,
                                        fetch->count);
  if (kafka_check_allocation(call, fetch->results != NULL)) fetch_offsets_next(call);
}
