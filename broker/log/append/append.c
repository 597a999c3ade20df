/* Submitting items, the lanes that send them, and what leaves together. append_batch.c does the
 * encoding, append_outcome.c tells who got what. */
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "db/database.h"
#include "log/append/append_private.h"

#define GROUP_MAX_PARTITIONS 256u /* keeps the shared lock table far from full */
#define SWEEP_INTERVAL 0.1        /* seconds between looks at deadlines, while anything queues */

/* Up to here what is in a transaction costs PostgreSQL no more than the transaction itself. */
#define SHARED_PARTITIONS 8u
#define SHARED_BYTES (32u << 10)
/* With fewer items queued and in flight no lane waits for another: few clients want quick answers
 * more than cheap ones. */
#define SHARED_ITEMS 16u

/* ------------------------------------------------------------------ queues and answers */

struct append_connection *append_home(struct append *append, const struct order_key *key) {
  /* Neighbouring partitions of one topic go to different lanes. */
  uint64_t number = key->topic_hash + (uint64_t)key->partition;
  unsigned first = key->wait_for_replicas ? append->options.lanes : 0;
  return &append->lanes[first + number % append->options.lanes];
}

void append_requeue(struct append *append, struct append_item *item) {
  const struct order_key key = order_key_of(item);
  order_put(&append->order, &append_home(append, &key)->queues, &key, item);
}

/* After an attempt whose outcome is unknown only an answer that comes from looking the records up
 * tells what became of them. Any other refusal is one of the repetition: the first attempt may have
 * been committed before the reason for it arose. */
static bool append_is_certain(enum append_status status) {
  switch (status) {
    case APPEND_OK:
    case APPEND_DUPLICATE:
    case APPEND_ORIGINAL_UNKNOWN:
    case APPEND_SEQUENCE_GAP:
    case APPEND_WRONG_FIRST_SEQUENCE:
    case APPEND_VERSION_TAKEN:
    case APPEND_EVENT_ID_TAKEN:
    case APPEND_ORIGINAL_GONE:
      return true;
    default:
      return false;
  }
}

void append_complete(struct append *append, struct append_item *item,
                     const struct append_result *result) {
  struct append_result known = *result;
  if (item->maybe_appended && !append_is_certain(known.status)) {
    known.status = APPEND_UNKNOWN;
    if (*known.reason == '\0') known.reason = "an answer of PostgreSQL was lost";
  }
  append->pending--;
  item->on_done(item, &known);
}

void append_complete_failed(struct append *append, struct append_item *item,
                            enum append_status status, const char *reason) {
  append_complete(append, item, &(struct append_result){.status = status, .reason = reason});
}

/* The items are detached first: who is told may submit again. */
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

static void fail_lane(struct append_connection *lane, enum append_status status,
                      const char *reason) {
  unsigned count = 0;
  struct order_queue *queue, *next;
  DL_COUNT(lane->queues.head, queue, count);
  /* Those that are there now: what is submitted in answer comes behind them. */
  for (queue = lane->queues.head; count > 0; count--, queue = next) {
    next = queue->next;
    append_fail_queue(lane->append, queue, status, reason);
  }
}

/* ------------------------------------------------------------------ choosing a group */

/* What a group has room for. */
struct room {
  size_t bytes;
  unsigned items;
  unsigned locks; /* of partitions and transactions */
};

/* An item of several rows leaves alone, since its refusal has to take all its rows back. */
static bool leaves_alone(const struct append_item *item) {
  return item->alone || item->row_count > 1;
}

static bool has_room(const struct room *room, const struct append_item *item) {
  return !leaves_alone(item) && item->bytes <= room->bytes && room->items > 0 && room->locks > 1;
}

/* Takes items from the front of a queue as long as they fit. Those that were checked against
 * different definitions never leave together: the earlier one might be refused as stale, and the
 * later one stored. True: the group is complete. */
static bool take_items(struct append_connection *lane, struct order_queue *queue,
                       struct room *room) {
  struct append_batch *group = &lane->group;
  const struct append_item *first = queue->head;
  bool is_first = true;
  for (const struct append_item *item = first; item != NULL; item = queue->head) {
    if (item->log_id != first->log_id || item->revision != first->revision) return false;
    if (group->item_count > 0 && !has_room(room, item)) return false;
    append_batch_add(group, order_take(queue));
    if (leaves_alone(item)) return true;
    unsigned locks = (is_first ? 1u : 0u) + (append_item_is_undecided(item) ? 1u : 0u);
    room->bytes -= item->bytes < room->bytes ? item->bytes : room->bytes;
    room->locks -= locks < room->locks ? locks : room->locks;
    room->items--;
    is_first = false;
  }
  return false;
}

/* The sweep comes sooner than it would, as it sends what may leave by then. */
static void look_again_after(struct append *append, int64_t rest_us) {
  struct ev_loop *loop = append->options.database->loop;
  ev_timer *timer = &append->sweep_timer;
  double seconds = (double)rest_us / 1e6;
  if (ev_is_active(timer) && ev_timer_remaining(loop, timer) <= seconds) return;
  ev_timer_stop(loop, timer);
  ev_timer_set(timer, seconds, SWEEP_INTERVAL);
  ev_timer_start(loop, timer);
}

void append_fill_batch(struct append_connection *lane) {
  const struct append_options *options = &lane->append->options;
  struct room room = {.bytes = options->group_max_bytes,
                      .items = options->group_max_items,
                      .locks = GROUP_MAX_PARTITIONS};
  struct order_queue *queue = lane->queues.head, *next = NULL;
  if (queue == NULL) return;
  const struct order_queue *last = queue->prev; /* utlist: the head's is the tail */
  for (bool is_complete = false; queue != NULL && !is_complete && room.items > 0 && room.locks > 1;
       queue = next) {
    next = queue == last ? NULL : queue->next;
    if (queue->not_before_us) {
      int64_t rest_us = queue->not_before_us - clock_monotonic_us();
      if (rest_us > 0) {
        look_again_after(lane->append, rest_us);
        continue;
      }
      queue->not_before_us = 0;
    }
    const struct append_item *first = queue->head;
    if (first == NULL) { /* nothing has come since the last group */
      order_free_if_empty(&lane->append->order, queue);
      continue;
    }
    is_complete = take_items(lane, queue, &room);
    if (queue->head != first) order_move(queue, &lane->queues); /* the others' turn comes first */
  }
}

/* ------------------------------------------------------------------ sharing a transaction */

/* What may wait inside PostgreSQL is not small, whatever its size: it would hold up all others. */
static bool take_share(const struct order_queue *queue, struct room *room) {
  for (const struct append_item *item = queue->head; item != NULL; item = item->next) {
    size_t bytes = item->row_count == 1 ? item->rows->stored_bytes : SIZE_MAX;
    if (bytes > room->bytes || item->transaction || append_item_is_event(item)) return false;
    room->bytes -= bytes;
  }
  return room->locks-- > 0;
}

/* Takes from the room what the lane has to send; false when that is too much. */
static bool take_shares(const struct append_connection *lane, struct room *room) {
  const struct order_queue *queue;
  DL_FOREACH(lane->queues.head, queue) {
    if (queue->not_before_us || !take_share(queue, room)) return false;
  }
  return true;
}

static void move_queues(struct append_connection *from, struct append_connection *to) {
  while (from->queues.head) order_move(from->queues.head, &to->queues);
}

/* Where many publish little, one transaction at a time carries it for all lanes: a record alone
 * costs PostgreSQL less than a commit. A lane that sends for others has their queues until its
 * transaction has ended, so nothing of a partition is in two at once. True: the lane has given its
 * own to one that is busy. */
static bool share_transaction(struct append_connection *lane) {
  struct append *append = lane->append;
  struct room room = {.bytes = SHARED_BYTES, .locks = SHARED_PARTITIONS};
  lane->is_shared = !lane->waits_for_replicas && take_shares(lane, &room);
  if (!lane->is_shared) return false;
  for (unsigned i = 0; append->pending >= SHARED_ITEMS && i < append->options.lanes; i++) {
    struct append_connection *other = &append->lanes[i];
    struct room left = room;
    if (!other->in_flight || !other->is_shared || !take_shares(other, &left)) continue;
    move_queues(lane, other);
    return true;
  }
  for (unsigned i = 0; i < append->options.lanes; i++) {
    struct append_connection *other = &append->lanes[i];
    if (other == lane || other->in_flight || other->not_before_us) continue;
    if (!take_shares(other, &room)) break;
    move_queues(other, lane);
  }
  return false;
}

static void return_queues(struct append_connection *lane) {
  struct order_queue *queue, *next;
  DL_FOREACH_SAFE(lane->queues.head, queue, next) {
    struct append_connection *home = append_home(lane->append, &queue->key);
    if (home == lane) continue;
    order_move(queue, &home->queues);
    deferred_schedule(&lane->append->turn);
  }
}

static void append_send_group(struct append_connection *lane) {
  if (lane->in_flight) return;
  lane->queues.keeps_empty = false;
  return_queues(lane);
  if (lane->queues.head == NULL) return;
  if (lane->not_before_us && clock_monotonic_us() < lane->not_before_us) return;
  if (!db_connection_can_send(lane->connection)) {
    if (db_connection_state(lane->connection) == DB_DOWN) {
      fail_lane(lane, APPEND_UNAVAILABLE, "PostgreSQL is not available");
    }
    return;
  }
  if (share_transaction(lane)) return;
  append_fill_batch(lane);
  struct append_batch *group = &lane->group;
  if (group->item_count == 0) return;
  lane->not_before_us = 0;
  append_batch_encode(group, NULL, lane->waits_for_replicas,
                      lane->append->options.min_insync_replicas);
  lane->in_flight = true;
  lane->queues.keeps_empty = true; /* what comes next for these partitions waits here */
  db_connection_send(lane->connection, &lane->batch, group->calls, group->call_count);
}

/* ------------------------------------------------------------------ the loop */

static void append_on_turn_end(void *owner) {
  struct append *append = owner;
  for (unsigned i = 0; i < append->lane_count; i++) append_send_group(&append->lanes[i]);
  if (append->pending && !ev_is_active(&append->sweep_timer)) {
    ev_timer_again(append->options.database->loop, &append->sweep_timer);
  }
}

static void append_expire_item(void *owner, struct append_item *item,
                               const struct order_list *list) {
  struct append *append = owner;
  if (append_busy_has(append->busy, list)) {
    append_complete_failed(append, item, APPEND_UNAVAILABLE,
                           "another transaction holds the partition for too long");
  } else {
    append_complete_failed(append, item, APPEND_TIMED_OUT, "the request's time ran out");
  }
}

static void append_on_sweep(struct ev_loop *loop, ev_timer *timer, int events) {
  struct append *append = timer->data;
  (void)events;
  order_sweep(&append->order, clock_monotonic_us(), append_expire_item, append);
  for (unsigned i = 0; i < append->lane_count; i++)
    append_send_group(&append->lanes[i]); /* after a pause */
  if (append->pending == 0) ev_timer_stop(loop, timer);
}

void append_submit(struct append *append, struct append_item *item) {
  item->arrival = append->arrivals++;
  item->alone = false;
  item->conflicts = 0;
  item->renewals = 0;
  item->met = APPEND_OK;
  item->maybe_appended = false;
  append_requeue(append, item);
  append->pending++;
  deferred_schedule(&append->turn);
}

unsigned append_pending(const struct append *append) {
  return append->pending;
}

bool append_waits_for_standby(const struct append *append) {
  if (!append->standby_is_missing) return false;
  for (unsigned i = append->options.lanes; i < append->lane_count; i++) {
    const struct order_queue *queue;
    DL_FOREACH(append->lanes[i].queues.head, queue) {
      if (queue->head) return true;
    }
  }
  return false;
}

static void append_on_lane_state(struct db_connection *connection, void *owner, bool ready,
                                 const char *reason) {
  struct append_connection *lane = owner;
  (void)connection;
  (void)ready;
  (void)reason;
  if (!lane->append->closing && !lane->in_flight) lane->go_on(lane);
}

/* ------------------------------------------------------------------ life */

static void register_metrics(struct append *append) {
  static const double sizes[] = {1,   2,   5,    10,   20,   50,    100,
                                 200, 500, 1000, 2000, 5000, 10000, 50000};
  unsigned count = sizeof sizes / sizeof *sizes;
  append->group_records =
      metric_with(metric_histogram("pgcursus_append_batch_records", "Records committed together.",
                                   NULL, NULL, sizes, count),
                  NULL, NULL);
  append->group_items =
      metric_with(metric_histogram("pgcursus_append_batch_requests",
                                   "Publishes committed together.", NULL, NULL, sizes, count),
                  NULL, NULL);
  append->records_total = metric_with(metric_counter("pgcursus_records_appended_total",
                                                     "Records appended by this node.", NULL, NULL),
                                      NULL, NULL);
  append->bytes_total =
      metric_with(metric_counter("pgcursus_bytes_appended_total",
                                 "Payloads and keys appended by this node.", NULL, NULL),
                  NULL, NULL);
  append->retries_total = metric_with(
      metric_counter("pgcursus_append_retries_total",
                     "Publishes sent to PostgreSQL again after a failed or lost transaction.", NULL,
                     NULL),
      NULL, NULL);
}

static void prepare_setup(struct append *append) {
  const struct append_options *options = &append->options;
  /* A third of what a request has, so that more partitions than there are sessions get a turn. */
  const int64_t timeouts[2] = {options->lock_timeout_ms,
                               options->database->statement_timeout_ms / 3};
  for (unsigned i = 0; i < 2; i++) {
    snprintf(append->lock_timeout[i], sizeof append->lock_timeout[i], "SET lock_timeout = %lld",
             (long long)timeouts[i]);
  }
  for (unsigned kind = 0; kind < APPEND_CONNECTION_KINDS; kind++) {
    const char **setup = append->setup[kind];
    *setup++ = append->lock_timeout[kind == APPEND_CONNECTION_LOCK_WAIT];
    *setup++ =
        "SET pgcursus.busy_partition = 'none'"; /* sql/functions/internal/log/lock_partition.sql */
    /* The others keep the session's default; adopt_partition_lock() lowers it for a group. */
    *setup++ = kind == APPEND_CONNECTION_LOCAL ? "SET synchronous_commit = local" : NULL;
  }
}

void append_open_connection(struct append *append, struct append_connection *lane,
                            enum append_connection_kind kind) {
  const struct append_options *options = &append->options;
  lane->append = append;
  lane->waits_for_replicas = kind == APPEND_CONNECTION_REPLICATED;
  lane->batch.on_result = append_on_batch_result;
  lane->batch.on_done = append_on_batch_done;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = append->setup[kind],
      .statements = append_statements,
      .statement_count = APPEND_STATEMENT_COUNT,
      .is_needed = true,
      .on_state = append_on_lane_state,
      .owner = lane,
  };
  lane->connection = db_connection_open(&connection_options);
}

struct append *append_open(const struct append_options *options) {
  struct append *append = memory_allocate_zeroed(1, sizeof *append);
  append->options = *options;
  prepare_setup(append);
  register_metrics(append);
  deferred_init(&append->turn, options->database->loop, append_on_turn_end, append);
  ev_timer_init(&append->sweep_timer, append_on_sweep, 0., SWEEP_INTERVAL);
  append->sweep_timer.data = append;
  append->lane_count = options->lanes * 2;
  append->lanes = memory_allocate_zeroed(append->lane_count, sizeof *append->lanes);
  for (unsigned i = 0; i < append->lane_count; i++) {
    append->lanes[i].go_on = append_send_group;
    append_open_connection(
        append, &append->lanes[i],
        i < options->lanes ? APPEND_CONNECTION_LOCAL : APPEND_CONNECTION_REPLICATED);
  }
  append->busy = append_busy_open(append);
  return append;
}

void append_set_log_epoch(struct append *append, int32_t log_epoch) {
  append->log_epoch = log_epoch;
}

void append_close(struct append *append) {
  append->closing = true;
  deferred_stop(&append->turn);
  ev_timer_stop(append->options.database->loop, &append->sweep_timer);
  for (unsigned i = 0; i < append->lane_count; i++)
    db_connection_close(append->lanes[i].connection);
  append_busy_close(append->busy);
  append_renew_close(append);
  struct order_queue *queue, *next;
  HASH_ITER(hh, append->order.queues, queue, next) {
    append_fail_queue(append, queue, APPEND_UNAVAILABLE, "the node is stopping");
  }
  for (unsigned i = 0; i < append->lane_count; i++) append_batch_release(&append->lanes[i].group);
  free(append->lanes);
  free(append);
}
