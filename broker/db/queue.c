#include "db/queue.h"

#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "db/database.h"

#define SWEEP_US 50000 /* interval of deadline checks while items are queued */
#define BACKOFF_FIRST_US 2000
#define BACKOFF_MAX_US 100000

struct db_queue {
  struct db_queue_options options;
  struct db_connection **connections;
  struct db_queue_item *items; /* utlist, in arrival order */
  uint64_t arrivals;
  int64_t now_us;           /* time of the last dispatch */
  struct deferred deferred; /* batches the items of one loop iteration */
  ev_timer timer;           /* for deadlines and backoffs */
  bool is_closing;
};

/* ------------------------------------------------------------------ the queue */

struct db_queue_item *db_queue_next(const struct db_queue *queue,
                                    const struct db_queue_item *after) {
  struct db_queue_item *item = after ? after->next : queue->items;
  while (item && item->not_before_us > queue->now_us) item = item->next;
  return item;
}

void db_queue_take(struct db_queue *queue, struct db_queue_item *item) {
  DL_DELETE(queue->items, item);
}

/* Fails the items whose deadline is at or before `until_us`. They are all dequeued first, because
 * the callback may submit again. */
static void db_queue_end_items(struct db_queue *queue, int64_t until_us, enum db_queue_end end,
                               const char *reason) {
  struct db_queue_item *ended = NULL, *item, *next;
  DL_FOREACH_SAFE(queue->items, item, next) {
    if (item->deadline_us > until_us) continue;
    DL_DELETE(queue->items, item);
    DL_APPEND(ended, item);
  }
  DL_FOREACH_SAFE(ended, item, next) {
    queue->options.end(queue->options.owner, item, end, reason);
  }
}

static void db_queue_arm_timer(struct db_queue *queue, int64_t delay_us) {
  struct ev_loop *loop = queue->options.database->loop;
  double seconds = (double)delay_us / 1e6;
  if (ev_is_active(&queue->timer) && ev_timer_remaining(loop, &queue->timer) <= seconds) return;
  ev_timer_stop(loop, &queue->timer);
  ev_timer_set(&queue->timer, seconds, 0.);
  ev_timer_start(loop, &queue->timer);
}

/* Inserts by arrival order. Appending retries at the tail could starve them under contention. */
static void db_queue_insert(struct db_queue *queue, struct db_queue_item *item) {
  if (queue->is_closing) {
    queue->options.end(queue->options.owner, item, DB_QUEUE_UNAVAILABLE,
                       "the broker is shutting down");
    return;
  }
  struct db_queue_item *next_item = queue->items;
  while (next_item && next_item->arrival < item->arrival) next_item = next_item->next;
  if (next_item) {
    DL_PREPEND_ELEM(queue->items, next_item, item);
  } else {
    DL_APPEND(queue->items, item);
  }
}

void db_queue_requeue(struct db_queue *queue, struct db_queue_item *item) {
  /* The item may be resent immediately, in which case the sweep would never see it. */
  if (item->deadline_us <= clock_monotonic_us()) {
    queue->options.end(queue->options.owner, item, DB_QUEUE_TIMED_OUT, "the request timed out");
    return;
  }
  item->not_before_us = 0;
  db_queue_insert(queue, item);
}

void db_queue_retry(struct db_queue *queue, struct db_queue_item *item) {
  int64_t backoff_us = BACKOFF_FIRST_US << (item->attempts < 6 ? item->attempts : 6);
  if (backoff_us > BACKOFF_MAX_US) backoff_us = BACKOFF_MAX_US;
  backoff_us = (int64_t)((double)backoff_us * (0.5 + drand48() / 2));
  item->attempts++;
  item->not_before_us = clock_monotonic_us() + backoff_us;
  db_queue_insert(queue, item);
  if (!queue->is_closing) db_queue_arm_timer(queue, backoff_us);
}

void db_queue_submit(struct db_queue *queue, struct db_queue_item *item, int64_t deadline_us) {
  *item = (struct db_queue_item){.deadline_us = deadline_us, .arrival = queue->arrivals++};
  DL_APPEND(queue->items, item);
  deferred_schedule(&queue->deferred);
}

/* ------------------------------------------------------------------ sending */

struct db_connection *db_queue_connection(const struct db_queue *queue) {
  struct db_connection *best = NULL, *spare = NULL; /* with and without a session */
  for (unsigned i = 0; i < queue->options.connections; i++) {
    struct db_connection *connection = queue->connections[i];
    unsigned in_flight = db_connection_in_flight(connection);
    if (!db_connection_can_send(connection)) {
      if (spare == NULL && in_flight == 0) spare = connection;
    } else if (in_flight < (best ? db_connection_in_flight(best) : queue->options.depth)) {
      best = connection;
    }
  }
  bool is_best_free = best && db_connection_in_flight(best) == 0;
  if (!is_best_free && spare && db_connection_acquire(spare)) return spare;
  return best && db_connection_acquire(best) ? best : NULL;
}

bool db_queue_is_limited(const struct db_queue *queue) {
  return db_connection_is_limited(queue->connections[0]);
}

static bool db_queue_is_down(const struct db_queue *queue) {
  for (unsigned i = 0; i < queue->options.connections; i++) {
    if (db_connection_state(queue->connections[i]) != DB_DOWN) return false;
  }
  return true;
}

void db_queue_dispatch(struct db_queue *queue) {
  deferred_stop(&queue->deferred); /* this call replaces a scheduled one */
  if (queue->is_closing || queue->items == NULL) return;
  queue->now_us = clock_monotonic_us();
  struct db_connection *connection;
  while (db_queue_next(queue, NULL) && (connection = db_queue_connection(queue)) != NULL) {
    if (!queue->options.send(queue->options.owner, connection)) break;
  }
  if (db_queue_is_down(queue)) {
    db_queue_end_items(queue, INT64_MAX, DB_QUEUE_UNAVAILABLE, "PostgreSQL is not available");
  }
  if (queue->items && queue->options.on_backlog) queue->options.on_backlog(queue->options.owner);
  if (queue->items) db_queue_arm_timer(queue, SWEEP_US);
}

static void db_queue_on_deferred(void *owner) {
  db_queue_dispatch(owner);
}

static void db_queue_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_queue *queue = timer->data;
  (void)loop;
  (void)events;
  int64_t now_us = clock_monotonic_us(), backoff_us = SWEEP_US;
  db_queue_end_items(queue, now_us, DB_QUEUE_TIMED_OUT, "the request timed out");
  db_queue_dispatch(queue);
  const struct db_queue_item *item;
  DL_FOREACH(queue->items, item) {
    int64_t left_us = item->not_before_us - now_us;
    if (left_us > 0 && left_us < backoff_us) backoff_us = left_us;
  }
  if (queue->items) db_queue_arm_timer(queue, backoff_us);
}

/* ------------------------------------------------------------------ opening and closing */

static void db_queue_on_state(struct db_connection *connection, void *owner, bool ready,
                              const char *reason) {
  const struct db_queue *queue = owner;
  (void)connection;
  (void)reason;
  if (ready && queue->options.on_ready) queue->options.on_ready(queue->options.owner);
  db_queue_dispatch(owner);
}

struct db_queue *db_queue_open(const struct db_queue_options *options) {
  struct db_queue *queue = memory_allocate_zeroed(1, sizeof *queue);
  queue->options = *options;
  deferred_init(&queue->deferred, options->database->loop, db_queue_on_deferred, queue);
  ev_timer_init(&queue->timer, db_queue_on_timer, 0., 0.);
  queue->timer.data = queue;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = options->setup,
      .statements = options->statements,
      .statement_count = options->statement_count,
      .workload = options->workload,
      .on_state = db_queue_on_state,
      .owner = queue,
  };
  queue->connections = memory_allocate_zeroed(options->connections, sizeof *queue->connections);
  for (unsigned i = 0; i < options->connections; i++) {
    queue->connections[i] = db_connection_open(&connection_options);
  }
  return queue;
}

void db_queue_close(struct db_queue *queue) {
  queue->is_closing = true;
  for (unsigned i = 0; i < queue->options.connections; i++)
    db_connection_close(queue->connections[i]);
  db_queue_end_items(queue, INT64_MAX, DB_QUEUE_UNAVAILABLE, "the broker is shutting down");
  deferred_stop(&queue->deferred);
  ev_timer_stop(queue->options.database->loop, &queue->timer);
  free(queue->connections);
  free(queue);
}
