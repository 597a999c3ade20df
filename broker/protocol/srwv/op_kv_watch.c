/* KvWatch and its push frames (docs/reference/srwv-protocol.md#key-value-buckets-and-objects). A
 * watch stores only its last revision. It reads newer changes once it is notified and its previous
 * frames have been sent. */
#include <ev.h>
#include <stddef.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/random.h>
#include <utlist.h>

#include "base/hex.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "db/control.h"
#include "kv/buckets.h"
#include "kv/watch.h"
#include "log/wake.h"
#include "net/budget.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/stores.h"
#include "server/access.h"

/* Clients start listening for pushes only after they have read the response. */
#define FIRST_PUSH_SECONDS 0.05
/* Retry delay when PostgreSQL is unavailable or the memory budget is exceeded. */
#define PAUSE_SECONDS 0.2

enum watch_step {
  WATCH_SLEEPING, /* until the timer fires */
  WATCH_READING,
  WATCH_WAITING,  /* for a notification */
  WATCH_BUILDING, /* encoding frames */
  WATCH_WRITING,  /* until the frames are sent */
};

struct srwv_watch {
  struct client_push base;
  struct front_end *front_end;
  struct srwv_client *client; /* NULL once ended; a pending query or job frees it */
  struct srwv_watch *client_prev, *client_next; /* the client's list */
  struct message_uuid id;
  char *bucket, *resource; /* bucket name and ACL resource name */
  char *key;               /* NULL: all keys */
  enum watch_step step;
  struct bucket_query query;
  struct wake_waiter waiter; /* registered before each read, until changes arrive */
  bool is_notified;          /* notified during the read */
  struct ev_timer timer;
  struct worker_job job;
  struct bucket_rows *rows; /* changes being encoded */
  struct buffer frames;
  bool compresses;
};

/* ------------------------------------------------------------------ teardown */

static void watch_free_when_idle(struct srwv_watch *watch) {
  if (watch->client || watch->step == WATCH_READING || watch->step == WATCH_BUILDING) return;
  watch->front_end->unfinished--;
  reservation_return(RESERVED_WATCHES, 1);
  bucket_rows_release(watch->rows);
  buffer_release(&watch->frames);
  free(watch->bucket);
  free(watch->resource);
  free(watch->key);
  identity_release(watch->base.identity);
  free(watch);
}

/* The client is not notified, since the protocol has no message for it. */
static void watch_end(struct srwv_watch *watch, bool is_closed) {
  struct srwv_client *client = watch->client;
  DL_DELETE2(client->watches, watch, client_prev, client_next);
  watch->client = NULL;
  ev_timer_stop(watch->front_end->services.loop, &watch->timer);
  wake_remove(watch->front_end->services.wake, &watch->waiter);
  if (!is_closed) client_remove_push(&client->base, &watch->base);
  watch_free_when_idle(watch);
}

/* Compares with the hex form of the ID, in the byte order of a .NET Guid. */
static bool watch_has_id(const struct srwv_watch *watch, struct slice text) {
  static const uint8_t order[] = {3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15};
  char digits[33];
  for (unsigned i = 0; i < sizeof order; i++) {
    hex_format(digits + (size_t)2 * i, slice_of(&watch->id.bytes[order[i]], 1));
  }
  return text.length == 32 && strncasecmp(digits, (const char *)text.data, 32) == 0;
}

bool srwv_end_watch(struct srwv_client *client, struct slice id) {
  struct srwv_watch *watch;
  DL_FOREACH2(client->watches, watch, client_next) {
    if (!watch_has_id(watch, id)) continue;
    watch_end(watch, false);
    return true;
  }
  return false;
}

/* ------------------------------------------------------------------ pushes */

static void watch_sleep(struct srwv_watch *watch, double seconds) {
  watch->step = WATCH_SLEEPING;
  ev_timer_stop(watch->front_end->services.loop, &watch->timer);
  ev_timer_set(&watch->timer, seconds, 0.);
  ev_timer_start(watch->front_end->services.loop, &watch->timer);
}

static void watch_listen(struct srwv_watch *watch) {
  struct wake *wake = watch->front_end->services.wake;
  wake_remove(wake, &watch->waiter);
  watch->waiter.offset = watch->query.after + 1;
  wake_add(wake, &watch->waiter, watch->query.bucket_id, 0);
}

static void watch_read(struct srwv_watch *watch) {
  if (!access_may_watch(&watch->front_end->services, watch->base.identity,
                        slice_text(watch->resource + strlen(resource_namings[ON_BUCKET].prefix)))) {
    watch_end(watch, false);
  } else if (memory_budget_is_over(watch->front_end->services.budget)) {
    watch_sleep(watch, PAUSE_SECONDS);
  } else {
    watch->step = WATCH_READING;
    watch->is_notified = false;
    watch_listen(watch);
    watch->query.principal = identity_key(watch->base.identity);
    bucket_watch_query(watch->front_end->services.bucket_watch, &watch->query);
  }
}

/* Runs on a worker thread for large values, so it must not touch shared state. */
static void watch_build(struct worker_job *job) {
  struct srwv_watch *watch = container_of(job, struct srwv_watch, job);
  for (size_t i = 0; i < watch->rows->count; i++) {
    const struct bucket_event *change = &watch->rows->events[i];
    const struct srwv_kv_watch_event event = {
        .watch_id = watch->id,
        .bucket = slice_text(watch->resource + strlen(resource_namings[ON_BUCKET].prefix)),
        .key = change->key,
        .value = change->value,
        .revision = change->revision,
        .created_ticks = srwv_ticks(change->created_us),
        .operation = (int8_t)change->operation};
    size_t start = srwv_frame_begin(&watch->frames);
    message_encode(&srwv_kv_watch_event_layout, 0, &event, &watch->frames);
    srwv_frame_finish(
        &watch->frames, start,
        &(struct srwv_response_header){.flags = SRWV_STREAMING, .opcode = SRWV_OPCODE_KV_WATCH},
        watch->compresses);
  }
}

static void watch_on_built(struct worker_job *job) {
  struct srwv_watch *watch = container_of(job, struct srwv_watch, job);
  watch->step = WATCH_WRITING;
  bucket_rows_release(watch->rows);
  watch->rows = NULL;
  if (watch->client) {
    client_write(&watch->client->base, &watch->frames);
  } else {
    watch_free_when_idle(watch);
  }
}

static void watch_on_changes(struct bucket_query *query, enum control_status status,
                             struct bucket_rows *rows) {
  struct srwv_watch *watch = container_of(query, struct srwv_watch, query);
  watch->step = WATCH_SLEEPING; /* no longer reading; refined below */
  watch->rows = rows;
  if (watch->client == NULL) {
    watch_free_when_idle(watch);
    return;
  }
  if (status == CONTROL_REJECTED) {
    watch_end(watch, false);
    return;
  }
  if (status != CONTROL_OK || rows->last_revision < 0) {
    watch_sleep(watch, PAUSE_SECONDS);
    return;
  }
  watch->query.after = rows->last_revision;
  if (rows->count == 0) {
    bucket_rows_release(rows);
    watch->rows = NULL;
    watch->step = WATCH_WAITING;
    if (watch->is_notified) {
      watch_read(watch);
    } else {
      watch_listen(watch);
    }
    return;
  }
  wake_remove(watch->front_end->services.wake, &watch->waiter);
  watch->step = WATCH_BUILDING;
  watch->compresses = srwv_compresses(&watch->client->base);
  watch->job.run = watch_build;
  watch->job.done = watch_on_built;
  if (rows->bytes > SRWV_LARGE_BYTES) {
    worker_pool_submit(watch->front_end->services.workers, &watch->job);
  } else {
    watch_build(&watch->job);
    watch_on_built(&watch->job);
  }
}

static void watch_on_wake(struct wake_waiter *waiter) {
  struct srwv_watch *watch = container_of(waiter, struct srwv_watch, waiter);
  watch->is_notified = true;
  if (watch->step == WATCH_WAITING) watch_read(watch);
}

static void watch_on_timer(struct ev_loop *loop, struct ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  watch_read(timer->data);
}

static void watch_on_event(struct client_push *push, enum push_event event) {
  struct srwv_watch *watch = container_of(push, struct srwv_watch, base);
  if (event != PUSH_DRAINED) {
    watch_end(watch, event == PUSH_CLOSED);
  } else if (watch->step == WATCH_WRITING) {
    watch_read(watch);
  }
}

/* ------------------------------------------------------------------ KvWatch */

static void watch_begin(struct srwv_call *call, int64_t bucket_id, int64_t revision) {
  const struct srwv_kv_watch_request *request = call->body;
  struct srwv_kv_watch_response *response = call->response;
  struct srwv_watch *watch = memory_allocate_zeroed(1, sizeof *watch);
  watch->base.identity = identity_retain(call->request.identity);
  watch->base.operation = call->request.operation;
  watch->base.on_event = watch_on_event;
  watch->front_end = call->request.front_end;
  watch->client = srwv_client_of(call);
  watch->id = response->watch_id;
  watch->bucket = memory_copy_slice(request->bucket);
  watch->resource = memory_format("_kv_%.*s", SLICE_PRINT(request->bucket));
  if (request->key.data) watch->key = memory_copy_slice(request->key);
  watch->query = (struct bucket_query){.bucket_id = bucket_id,
                                       .after = revision,
                                       .key = slice_text(watch->key),
                                       .on_done = watch_on_changes};
  watch->waiter.on_wake = watch_on_wake;
  ev_timer_init(&watch->timer, watch_on_timer, 0., 0.);
  watch->timer.data = watch;
  watch->front_end->unfinished++;
  reservation_take(RESERVED_WATCHES, 1);
  DL_APPEND2(watch->client->watches, watch, client_prev, client_next);
  client_add_push(call->request.client, &watch->base);
  watch_sleep(watch, FIRST_PUSH_SECONDS);
}

/* The start revision is read before responding, so no later change is missed. */
static void watch_on_start(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_kv_watch_response *response = call->response;
  struct srwv_watch *each;
  int64_t count = 0;
  if (srwv_query_failed(call, result)) return;
  if (call->request.client == NULL) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "client disconnected");
    return;
  }
  DL_FOREACH2(srwv_client_of(call)->watches, each, client_next) count++;
  if (count >= call->request.config->srwv_max_subscriptions) {
    limit_report("srwv_max_subscriptions", "a watch was rejected");
    srwv_fail(call, SRWV_MAX_SUBSCRIPTIONS_EXCEEDED,
              "too many watches: this connection already has %lld", (long long)count);
  } else if (getrandom(&response->watch_id, sizeof response->watch_id, 0) !=
             sizeof response->watch_id) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "could not generate a watch ID");
  } else {
    const struct bucket_head head = buckets_head(result);
    watch_begin(call, head.bucket_id, head.revision);
    srwv_respond(call);
  }
}

void srwv_handle_kv_watch(struct srwv_call *call) {
  const struct srwv_kv_watch_request *request = call->body;
  if (!srwv_kv_check(call, request->bucket, request->key)) return;
  buckets_find_head(&call->request, request->bucket, watch_on_start);
}
