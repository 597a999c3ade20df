/* Deletes the objects that have been retired for remote_delete_delay_ms, several at a time. */
#include <stdlib.h>

#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/array.h"
#include "log/remote/remote_private.h"
#include "s3/s3.h"

#define MAX_DELETIONS 16

static CONTROL_STATEMENT(begin_deletions,
                         .base.sql = "SELECT pgcursus_internal.begin_deletions($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_INT8, DB_INT4},
                         .isolation = CONTROL_READ_COMMITTED);
static CONTROL_STATEMENT(finish_deletions,
                         .base.sql = "SELECT pgcursus_internal.finish_deletions($1)",
                         .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);

struct deletion {
  struct s3_request request;
  struct deleter *deleter;
  char *key;
};

struct deleter {
  struct remote_storage *remote;
  bool is_busy;
  struct control_call call;
  struct deletion deletions[MAX_DELETIONS];
  unsigned unfinished;
  struct db_array deleted; /* keys */
  struct metric *deletions_total;
};

/* An object whose deletion has failed is chosen again when its lease ends. */
static void on_finished(struct control_call *call, const struct control_result *result) {
  struct deleter *deleter = container_of(call, struct deleter, call);
  deleter->is_busy = false;
  if (result->status == CONTROL_OK && deleter->deleted.count == MAX_DELETIONS) {
    deleter_wake(deleter);
  }
}

static void on_deleted(struct s3_request *request, struct s3_result *result) {
  struct deletion *deletion = container_of(request, struct deletion, request);
  struct deleter *deleter = deletion->deleter;
  bool is_deleted = result->status == S3_OK;
  metric_add(metric_with(deleter->deletions_total, is_deleted ? "ok" : "failed", NULL), 1);
  if (is_deleted) {
    db_array_add_bytes(&deleter->deleted, slice_text(deletion->key));
  } else if (deleter->remote->s3) {
    report_event(REPORT_WARN, "could not delete from remote storage", "object", deletion->key,
                 "reason", result->reason, NULL);
  }
  free(deletion->key);
  if (--deleter->unfinished > 0 || deleter->remote->s3 == NULL) return;
  remote_call(deleter->remote, &deleter->call, &finish_deletions,
              DB_VALUES(db_text(buffer_slice(&deleter->deleted.bytes))), on_finished);
}

static void on_begun(struct control_call *call, const struct control_result *result) {
  struct deleter *deleter = container_of(call, struct deleter, call);
  bool may_delete = result->status == CONTROL_OK && deleter->remote->s3 &&
                    owner_check_is_confirmed(deleter->remote->owner_check);
  deleter->unfinished = may_delete ? (unsigned)PQntuples(result->rows) : 0;
  deleter->is_busy = deleter->unfinished > 0;
  db_array_begin(&deleter->deleted, DB_TEXT);
  for (unsigned i = 0; i < deleter->unfinished; i++) {
    struct deletion *deletion = &deleter->deletions[i];
    deletion->deleter = deleter;
    deletion->key = memory_copy_slice(db_get_bytes(result->rows, (int)i, 0));
    deletion->request =
        (struct s3_request){.method = S3_DELETE, .key = deletion->key, .on_done = on_deleted};
    s3_submit(deleter->remote->s3, &deletion->request);
  }
}

void deleter_wake(struct deleter *deleter) {
  struct remote_storage *remote = deleter->remote;
  if (deleter->is_busy || remote->s3 == NULL) return;
  deleter->is_busy = true;
  remote_call(remote, &deleter->call, &begin_deletions,
              DB_VALUES(db_text(slice_text(remote->address)), db_number(remote_lease_ms(remote)),
                        db_number(MAX_DELETIONS)),
              on_begun);
}

struct deleter *deleter_create(struct remote_storage *remote) {
  struct deleter *deleter = memory_allocate_zeroed(1, sizeof *deleter);
  deleter->remote = remote;
  deleter->deletions_total = metric_counter(
      "pgcursus_remote_deletions_total",
      "Attempts to delete a retired object from remote storage, by outcome: ok or failed.",
      "outcome", NULL);
  metric_add(metric_with(deleter->deletions_total, "ok", NULL), 0);
  metric_add(metric_with(deleter->deletions_total, "failed", NULL), 0);
  return deleter;
}

void deleter_free(struct deleter *deleter) {
  if (deleter) db_array_release(&deleter->deleted);
  free(deleter);
}
