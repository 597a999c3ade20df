/* Changing keys of key-value buckets: many connections share one transaction, as publishes do.
 *
 * While a transaction is in flight arriving changes queue; when it returns, all that queued leaves
 * as the next one, a call of pgcursus.change_bucket() for each bucket. Nothing is reported as done
 * before PostgreSQL has committed it. */
#ifndef PGCURSUS_KV_WRITE_H
#define PGCURSUS_KV_WRITE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"
#include "db/queue.h"

struct announce;
struct bucket_changes;
struct database;

/* As change_bucket() has them. */
enum bucket_operation { BUCKET_PUT, BUCKET_DELETE, BUCKET_PURGE };

/* The caller fills a zeroed struct and keeps it, with what it points to, until `on_done`: called
 * exactly once, never before bucket_changes_submit() has returned. */
struct bucket_change {
  struct db_queue_item queued; /* first; private to kv/write.c */
  struct slice bucket;         /* its name: text that PostgreSQL takes */
  struct slice key, value;     /* a delete and a purge have an empty one */
  enum bucket_operation operation;
  int64_t deadline_us; /* monotonic */
  /* The result has no rows. CONTROL_REJECTED has one of the words of db/error_code.h. */
  void (*on_done)(struct bucket_change *change, const struct control_result *result);
  int64_t revision, created_us; /* in on_done, when it is CONTROL_OK; Unix microseconds */
  /* private to kv/write.c */
  unsigned place;
  bool was_busy;
};

struct bucket_changes *bucket_changes_open(const struct database *database,
                                           struct announce *announce)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_changes_submit(struct bucket_changes *changes, struct bucket_change *change);

/* What change_bucket() says, by its columns. */
enum bucket_change_column {
  CHANGE_STATUS,
  CHANGE_BUCKET_ID,
  CHANGE_FIRST_REVISION,
  CHANGE_CREATED_AT,
  CHANGE_MAX_VALUE_BYTES,
};
enum bucket_change_status { CHANGE_DONE, CHANGE_NO_BUCKET, CHANGE_BUSY };

/* Fails what is queued, closes the session, frees. */
void bucket_changes_close(struct bucket_changes *changes);

#endif
