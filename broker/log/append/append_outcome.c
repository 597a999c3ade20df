/* Handles the outcome of a batch: completes items, requeues retries and suspends queues. Success is
 * never reported before the commit, and a retried item never loses its position. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "log/append/append_private.h"
#include "log/notify.h"
#include "log/read/tail_cache.h"
#include "log/watermarks.h"

#define PAUSE_US 200000   /* retry delay after a missing standby or a failed check */
#define ENDING_US 1000    /* initial retry delay for APPEND_TRANSACTION_LOCKED; doubles */
#define MAX_CONFLICTS 10u /* consecutive transaction conflicts per item */

/* ------------------------------------------------------------------ retries */

/* Requeues in reverse order, so that each insertion is at the front of its queue. */
static void requeue_items(struct append *append, struct append_item **items, unsigned count) {
  for (unsigned i = count; i-- > 0;) append_requeue(append, items[i]);
}

static void pause_connection(struct append *append, const struct append_item *item) {
  const struct order_key key = order_key_of(item);
  append_home(append, &key)->not_before_us = clock_monotonic_us() + PAUSE_US;
}

/* While a synchronous standby is missing, a commit would block inside PostgreSQL with its
 * partitions locked. The items therefore wait in the broker, where their deadlines apply. */
static void note_missing_standby(struct append *append) {
  if (append->standby_is_missing) return;
  append->standby_is_missing = true;
  report_event(REPORT_WARN,
               "a synchronous standby is missing; appends with acks=all wait until it reconnects "
               "or is removed from synchronous_standby_names",
               NULL);
}

/* True for a status that depends on stored records or transactions, such as a duplicate or a
 * version conflict. It must not be reported until the synchronous standbys have that data. */
static bool needs_standby(enum append_status status) {
  return status != APPEND_TOO_FEW_REPLICAS && status != APPEND_NO_PARTITION &&
         status != APPEND_STALE_TOPIC && status != APPEND_PARTITION_LOCKED &&
         status != APPEND_TRANSACTION_LOCKED;
}

/* Whether the item must be retried after this status. */
static bool needs_retry(struct append_item *item, enum append_status status, int64_t current) {
  switch (status) {
    case APPEND_PARTITION_LOCKED:
    case APPEND_STANDBY_MISSING:
      return true;
    case APPEND_TRANSACTION_LOCKED:
      return ++item->conflicts < MAX_CONFLICTS;
    case APPEND_STALE_TOPIC:
      return item->on_renew != NULL;
    case APPEND_OTHER_PARTITION: /* partitions were added after the stream began */
      item->partition = (int32_t)current;
      return true;
    default:
      return false;
  }
}

/* Suspends the queue of a requeued item according to the reason for the retry. */
static void hold_queue(struct append *append, const struct append_item *item) {
  const struct order_key key = order_key_of(item);
  struct order_queue *queue = order_find(&append->order, &key);
  if (queue == NULL || queue->head != item) return; /* handled for an earlier item */
  switch (item->retry_cause) {
    case APPEND_PARTITION_LOCKED:
      append_busy_add(append->busy, queue);
      break;
    case APPEND_STALE_TOPIC:
      append_renew(append, queue);
      break;
    case APPEND_TRANSACTION_LOCKED:
      queue->not_before_us = clock_monotonic_us() + (ENDING_US << item->conflicts);
      break;
    case APPEND_STANDBY_MISSING:
      note_missing_standby(append);
      pause_connection(append, item);
      break;
    default:
      break;
  }
}

static void retry_items(struct append *append, struct append_item **items, unsigned count) {
  requeue_items(append, items, count);
  for (unsigned i = 0; i < count; i++) hold_queue(append, items[i]);
}

/* ------------------------------------------------------------------ committed batch */

static void publish_row(struct append_connection *conn, const struct append_row *row,
                        const struct append_item *item) {
  struct append *append = conn->append;
  if (row->status != APPEND_APPENDED || row->appended_count == 0) return;
  metric_add(append->records_total, row->appended_count);
  metric_add(append->bytes_total, (double)row->columns->byte_count);
  if (conn->is_shared) {
    const struct gather_end end = {.log_id = item->log_id,
                                   .partition = item->partition,
                                   .end_offset = row->base_offset + row->appended_count};
    gather_note_append(&append->gather, end, row->base_offset);
  }
  if (row->is_above_watermark) { /* not cached, because consumers may not read them yet */
    watermarks_advance(append->options.watermarks, item->log_id, item->partition);
    return;
  }
  /* Oversized items are not cached, because copying them would stall the event loop. Records of
   * open transactions are not cached either, since their readers query PostgreSQL anyway. */
  bool is_usual = !append_item_is_undecided(item) && item->bytes <= append->options.batch_max_bytes;
  if (is_usual && (uint32_t)row->appended_count == row->columns->record_count &&
      tail_cache_takes(append->options.cache, columns_memory(row->columns))) {
    struct log_batch *stored = log_batch_from_columns(row->columns, item->log_id, item->partition,
                                                      row->base_offset, row->appended_at);
    stored->log_epoch = row->log_epoch > append->log_epoch ? row->log_epoch : append->log_epoch;
    tail_cache_insert(append->options.cache, stored, row->base_offset);
    log_batch_release(stored);
  }
  int64_t end_offset = row->last_offset == APPEND_NO_OFFSET ? row->base_offset + row->appended_count
                                                            : row->last_offset + 1;
  notify_end_offset(append->options.notifier, item->log_id, item->partition, end_offset);
}

static bool is_stored(enum append_status status) {
  return status == APPEND_APPENDED || status == APPEND_DUPLICATE ||
         status == APPEND_ORIGINAL_UNKNOWN;
}

/* Combines the results of an item's rows. The last offset is that of the last appended record or,
 * if all were duplicates, of the last record's original. */
static struct append_result result_of_rows(const struct append_row *rows, unsigned count) {
  const struct append_row *row = &rows[count - 1];
  bool has_delayed = false, is_complete = true;
  for (unsigned i = count; i-- > 0;) {
    if (!rows[i].has_result) {
      return (struct append_result){.status = APPEND_FAILED,
                                    .reason = "the append function returned no result"};
    }
    if (row->status != APPEND_APPENDED && rows[i].status == APPEND_APPENDED) row = &rows[i];
    has_delayed = has_delayed || rows[i].last_offset == APPEND_NO_OFFSET;
    is_complete = is_complete && is_stored(rows[i].status);
  }
  if (row->status == APPEND_APPENDED && !is_complete) {
    return (struct append_result){.status = APPEND_FAILED,
                                  .reason = "the append function stored only a part of the batch"};
  }
  return (struct append_result){
      .status = row->status,
      .last_offset = has_delayed ? APPEND_NO_OFFSET : row->last_offset,
      .appended_at = row->status == APPEND_APPENDED ? row->appended_at : 0,
      .earliest_offset = row->earliest_offset,
      .current = row->current,
      .expected = row->expected,
      .reason = row->reason ? row->reason : ""};
}

/* Completes the items that share one row, or the one item that spans several rows. Items to retry
 * are collected at the front of the batch's array. `retries` is their number so far, and the new
 * number is returned. The appended records of a merged row have consecutive offsets. */
static unsigned complete_items(struct append_connection *conn, const struct append_row *rows,
                               unsigned row_count, unsigned retries) {
  struct append_item **items = conn->batch.items;
  assert(retries <= rows->first_item);
  assert(rows->first_item + rows->item_count <= conn->batch.item_count);
  const struct append_result shared = result_of_rows(rows, row_count);
  int64_t offset = rows->base_offset;
  for (unsigned i = 0; i < rows->item_count; i++) {
    struct append_item *item = items[rows->first_item + i];
    struct append_result result = shared;
    if (rows->event_results) result = append_event_result(&rows->event_results[i]);
    result.expected = shared.expected;
    if (conn->batch.standby_is_missing && needs_standby(result.status)) {
      result.status = APPEND_STANDBY_MISSING;
    }
    if (needs_retry(item, result.status, result.current)) {
      item->retry_cause = result.status;
      items[retries++] = item;
      continue;
    }
    if (result.status == APPEND_APPENDED && (rows->item_count > 1 || rows->event_results)) {
      offset += item->rows->record_count;
      result.last_offset = offset - 1;
    }
    bool is_elsewhere = result.status == APPEND_DUPLICATE && item->transaction;
    result.partition = is_elsewhere ? (int32_t)result.current : item->partition;
    if (result.status == APPEND_TRANSACTION_LOCKED) {
      append_complete_failed(conn->append, item, APPEND_UNAVAILABLE,
                             "timed out waiting for a concurrent operation on the transaction");
    } else {
      append_complete(conn->append, item, &result);
    }
  }
  return retries;
}

static void batch_committed(struct append_connection *conn) {
  struct append_batch *batch = &conn->batch;
  struct append *append = conn->append;
  unsigned records = 0, retries = 0;
  for (unsigned i = 0; i < batch->row_count; i++) {
    publish_row(conn, &batch->rows[i], batch->items[batch->rows[i].first_item]);
    records += batch->rows[i].columns->record_count;
  }
  metric_observe(append->batch_records, records);
  metric_observe(append->batch_items, batch->item_count);
  if (conn->waits_for_replicas) append->standby_is_missing = false;
  for (unsigned i = 0, next; i < batch->row_count; i = next) {
    for (next = i + 1; next < batch->row_count && batch->rows[next].item_count == 0;) next++;
    retries = complete_items(conn, &batch->rows[i], next - i, retries);
  }
  retry_items(append, batch->items, retries);
}

/* ------------------------------------------------------------------ rolled-back batch */

/* Parses the error that append() raises in strict mode: the message is the status, and the detail
 * has the values or the reason. */
static bool parse_strict_rejection(const struct db_failure *failure, struct append_result *result) {
  if (strcmp(failure->sqlstate, "PC002") != 0) return false;
  enum append_status status = append_status_of_label(slice_text(failure->message));
  if (status == APPEND_READ_ONLY) {
    *result = (struct append_result){.status = status, .reason = failure->detail};
    return true;
  }
  long long current = 0, expected = 0;
  const char *field = strstr(failure->detail, "\"current\"");
  if (field) sscanf(field, "\"current\"%*[ :]%lld", &current);
  field = strstr(failure->detail, "\"expected\"");
  if (field) sscanf(field, "\"expected\"%*[ :]%lld", &expected);
  *result = (struct append_result){
      .status = status, .current = current, .expected = expected, .reason = ""};
  return true;
}

/* True for faults that would affect every item. */
static bool is_server_wide(enum db_fault fault) {
  return fault == DB_FAULT_EXHAUSTED || fault == DB_FAULT_UNAVAILABLE ||
         fault == DB_FAULT_READ_ONLY;
}

/* When two transactions start the same stream in different partitions, one waits for the other and
 * then fails. Its retry finds the stream's partition. */
static bool is_retriable_conflict(struct append_item *item, const struct db_failure *failure) {
  return failure->fault == DB_FAULT_CONFLICT && ++item->conflicts < MAX_CONFLICTS;
}

static void complete_rejected(struct append *append, struct append_item *item,
                              const struct db_failure *failure) {
  struct append_result result;
  if (parse_strict_rejection(failure, &result)) {
    append_complete(append, item, &result);
    return;
  }
  if (strcmp(failure->sqlstate, DB_DISK_FULL) == 0) metric_add(append->out_of_space_total, 1);
  report_event(REPORT_WARN, "PostgreSQL rejected an append", "sqlstate", failure->sqlstate,
               "reason", failure->message, NULL);
  append_complete_failed(append, item,
                         db_fault_is_retriable(failure->fault) ? APPEND_UNAVAILABLE : APPEND_FAILED,
                         failure->message);
}

/* The transaction was rolled back. The item of the failed call fails or, if it had several, they
 * are retried individually. All other items are requeued. */
static void batch_rolled_back(struct append_connection *conn, const struct db_failure *failure) {
  struct append_batch *batch = &conn->batch;
  struct append *append = conn->append;
  struct append_item **items = batch->items;
  unsigned count = batch->item_count;
  struct append_result rejection;
  if (count == 0) return;
  /* The rejection of a multi-row item is an error, so that all its rows are rolled back. */
  bool is_rejection = parse_strict_rejection(failure, &rejection);
  if (is_rejection && count == 1 && needs_retry(items[0], rejection.status, rejection.current)) {
    items[0]->retry_cause = rejection.status;
    retry_items(append, items, count);
    return;
  }
  if (failure->call < batch->first_row_call && !is_server_wide(failure->fault)) {
    /* The transaction failed before the first row, so no item is at fault. The cause may persist,
     * so the connection pauses before it retries. */
    report_event(REPORT_WARN, "PostgreSQL rejected an append batch", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
    metric_add(append->retries_total, count);
    requeue_items(append, items, count);
    pause_connection(append, items[0]);
    return;
  }
  struct append_rows failed = append_call_rows(batch, failure->call);
  unsigned first = 0, culprits = count;
  if (failed.count > 0) {
    const struct append_row *last = &batch->rows[failed.first + failed.count - 1];
    first = batch->rows[failed.first].first_item;
    /* The later rows of a multi-row item have no items. */
    culprits = last->first_item + (last->item_count ? last->item_count : 1) - first;
  }
  if (failure->fault == DB_FAULT_UNAVAILABLE && !append->closing) {
    culprits = 0; /* all items wait for the reconnect */
  } else if (is_server_wide(failure->fault)) {
    first = 0;
    culprits = count;
  } else if (is_rejection && count > 1) {
    for (unsigned i = 0; i < count; i++) items[i]->alone = true; /* at most one attempt is wasted */
    culprits = 0;
  } else if (culprits > 1) {
    for (unsigned i = 0; i < culprits; i++) items[first + i]->alone = true;
    culprits = 0;
  } else if (is_retriable_conflict(items[first], failure) && !append->closing) {
    items[first]->alone = true;
    culprits = 0;
  }
  assert(first + culprits <= count);
  metric_add(append->retries_total, count - culprits);
  requeue_items(append, items + first + culprits, count - first - culprits);
  requeue_items(append, items, first);
  for (unsigned i = 0; i < culprits; i++) complete_rejected(append, items[first + i], failure);
}

/* ------------------------------------------------------------------ unknown outcome */

/* The connection was lost. Idempotent items are resent and deduplicated by the append function. The
 * others fail with APPEND_UNKNOWN. */
static void batch_unknown(struct append_connection *conn, const struct db_failure *failure) {
  struct append_batch *batch = &conn->batch;
  unsigned kept = 0;
  for (unsigned i = 0; i < batch->item_count; i++) {
    struct append_item *item = batch->items[i];
    item->maybe_appended = true;
    if (item->may_repeat && !conn->append->closing && clock_monotonic_us() < item->deadline_us) {
      batch->items[kept++] = item;
    } else {
      append_complete_failed(conn->append, item, APPEND_UNKNOWN, failure->message);
    }
  }
  metric_add(conn->append->retries_total, kept);
  requeue_items(conn->append, batch->items, kept);
}

/* ------------------------------------------------------------------ callbacks */

void append_on_batch_result(struct db_batch *transaction, unsigned call, const PGresult *result) {
  struct append_connection *conn = container_of(transaction, struct append_connection, transaction);
  append_batch_read_result(&conn->batch, call, result);
}

void append_on_batch_done(struct db_batch *transaction, enum db_outcome outcome,
                          const struct db_failure *failure) {
  struct append_connection *conn = container_of(transaction, struct append_connection, transaction);
  assert(conn->in_flight);
  switch (outcome) {
    case DB_COMMITTED:
      if (conn->is_shared) append_note_commit(conn);
      batch_committed(conn);
      break;
    case DB_ROLLED_BACK:
      batch_rolled_back(conn, failure);
      break;
    case DB_UNKNOWN:
      batch_unknown(conn, failure);
      break;
  }
  append_batch_reset(&conn->batch);
  conn->in_flight = false;
  conn->resume(conn);
}
