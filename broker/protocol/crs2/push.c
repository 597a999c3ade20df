/* STREAM (docs/reference/crs2.md#stream). Each fetch result becomes one frame, and the next fetch
 * starts when that has been sent. A push never commits offsets or buffers further records.
 *
 * A rejected request gets one STREAM frame with status ERROR, and the connection stays usable. */
#include "protocol/crs2/push.h"

#include <ev.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/reservation.h"
#include "base/text.h"
#include "base/worker.h"
#include "cluster/broker_registry.h"
#include "group/assigned_group.h"
#include "group/push_claim.h"
#include "log/read/fetcher.h"
#include "net/budget.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/consume_response.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/listed_read.h"
#include "protocol/crs2/reading.h"
#include "protocol/crs2/uuid_member.h"
#include "protocol/crs2/wire/frame.h"
#include "server/client.h"

#define KEEPALIVE_US 5000000
#define CLOSE_GRACE_MS 250

/* The connection's write timeout exceeds the push's by this much, so that the push detects a
 * stalled client first and can send a close frame. */
#define WRITE_GRACE_MS 10000

/* A push starts anyway if its claim has not been stored by then. */
#define CLAIM_TIMEOUT_US 500000

/* Target frame size. The smaller one applies while over half of the memory budget is in use. */
#define FRAME_BYTES (256u << 10)
#define FRAME_BYTES_WHEN_TIGHT (64u << 10)

/* Larger frames are built on a worker thread. A single record may fill a maximum-size frame. */
#define LARGE_FRAME_BYTES (1u << 20)

enum push_step {
  STEP_CLAIMING, /* until its claim is stored */
  STEP_FETCHING,
  STEP_BUILDING, /* encoding a frame */
  STEP_WRITING,  /* until the frame is sent */
};

struct push {
  struct client_push client_push;
  struct crs2 *crs2;
  struct client *client; /* NULL once ended; a pending fetch or job frees it */
  struct push *prev, *next;
  struct frame_header header;
  bool is_extended; /* see consume_response_build() */
  char *group;      /* empty if standalone: such streams do not replace each other */
  char *topic;
  struct push_claim claim;
  enum push_step step;
  int64_t begun_at_us;

  struct fetcher fetcher;
  struct told_position *told; /* NULL unless the request has `positions` */
  struct worker_job job;
  struct buffer frame;
  struct fetcher_position rest; /* first record not in the frame */
  const char *encode_error;

  struct ev_timer timer;
  int64_t sent_at_us;     /* when a frame was last queued */
  int64_t progress_at_us; /* when the client last consumed output */
  size_t pending_seen;
};

/* ------------------------------------------------------------------ teardown */

static void push_free_when_idle(struct push *push) {
  if (push->client || push->step == STEP_FETCHING || push->step == STEP_BUILDING ||
      push->claim.is_querying)
    return;
  push->crs2->base.unfinished--;
  fetcher_end(&push->fetcher);
  buffer_release(&push->frame);
  free(push->fetcher.sources);
  free(push->told);
  free(push->group);
  free(push->topic);
  identity_release(push->client_push.identity);
  free(push);
}

/* Unregisters the push. A fetch or worker job in progress still calls back. */
static void push_detach(struct push *push) {
  push->client = NULL;
  fetcher_stop_waiting(&push->fetcher);
  ev_timer_stop(push->crs2->base.services.loop, &push->timer);
  DL_DELETE(push->crs2->pushes, push);
  reservation_return(RESERVED_STREAMS, 1);
}

static const char *push_encode(const struct push *push, enum frame_status status,
                               struct slice payload, struct buffer *out) {
  struct frame_header header = push->header;
  header.status = status;
  return frame_encode(out, &header, payload);
}

/* The first source that has failed, or else the first one. */
static const struct fetcher_source *push_subject(const struct push *push) {
  for (unsigned i = 0; i < push->fetcher.source_count; i++) {
    if (push->fetcher.sources[i].status != FETCHER_OK) return &push->fetcher.sources[i];
  }
  return push->fetcher.sources;
}

/* Sends the close frame and releases the connection. */
static void push_close(struct push *push, const char *reason) {
  const struct fetcher_source *source = push_subject(push);
  struct client *client = push->client;
  struct buffer text = {0}, frame = {0};
  buffer_append_format(&text, "STREAM_CONTROL type=CLOSE reason=%s offset=%lld", reason,
                       source->offset < 0 ? 0 : (long long)source->offset);
  if (source->status == FETCHER_OUT_OF_RANGE || source->status == FETCHER_TRUNCATED) {
    buffer_append_format(&text, " requested=%lld earliest=%lld latest=%lld",
                         (long long)source->offset, (long long)source->earliest_offset,
                         (long long)source->end_offset);
  }
  report_event(REPORT_DEBUG, "closing a stream", "peer", client_peer(client), "topic",
               source->topic->name, "reason", reason, NULL);
  const char *error = push_encode(push, FRAME_STREAM_END, buffer_slice(&text), &frame);
  buffer_release(&text);
  if (error) report_event(REPORT_ERROR, "could not encode a close frame", "reason", error, NULL);
  push_detach(push);
  client_end_take_over(client, &frame, CLOSE_GRACE_MS, "end of stream");
  buffer_release(&frame);
  push_free_when_idle(push);
}

/* The protocol has no close reason for this. The client gets the real error when it retries. */
static void push_close_denied(struct push *push) {
  report_event(REPORT_INFO, "closing a stream: permission denied to read the topic", "peer",
               client_peer(push->client), "principal", push->client->identity->principal, "topic",
               push_subject(push)->topic->name, NULL);
  push_close(push, "removed");
}

static void push_fail(struct push *push, const char *reason) {
  report_event(REPORT_ERROR, "a stream failed", "peer", client_peer(push->client), "topic",
               push_subject(push)->topic->name, "reason", reason, NULL);
  push_close(push, "error");
}

/* ------------------------------------------------------------------ frames */

static void push_send_frame(struct push *push, struct buffer *frame) {
  push->sent_at_us = clock_monotonic_us();
  client_write(push->client, frame);
}

static void push_limit_frame(struct push *push) {
  bool is_tight =
      push->crs2->base.services.budget->used > push->crs2->base.services.budget->limit / 2;
  push->fetcher.max_bytes = is_tight ? FRAME_BYTES_WHEN_TIGHT : FRAME_BYTES;
}

static void push_on_drained(struct push *push) {
  push->progress_at_us = clock_monotonic_us();
  if (push->step != STEP_WRITING) return; /* only a keepalive was sent */
  push->step = STEP_FETCHING;
  push_limit_frame(push);
  fetcher_next(&push->fetcher);
}

static struct push *push_of_job(struct worker_job *job) {
  return container_of(job, struct push, job);
}

/* Runs on a worker thread for large results, so it must not touch shared state. */
static void push_build_frame(struct worker_job *job) {
  struct push *push = push_of_job(job);
  struct frame_header header = push->header;
  header.status = FRAME_OK;
  size_t start = frame_begin(&push->frame);
  const struct fetcher_source *source = push->fetcher.sources;
  if (push->told) {
    push->rest = listed_read_build(&push->fetcher, push->told, push->is_extended, &push->frame);
  } else {
    push->rest =
        consume_response_build(&push->fetcher, slice_text(source->topic->name), source->partition,
                               INT64_MAX, push->is_extended, &push->frame)
            .rest;
  }
  push->encode_error = frame_finish(&push->frame, start, &header);
}

static void push_on_built(struct worker_job *job) {
  struct push *push = push_of_job(job);
  push->step = STEP_WRITING;
  if (push->client == NULL) {
    push_free_when_idle(push);
  } else if (push->encode_error) {
    push_fail(push, push->encode_error);
  } else {
    fetcher_advance(&push->fetcher, push->rest);
    push_send_frame(push, &push->frame);
  }
}

static void push_start_building(struct push *push) {
  push->step = STEP_BUILDING;
  push->job.run = push_build_frame;
  push->job.done = push_on_built;
  if (push->fetcher.bytes > LARGE_FRAME_BYTES) {
    worker_pool_submit(push->crs2->base.services.workers, &push->job);
    return;
  }
  push_build_frame(&push->job);
  push_on_built(&push->job);
}

static void push_on_ready(struct fetcher *fetcher) {
  struct push *push = container_of(fetcher, struct push, fetcher);
  push->step = STEP_WRITING; /* no longer fetching; refined below */
  if (push->client == NULL) {
    push_free_when_idle(push);
    return;
  }
  switch (push_subject(push)->status) {
    case FETCHER_OK:
      push_start_building(push);
      break;
    case FETCHER_OUT_OF_RANGE:
    case FETCHER_TRUNCATED:
    case FETCHER_FENCED:
      push_close(push, "offset_out_of_range");
      break;
    case FETCHER_TOPIC_GONE:
      push_close(push, "removed");
      break;
    case FETCHER_DENIED:
      push_close_denied(push);
      break;
    default:
      push_fail(push, fetcher->reason);
  }
}

static void push_start_fetching(struct push *push) {
  push->step = STEP_FETCHING;
  push_limit_frame(push);
  fetcher_begin(&push->fetcher, push->client_push.identity);
}

static void push_on_event(struct client_push *client_push, enum push_event event) {
  struct push *push = container_of(client_push, struct push, client_push);
  switch (event) {
    case PUSH_DRAINED:
      push_on_drained(push);
      break;
    case PUSH_STOP:
      push_close(push, "stopped");
      break;
    case PUSH_DENIED:
      push_close_denied(push);
      break;
    case PUSH_CLOSED:
      push_detach(push);
      push_free_when_idle(push);
  }
}

/* ------------------------------------------------------------------ timers */

/* Returns false if the push has ended, in which case it may have been freed. */
static bool push_send_keepalive(struct push *push) {
  struct buffer frame = {0};
  const char *error = push_encode(push, FRAME_OK, slice_of(NULL, 0), &frame);
  if (error) {
    push_fail(push, error);
    return false;
  }
  push_send_frame(push, &frame);
  return true;
}

static void push_arm_timer(struct push *push, bool is_writing) {
  int64_t now = clock_monotonic_us();
  int64_t timeout_us = push->crs2->base.services.config->stream_timeout * 1000;
  int64_t due = now + (timeout_us < KEEPALIVE_US ? timeout_us : KEEPALIVE_US);
  if (!is_writing && push->sent_at_us + KEEPALIVE_US < due) due = push->sent_at_us + KEEPALIVE_US;
  if (push->step == STEP_CLAIMING) due = push->begun_at_us + CLAIM_TIMEOUT_US;
  double seconds = due > now ? (double)(due - now) / 1e6 : 0.;
  ev_timer_stop(push->crs2->base.services.loop, &push->timer);
  ev_timer_set(&push->timer, seconds, 0.);
  ev_timer_start(push->crs2->base.services.loop, &push->timer);
}

static void push_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct push *push = timer->data;
  (void)loop;
  (void)events;
  int64_t now = clock_monotonic_us();
  size_t pending = client_pending(push->client);
  if (pending == 0 || pending != push->pending_seen) push->progress_at_us = now;
  push->pending_seen = pending;
  if (now - push->progress_at_us >= push->crs2->base.services.config->stream_timeout * 1000) {
    push_close(push, "timeout");
    return;
  }
  if (pending == 0 && now - push->sent_at_us >= KEEPALIVE_US && !push_send_keepalive(push)) return;
  if (push->step == STEP_CLAIMING && now - push->begun_at_us >= CLAIM_TIMEOUT_US) {
    push_start_fetching(push);
  }
  push_arm_timer(push, pending > 0);
}

/* ------------------------------------------------------------------ startup */

static bool push_is_of(const struct push *push, struct slice topic, int64_t partition,
                       struct slice group) {
  return *push->group && push->fetcher.sources->partition == partition &&
         slice_equals_text(group, push->group) &&
         slice_equals_text(topic, push->fetcher.sources->topic->name);
}

static void push_on_claim(struct push_claim *claim, bool is_superseded) {
  struct push *push = container_of(claim, struct push, claim);
  if (push->client == NULL) {
    push_free_when_idle(push);
  } else if (is_superseded) {
    push_close(push, "removed");
  } else if (push->step == STEP_CLAIMING) {
    push_start_fetching(push);
  }
}

/* Makes other brokers close their older pushes. Starts at once if there are no other brokers. */
static void push_claim(struct push *push, int64_t generation) {
  const struct services *services = &push->crs2->base.services;
  push->claim = (struct push_claim){.control = services->control,
                                    .topic = push->topic,
                                    .group = push->group,
                                    .partition = push->fetcher.sources->partition,
                                    .generation = generation,
                                    .since_us = push->begun_at_us,
                                    .on_done = push_on_claim};
  if (*push->group && broker_registry_has_others(services->broker_registry)) {
    push_claim_take(&push->claim);
  } else {
    push_start_fetching(push);
  }
  push_claim_check_generation(&push->claim); /* a rebalance may have followed the owner's check */
}

void push_on_group_changed(void *front_end, const char *group) {
  struct crs2 *crs2 = front_end;
  struct push *push;
  DL_FOREACH(crs2->pushes, push) {
    if (*group == '\0' || strcmp(push->group, group) == 0)
      push_claim_check_generation(&push->claim);
  }
}

void push_on_notification(void *front_end, const char *text) {
  struct crs2 *crs2 = front_end;
  enum { CLAIM, PARTITION, TOPIC, WORDS };
  struct slice group = slice_text(text), words[WORDS];
  for (unsigned i = 0; i < WORDS; i++) {
    if (!text_take_item(&group, ' ', &words[i])) return;
  }
  int64_t claim_id = strtoll((const char *)words[CLAIM].data, NULL, 10);
  long partition = strtol((const char *)words[PARTITION].data, NULL, 10);
  struct push *push;
  DL_FOREACH(crs2->pushes, push) {
    if (push_is_of(push, words[TOPIC], partition, group)) push_claim_check(&push->claim, claim_id);
  }
}

/* Turns the request into a push. The call completes without a response. */
static void push_begin(struct reading *reading) {
  struct call *call = reading->call;
  struct crs2 *crs2 = call_crs2(call);
  const struct fetcher_source *found = &reading->fetcher.sources[0];
  struct push *push, *next;
  DL_FOREACH_SAFE(crs2->pushes, push, next) {
    if (push_is_of(push, call->arguments.topic, found->partition, reading->group)) {
      push_close(push, "removed");
    }
  }
  push = memory_allocate_zeroed(1, sizeof *push);
  push->client_push = (struct client_push){.identity = identity_retain(call->request.identity),
                                           .operation = call->request.operation,
                                           .on_event = push_on_event};
  push->crs2 = crs2;
  push->client = call->request.client;
  push->header = (struct frame_header){.kind = FRAME_STREAM,
                                       .compression = call->header.compression,
                                       .command = call->header.command,
                                       .request_id = call->header.request_id};
  push->group = memory_copy_slice(reading->group);
  push->topic = memory_copy_text(found->topic->name);
  push->is_extended = call->arguments.headers == true;
  unsigned count = reading->fetcher.source_count;
  struct fetcher_source *sources = memory_allocate(array_bytes(count, sizeof *sources));
  for (unsigned i = 0; i < count; i++) {
    sources[i] = found[i];
    topic_retain(sources[i].topic);
  }
  if (call->arguments.positions.length) {
    push->told = memory_allocate(array_bytes(count, sizeof *push->told));
    memcpy(push->told, listed_read_told(reading), count * sizeof *push->told);
  }
  push->fetcher = (struct fetcher){.services = crs2->base.services.fetcher,
                                   .sources = sources,
                                   .source_count = count,
                                   .takes_turns = true,
                                   .below_stable = reading->fetcher.below_stable,
                                   .only_committed = reading->fetcher.only_committed,
                                   .shows_outcomes = reading->fetcher.shows_outcomes,
                                   .max_records = reading->fetcher.max_records,
                                   .until_us = FETCHER_FOREVER,
                                   .on_ready = push_on_ready};
  push->begun_at_us = push->sent_at_us = push->progress_at_us = clock_monotonic_us();
  ev_timer_init(&push->timer, push_on_timer, 0., 0.);
  push->timer.data = push;
  DL_APPEND(crs2->pushes, push);
  reservation_take(RESERVED_STREAMS, 1);
  crs2->base.unfinished++;
  bool ends_with_generation =
      call->arguments.generation > 0 && uuid_member_is_id(call->arguments.member);
  push_claim(push, ends_with_generation ? call->arguments.generation : 0);
  push_arm_timer(push, false);
  call_count(call);
  client_take_over(&call->request, &push->client_push,
                   crs2->base.services.config->stream_timeout + WRITE_GRACE_MS);
}

/* The connection limit is checked last, so that other errors take precedence. */
static void push_admit(struct reading *reading) {
  struct call *call = reading->call;
  if (reservation_total(RESERVED_STREAMS) >=
      call->request.front_end->services.config->max_stream_connections) {
    limit_report("max_stream_connections", "a stream was rejected");
    call_fail(call, "command_failed", FIELD_TEXT("reason", "max_stream_connections is reached"));
  } else if (call_session(call) == NULL) {
    call_fail_plain(call, "request_cancelled"); /* the client has disconnected */
  } else {
    push_begin(reading);
  }
}

static void push_on_owner_checked(struct call *call, const struct control_result *result) {
  (void)result;
  push_admit(call->request.state);
}

static void push_on_found(struct reading *reading) {
  struct call *call = reading->call;
  const struct arguments *given = &call->arguments;
  struct fetcher_source *source = &reading->fetcher.sources[0];
  bool has_start = reading->starts[0].committed >= 0 || call_field(call, "offset").length;
  if (!has_start && given->offset_reset.length) source->offset = FETCHER_FROM_LATEST;
  source->epoch_rule = EPOCH_VALIDATE;
  source->leader_epoch = topic_leader_epoch(source->topic, source->partition);
  if (reading->group.length == 0 || (given->member.length == 0 && given->generation < 0)) {
    push_admit(reading);
    return;
  }
  const struct assigned_member member = {
      .group = reading->group,
      .id = given->member.length ? given->member : slice_text(""),
      .topic = given->topic,
      .generation = given->generation};
  assigned_group_check_push(&call->request, member, (int32_t)given->partition,
                            call_then(call, push_on_owner_checked));
}

void handle_stream(struct call *call) {
  if (call->arguments.positions.length) {
    listed_read_begin(call, push_admit);
    return;
  }
  struct reading *reading = reading_create(call, sizeof *reading, push_on_found);
  reading->group =
      call->request.operation == OPERATION_FETCH ? slice_text("") : call->arguments.group;
  reading_find(reading);
}

/* ------------------------------------------------------------------ commits */

void push_note_commit(struct crs2 *crs2, struct slice group, struct slice topic, int32_t partition,
                      int64_t next_offset) {
  struct push *push;
  DL_FOREACH(crs2->pushes, push) {
    struct fetcher_source *source = push->fetcher.sources;
    if (source->partition != partition || !slice_equals_text(topic, source->topic->name)) continue;
    if (source->offset < next_offset && slice_equals_text(group, push->group)) {
      source->offset = next_offset;
    }
  }
}
