/* Subscribe, Unsubscribe, StreamAck and push frames (SRWV specification, section 7.4). A
 * subscription ends with its connection and never changes committed offsets. Regardless of credit,
 * it holds one fetch result at a time, and reads the next after that has been sent. */
#include <ev.h>
#include <stddef.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "protocol/srwv/fetch_result.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"
#include "topic/partitions.h"

#define DEFAULT_BYTES (1 << 20)
#define MOST_BYTES (16 << 20)

/* Clients start listening for pushes only after they have read the response. */
#define FIRST_PUSH_SECONDS 0.05

/* Pending redeliveries per subscription. The client can fetch any further records itself. */
#define MOST_AGAIN 1000u
#define AGAIN_DEADLINE_US 30000000

enum start_offset { START_LATEST = -1, START_EARLIEST = -2 };

enum subscription_step {
  SUBSCRIPTION_RESTS, /* not started yet, or out of credit */
  SUBSCRIPTION_FOLLOWS,
  SUBSCRIPTION_BUILDS, /* encoding frames */
  SUBSCRIPTION_WRITES, /* until the frames are sent */
};

struct srwv_subscription {
  struct client_push; /* first */
  struct front_end *front_end;
  struct srwv_client *client; /* NULL once ended; a pending fetch or job frees it */
  struct srwv_subscription *previous, *following; /* the client's list */
  char *id;
  enum subscription_step step;
  int64_t credit; /* bytes */
  int64_t pushed; /* payload bytes of the current frames */
  struct fetcher fetcher;
  struct fetcher_source *sources;
  int64_t *starts; /* initial offset of each source */
  int64_t *ends;   /* high watermarks for the current frames */
  struct srwv_again *again;
  struct ev_timer timer;
  struct worker_job job;
  struct buffer frames;
  bool compresses;
  struct fetcher_position rest; /* first record not in the frames */
};

/* A pending redelivery, scheduled by Nack. */
struct srwv_again {
  struct srwv_subscription *subscription; /* NULL once ended; the pending read frees it */
  struct front_end *front_end;
  unsigned place; /* into the subscription's sources */
  int64_t offset;
  struct ev_timer timer;
  struct read_request read;
  bool is_read; /* a read is in progress */
  struct srwv_again *prev, *next;
};

static struct srwv_subscription *subscription_find(const struct srwv_client *client,
                                                   struct slice id) {
  struct srwv_subscription *subscription;
  DL_FOREACH2(client->subscriptions, subscription, following) {
    if (slice_equals_text(id, subscription->id)) break;
  }
  return subscription;
}

/* ------------------------------------------------------------------ teardown */

static void subscription_free_when_idle(struct srwv_subscription *subscription) {
  if (subscription->client || subscription->step == SUBSCRIPTION_FOLLOWS ||
      subscription->step == SUBSCRIPTION_BUILDS) {
    return;
  }
  subscription->front_end->unfinished--;
  fetcher_end(&subscription->fetcher);
  buffer_release(&subscription->frames);
  free(subscription->sources);
  free(subscription->starts);
  free(subscription->ends);
  free(subscription->id);
  free(subscription);
}

static void again_end(struct srwv_again *again) {
  DL_DELETE(again->subscription->again, again);
  ev_timer_stop(again->front_end->loop, &again->timer);
  again->subscription = NULL;
  if (again->is_read) return;
  again->front_end->unfinished--;
  free(again);
}

/* The client is not notified, since the protocol has no message for it. */
static void subscription_end(struct srwv_subscription *subscription, bool is_closed) {
  struct srwv_client *client = subscription->client;
  while (subscription->again) again_end(subscription->again);
  DL_DELETE2(client->subscriptions, subscription, previous, following);
  subscription->client = NULL;
  ev_timer_stop(subscription->front_end->loop, &subscription->timer);
  fetcher_stop_waiting(&subscription->fetcher);
  if (!is_closed) client_remove_push((struct client *)client, (struct client_push *)subscription);
  subscription_free_when_idle(subscription);
}

/* ------------------------------------------------------------------ pushes */

static void subscription_append_frame(struct srwv_subscription *subscription, unsigned place,
                                      size_t room) {
  const struct fetcher_source *source = &subscription->sources[place];
  struct buffer *out = &subscription->frames;
  const struct srwv_stream_record head = {.subscription_id = slice_text(subscription->id),
                                          .partition = source->partition,
                                          .high_watermark = subscription->ends[place]};
  size_t start = srwv_frame_begin(out);
  message_encode(&srwv_stream_record_layout, 0, &head, out);
  buffer_cut(out, out->length - 4); /* drop the record count; it is appended below */
  const struct srwv_gathered gathered =
      srwv_append_gathered(source, room, srwv_record_append_pushed, out);
  bool is_last = gathered.rest_offset < 0 && source->next_offset >= subscription->ends[place];
  srwv_frame_finish(out, start,
                    &(struct srwv_response_header){
                        .flags = (uint8_t)(SRWV_STREAMING | (is_last ? SRWV_LAST_IN_BATCH : 0)),
                        .opcode = SRWV_OPCODE_FETCH_RESPONSE},
                    subscription->compresses);
  subscription->pushed += (int64_t)(out->length - start - SRWV_RESPONSE_HEADER_SIZE);
  if (gathered.rest_offset >= 0) {
    subscription->rest = (struct fetcher_position){.source = place, .offset = gathered.rest_offset};
  }
}

/* Runs on a worker thread for large results, so it must not touch shared state. */
static void subscription_build(struct worker_job *job) {
  struct srwv_subscription *subscription =
      (struct srwv_subscription *)((char *)job - offsetof(struct srwv_subscription, job));
  unsigned count = subscription->fetcher.source_count;
  size_t most = subscription->fetcher.max_bytes;
  subscription->rest = (struct fetcher_position){.source = count};
  subscription->pushed = 0;
  for (unsigned i = 0; i < count && subscription->rest.source == count; i++) {
    const struct fetcher_source *source = &subscription->sources[i];
    size_t taken = subscription->frames.length;
    if (source->visible.records == 0) continue;
    if (taken >= most) {
      subscription->rest =
          (struct fetcher_position){.source = i, .offset = source->visible.parts[0].from_offset};
    } else {
      subscription_append_frame(subscription, i, most - taken);
    }
  }
}

static void subscription_go_on(struct srwv_subscription *subscription) {
  if (subscription->credit <= 0) {
    subscription->step = SUBSCRIPTION_RESTS;
    return;
  }
  subscription->step = SUBSCRIPTION_FOLLOWS;
  fetcher_next(&subscription->fetcher);
}

static void subscription_on_built(struct worker_job *job) {
  struct srwv_subscription *subscription =
      (struct srwv_subscription *)((char *)job - offsetof(struct srwv_subscription, job));
  subscription->step = SUBSCRIPTION_WRITES;
  if (subscription->client == NULL) {
    subscription_free_when_idle(subscription);
    return;
  }
  subscription->credit -= subscription->pushed;
  fetcher_advance(&subscription->fetcher, subscription->rest);
  client_write((struct client *)subscription->client, &subscription->frames);
}

static void subscription_on_ready(struct fetcher *fetcher) {
  struct srwv_subscription *subscription =
      (struct srwv_subscription *)((char *)fetcher - offsetof(struct srwv_subscription, fetcher));
  subscription->step = SUBSCRIPTION_WRITES; /* no longer fetching; refined below */
  if (subscription->client == NULL) {
    subscription_free_when_idle(subscription);
    return;
  }
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    subscription->ends[i] = srwv_high_watermark(&subscription->sources[i]);
    if (subscription->sources[i].status == FETCHER_OK) continue;
    subscription_end(subscription, false);
    return;
  }
  subscription->step = SUBSCRIPTION_BUILDS;
  subscription->compresses = srwv_compresses((struct client *)subscription->client);
  subscription->job.run = subscription_build;
  subscription->job.done = subscription_on_built;
  if (fetcher->bytes > SRWV_LARGE_BYTES) {
    worker_pool_submit(subscription->front_end->workers, &subscription->job);
    return;
  }
  subscription_build(&subscription->job);
  subscription_on_built(&subscription->job);
}

static void subscription_on_event(struct client_push *push, enum push_event event) {
  struct srwv_subscription *subscription = (struct srwv_subscription *)push;
  if (event != PUSH_DRAINED) {
    subscription_end(subscription, event == PUSH_CLOSED);
  } else if (subscription->step == SUBSCRIPTION_WRITES) {
    subscription_go_on(subscription);
  }
}

/* ------------------------------------------------------------------ redelivery */

static void again_write(struct srwv_again *again, struct log_batch *batch) {
  struct srwv_subscription *subscription = again->subscription;
  const struct fetcher_source *source = &subscription->sources[again->place];
  struct fetcher_source alone = {.partition = source->partition};
  visible_add(&alone.visible, batch, again->offset, true);
  if (alone.visible.records > 0) {
    const struct srwv_stream_record head = {.subscription_id = slice_text(subscription->id),
                                            .partition = source->partition,
                                            .high_watermark = srwv_high_watermark(source)};
    struct buffer frame = {0};
    size_t start = srwv_frame_begin(&frame);
    message_encode(&srwv_stream_record_layout, 0, &head, &frame);
    buffer_cut(&frame, frame.length - 4); /* as in subscription_append_frame() */
    srwv_append_gathered(&alone, 0, srwv_record_append_pushed, &frame);
    srwv_frame_finish(&frame, start,
                      &(struct srwv_response_header){.flags = SRWV_STREAMING,
                                                     .opcode = SRWV_OPCODE_FETCH_RESPONSE},
                      srwv_compresses((struct client *)subscription->client));
    subscription->credit -= (int64_t)(frame.length - SRWV_RESPONSE_HEADER_SIZE);
    client_write((struct client *)subscription->client, &frame);
    buffer_release(&frame);
  }
  visible_release(&alone.visible);
}

static void again_on_read(struct read_request *read, const struct read_result *result) {
  struct srwv_again *again =
      (struct srwv_again *)((char *)read - offsetof(struct srwv_again, read));
  again->is_read = false;
  if (again->subscription) {
    if (result->status == READ_OK && result->batch_count > 0) {
      again_write(again, result->batches[0]);
    }
    again_end(again);
    return;
  }
  again->front_end->unfinished--;
  free(again);
}

static void again_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct srwv_again *again = timer->data;
  (void)events;
  if (again->subscription->credit <= 0) {
    ev_timer_set(timer, 1., 0.);
    ev_timer_start(loop, timer);
    return;
  }
  const struct fetcher_source *source = &again->subscription->sources[again->place];
  again->is_read = true;
  again->read = (struct read_request){.log_id = source->topic->log_id,
                                      .partition = source->partition,
                                      .offset = again->offset,
                                      .max_records = 1,
                                      .max_bytes = 1,
                                      .committed = true,
                                      .known_end = again->offset + 1,
                                      .deadline_us = clock_monotonic_us() + AGAIN_DEADLINE_US,
                                      .on_done = again_on_read};
  read_submit(again->front_end->fetcher->reads, &again->read);
}

/* Returns the index of the source that delivered the record, or source_count if none did. */
static unsigned subscription_source_of(const struct srwv_subscription *subscription, int64_t log_id,
                                       int32_t partition, int64_t offset) {
  unsigned place = 0;
  for (; place < subscription->fetcher.source_count; place++) {
    const struct fetcher_source *source = &subscription->sources[place];
    if (source->topic->log_id == log_id && source->partition == partition &&
        offset >= subscription->starts[place] && offset < source->offset) {
      break;
    }
  }
  return place;
}

void srwv_push_again(struct srwv_client *client, int64_t log_id, int32_t partition, int64_t offset,
                     double seconds) {
  struct srwv_subscription *subscription;
  DL_FOREACH2(client->subscriptions, subscription, following) {
    unsigned place = subscription_source_of(subscription, log_id, partition, offset), count;
    const struct srwv_again *each;
    if (place == subscription->fetcher.source_count) continue;
    DL_COUNT(subscription->again, each, count);
    if (count == MOST_AGAIN) return;
    struct srwv_again *again = memory_allocate_zeroed(1, sizeof *again);
    again->subscription = subscription;
    again->front_end = subscription->front_end;
    again->place = place;
    again->offset = offset;
    again->front_end->unfinished++;
    DL_APPEND(subscription->again, again);
    ev_timer_init(&again->timer, again_on_timer, seconds, 0.);
    again->timer.data = again;
    ev_timer_start(again->front_end->loop, &again->timer);
    return;
  }
}

/* ------------------------------------------------------------------ Subscribe */

static void subscription_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct srwv_subscription *subscription = timer->data;
  (void)loop;
  (void)events;
  subscription->step = SUBSCRIPTION_FOLLOWS;
  fetcher_begin(&subscription->fetcher, subscription->client->principal,
                client_peer((struct client *)subscription->client));
}

static void subscription_begin(struct srwv_call *call, const struct fetcher_source *sources,
                               unsigned count) {
  const struct srwv_subscribe_request *request = call->body;
  struct srwv_subscription *subscription = memory_allocate_zeroed(1, sizeof *subscription);
  subscription->permissions = CONFIG_PERMISSION_TOPIC_READ;
  subscription->on_event = subscription_on_event;
  subscription->front_end = call->front_end;
  subscription->client = srwv_client_of(call);
  subscription->id = memory_copy_slice(request->subscription_id);
  subscription->sources = memory_allocate_zeroed(count, sizeof *sources);
  subscription->starts = memory_allocate_zeroed(count, sizeof *subscription->starts);
  subscription->ends = memory_allocate_zeroed(count, sizeof *subscription->ends);
  for (unsigned i = 0; i < count; i++) {
    subscription->sources[i] = sources[i];
    subscription->starts[i] = sources[i].offset;
    topic_retain(sources[i].topic);
  }
  int32_t most = request->max_bytes_per_push;
  subscription->fetcher = (struct fetcher){.node = call->front_end->fetcher,
                                           .sources = subscription->sources,
                                           .source_count = count,
                                           .below_stable = true,
                                           .only_committed = true,
                                           .from_earliest = true,
                                           .waits_beyond = true,
                                           .max_records = INT64_MAX,
                                           .max_bytes = (size_t)(most <= 0           ? DEFAULT_BYTES
                                                                 : most > MOST_BYTES ? MOST_BYTES
                                                                                     : most),
                                           .until_us = FETCHER_FOREVER,
                                           .on_ready = subscription_on_ready};
  subscription->credit = (int64_t)subscription->fetcher.max_bytes;
  ev_timer_init(&subscription->timer, subscription_on_timer, FIRST_PUSH_SECONDS, 0.);
  subscription->timer.data = subscription;
  ev_timer_start(call->front_end->loop, &subscription->timer);
  call->front_end->unfinished++;
  DL_APPEND2(subscription->client->subscriptions, subscription, previous, following);
  client_add_push(call->client, (struct client_push *)subscription);
}

/* Responds with an error and returns true if the subscription cannot be created. */
static bool subscribe_refuses(struct srwv_call *call) {
  const struct srwv_subscribe_request *request = call->body;
  const struct srwv_client *client = srwv_client_of(call);
  const struct srwv_subscription *each;
  int64_t count = 0;
  if (client == NULL) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "client disconnected");
    return true;
  }
  DL_FOREACH2(client->subscriptions, each, following) count++;
  if (request->subscription_id.length == 0) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "subscription ID must not be empty");
  } else if (subscription_find(client, request->subscription_id)) {
    srwv_fail(call, SRWV_SUBSCRIPTION_ALREADY_EXISTS, "subscription \"%.*s\" already exists",
              SLICE_PRINT(request->subscription_id));
  } else if (count >= call->config->srwv_max_subscriptions) {
    srwv_fail(call, SRWV_MAX_SUBSCRIPTIONS_EXCEEDED,
              "too many subscriptions: this connection already has %lld", (long long)count);
  } else {
    return false;
  }
  return true;
}

/* The latest offset is resolved before responding, so no later record is missed. */
static void subscribe_on_bounds(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  struct srwv_subscribe_response *response = call->response;
  const struct srwv_subscribe_request *request = call->body;
  struct fetcher_source *sources = call->state;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  if (subscribe_refuses(call)) return; /* recheck after the query */
  int count = PQntuples(result->rows);
  response->subscription_id = request->subscription_id;
  response->partitions.count = count;
  response->partitions.items =
      arena_allocate(&call->arena, (size_t)count * sizeof *response->partitions.items);
  for (int i = 0; i < count; i++) {
    struct fetcher_source *source = &sources[i];
    if (PQgetisnull(result->rows, i, BOUNDS_END)) {
      srwv_fail(call, SRWV_TOPIC_NOT_FOUND, "topic \"%s\" was deleted", source->topic->name);
      return;
    }
    if (source->offset < 0) {
      source->offset = db_get_int8(
          result->rows, i, source->offset == START_LATEST ? BOUNDS_STABLE : BOUNDS_EARLIEST);
    }
    response->partitions.items[i] = source->partition;
  }
  subscription_begin(call, sources, (unsigned)count);
  srwv_answer(call);
}

/* An empty partition list means all partitions, from the latest offset. */
static void subscribe_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_subscribe_request *request = call->body;
  bool is_all = request->partitions.count <= 0;
  int32_t count = is_all ? topic->partition_count : request->partitions.count;
  struct fetcher_source *sources =
      arena_allocate_zeroed(&call->arena, (size_t)count * sizeof *sources);
  struct partition_query *questions =
      arena_allocate(&call->arena, (size_t)count * sizeof *questions);
  struct db_value values[PARTITION_QUERY_VALUES];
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
    questions[i] = (struct partition_query){topic->log_id, partition, NO_NUMBER};
  }
  if (!is_valid) {
    srwv_fail(call, SRWV_PARTITION_NOT_FOUND,
              "invalid partition list: topic \"%s\" has %d partitions", topic->name,
              topic->partition_count);
    return;
  }
  call->state = sources;
  partition_queries_encode(questions, (size_t)count, &call->arena, values);
  request_query(&call->request, &partition_bounds, values, subscribe_on_bounds);
}

void srwv_handle_subscribe(struct srwv_call *call) {
  const struct srwv_subscribe_request *request = call->body;
  if (!subscribe_refuses(call)) {
    srwv_find_topic(call, request->topic, USE_READ, false, subscribe_on_topic);
  }
}

/* ------------------------------------------------------------------ Unsubscribe and StreamAck */

void srwv_handle_unsubscribe(struct srwv_call *call) {
  const struct srwv_unsubscribe_request *request = call->body;
  struct srwv_unsubscribe_response *response = call->response;
  struct srwv_subscription *subscription =
      call->client ? subscription_find(srwv_client_of(call), request->subscription_id) : NULL;
  response->subscription_id = request->subscription_id;
  response->removed = subscription != NULL;
  if (subscription) {
    subscription_end(subscription, false);
  } else if (call->client) {
    response->removed = srwv_end_watch(srwv_client_of(call), request->subscription_id);
  }
  srwv_answer(call);
}

void srwv_handle_stream_ack(struct srwv_call *call) {
  const struct srwv_stream_ack_request *request = call->body;
  struct srwv_subscription *subscription =
      call->client ? subscription_find(srwv_client_of(call), request->subscription_id) : NULL;
  if (subscription == NULL) {
    srwv_fail(call, SRWV_SUBSCRIPTION_NOT_FOUND, "subscription \"%.*s\" does not exist",
              SLICE_PRINT(request->subscription_id));
    return;
  }
  if (request->credit_bytes > 0 &&
      __builtin_add_overflow(subscription->credit, request->credit_bytes, &subscription->credit)) {
    subscription->credit = INT64_MAX;
  }
  bool waits_for_credit = subscription->step == SUBSCRIPTION_RESTS &&
                          !ev_is_active(&subscription->timer) && subscription->credit > 0;
  if (waits_for_credit) subscription_go_on(subscription);
  srwv_answer(call);
}
