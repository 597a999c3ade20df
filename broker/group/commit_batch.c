/* This file only batches and retries commits. They are validated in SQL. */
#include "group/commit_batch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/database.h"

#define BATCH_MAX_ITEMS 256u

struct commit_outcome {
  bool is_set;
  enum commit_status status;
  const char *code, *detail; /* in the arena */
};

struct offset_commits {
  struct db_batch batch;
  struct db_queue *queue;
  struct offset_commit *items[BATCH_MAX_ITEMS]; /* in flight, sorted by group */
  struct db_call calls[1 + BATCH_MAX_ITEMS];    /* begin_durable_change, then the items */
  struct commit_outcome outcomes[BATCH_MAX_ITEMS];
  struct arena arena; /* for the batch in flight */
  unsigned item_count;
  struct metric_series *batch_items;
  struct metric_series *retries_total;
};

enum { STATEMENT_BEGIN, STATEMENT_COMMIT };

/* A repeated commit writes nothing, but must still wait for the synchronous standbys.
 * begin_durable_change() forces that wait. */
static const struct db_statement statements[] = {
    [STATEMENT_BEGIN] = {"begin_durable_change",
                         "SELECT pgcursus_internal.begin_durable_change()",
                         {0}},
    [STATEMENT_COMMIT] = {"commit_offsets",
                          "SELECT status, code, fields FROM "
                          "pgcursus_internal.commit_offsets($1,$2,$3,$4,$5,$6,$7,$8)",
                          {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT8, DB_INT4_ARRAY,
                           DB_INT8_ARRAY, DB_INT8}},
};

/* ------------------------------------------------------------------ items */

void offset_commit_add(struct offset_commit *item, int32_t partition, int64_t next_offset) {
  if (item->partitions.count == 0) {
    db_array_begin(&item->partitions, DB_INT4);
    db_array_begin(&item->offsets, DB_INT8);
  }
  db_array_add_int4(&item->partitions, partition);
  db_array_add_int8(&item->offsets, next_offset);
}

static void offset_commits_complete(struct offset_commit *item, enum control_status status,
                                    const char *code, const char *detail) {
  /* After an attempt with an unknown outcome, a failure does not prove that nothing was
   * committed. */
  if (item->maybe_committed && status != CONTROL_OK) {
    status = CONTROL_UNKNOWN;
    code = CONTROL_RESPONSE_LOST;
    detail = "";
  }
  const struct control_result result = {.status = status, .code = code, .detail = detail};
  db_array_release(&item->partitions);
  db_array_release(&item->offsets);
  item->on_done(item, &result);
}

static void offset_commits_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  (void)owner;
  offset_commits_complete(container_of(queued, struct offset_commit, queued),
                          end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE,
                          reason, "");
}

/* ------------------------------------------------------------------ sending */

/* Items are sorted by group and topic, so that all brokers lock rows in the same order. */
static int compare_items(const void *a, const void *b) {
  const struct offset_commit *const *left = a, *const *right = b;
  int order = slice_compare((*left)->group, (*right)->group);
  return order ? order : slice_compare((*left)->topic, (*right)->topic);
}

static void offset_commits_choose_items(struct offset_commits *commits) {
  struct db_queue_item *queued = db_queue_next(commits->queue, NULL), *next;
  for (; queued && commits->item_count < BATCH_MAX_ITEMS; queued = next) {
    struct offset_commit *item = container_of(queued, struct offset_commit, queued);
    next = db_queue_next(commits->queue, queued);
    if (item->alone && commits->item_count > 0) continue;
    db_queue_take(commits->queue, queued);
    commits->items[commits->item_count++] = item;
    if (item->alone) break;
  }
  qsort(commits->items, commits->item_count, sizeof *commits->items, compare_items);
}

static void offset_commits_encode_item(struct offset_commit *item) {
  struct db_parameter *p = item->parameters;
  *p++ = db_bytes(item->group);
  *p++ = db_bytes(item->topic);
  *p++ = db_bytes(item->member);
  *p++ = db_int8(&item->scalars[0], item->generation);
  *p++ =
      item->registration_epoch ? db_int8(&item->scalars[1], item->registration_epoch) : db_null();
  *p++ = db_array_parameter(&item->partitions);
  *p++ = db_array_parameter(&item->offsets);
  *p++ = item->has_log_epoch ? db_int8(&item->scalars[2], item->log_epoch) : db_null();
}

static bool offset_commits_send_batch(void *owner, struct db_connection *connection) {
  struct offset_commits *commits = owner;
  assert(commits->item_count == 0);
  offset_commits_choose_items(commits);
  if (commits->item_count == 0) return false;
  commits->calls[0] = (struct db_call){.statement = STATEMENT_BEGIN};
  for (unsigned i = 0; i < commits->item_count; i++) {
    offset_commits_encode_item(commits->items[i]);
    commits->calls[1 + i] = (struct db_call){.statement = STATEMENT_COMMIT,
                                             .parameters = commits->items[i]->parameters};
  }
  db_connection_send(connection, &commits->batch, commits->calls, 1 + commits->item_count);
  return true;
}

/* ------------------------------------------------------------------ outcomes */

enum commit_status commit_status_of_label(struct slice label) {
  if (slice_equals_text(label, "committed")) return COMMIT_DONE;
  return slice_equals_text(label, "rejected") ? COMMIT_REJECTED : COMMIT_BUSY;
}

static void offset_commits_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  struct offset_commits *commits = container_of(batch, struct offset_commits, batch);
  if (call == 0 || call > commits->item_count || PQntuples(result) != 1) return;
  struct commit_outcome *outcome = &commits->outcomes[call - 1];
  outcome->is_set = true;
  outcome->status = commit_status_of_label(db_get_bytes(result, 0, 0));
  if (outcome->status != COMMIT_REJECTED) return;
  outcome->code = arena_copy_text(&commits->arena, db_get_bytes(result, 0, 1));
  outcome->detail = arena_copy_text(&commits->arena, db_get_bytes(result, 0, 2));
}

static void batch_committed(struct offset_commits *commits) {
  metric_observe(commits->batch_items, commits->item_count);
  for (unsigned i = 0; i < commits->item_count; i++) {
    struct offset_commit *item = commits->items[i];
    const struct commit_outcome *outcome = &commits->outcomes[i];
    if (!outcome->is_set) {
      offset_commits_complete(item, CONTROL_FAILED, "the commit function returned no result", "");
    } else if (outcome->status == COMMIT_DONE) {
      offset_commits_complete(item, CONTROL_OK, "", "");
    } else if (outcome->status == COMMIT_REJECTED) {
      offset_commits_complete(item, CONTROL_REJECTED, outcome->code, outcome->detail);
    } else { /* the group is being rebalanced, which takes milliseconds */
      metric_add(commits->retries_total, 1);
      db_queue_retry(commits->queue, &item->queued);
    }
  }
}

/* The transaction was rolled back. After a conflict, all items are retried, and one that waited for
 * a lock is retried alone. A server-wide error fails all items. Any other error fails only the item
 * that caused it; if that is unknown, each item is retried alone. */
static void batch_rolled_back(struct offset_commits *commits, const struct db_failure *failure) {
  bool conflict = db_fault_is_conflict(failure->fault);
  bool is_known = failure->call > 0 && failure->call <= commits->item_count;
  if (!conflict) {
    report_event(REPORT_WARN, "could not commit offsets", "sqlstate", failure->sqlstate, "reason",
                 failure->message, NULL);
  }
  for (unsigned i = 0; i < commits->item_count; i++) {
    struct offset_commit *item = commits->items[i];
    if (!conflict && db_fault_is_retriable(failure->fault)) {
      offset_commits_complete(item, CONTROL_UNAVAILABLE, failure->message, "");
    } else if (!conflict && (commits->item_count == 1 || (is_known && 1 + i == failure->call))) {
      offset_commits_complete(item, CONTROL_FAILED, failure->message, "");
    } else {
      bool is_blocked = failure->fault == DB_FAULT_BUSY && 1 + i == failure->call;
      if (is_blocked || (!conflict && !is_known)) item->alone = true;
      metric_add(commits->retries_total, 1);
      (conflict ? db_queue_retry : db_queue_requeue)(commits->queue, &item->queued);
    }
  }
}

/* Commits are idempotent, so they are resent. A rejection of the retry says nothing about the first
 * attempt. */
static void batch_unknown(struct offset_commits *commits) {
  metric_add(commits->retries_total, commits->item_count);
  for (unsigned i = 0; i < commits->item_count; i++) {
    commits->items[i]->maybe_committed = true;
    db_queue_requeue(commits->queue, &commits->items[i]->queued);
  }
}

static void offset_commits_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct offset_commits *commits = container_of(batch, struct offset_commits, batch);
  assert(commits->item_count > 0);
  if (outcome == DB_COMMITTED) {
    batch_committed(commits);
  } else if (outcome == DB_ROLLED_BACK) {
    batch_rolled_back(commits, failure);
  } else {
    batch_unknown(commits);
  }
  memset(commits->outcomes, 0, commits->item_count * sizeof *commits->outcomes);
  arena_release(&commits->arena);
  commits->item_count = 0;
  db_queue_dispatch(commits->queue);
}

void offset_commits_submit(struct offset_commits *commits, struct offset_commit *item) {
  item->alone = false;
  item->maybe_committed = false;
  db_queue_submit(commits->queue, &item->queued, item->principal, item->deadline_us);
}

/* ------------------------------------------------------------------ lifecycle */

static void register_metrics(struct offset_commits *commits) {
  static const double sizes[] = {1, 2, 5, 10, 20, 50, 100, 200, 500};
  commits->batch_items =
      metric_with(metric_histogram("pgcursus_offset_commit_batch_requests",
                                   "Offset commits per database transaction.", NULL, NULL, sizes,
                                   sizeof sizes / sizeof *sizes),
                  NULL, NULL);
  commits->retries_total = metric_plain_counter(
      "pgcursus_offset_commit_retries_total",
      "Offset commits retried after a rebalance, a failed transaction or a lost connection.");
}

struct offset_commits *offset_commits_open(const struct database *database) {
  /* An open SQL transaction that has committed the same offset must not hold up other groups. */
  static const char *const setup[] = {"SET lock_timeout = 50", NULL};
  struct offset_commits *commits = memory_allocate_zeroed(1, sizeof *commits);
  commits->batch.on_result = offset_commits_on_result;
  commits->batch.on_done = offset_commits_on_done;
  register_metrics(commits);
  commits->queue = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .setup = setup,
                                 .workload = DB_WORKLOAD_DURABLE,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = offset_commits_send_batch,
                                 .end = offset_commits_on_end,
                                 .owner = commits});
  return commits;
}

void offset_commits_close(struct offset_commits *commits) {
  db_queue_close(commits->queue);
  free(commits);
}
