/* ListOffsets (timestamp lookup: KIP-79; MAX_TIMESTAMP: KIP-734; the offsets of tiered storage:
 * KIP-405, KIP-1005, KIP-1023) and OffsetForLeaderEpoch (KIP-101, KIP-320). */
#include "admin/partition_logs.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/topics.h"
#include "topic/topics.h"

#define KNOWS_OFFSET_NOT_AVAILABLE 5

/* Special values of the timestamp in ListOffsets. */
enum wanted_time {
  WANTED_LATEST = -1,
  WANTED_EARLIEST = -2,
  WANTED_GREATEST_TIME = -3,
  WANTED_EARLIEST_LOCAL = -4,
  WANTED_LATEST_TIERED = -5,
  WANTED_EARLIEST_TO_TIER = -6,
};

/* Returns the first version that supports the timestamp value. */
static int wanted_since(int64_t time) {
  static const int versions[] = {1, 1, 7, 8, 9, 11};
  return time >= 0 ? 1 : time >= WANTED_EARLIEST_TO_TIER ? versions[-time - 1] : INT32_MAX;
}

struct offsets_call {
  struct topic_set set; /* first */
  struct partition_query *queries;
  void **rows; /* response partitions, one per query */
  unsigned count;
  int since; /* first version that supports KAFKA_STORAGE_ERROR */
};

static enum kafka_error offsets_unavailable_error(const struct kafka_call *call) {
  const struct offsets_call *offsets = call->request.state;
  return call->version < offsets->since ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR;
}

/* Returns NULL if it has ended the call. */
static struct offsets_call *offsets_begin(struct kafka_call *call, int32_t topics, int since,
                                          void (*on_topics)(struct request *)) {
  struct offsets_call *offsets = kafka_topics_create(call, sizeof *offsets);
  if (!kafka_topics_begin(&offsets->set, call, topics)) return NULL;
  offsets->set.on_done = on_topics;
  offsets->since = since;
  offsets->set.error_if_unavailable = offsets_unavailable_error(call);
  return offsets;
}

/* `capacity` is the number of partitions in the request. */
static void offsets_find_topics(struct kafka_call *call, unsigned capacity) {
  struct offsets_call *offsets = call->request.state;
  offsets->queries =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *offsets->queries));
  offsets->rows =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *offsets->rows));
  if (!kafka_check_allocation(call, offsets->rows != NULL)) return;
  topic_set_find(&offsets->set);
}

static void offsets_add(struct offsets_call *offsets, const struct topic *topic, int32_t partition,
                        int64_t number, void *row) {
  offsets->queries[offsets->count] = (struct partition_query){topic->log_id, partition, number};
  offsets->rows[offsets->count++] = row;
}

/* Maps a failed query to a partition error. */
static enum kafka_error offsets_error(const struct kafka_call *call,
                                      const struct control_result *result) {
  bool has_failed = result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED;
  return has_failed ? KAFKA_UNKNOWN_SERVER_ERROR : offsets_unavailable_error(call);
}

/* ------------------------------------------------------------------ ListOffsets */

static void list_offsets_fill(const struct kafka_call *call, struct log_offsets log, int64_t wanted,
                              int32_t requested_epoch,
                              struct list_offsets_response_topics_partitions *out) {
  const struct list_offsets_request *request = call->body;
  int64_t end = request->isolation_level != 0 ? log.last_stable_offset : log.high_watermark;
  out->error_code =
      (int16_t)(log.exists ? kafka_check_leader_epoch(requested_epoch, log.leader_epoch)
                           : KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
  if (out->error_code) return;
  if (wanted == WANTED_LATEST && log.is_catching_up) { /* after a failover (KIP-207) */
    out->error_code = call->version >= KNOWS_OFFSET_NOT_AVAILABLE ? KAFKA_OFFSET_NOT_AVAILABLE
                                                                  : KAFKA_LEADER_NOT_AVAILABLE;
  } else if (wanted == WANTED_LATEST) {
    out->offset = end;
  } else if (wanted == WANTED_EARLIEST) {
    out->offset = log.log_start_offset;
  } else if (wanted <= WANTED_EARLIEST_LOCAL) {
    if (log.has_match) out->offset = log.match_offset;
  } else if (log.is_unavailable) {
    out->error_code = (int16_t)offsets_unavailable_error(call);
  } else if (log.has_match && log.match_offset < end &&
             (wanted == WANTED_GREATEST_TIME || log.match_timestamp >= wanted)) {
    out->offset = log.match_offset;
    out->timestamp = log.match_timestamp;
  }
  if (out->offset < 0) return;
  out->leader_epoch = wanted == WANTED_LATEST ? log.leader_epoch : log.offset_epoch;
}

static void list_offsets_on_found(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct offsets_call *offsets = call->request.state;
  for (unsigned i = 0; i < offsets->count; i++) {
    struct list_offsets_response_topics_partitions *row = offsets->rows[i];
    int64_t wanted = row->timestamp; /* both stashed by list_offsets_on_topics() */
    int32_t requested_epoch = row->leader_epoch;
    row->timestamp = row->leader_epoch = -1;
    if (row->error_code) continue;
    if (result->status == CONTROL_OK) {
      list_offsets_fill(call, partition_logs_offsets(result, i), wanted, requested_epoch, row);
    } else {
      row->error_code = (int16_t)offsets_error(call, result);
    }
  }
  kafka_respond(call);
}

static int list_offsets_compare(const void *left, const void *right) {
  const struct partition_query *one = left, *other = right;
  if (one->log_id != other->log_id) return one->log_id < other->log_id ? -1 : 1;
  return (one->partition > other->partition) - (one->partition < other->partition);
}

/* Clients look results up by partition, so a request must not name one twice. */
static void list_offsets_reject_repeated(struct offsets_call *offsets, struct arena *arena) {
  const enum repeat *repeats = kafka_find_repeats(arena, offsets->queries, offsets->count,
                                                  sizeof *offsets->queries, list_offsets_compare);
  if (repeats == NULL) return;
  for (unsigned i = 0; i < offsets->count; i++) {
    struct list_offsets_response_topics_partitions *row = offsets->rows[i];
    if (repeats[i]) row->error_code = KAFKA_INVALID_REQUEST;
  }
}

static void list_offsets_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct list_offsets_request *request = call->body;
  struct list_offsets_response *response = call->response;
  struct offsets_call *offsets = call->request.state;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct topic_set_item *topic = &offsets->set.items[t];
    for (int32_t p = 0; p < request->topics.items[t].partitions.count; p++) {
      const struct list_offsets_request_topics_partitions *wanted =
          &request->topics.items[t].partitions.items[p];
      struct list_offsets_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      enum kafka_error error = kafka_partition_error(topic, wanted->partition_index);
      if (error == KAFKA_NONE && call->version < wanted_since(wanted->timestamp)) {
        error = KAFKA_UNSUPPORTED_VERSION;
      }
      row->partition_index = wanted->partition_index;
      row->error_code = (int16_t)error;
      if (error) continue;
      if (topic->topic == &kafka_offsets_topic) {
        /* Tools list the offsets of all topics, and fail as a whole if one has an error. */
        bool is_bound = wanted->timestamp < 0 && wanted->timestamp > WANTED_LATEST_TIERED;
        if (is_bound && wanted->timestamp != WANTED_GREATEST_TIME) row->offset = 0;
        continue;
      }
      /* INT64_MAX asks the query for the record with the maximum timestamp. If the client itself
       * sends INT64_MAX, the result is still correct, because list_offsets_fill() compares the
       * record's timestamp with the requested one. */
      int64_t time = wanted->timestamp == WANTED_GREATEST_TIME ? INT64_MAX : wanted->timestamp;
      row->timestamp = wanted->timestamp;
      row->leader_epoch = wanted->current_leader_epoch;
      bool needs_search = time != WANTED_LATEST && time != WANTED_EARLIEST;
      offsets_add(offsets, topic->topic, wanted->partition_index, needs_search ? time : NO_NUMBER,
                  row);
    }
  }
  if (offsets->count == 0) {
    kafka_respond(call);
  } else {
    list_offsets_reject_repeated(offsets, &base->arena);
    partition_logs_find_offsets(base, offsets->queries, offsets->count, list_offsets_on_found);
  }
}

void kafka_handle_list_offsets(struct kafka_call *call) {
  const struct list_offsets_request *request = call->body;
  struct list_offsets_response *response = call->response;
  struct offsets_call *offsets =
      offsets_begin(call, request->topics.count, 6, list_offsets_on_topics);
  if (offsets == NULL) return;
  unsigned capacity = 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, list_offsets_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct list_offsets_request_topics *topic = &request->topics.items[t];
    response->topics.items[t].name = offsets->set.items[t].name = topic->name;
    if (!KAFKA_ARRAY_OR_FAIL(call, response->topics.items[t].partitions,
                             list_offsets_response_topics_partitions, topic->partitions.count))
      return;
    capacity += (unsigned)topic->partitions.count;
  }
  offsets_find_topics(call, capacity);
}

/* ------------------------------------------------------------------ OffsetForLeaderEpoch */

/* A consumer whose position is beyond the end offset of its epoch has read records that were lost
 * in a failover, and seeks back to that offset. */
static void epochs_on_found(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct offsets_call *offsets = call->request.state;
  for (unsigned i = 0; i < offsets->count; i++) {
    struct offset_for_leader_epoch_response_topics_partitions *row = offsets->rows[i];
    int32_t requested_epoch = row->leader_epoch; /* stashed by epochs_on_topics() */
    row->leader_epoch = -1;
    if (result->status != CONTROL_OK) {
      row->error_code = (int16_t)offsets_error(call, result);
      continue;
    }
    const struct log_epoch_end end = partition_logs_epoch_end(result, i);
    row->error_code =
        (int16_t)(end.exists ? kafka_check_leader_epoch(requested_epoch, end.current_epoch)
                             : KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    if (row->error_code) continue;
    row->leader_epoch = end.leader_epoch;
    row->end_offset = end.end_offset;
  }
  kafka_respond(call);
}

static void epochs_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct offset_for_leader_epoch_request *request = call->body;
  struct offset_for_leader_epoch_response *response = call->response;
  struct offsets_call *offsets = call->request.state;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct topic_set_item *topic = &offsets->set.items[t];
    for (int32_t p = 0; p < request->topics.items[t].partitions.count; p++) {
      const struct offset_for_leader_epoch_request_topics_partitions *wanted =
          &request->topics.items[t].partitions.items[p];
      struct offset_for_leader_epoch_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      enum kafka_error error = kafka_partition_error(topic, wanted->partition);
      row->partition = wanted->partition;
      row->error_code = (int16_t)error;
      if (error || wanted->leader_epoch < 0) continue;
      if (topic->topic == &kafka_offsets_topic) {
        row->end_offset = row->leader_epoch = 0;
        continue;
      }
      row->leader_epoch = wanted->current_leader_epoch;
      offsets_add(offsets, topic->topic, wanted->partition, wanted->leader_epoch, row);
    }
  }
  if (offsets->count == 0) {
    kafka_respond(call);
  } else {
    partition_logs_find_epoch_ends(base, offsets->queries, offsets->count, epochs_on_found);
  }
}

void kafka_handle_offset_for_leader_epoch(struct kafka_call *call) {
  const struct offset_for_leader_epoch_request *request = call->body;
  struct offset_for_leader_epoch_response *response = call->response;
  struct offsets_call *offsets = offsets_begin(call, request->topics.count, 3, epochs_on_topics);
  if (offsets == NULL) return;
  unsigned capacity = 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, offset_for_leader_epoch_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct offset_for_leader_epoch_request_topics *topic = &request->topics.items[t];
    response->topics.items[t].topic = offsets->set.items[t].name = topic->topic;
    if (!KAFKA_ARRAY_OR_FAIL(call, response->topics.items[t].partitions,
                             offset_for_leader_epoch_response_topics_partitions,
                             topic->partitions.count))
      return;
    capacity += (unsigned)topic->partitions.count;
  }
  offsets_find_topics(call, capacity);
}
