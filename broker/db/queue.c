#include "db/queue.h"

#include <assert.h>
#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "db/database.h"

#define SWEEP_US 50000 /* interval of deadline checks while items are queued */
#define BACKOFF_FIRST_US 2000
#define BACKOFF_MAX_US 100000

/* The queued items of one principal. It exists only while there are some. */
struct db_queue_lane {
  struct db_queue *queue;
  uint64_t principal;
  struct db_queue_item *items; /* utlist, in arrival order */
  bool was_served;             /* by the batch that is being built */
  struct db_queue_lane *prev, *next;
};

struct queue_connection {
  struct db_connection *connection;
  uint64_t principal; /* of the batches in flight */
};

struct db_queue {
  struct db_queue_options options;
  struct queue_connection *connections;
  unsigned connection_count;        /* includes the reserve, once that has been needed */
  struct queue_connection *sending; /* set during options.send */
  struct db_queue_lane *lanes;      /* utlist, in order of their turns */
  uint64_t arrivals;
  int64_t now_us;           /* time of the last dispatch */
  struct deferred deferred; /* batches the items of one loop iteration */
  ev_timer timer;           /* for deadlines and backoffs */
  bool is_closing;
};

static void db_queue_add_connection(struct db_queue *queue);

/* ------------------------------------------------------------------ the queue */

/* True if the principal has all the connections that it may have, and each of them has `depth`
 * batches in flight or accepts no more. */
static bool db_queue_is_at_limit(const struct db_queue *queue, uint64_t principal, unsigned depth) {
  unsigned occupied = 0;
  for (unsigned i = 0; i < queue->connection_count; i++) {
    const struct queue_connection *entry = &queue->connections[i];
    if (entry->principal != principal) continue;
    unsigned in_flight = db_connection_in_flight(entry->connection);
    occupied += in_flight >= depth || (in_flight > 0 && !db_connection_can_send(entry->connection));
  }
  return occupied >= queue->options.connections;
}

/* The first item from `item` on, in `lane` or a later one, that is not backing off. */
static struct db_queue_item *db_queue_find(const struct db_queue *queue,
                                           const struct db_queue_lane *lane,
                                           struct db_queue_item *item, bool applies_limit) {
  for (; lane; lane = lane->next, item = lane ? lane->items : NULL) {
    if (applies_limit && db_queue_is_at_limit(queue, lane->principal, queue->options.depth)) {
      continue;
    }
    while (item && item->not_before_us > queue->now_us) item = item->next;
    if (item) return item;
  }
  return NULL;
}

static struct db_queue_item *db_queue_first(const struct db_queue *queue, bool applies_limit) {
  if (queue->lanes == NULL) return NULL;
  return db_queue_find(queue, queue->lanes, queue->lanes->items, applies_limit);
}

struct db_queue_item *db_queue_next(const struct db_queue *queue,
                                    const struct db_queue_item *after) {
  bool applies_limit = queue->sending != NULL;
  return after ? db_queue_find(queue, after->lane, after->next, applies_limit)
               : db_queue_first(queue, applies_limit);
}

/* Inserts by arrival order. Appending retries at the tail could starve them under contention. */
static void db_queue_link(struct db_queue *queue, struct db_queue_item *item) {
  struct db_queue_lane *lane;
  DL_SEARCH_SCALAR(queue->lanes, lane, principal, item->principal);
  if (lane == NULL) {
    lane = memory_allocate(sizeof *lane);
    *lane = (struct db_queue_lane){.queue = queue, .principal = item->principal};
    DL_APPEND(queue->lanes, lane);
  }
  item->lane = lane;
  reservation_take(RESERVED_DATABASE_CALLS, 1);
  if (lane->items == NULL || lane->items->prev->arrival < item->arrival) {
    DL_APPEND(lane->items, item);
    return;
  }
  struct db_queue_item *next_item = lane->items;
  while (next_item->arrival < item->arrival) next_item = next_item->next;
  DL_PREPEND_ELEM(lane->items, next_item, item);
}

static void db_queue_unlink(struct db_queue *queue, struct db_queue_item *item) {
  struct db_queue_lane *lane = item->lane;
  assert(lane && lane->queue == queue);
  DL_DELETE(lane->items, item);
  item->lane = NULL;
  reservation_return(RESERVED_DATABASE_CALLS, 1);
  if (lane->items) return;
  DL_DELETE(queue->lanes, lane);
  free(lane);
}

void db_queue_take(struct db_queue *queue, struct db_queue_item *item) {
  if (queue->sending) {
    queue->sending->principal = item->principal;
    item->lane->was_served = true;
  }
  db_queue_unlink(queue, item);
}

void db_queue_share(struct db_queue_item *item, uint64_t principal) {
  if (item->principal == principal || item->principal == DB_PRINCIPAL_BROKER) return;
  item->principal = DB_PRINCIPAL_BROKER;
  if (item->lane == NULL) return;
  struct db_queue *queue = item->lane->queue;
  db_queue_unlink(queue, item);
  db_queue_link(queue, item);
  deferred_schedule(&queue->deferred);
}

/* Fails the items whose deadline is at or before `until_us`. They are all dequeued first, because
 * the callback may submit again. */
static void db_queue_end_items(struct db_queue *queue, int64_t until_us, enum db_queue_end end,
                               const char *reason) {
  struct db_queue_item *ended = NULL, *item, *next;
  struct db_queue_lane *lane, *next_lane;
  DL_FOREACH_SAFE(queue->lanes, lane, next_lane) {
    DL_FOREACH_SAFE(lane->items, item, next) {
      if (item->deadline_us > until_us) continue;
      db_queue_unlink(queue, item);
      DL_APPEND(ended, item);
    }
  }
  DL_FOREACH_SAFE(ended, item, next) {
    if (end == DB_QUEUE_TIMED_OUT) {
      limit_report("database_calls", "a call timed out while it waited for its turn");
    }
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

static void db_queue_insert(struct db_queue *queue, struct db_queue_item *item) {
  if (queue->is_closing) {
    queue->options.end(queue->options.owner, item, DB_QUEUE_UNAVAILABLE,
                       "the broker is shutting down");
    return;
  }
  db_queue_link(queue, item);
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

void db_queue_submit(struct db_queue *queue, struct db_queue_item *item, uint64_t principal,
                     int64_t deadline_us) {
  *item = (struct db_queue_item){
      .deadline_us = deadline_us, .principal = principal, .arrival = queue->arrivals++};
  db_queue_link(queue, item);
  deferred_schedule(&queue->deferred);
}

/* ------------------------------------------------------------------ sending */

/* Acquires the connection with the fewest batches in flight among those that the principal may use.
 * A batch is never pipelined behind another principal's, which may be slow. */
static struct queue_connection *db_queue_acquire(struct db_queue *queue, uint64_t principal) {
  bool may_add = !db_queue_is_at_limit(queue, principal, 1);
  struct queue_connection *best = NULL, *spare = NULL; /* with and without a session */
  unsigned fewest = queue->options.depth;
  for (unsigned i = 0; i < queue->connection_count; i++) {
    struct queue_connection *entry = &queue->connections[i];
    unsigned in_flight = db_connection_in_flight(entry->connection);
    if (in_flight == 0 ? !may_add : entry->principal != principal) continue;
    if (!db_connection_can_send(entry->connection)) {
      if (spare == NULL && in_flight == 0) spare = entry;
    } else if (in_flight < fewest) {
      best = entry;
      fewest = in_flight;
    }
  }
  if (may_add && fewest > 0 && spare == NULL &&
      queue->connection_count < queue->options.connections + queue->options.has_reserve) {
    spare = &queue->connections[queue->connection_count];
    db_queue_add_connection(queue);
  }
  if (fewest > 0 && spare && db_connection_acquire(spare->connection)) return spare;
  return best && db_connection_acquire(best->connection) ? best : NULL;
}

struct db_connection *db_queue_connection(struct db_queue *queue) {
  struct queue_connection *entry = db_queue_acquire(queue, DB_PRINCIPAL_BROKER);
  if (entry == NULL) return NULL;
  entry->principal = DB_PRINCIPAL_BROKER;
  return entry->connection;
}

bool db_queue_is_limited(const struct db_queue *queue) {
  return db_connection_is_limited(queue->connections[0].connection);
}

static bool db_queue_is_down(const struct db_queue *queue) {
  for (unsigned i = 0; i < queue->connection_count; i++) {
    if (db_connection_state(queue->connections[i].connection) != DB_DOWN) return false;
  }
  return true;
}

/* Moves the principals that a batch has served behind the others. */
static void db_queue_end_turns(struct db_queue *queue) {
  struct db_queue_lane *served = NULL, *lane, *next;
  DL_FOREACH_SAFE(queue->lanes, lane, next) {
    if (!lane->was_served) continue;
    lane->was_served = false;
    DL_DELETE(queue->lanes, lane);
    DL_APPEND(served, lane);
  }
  DL_CONCAT(queue->lanes, served);
}

/* Returns false if nothing was sent. While the next principal waits for a connection, the others
 * do not refill their pipelines, so that one becomes free. */
static bool db_queue_send_next(struct db_queue *queue) {
  const struct db_queue_item *first = db_queue_first(queue, true);
  queue->sending = first ? db_queue_acquire(queue, first->principal) : NULL;
  if (queue->sending == NULL) return false;
  bool was_sent = queue->options.send(queue->options.owner, queue->sending->connection);
  queue->sending = NULL;
  db_queue_end_turns(queue);
  return was_sent;
}

void db_queue_dispatch(struct db_queue *queue) {
  deferred_stop(&queue->deferred); /* this call replaces a scheduled one */
  if (queue->is_closing) return;
  if (queue->options.on_dispatch) queue->options.on_dispatch(queue->options.owner);
  if (queue->lanes == NULL) return;
  queue->now_us = clock_monotonic_us();
  while (db_queue_send_next(queue)) continue;
  if (db_queue_is_down(queue)) {
    db_queue_end_items(queue, INT64_MAX, DB_QUEUE_UNAVAILABLE, DB_QUEUE_OUTAGE);
  }
  if (queue->lanes && queue->options.on_backlog) queue->options.on_backlog(queue->options.owner);
  if (queue->lanes) db_queue_arm_timer(queue, SWEEP_US);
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
  const struct db_queue_lane *lane;
  const struct db_queue_item *item;
  DL_FOREACH(queue->lanes, lane) {
    DL_FOREACH(lane->items, item) {
      int64_t left_us = item->not_before_us - now_us;
      if (left_us > 0 && left_us < backoff_us) backoff_us = left_us;
    }
  }
  if (queue->lanes) db_queue_arm_timer(queue, backoff_us);
}

/* ------------------------------------------------------------------ opening and closing */

static void db_queue_on_state(struct db_connection *connection, void *owner, bool ready,
                              const char *reason) {
  (void)connection;
  (void)ready;
  (void)reason;
  db_queue_dispatch(owner);
}

static void db_queue_add_connection(struct db_queue *queue) {
  const struct db_queue_options *options = &queue->options;
  queue->connections[queue->connection_count].connection =
      db_connection_open(&(struct db_connection_options){
          .database = options->database,
          .setup = options->setup,
          .statements = options->statements,
          .statement_count = options->statement_count,
          .workload = options->workload,
          .on_state = db_queue_on_state,
          .owner = queue,
      });
  queue->connection_count++;
}

struct db_queue *db_queue_open(const struct db_queue_options *options) {
  struct db_queue *queue = memory_allocate_zeroed(1, sizeof *queue);
  queue->options = *options;
  deferred_init(&queue->deferred, options->database->loop, db_queue_on_deferred, queue);
  ev_timer_init(&queue->timer, db_queue_on_timer, 0., 0.);
  queue->timer.data = queue;
  queue->connections = memory_allocate_zeroed(options->connections + options->has_reserve,
                                              sizeof *queue->connections);
  while (queue->connection_count < options->connections) db_queue_add_connection(queue);
  return queue;
}

void db_queue_close(struct db_queue *queue) {
  queue->is_closing = true;
  for (unsigned i = 0; i < queue->connection_count; i++)
    db_connection_close(queue->connections[i].connection);
  db_queue_end_items(queue, INT64_MAX, DB_QUEUE_UNAVAILABLE, "the broker is shutting down");
  deferred_stop(&queue->deferred);
  ev_timer_stop(queue->options.database->loop, &queue->timer);
  free(queue->connections);
  free(queue);
}
