/* What became of a group: who is told what, who is sent again, and which partitions have to wait.
 * Must never report success before a commit, and never let an item that goes again lose its place.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "log/append/append_private.h"
#include "log/notify.h"
#include "log/read/tail_cache.h"
#include "log/watermarks.h"

#define PAUSE_US 200000 /* before another attempt, when a standby is missing or a look failed */
#define ENDING_US \
  1000 /* likewise while an item's transaction is being changed; doubles each time */
#define MAX_CONFLICTS 10u /* of one item with other transactions, one after the other */

static enum append_status status_of_answer(int status) {
  static const enum append_status statuses[] = {APPEND_OK,
                                                APPEND_DUPLICATE,
                                                APPEND_STALE,
                                                APPEND_NO_PARTITION,
                                                APPEND_TOO_FEW_REPLICAS,
                                                APPEND_STALE_EPOCH,
                                                APPEND_SEQUENCE_GAP,
                                                APPEND_WRONG_FIRST_SEQUENCE,
                                                APPEND_ORIGINAL_UNKNOWN,
                                                APPEND_HELD_BACK,
                                                APPEND_NO_TRANSACTION,
                                                APPEND_FENCED,
                                                APPEND_NOT_OPEN,
                                                APPEND_OVERDUE,
                                                APPEND_CONFLICTING,
                                                APPEND_OVER_CAPACITY,
                                                APPEND_RESERVED,
                                                APPEND_OTHER_PARTITION,
                                                APPEND_VERSION_CONFLICT,
                                                APPEND_BUSY,
                                                APPEND_ENDING};
  if (status < 0 || (size_t)status >= sizeof statuses / sizeof *statuses) return APPEND_FAILED;
  return statuses[status];
}

/* ------------------------------------------------------------------ what goes again */

/* In front of what has come meanwhile. From the last to the first, so that each finds its place at
 * once. */
static void put_back(struct append *append, struct append_item **items, unsigned count) {
  for (unsigned i = count; i-- > 0;) append_requeue(append, items[i]);
}

static void pause_lane(struct append *append, const struct append_item *item) {
  const struct order_key key = order_key_of(item);
  append_home(append, &key)->not_before_us = clock_monotonic_us() + PAUSE_US;
}

/* A synchronous standby is missing. Had the items been appended, their commit would wait for it
 * inside PostgreSQL and keep the partitions locked meanwhile; so they wait here, and only for as
 * long as their deadlines allow. */
static void note_missing_standby(struct append *append) {
  if (append->standby_is_missing) return;
  append->standby_is_missing = true;
  report_event(REPORT_WARN,
               "a synchronous standby is missing; publishes with acks=all wait until it is back or "
               "synchronous_standby_names no longer asks for it",
               NULL);
}

/* True for an answer that depends on stored records or transactions, such as a duplicate or a
 * version conflict. It is valid only once the synchronous standbys have them. */
static bool needs_standby(enum append_status status) {
  return status != APPEND_TOO_FEW_REPLICAS && status != APPEND_NO_PARTITION &&
         status != APPEND_STALE && status != APPEND_BUSY && status != APPEND_ENDING;
}

/* Does the answer mean that the item has to go again, at its place? */
static bool goes_again(struct append_item *item, enum append_status status, int64_t current) {
  switch (status) {
    case APPEND_BUSY:
    case APPEND_HELD_BACK:
      return true;
    case APPEND_ENDING:
      return ++item->conflicts < MAX_CONFLICTS;
    case APPEND_STALE:
      return item->on_renew != NULL;
    case APPEND_OTHER_PARTITION: /* partitions were added after the stream began */
      item->partition = (int32_t)current;
      return true;
    default:
      return false;
  }
}

/* Lets the queue of an item that is back at its place wait for what the item met. */
static void hold_queue(struct append *append, const struct append_item *item) {
  const struct order_key key = order_key_of(item);
  struct order_queue *queue = order_find(&append->order, &key);
  if (queue == NULL || queue->head != item) return; /* an earlier one has decided */
  switch (item->met) {
    case APPEND_BUSY:
      append_busy_add(append->busy, queue);
      break;
    case APPEND_STALE:
      append_renew(append, queue);
      break;
    case APPEND_ENDING:
      queue->not_before_us = clock_monotonic_us() + (ENDING_US << item->conflicts);
      break;
    case APPEND_HELD_BACK:
      note_missing_standby(append);
      pause_lane(append, item);
      break;
    default:
      break;
  }
}

static void send_again(struct append *append, struct append_item **items, unsigned count) {
  put_back(append, items, count);
  for (unsigned i = 0; i < count; i++) hold_queue(append, items[i]);
}

/* ------------------------------------------------------------------ a committed group */

static void publish_row(struct append_connection *lane, const struct append_row *row,
                        const struct append_item *item) {
  struct append *append = lane->append;
  if (row->status != 0 || row->appended_count == 0) return;
  metric_add(append->records_total, row->appended_count);
  metric_add(append->bytes_total, (double)row->columns->byte_count);
  /* After an append, `expected` says that the records are above the high watermark, and `current`
   * is the log epoch (append.sql). The cache holds only records that consumers may read. */
  if (row->expected != 0) {
    watermarks_advance(append->options.watermarks, item->log_id, item->partition);
    return;
  }
  /* What is too large for the cache, or comes in more than a usual group's bytes, is not even
   * copied: that alone would hold the loop. Readers of what is undecided ask PostgreSQL anyway. */
  bool is_usual = !append_item_is_undecided(item) && item->bytes <= append->options.group_max_bytes;
  if (is_usual && (uint32_t)row->appended_count == row->columns->record_count &&
      tail_cache_takes(append->options.cache, columns_memory(row->columns))) {
    struct log_batch *batch = log_batch_from_columns(row->columns, item->log_id, item->partition,
                                                     row->base_offset, row->appended_at);
    batch->log_epoch = row->current > append->log_epoch ? (int32_t)row->current : append->log_epoch;
    tail_cache_insert(append->options.cache, batch, row->base_offset);
    log_batch_release(batch);
  }
  notify_end_offset(append->options.notifier, item->log_id, item->partition, row->last_offset + 1);
}

/* What the rows of an item say together. Its last offset is that of the last record that was
 * appended; when all were there before, that of the last one's original. */
static struct append_result result_of_rows(const struct append_row *rows, unsigned count) {
  const struct append_row *row = &rows[count - 1];
  for (unsigned i = count; i-- > 0;) {
    if (!rows[i].answered) {
      return (struct append_result){.status = APPEND_FAILED,
                                    .reason = "the append function gave no answer"};
    }
    if (row->status != 0 && rows[i].status == 0) row = &rows[i];
  }
  return (struct append_result){.status = status_of_answer(row->status),
                                .last_offset = row->last_offset,
                                .appended_at = row->status == 0 ? row->appended_at : 0,
                                .current = row->current,
                                .expected = row->expected,
                                .reason = ""};
}

/* Answers the items of a row, or of the several rows of one item. Who goes again instead is moved
 * to the front of the group's items, of which `again` are there already; returns how many are then.
 * The records of a shared row, and the events that were appended, have consecutive offsets. */
static unsigned answer_items(struct append_connection *lane, const struct append_row *rows,
                             unsigned row_count, unsigned again) {
  struct append_item **items = lane->group.items;
  const struct append_result shared = result_of_rows(rows, row_count);
  int64_t offset = rows->base_offset;
  for (unsigned i = 0; i < rows->item_count; i++) {
    struct append_item *item = items[rows->first_item + i];
    struct append_result result = shared;
    if (rows->event_results) result = append_event_result(&rows->event_results[i]);
    if (lane->group.standby_is_missing && needs_standby(result.status)) {
      result.status = APPEND_HELD_BACK;
    }
    if (goes_again(item, result.status, result.current)) {
      item->met = result.status;
      items[again++] = item;
      continue;
    }
    if (result.status == APPEND_OK && (rows->item_count > 1 || rows->event_results)) {
      offset += item->rows->record_count;
      result.last_offset = offset - 1;
    }
    bool is_elsewhere = result.status == APPEND_DUPLICATE && item->transaction;
    result.partition = is_elsewhere ? (int32_t)result.current : item->partition;
    if (result.status == APPEND_ENDING) {
      append_complete_failed(lane->append, item, APPEND_UNAVAILABLE,
                             "the transaction is being changed for too long");
    } else {
      append_complete(lane->append, item, &result);
    }
  }
  return again;
}

static void group_committed(struct append_connection *lane) {
  struct append_batch *group = &lane->group;
  struct append *append = lane->append;
  unsigned records = 0, again = 0;
  for (unsigned i = 0; i < group->row_count; i++) {
    publish_row(lane, &group->rows[i], group->items[group->rows[i].first_item]);
    records += group->rows[i].columns->record_count;
  }
  metric_observe(append->group_records, records);
  metric_observe(append->group_items, group->item_count);
  if (lane->waits_for_replicas) append->standby_is_missing = false;
  for (unsigned i = 0, next; i < group->row_count; i = next) {
    for (next = i + 1; next < group->row_count && group->rows[next].item_count == 0;) next++;
    again = answer_items(lane, &group->rows[i], next - i, again);
  }
  send_again(append, group->items, again);
}

/* ------------------------------------------------------------------ a refused group */

/* A refusal raised by pgcursus.append() in strict mode: the status is the message, the values are
 * the detail. */
static bool parse_strict_refusal(const struct db_failure *failure, struct append_result *result) {
  if (strcmp(failure->sqlstate, "PC002") != 0) return false;
  long long current = 0, expected = 0;
  const char *place = strstr(failure->detail, "\"current\"");
  if (place) sscanf(place, "\"current\"%*[ :]%lld", &current);
  place = strstr(failure->detail, "\"expected\"");
  if (place) sscanf(place, "\"expected\"%*[ :]%lld", &expected);
  *result =
      (struct append_result){.status = status_of_answer((int)strtol(failure->message, NULL, 10)),
                             .current = current,
                             .expected = expected,
                             .reason = ""};
  return true;
}

/* The server itself is in trouble, so that every item would meet the same end. */
static bool is_server_wide(enum db_fault fault) {
  return fault == DB_FAULT_EXHAUSTED || fault == DB_FAULT_UNAVAILABLE;
}

/* Another transaction was in the way: of two that begin the same stream in different partitions one
 * waits for the other and then fails; looking again tells it where the stream is. */
static bool is_worth_repeating(struct append_item *item, const struct db_failure *failure) {
  return failure->fault == DB_FAULT_CONFLICT && ++item->conflicts < MAX_CONFLICTS;
}

static void answer_refused(struct append *append, struct append_item *item,
                           const struct db_failure *failure) {
  struct append_result result;
  if (parse_strict_refusal(failure, &result)) {
    append_complete(append, item, &result);
    return;
  }
  report_event(REPORT_WARN, "PostgreSQL refused an append", "sqlstate", failure->sqlstate, "reason",
               failure->message, NULL);
  append_complete_failed(append, item,
                         db_fault_is_retriable(failure->fault) ? APPEND_UNAVAILABLE : APPEND_FAILED,
                         failure->message);
}

/* The transaction is rolled back, so nobody's records are there. The items of the row that failed
 * are answered (or tried one by one when several share it); their neighbours go again. */
static void group_refused(struct append_connection *lane, const struct db_failure *failure) {
  struct append_batch *group = &lane->group;
  struct append *append = lane->append;
  struct append_item **items = group->items;
  unsigned count = group->item_count;
  struct append_result refusal;
  if (count == 0) return;
  if (parse_strict_refusal(failure, &refusal) &&
      goes_again(items[0], refusal.status, refusal.current)) {
    items[0]->met = refusal.status;
    send_again(append, items, count);
    return;
  }
  if (failure->call < group->first_row_call && !is_server_wide(failure->fault)) {
    /* It failed before any record was looked at, so it is nobody's fault and may well last. */
    report_event(REPORT_WARN, "PostgreSQL refused a group of appends", "sqlstate",
                 failure->sqlstate, "reason", failure->message, NULL);
    metric_add(append->retries_total, count);
    put_back(append, items, count);
    pause_lane(append, items[0]);
    return;
  }
  unsigned failed_row = failure->call - group->first_row_call;
  bool is_known = failed_row < group->row_count;
  unsigned first = is_known ? group->rows[failed_row].first_item : 0;
  unsigned culprits = is_known ? group->rows[failed_row].item_count : count;
  if (is_known && culprits == 0)
    culprits = 1; /* a later row of an item that is alone in its group */
  if (failure->fault == DB_FAULT_UNAVAILABLE && !append->closing) {
    culprits = 0; /* nobody's fault: they wait for the session to come back */
  } else if (is_server_wide(failure->fault)) {
    first = 0;
    culprits = count;
  } else if (culprits > 1) {
    for (unsigned i = 0; i < culprits; i++) items[first + i]->alone = true;
    culprits = 0;
  } else if (is_worth_repeating(items[first], failure) && !append->closing) {
    items[first]->alone = true;
    culprits = 0;
  }
  metric_add(append->retries_total, count - culprits);
  put_back(append, items + first + culprits, count - first - culprits);
  put_back(append, items, first);
  for (unsigned i = 0; i < culprits; i++) answer_refused(append, items[first + i], failure);
}

/* ------------------------------------------------------------------ an unknown outcome */

/* The connection is gone and so is the answer. What carries sequences is sent again, the append
 * function will tell; the rest must be told that nobody knows. */
static void group_unknown(struct append_connection *lane, const struct db_failure *failure) {
  struct append_batch *group = &lane->group;
  unsigned kept = 0;
  for (unsigned i = 0; i < group->item_count; i++) {
    struct append_item *item = group->items[i];
    item->maybe_appended = true;
    if (item->may_repeat && !lane->append->closing && clock_monotonic_us() < item->deadline_us) {
      group->items[kept++] = item;
    } else {
      append_complete_failed(lane->append, item, APPEND_UNKNOWN, failure->message);
    }
  }
  metric_add(lane->append->retries_total, kept);
  put_back(lane->append, group->items, kept);
}

/* ------------------------------------------------------------------ callbacks */

void append_on_batch_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct append_connection *lane = (struct append_connection *)batch;
  append_batch_read_result(&lane->group, call, result);
}

void append_on_batch_done(struct db_batch *batch, enum db_outcome outcome,
                          const struct db_failure *failure) {
  struct append_connection *lane = (struct append_connection *)batch;
  switch (outcome) {
    case DB_COMMITTED:
      group_committed(lane);
      break;
    case DB_ROLLED_BACK:
      group_refused(lane, failure);
      break;
    case DB_UNKNOWN:
      group_unknown(lane, failure);
      break;
  }
  append_batch_reset(&lane->group);
  lane->in_flight = false;
  lane->go_on(lane);
}
