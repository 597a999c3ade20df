/* Batches key-value writes from many connections into one transaction.
 *
 * Changes queue while a transaction is in flight, and are then sent together as the next one, with
 * one call of change_bucket() per bucket. Success is reported only after PostgreSQL has
 * committed. */
#ifndef PGCURSUS_KV_WRITE_H
#define PGCURSUS_KV_WRITE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"
#include "db/queue.h"

struct notifier;
struct bucket_changes;
struct database;

/* The values match kv_operation(). */
enum bucket_operation { BUCKET_PUT, BUCKET_DELETE, BUCKET_PURGE };

/* The caller zeroes and fills it, and keeps it and its data valid until `on_done`, which is called
 * exactly once and never from within bucket_changes_submit(). */
struct bucket_change {
  struct db_queue_item queued; /* private to kv/write.c */
  struct slice bucket;         /* name; valid PostgreSQL text */
  struct slice key, value;     /* the value is empty for delete and purge */
  enum bucket_operation operation;
  uint64_t principal;  /* see db/queue.h */
  int64_t deadline_us; /* monotonic */
  /* The result has no rows. A rejection carries a code from db/error_code.h. */
  void (*on_done)(struct bucket_change *change, const struct control_result *result);
  int64_t revision, created_us; /* set on success; Unix microseconds */
  /* private to kv/write.c */
  unsigned arrival;
  bool was_busy;
};

struct bucket_changes *bucket_changes_open(const struct database *database,
                                           struct notifier *notifier)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_changes_submit(struct bucket_changes *changes, struct bucket_change *change);

/* Result columns of change_bucket(). */
enum bucket_change_column {
  CHANGE_STATUS,
  CHANGE_BUCKET_ID,
  CHANGE_FIRST_REVISION,
  CHANGE_CREATED_AT,
  CHANGE_MAX_VALUE_BYTES,
};

/* The SQL type kv_change_status. */
enum bucket_change_status { CHANGE_DONE, CHANGE_NO_BUCKET, CHANGE_BUSY };
enum bucket_change_status bucket_change_status_of_label(struct slice label);

/* Returns false, after calling `on_done` with the rejection, if change_bucket() has skipped the
 * change because the bucket is missing or the value is too large. */
bool bucket_change_check(struct bucket_change *change, enum bucket_change_status status,
                         size_t max_value_bytes) __attribute__((warn_unused_result));

/* Fails queued changes, closes the connection and frees the batcher. */
void bucket_changes_close(struct bucket_changes *changes);

#endif
