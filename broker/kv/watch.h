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

struct bucket_event {
  int64_t revision, created_us; /* Unix time */
  int32_t operation;            /* enum bucket_operation */
  struct slice key, value;
};

/* Immutable and shared by the watchers, each of which calls bucket_rows_release(). */
struct bucket_rows {
  int64_t last_revision; /* the next read continues after it; -1: empty result, retry later */
  size_t bytes;          /* of keys and values */
  PGresult *result;      /* private to kv/watch.c */
  unsigned users;        /* private to kv/watch.c */
  size_t count;
  struct bucket_event events[]; /* in revision order */
};
void bucket_rows_release(struct bucket_rows *rows);

/* Embedded in the caller's struct. It and its data must stay valid until `on_done`, which is called
 * exactly once and never from within bucket_watch_query(). */
struct bucket_query {
  int64_t bucket_id, after; /* `after` is a revision */
  struct slice key;         /* without data: all keys; never empty */
  uint64_t principal;       /* see db/queue.h */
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
