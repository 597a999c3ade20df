/* ShareFetch and ShareAcknowledge (docs/reference/srwv-protocol.md#share-groups).
 *
 * ShareFetch applies its acknowledgements first. A partition whose acknowledgements fail returns
 * that error instead of records, so that the member notices before it continues. */
#include "log/read/fetcher.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"
#include "queue/share_group.h"

#define MAX_RECORDS 100
#define DEFAULT_BYTES (1 << 20)
#define MAX_BYTES (16 << 20)

/* Limit on acknowledgement types per request, since each may cost a query. */
#define MAX_TYPES 100000u

/* High watermark of a partition that was not read. */
#define NOT_KNOWN (-1)

/* Both requests have the same layout for acknowledgement batches. */
typedef struct srwv_share_fetch_request_topics_partitions_acknowledgements share_ack_batch;
_Static_assert(sizeof(share_ack_batch) ==
                   sizeof(struct srwv_share_acknowledge_request_topics_partitions_acknowledgements),
               "acknowledgement batch layouts differ");

/* One partition of a request. */
struct share_part {
  int32_t max_bytes;         /* ShareFetch only */
  const struct topic *topic; /* NULL: not found, see `error` */
  int32_t partition;
  enum srwv_error error;
  const share_ack_batch *batches;
  int32_t batch_count;
  const struct share_range *ranges; /* first acquired range, or NULL */
};

struct share_call {
  struct share_acquire base; /* first */
  struct share_part *parts;
  unsigned part_count;
};

/* ------------------------------------------------------------------ acknowledgements */

static const enum share_ack_type share_outcomes[] = {
    SHARE_ACK_GAP, SHARE_ACK_ACCEPT, SHARE_ACK_RELEASE, SHARE_ACK_REJECT, SHARE_ACK_RENEW};

static bool share_batch_is_valid(const share_ack_batch *batch) {
  if (batch->first_offset < 0 || batch->last_offset < batch->first_offset ||
      batch->last_offset == INT64_MAX || batch->types.length == 0 ||
      (int64_t)batch->types.length - 1 > batch->last_offset - batch->first_offset) {
    return false;
  }
  for (size_t i = 0; i < batch->types.length; i++) {
    if (batch->types.data[i] >= sizeof share_outcomes / sizeof *share_outcomes) return false;
  }
  return true;
}

/* There is one type per offset, and the last type applies to all remaining offsets. */
static void share_add_batch(struct share_acks *all_acks, const struct share_part *part,
                            const share_ack_batch *batch) {
  const uint8_t *types = batch->types.data;
  int64_t first = batch->first_offset;
  for (size_t i = 0; i < batch->types.length && first <= batch->last_offset; i++) {
    bool is_last = i + 1 == batch->types.length;
    if (!is_last && types[i + 1] == types[i]) continue;
    int64_t last = batch->first_offset + (int64_t)i;
    if (is_last || last > batch->last_offset) last = batch->last_offset;
    share_acks_add(all_acks, part->topic->log_id, part->partition, first, last,
                   share_outcomes[types[i]]);
    first = last + 1;
  }
}

/* Applies the acknowledgements. If there are none, `then` is called with a NULL result. */
static void share_apply_acks(struct srwv_call *call, struct share_call *share, struct slice group,
                             struct slice member,
                             void (*then)(struct request *request,
                                          const struct control_result *result)) {
  struct share_acks all_acks = {.group = group, .worker = member};
  size_t types = 0;
  for (unsigned i = 0; i < share->part_count; i++) {
    struct share_part *part = &share->parts[i];
    for (int32_t k = 0; k < part->batch_count && !part->error; k++) {
      types += part->batches[k].types.length;
      if (!share_batch_is_valid(&part->batches[k])) part->error = SRWV_INVALID_REQUEST;
      if (types > MAX_TYPES) part->error = SRWV_MESSAGE_TOO_LARGE;
    }
    for (int32_t k = 0; k < part->batch_count && !part->error; k++) {
      share_add_batch(&all_acks, part, &part->batches[k]);
    }
  }
  call->request.state = share;
  if (all_acks.logs.count == 0) {
    then(&call->request, NULL);
  } else {
    share_acknowledge(&call->request, &all_acks, then);
  }
}

/* Sets per-partition errors. If the query itself failed, responds and returns false. */
static bool share_read_ack_result(struct srwv_call *call, const struct control_result *result) {
  const struct share_call *share = call->request.state;
  if (result && srwv_query_failed(call, result)) return false;
  for (unsigned i = 0; i < share->part_count && result; i++) {
    struct share_part *part = &share->parts[i];
    if (part->error || part->batch_count <= 0) continue;
    if (!share_was_acknowledged(result, part->topic->log_id, part->partition)) {
      part->error = SRWV_ILLEGAL_GENERATION;
    }
  }
  return true;
}

static struct share_part share_part_of(const struct topic_set_item *item, int32_t partition,
                                       const void *batches, int32_t batch_count) {
  struct share_part part = {.topic = item->topic,
                            .partition = partition,
                            .error = (enum srwv_error)item->error,
                            .batches = batches,
                            .batch_count = batch_count};
  if (!part.error && (partition < 0 || partition >= item->topic->partition_count)) {
    part.error = SRWV_PARTITION_NOT_FOUND;
  }
  return part;
}

/* ------------------------------------------------------------------ ShareAcknowledge */

static void acknowledge_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_acknowledge_request *request = call->body;
  struct srwv_share_acknowledge_response *response = call->response;
  if (!share_read_ack_result(call, result)) return;
  const struct share_part *part = ((const struct share_call *)call->request.state)->parts;
  if (!SRWV_ARRAY_OR_FAIL(call, response->topics, share_acknowledge_response_topics,
                          request->topics.count))
    return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct srwv_share_acknowledge_response_topics *topic = &response->topics.items[i];
    topic->topic_id = request->topics.items[i].topic_id;
    if (!SRWV_ARRAY_OR_FAIL(call, topic->partitions, share_acknowledge_response_topics_partitions,
                            request->topics.items[i].partitions.count))
      return;
    for (int32_t j = 0; j < topic->partitions.count; j++, part++) {
      topic->partitions.items[j].partition = part->partition;
      topic->partitions.items[j].error_code = (int16_t)part->error;
    }
  }
  srwv_respond(call);
}

static void acknowledge_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_acknowledge_request *request = call->body;
  struct share_call *share = arena_allocate_zeroed(&call->request.arena, sizeof *share);
  size_t count = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    int32_t partitions = request->topics.items[i].partitions.count;
    count += partitions > 0 ? (size_t)partitions : 0;
  }
  share->parts =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count, sizeof *share->parts));
  if (!srwv_check_allocation(call, share->parts != NULL)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    for (int32_t j = 0; j < request->topics.items[i].partitions.count; j++) {
      const struct srwv_share_acknowledge_request_topics_partitions *requested =
          &request->topics.items[i].partitions.items[j];
      share->parts[share->part_count++] =
          share_part_of(&call->topics.items[i], requested->partition,
                        requested->acknowledgements.items, requested->acknowledgements.count);
    }
  }
  share_apply_acks(call, share, request->group_id, request->member_id, acknowledge_on_done);
}

void srwv_handle_share_acknowledge(struct srwv_call *call) {
  const struct srwv_share_acknowledge_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  if (!srwv_begin_topics(call, request->topics.count)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].id = &request->topics.items[i].topic_id;
  }
  call->topics.on_done = acknowledge_on_topics;
  topic_set_find(&call->topics);
}

/* ------------------------------------------------------------------ ShareFetch */

static bool fetch_is_of(const struct share_range *range, int64_t log_id, int32_t partition) {
  return range->log_id == log_id && range->partition == partition;
}

/* Assigns the acquired ranges to the parts. For a duplicate partition, the first part gets them. */
static void fetch_assign_ranges(const struct share_call *share) {
  for (unsigned i = 0; i < share->base.range_count; i++) {
    const struct share_range *range = &share->base.ranges[i];
    if (i > 0 && fetch_is_of(range, range[-1].log_id, range[-1].partition)) continue;
    struct share_part *part = share->parts;
    while (part->error || !fetch_is_of(range, part->topic->log_id, part->partition)) part++;
    part->ranges = range;
  }
}

static void fetch_append(struct srwv_call *call, const struct share_range *first,
                         const struct share_range *end,
                         struct srwv_share_fetch_response_topics_partitions *row,
                         struct buffer *records) {
  const struct share_range *range = first;
  while (range < end && fetch_is_of(range, first->log_id, first->partition)) range++;
  if (!SRWV_ARRAY(call, row->acquired, share_fetch_response_topics_partitions_acquired,
                  range - first))
    return;
  for (int32_t i = 0; i < row->acquired.count; i++) {
    struct visible_iterator iterator;
    struct log_record record;
    row->acquired.items[i].first_offset = first[i].first_offset;
    row->acquired.items[i].last_offset = first[i].last_offset;
    row->acquired.items[i].delivery_count = first[i].delivery_count;
    visible_iterator_begin(&iterator, &first[i].records);
    while (visible_iterator_next(&iterator, &record) && record.offset <= first[i].last_offset) {
      srwv_record_append(&record, iterator.records.batch->appended_at / 1000, records);
    }
  }
  row->high_watermark = range[-1].end_offset;
  row->records = buffer_slice(records);
}

static void fetch_build(struct srwv_call *call, struct buffer *out) {
  const struct srwv_share_fetch_request *request = call->body;
  struct srwv_share_fetch_response *response = call->response;
  const struct share_call *share = call->request.state;
  const struct share_part *part = share->parts;
  struct buffer *records = arena_try_allocate_zeroed(
      &call->request.arena, array_bytes(share->part_count, sizeof *records));
  if (!SRWV_ARRAY(call, response->topics, share_fetch_response_topics, request->topics.count))
    return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct srwv_share_fetch_response_topics *topic = &response->topics.items[i];
    topic->topic_id = request->topics.items[i].topic_id;
    if (!SRWV_ARRAY(call, topic->partitions, share_fetch_response_topics_partitions,
                    request->topics.items[i].partitions.count))
      break;
    for (int32_t j = 0; j < topic->partitions.count; j++, part++) {
      struct srwv_share_fetch_response_topics_partitions *row = &topic->partitions.items[j];
      row->partition = part->partition;
      row->error_code = (int16_t)part->error;
      if (call->item_error == SRWV_NONE) call->item_error = part->error;
      row->high_watermark = NOT_KNOWN;
      if (part->ranges == NULL) continue;
      fetch_append(call, part->ranges, share->base.ranges + share->base.range_count, row,
                   &records[part - share->parts]);
    }
  }
  message_encode(call->opcode->response, 0, response, out);
  for (unsigned i = 0; i < share->part_count; i++) buffer_release(&records[i]);
}

static void fetch_free(struct srwv_call *call) {
  share_acquire_release(call->request.state);
}

static void fetch_on_acquired(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct share_call *share = call->request.state;
  if (srwv_query_failed(call, result)) return;
  size_t bytes = 0;
  for (unsigned i = 0; i < share->base.range_count; i++) {
    const struct share_range *range = &share->base.ranges[i];
    fetcher_count_delivered(&range->records, range->last_offset + 1);
    bytes += range->records.bytes;
  }
  fetch_assign_ranges(share);
  srwv_respond_built(call, bytes, fetch_build);
}

static size_t fetch_measure(const struct share_acquire *acquire, const struct log_record *record) {
  (void)acquire;
  return srwv_record_size(record);
}

static void fetch_on_acknowledged(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_fetch_request *request = call->body;
  struct share_call *share = call->request.state;
  if (!share_read_ack_result(call, result)) return;
  share->base.sources = arena_try_allocate_zeroed(
      &call->request.arena, array_bytes(share->part_count, sizeof *share->base.sources));
  if (!srwv_check_allocation(call, share->base.sources != NULL)) return;
  for (unsigned i = 0; i < share->part_count; i++) {
    const struct share_part *part = &share->parts[i];
    if (part->error) continue;
    share->base.sources[share->base.source_count++] = (struct share_source){
        .topic = part->topic, .partition = part->partition, .max_bytes = part->max_bytes};
  }
  bool has_errors = share->base.source_count < share->part_count;
  share->base.base.group = request->group_id;
  share->base.worker = request->member_id;
  share->base.max_records = MAX_RECORDS;
  share->base.max_bytes = request->max_bytes <= 0          ? DEFAULT_BYTES
                          : request->max_bytes > MAX_BYTES ? MAX_BYTES
                                                           : request->max_bytes;
  share->base.measure = fetch_measure;
  share->base.needs_end_offsets = true;
  /* Errors are reported without waiting. */
  share->base.wait_ms = request->max_wait_ms > 0 && !has_errors ? request->max_wait_ms : 0;
  share->base.on_done = fetch_on_acquired;
  call->on_free = fetch_free;
  share_acquire(&call->request, &share->base);
}

static void fetch_on_topics(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_share_fetch_request *request = call->body;
  struct share_call *share = arena_allocate_zeroed(&call->request.arena, sizeof *share);
  size_t count = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    int32_t partitions = request->topics.items[i].partitions.count;
    count += partitions > 0 ? (size_t)partitions : 0;
  }
  share->parts =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count, sizeof *share->parts));
  if (!srwv_check_allocation(call, share->parts != NULL)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    for (int32_t j = 0; j < request->topics.items[i].partitions.count; j++) {
      const struct srwv_share_fetch_request_topics_partitions *requested =
          &request->topics.items[i].partitions.items[j];
      share->parts[share->part_count++] =
          share_part_of(&call->topics.items[i], requested->partition,
                        requested->acknowledgements.items, requested->acknowledgements.count);
      share->parts[share->part_count - 1].max_bytes = requested->max_bytes;
    }
  }
  share_apply_acks(call, share, request->group_id, request->member_id, fetch_on_acknowledged);
}

void srwv_handle_share_fetch(struct srwv_call *call) {
  const struct srwv_share_fetch_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  if (!srwv_begin_topics(call, request->topics.count)) return;
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].id = &request->topics.items[i].topic_id;
  }
  call->topics.on_done = fetch_on_topics;
  topic_set_find(&call->topics);
}
