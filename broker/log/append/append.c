/* Item submission, the append connections, and batch selection. append_batch.c encodes a batch and
 * append_outcome.c handles its results. */
#include <assert.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"
#include "db/database.h"
#include "log/append/append_private.h"

#define BATCH_MAX_PARTITIONS 256u /* keeps the shared lock table far from full */
#define SWEEP_INTERVAL 0.1        /* seconds between deadline checks */

/* Limits of a shared transaction (see share_transaction()). Beyond them, the commit is a small part
 * of its cost, and several connections are faster. */
#define SHARED_PARTITIONS 128u
#define SHARED_BYTES (1u << 20)
/* The number of pending items from which a connection waits for another (see may_wait_for_peer()),
 * while transactions take less than QUICK_TRANSACTION_US and otherwise. Both exceed the five
 * requests that one Kafka producer has in flight. */
#define SHARED_ITEMS_IF_QUICK 6u
#define SHARED_ITEMS 16u
#define QUICK_TRANSACTION_US 4000
/* Requests up to this size do not wait for larger ones of other partitions (see
 * divert_small_queues()), and share transactions. Storing this much costs about as much as a
 * commit. */
#define SMALL_REQUEST_BYTES (32u << 10)

/* ------------------------------------------------------------------ queues and completion */

struct append_connection *append_home(struct append *append, const struct order_key *key) {
  /* Adjacent partitions of a topic map to different connections. */
  uint64_t number = key->topic_hash + (uint64_t)key->partition;
  unsigned first = key->wait_for_replicas ? append->options.connections : 0;
  return &append->connections[first + number % append->options.connections];
}

void append_requeue(struct append *append, struct append_item *item) {
  const struct order_key key = order_key_of(item);
  order_put(&append->order, &append_home(append, &key)->queues, &key, item);
}

/* Whether a retry's status is conclusive although an earlier attempt had an unknown outcome. That
 * holds only for statuses that result from looking up the records. Any other rejection describes
 * just the retry: the earlier attempt may have committed before the cause of the rejection
 * arose. */
static bool append_is_certain(enum append_status status) {
  switch (status) {
    case APPEND_APPENDED:
    case APPEND_DUPLICATE:
    case APPEND_ORIGINAL_UNKNOWN:
    case APPEND_SEQUENCE_GAP:
    case APPEND_WRONG_FIRST_SEQUENCE:
    case APPEND_VERSION_TAKEN:
    case APPEND_EVENT_ID_TAKEN:
    case APPEND_ORIGINAL_REMOVED:
    case APPEND_HISTORY_LOST:
      return true;
    default:
      return false;
  }
}

void append_complete(struct append *append, struct append_item *item,
                     const struct append_result *result) {
  assert(append->pending > 0);
  assert(result->reason != NULL);
  /* These statuses always lead to a retry. */
  assert(result->status != APPEND_PARTITION_LOCKED && result->status != APPEND_STANDBY_MISSING &&
         result->status != APPEND_OTHER_PARTITION);
  if (result->status == APPEND_STORAGE_LIMIT) {
    metric_add(append->out_of_space_total, 1);
    limit_report("max_storage_bytes", "an append was rejected");
  } else if (result->status == APPEND_TOO_MANY_DELAYED) {
    limit_report("max_delayed_records_per_topic", "an append was rejected");
  } else if (result->status == APPEND_TOO_FEW_REPLICAS) {
    report_event(REPORT_WARN, "an append was rejected", "reason", "not enough in-sync replicas",
                 "hint", APPEND_REPLICAS_HINT ". `pgcursus doctor` lists the topics.", NULL);
  }
  struct append_result known = *result;
  if (item->maybe_appended && !append_is_certain(known.status)) {
    known.status = APPEND_UNKNOWN;
    if (*known.reason == '\0') known.reason = "the connection to PostgreSQL was lost";
  }
  append->pending--;
  item->next = NULL;
  item->on_done(item, &known);
}

void append_complete_failed(struct append *append, struct append_item *item,
                            enum append_status status, const char *reason) {
  append_complete(append, item, &(struct append_result){.status = status, .reason = reason});
}

/* Detaches the items first, because their callbacks may resubmit. */
void append_fail_queue(struct append *append, struct order_queue *queue, enum append_status status,
                       const char *reason) {
  struct append_item *item = queue->head;
  queue->head = queue->last = NULL;
  order_free_if_empty(&append->order, queue);
  while (item != NULL) {
    struct append_item *next = item->next;
    append_complete_failed(append, item, status, reason);
    item = next;
  }
}

static void fail_connection(struct append_connection *conn, enum append_status status,
                            const char *reason) {
  unsigned count = 0;
  struct order_queue *queue, *next;
  DL_COUNT(conn->queues.head, queue, count);
  /* Fail only the current queues. Callbacks may add new ones behind them. */
  for (queue = conn->queues.head; count > 0; count--, queue = next) {
    next = queue->next;
    append_fail_queue(conn->append, queue, status, reason);
  }
}

/* ------------------------------------------------------------------ filling a batch */

/* The remaining capacity of a batch. */
struct room {
  size_t bytes;
  unsigned items;
  unsigned locks; /* of partitions and transactions */
};

/* The rejection of a multi-row item rolls back its transaction, so such items share one only with
 * each other. */
static bool may_join(const struct append_item *first, const struct room *room,
                     const struct append_item *item) {
  return !item->alone && (item->row_count > 1) == (first->row_count > 1) &&
         item->bytes <= room->bytes && room->items > 0 && room->locks > 1;
}

/* Runs the next sweep within `delay_us`, because a sweep also sends the queues whose retry delay
 * has ended. */
static void schedule_sweep(struct append *append, int64_t delay_us) {
  struct ev_loop *loop = append->options.database->loop;
  ev_timer *timer = &append->sweep_timer;
  double seconds = (double)delay_us / 1e6;
  if (ev_is_active(timer) && ev_timer_remaining(loop, timer) <= seconds) return;
  ev_timer_stop(loop, timer);
  ev_timer_set(timer, seconds, SWEEP_INTERVAL);
  ev_timer_start(loop, timer);
}

/* Moves items from the front of a queue into the batch while they fit, and returns true if the
 * batch is complete. Items validated against different topic revisions never share a batch: the
 * earlier one could be rejected as stale and the later one stored. */
static bool take_items(struct append_connection *conn, struct order_queue *queue,
                       struct room *room) {
  struct append_batch *batch = &conn->batch;
  const struct append_item *first = queue->head, *previous = NULL;
  for (struct append_item *item = queue->head; item != NULL; item = queue->head) {
    if (item->log_id != first->log_id || item->revision != first->revision) return false;
    if (batch->item_count > 0 && !may_join(batch->items[0], room, item)) return false;
    if (item->is_abandoned && item->is_abandoned(item)) {
      item->deadline_us = 0; /* the sweep ends it, because its callback may change the queues */
      schedule_sweep(conn->append, 0);
      return false;
    }
    append_batch_add(batch, order_take(queue));
    queue->batch_number = conn->batch_number;
    if (item->alone) return true;
    /* The merged requests of a transaction count as the one batch that the client cannot send. */
    bool is_merged = previous && item->transaction && append_items_may_share_row(previous, item);
    unsigned locks =
        (previous ? 0u : 1u) + (append_item_is_undecided(item) && !is_merged ? 1u : 0u);
    room->bytes -= item->bytes < room->bytes ? item->bytes : room->bytes;
    room->locks -= locks < room->locks ? locks : room->locks;
    if (!is_merged) room->items--;
    previous = item;
  }
  return false;
}

void append_fill_batch(struct append_connection *conn) {
  assert(!conn->in_flight && conn->batch.item_count == 0);
  const struct append_options *options = &conn->append->options;
  struct room room = {.bytes = options->batch_max_bytes,
                      .items = options->batch_max_items,
                      .locks = BATCH_MAX_PARTITIONS};
  struct order_queue *queue = conn->queues.head, *next = NULL;
  if (queue == NULL) return;
  conn->batch_number = ++conn->append->batch_count;
  const struct order_queue *last = queue->prev; /* utlist: head->prev is the tail */
  for (bool is_complete = false; queue != NULL && !is_complete && room.items > 0 && room.locks > 1;
       queue = next) {
    next = queue == last ? NULL : queue->next;
    if (queue->not_before_us) {
      int64_t delay_us = queue->not_before_us - clock_monotonic_us();
      if (delay_us > 0) {
        schedule_sweep(conn->append, delay_us);
        continue;
      }
      queue->not_before_us = 0;
    }
    const struct append_item *first = queue->head;
    if (first == NULL) { /* no new items since the last batch */
      order_free_if_empty(&conn->append->order, queue);
      continue;
    }
    is_complete = take_items(conn, queue, &room);
    if (queue->head != first) order_move(queue, &conn->queues); /* round robin */
  }
}

/* ------------------------------------------------------------------ sharing a transaction */

/* Whether the item may wait inside PostgreSQL, and so delay the others in its transaction. */
static bool may_block(const struct append_item *item) {
  return item->transaction || append_item_is_event(item);
}

static size_t stored_bytes(const struct append_item *item) {
  size_t bytes = 0;
  for (const struct columns *row = item->rows; row; row = row->next) bytes += append_row_bytes(row);
  return bytes;
}

/* Deducts a queue's items from `room`. Returns false if they do not fit, or if one would delay
 * others. */
static bool take_share(const struct order_queue *queue, struct room *room) {
  for (const struct append_item *item = queue->head; item != NULL; item = item->next) {
    if (item->alone || item->row_count > 1 || may_block(item)) return false;
    if (stored_bytes(item) > room->bytes) return false;
    room->bytes -= stored_bytes(item);
  }
  return room->locks-- > 0;
}

/* Deducts the connection's queued items from `room`. False if they do not fit. */
static bool take_shares(const struct append_connection *conn, struct room *room) {
  const struct order_queue *queue;
  DL_FOREACH(conn->queues.head, queue) {
    if (queue->not_before_us || !take_share(queue, room)) return false;
  }
  return true;
}

static void move_queues(struct append_connection *from, struct append_connection *to) {
  assert(from != to && !from->in_flight);
  while (from->queues.head) order_move(from->queues.head, &to->queues);
}

/* The estimate falls at once and rises slowly. It thus follows the disk, the network and the
 * standbys, and not a shortage of CPU time, which sharing relieves. */
void append_note_commit(struct append_connection *conn) {
  struct append *append = conn->append;
  int64_t *estimate_us = &append->transaction_us[conn->waits_for_replicas];
  int64_t now_us = clock_monotonic_us();
  int64_t duration_us = now_us - conn->sent_at_us;
  int64_t ceiling_us = *estimate_us + QUICK_TRANSACTION_US / 16;
  *estimate_us = duration_us < ceiling_us ? duration_us : ceiling_us;
  gather_note_commit(&append->gather, append->pending,
                     duration_us < QUICK_TRANSACTION_US ? duration_us : QUICK_TRANSACTION_US,
                     now_us);
}

/* Whether a wait of one transaction is too short to matter. */
static bool is_quick(const struct append_connection *conn) {
  return conn->append->transaction_us[conn->waits_for_replicas] < QUICK_TRANSACTION_US &&
         !conn->is_bulk;
}

/* Whether the connection waits for the clients of the last commit; see gather.h. */
static bool awaits_clients(struct append_connection *conn) {
  int64_t wait_us = gather_wait_us(&conn->append->gather, clock_monotonic_us());
  if (wait_us == 0 || !is_quick(conn)) return false;
  schedule_sweep(conn->append, wait_us);
  return true;
}

/* Waiting for another connection saves a commit, and delays the items by up to one transaction.
 * Under light load, latency matters more. A slow round trip to the standbys is never added. */
static bool may_wait_for_peer(const struct append_connection *conn) {
  const struct append *append = conn->append;
  if (is_quick(conn)) {
    return append->pending >= SHARED_ITEMS_IF_QUICK || gather_is_worthwhile(&append->gather);
  }
  return append->pending >= SHARED_ITEMS && !conn->waits_for_replicas;
}

/* With many small appends, one transaction at a time carries the items of all connections of one
 * durability level, because a commit costs more than a record. The sending connection owns the
 * borrowed queues until its transaction ends, so a partition is never in two transactions at once.
 * Returns true if this connection waits, or has handed its queues to a busy one. */
static bool share_transaction(struct append_connection *conn) {
  struct append *append = conn->append;
  struct room room = {.bytes = SHARED_BYTES, .locks = SHARED_PARTITIONS};
  conn->is_shared = !conn->is_express && take_shares(conn, &room);
  if (!conn->is_shared) return false;
  if (awaits_clients(conn)) return true;
  unsigned count = append->options.connections;
  struct append_connection *peers = &append->connections[conn->waits_for_replicas ? count : 0];
  bool may_wait = may_wait_for_peer(conn);
  for (unsigned i = 0; may_wait && i < count; i++) {
    struct append_connection *other = &peers[i];
    struct room left = room;
    /* A bulk connection would divert the queues, and the express connection would return them. */
    if (!other->in_flight || !other->is_shared || other->is_bulk) continue;
    if (!take_shares(other, &left)) continue;
    move_queues(conn, other);
    return true;
  }
  for (unsigned i = 0; i < count; i++) {
    struct append_connection *other = &peers[i];
    if (other == conn || other->in_flight || other->not_before_us) continue;
    if (!take_shares(other, &room)) break;
    move_queues(other, conn);
  }
  return false;
}

/* ------------------------------------------------------------------ express connections */

static bool has_large_item(const struct append_connection *conn) {
  const struct order_queue *queue;
  DL_FOREACH(conn->queues.head, queue) {
    if (queue->head && queue->head->is_large) return true;
  }
  return false;
}

/* Whether a queue has only small items, which would wait for large ones on the connection `home`.
 */
static bool needs_express(const struct append_connection *home, const struct order_queue *queue) {
  if (!home->is_bulk || home->not_before_us || queue->not_before_us) return false;
  for (const struct append_item *item = queue->head; item != NULL; item = item->next) {
    if (item->is_large || may_block(item)) return false;
  }
  return queue->head != NULL;
}

/* Beside bulk ingest, a single record would wait for the large transaction in flight and then be
 * part of the next one. Its queue moves to the express connection instead, unless the partition is
 * in the transaction in flight. */
static void divert_small_queues(struct append_connection *conn) {
  if (!conn->is_bulk) return;
  struct append *append = conn->append;
  unsigned index = 2 * append->options.connections + (conn->waits_for_replicas ? 1 : 0);
  struct order_queue *queue, *next;
  DL_FOREACH_SAFE(conn->queues.head, queue, next) {
    if (conn->in_flight && queue->batch_number == conn->batch_number) continue;
    if (!needs_express(conn, queue)) continue;
    order_move(queue, &append->connections[index].queues);
    deferred_schedule(&append->deferred);
  }
}

/* ------------------------------------------------------------------ sending a batch */

static void return_queues(struct append_connection *conn) {
  struct order_queue *queue, *next;
  DL_FOREACH_SAFE(conn->queues.head, queue, next) {
    struct append_connection *home = append_home(conn->append, &queue->key);
    if (home == conn || (conn->is_express && needs_express(home, queue))) continue;
    order_move(queue, &home->queues);
    deferred_schedule(&conn->append->deferred);
  }
}

static void append_send_batch(struct append_connection *conn) {
  if (!conn->in_flight) {
    conn->queues.keeps_empty = false;
    return_queues(conn);
    conn->is_bulk = !conn->is_express && has_large_item(conn);
  }
  divert_small_queues(conn);
  if (conn->in_flight || conn->queues.head == NULL) return;
  if (conn->not_before_us && clock_monotonic_us() < conn->not_before_us) return;
  if (!db_connection_acquire(conn->connection)) {
    if (db_connection_state(conn->connection) == DB_DOWN) {
      fail_connection(conn, APPEND_UNAVAILABLE, "PostgreSQL is not available");
    }
    return;
  }
  if (share_transaction(conn)) return;
  conn->is_bulk = !conn->is_express && has_large_item(conn); /* including borrowed queues */
  append_fill_batch(conn);
  struct append_batch *batch = &conn->batch;
  if (batch->item_count == 0) return;
  conn->not_before_us = 0;
  append_batch_encode(batch, NULL, conn->waits_for_replicas,
                      conn->append->options.min_insync_replicas);
  conn->in_flight = true;
  conn->sent_at_us = clock_monotonic_us();
  conn->queues.keeps_empty = true; /* later items of these partitions queue here */
  db_connection_send(conn->connection, &conn->transaction, batch->calls, batch->call_count);
}

/* ------------------------------------------------------------------ event loop */

static void append_on_iteration_end(void *owner) {
  struct append *append = owner;
  for (unsigned i = 0; i < append->connection_count; i++)
    append_send_batch(&append->connections[i]);
  if (append->pending && !ev_is_active(&append->sweep_timer)) {
    ev_timer_again(append->options.database->loop, &append->sweep_timer);
  }
}

static void append_expire_item(void *owner, struct append_item *item,
                               const struct order_list *list) {
  struct append *append = owner;
  if (append_busy_has(append->busy, list)) {
    append_complete_failed(append, item, APPEND_UNAVAILABLE,
                           "timed out waiting for a partition locked by another transaction");
  } else {
    append_complete_failed(append, item, APPEND_TIMED_OUT, "the request timed out");
  }
}

static void append_on_sweep(struct ev_loop *loop, ev_timer *timer, int events) {
  struct append *append = timer->data;
  (void)events;
  order_sweep(&append->order, clock_monotonic_us(), append_expire_item, append);
  for (unsigned i = 0; i < append->connection_count; i++)
    append_send_batch(&append->connections[i]); /* retry delays may have ended */
  if (append->pending == 0) ev_timer_stop(loop, timer);
}

/* The queues of a shared transaction in flight that one of the items has to wait for, or NULL. */
static struct order_list *find_awaited_queues(struct append *append, struct append_item *items) {
  for (const struct append_item *item = items; items->next && item; item = item->next) {
    const struct order_key key = order_key_of(item);
    const struct order_queue *queue = order_find(&append->order, &key);
    for (unsigned i = 0; queue && i < append->connection_count; i++) {
      struct append_connection *conn = &append->connections[i];
      if (queue->list == &conn->queues && conn->in_flight && conn->is_shared) return queue->list;
    }
  }
  return NULL;
}

void append_submit(struct append *append, struct append_item *items) {
  /* The response waits for the slowest item, so a commit of their own would not help the others. */
  struct order_list *awaited = find_awaited_queues(append, items);
  struct append_item *item, *next;
  size_t bytes = 0;
  LL_FOREACH(items, item) bytes += stored_bytes(item);
  LL_FOREACH_SAFE(items, item, next) {
    assert(item->on_done != NULL);
    item->arrival = append->arrivals++;
    item->is_large = bytes > SMALL_REQUEST_BYTES;
    item->alone = false;
    item->conflicts = 0;
    item->renewals = 0;
    item->retry_cause = APPEND_APPENDED;
    item->maybe_appended = false;
    const struct order_key key = order_key_of(item);
    order_put(&append->order, awaited ? awaited : &append_home(append, &key)->queues, &key, item);
    append->pending++;
  }
  gather_note_arrival(&append->gather, append->pending, clock_monotonic_us());
  deferred_schedule(&append->deferred);
}

unsigned append_pending(const struct append *append) {
  return append->pending;
}

bool append_waits_for_standby(const struct append *append) {
  if (!append->standby_is_missing) return false;
  for (unsigned i = 0; i < append->connection_count; i++) {
    if (!append->connections[i].waits_for_replicas) continue;
    const struct order_queue *queue;
    DL_FOREACH(append->connections[i].queues.head, queue) {
      if (queue->head) return true;
    }
  }
  return false;
}

static void append_on_connection_state(struct db_connection *connection, void *owner, bool ready,
                                       const char *reason) {
  struct append_connection *conn = owner;
  (void)connection;
  (void)ready;
  (void)reason;
  if (!conn->append->closing && !conn->in_flight) conn->resume(conn);
}

/* ------------------------------------------------------------------ lifecycle */

static void register_metrics(struct append *append) {
  static const double sizes[] = {1,   2,   5,    10,   20,   50,    100,
                                 200, 500, 1000, 2000, 5000, 10000, 50000};
  unsigned count = sizeof sizes / sizeof *sizes;
  append->batch_records =
      metric_with(metric_histogram("pgcursus_append_batch_records", "Records per append batch.",
                                   NULL, NULL, sizes, count),
                  NULL, NULL);
  append->batch_items =
      metric_with(metric_histogram("pgcursus_append_batch_requests",
                                   "Produce requests per append batch.", NULL, NULL, sizes, count),
                  NULL, NULL);
  append->records_total =
      metric_plain_counter("pgcursus_records_appended_total",
                           "Records appended by this broker, except those of publish().");
  append->bytes_total = metric_plain_counter("pgcursus_bytes_appended_total",
                                             "Bytes of the records appended by this broker.");
  append->out_of_space_total = metric_plain_counter(
      "pgcursus_appends_out_of_space_total",
      "Publishes that were rejected because of max_storage_bytes or a full disk.");
  append->retries_total =
      metric_plain_counter("pgcursus_append_retries_total",
                           "Appends retried after a failed transaction or a lost connection.");
}

static void prepare_setup(struct append *append) {
  const struct append_options *options = &append->options;
  /* The lock-wait connections time out after a third of the request timeout, so that every locked
   * partition is tried even if there are more of them than connections. */
  const int64_t timeouts[2] = {options->lock_timeout_ms,
                               options->database->statement_timeout_ms / 3};
  for (unsigned i = 0; i < 2; i++) {
    snprintf(append->lock_timeout[i], sizeof append->lock_timeout[i], "SET lock_timeout = %lld",
             (long long)timeouts[i]);
  }
  for (unsigned kind = 0; kind < APPEND_CONNECTION_KINDS; kind++) {
    const char **setup = append->setup[kind];
    *setup++ = append->lock_timeout[kind == APPEND_CONNECTION_LOCK_WAIT];
    *setup++ = "SET pgcursus.busy_partition = 'none'"; /* see lock_partition() */
    /* The other kinds keep the default synchronous_commit. On a lock-wait connection,
     * adopt_partition_lock() lowers it for a batch that does not wait for the standbys. */
    *setup++ = kind == APPEND_CONNECTION_LOCAL ? "SET synchronous_commit = local" : NULL;
  }
}

void append_open_connection(struct append *append, struct append_connection *conn,
                            enum append_connection_kind kind, enum db_workload workload) {
  const struct append_options *options = &append->options;
  conn->append = append;
  conn->waits_for_replicas = kind == APPEND_CONNECTION_REPLICATED;
  conn->transaction.on_result = append_on_batch_result;
  conn->transaction.on_done = append_on_batch_done;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = append->setup[kind],
      .statements = append_statements,
      .statement_count = APPEND_STATEMENT_COUNT,
      .workload = workload,
      .on_state = append_on_connection_state,
      .owner = conn,
  };
  conn->connection = db_connection_open(&connection_options);
}

struct append *append_open(const struct append_options *options) {
  struct append *append = memory_allocate_zeroed(1, sizeof *append);
  append->options = *options;
  append->transaction_us[false] = QUICK_TRANSACTION_US;
  append->transaction_us[true] = QUICK_TRANSACTION_US;
  prepare_setup(append);
  register_metrics(append);
  deferred_init(&append->deferred, options->database->loop, append_on_iteration_end, append);
  ev_timer_init(&append->sweep_timer, append_on_sweep, 0., SWEEP_INTERVAL);
  append->sweep_timer.data = append;
  append->connection_count = options->connections * 2 + 2;
  append->connections =
      memory_allocate_zeroed(append->connection_count, sizeof *append->connections);
  for (unsigned i = 0; i < append->connection_count; i++) {
    append->connections[i].resume = append_send_batch;
    append->connections[i].is_express = i >= 2 * options->connections;
    bool is_local = i < options->connections || i == 2 * options->connections;
    append_open_connection(append, &append->connections[i],
                           is_local ? APPEND_CONNECTION_LOCAL : APPEND_CONNECTION_REPLICATED,
                           is_local ? DB_WORKLOAD_PROMPT : DB_WORKLOAD_DURABLE);
  }
  append->busy = append_busy_open(append);
  return append;
}

void append_set_log_epoch(struct append *append, int32_t log_epoch) {
  append->log_epoch = log_epoch;
}

void append_close(struct append *append) {
  append->closing = true;
  deferred_stop(&append->deferred);
  ev_timer_stop(append->options.database->loop, &append->sweep_timer);
  for (unsigned i = 0; i < append->connection_count; i++)
    db_connection_close(append->connections[i].connection);
  append_busy_close(append->busy);
  append_renew_close(append);
  struct order_queue *queue, *next;
  HASH_ITER(hh, append->order.queues, queue, next) {
    append_fail_queue(append, queue, APPEND_UNAVAILABLE, "the broker is shutting down");
  }
  assert(append->pending == 0);
  for (unsigned i = 0; i < append->connection_count; i++)
    append_batch_release(&append->connections[i].batch);
  free(append->connections);
  free(append);
}
