/* Partitions that another transaction has locked: an application's that has called publish_now(),
 * or another node's group.
 *
 * A lane never waits for a partition, since its neighbours would wait with it. A partition that was
 * found locked stands in a line here. A few sessions wait for one partition each, in PostgreSQL's
 * own line for the lock, so that a partition that many transactions want is got in turn. What has
 * arrived for it by then leaves in that session, together with what waits for partitions that have
 * only just become busy: mostly it was another node's group that was in the way, and they are free
 * again. The partitions that no session is left for are looked at again and again, all in one
 * statement, and go back to their lanes when they are free. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"
#include "db/database.h"
#include "log/append/append_private.h"

#define LOOK_MOST 1000u    /* partitions in one look */
#define FIRST_LOOKS 0.002  /* seconds between looks while a partition has just become busy ... */
#define LATER_LOOKS 0.05   /* ... and when all have been for a while */
#define JUST_NOW_US 100000 /* how long a partition counts as one that has just become busy */

struct waiter {
  struct append_connection lane; /* first */
  struct append_busy *busy;
  struct db_batch wait;
  struct db_call wait_call;
  struct db_parameter parameters[2];
  union db_scalar scalars[2];
  struct append_lock lock;
  bool is_waiting;
  bool was_free;      /* the partition, when the wait began */
  bool may_hold_lock; /* a transaction that should have released it failed */
};

/* The session that looks. */
struct scout {
  struct append_connection lane; /* first; sends no groups */
  struct append_busy *busy;
  ev_timer timer;
  struct db_call call;
  struct db_parameter parameters[2];
  struct db_array log_ids, partitions;
  struct order_key keys[LOOK_MOST]; /* what was asked about */
  unsigned count;
};

struct append_busy {
  struct append *append;
  struct order_list line; /* in the order in which they became busy */
  struct scout scout;
  struct waiter *waiters;
  unsigned waiter_count;
};

bool append_busy_has(const struct append_busy *busy, const struct order_list *list) {
  if (list == &busy->line) return true;
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    if (list == &busy->waiters[i].lane.queues) return true;
  }
  return false;
}

static bool is_just_busy(const struct order_queue *queue, int64_t now_us) {
  return now_us - queue->busy_since_us < JUST_NOW_US;
}

static void send_home(struct append *append, struct order_queue *queue) {
  queue->busy_since_us = 0;
  order_move(queue, &append_home(append, &queue->key)->queues);
  if (!order_free_if_empty(&append->order, queue)) deferred_schedule(&append->turn);
}

/* ------------------------------------------------------------------ waiting for one partition */

static void send_wait(struct waiter *waiter, enum append_statement statement) {
  waiter->wait_call = (struct db_call){.statement = statement, .parameters = waiter->parameters};
  waiter->is_waiting = true;
  db_connection_send(waiter->lane.connection, &waiter->wait, &waiter->wait_call, 1);
}

/* Gives back the queues that it has sent from. Who had to wait will have to again, so what arrives
 * next for them had better stand in the line; unless it is to rest, which the lanes see to. */
static void give_back(struct waiter *waiter) {
  struct append_busy *busy = waiter->busy;
  struct order_queue *queue;
  while ((queue = waiter->lane.queues.head) != NULL) {
    bool rests = queue->not_before_us || append_home(busy->append, &queue->key)->not_before_us;
    if (queue->head == NULL || waiter->was_free || rests) {
      send_home(busy->append, queue);
    } else {
      queue->busy_since_us = clock_monotonic_us();
      order_move(queue, &busy->line);
    }
  }
}

/* Nothing is in flight: takes the next partition. */
static void waiter_go_on(struct append_connection *lane) {
  struct waiter *waiter = (struct waiter *)lane;
  struct append_busy *busy = waiter->busy;
  if (lane->append->closing || waiter->is_waiting) return;
  give_back(waiter);
  if (!db_connection_can_send(lane->connection)) return;
  if (waiter->may_hold_lock) {
    send_wait(waiter, STATEMENT_RELEASE_PARTITIONS);
    return;
  }
  struct order_queue *queue = busy->line.head;
  if (queue == NULL) return;
  order_move(queue, &lane->queues);
  waiter->was_free = false;
  waiter->lock =
      (struct append_lock){.log_id = queue->head->log_id, .partition = queue->head->partition};
  waiter->parameters[0] = db_int8(&waiter->scalars[0], waiter->lock.log_id);
  waiter->parameters[1] = db_int4(&waiter->scalars[1], waiter->lock.partition);
  send_wait(waiter, STATEMENT_AWAIT_PARTITION);
}

static struct waiter *waiter_of_wait(struct db_batch *batch) {
  return (struct waiter *)((char *)batch - offsetof(struct waiter, wait));
}

static void append_busy_on_wait_result(struct db_batch *batch, unsigned call,
                                       const PGresult *result) {
  struct waiter *waiter = waiter_of_wait(batch);
  (void)call;
  waiter->was_free = PQntuples(result) == 1 && db_get_bool(result, 0, 0);
}

/* Those that became busy last stand at the end of the line. */
static void take_along(struct waiter *waiter) {
  struct order_list *queues = &waiter->lane.queues, *line = &waiter->busy->line;
  int64_t now_us = clock_monotonic_us();
  unsigned count = 0;
  struct order_queue *queue, *before;
  DL_COUNT(line->head, queue, count);
  for (queue = line->head ? line->head->prev : NULL; count > 0; count--, queue = before) {
    before = queue->prev;
    if (!is_just_busy(queue, now_us)) break;
    if (queue->key.wait_for_replicas == waiter->lane.waits_for_replicas) order_move(queue, queues);
  }
}

/* The partition is this session's: what has arrived for it leaves now. When nothing is left, the
 * transaction only releases the lock. */
static void send_group(struct waiter *waiter) {
  struct append_connection *lane = &waiter->lane;
  lane->waits_for_replicas = lane->queues.head->key.wait_for_replicas;
  take_along(waiter);
  append_fill_batch(lane);
  append_batch_encode(&lane->group, &waiter->lock, lane->waits_for_replicas,
                      lane->append->options.min_insync_replicas);
  lane->in_flight = true;
  db_connection_send(lane->connection, &lane->batch, lane->group.calls, lane->group.call_count);
}

/* Once a wait, not once a publish: of those there may be many. */
static void log_refused_wait(const struct waiter *waiter, const struct db_failure *failure) {
  const struct order_queue *queue = waiter->lane.queues.head;
  const struct append_item *item = queue ? queue->head : NULL;
  if (failure->fault != DB_FAULT_BUSY) {
    report_event(REPORT_WARN, "PostgreSQL refused to wait for a partition", "sqlstate",
                 failure->sqlstate, "reason", failure->message, NULL);
  } else if (item) {
    char place[300];
    snprintf(place, sizeof place, "%.*s/%d", (int)item->topic.length,
             (const char *)item->topic.data, (int)item->partition);
    report_event(
        REPORT_WARN,
        "somebody's transaction keeps a partition locked, and publishes to it wait; the view "
        "pgcursus.partition_holders tells whose",
        "partition", place, NULL);
  }
}

static void append_busy_on_wait_done(struct db_batch *batch, enum db_outcome outcome,
                                     const struct db_failure *failure) {
  struct waiter *waiter = waiter_of_wait(batch);
  bool was_release = waiter->may_hold_lock;
  waiter->is_waiting = false;
  waiter->may_hold_lock = false;
  if (outcome == DB_COMMITTED && !was_release) {
    waiter->may_hold_lock = true;
    if (db_connection_can_send(waiter->lane.connection)) {
      send_group(waiter);
      return;
    }
  }
  if (outcome == DB_ROLLED_BACK) log_refused_wait(waiter, failure);
  waiter_go_on(&waiter->lane);
}

static void append_busy_on_group_done(struct db_batch *batch, enum db_outcome outcome,
                                      const struct db_failure *failure) {
  struct waiter *waiter = (struct waiter *)batch;
  waiter->may_hold_lock = outcome == DB_ROLLED_BACK;
  append_on_batch_done(batch, outcome, failure);
}

/* ------------------------------------------------------------------ looking at all the others */

static void set_timer(struct scout *scout) {
  struct append_busy *busy = scout->busy;
  struct ev_loop *loop = busy->append->options.database->loop;
  if (busy->line.head == NULL) {
    ev_timer_stop(loop, &scout->timer);
    return;
  }
  int64_t youngest = busy->line.head->prev->busy_since_us; /* utlist: the head's is the tail */
  scout->timer.repeat = clock_monotonic_us() - youngest < JUST_NOW_US ? FIRST_LOOKS : LATER_LOOKS;
  ev_timer_again(loop, &scout->timer);
}

static void append_busy_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct scout *scout = timer->data;
  struct append_busy *busy = scout->busy;
  struct order_queue *queue;
  (void)loop;
  (void)events;
  if (scout->lane.in_flight) return;
  set_timer(scout);
  if (!db_connection_can_send(scout->lane.connection)) {
    /* Without PostgreSQL the lanes know what to say. */
    bool is_down = db_connection_state(scout->lane.connection) == DB_DOWN;
    while (is_down && busy->line.head) send_home(busy->append, busy->line.head);
    return;
  }
  db_array_begin(&scout->log_ids, DB_INT8);
  db_array_begin(&scout->partitions, DB_INT4);
  scout->count = 0;
  DL_FOREACH(busy->line.head, queue) {
    if (scout->count == LOOK_MOST) break;
    scout->keys[scout->count++] = queue->key;
    db_array_add_int8(&scout->log_ids, queue->head->log_id);
    db_array_add_int4(&scout->partitions, queue->head->partition);
  }
  if (scout->count == 0) return;
  scout->parameters[0] = db_array_parameter(&scout->log_ids);
  scout->parameters[1] = db_array_parameter(&scout->partitions);
  scout->call =
      (struct db_call){.statement = STATEMENT_FREE_PARTITIONS, .parameters = scout->parameters};
  scout->lane.in_flight = true;
  db_connection_send(scout->lane.connection, &scout->lane.batch, &scout->call, 1);
}

static void append_busy_on_look_result(struct db_batch *batch, unsigned call,
                                       const PGresult *result) {
  struct scout *scout = (struct scout *)batch;
  struct append_busy *busy = scout->busy;
  (void)call;
  for (int row = 0; row < PQntuples(result); row++) {
    unsigned place = (unsigned)db_get_int4(result, row, 0) - 1;
    if (place >= scout->count) continue;
    struct order_queue *queue = order_find(&busy->append->order, &scout->keys[place]);
    if (queue && queue->list == &busy->line) send_home(busy->append, queue);
  }
}

static void append_busy_on_look_done(struct db_batch *batch, enum db_outcome outcome,
                                     const struct db_failure *failure) {
  struct scout *scout = (struct scout *)batch;
  (void)outcome;
  (void)failure;
  scout->lane.in_flight = false;
}

static void scout_go_on(struct append_connection *lane) {
  (void)lane; /* the timer does */
}

/* ------------------------------------------------------------------ the line */

void append_busy_add(struct append_busy *busy, struct order_queue *queue) {
  if (queue->busy_since_us == 0) queue->busy_since_us = clock_monotonic_us();
  order_move(queue, &busy->line);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct waiter *waiter = &busy->waiters[i];
    if (waiter->is_waiting || waiter->lane.in_flight) continue;
    waiter_go_on(&waiter->lane);
    if (queue->list != &busy->line) return;
  }
  if (!ev_is_active(&busy->scout.timer)) set_timer(&busy->scout);
}

/* ------------------------------------------------------------------ life */

struct append_busy *append_busy_open(struct append *append) {
  struct append_busy *busy = memory_allocate_zeroed(1, sizeof *busy);
  busy->append = append;
  struct scout *scout = &busy->scout;
  scout->busy = busy;
  scout->lane.go_on = scout_go_on;
  ev_timer_init(&scout->timer, append_busy_on_timer, 0., FIRST_LOOKS);
  scout->timer.data = scout;
  append_open_connection(append, &scout->lane, APPEND_CONNECTION_LOCK_WAIT);
  scout->lane.batch.on_result = append_busy_on_look_result;
  scout->lane.batch.on_done = append_busy_on_look_done;
  busy->waiter_count = append->options.waiting_sessions - 1;
  busy->waiters = memory_allocate_zeroed(busy->waiter_count, sizeof *busy->waiters);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct waiter *waiter = &busy->waiters[i];
    waiter->busy = busy;
    waiter->wait.on_result = append_busy_on_wait_result;
    waiter->wait.on_done = append_busy_on_wait_done;
    waiter->lane.go_on = waiter_go_on;
    waiter->lane.queues.keeps_empty = true;
    append_open_connection(append, &waiter->lane, APPEND_CONNECTION_LOCK_WAIT);
    waiter->lane.batch.on_done = append_busy_on_group_done;
  }
  return busy;
}

void append_busy_close(struct append_busy *busy) {
  struct append *append = busy->append;
  ev_timer_stop(append->options.database->loop, &busy->scout.timer);
  db_connection_close(busy->scout.lane.connection);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    db_connection_close(busy->waiters[i].lane.connection);
  }
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct append_connection *lane = &busy->waiters[i].lane;
    if (lane->queues.head) send_home(append, lane->queues.head);
    append_batch_release(&lane->group);
  }
  while (busy->line.head) send_home(append, busy->line.head);
  db_array_release(&busy->scout.log_ids);
  db_array_release(&busy->scout.partitions);
  free(busy->waiters);
  free(busy);
}
