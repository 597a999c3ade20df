/* Only watchers from the same loop iteration share a read. It is sent after that iteration, so it
 * sees every change that woke any of them. */
#include "kv/watch.h"

#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"

/* Soft limit on the size of one read. */
#define MAX_READ_BYTES 65536
#define TIMEOUT_US 10000000

struct bucket_read {
  struct control_call call;
  struct bucket_watch *watch;
  unsigned iteration;           /* loop iteration in which it was submitted */
  struct bucket_query *queries; /* never empty; the first defines the read */
  struct bucket_read *prev, *next;
};

struct bucket_watch {
  struct ev_loop *loop;
  struct control *control;
  struct bucket_read *reads;
};

static CONTROL_STATEMENT(changes_of_bucket,
                         .base.sql =
                             "SELECT revision, created_at, operation, key, value"
                             "  FROM pgcursus_internal.changes_of_bucket($1, $2, $3, $4)",
                         .base.types = {DB_INT8, DB_INT8, DB_BYTEA, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

/* The bucket's changes in revision order. A final row without an operation means that there are no
 * further changes up to its revision. */
enum bucket_watch_column {
  WATCH_REVISION,
  WATCH_CREATED_AT,
  WATCH_OPERATION,
  WATCH_KEY,
  WATCH_VALUE
};

void bucket_rows_release(struct bucket_rows *rows) {
  if (rows == NULL || --rows->users > 0) return;
  PQclear(rows->result);
  free(rows);
}

static struct bucket_rows *bucket_rows_take(PGresult *result) {
  int count = PQntuples(result);
  struct bucket_rows *rows =
      memory_allocate_zeroed(1, sizeof *rows + array_bytes((size_t)count, sizeof *rows->events));
  rows->result = result;
  rows->users = 1;
  rows->last_revision = count ? db_get_int8(result, count - 1, WATCH_REVISION) : -1;
  for (int i = 0; i < count; i++) {
    if (db_is_null(result, i, WATCH_OPERATION)) continue;
    struct bucket_event *event = &rows->events[rows->count++];
    *event = (struct bucket_event){.created_us = db_get_time(result, i, WATCH_CREATED_AT),
                                   .revision = db_get_int8(result, i, WATCH_REVISION),
                                   .operation = db_get_int2(result, i, WATCH_OPERATION),
                                   .key = db_get_bytes(result, i, WATCH_KEY),
                                   .value = db_get_bytes(result, i, WATCH_VALUE)};
    rows->bytes += event->key.length + event->value.length;
  }
  return rows;
}

static void bucket_watch_on_done(struct control_call *call, const struct control_result *result) {
  struct bucket_read *read = container_of(call, struct bucket_read, call);
  struct bucket_query *query, *next;
  struct bucket_rows *rows = result->status == CONTROL_OK ? bucket_rows_take(result->rows) : NULL;
  DL_DELETE(read->watch->reads, read);
  LL_FOREACH_SAFE(read->queries, query, next) {
    if (rows) rows->users++;
    query->on_done(query, result->status, rows);
  }
  bucket_rows_release(rows);
  free(read);
}

static bool bucket_query_equals(const struct bucket_query *a, const struct bucket_query *b) {
  return a->bucket_id == b->bucket_id && a->after == b->after && slice_equals(a->key, b->key);
}

void bucket_watch_query(struct bucket_watch *watch, struct bucket_query *query) {
  struct bucket_read *read;
  unsigned iteration = ev_iteration(watch->loop);
  DL_FOREACH(watch->reads, read) {
    if (read->iteration == iteration && bucket_query_equals(read->queries, query)) break;
  }
  if (read) {
    query->next = read->queries->next;
    read->queries->next = query;
    control_share(&read->call, query->principal);
    return;
  }
  read = memory_allocate_zeroed(1, sizeof *read);
  read->watch = watch;
  read->iteration = iteration;
  read->queries = query;
  query->next = NULL;
  DL_APPEND(watch->reads, read);
  read->call = (struct control_call){.statement = &changes_of_bucket,
                                     .principal = query->principal,
                                     .deadline_us = clock_monotonic_us() + TIMEOUT_US,
                                     .on_done = bucket_watch_on_done,
                                     .keeps_rows = true};
  control_submit(watch->control, &read->call,
                 DB_VALUES(db_number(query->bucket_id), db_number(query->after),
                           db_text(query->key), db_number(MAX_READ_BYTES)));
}

struct bucket_watch *bucket_watch_open(struct ev_loop *loop, struct control *control) {
  struct bucket_watch *watch = memory_allocate_zeroed(1, sizeof *watch);
  watch->loop = loop;
  watch->control = control;
  return watch;
}

void bucket_watch_close(struct bucket_watch *watch) {
  free(watch);
}
