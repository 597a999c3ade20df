/* Subscribe, Unsubscribe, StreamAck and push frames
 * (docs/reference/srwv-protocol.md#subscriptions). A subscription ends with its connection and
 * never changes committed offsets. Regardless of credit, it holds one fetch result at a time, and
 * reads the next after that has been sent. */
#include <ev.h>
#include <stddef.h>
#include <stdlib.h>
#include <utlist.h>

#include "admin/partition_logs.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "protocol/srwv/fetch_result.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"

#define DEFAULT_BYTES (1 << 20)
#define MAX_BYTES (16 << 20)

/* Clients start listening for pushes only after they have read the response. */
#define FIRST_PUSH_SECONDS 0.05

/* Pending redeliveries per subscription. The client can fetch any further records itself. */
#define MAX_REDELIVERIES 1000u
#define REDELIVERY_TIMEOUT_US 30000000

enum start_offset { START_LATEST = -1, START_EARLIEST = -2 };

enum subscription_step {
  SUBSCRIPTION_IDLE, /* not started yet, or out of credit */
  SUBSCRIPTION_FETCHING,
  SUBSCRIPTION_BUILDING, /* encoding frames */
  SUBSCRIPTION_WRITING,  /* until the frames are sent */
};

struct srwv_subscription {
  struct client_push base;
  struct front_end *front_end;
  struct srwv_client *client; /* NULL once ended; a pending fetch or job frees it */
  struct srwv_subscription *client_prev, *client_next; /* the client's list */
  char *id;
  enum subscription_step step;
  int64_t credit; /* bytes */
  int64_t pushed; /* payload bytes of the current frames */
  struct fetcher fetcher;
  struct fetcher_source *sources;
  int64_t *starts; /* initial offset of each source */
  struct srwv_redelivery *redelivery;
  struct ev_timer timer;
  struct worker_job job;
  struct buffer frames;
  bool compresses;
  struct fetcher_position rest; /* first record not in the frames */
};

/* A pending redelivery, scheduled by Nack. */
struct srwv_redelivery {
  struct srwv_subscription *subscription; /* NULL once ended; the pending read frees it */
  struct front_end *front_end;
  unsigned index; /* into the subscription's sources */
  int64_t offset;
  struct ev_timer timer;
  struct read_request read;
  bool is_reading; /* a read is in progress */
  struct srwv_redelivery *prev, *next;
};

static struct srwv_subscription *subscription_find(const struct srwv_client *client,
                                                   struct slice id) {
  struct srwv_subscription *subscription;
  DL_FOREACH2(client->subscriptions, subscription, client_next) {
    if (slice_equals_text(id, subscription->id)) break;
  }
  return subscription;
}

/* ------------------------------------------------------------------ teardown */

static void subscription_free_when_idle(struct srwv_subscription *subscription) {
  if (subscription->client || subscription->step == SUBSCRIPTION_FETCHING ||
      subscription->step == SUBSCRIPTION_BUILDING) {
    return;
  }
  subscription->front_end->unfinished--;
  reservation_return(RESERVED_SUBSCRIPTIONS, 1);
  fetcher_end(&subscription->fetcher);
  buffer_release(&subscription->frames);
  free(subscription->sources);
  free(subscription->starts);
  free(subscription->id);
  identity_release(subscription->base.identity);
  free(subscription);
}

static void redelivery_free(struct srwv_redelivery *redelivery) {
  redelivery->front_end->unfinished--;
  reservation_return(RESERVED_REDELIVERIES, 1);
  free(redelivery);
}

static void redelivery_end(struct srwv_redelivery *redelivery) {
  DL_DELETE(redelivery->subscription->redelivery, redelivery);
  ev_timer_stop(redelivery->front_end->services.loop, &redelivery->timer);
  redelivery->subscription = NULL;
  if (!redelivery->is_reading) redelivery_free(redelivery);
}

/* The client is not notified, since the protocol has no message for it. */
static void subscription_end(struct srwv_subscription *subscription, bool is_closed) {
  struct srwv_client *client = subscription->client;
  while (subscription->redelivery) redelivery_end(subscription->redelivery);
  DL_DELETE2(client->subscriptions, subscription, client_prev, client_next);
  subscription->client = NULL;
  ev_timer_stop(subscription->front_end->services.loop, &subscription->timer);
  fetcher_stop_waiting(&subscription->fetcher);
  if (!is_closed) client_remove_push(&client->base, &subscription->base);
  subscription_free_when_idle(subscription);
}

/* ------------------------------------------------------------------ pushes */

static void subscription_append_frame(struct srwv_subscription *subscription, unsigned index,
                                      size_t room) {
  const struct fetcher_source *source = &subscription->sources[index];
  struct buffer *out = &subscription->frames;
  const struct srwv_stream_record head = {.subscription_id = slice_text(subscription->id),
                                          .partition = source->partition,
                                          .high_watermark = source->stable_offset};
  size_t start = srwv_frame_begin(out);
  message_encode(&srwv_stream_record_layout, 0, &head, out);
  buffer_cut(out, out->length - 4); /* drop the record count; it is appended below */
  const struct srwv_fetched fetched =
      srwv_append_fetched(source, room, srwv_record_append_pushed, out);
  bool is_last = fetched.rest_offset < 0 && source->next_offset >= source->stable_offset;
  srwv_frame_finish(out, start,
                    &(struct srwv_response_header){
                        .flags = (uint8_t)(SRWV_STREAMING | (is_last ? SRWV_LAST_IN_BATCH : 0)),
                        .opcode = SRWV_OPCODE_FETCH_RESPONSE},
                    subscription->compresses);
  subscription->pushed += (int64_t)(out->length - start - SRWV_RESPONSE_HEADER_SIZE);
  if (fetched.rest_offset >= 0) {
    subscription->rest = (struct fetcher_position){.source = index, .offset = fetched.rest_offset};
  }
}

/* Runs on a worker thread for large results, so it must not touch shared state. */
static void subscription_build(struct worker_job *job) {
  struct srwv_subscription *subscription = container_of(job, struct srwv_subscription, job);
  unsigned count = subscription->fetcher.source_count;
  size_t max_bytes = subscription->fetcher.max_bytes;
  subscription->rest = (struct fetcher_position){.source = count};
  subscription->pushed = 0;
  for (unsigned i = 0; i < count && subscription->rest.source == count; i++) {
    const struct fetcher_source *source = &subscription->sources[i];
    size_t taken = subscription->frames.length;
    if (source->visible.records == 0) continue;
    if (taken >= max_bytes) {
      subscription->rest =
          (struct fetcher_position){.source = i, .offset = source->visible.parts[0].from_offset};
    } else {
      subscription_append_frame(subscription, i, max_bytes - taken);
    }
  }
}

static void subscription_continue(struct srwv_subscription *subscription) {
  if (subscription->credit <= 0) {
    subscription->step = SUBSCRIPTION_IDLE;
    return;
  }
  subscription->step = SUBSCRIPTION_FETCHING;
  fetcher_next(&subscription->fetcher);
}

static void subscription_on_built(struct worker_job *job) {
  struct srwv_subscription *subscription = container_of(job, struct srwv_subscription, job);
  subscription->step = SUBSCRIPTION_WRITING;
  if (subscription->client == NULL) {
    subscription_free_when_idle(subscription);
    return;
  }
  subscription->credit -= subscription->pushed;
  fetcher_advance(&subscription->fetcher, subscription->rest);
  client_write(&subscription->client->base, &subscription->frames);
}

static void subscription_on_ready(struct fetcher *fetcher) {
  struct srwv_subscription *subscription = container_of(fetcher, struct srwv_subscription, fetcher);
  subscription->step = SUBSCRIPTION_WRITING; /* no longer fetching; refined below */
  if (subscription->client == NULL) {
    subscription_free_when_idle(subscription);
    return;
  }
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    if (subscription->sources[i].status == FETCHER_OK) continue;
    subscription_end(subscription, false);
    return;
  }
  subscription->step = SUBSCRIPTION_BUILDING;
  subscription->compresses = srwv_compresses(&subscription->client->base);
  subscription->job.run = subscription_build;
  subscription->job.done = subscription_on_built;
  if (fetcher->bytes > SRWV_LARGE_BYTES) {
    worker_pool_submit(subscription->front_end->services.workers, &subscription->job);
    return;
  }
  subscription_build(&subscription->job);
  subscription_on_built(&subscription->job);
}

static void subscription_on_event(struct client_push *push, enum push_event event) {
  struct srwv_subscription *subscription = container_of(push, struct srwv_subscription, base);
  if (event != PUSH_DRAINED) {
    subscription_end(subscription, event == PUSH_CLOSED);
  } else if (subscription->step == SUBSCRIPTION_WRITING) {
    subscription_continue(subscription);
  }
}

/* ------------------------------------------------------------------ redelivery */

static void redelivery_write(struct srwv_redelivery *redelivery, const struct read_result *result) {
  struct srwv_subscription *subscription = redelivery->subscription;
  const struct fetcher_source *source = &subscription->sources[redelivery->index];
  struct fetcher_source alone = {.partition = source->partition};
  visible_add(&alone.visible, result->batches[0], redelivery->offset, true);
  if (alone.visible.records > 0) {
    const struct srwv_stream_record head = {.subscription_id = slice_text(subscription->id),
                                            .partition = source->partition,
                                            .high_watermark = result->stable_offset};
    struct buffer frame = {0};
    size_t start = srwv_frame_begin(&frame);
    message_encode(&srwv_stream_record_layout, 0, &head, &frame);
    buffer_cut(&frame, frame.length - 4); /* as in subscription_append_frame() */
    srwv_append_fetched(&alone, 0, srwv_record_append_pushed, &frame);
    srwv_frame_finish(&frame, start,
                      &(struct srwv_response_header){.flags = SRWV_STREAMING,
                                                     .opcode = SRWV_OPCODE_FETCH_RESPONSE},
                      srwv_compresses(&subscription->client->base));
    subscription->credit -= (int64_t)(frame.length - SRWV_RESPONSE_HEADER_SIZE);
    client_write(&subscription->client->base, &frame);
    buffer_release(&frame);
  }
  visible_release(&alone.visible);
}

static void redelivery_on_read(struct read_request *read, const struct read_result *result) {
  struct srwv_redelivery *redelivery = container_of(read, struct srwv_redelivery, read);
  redelivery->is_reading = false;
  bool retries = result->status == READ_NO_MEMORY || result->status == READ_PENDING;
  if (redelivery->subscription && retries) {
    ev_timer_set(&redelivery->timer, 1., 0.);
    ev_timer_start(redelivery->front_end->services.loop, &redelivery->timer);
    return;
  }
  if (redelivery->subscription) {
    if (result->status == READ_OK && result->batch_count > 0) redelivery_write(redelivery, result);
    redelivery_end(redelivery);
    return;
  }
  redelivery_free(redelivery);
}

static void redelivery_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct srwv_redelivery *redelivery = timer->data;
  (void)events;
  if (redelivery->subscription->credit <= 0) {
    ev_timer_set(timer, 1., 0.);
    ev_timer_start(loop, timer);
    return;
  }
  const struct fetcher_source *source = &redelivery->subscription->sources[redelivery->index];
  redelivery->is_reading = true;
  redelivery->read =
      (struct read_request){.log_id = source->topic->log_id,
                            .partition = source->partition,
                            .offset = redelivery->offset,
                            .max_records = 1,
                            .max_bytes = 1,
                            .committed = true,
                            .needs_bounds = true,
                            .principal = identity_key(redelivery->subscription->base.identity),
                            .deadline_us = clock_monotonic_us() + REDELIVERY_TIMEOUT_US,
                            .on_done = redelivery_on_read};
  read_submit(redelivery->front_end->services.fetcher->reads, &redelivery->read);
}

/* Returns the index of the source that delivered the record, or source_count if none did. */
static unsigned subscription_source_of(const struct srwv_subscription *subscription, int64_t log_id,
                                       int32_t partition, int64_t offset) {
  unsigned index = 0;
  for (; index < subscription->fetcher.source_count; index++) {
    const struct fetcher_source *source = &subscription->sources[index];
    if (source->topic->log_id == log_id && source->partition == partition &&
        offset >= subscription->starts[index] && offset < source->offset) {
      break;
    }
  }
  return index;
}

void srwv_redeliver(struct srwv_client *client, int64_t log_id, int32_t partition, int64_t offset,
                    double seconds) {
  struct srwv_subscription *subscription;
  DL_FOREACH2(client->subscriptions, subscription, client_next) {
    unsigned index = subscription_source_of(subscription, log_id, partition, offset), count;
    const struct srwv_redelivery *each;
    if (index == subscription->fetcher.source_count) continue;
    DL_COUNT(subscription->redelivery, each, count);
    if (count == MAX_REDELIVERIES) {
      limit_report("redeliveries", "a record is not redelivered after its Nack");
      return;
    }
    struct srwv_redelivery *redelivery = memory_allocate_zeroed(1, sizeof *redelivery);
    redelivery->subscription = subscription;
    redelivery->front_end = subscription->front_end;
    redelivery->index = index;
    redelivery->offset = offset;
    redelivery->front_end->unfinished++;
    reservation_take(RESERVED_REDELIVERIES, 1);
    DL_APPEND(subscription->redelivery, redelivery);
    ev_timer_init(&redelivery->timer, redelivery_on_timer, seconds, 0.);
    redelivery->timer.data = redelivery;
    ev_timer_start(redelivery->front_end->services.loop, &redelivery->timer);
    return;
  }
}

/* ------------------------------------------------------------------ Subscribe */

static void subscription_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct srwv_subscription *subscription = timer->data;
  (void)loop;
  (void)events;
  subscription->step = SUBSCRIPTION_FETCHING;
  fetcher_begin(&subscription->fetcher, subscription->base.identity);
}

static void subscription_begin(struct srwv_call *call, const struct fetcher_source *sources,
                               unsigned count) {
  const struct srwv_subscribe_request *request = call->body;
  struct srwv_subscription *subscription = memory_allocate_zeroed(1, sizeof *subscription);
  subscription->base.identity = identity_retain(call->request.identity);
  subscription->base.operation = call->request.operation;
  subscription->base.on_event = subscription_on_event;
  subscription->front_end = call->request.front_end;
  subscription->client = srwv_client_of(call);
  subscription->id = memory_copy_slice(request->subscription_id);
  subscription->sources = memory_allocate_zeroed(count, sizeof *sources);
  subscription->starts = memory_allocate_zeroed(count, sizeof *subscription->starts);
  for (unsigned i = 0; i < count; i++) {
    subscription->sources[i] = sources[i];
    subscription->starts[i] = sources[i].offset;
    topic_retain(sources[i].topic);
  }
  int32_t max_bytes = request->max_bytes_per_push;
  subscription->fetcher =
      (struct fetcher){.services = call->request.front_end->services.fetcher,
                       .sources = subscription->sources,
                       .source_count = count,
                       .below_stable = true,
                       .only_committed = true,
                       .from_earliest = true,
                       .waits_beyond = true,
                       .needs_bounds = true,
                       .max_records = INT64_MAX,
                       .max_bytes = (size_t)(max_bytes <= 0          ? DEFAULT_BYTES
                                             : max_bytes > MAX_BYTES ? MAX_BYTES
                                                                     : max_bytes),
                       .until_us = FETCHER_FOREVER,
                       .on_ready = subscription_on_ready};
  /* Surgewave's client grants credit only every 5 s, and would get one push in that time. A client
   * that asks for small pushes wants to hold little, and starts with the credit for one. */
  subscription->credit = subscription->fetcher.max_bytes < DEFAULT_BYTES
                             ? (int64_t)subscription->fetcher.max_bytes
                             : MAX_BYTES;
  ev_timer_init(&subscription->timer, subscription_on_timer, FIRST_PUSH_SECONDS, 0.);
  subscription->timer.data = subscription;
  ev_timer_start(call->request.front_end->services.loop, &subscription->timer);
  call->request.front_end->unfinished++;
  reservation_take(RESERVED_SUBSCRIPTIONS, 1);
  DL_APPEND2(subscription->client->subscriptions, subscription, client_prev, client_next);
  client_add_push(call->request.client, &subscription->base);
}

/* Responds with an error and returns true if the subscription cannot be created. */
static bool subscribe_is_rejected(struct srwv_call *call) {
  const struct srwv_subscribe_request *request = call->body;
  const struct srwv_client *client = srwv_client_of(call);
  const struct srwv_subscription *each;
  int64_t count = 0;
  if (client == NULL) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "client disconnected");
    return true;
  }
  DL_FOREACH2(client->subscriptions, each, client_next) count++;
  if (request->subscription_id.length == 0) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "subscription ID must not be empty");
  } else if (subscription_find(client, request->subscription_id)) {
    srwv_fail(call, SRWV_SUBSCRIPTION_ALREADY_EXISTS, "subscription \"%.*s\" already exists",
              SLICE_PRINT(request->subscription_id));
  } else if (count >= call->request.config->srwv_max_subscriptions) {
    limit_report("srwv_max_subscriptions", "a subscription was rejected");
    srwv_fail(call, SRWV_MAX_SUBSCRIPTIONS_EXCEEDED,
              "too many subscriptions: this connection already has %lld", (long long)count);
  } else {
    return false;
  }
  return true;
}

/* An empty partition list means all partitions. */
static int32_t subscribe_count_partitions(const struct srwv_subscribe_request *request,
                                          const struct topic *topic) {
  return request->partitions.count > 0 ? request->partitions.count : topic->partition_count;
}

/* The latest offset is resolved before responding, so no later record is missed. */
static void subscribe_on_bounds(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  struct srwv_subscribe_response *response = call->response;
  const struct srwv_subscribe_request *request = call->body;
  struct fetcher_source *sources = call->request.state;
  if (srwv_query_failed(call, result)) return;
  if (subscribe_is_rejected(call)) return; /* recheck after the query */
  int32_t count = subscribe_count_partitions(request, call->topics.items->topic);
  response->subscription_id = request->subscription_id;
  response->partitions.count = count;
  response->partitions.items = arena_try_allocate(
      &call->request.arena, array_bytes((size_t)count, sizeof *response->partitions.items));
  if (!srwv_check_allocation(call, response->partitions.items != NULL)) return;
  for (int32_t i = 0; i < count; i++) {
    struct fetcher_source *source = &sources[i];
    struct log_offsets log = partition_logs_offsets(result, (size_t)i);
    if (!log.exists) {
      srwv_fail(call, SRWV_TOPIC_NOT_FOUND, "topic \"%s\" was deleted", source->topic->name);
      return;
    }
    if (source->offset < 0) {
      source->offset =
          source->offset == START_LATEST ? log.last_stable_offset : log.log_start_offset;
    }
    response->partitions.items[i] = source->partition;
  }
  subscription_begin(call, sources, (unsigned)count);
  srwv_respond(call);
}

/* Without a partition list, every partition starts at its latest offset. */
static void subscribe_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_subscribe_request *request = call->body;
  bool is_all = request->partitions.count <= 0;
  int32_t count = subscribe_count_partitions(request, topic);
  struct fetcher_source *sources =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes((size_t)count, sizeof *sources));
  struct partition_query *queries =
      arena_try_allocate(&call->request.arena, array_bytes((size_t)count, sizeof *queries));
  if (!srwv_check_allocation(call, queries != NULL)) return;
  bool is_valid = count <= topic->partition_count;
  for (int32_t i = 0; i < count; i++) {
    int32_t partition = is_all ? i : request->partitions.items[i].partition;
    int64_t offset = is_all ? START_LATEST : request->partitions.items[i].start_offset;
    is_valid = is_valid && partition >= 0 && partition < topic->partition_count;
    sources[i] = (struct fetcher_source){.topic = topic,
                                         .partition = partition,
                                         .offset = offset,
                                         .epoch_rule = EPOCH_REWIND,
                                         .leader_epoch = topic_leader_epoch(topic, partition)};
    queries[i] = (struct partition_query){topic->log_id, partition, NO_NUMBER};
  }
  if (!is_valid) {
    srwv_fail(call, SRWV_PARTITION_NOT_FOUND,
              "invalid partition list: topic \"%s\" has %d partitions", topic->name,
              topic->partition_count);
    return;
  }
  call->request.state = sources;
  partition_logs_find_offsets(&call->request, queries, (size_t)count, subscribe_on_bounds);
}

void srwv_handle_subscribe(struct srwv_call *call) {
  const struct srwv_subscribe_request *request = call->body;
  if (!subscribe_is_rejected(call)) {
    srwv_find_topic(call, request->topic, false, subscribe_on_topic);
  }
}

/* ------------------------------------------------------------------ Unsubscribe and StreamAck */

void srwv_handle_unsubscribe(struct srwv_call *call) {
  const struct srwv_unsubscribe_request *request = call->body;
  struct srwv_unsubscribe_response *response = call->response;
  struct srwv_subscription *subscription =
      call->request.client ? subscription_find(srwv_client_of(call), request->subscription_id)
                           : NULL;
  response->subscription_id = request->subscription_id;
  response->removed = subscription != NULL;
  if (subscription) {
    subscription_end(subscription, false);
  } else if (call->request.client) {
    response->removed = srwv_end_watch(srwv_client_of(call), request->subscription_id);
  }
  srwv_respond(call);
}

void srwv_handle_stream_ack(struct srwv_call *call) {
  const struct srwv_stream_ack_request *request = call->body;
  struct srwv_subscription *subscription =
      call->request.client ? subscription_find(srwv_client_of(call), request->subscription_id)
                           : NULL;
  if (subscription == NULL) {
    srwv_fail(call, SRWV_SUBSCRIPTION_NOT_FOUND, "subscription \"%.*s\" does not exist",
              SLICE_PRINT(request->subscription_id));
    return;
  }
  if (request->credit_bytes > 0 &&
      __builtin_add_overflow(subscription->credit, request->credit_bytes, &subscription->credit)) {
    subscription->credit = INT64_MAX;
  }
  bool waits_for_credit = subscription->step == SUBSCRIPTION_IDLE &&
                          !ev_is_active(&subscription->timer) && subscription->credit > 0;
  if (waits_for_credit) subscription_continue(subscription);
  srwv_respond(call);
}
