#include "kv/write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/text_json.h"
#include "db/array.h"
#include "db/database.h"
#include "log/notify.h"

#define MAX_CHANGES 512u
#define MAX_BYTES (4u << 20) /* soft limit on value bytes */
/* Maximum wait for a bucket's lock. Another broker holds it for a few milliseconds. */
#define LOCK_WAIT_MS 20

/* The changes of one bucket, in the order of their arrival. */
struct bucket_group {
  unsigned first, count;
  struct db_array keys, values, operations;
  union db_scalar lock_wait_ms;
  struct db_parameter parameters[5];
  bool has_result;
  enum bucket_change_status status;
  int64_t bucket_id, first_revision, created_us;
  size_t max_value_bytes;
};

/* A bucket whose changes are retried after a delay. Later changes wait behind them, which preserves
 * each client's order. */
struct waiting_bucket {
  const struct bucket_change *first; /* its bucket name is the hash key */
  UT_hash_handle hh;
};

struct bucket_changes {
  struct db_batch batch;
  struct db_queue *queue;
  struct notifier *notifier;
  struct waiting_bucket *waiting;
  struct bucket_change *changes[MAX_CHANGES]; /* in flight, by bucket */
  struct bucket_group groups[MAX_CHANGES];
  struct db_call calls[MAX_CHANGES];
  unsigned change_count, group_count;
};

static const struct db_statement statements[] = {
    {"change_bucket",
     "SELECT status, bucket_id, first_revision, created_at, max_value_bytes"
     "  FROM pgcursus_internal.change_bucket($1,$2,$3,$4,$5)",
     {DB_TEXT, DB_BYTEA_ARRAY, DB_BYTEA_ARRAY, DB_INT4_ARRAY, DB_INT4}},
};

enum bucket_change_status bucket_change_status_of_label(struct slice label) {
  if (slice_equals_text(label, "applied")) return CHANGE_DONE;
  return slice_equals_text(label, "no_bucket") ? CHANGE_NO_BUCKET : CHANGE_BUSY;
}

static void bucket_change_complete(struct bucket_change *change, enum control_status status,
                                   const char *code) {
  change->on_done(change, &(struct control_result){.status = status, .code = code, .detail = ""});
}

/* The detail has the same form as that of an error from SQL. */
static void bucket_change_reject(struct bucket_change *change, const char *code,
                                 const char *reason) {
  struct buffer detail = {0};
  buffer_append_text(&detail, "{\"bucket\":");
  text_append_json_string(&detail, change->bucket);
  if (reason) buffer_append_format(&detail, ",\"reason\":\"%s\"", reason);
  buffer_append(&detail, "}", sizeof "}");
  change->on_done(
      change, &(struct control_result){
                  .status = CONTROL_REJECTED, .code = code, .detail = (const char *)detail.data});
  buffer_release(&detail);
}

bool bucket_change_check(struct bucket_change *change, enum bucket_change_status status,
                         size_t max_value_bytes) {
  if (status == CHANGE_NO_BUCKET) {
    bucket_change_reject(change, "bucket_not_found", NULL);
    return false;
  }
  if (change->value.length <= max_value_bytes) return true;
  char reason[100];
  snprintf(reason, sizeof reason, "a value of %zu bytes exceeds the bucket's limit of %zu",
           change->value.length, max_value_bytes);
  bucket_change_reject(change, "value_too_long", reason);
  return false;
}

/* ------------------------------------------------------------------ waiting for a bucket */

/* Returns false if the change must wait behind a retried one of its bucket. Passing the retried
 * change itself unblocks the bucket. */
static bool bucket_changes_may_send(struct bucket_changes *changes,
                                    const struct bucket_change *change) {
  struct waiting_bucket *waiting;
  HASH_FIND(hh, changes->waiting, change->bucket.data, change->bucket.length, waiting);
  if (waiting == NULL) return true;
  if (waiting->first != change) return false;
  HASH_DEL(changes->waiting, waiting);
  free(waiting);
  return true;
}

static void bucket_changes_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  struct bucket_change *change = container_of(queued, struct bucket_change, queued);
  bucket_changes_may_send(owner, change);
  bucket_change_complete(
      change, end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE, reason);
}

static void bucket_group_retry(struct bucket_changes *changes, const struct bucket_group *group) {
  struct bucket_change **members = &changes->changes[group->first];
  struct waiting_bucket *waiting = memory_allocate_zeroed(1, sizeof *waiting);
  waiting->first = members[0];
  HASH_ADD_KEYPTR(hh, changes->waiting, members[0]->bucket.data, members[0]->bucket.length,
                  waiting);
  for (unsigned i = 1; i < group->count; i++) db_queue_requeue(changes->queue, &members[i]->queued);
  db_queue_retry(changes->queue, &members[0]->queued);
}

/* ------------------------------------------------------------------ sending */

static int bucket_changes_compare(const void *a, const void *b) {
  const struct bucket_change *left = *(struct bucket_change *const *)a;
  const struct bucket_change *right = *(struct bucket_change *const *)b;
  int order = slice_compare(left->bucket, right->bucket);
  return order ? order : (left->arrival > right->arrival) - (left->arrival < right->arrival);
}

/* Sorting by name makes all brokers lock buckets in the same order. */
static void bucket_changes_choose(struct bucket_changes *changes) {
  struct db_queue_item *queued, *passed = NULL;
  size_t bytes = 0;
  while (changes->change_count < MAX_CHANGES && bytes < MAX_BYTES &&
         (queued = db_queue_next(changes->queue, passed)) != NULL) {
    struct bucket_change *change = container_of(queued, struct bucket_change, queued);
    if (!bucket_changes_may_send(changes, change)) {
      passed = queued;
      continue;
    }
    db_queue_take(changes->queue, queued);
    bytes += change->value.length;
    change->arrival = changes->change_count;
    changes->changes[changes->change_count++] = change;
  }
  qsort(changes->changes, changes->change_count, sizeof *changes->changes, bucket_changes_compare);
}

static void bucket_group_begin(struct bucket_group *group, unsigned first) {
  group->first = first;
  group->count = 0;
  group->has_result = false;
  db_array_begin(&group->keys, DB_BYTEA);
  db_array_begin(&group->values, DB_BYTEA);
  db_array_begin(&group->operations, DB_INT4);
}

static void bucket_changes_encode(struct bucket_changes *changes) {
  struct bucket_group *group = NULL;
  for (unsigned i = 0; i < changes->change_count; i++) {
    struct bucket_change *change = changes->changes[i];
    if (group == NULL || !slice_equals(change->bucket, changes->changes[group->first]->bucket)) {
      group = &changes->groups[changes->group_count++];
      bucket_group_begin(group, i);
      group->parameters[4] = db_int4(&group->lock_wait_ms, 0);
    }
    group->count++;
    db_array_add_bytes(&group->keys, change->key);
    db_array_add_bytes(&group->values, change->value);
    db_array_add_int4(&group->operations, (int32_t)change->operation);
    /* Retried changes do not wait for the lock again, so that they do not delay the batch twice. */
    if (!change->was_busy) group->parameters[4] = db_int4(&group->lock_wait_ms, LOCK_WAIT_MS);
  }
  for (unsigned i = 0; i < changes->group_count; i++) {
    group = &changes->groups[i];
    group->parameters[0] = db_bytes(changes->changes[group->first]->bucket);
    group->parameters[1] = db_array_parameter(&group->keys);
    group->parameters[2] = db_array_parameter(&group->values);
    group->parameters[3] = db_array_parameter(&group->operations);
    changes->calls[i] = (struct db_call){.statement = 0, .parameters = group->parameters};
  }
}

static bool bucket_changes_send(void *owner, struct db_connection *connection) {
  struct bucket_changes *changes = owner;
  bucket_changes_choose(changes);
  if (changes->change_count == 0) return false;
  bucket_changes_encode(changes);
  db_connection_send(connection, &changes->batch, changes->calls, changes->group_count);
  return true;
}

/* ------------------------------------------------------------------ outcomes */

static void bucket_changes_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  struct bucket_changes *changes = container_of(batch, struct bucket_changes, batch);
  if (call >= changes->group_count || PQntuples(result) != 1) return;
  struct bucket_group *group = &changes->groups[call];
  group->has_result = true;
  group->status = bucket_change_status_of_label(db_get_bytes(result, 0, CHANGE_STATUS));
  group->bucket_id = db_get_int8(result, 0, CHANGE_BUCKET_ID);
  group->first_revision = db_get_int8(result, 0, CHANGE_FIRST_REVISION);
  group->created_us = db_get_time(result, 0, CHANGE_CREATED_AT);
  group->max_value_bytes = (size_t)db_get_int4(result, 0, CHANGE_MAX_VALUE_BYTES);
}

static void bucket_group_committed(struct bucket_changes *changes, struct bucket_group *group) {
  struct bucket_change **members = &changes->changes[group->first];
  int64_t revision = group->first_revision;
  if (group->has_result && group->status == CHANGE_BUSY) {
    for (unsigned i = 0; i < group->count; i++) members[i]->was_busy = true;
    bucket_group_retry(changes, group);
    return;
  }
  for (unsigned i = 0; i < group->count; i++) {
    struct bucket_change *change = members[i];
    if (!group->has_result) {
      bucket_change_complete(change, CONTROL_FAILED, "change_bucket() returned no result");
    } else if (bucket_change_check(change, group->status, group->max_value_bytes)) {
      change->revision = revision++;
      change->created_us = group->created_us;
      bucket_change_complete(change, CONTROL_OK, "");
    }
  }
  if (revision > group->first_revision) {
    notify_end_offset(changes->notifier, group->bucket_id, 0, revision);
  }
}

static bool bucket_group_has_put(const struct bucket_changes *changes,
                                 const struct bucket_group *group) {
  for (unsigned i = 0; i < group->count; i++) {
    if (changes->changes[group->first + i]->operation == BUCKET_PUT) return true;
  }
  return false;
}

/* The transaction was rolled back. The changes of the bucket that caused the error fail, and the
 * others are resent. */
static void bucket_group_rolled_back(struct bucket_changes *changes, unsigned index,
                                     const struct db_failure *failure) {
  const struct bucket_group *group = &changes->groups[index];
  if (db_fault_is_conflict(failure->fault)) {
    bucket_group_retry(changes, group);
    return;
  }
  bool is_cause = failure->call == index || failure->call >= changes->group_count;
  /* check_storage_limit() rejects puts. Deletes that shared their transaction must succeed. */
  bool is_over_limit = strcmp(failure->sqlstate, "53400") == 0 &&
                       failure->call < changes->group_count &&
                       bucket_group_has_put(changes, &changes->groups[failure->call]);
  for (unsigned i = 0; i < group->count; i++) {
    struct bucket_change *change = changes->changes[group->first + i];
    if (is_over_limit && is_cause && change->operation == BUCKET_PUT) {
      bucket_change_complete(change, CONTROL_EXHAUSTED, failure->message);
    } else if (!is_over_limit && db_fault_is_retriable(failure->fault)) {
      bucket_change_complete(change, CONTROL_UNAVAILABLE, failure->message);
    } else if (!is_over_limit && is_cause) {
      bucket_change_complete(change, CONTROL_FAILED, failure->message);
    } else {
      db_queue_requeue(changes->queue, &change->queued);
    }
  }
}

/* A change with an unknown outcome is not retried, because it could overwrite a later change. */
static void bucket_changes_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct bucket_changes *changes = container_of(batch, struct bucket_changes, batch);
  if (outcome == DB_ROLLED_BACK && !db_fault_is_conflict(failure->fault)) {
    report_event(REPORT_WARN, "could not write key-value entries", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
  }
  for (unsigned i = 0; i < changes->group_count; i++) {
    struct bucket_group *group = &changes->groups[i];
    db_array_release(&group->keys);
    db_array_release(&group->values);
    db_array_release(&group->operations);
    if (outcome == DB_COMMITTED) bucket_group_committed(changes, group);
    if (outcome == DB_ROLLED_BACK) bucket_group_rolled_back(changes, i, failure);
  }
  for (unsigned i = 0; i < changes->change_count && outcome == DB_UNKNOWN; i++) {
    bucket_change_complete(
        changes->changes[i], CONTROL_UNKNOWN,
        "the connection to PostgreSQL was lost; the change may have been applied");
  }
  changes->change_count = changes->group_count = 0;
  db_queue_dispatch(changes->queue);
}

void bucket_changes_submit(struct bucket_changes *changes, struct bucket_change *change) {
  db_queue_submit(changes->queue, &change->queued, change->principal, change->deadline_us);
}

/* ------------------------------------------------------------------ lifecycle */

struct bucket_changes *bucket_changes_open(const struct database *database,
                                           struct notifier *notifier) {
  struct bucket_changes *changes = memory_allocate_zeroed(1, sizeof *changes);
  changes->batch.on_result = bucket_changes_on_result;
  changes->batch.on_done = bucket_changes_on_done;
  changes->notifier = notifier;
  changes->queue = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .workload = DB_WORKLOAD_DURABLE,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = bucket_changes_send,
                                 .end = bucket_changes_on_end,
                                 .owner = changes});
  return changes;
}

void bucket_changes_close(struct bucket_changes *changes) {
  db_queue_close(changes->queue);
  free(changes);
}
