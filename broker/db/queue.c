/* Owns the queue, its timer and the connections. */
#include "db/queue.h"

#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "db/database.h"

#define SWEEP_US 50000 /* interval of deadline checks while items are queued */
#define PAUSE_FIRST_US 2000
#define PAUSE_MAX_US 100000

struct db_queue {
  struct db_queue_options options;
  struct db_connection **sessions;
  struct db_queue_item *queue; /* utlist, in arrival order */
  uint64_t arrivals;
  int64_t now_us;       /* time of the last dispatch */
  struct deferred turn; /* batches the items of one loop iteration */
  ev_timer timer;       /* for deadlines and backoffs */
  bool is_closing;
};

/* ------------------------------------------------------------------ the queue */

struct db_queue_item *db_queue_next(const struct db_queue *lane,
                                    const struct db_queue_item *after) {
  struct db_queue_item *item = after ? after->next : lane->queue;
  while (item && item->not_before_us > lane->now_us) item = item->next;
  return item;
}

void db_queue_take(struct db_queue *lane, struct db_queue_item *item) {
  DL_DELETE(lane->queue, item);
}

/* Fails the items whose deadline is at or before `until_us`. They are all dequeued first, because
 * the callback may submit again. */
static void db_queue_end_items(struct db_queue *lane, int64_t until_us, enum db_queue_end end,
                               const char *reason) {
  struct db_queue_item *ended = NULL, *item, *next;
  DL_FOREACH_SAFE(lane->queue, item, next) {
    if (item->deadline_us > until_us) continue;
    DL_DELETE(lane->queue, item);
    DL_APPEND(ended, item);
  }
  DL_FOREACH_SAFE(ended, item, next) {
    lane->options.end(lane->options.owner, item, end, reason);
  }
}

static void db_queue_arm_timer(struct db_queue *lane, int64_t delay_us) {
  struct ev_loop *loop = lane->options.database->loop;
  double seconds = (double)delay_us / 1e6;
  if (ev_is_active(&lane->timer) && ev_timer_remaining(loop, &lane->timer) <= seconds) return;
  ev_timer_stop(loop, &lane->timer);
  ev_timer_set(&lane->timer, seconds, 0.);
  ev_timer_start(loop, &lane->timer);
}

/* Inserts by arrival order. Appending retries at the tail could starve them under contention. */
static void db_queue_insert(struct db_queue *lane, struct db_queue_item *item) {
  if (lane->is_closing) {
    lane->options.end(lane->options.owner, item, DB_QUEUE_UNAVAILABLE, "the broker is shutting down");
    return;
  }
  struct db_queue_item *place = lane->queue;
  while (place && place->arrival < item->arrival) place = place->next;
  if (place) {
    DL_PREPEND_ELEM(lane->queue, place, item);
  } else {
    DL_APPEND(lane->queue, item);
  }
}

void db_queue_requeue(struct db_queue *lane, struct db_queue_item *item) {
  /* The item may be resent immediately, in which case the sweep would never see it. */
  if (item->deadline_us <= clock_monotonic_us()) {
    lane->options.end(lane->options.owner, item, DB_QUEUE_TIMED_OUT, "the request timed out");
    return;
  }
  item->not_before_us = 0;
  db_queue_insert(lane, item);
}

void db_queue_retry(struct db_queue *lane, struct db_queue_item *item) {
  int64_t pause_us = PAUSE_FIRST_US << (item->attempts < 6 ? item->attempts : 6);
  if (pause_us > PAUSE_MAX_US) pause_us = PAUSE_MAX_US;
  pause_us = (int64_t)((double)pause_us * (0.5 + drand48() / 2));
  item->attempts++;
  item->not_before_us = clock_monotonic_us() + pause_us;
  db_queue_insert(lane, item);
  if (!lane->is_closing) db_queue_arm_timer(lane, pause_us);
}

void db_queue_submit(struct db_queue *lane, struct db_queue_item *item, int64_t deadline_us) {
  *item = (struct db_queue_item){.deadline_us = deadline_us, .arrival = lane->arrivals++};
  DL_APPEND(lane->queue, item);
  deferred_schedule(&lane->turn);
}

/* ------------------------------------------------------------------ sending */

struct db_connection *db_queue_connection(const struct db_queue *lane) {
  struct db_connection *best = NULL;
  for (unsigned i = 0; i < lane->options.sessions; i++) {
    struct db_connection *session = lane->sessions[i];
    unsigned in_flight = db_connection_in_flight(session);
    if (!db_connection_can_send(session) || in_flight >= lane->options.depth) continue;
    if (best == NULL || in_flight < db_connection_in_flight(best)) best = session;
  }
  return best;
}

static bool db_queue_is_down(const struct db_queue *lane) {
  for (unsigned i = 0; i < lane->options.sessions; i++) {
    if (db_connection_state(lane->sessions[i]) != DB_DOWN) return false;
  }
  return true;
}

void db_queue_dispatch(struct db_queue *lane) {
  deferred_stop(&lane->turn); /* this call replaces a scheduled one */
  if (lane->is_closing || lane->queue == NULL) return;
  lane->now_us = clock_monotonic_us();
  struct db_connection *session;
  while (lane->queue && (session = db_queue_connection(lane)) != NULL) {
    if (!lane->options.send(lane->options.owner, session)) break;
  }
  if (db_queue_is_down(lane)) {
    db_queue_end_items(lane, INT64_MAX, DB_QUEUE_UNAVAILABLE, "PostgreSQL is not available");
  }
  if (lane->queue) db_queue_arm_timer(lane, SWEEP_US);
}

static void db_queue_on_deferred(void *owner) {
  db_queue_dispatch(owner);
}

static void db_queue_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_queue *lane = timer->data;
  (void)loop;
  (void)events;
  int64_t now_us = clock_monotonic_us(), pause_us = SWEEP_US;
  db_queue_end_items(lane, now_us, DB_QUEUE_TIMED_OUT, "the request timed out");
  db_queue_dispatch(lane);
  const struct db_queue_item *item;
  DL_FOREACH(lane->queue, item) {
    int64_t left_us = item->not_before_us - now_us;
    if (left_us > 0 && left_us < pause_us) pause_us = left_us;
  }
  if (lane->queue) db_queue_arm_timer(lane, pause_us);
}

/* ------------------------------------------------------------------ opening and closing */

static void db_queue_on_state(struct db_connection *connection, void *owner, bool ready,
                              const char *reason) {
  (void)connection;
  (void)ready;
  (void)reason;
  db_queue_dispatch(owner);
}

struct db_queue *db_queue_open(const struct db_queue_options *options) {
  struct db_queue *lane = memory_allocate_zeroed(1, sizeof *lane);
  lane->options = *options;
  deferred_init(&lane->turn, options->database->loop, db_queue_on_deferred, lane);
  ev_timer_init(&lane->timer, db_queue_on_timer, 0., 0.);
  lane->timer.data = lane;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = options->setup,
      .statements = options->statements,
      .statement_count = options->statement_count,
      .is_needed = true,
      .on_state = db_queue_on_state,
      .owner = lane,
  };
  lane->sessions = memory_allocate_zeroed(options->sessions, sizeof *lane->sessions);
  for (unsigned i = 0; i < options->sessions; i++) {
    lane->sessions[i] = db_connection_open(&connection_options);
  }
  return lane;
}

void db_queue_close(struct db_queue *lane) {
  lane->is_closing = true;
  for (unsigned i = 0; i < lane->options.sessions; i++) db_connection_close(lane->sessions[i]);
  db_queue_end_items(lane, INT64_MAX, DB_QUEUE_UNAVAILABLE, "the broker is shutting down");
  deferred_stop(&lane->turn);
  ev_timer_stop(lane->options.database->loop, &lane->timer);
  free(lane->sessions);
  free(lane);
}
