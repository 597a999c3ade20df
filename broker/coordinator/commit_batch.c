/* The queue of offset commits and its session. Knows nothing of groups: what may be committed is
 * decided in SQL. Must never report success before a commit. */
#include "coordinator/commit_batch.h"

#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/database.h"

#define GROUP_MAX_ITEMS 256u

/* As pgcursus.commit_result has them. */
enum { STATUS_COMMITTED, STATUS_REFUSED, STATUS_BUSY };

struct answer {
  bool given;
  int status;
  const char *code, *detail; /* in the arena */
};

struct offset_commits {
  struct db_batch batch; /* first: callbacks get it */
  struct db_queue *lane;
  struct offset_commit *items[GROUP_MAX_ITEMS]; /* in flight, in order of groups */
  struct db_call calls[1 + GROUP_MAX_ITEMS];    /* begin_durable_change, then the items */
  struct answer answers[GROUP_MAX_ITEMS];
  struct arena arena; /* of what is in flight */
  unsigned item_count;
  struct metric_series *group_items;
  struct metric_series *retries_total;
};

enum { STATEMENT_BEGIN, STATEMENT_COMMIT };

/* A repeated commit writes nothing, and must still wait for the synchronous standbys. */
static const struct db_statement statements[] = {
    [STATEMENT_BEGIN] = {"begin_durable_change", "SELECT pgcursus.begin_durable_change()", {0}},
    [STATEMENT_COMMIT] =
        {"commit_offsets",
         "SELECT status, code, fields FROM pgcursus.commit_offsets($1,$2,$3,$4,$5,$6,$7)",
         {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT8, DB_INT4_ARRAY, DB_INT8_ARRAY}},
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

void offset_commit_release(struct offset_commit *item) {
  db_array_release(&item->partitions);
  db_array_release(&item->offsets);
}

static void offset_commits_answer_item(struct offset_commit *item, enum control_status status,
                                       const char *code, const char *detail) {
  /* Whether the attempt that got lost was the one that counted is not known to anybody. */
  if (item->maybe_committed && status != CONTROL_OK) status = CONTROL_UNKNOWN;
  const struct control_result result = {.status = status, .code = code, .detail = detail};
  offset_commit_release(item);
  item->on_done(item, &result);
}

static void offset_commits_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  (void)owner;
  offset_commits_answer_item((struct offset_commit *)queued,
                             end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE,
                             reason, "");
}

/* ------------------------------------------------------------------ sending */

/* By group, then topic, so that the rows of one group are touched together and in one order
 * everywhere. */
static int compare_slices(struct slice a, struct slice b) {
  size_t shorter = a.length < b.length ? a.length : b.length;
  int order = shorter ? memcmp(a.data, b.data, shorter) : 0;
  if (order != 0) return order;
  return (a.length > b.length) - (a.length < b.length);
}

static int compare_items(const void *a, const void *b) {
  const struct offset_commit *const *left = a, *const *right = b;
  int order = compare_slices((*left)->group, (*right)->group);
  return order ? order : compare_slices((*left)->topic, (*right)->topic);
}

static void offset_commits_choose_items(struct offset_commits *commits) {
  struct db_queue_item *queued = db_queue_next(commits->lane, NULL), *next;
  for (; queued && commits->item_count < GROUP_MAX_ITEMS; queued = next) {
    struct offset_commit *item = (struct offset_commit *)queued;
    next = db_queue_next(commits->lane, queued);
    if (item->alone && commits->item_count > 0) continue;
    db_queue_take(commits->lane, queued);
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
}

static bool offset_commits_send_group(void *owner, struct db_connection *session) {
  struct offset_commits *commits = owner;
  offset_commits_choose_items(commits);
  if (commits->item_count == 0) return false;
  commits->calls[0] = (struct db_call){.statement = STATEMENT_BEGIN};
  for (unsigned i = 0; i < commits->item_count; i++) {
    offset_commits_encode_item(commits->items[i]);
    commits->calls[1 + i] = (struct db_call){.statement = STATEMENT_COMMIT,
                                             .parameters = commits->items[i]->parameters};
  }
  db_connection_send(session, &commits->batch, commits->calls, 1 + commits->item_count);
  return true;
}

/* ------------------------------------------------------------------ outcomes */

static void offset_commits_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  struct offset_commits *commits = (struct offset_commits *)batch;
  if (call == 0 || call > commits->item_count || PQntuples(result) != 1) return;
  struct answer *given = &commits->answers[call - 1];
  given->given = true;
  given->status = db_get_int4(result, 0, 0);
  if (given->status != STATUS_REFUSED) return;
  given->code = arena_copy_text(&commits->arena, db_get_bytes(result, 0, 1));
  given->detail = arena_copy_text(&commits->arena, db_get_bytes(result, 0, 2));
}

static void group_committed(struct offset_commits *commits) {
  metric_observe(commits->group_items, commits->item_count);
  for (unsigned i = 0; i < commits->item_count; i++) {
    struct offset_commit *item = commits->items[i];
    const struct answer *given = &commits->answers[i];
    if (!given->given) {
      offset_commits_answer_item(item, CONTROL_FAILED, "the commit function gave no answer", "");
    } else if (given->status == STATUS_COMMITTED) {
      offset_commits_answer_item(item, CONTROL_OK, "", "");
    } else if (given->status == STATUS_REFUSED) {
      offset_commits_answer_item(item, CONTROL_REJECTED, given->code, given->detail);
    } else { /* a group that is being rebalanced, which takes some milliseconds */
      metric_add(commits->retries_total, 1);
      db_queue_retry(commits->lane, &item->queued);
    }
  }
}

/* Everything is rolled back. Conflicts are tried again; an error is the answer of the item that
 * made it, or, when it would meet everybody, of all. */
static void group_refused(struct offset_commits *commits, const struct db_failure *failure) {
  bool conflict = db_fault_is_conflict(failure->fault);
  bool is_known = failure->call > 0 && failure->call <= commits->item_count;
  if (!conflict) {
    report_event(REPORT_WARN, "PostgreSQL refused offset commits", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
  }
  for (unsigned i = 0; i < commits->item_count; i++) {
    struct offset_commit *item = commits->items[i];
    if (!conflict && db_fault_is_retriable(failure->fault)) {
      offset_commits_answer_item(item, CONTROL_UNAVAILABLE, failure->message, "");
    } else if (!conflict && (commits->item_count == 1 || (is_known && 1 + i == failure->call))) {
      offset_commits_answer_item(item, CONTROL_FAILED, failure->message, "");
    } else {
      if (!conflict && !is_known) item->alone = true;
      metric_add(commits->retries_total, 1);
      (conflict ? db_queue_retry : db_queue_requeue)(commits->lane, &item->queued);
    }
  }
}

/* A commit may be sent twice: the second changes nothing. A refusal of the second says nothing of
 * the first. */
static void group_unknown(struct offset_commits *commits) {
  metric_add(commits->retries_total, commits->item_count);
  for (unsigned i = 0; i < commits->item_count; i++) {
    commits->items[i]->maybe_committed = true;
    db_queue_requeue(commits->lane, &commits->items[i]->queued);
  }
}

static void offset_commits_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct offset_commits *commits = (struct offset_commits *)batch;
  if (outcome == DB_COMMITTED) {
    group_committed(commits);
  } else if (outcome == DB_ROLLED_BACK) {
    group_refused(commits, failure);
  } else {
    group_unknown(commits);
  }
  memset(commits->answers, 0, commits->item_count * sizeof *commits->answers);
  arena_release(&commits->arena);
  commits->item_count = 0;
  db_queue_dispatch(commits->lane);
}

void offset_commits_submit(struct offset_commits *commits, struct offset_commit *item) {
  item->alone = false;
  item->maybe_committed = false;
  db_queue_submit(commits->lane, &item->queued, item->deadline_us);
}

/* ------------------------------------------------------------------ life */

static void register_metrics(struct offset_commits *commits) {
  static const double sizes[] = {1, 2, 5, 10, 20, 50, 100, 200, 500};
  commits->group_items =
      metric_with(metric_histogram("pgcursus_offset_commit_batch_requests",
                                   "Offset commits that shared a transaction.", NULL, NULL, sizes,
                                   sizeof sizes / sizeof *sizes),
                  NULL, NULL);
  commits->retries_total =
      metric_with(metric_counter("pgcursus_offset_commit_retries_total",
                                 "Offset commits sent to PostgreSQL again: their group was being "
                                 "rebalanced, or the transaction failed or got lost.",
                                 NULL, NULL),
                  NULL, NULL);
}

struct offset_commits *offset_commits_open(const struct database *database) {
  struct offset_commits *commits = memory_allocate_zeroed(1, sizeof *commits);
  commits->batch.on_result = offset_commits_on_result;
  commits->batch.on_done = offset_commits_on_done;
  register_metrics(commits);
  commits->lane = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = offset_commits_send_group,
                                 .end = offset_commits_on_end,
                                 .owner = commits});
  return commits;
}

void offset_commits_close(struct offset_commits *commits) {
  db_queue_close(commits->lane);
  free(commits);
}
