/* What has changed in key-value buckets, for those who watch them: read once for all who are
 * equally far and want to know it at the same time. Keeps nothing: who comes late asks PostgreSQL.
 */
#ifndef PGCURSUS_KV_WATCH_H
#define PGCURSUS_KV_WATCH_H

#include <libpq-fe.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"

struct bucket_news;
struct ev_loop;

/* Of changes_of_bucket(): changes in the order of their revisions. A row without an operation comes
 * last when nothing else has changed up to its revision. */
enum bucket_news_column { NEWS_REVISION, NEWS_CREATED_AT, NEWS_OPERATION, NEWS_KEY, NEWS_VALUE };

/* Shared by all who asked; nobody changes it. Given back with bucket_rows_release(). */
struct bucket_rows {
  PGresult *rows;
  size_t bytes; /* of keys and values, about */
  unsigned users;
};
void bucket_rows_release(struct bucket_rows *rows);

/* Embedded in the caller's struct, which keeps it and what it points to until `on_done`: called
 * exactly once, never before bucket_news_ask() has returned. */
struct bucket_question {
  int64_t bucket_id, after; /* a revision */
  struct slice key;         /* without data: any; else it is not empty */
  /* The rows are the caller's to release. CONTROL_REJECTED: the bucket is gone; any other failure
   * may pass. Then there are none (NULL). */
  void (*on_done)(struct bucket_question *question, enum control_status status,
                  struct bucket_rows *rows);
  struct bucket_question *next; /* private to kv/watch.c */
};

struct bucket_news *bucket_news_open(struct ev_loop *loop, struct control *control)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_news_ask(struct bucket_news *news, struct bucket_question *question);

/* After `control` has been closed. */
void bucket_news_close(struct bucket_news *news);

#endif
