/* Fetch, with topic IDs (KIP-516), leader epoch validation (KIP-320), read_committed (KIP-98),
 * size limits (KIP-74) and sessions (KIP-227; see fetch_session.h).
 * The response is delayed until min_bytes are available or max_wait_ms has elapsed.
 *
 * An idle consumer repeats the same request twice a second, so the fetcher of the last request is
 * cached in the connection. Until a notification arrives, it knows that there are no new records
 * and does not query PostgreSQL. This is only a cache: any broker can serve the next request. */
#include "protocol/kafka/fetch.h"

#include <stddef.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "log/read/fetcher.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/fetch_encoding.h"
#include "protocol/kafka/fetch_session.h"
#include "protocol/kafka/handover.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/topics.h"

/* Caps the records in a response regardless of max_bytes, since copying blocks the event loop. */
#define MAX_BYTES (16 << 20)
/* Estimated size of a response without its records. */
#define RESPONSE_OVERHEAD 1000
/* First version that uses topic IDs (KIP-516). */
#define NAMES_BY_ID 13
#define KNOWS_STORAGE_ERROR 6

struct kafka_fetcher {
  struct fetcher base;
  struct kafka_call *call;
  struct fetcher_source *partitions;
  unsigned partition_count;
};

struct fetch_call {
  struct topic_set set; /* first */
  struct kafka_fetcher *fetcher;
  /* Response partitions, in the order of the fetcher's sources. */
  struct fetch_response_responses_partitions **rows;
  unsigned row_count;
  struct fetch_encoding encoding; /* the batches of all partitions, in order */
  bool is_hurried;
};

static void cached_fetcher_free(struct kafka_fetcher *fetcher) {
  if (fetcher == NULL) return;
  fetcher_end(&fetcher->base);
  free(fetcher->partitions);
  free(fetcher);
}

void kafka_end_fetcher(struct kafka_client *client) {
  cached_fetcher_free(client->fetcher);
  client->fetcher = NULL;
}

static void fetch_free(struct kafka_call *call) {
  struct fetch_call *fetch = call->request.state;
  fetch_encoding_release(&fetch->encoding);
  topic_set_release(&fetch->set);
}

/* ------------------------------------------------------------------ response */

static enum kafka_error fetch_error(const struct kafka_call *call, enum fetcher_status status) {
  switch (status) {
    case FETCHER_OK:
    case FETCHER_TIMED_OUT:
    case FETCHER_TRUNCATED:
      return KAFKA_NONE; /* no records before the deadline, or a diverging epoch */
    case FETCHER_FENCED:
      return KAFKA_FENCED_LEADER_EPOCH;
    case FETCHER_OUT_OF_RANGE:
      return KAFKA_OFFSET_OUT_OF_RANGE;
    case FETCHER_TOPIC_GONE:
      return call->version >= NAMES_BY_ID ? KAFKA_UNKNOWN_TOPIC_ID
                                          : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case FETCHER_DENIED:
      return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    case FETCHER_UNAVAILABLE:
    case FETCHER_REMOTE_UNAVAILABLE:
    case FETCHER_REMOTE_DAMAGED:
      return call->version < KNOWS_STORAGE_ERROR ? KAFKA_NOT_LEADER_OR_FOLLOWER
                                                 : KAFKA_STORAGE_ERROR;
    default:
      return KAFKA_UNKNOWN_SERVER_ERROR;
  }
}

static void fetch_fail(struct fetch_response_responses_partitions *row, enum kafka_error error) {
  row->error_code = (int16_t)error;
  row->high_watermark = row->last_stable_offset = row->log_start_offset = -1;
  bool is_unknown = error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_UNKNOWN_TOPIC_ID;
  row->aborted_transactions.count = is_unknown ? 0 : -1; /* as in Kafka */
}

#define ABORTED_DEDUP_WINDOW 32

/* Lists the aborted transactions, whose records the consumer discards. There may be thousands and
 * duplicates are harmless, so only the last few entries are checked for duplicates. */
static void fetch_list_aborted(struct kafka_call *call, const struct visible *visible,
                               struct fetch_response_responses_partitions *row) {
  if (!KAFKA_ARRAY(call, row->aborted_transactions,
                   fetch_response_responses_partitions_aborted_transactions, visible->part_count))
    return;
  int32_t count = 0;
  for (unsigned i = 0; i < visible->part_count; i++) {
    const struct log_batch *batch = visible->parts[i].batch;
    if (batch->kind != BATCH_DATA || batch->transaction_id == 0 ||
        batch->decision != TRANSACTION_DECIDED_ABORT) {
      continue;
    }
    int32_t known = count > ABORTED_DEDUP_WINDOW ? count - ABORTED_DEDUP_WINDOW : 0;
    while (known < count &&
           row->aborted_transactions.items[known].producer_id != batch->transaction_id) {
      known++;
    }
    if (known < count) continue;
    row->aborted_transactions.items[count].producer_id = batch->transaction_id;
    row->aborted_transactions.items[count].first_offset = batch->base_offset;
    count++;
  }
  row->aborted_transactions.count = count;
}

static int64_t greater(int64_t a, int64_t b) {
  return a > b ? a : b;
}

static struct message_pieces fetch_pieces(struct kafka_call *call,
                                          const struct fetch_batch *batches, unsigned count) {
  struct slice *pieces =
      arena_try_allocate(&call->request.arena, array_bytes((size_t)count, 2 * sizeof *pieces));
  int32_t used = 0;
  for (unsigned i = 0; i < count && pieces; i++) {
    pieces[used++] = batches[i].head;
    if (batches[i].batch->packed.bytes.length) pieces[used++] = batches[i].batch->packed.bytes;
  }
  return (struct message_pieces){pieces, used};
}

/* `batches` holds the encoded batches of the source. */
static void fetch_fill(struct kafka_call *call, const struct fetcher_source *source,
                       const struct fetch_batch *batches,
                       struct fetch_response_responses_partitions *row) {
  const struct fetch_request *request = call->body;
  /* The client's log diverges (KIP-595) if its epoch has ended below its offset, or has not reached
   * it. */
  bool is_ahead = source->status == FETCHER_OUT_OF_RANGE && source->offset > source->end_offset &&
                  source->epoch_rule == EPOCH_VALIDATE &&
                  source->leader_epoch <= topic_leader_epoch(source->topic, source->partition);
  if (is_ahead || source->status == FETCHER_TRUNCATED) {
    row->diverging_epoch.epoch = source->leader_epoch;
    row->diverging_epoch.end_offset = source->end_offset;
  }
  if (source->status != FETCHER_OK && !is_ahead) {
    fetch_fail(row, fetch_error(call, source->status));
    return;
  }
  row->records = fetch_pieces(call, batches, source->visible.part_count);
  row->high_watermark = source->end_offset;
  row->last_stable_offset = source->stable_offset;
  row->log_start_offset = source->earliest_offset;
  if (request->isolation_level == 0) {
    row->aborted_transactions.count = -1;
  } else {
    fetch_list_aborted(call, &source->visible, row);
  }
}

/* Caches the fetcher in the connection, unless it failed or was cancelled. A fetcher that did not
 * wait is not cached either, because it is not subscribed to notifications. */
static void fetch_keep(struct kafka_call *call, struct kafka_fetcher *fetcher) {
  struct kafka_client *client = kafka_client_of(call);
  bool is_reusable = client != NULL && fetcher->base.until_us != 0 &&
                     !((struct fetch_call *)call->request.state)->is_hurried;
  for (unsigned i = 0; i < fetcher->partition_count; i++) {
    if (fetcher->partitions[i].status != FETCHER_OK) is_reusable = false;
  }
  fetcher_advance(&fetcher->base, (struct fetcher_position){.source = fetcher->partition_count});
  if (is_reusable) {
    client->fetcher = fetcher;
  } else {
    cached_fetcher_free(fetcher);
  }
}

static void fetch_respond(struct kafka_call *call) {
  const struct fetch_request *request = call->body;
  const struct kafka_client *client = kafka_client_of(call);
  if (client && request->session_id) fetch_session_filter(client->session, call->response);
  kafka_respond(call);
}

/* Drops the source's batches that exceed its limit or that of the response, which has `bytes` of
 * records so far. Only the first batch of a response may exceed them (KIP-74). Returns the size of
 * the remaining batches. */
static size_t fetch_apply_limits(struct fetcher_source *source, const struct fetch_batch *batches,
                                 size_t bytes, size_t max_bytes) {
  size_t size = 0;
  unsigned count = 0;
  for (; count < source->visible.part_count; count++) {
    size_t grown = size + batches[count].head.length + batches[count].batch->packed.bytes.length;
    if (bytes + size > 0 && (grown > source->max_bytes || bytes + grown > max_bytes)) break;
    size = grown;
  }
  fetcher_truncate(source, count);
  return size;
}

static void fetch_rows(struct kafka_call *call) {
  struct fetch_call *fetch = call->request.state;
  struct fetch_response *response = call->response;
  struct kafka_fetcher *fetcher = fetch->fetcher;
  const struct fetch_batch *batches = fetch->encoding.batches;
  size_t bytes = 0;
  for (unsigned i = 0; i < fetch->row_count; i++) {
    struct fetcher_source *source = &fetcher->partitions[i];
    unsigned batch_count = source->visible.part_count;
    bytes += fetch_apply_limits(source, batches, bytes, fetcher->base.max_wire_bytes);
    fetch_fill(call, source, batches, fetch->rows[i]);
    batches += batch_count;
  }
  response->throttle_time_ms = request_charge_quota(&call->request, QUOTA_FETCHED, bytes);
  buffer_reserve(&call->request.output, bytes + RESPONSE_OVERHEAD);
  fetch_keep(call, fetcher);
  fetch_respond(call);
}

/* ------------------------------------------------------------------ encoding */

static void fetch_on_encoded(struct fetch_encoding *encoding) {
  struct fetch_call *fetch = container_of(encoding, struct fetch_call, encoding);
  fetch_rows(fetch->fetcher->call);
}

static void fetch_on_ready(struct fetcher *fetcher) {
  struct kafka_call *call = container_of(fetcher, struct kafka_fetcher, base)->call;
  struct fetch_encoding *encoding = &((struct fetch_call *)call->request.state)->encoding;
  call->request.on_cancel = NULL;
  call->request.waited_us = fetcher->waited_us;
  size_t count = 0;
  for (unsigned i = 0; i < fetcher->source_count; i++)
    count += fetcher->sources[i].visible.part_count;
  *encoding = (struct fetch_encoding){
      .cache = call->request.front_end->services.cache,
      .workers = call->request.front_end->services.workers,
      .batches =
          arena_try_allocate(&call->request.arena, array_bytes(count, sizeof *encoding->batches)),
      .on_done = fetch_on_encoded};
  if (encoding->batches == NULL) {
    cached_fetcher_free(container_of(fetcher, struct kafka_fetcher, base));
    kafka_respond(call);
    return;
  }
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    const struct fetcher_source *source = &fetcher->sources[i];
    for (unsigned k = 0; k < source->visible.part_count; k++) {
      struct log_batch *batch = source->visible.parts[k].batch;
      encoding->batches[encoding->batch_count++] =
          (struct fetch_batch){.batch = log_batch_retain(batch),
                               .compression = fetch_encoding_compression(batch, source->topic)};
    }
  }
  /* Charge both the fetch result and the response to the memory budget. */
  request_set_charge(&call->request, call->request.charged + fetcher->bytes + fetcher->wire_bytes);
  fetch_encoding_run(encoding);
}

static void fetch_on_cancel(struct request *request) {
  struct fetch_call *fetch = request->state;
  fetch->is_hurried = true;
  fetcher_stop_waiting(&fetch->fetcher->base);
}

/* ------------------------------------------------------------------ delayed fetch */

/* Whether a cached source is at the wanted partition, offset and epoch. */
static bool source_continues(const struct fetcher_source *source,
                             const struct fetcher_source *wanted) {
  return source->topic->log_id == wanted->topic->log_id && source->partition == wanted->partition &&
         source->next_offset == wanted->offset && source->epoch_rule == wanted->epoch_rule &&
         source->leader_epoch == wanted->leader_epoch;
}

/* Gives a cached source the request's size limit and the topic's current definition. */
static void source_renew(struct fetcher_source *source, const struct fetcher_source *wanted) {
  struct topic *old = source->topic;
  source->topic = topic_retain(wanted->topic);
  topic_release(old);
  source->max_bytes = wanted->max_bytes;
}

static bool cached_fetcher_matches(const struct kafka_fetcher *fetcher,
                                   const struct fetcher_source *wanted, unsigned count) {
  if (fetcher->partition_count != count) return false;
  for (unsigned i = 0; i < count; i++) {
    if (!source_continues(&fetcher->partitions[i], &wanted[i])) return false;
  }
  return true;
}

/* Orders pointers to sources by log and partition. */
static int source_compare(const void *left, const void *right) {
  const struct fetcher_source *one = *(struct fetcher_source *const *)left;
  const struct fetcher_source *other = *(struct fetcher_source *const *)right;
  if (one->topic->log_id != other->topic->log_id)
    return one->topic->log_id < other->topic->log_id ? -1 : 1;
  return (one->partition > other->partition) - (one->partition < other->partition);
}

/* Sets the predecessors of a new fetcher's sources. The order of the partitions changes whenever
 * one has had records, and that must not cost a query for each of the others. */
static void cached_fetcher_link(const struct kafka_fetcher *cached, struct kafka_fetcher *fetcher,
                                struct arena *arena) {
  size_t count = cached->partition_count, size = sizeof(struct fetcher_source *);
  struct fetcher_source **sorted = arena_try_allocate(arena, array_bytes(count, size));
  if (sorted == NULL) return;
  for (size_t i = 0; i < count; i++) sorted[i] = &cached->partitions[i];
  qsort(sorted, count, size, source_compare);
  for (unsigned i = 0; i < fetcher->partition_count; i++) {
    struct fetcher_source *source = &fetcher->partitions[i];
    struct fetcher_source **found = bsearch(&source, sorted, count, size, source_compare);
    if (found && source_continues(*found, source)) source->predecessor = *found;
  }
}

static struct kafka_fetcher *cached_fetcher_create(struct kafka_call *call,
                                                   const struct fetcher_source *wanted,
                                                   unsigned count, bool below_stable) {
  struct kafka_fetcher *fetcher = memory_allocate_zeroed(1, sizeof *fetcher);
  fetcher->partitions = memory_allocate_zeroed(count, sizeof *fetcher->partitions);
  fetcher->partition_count = count;
  for (unsigned i = 0; i < count; i++) {
    fetcher->partitions[i] = wanted[i];
    topic_retain(wanted[i].topic);
  }
  fetcher->base.services = call->request.front_end->services.fetcher;
  fetcher->base.sources = fetcher->partitions;
  fetcher->base.source_count = count;
  fetcher->base.below_stable = below_stable;
  fetcher->base.accepts_packed = fetcher->base.needs_bounds = fetcher->base.reports_sources = true;
  fetcher->base.max_records = INT64_MAX;
  fetcher->base.max_bytes = MAX_BYTES;
  fetcher->base.on_ready = fetch_on_ready;
  return fetcher;
}

/* Reads the valid partitions. `may_wait` is false if another partition has an error to report. */
static void fetch_read(struct kafka_call *call, const struct fetcher_source *wanted, unsigned count,
                       bool may_wait) {
  const struct fetch_request *request = call->body;
  struct kafka_client *client = kafka_client_of(call);
  struct fetch_call *fetch = call->request.state;
  bool below_stable = request->isolation_level != 0;
  int64_t until_us = 0;
  if (may_wait && request->min_bytes > 0 && request->max_wait_ms > 0) {
    until_us = clock_monotonic_us() + (int64_t)request->max_wait_ms * 1000;
    if (until_us > call->request.deadline_us) until_us = call->request.deadline_us;
  }
  /* A request that does not wait needs the current state, which a cached fetcher may lag behind. */
  if (client->fetcher && (until_us == 0 || client->fetcher->base.below_stable != below_stable)) {
    kafka_end_fetcher(client);
  }
  struct kafka_fetcher *cached = client->fetcher;
  client->fetcher = NULL;
  bool resumes = cached && cached_fetcher_matches(cached, wanted, count);
  struct kafka_fetcher *fetcher =
      resumes ? cached : cached_fetcher_create(call, wanted, count, below_stable);
  for (unsigned i = 0; resumes && i < count; i++) source_renew(&fetcher->partitions[i], &wanted[i]);
  fetch->fetcher = fetcher;
  fetcher->call = call;
  fetcher->base.max_wire_bytes =
      request->max_bytes < MAX_BYTES ? (size_t)greater(request->max_bytes, 1) : MAX_BYTES;
  fetcher->base.min_bytes = request->min_bytes > 0 ? (size_t)request->min_bytes : 0;
  fetcher->base.deadline_us = call->request.deadline_us;
  fetcher->base.until_us = until_us;
  call->request.on_cancel = fetch_on_cancel;
  if (resumes) {
    fetcher_next(&fetcher->base);
  } else {
    if (cached) cached_fetcher_link(cached, fetcher, &call->request.arena);
    fetcher_begin(&fetcher->base, call->request.identity);
    cached_fetcher_free(cached);
  }
}

/* ------------------------------------------------------------------ request */

static enum kafka_error fetch_check(const struct kafka_call *call,
                                    const struct topic_set_item *topic,
                                    const struct fetch_request_topics_partitions *wanted) {
  const struct fetch_request *request = call->body;
  if (request->replica_id >= 0 || request->replica_state.replica_id >= 0) {
    return KAFKA_NOT_LEADER_OR_FOLLOWER; /* no broker is a follower */
  }
  enum kafka_error error = kafka_partition_error(topic, wanted->partition);
  if (error) return error;
  error = kafka_check_leader_epoch((int32_t)greater(wanted->current_leader_epoch, -1),
                                   topic_leader_epoch(topic->topic, wanted->partition));
  bool is_outside = wanted->fetch_offset < 0 ||
                    (wanted->fetch_offset > 0 && topic->topic == &kafka_offsets_topic);
  return error == KAFKA_NONE && is_outside ? KAFKA_OFFSET_OUT_OF_RANGE : error;
}

static struct fetcher_source fetch_source(struct topic *topic,
                                          const struct fetch_request_topics_partitions *wanted) {
  struct fetcher_source source = {
      .topic = topic,
      .partition = wanted->partition,
      .offset = wanted->fetch_offset,
      .max_bytes = wanted->partition_max_bytes > 0 ? (size_t)wanted->partition_max_bytes : 1,
  };
  /* The epoch is rechecked on every read, since a failover may happen while the request waits. */
  if (wanted->last_fetched_epoch >= 0) {
    source.epoch_rule = EPOCH_VALIDATE;
    source.leader_epoch = wanted->last_fetched_epoch;
  } else if (wanted->current_leader_epoch >= 0) {
    source.epoch_rule = EPOCH_FENCE;
    source.leader_epoch = wanted->current_leader_epoch;
  }
  return source;
}

struct fetch_key {
  int64_t log_id; /* -1 if the topic has an error */
  int32_t partition;
};

static int fetch_key_compare(const void *left, const void *right) {
  const struct fetch_key *one = left, *other = right;
  if (one->log_id != other->log_id) return one->log_id < other->log_id ? -1 : 1;
  return (one->partition > other->partition) - (one->partition < other->partition);
}

/* Finds the duplicates among the request's `count` partitions. The result is in reverse order,
 * because the last occurrence wins. Returns NULL at the memory ceiling. */
static const enum repeat *fetch_find_repeats(struct kafka_call *call, unsigned count) {
  const struct fetch_request *request = call->body;
  const struct fetch_call *fetch = call->request.state;
  struct fetch_key *keys =
      arena_try_allocate(&call->request.arena, array_bytes(count, sizeof *keys));
  if (keys == NULL) return NULL;
  struct fetch_key *key = keys + count;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct fetch_request_topics *wanted = &request->topics.items[t];
    const struct topic *topic = fetch->set.items[t].topic;
    for (int32_t p = 0; p < wanted->partitions.count; p++) {
      *--key =
          (struct fetch_key){topic ? topic->log_id : -1, wanted->partitions.items[p].partition};
    }
  }
  return kafka_find_repeats(&call->request.arena, keys, count, sizeof *keys, fetch_key_compare);
}

static void fetch_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct fetch_request *request = call->body;
  struct fetch_response *response = call->response;
  struct fetch_call *fetch = call->request.state;
  if (call->request.client == NULL) { /* the client has disconnected */
    kafka_finish_silently(call);
    return;
  }
  unsigned capacity = 0, count = 0;
  for (int32_t t = 0; t < request->topics.count; t++) {
    capacity += (unsigned)request->topics.items[t].partitions.count;
  }
  /* A session has no duplicates. */
  const enum repeat *repeats = request->session_id ? NULL : fetch_find_repeats(call, capacity);
  unsigned left = capacity;
  struct fetcher_source *wanted =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(capacity, sizeof *wanted));
  fetch->rows =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *fetch->rows));
  if (!kafka_check_allocation(call, fetch->rows != NULL)) return;
  bool may_wait = true;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct fetch_request_topics *topic = &request->topics.items[t];
    struct fetch_response_responses *out = &response->responses.items[t];
    out->topic = topic->topic;
    out->topic_id = topic->topic_id;
    if (!KAFKA_ARRAY_OR_FAIL(call, out->partitions, fetch_response_responses_partitions,
                             topic->partitions.count))
      return;
    out->partitions.count = 0;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      const struct fetch_request_topics_partitions *partition = &topic->partitions.items[p];
      enum kafka_error error = fetch_check(call, &fetch->set.items[t], partition);
      bool is_superseded = repeats && repeats[--left] == REPEAT_LATER;
      if (error == KAFKA_NONE && is_superseded) continue;
      struct fetch_response_responses_partitions *row =
          &out->partitions.items[out->partitions.count++];
      row->partition_index = partition->partition;
      if (error) {
        fetch_fail(row, error);
        may_wait = false;
        continue;
      }
      if (fetch->set.items[t].topic == &kafka_offsets_topic) { /* always empty */
        row->high_watermark = row->last_stable_offset = row->log_start_offset = 0;
        row->records = fetch_pieces(call, NULL, 0);
        row->aborted_transactions.count = request->isolation_level == 0 ? -1 : 0;
        continue;
      }
      fetch->rows[count] = row;
      wanted[count++] = fetch_source(fetch->set.items[t].topic, partition);
    }
  }
  fetch->row_count = count;
  if (count == 0 && (capacity == 0 || !may_wait)) {
    fetch_respond(call);
  } else {
    fetch_read(call, wanted, count, may_wait);
  }
}

void kafka_handle_fetch(struct kafka_call *call) {
  struct kafka_client *client = kafka_client_of(call);
  struct fetch_request *request = arena_allocate(&call->request.arena, sizeof *request);
  struct fetch_response *response = call->response;
  *request = *(const struct fetch_request *)call->body;
  call->body = request;
  response->error_code = (int16_t)fetch_session_apply(
      &client->session, request, call->version >= NAMES_BY_ID, &call->request.arena);
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  struct fetch_call *fetch = arena_allocate_zeroed(&call->request.arena, sizeof *fetch);
  call->request.state = fetch;
  call->on_free = fetch_free;
  if (!kafka_topics_begin(&fetch->set, call, request->topics.count)) return;
  fetch->set.on_done = fetch_on_topics;
  fetch->set.error_if_unavailable = fetch_error(call, FETCHER_UNAVAILABLE);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, fetch_response_responses,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct fetch_request_topics *topic = &request->topics.items[t];
    struct topic_set_item *item = &fetch->set.items[t];
    item->name = topic->topic;
    if (call->version >= NAMES_BY_ID) item->id = &topic->topic_id;
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      int32_t partition = topic->partitions.items[p].partition;
      if (partition >= item->min_partitions && partition < INT32_MAX) {
        item->min_partitions = partition + 1;
      }
    }
  }
  kafka_handover_redirect(call, &fetch->set);
  topic_set_find(&fetch->set);
}
