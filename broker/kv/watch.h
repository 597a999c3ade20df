/* Change feed of key-value buckets. Concurrent watchers at the same revision share one query.
 * Nothing is cached. */
#ifndef PGCURSUS_KV_WATCH_H
#define PGCURSUS_KV_WATCH_H

#include <libpq-fe.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"

struct bucket_watch;
struct ev_loop;

/* The bucket's changes in revision order. A final row without an operation means that there are no
 * further changes up to its revision. */
enum bucket_watch_column {
  WATCH_REVISION,
  WATCH_CREATED_AT,
  WATCH_OPERATION,
  WATCH_KEY,
  WATCH_VALUE
};

/* Immutable and shared by the watchers, each of which calls bucket_rows_release(). */
struct bucket_rows {
  PGresult *rows;
  size_t bytes; /* of keys and values, approximate */
  unsigned users;
};
void bucket_rows_release(struct bucket_rows *rows);

/* Embedded in the caller's struct. It and its data must stay valid until `on_done`, which is called
 * exactly once and never from within bucket_watch_query(). */
struct bucket_query {
  int64_t bucket_id, after; /* `after` is a revision */
  struct slice key;         /* without data: all keys; never empty */
  /* The caller releases `rows`, which is NULL on failure. A rejection means that the bucket was
   * deleted; other failures may be transient. */
  void (*on_done)(struct bucket_query *query, enum control_status status, struct bucket_rows *rows);
  struct bucket_query *next; /* private to kv/watch.c */
};

struct bucket_watch *bucket_watch_open(struct ev_loop *loop, struct control *control)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_watch_query(struct bucket_watch *watch, struct bucket_query *query);

/* `control` must be closed first. */
void bucket_watch_close(struct bucket_watch *watch);

#endif
