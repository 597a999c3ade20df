/* ShareFetch and ShareAcknowledge (SRWV specification, section 15).
 *
 * ShareFetch applies its acknowledgements first. A partition whose acknowledgements fail returns
 * that error instead of records, so that the member notices before it continues. */
#include "coordinator/share_group.h"
#include "log/read/fetcher.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"

#define MOST_RECORDS 100
#define DEFAULT_BYTES (1 << 20)
#define MOST_BYTES (16 << 20)

/* Limit on acknowledgement types per request, since each may cost a query. */
#define MOST_TYPES 100000u

/* High watermark of a partition that was not read. */
#define NOT_KNOWN (-1)

/* Both requests have the same layout for acknowledgement batches. */
typedef struct srwv_share_fetch_request_topics_partitions_acknowledgements share_stretch;
_Static_assert(sizeof(share_stretch) ==
                   sizeof(struct srwv_share_acknowledge_request_topics_partitions_acknowledgements),
               "acknowledgement batch layouts differ");

/* One partition of a request. */
struct share_part {
  const struct topic *topic; /* NULL: not found, see `error` */
  int32_t partition;
  enum srwv_error error;
  const share_stretch *stretches;
  int32_t stretch_count;
  const struct share_range *ranges; /* first acquired range, or NULL */
};

struct share_work {
  struct share_acquire; /* first */
  struct share_part *parts;
  unsigned part_count;
};

/* ------------------------------------------------------------------ acknowledgements */

static const enum share_ack_type share_outcomes[] = {
    SHARE_ACK_GAP, SHARE_ACK_ACCEPT, SHARE_ACK_RELEASE, SHARE_ACK_REJECT, SHARE_ACK_RENEW};

static bool share_is_possible(const share_stretch *stretch) {
  if (stretch->first_offset < 0 || stretch->last_offset < stretch->first_offset ||
      stretch->last_offset == INT64_MAX || stretch->types.length == 0 ||
      (int64_t)stretch->types.length - 1 > stretch->last_offset - stretch->first_offset) {
    return false;
  }
  for (size_t i = 0; i < stretch->types.length; i++) {
    if (stretch->types.data[i] >= sizeof share_outcomes / sizeof *share_outcomes) return false;
  }
  return true;
}

/* There is one type per offset, and the last type applies to all remaining offsets. */
static void share_add_stretch(struct share_acks *settlement, const struct share_part *part,
                              const share_stretch *stretch) {
  const uint8_t *types = stretch->types.data;
  int64_t first = stretch->first_offset;
  for (size_t i = 0; i < stretch->types.length && first <= stretch->last_offset; i++) {
    bool is_last = i + 1 == stretch->types.length;
    if (!is_last && types[i + 1] == types[i]) continue;
    int64_t last = stretch->first_offset + (int64_t)i;
    if (is_last || last > stretch->last_offset) last = stretch->last_offset;
    share_acks_add(settlement, part->topic->log_id, part->partition, first, last,
                   share_outcomes[types[i]]);
    first = last + 1;
  }
}

/* Applies the acknowledgements. If there are none, `then` is called with a NULL result. */
static void share_settle(struct srwv_call *call, struct share_work *work, struct slice group,
                         struct slice member,
                         void (*then)(struct request *request,
                                      const struct control_result *result)) {
  struct share_acks settlement = {.group = group, .worker = member};
  size_t types = 0;
  for (unsigned i = 0; i < work->part_count; i++) {
    struct share_part *part = &work->parts[i];
    for (int32_t k = 0; k < part->stretch_count && !part->error; k++) {
      types += part->stretches[k].types.length;
      if (!share_is_possible(&part->stretches[k])) part->error = SRWV_INVALID_REQUEST;
      if (types > MOST_TYPES) part->error = SRWV_MESSAGE_TOO_LARGE;
    }
    for (int32_t k = 0; k < part->stretch_count && !part->error; k++) {
      share_add_stretch(&settlement, part, &part->stretches[k]);
    }
  }
  call->state = work;
  if (settlement.logs.count == 0) {
    then(&call->request, NULL);
  } else {
    share_acknowledge(&call->request, &settlement, then);
  }
}

/* Sets per-partition errors. If the query itself failed, responds and returns false. */
static bool share_take_settled(struct srwv_call *call, const struct control_result *result) {
  const struct share_work *work = call->state;
  if (result && result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return false;
  }
  for (unsigned i = 0; i < work->part_count && result; i++) {
    struct share_part *part = &work->parts[i];
    if (part->error || part->stretch_count <= 0) continue;
    if (!share_was_acknowledged(result->rows, part->topic->log_id, part->partition)) {
      part->error = SRWV_ILLEGAL_GENERATION;
    }
  }
  return true;
}

static struct share_part share_part_of(const struct topic_set_item *item, int32_t partition,
                                       const void *stretches, int32_t stretch_count) {
  struct share_part part = {.topic = item->topic,
                            .partition = partition,
                            .error = (enum srwv_error)item->error,
                            .stretches = stretches,
                            .stretch_count = stretch_count};
  if (!part.error && (partition < 0 || partition >= item->topic->partition_count)) {
    part.error = SRWV_PARTITION_NOT_FOUND;
  }
  return part;
}

/* ------------------------------------------------------------------ ShareAcknowledge */

static void acknowledge_on_settled(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_acknowledge_request *request = call->body;
  struct srwv_share_acknowledge_response *response = call->response;
  if (!share_take_settled(call, result)) return;
  const struct share_part *part = ((const struct share_work *)call->state)->parts;
  SRWV_ARRAY(call, response->topics, share_acknowledge_response_topics, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct srwv_share_acknowledge_response_topics *topic = &response->topics.items[i];
    topic->topic_id = request->topics.items[i].topic_id;
    SRWV_ARRAY(call, topic->partitions, share_acknowledge_response_topics_partitions,
               request->topics.items[i].partitions.count);
    for (int32_t j = 0; j < topic->partitions.count; j++, part++) {
      topic->partitions.items[j].partition = part->partition;
      topic->partitions.items[j].error_code = (int16_t)part->error;
    }
  }
  srwv_answer(call);
}

static void acknowledge_on_topics(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_acknowledge_request *request = call->body;
  struct share_work *work = arena_allocate_zeroed(&call->arena, sizeof *work);
  size_t count = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    int32_t partitions = request->topics.items[i].partitions.count;
    count += partitions > 0 ? (size_t)partitions : 0;
  }
  work->parts = arena_allocate_zeroed(&call->arena, count * sizeof *work->parts);
  for (int32_t i = 0; i < request->topics.count; i++) {
    for (int32_t j = 0; j < request->topics.items[i].partitions.count; j++) {
      const struct srwv_share_acknowledge_request_topics_partitions *asked =
          &request->topics.items[i].partitions.items[j];
      work->parts[work->part_count++] =
          share_part_of(&call->topics.items[i], asked->partition, asked->acknowledgements.items,
                        asked->acknowledgements.count);
    }
  }
  share_settle(call, work, request->group_id, request->member_id, acknowledge_on_settled);
}

void srwv_handle_share_acknowledge(struct srwv_call *call) {
  const struct srwv_share_acknowledge_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  srwv_begin_topics(call, USE_READ, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].id = &request->topics.items[i].topic_id;
  }
  call->topics.on_done = acknowledge_on_topics;
  topic_set_find(&call->topics);
}

/* ------------------------------------------------------------------ ShareFetch */

static bool fetch_is_of(const struct share_range *lot, int64_t log_id, int32_t partition) {
  return lot->log_id == log_id && lot->partition == partition;
}

/* Assigns the acquired ranges to the parts. For a duplicate partition, the first part gets them. */
static void fetch_deal(const struct share_work *work) {
  for (unsigned i = 0; i < work->range_count; i++) {
    const struct share_range *lot = &work->ranges[i];
    if (i > 0 && fetch_is_of(lot, lot[-1].log_id, lot[-1].partition)) continue;
    struct share_part *part = work->parts;
    while (part->error || !fetch_is_of(lot, part->topic->log_id, part->partition)) part++;
    part->ranges = lot;
  }
}

static void fetch_append(struct srwv_call *call, const struct share_range *first,
                         const struct share_range *end,
                         struct srwv_share_fetch_response_topics_partitions *row,
                         struct buffer *records) {
  const struct share_range *lot = first;
  while (lot < end && fetch_is_of(lot, first->log_id, first->partition)) lot++;
  SRWV_ARRAY(call, row->acquired, share_fetch_response_topics_partitions_acquired, lot - first);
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
  row->high_watermark = lot[-1].end_offset;
  row->records = buffer_slice(records);
}

static void fetch_build(struct srwv_call *call, struct buffer *out) {
  const struct srwv_share_fetch_request *request = call->body;
  struct srwv_share_fetch_response *response = call->response;
  const struct share_work *work = call->state;
  const struct share_part *part = work->parts;
  struct buffer *records = arena_allocate_zeroed(&call->arena, work->part_count * sizeof *records);
  SRWV_ARRAY(call, response->topics, share_fetch_response_topics, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct srwv_share_fetch_response_topics *topic = &response->topics.items[i];
    topic->topic_id = request->topics.items[i].topic_id;
    SRWV_ARRAY(call, topic->partitions, share_fetch_response_topics_partitions,
               request->topics.items[i].partitions.count);
    for (int32_t j = 0; j < topic->partitions.count; j++, part++) {
      struct srwv_share_fetch_response_topics_partitions *row = &topic->partitions.items[j];
      row->partition = part->partition;
      row->error_code = (int16_t)part->error;
      row->high_watermark = NOT_KNOWN;
      if (part->ranges == NULL) continue;
      fetch_append(call, part->ranges, work->ranges + work->range_count, row,
                   &records[part - work->parts]);
    }
  }
  message_encode(call->opcode->response, 0, response, out);
  for (unsigned i = 0; i < work->part_count; i++) buffer_release(&records[i]);
}

static void fetch_free(struct srwv_call *call) {
  share_acquire_release(call->state);
}

static void fetch_on_taken(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct share_work *work = call->state;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  size_t bytes = 0;
  for (unsigned i = 0; i < work->range_count; i++) {
    const struct share_range *lot = &work->ranges[i];
    fetcher_count_delivered(&lot->records, lot->last_offset + 1);
    bytes += lot->records.bytes;
  }
  fetch_deal(work);
  srwv_answer_built(call, bytes, fetch_build);
}

static void fetch_on_settled(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_fetch_request *request = call->body;
  struct share_work *work = call->state;
  if (!share_take_settled(call, result)) return;
  work->sources = arena_allocate_zeroed(&call->arena, work->part_count * sizeof *work->sources);
  for (unsigned i = 0; i < work->part_count; i++) {
    const struct share_part *part = &work->parts[i];
    if (part->error) continue;
    work->sources[work->source_count++] =
        (struct share_source){.topic = part->topic, .partition = part->partition};
  }
  bool has_errors = work->source_count < work->part_count;
  work->group = request->group_id;
  work->worker = request->member_id;
  work->max_records = MOST_RECORDS;
  work->max_bytes = request->max_bytes <= 0           ? DEFAULT_BYTES
                    : request->max_bytes > MOST_BYTES ? MOST_BYTES
                                                      : request->max_bytes;
  /* Errors are reported without waiting. */
  work->wait_ms = request->max_wait_ms > 0 && !has_errors ? request->max_wait_ms : 0;
  work->on_done = fetch_on_taken;
  call->on_free = fetch_free;
  share_acquire(&call->request, (struct share_acquire *)work);
}

static void fetch_on_topics(struct request *base) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_share_fetch_request *request = call->body;
  struct share_work *work = arena_allocate_zeroed(&call->arena, sizeof *work);
  size_t count = 0;
  for (int32_t i = 0; i < request->topics.count; i++) {
    int32_t partitions = request->topics.items[i].partitions.count;
    count += partitions > 0 ? (size_t)partitions : 0;
  }
  work->parts = arena_allocate_zeroed(&call->arena, count * sizeof *work->parts);
  for (int32_t i = 0; i < request->topics.count; i++) {
    for (int32_t j = 0; j < request->topics.items[i].partitions.count; j++) {
      const struct srwv_share_fetch_request_topics_partitions *asked =
          &request->topics.items[i].partitions.items[j];
      work->parts[work->part_count++] =
          share_part_of(&call->topics.items[i], asked->partition, asked->acknowledgements.items,
                        asked->acknowledgements.count);
    }
  }
  share_settle(call, work, request->group_id, request->member_id, fetch_on_settled);
}

void srwv_handle_share_fetch(struct srwv_call *call) {
  const struct srwv_share_fetch_request *request = call->body;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  srwv_begin_topics(call, USE_READ, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++) {
    call->topics.items[i].id = &request->topics.items[i].topic_id;
  }
  call->topics.on_done = fetch_on_topics;
  topic_set_find(&call->topics);
}
