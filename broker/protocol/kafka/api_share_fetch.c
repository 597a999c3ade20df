/* ShareFetch and ShareAcknowledge (KIP-932; RENEW: KIP-1222).
 *
 * ShareFetch first applies its acknowledgements and then acquires records. Each partition has a
 * separate error code for each step. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "log/read/fetcher.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/fetch.h"
#include "protocol/kafka/fetch_encoding.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/share_session.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/wire/record_batch.h"
#include "queue/share_group.h"
#include "server/brokers.h"

/* Caps on a response, regardless of the limits in the request. */
#define MAX_RECORDS 10000
#define MAX_BYTES (16 << 20)

/* Both requests have the same layout for topics. */
typedef struct share_fetch_request_topics share_topic;
typedef struct share_fetch_request_topics_partitions share_partition;
typedef struct share_fetch_request_topics_partitions_acknowledgement_batches share_ack_batch;
_Static_assert(
    sizeof(share_topic) == sizeof(struct share_acknowledge_request_topics) &&
        sizeof(share_partition) == sizeof(struct share_acknowledge_request_topics_partitions) &&
        sizeof(share_ack_batch) ==
            sizeof(struct share_acknowledge_request_topics_partitions_acknowledgement_batches),
    "the topics of both requests differ");

/* One partition of a request. */
struct share_part {
  struct share_session_partition base; /* first */
  bool is_read;                        /* records are to be acquired */
  const share_partition *acks;         /* its acknowledgements, or NULL */
  const struct topic *topic;           /* valid if there is no error */
  enum kafka_error error, ack_error;
  const struct share_range *ranges; /* acquired ranges */
  unsigned range_count;
  struct buffer records; /* their encoded records */
};

struct share_call {
  struct share_acquire base;     /* first */
  struct share_session *session; /* taken from the connection until the request ends */
  int32_t epoch;
  bool may_renew;
  bool acquires;            /* records are acquired after acknowledging */
  struct share_part *parts; /* sorted, without duplicates */
  unsigned part_count;
  struct topic_set set;
  void (*then)(struct kafka_call *call); /* called after acknowledging */
};

/* Ends a session whose connection has closed. */
static void share_abandon(struct front_end *front_end, struct share_session *session) {
  if (session == NULL) return;
  share_release_abandoned(front_end, slice_text(session->group), slice_text(session->member),
                          session->deliveries, session->delivery_count);
  share_session_free(session);
}

/* If the client has disconnected, its records are released only now, after its acknowledgements. */
static void share_free(struct kafka_call *call) {
  struct share_call *share = call->request.state;
  struct kafka_client *client = kafka_client_of(call);
  if (share->epoch == SHARE_SESSION_ENDS) {
    share_session_free(share->session);
  } else if (client) {
    client->share = share->session;
  } else {
    share_abandon(call->request.front_end, share->session);
  }
  for (unsigned i = 0; i < share->part_count; i++) buffer_release(&share->parts[i].records);
  share_acquire_release(&share->base);
  topic_set_release(&share->set);
}

/* ------------------------------------------------------------------ acknowledgements */

enum acknowledge_type { TYPE_GAP, TYPE_ACCEPT, TYPE_RELEASE, TYPE_REJECT, TYPE_RENEW };

/* Batches must ascend without overlap, and have either one type or one type per offset. */
static bool acks_are_valid(const struct share_call *share, const share_partition *acks) {
  int8_t greatest = share->may_renew ? TYPE_RENEW : TYPE_REJECT;
  int64_t next = 0;
  for (int32_t i = 0; i < acks->acknowledgement_batches.count; i++) {
    const share_ack_batch *batch = &acks->acknowledgement_batches.items[i];
    int32_t types = batch->acknowledge_types.count;
    if (batch->first_offset < next || batch->last_offset < batch->first_offset ||
        batch->last_offset == INT64_MAX || types < 1 ||
        (types > 1 && types - 1 != batch->last_offset - batch->first_offset)) {
      return false;
    }
    for (int32_t t = 0; t < types; t++) {
      int8_t type = batch->acknowledge_types.items[t];
      if (type < TYPE_GAP || type > greatest) return false;
    }
    next = batch->last_offset + 1;
  }
  return true;
}

/* Merges adjacent offsets of the same type into ranges. */
static void acks_add_batch(struct share_acks *all_acks, const struct share_part *part,
                           const share_ack_batch *batch) {
  static const enum share_ack_type outcomes[] = {[TYPE_GAP] = SHARE_ACK_GAP,
                                                 [TYPE_ACCEPT] = SHARE_ACK_ACCEPT,
                                                 [TYPE_RELEASE] = SHARE_ACK_RELEASE,
                                                 [TYPE_REJECT] = SHARE_ACK_REJECT,
                                                 [TYPE_RENEW] = SHARE_ACK_RENEW};
  const int8_t *types = batch->acknowledge_types.items;
  int32_t count = batch->acknowledge_types.count;
  int64_t first = batch->first_offset;
  for (int32_t i = 0; i < count; i++) {
    if (i + 1 < count && types[i + 1] == types[i]) continue;
    int64_t last = i + 1 < count ? batch->first_offset + i : batch->last_offset;
    share_acks_add(all_acks, part->topic->log_id, part->base.partition, first, last,
                   outcomes[types[i]]);
    first = last + 1;
  }
}

static void share_on_released(struct request *request, const struct control_result *result) {
  (void)result; /* on failure the acquisition locks just expire */
  struct kafka_call *call = kafka_call_of(request);
  ((struct share_call *)call->request.state)->then(call);
}

/* Appends a struct share_delivery for each run of offsets that the batch does not renew. */
static void acks_add_settled(struct buffer *settled, const struct share_part *part,
                             const share_ack_batch *batch) {
  const int8_t *types = batch->acknowledge_types.items;
  int32_t count = batch->acknowledge_types.count;
  struct share_delivery run = {.log_id = part->topic->log_id,
                               .partition = part->base.partition,
                               .first_offset = batch->first_offset};
  for (int32_t i = 0; i < count; i++) {
    bool is_renewed = types[i] == TYPE_RENEW;
    if (i + 1 < count && (types[i + 1] == TYPE_RENEW) == is_renewed) continue;
    run.last_offset = i + 1 < count ? batch->first_offset + i : batch->last_offset;
    if (!is_renewed) buffer_append(settled, &run, sizeof run);
    run.first_offset = run.last_offset + 1;
  }
}

static void share_on_acknowledged(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_call *share = call->request.state;
  if (result && result->status == CONTROL_OK)
    share->base.lock_duration_ms = share_lock_duration_ms(result);
  struct buffer settled = {0};
  for (unsigned i = 0; i < share->part_count && result; i++) {
    struct share_part *part = &share->parts[i];
    if (part->acks == NULL || part->ack_error) continue;
    if (result->status != CONTROL_OK) {
      part->ack_error = kafka_group_failure(result);
    } else if (!share_was_acknowledged(result, part->topic->log_id, part->base.partition)) {
      part->ack_error = KAFKA_INVALID_RECORD_STATE;
    } else {
      for (int32_t k = 0; k < part->acks->acknowledgement_batches.count; k++)
        acks_add_settled(&settled, part, &part->acks->acknowledgement_batches.items[k]);
    }
  }
  share_session_track(share->session, (struct share_delivery *)(void *)settled.data,
                      settled.length / sizeof(struct share_delivery));
  buffer_release(&settled);
  if (share->epoch == SHARE_SESSION_ENDS && share->session->delivery_count > 0) {
    share_release(request, share->base.base.group, share->base.worker, share->session->deliveries,
                  share->session->delivery_count, share_on_released);
  } else {
    share->then(call);
  }
}

static void share_on_topics(struct request *request) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_call *share = call->request.state;
  struct share_acks all_acks = {.group = share->base.base.group, .worker = share->base.worker};
  const struct topic_set_item *topic = share->set.items; /* one per topic ID, in part order */
  for (unsigned i = 0; i < share->part_count; i++) {
    struct share_part *part = &share->parts[i];
    if (memcmp(topic->id, &part->base.topic_id, sizeof part->base.topic_id) != 0) topic++;
    part->topic = topic->topic;
    part->error = (enum kafka_error)topic->error;
    if (!part->error &&
        (part->base.partition < 0 || part->base.partition >= part->topic->partition_count)) {
      part->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
    if (part->acks == NULL) continue;
    if (part->ack_error == KAFKA_NONE) part->ack_error = part->error;
    for (int32_t k = 0;
         k < part->acks->acknowledgement_batches.count && part->ack_error == KAFKA_NONE; k++) {
      acks_add_batch(&all_acks, part, &part->acks->acknowledgement_batches.items[k]);
    }
  }
  /* Either query also returns the acquisition lock duration, which every response contains. */
  if (all_acks.logs.count == 0 && share->acquires) {
    share_on_acknowledged(request, NULL);
  } else {
    share_acknowledge(request, &all_acks, share_on_acknowledged);
  }
}

/* ------------------------------------------------------------------ common request handling */

/* Merges the session's partitions with the acknowledged partitions of the request. */
static void share_merge_parts(struct share_call *share, struct arena *arena,
                              const struct share_session_partition *session_partitions,
                              unsigned partition_count, const share_topic *topics,
                              int32_t topic_count) {
  size_t capacity = partition_count;
  for (int32_t i = 0; i < topic_count; i++) capacity += (size_t)topics[i].partitions.count;
  struct share_part *parts =
      arena_try_allocate_zeroed(arena, array_bytes(capacity + 1, sizeof *parts));
  if (parts == NULL) return;
  unsigned count = 0;
  for (unsigned i = 0; i < partition_count; i++) {
    parts[count].base.topic_id = session_partitions[i].topic_id;
    parts[count].base.partition = session_partitions[i].partition;
    parts[count++].is_read = true;
  }
  for (int32_t i = 0; i < topic_count; i++) {
    for (int32_t k = 0; k < topics[i].partitions.count; k++) {
      const share_partition *acks = &topics[i].partitions.items[k];
      if (acks->acknowledgement_batches.count <= 0) continue;
      parts[count].base.topic_id = topics[i].topic_id;
      parts[count].base.partition = acks->partition_index;
      if (!acks_are_valid(share, acks)) parts[count].ack_error = KAFKA_INVALID_REQUEST;
      parts[count++].acks = acks;
    }
  }
  qsort(parts, count, sizeof *parts, share_session_partition_compare);
  share->parts = parts;
  for (unsigned i = 0; i < count; i++) {
    struct share_part *last = share->part_count > 0 ? &parts[share->part_count - 1] : NULL;
    if (last == NULL || share_session_partition_compare(last, &parts[i]) != 0) {
      parts[share->part_count++] = parts[i];
      continue;
    }
    last->is_read = last->is_read || parts[i].is_read;
    if (parts[i].acks == NULL) continue;
    last->ack_error = last->acks ? KAFKA_INVALID_REQUEST : parts[i].ack_error;
    last->acks = parts[i].acks;
  }
}

static void share_find_topics(struct kafka_call *call) {
  struct share_call *share = call->request.state;
  int32_t count = 0;
  struct message_uuid **ids =
      arena_try_allocate(&call->request.arena, array_bytes(share->part_count + 1, sizeof *ids));
  if (!kafka_check_allocation(call, ids != NULL)) return;
  for (unsigned i = 0; i < share->part_count; i++) {
    struct message_uuid *id = &share->parts[i].base.topic_id;
    if (count == 0 || memcmp(ids[count - 1], id, sizeof *id) != 0) ids[count++] = id;
  }
  if (!kafka_topics_begin(&share->set, call, count)) return;
  share->set.error_if_unavailable = KAFKA_STORAGE_ERROR;
  share->set.on_done = share_on_topics;
  for (int32_t i = 0; i < count; i++) share->set.items[i].id = ids[i];
  topic_set_find(&share->set);
}

/* Applies the acknowledgements and then calls `then`. `partition_count` is the number of the
 * session's partitions to include in the call: either all of them or 0. */
static void share_begin(struct kafka_call *call, const struct share_call *requested,
                        unsigned partition_count, const share_topic *topics, int32_t topic_count) {
  struct kafka_client *client = kafka_client_of(call);
  struct share_call *share = arena_allocate_zeroed(&call->request.arena, sizeof *share);
  *share = *requested;
  share->base.lock_duration_ms = SHARE_LOCK_DURATION_MS;
  call->request.state = share;
  call->on_free = share_free;
  share_merge_parts(share, &call->request.arena, client->share->partitions, partition_count, topics,
                    topic_count);
  share->session = client->share;
  client->share = NULL;
  share_find_topics(call);
}

void kafka_end_share_session(struct kafka_client *client) {
  share_abandon(client->base.front_end, client->share);
  client->share = NULL;
}

/* ------------------------------------------------------------------ common response handling */

/* Drops the parts that have nothing to report. */
static void share_keep_reported(struct share_call *share) {
  unsigned count = 0;
  for (unsigned i = 0; i < share->part_count; i++) {
    const struct share_part *part = &share->parts[i];
    if (part->acks || part->range_count > 0 || (part->is_read && part->error)) {
      share->parts[count++] = *part;
    }
  }
  share->part_count = count;
}

/* Counts the consecutive parts from `first` that belong to the same topic. */
static unsigned share_count_partitions(const struct share_call *share, unsigned first) {
  unsigned end = first + 1;
  while (end < share->part_count &&
         memcmp(&share->parts[end].base.topic_id, &share->parts[first].base.topic_id,
                sizeof(struct message_uuid)) == 0) {
    end++;
  }
  return end - first;
}

/* ------------------------------------------------------------------ ShareAcknowledge */

static void acknowledge_respond(struct kafka_call *call) {
  struct share_acknowledge_response *response = call->response;
  struct share_call *share = call->request.state;
  for (unsigned i = 0; i < share->part_count; i++) share->parts[i].is_read = false;
  share_keep_reported(share);
  response->acquisition_lock_timeout_ms = share->base.lock_duration_ms;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, share_acknowledge_response_responses,
                           share->part_count))
    return;
  response->responses.count = 0;
  for (unsigned first = 0, count; first < share->part_count; first += count) {
    struct share_acknowledge_response_responses *topic =
        &response->responses.items[response->responses.count++];
    count = share_count_partitions(share, first);
    topic->topic_id = share->parts[first].base.topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, topic->partitions,
                             share_acknowledge_response_responses_partitions, count))
      return;
    for (unsigned i = 0; i < count; i++) {
      topic->partitions.items[i].partition_index = share->parts[first + i].base.partition;
      topic->partitions.items[i].error_code = (int16_t)share->parts[first + i].ack_error;
    }
  }
  kafka_respond(call);
}

void kafka_handle_share_acknowledge(struct kafka_call *call) {
  const struct share_acknowledge_request *request = call->body;
  struct share_acknowledge_response *response = call->response;
  struct kafka_client *client = kafka_client_of(call);
  enum kafka_error error = kafka_check_share_member(call, request->group_id, request->member_id);
  if (!error) {
    error = request->share_session_epoch == SHARE_SESSION_BEGINS
                ? KAFKA_INVALID_SHARE_SESSION_EPOCH
                : share_session_advance(&client->share, request->group_id, request->member_id,
                                        request->share_session_epoch);
  }
  if (error) {
    response->error_code = (int16_t)error;
    kafka_respond(call);
    return;
  }
  share_begin(call,
              &(struct share_call){.base.base.group = request->group_id,
                                   .base.worker = request->member_id,
                                   .epoch = request->share_session_epoch,
                                   .may_renew = request->is_renew_ack,
                                   .then = acknowledge_respond},
              0, (const share_topic *)request->topics.items, request->topics.count);
}

/* ------------------------------------------------------------------ ShareFetch */

enum acquire_mode { MODE_BATCH_OPTIMIZED, MODE_RECORD_LIMIT }; /* KIP-1206 */

/* Appends a range to the acquired records. As in Kafka, it is split where a batch begins after at
 * least `batch_size` offsets. */
static void fetch_list_range(const struct share_fetch_request *request,
                             const struct share_range *range,
                             struct share_fetch_response_responses_partitions *row) {
  struct share_fetch_response_responses_partitions_acquired_records rest = {
      .first_offset = range->first_offset,
      .last_offset = range->last_offset,
      .delivery_count = (int16_t)range->delivery_count};
  bool splits = request->share_acquire_mode == MODE_BATCH_OPTIMIZED;
  for (unsigned i = 0; splits && i < range->records.part_count; i++) {
    int64_t base = range->records.parts[i].batch->base_offset;
    if (base <= rest.first_offset || base > rest.last_offset ||
        base - rest.first_offset < request->batch_size)
      continue;
    row->acquired_records.items[row->acquired_records.count] = rest;
    row->acquired_records.items[row->acquired_records.count++].last_offset = base - 1;
    rest.first_offset = base;
  }
  row->acquired_records.items[row->acquired_records.count++] = rest;
}

static void fetch_fill(struct kafka_call *call, const struct share_part *part,
                       struct share_fetch_response_responses_partitions *row) {
  struct slice *records = arena_allocate(&call->request.arena, sizeof *records);
  *records = buffer_slice(&part->records);
  row->partition_index = part->base.partition;
  row->error_code = part->is_read ? (int16_t)part->error : 0;
  row->acknowledge_error_code = (int16_t)part->ack_error;
  row->records = (struct message_pieces){records, 1};
  size_t capacity = part->range_count;
  for (unsigned i = 0; i < part->range_count; i++) capacity += part->ranges[i].records.part_count;
  if (!KAFKA_ARRAY(call, row->acquired_records,
                   share_fetch_response_responses_partitions_acquired_records, capacity))
    return;
  row->acquired_records.count = 0;
  for (unsigned i = 0; i < part->range_count; i++)
    fetch_list_range(call->body, &part->ranges[i], row);
}

static void fetch_rows(struct kafka_call *call) {
  struct share_fetch_response *response = call->response;
  struct share_call *share = call->request.state;
  size_t bytes = 0;
  share_keep_reported(share);
  response->acquisition_lock_timeout_ms = share->base.lock_duration_ms;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, share_fetch_response_responses,
                           share->part_count))
    return;
  response->responses.count = 0;
  for (unsigned first = 0, count; first < share->part_count; first += count) {
    struct share_fetch_response_responses *topic =
        &response->responses.items[response->responses.count++];
    count = share_count_partitions(share, first);
    topic->topic_id = share->parts[first].base.topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, topic->partitions, share_fetch_response_responses_partitions,
                             count))
      return;
    for (unsigned i = 0; i < count; i++) {
      fetch_fill(call, &share->parts[first + i], &topic->partitions.items[i]);
      bytes += share->parts[first + i].records.length;
    }
  }
  response->throttle_time_ms = request_charge_quota(&call->request, QUOTA_FETCHED, bytes);
  kafka_respond(call);
}

static void fetch_encode_range(struct share_part *part, const struct log_batch *batch,
                               const struct share_range *range) {
  if (batch->packed.bytes.length && range->first_offset <= batch->base_offset &&
      range->last_offset >= batch->last_offset) {
    record_batch_encode_header(batch, &part->records);
    buffer_append_slice(&part->records, batch->packed.bytes);
  } else {
    record_batch_encode_compressed(batch, range->first_offset, range->last_offset,
                                   fetch_encoding_compression(batch, part->topic), &part->records);
  }
}

/* Runs on a worker thread for large responses. Encodes only the acquired records, since a stored
 * batch may have thousands more. */
static void fetch_encode(struct worker_job *job) {
  const struct share_call *share = request_of_job(job)->state;
  for (unsigned i = 0; i < share->part_count; i++) {
    struct share_part *part = &share->parts[i];
    for (unsigned l = 0; l < part->range_count; l++) {
      const struct share_range *range = &part->ranges[l];
      for (unsigned k = 0; k < range->records.part_count; k++) {
        fetch_encode_range(part, range->records.parts[k].batch, range);
      }
    }
  }
}

static void fetch_on_encoded(struct worker_job *job) {
  fetch_rows(kafka_call_of(request_of_job(job)));
}

static void fetch_fail(struct share_call *share, const struct control_result *result) {
  /* No records before the deadline, or the member has not joined yet. */
  bool is_empty = result->status == CONTROL_REJECTED || result->status == CONTROL_TIMED_OUT;
  enum kafka_error error = is_empty                           ? KAFKA_NONE
                           : result->status == CONTROL_FAILED ? KAFKA_UNKNOWN_SERVER_ERROR
                                                              : KAFKA_STORAGE_ERROR;
  for (unsigned i = 0; i < share->part_count; i++) {
    if (share->parts[i].error == KAFKA_NONE) share->parts[i].error = error;
  }
}

/* The ID of one of the call's topics. */
static const struct message_uuid *share_topic_id(const struct share_call *share, int64_t log_id) {
  const struct topic_set_item *item = share->set.items;
  while (item->topic == NULL || item->topic->log_id != log_id) item++;
  return item->id;
}

static void fetch_track_deliveries(struct share_call *share) {
  unsigned count = share->base.range_count;
  struct share_delivery *deliveries = memory_allocate_zeroed(count + 1, sizeof *deliveries);
  for (unsigned i = 0; i < count; i++) {
    const struct share_range *range = &share->base.ranges[i];
    deliveries[i] = (struct share_delivery){.log_id = range->log_id,
                                            .partition = range->partition,
                                            .attempt = range->delivery_count,
                                            .first_offset = range->first_offset,
                                            .last_offset = range->last_offset};
  }
  share_session_track(share->session, deliveries, count);
  free(deliveries);
}

static void fetch_on_acquired(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct share_call *share = call->request.state;
  size_t bytes = 0, cost = 0;
  if (result->status != CONTROL_OK) {
    fetch_fail(share, result);
    fetch_rows(call);
    return;
  }
  fetch_track_deliveries(share);
  for (unsigned i = 0; i < share->base.range_count; i++) {
    const struct share_range *range = &share->base.ranges[i];
    const struct share_session_partition key = {.topic_id = *share_topic_id(share, range->log_id),
                                                .partition = range->partition};
    struct share_part *part = bsearch(&key, share->parts, share->part_count, sizeof *share->parts,
                                      share_session_partition_compare);
    if (part->range_count++ == 0) part->ranges = range;
    fetcher_count_delivered(&range->records, range->last_offset + 1);
    bytes += range->records.bytes;
    for (unsigned k = 0; k < range->records.part_count; k++) {
      const struct log_batch *batch = range->records.parts[k].batch;
      cost += fetch_encoding_cost(batch, fetch_encoding_compression(batch, part->topic));
    }
  }
  call->request.job.run = fetch_encode;
  call->request.job.done = fetch_on_encoded;
  if (cost > FETCH_ENCODING_LOOP_COST) {
    request_set_charge(request, call->request.charged + bytes);
    worker_pool_submit(call->request.front_end->services.workers, &call->request.job);
  } else {
    fetch_encode(&call->request.job);
    fetch_on_encoded(&call->request.job);
  }
}

static size_t fetch_measure(const struct share_acquire *acquire, const struct log_record *record) {
  (void)acquire;
  return packed_measure_record(record);
}

/* Acquires records, after the acknowledgements have been applied. */
static void fetch_acquire(struct kafka_call *call) {
  const struct share_fetch_request *request = call->body;
  struct share_call *share = call->request.state;
  if (!share->acquires || call->request.client == NULL) {
    fetch_rows(call);
    return;
  }
  share->base.sources = arena_try_allocate_zeroed(
      &call->request.arena, array_bytes(share->part_count, sizeof *share->base.sources));
  if (!kafka_check_allocation(call, share->base.sources != NULL)) return;
  for (unsigned i = 0; i < share->part_count; i++) {
    const struct share_part *part = &share->parts[i];
    if (!part->is_read || part->error) continue;
    share->base.sources[share->base.source_count++] =
        (struct share_source){.topic = part->topic, .partition = part->base.partition};
  }
  share->base.max_records = request->max_records < MAX_RECORDS ? request->max_records : MAX_RECORDS;
  share->base.max_bytes = request->max_bytes < MAX_BYTES ? request->max_bytes : MAX_BYTES;
  share->base.wait_ms = request->max_wait_ms < call->request.config->client_request_timeout_ms
                            ? request->max_wait_ms
                            : call->request.config->client_request_timeout_ms;
  share->base.measure = fetch_measure;
  share->base.batch_overhead = RECORD_BATCH_HEADER_SIZE;
  share->base.from_end = true;
  share->base.may_join_late = true; /* its next heartbeat tells it to rejoin */
  share->base.on_done = fetch_on_acquired;
  share_acquire(&call->request, &share->base);
}

/* Adds the request's partitions to the share session and removes the forgotten ones. */
static enum kafka_error fetch_change_session(struct kafka_call *call) {
  const struct share_fetch_request *request = call->body;
  struct kafka_client *client = kafka_client_of(call);
  size_t capacity = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    capacity += (size_t)request->topics.items[i].partitions.count;
  }
  for (int32_t i = 0; i < request->forgotten_topics_data.count; i++) {
    capacity += (size_t)request->forgotten_topics_data.items[i].partitions.count;
  }
  struct share_session_partition *added =
      arena_try_allocate(&call->request.arena, array_bytes(capacity + 1, sizeof *added));
  if (added == NULL) return KAFKA_UNKNOWN_SERVER_ERROR;
  unsigned added_count = 0, removed_count = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    const struct share_fetch_request_topics *topic = &request->topics.items[i];
    for (int32_t k = 0; k < topic->partitions.count; k++) {
      bool has_acks = topic->partitions.items[k].acknowledgement_batches.count > 0;
      if (has_acks && request->share_session_epoch == SHARE_SESSION_BEGINS) {
        return KAFKA_INVALID_REQUEST; /* a new session has no acquired records */
      }
      added[added_count++] = (struct share_session_partition){
          topic->topic_id, topic->partitions.items[k].partition_index,
          brokers_log_of_id(&call->request, &topic->topic_id)};
    }
  }
  struct share_session_partition *removed = added + added_count;
  for (int32_t i = 0; i < request->forgotten_topics_data.count; i++) {
    const struct share_fetch_request_forgotten_topics_data *topic =
        &request->forgotten_topics_data.items[i];
    for (int32_t k = 0; k < topic->partitions.count; k++) {
      removed[removed_count++] =
          (struct share_session_partition){topic->topic_id, topic->partitions.items[k],
                                           brokers_log_of_id(&call->request, &topic->topic_id)};
    }
  }
  return share_session_change(client->share, added, added_count, removed, removed_count);
}

void kafka_handle_share_fetch(struct kafka_call *call) {
  const struct share_fetch_request *request = call->body;
  struct share_fetch_response *response = call->response;
  struct kafka_client *client = kafka_client_of(call);
  enum kafka_error error = kafka_check_share_member(call, request->group_id, request->member_id);
  /* A request that renews locks must not wait for records (KIP-1222). */
  if (!error && request->is_renew_ack &&
      (request->max_bytes || request->min_bytes || request->max_records || request->max_wait_ms)) {
    error = KAFKA_INVALID_REQUEST;
  }
  if (!error) {
    error = share_session_advance(&client->share, request->group_id, request->member_id,
                                  request->share_session_epoch);
  }
  if (!error && request->share_session_epoch != SHARE_SESSION_ENDS) {
    error = fetch_change_session(call);
  }
  if (error) {
    response->error_code = (int16_t)error;
    kafka_respond(call);
    return;
  }
  share_begin(call,
              &(struct share_call){.base.base.group = request->group_id,
                                   .base.worker = request->member_id,
                                   .epoch = request->share_session_epoch,
                                   .may_renew = request->is_renew_ack,
                                   .acquires = request->max_records > 0 && request->max_bytes > 0 &&
                                               request->share_session_epoch != SHARE_SESSION_ENDS,
                                   .then = fetch_acquire},
              client->share->partition_count, request->topics.items, request->topics.count);
}
