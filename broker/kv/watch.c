/* Owns the reads in progress. Only those who ask in one turn of the loop share one: it is sent
 * after that, so it sees everything that any of them was woken for. */
#include "kv/watch.h"

#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"

/* A read ends with the change that makes it longer. */
#define ENOUGH_BYTES 65536
#define PATIENCE_US 10000000

struct bucket_read {
  struct control_call call; /* first */
  struct bucket_watch *news;
  unsigned turn;               /* of the loop, in which it was asked */
  struct bucket_query *askers; /* one at least: its question is the read's */
  struct bucket_read *prev, *next;
};

struct bucket_watch {
  struct ev_loop *loop;
  struct control *control;
  struct bucket_read *reads;
};

static CONTROL_STATEMENT(changes_of_bucket,
                         .sql =
                             "SELECT revision, created_at, operation, key, value"
                             "  FROM pgcursus.changes_of_bucket($1, $2, $3, $4)",
                         .types = {DB_INT8, DB_INT8, DB_BYTEA, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

void bucket_rows_release(struct bucket_rows *rows) {
  if (rows == NULL || --rows->users > 0) return;
  PQclear(rows->rows);
  free(rows);
}

static struct bucket_rows *bucket_rows_take(PGresult *result) {
  struct bucket_rows *rows = memory_allocate_zeroed(1, sizeof *rows);
  rows->rows = result;
  rows->users = 1;
  for (int i = 0; i < PQntuples(result); i++) {
    rows->bytes += (size_t)PQgetlength(result, i, WATCH_KEY);
    rows->bytes += (size_t)PQgetlength(result, i, WATCH_VALUE);
  }
  return rows;
}

static void bucket_news_on_done(struct control_call *call, const struct control_result *result) {
  struct bucket_read *read = (struct bucket_read *)call;
  struct bucket_query *asker, *next;
  struct bucket_rows *rows = result->status == CONTROL_OK ? bucket_rows_take(result->rows) : NULL;
  DL_DELETE(read->news->reads, read);
  LL_FOREACH_SAFE(read->askers, asker, next) {
    if (rows) rows->users++;
    asker->on_done(asker, result->status, rows);
  }
  bucket_rows_release(rows);
  free(read);
}

static bool bucket_question_equals(const struct bucket_query *a, const struct bucket_query *b) {
  return a->bucket_id == b->bucket_id && a->after == b->after && slice_equals(a->key, b->key);
}

void bucket_watch_query(struct bucket_watch *news, struct bucket_query *question) {
  struct bucket_read *read;
  unsigned turn = ev_iteration(news->loop);
  DL_FOREACH(news->reads, read) {
    if (read->turn == turn && bucket_question_equals(read->askers, question)) break;
  }
  if (read) {
    question->next = read->askers->next;
    read->askers->next = question;
    return;
  }
  read = memory_allocate_zeroed(1, sizeof *read);
  read->news = news;
  read->turn = turn;
  read->askers = question;
  question->next = NULL;
  DL_APPEND(news->reads, read);
  read->call = (struct control_call){.statement = &changes_of_bucket,
                                     .deadline_us = clock_monotonic_us() + PATIENCE_US,
                                     .on_done = bucket_news_on_done,
                                     .keeps_rows = true};
  control_submit(news->control, &read->call,
                 DB_VALUES(db_number(question->bucket_id), db_number(question->after),
                           db_text(question->key), db_number(ENOUGH_BYTES)));
}

struct bucket_watch *bucket_watch_open(struct ev_loop *loop, struct control *control) {
  struct bucket_watch *news = memory_allocate_zeroed(1, sizeof *news);
  news->loop = loop;
  news->control = control;
  return news;
}

void bucket_watch_close(struct bucket_watch *news) {
  free(news);
}
