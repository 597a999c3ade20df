/* Handles partitions that are locked by another transaction: an application's that called
 * publish_now(), or a slow batch of another broker.
 *
 * A normal append connection waits only briefly for a partition lock (try_lock_partition()),
 * because that blocks its other partitions. The queue moves to a wait list here instead. A few
 * dedicated connections each wait for one partition in PostgreSQL's lock queue, which is fair under
 * contention. Once it has the lock, such a connection sends that partition's items together with
 * those of recently blocked partitions, which were usually blocked by the same batch of another
 * broker. The remaining partitions are polled with a single statement and return to their normal
 * connections when they are unlocked. */
#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"
#include "db/database.h"
#include "log/append/append_private.h"

#define POLL_MAX_PARTITIONS 1000u /* partitions per poll */
#define FAST_POLL_INTERVAL 0.002  /* seconds, while any was blocked recently */
#define SLOW_POLL_INTERVAL 0.05   /* seconds, otherwise */
#define RECENT_US 100000          /* how long a block counts as recent */

struct waiter {
  struct append_connection conn;
  struct append_busy *busy;
  struct db_batch wait;
  struct db_call wait_call;
  struct db_parameter parameters[2];
  union db_scalar scalars[2];
  struct append_lock lock;
  bool is_waiting;
  bool was_free;      /* the partition was unlocked when the wait began */
  bool may_hold_lock; /* a wait has ended, and no transaction has released the lock since */
};

/* The connection that polls the wait list. */
struct poller {
  struct append_connection conn; /* sends no batches */
  struct append_busy *busy;
  ev_timer timer;
  struct db_call call;
  struct db_parameter parameters[2];
  struct db_array log_ids, partitions;
  struct order_key keys[POLL_MAX_PARTITIONS]; /* of the poll in flight */
  unsigned count;
};

struct append_busy {
  struct append *append;
  struct order_list wait_list; /* in the order in which they were blocked */
  struct poller poller;
  struct waiter *waiters;
  unsigned waiter_count;
};

static void set_timer(struct poller *poller);

bool append_busy_has(const struct append_busy *busy, const struct order_list *list) {
  if (list == &busy->wait_list) return true;
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    if (list == &busy->waiters[i].conn.queues) return true;
  }
  return false;
}

static bool is_recently_blocked(const struct order_queue *queue, int64_t now_us) {
  return now_us - queue->busy_since_us < RECENT_US;
}

static void send_home(struct append *append, struct order_queue *queue) {
  queue->busy_since_us = 0;
  order_move(queue, &append_home(append, &queue->key)->queues);
  if (!order_free_if_empty(&append->order, queue)) deferred_schedule(&append->deferred);
}

/* ------------------------------------------------------------------ waiting for one partition */

static void send_wait(struct waiter *waiter, enum append_statement statement) {
  assert(!waiter->is_waiting && !waiter->conn.in_flight);
  waiter->wait_call = (struct db_call){.statement = statement, .parameters = waiter->parameters};
  waiter->is_waiting = true;
  db_connection_send(waiter->conn.connection, &waiter->wait, &waiter->wait_call, 1);
}

/* Hands back the waiter's queues. A partition that was contended is likely to be contended again,
 * so its queue returns to the wait list. Queues that are empty, uncontended or in a retry delay
 * return to their normal connections. */
static void release_queues(struct waiter *waiter) {
  struct append_busy *busy = waiter->busy;
  struct order_queue *queue;
  while ((queue = waiter->conn.queues.head) != NULL) {
    bool is_delayed = queue->not_before_us || append_home(busy->append, &queue->key)->not_before_us;
    if (queue->head == NULL || waiter->was_free || is_delayed) {
      send_home(busy->append, queue);
    } else {
      queue->busy_since_us = clock_monotonic_us();
      order_move(queue, &busy->wait_list);
    }
  }
}

/* Starts waiting for the next partition. Nothing may be in flight. */
static void waiter_resume(struct append_connection *conn) {
  struct waiter *waiter = container_of(conn, struct waiter, conn);
  struct append_busy *busy = waiter->busy;
  if (conn->append->closing || waiter->is_waiting) return;
  release_queues(waiter);
  if (waiter->may_hold_lock && db_connection_can_send(conn->connection)) {
    send_wait(waiter, STATEMENT_RELEASE_PARTITIONS);
    return;
  }
  waiter->may_hold_lock = false; /* a lock ends with its session */
  struct order_queue *queue = busy->wait_list.head;
  if (queue == NULL) return;
  if (!db_connection_acquire(conn->connection)) {
    if (!ev_is_active(&busy->poller.timer)) set_timer(&busy->poller);
    return;
  }
  order_move(queue, &conn->queues);
  assert(queue->head != NULL);
  waiter->was_free = false;
  waiter->lock =
      (struct append_lock){.log_id = queue->head->log_id, .partition = queue->head->partition};
  waiter->parameters[0] = db_int8(&waiter->scalars[0], waiter->lock.log_id);
  waiter->parameters[1] = db_int4(&waiter->scalars[1], waiter->lock.partition);
  send_wait(waiter, STATEMENT_AWAIT_PARTITION);
}

static struct waiter *waiter_of_wait(struct db_batch *transaction) {
  return container_of(transaction, struct waiter, wait);
}

static void append_busy_on_wait_result(struct db_batch *transaction, unsigned call,
                                       const PGresult *result) {
  struct waiter *waiter = waiter_of_wait(transaction);
  (void)call;
  bool is_release = waiter->may_hold_lock;
  waiter->was_free = !is_release && db_get_bool(result, 0, 0);
}

/* Whether the queue's partition follows the locked one in the lock order. Waiting for an earlier
 * one could deadlock with another broker, until both have given up. */
static bool follows_lock(const struct order_queue *queue, const struct append_lock *lock) {
  const struct append_item *item = queue->head;
  return item->log_id > lock->log_id ||
         (item->log_id == lock->log_id && item->partition > lock->partition);
}

/* Adds the recently blocked queues, which are at the end of the wait list. */
static void add_recently_blocked(struct waiter *waiter) {
  struct order_list *queues = &waiter->conn.queues, *wait_list = &waiter->busy->wait_list;
  int64_t now_us = clock_monotonic_us();
  unsigned count = 0;
  struct order_queue *queue, *before;
  DL_COUNT(wait_list->head, queue, count);
  for (queue = wait_list->head ? wait_list->head->prev : NULL; count > 0; count--, queue = before) {
    before = queue->prev;
    if (!is_recently_blocked(queue, now_us)) break;
    if (queue->key.wait_for_replicas != waiter->conn.waits_for_replicas) continue;
    if (follows_lock(queue, &waiter->lock)) order_move(queue, queues);
  }
}

/* Sends the partition's items once its lock is held. If none are left, the transaction only
 * releases the lock. */
static void send_batch(struct waiter *waiter) {
  struct append_connection *conn = &waiter->conn;
  assert(waiter->may_hold_lock && conn->queues.head != NULL);
  conn->waits_for_replicas = conn->queues.head->key.wait_for_replicas;
  add_recently_blocked(waiter);
  append_fill_batch(conn);
  append_batch_encode(&conn->batch, &waiter->lock, conn->waits_for_replicas,
                      conn->append->options.min_insync_replicas);
  conn->in_flight = true;
  db_connection_send(conn->connection, &conn->transaction, conn->batch.calls,
                     conn->batch.call_count);
}

/* Logs a failed lock wait, once for all the appends that it blocks. */
static void log_failed_wait(const struct waiter *waiter, const struct db_failure *failure) {
  const struct order_queue *queue = waiter->conn.queues.head;
  const struct append_item *item = queue ? queue->head : NULL;
  if (failure->fault != DB_FAULT_BUSY) {
    report_event(REPORT_WARN, "could not wait for a partition lock", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
  } else if (item) {
    char name[300];
    snprintf(name, sizeof name, "%.*s/%d", (int)item->topic.length, (const char *)item->topic.data,
             (int)item->partition);
    report_event(REPORT_WARN,
                 "appends are blocked by a transaction that holds a partition lock; see the view "
                 "pgcursus.partition_holders",
                 "partition", name, NULL);
  }
}

static void append_busy_on_wait_done(struct db_batch *transaction, enum db_outcome outcome,
                                     const struct db_failure *failure) {
  struct waiter *waiter = waiter_of_wait(transaction);
  bool was_release = waiter->may_hold_lock;
  assert(waiter->is_waiting);
  waiter->is_waiting = false;
  /* A session-level lock survives a rollback, and may be granted just as the wait times out. */
  waiter->may_hold_lock = !was_release;
  if (outcome == DB_COMMITTED && !was_release && db_connection_can_send(waiter->conn.connection)) {
    send_batch(waiter);
    return;
  }
  if (outcome == DB_ROLLED_BACK) log_failed_wait(waiter, failure);
  waiter_resume(&waiter->conn);
}

static void append_busy_on_batch_done(struct db_batch *transaction, enum db_outcome outcome,
                                      const struct db_failure *failure) {
  struct waiter *waiter = container_of(transaction, struct waiter, conn.transaction);
  waiter->may_hold_lock = outcome == DB_ROLLED_BACK;
  append_on_batch_done(transaction, outcome, failure);
}

/* ------------------------------------------------------------------ polling the wait list */

static void set_timer(struct poller *poller) {
  struct append_busy *busy = poller->busy;
  struct ev_loop *loop = busy->append->options.database->loop;
  if (busy->wait_list.head == NULL) {
    ev_timer_stop(loop, &poller->timer);
    return;
  }
  int64_t youngest = busy->wait_list.head->prev->busy_since_us; /* utlist: head->prev is the tail */
  poller->timer.repeat =
      clock_monotonic_us() - youngest < RECENT_US ? FAST_POLL_INTERVAL : SLOW_POLL_INTERVAL;
  ev_timer_again(loop, &poller->timer);
}

static void poller_resume(struct append_connection *conn) {
  struct poller *poller = container_of(conn, struct poller, conn);
  struct append_busy *busy = poller->busy;
  struct order_queue *queue;
  if (poller->conn.in_flight) return;
  set_timer(poller);
  if (busy->wait_list.head == NULL) return;
  if (!db_connection_acquire(poller->conn.connection)) {
    /* If PostgreSQL is down, the normal connections fail the items. */
    bool is_down = db_connection_state(poller->conn.connection) == DB_DOWN;
    while (is_down && busy->wait_list.head) send_home(busy->append, busy->wait_list.head);
    return;
  }
  db_array_begin(&poller->log_ids, DB_INT8);
  db_array_begin(&poller->partitions, DB_INT4);
  poller->count = 0;
  DL_FOREACH(busy->wait_list.head, queue) {
    if (poller->count == POLL_MAX_PARTITIONS) break;
    poller->keys[poller->count++] = queue->key;
    db_array_add_int8(&poller->log_ids, queue->head->log_id);
    db_array_add_int4(&poller->partitions, queue->head->partition);
  }
  if (poller->count == 0) return;
  poller->parameters[0] = db_array_parameter(&poller->log_ids);
  poller->parameters[1] = db_array_parameter(&poller->partitions);
  poller->call =
      (struct db_call){.statement = STATEMENT_FREE_PARTITIONS, .parameters = poller->parameters};
  poller->conn.in_flight = true;
  db_connection_send(poller->conn.connection, &poller->conn.transaction, &poller->call, 1);
}

static void append_busy_on_poll_result(struct db_batch *transaction, unsigned call,
                                       const PGresult *result) {
  struct poller *poller = container_of(transaction, struct poller, conn.transaction);
  struct append_busy *busy = poller->busy;
  (void)call;
  for (int row = 0; row < PQntuples(result); row++) {
    unsigned position = (unsigned)db_get_int4(result, row, 0) - 1;
    if (position >= poller->count) continue;
    struct order_queue *queue = order_find(&busy->append->order, &poller->keys[position]);
    if (queue && queue->list == &busy->wait_list) send_home(busy->append, queue);
  }
}

static void append_busy_on_poll_done(struct db_batch *transaction, enum db_outcome outcome,
                                     const struct db_failure *failure) {
  struct poller *poller = container_of(transaction, struct poller, conn.transaction);
  (void)outcome;
  (void)failure;
  assert(poller->conn.in_flight);
  poller->conn.in_flight = false;
}

static void append_busy_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  poller_resume(timer->data);
}

/* ------------------------------------------------------------------ the wait list */

void append_busy_add(struct append_busy *busy, struct order_queue *queue) {
  assert(queue->head != NULL);
  if (queue->busy_since_us == 0) queue->busy_since_us = clock_monotonic_us();
  order_move(queue, &busy->wait_list);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct waiter *waiter = &busy->waiters[i];
    if (waiter->is_waiting || waiter->conn.in_flight) continue;
    waiter_resume(&waiter->conn);
    if (queue->list != &busy->wait_list) return;
  }
  if (!ev_is_active(&busy->poller.timer)) set_timer(&busy->poller);
}

/* ------------------------------------------------------------------ lifecycle */

struct append_busy *append_busy_open(struct append *append) {
  struct append_busy *busy = memory_allocate_zeroed(1, sizeof *busy);
  busy->append = append;
  struct poller *poller = &busy->poller;
  poller->busy = busy;
  poller->conn.resume = poller_resume;
  ev_timer_init(&poller->timer, append_busy_on_timer, 0., FAST_POLL_INTERVAL);
  poller->timer.data = poller;
  append_open_connection(append, &poller->conn, APPEND_CONNECTION_LOCK_WAIT, DB_WORKLOAD_PROMPT);
  poller->conn.transaction.on_result = append_busy_on_poll_result;
  poller->conn.transaction.on_done = append_busy_on_poll_done;
  busy->waiter_count = append->options.lock_wait_connections - 1;
  busy->waiters = memory_allocate_zeroed(busy->waiter_count, sizeof *busy->waiters);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct waiter *waiter = &busy->waiters[i];
    waiter->busy = busy;
    waiter->wait.on_result = append_busy_on_wait_result;
    waiter->wait.on_done = append_busy_on_wait_done;
    waiter->conn.resume = waiter_resume;
    waiter->conn.queues.keeps_empty = true;
    append_open_connection(append, &waiter->conn, APPEND_CONNECTION_LOCK_WAIT,
                           DB_WORKLOAD_OPTIONAL);
    waiter->conn.transaction.on_done = append_busy_on_batch_done;
  }
  return busy;
}

void append_busy_close(struct append_busy *busy) {
  struct append *append = busy->append;
  ev_timer_stop(append->options.database->loop, &busy->poller.timer);
  db_connection_close(busy->poller.conn.connection);
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    db_connection_close(busy->waiters[i].conn.connection);
  }
  for (unsigned i = 0; i < busy->waiter_count; i++) {
    struct append_connection *conn = &busy->waiters[i].conn;
    while (conn->queues.head) send_home(append, conn->queues.head);
    append_batch_release(&conn->batch);
  }
  while (busy->wait_list.head) send_home(append, busy->wait_list.head);
  db_array_release(&busy->poller.log_ids);
  db_array_release(&busy->poller.partitions);
  free(busy->waiters);
  free(busy);
}
