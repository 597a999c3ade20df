/* Batches concurrent read-only lookups into one query on a dedicated connection. The statement
 * takes one array per key column and returns one row per lookup, in order. Nothing is cached, so a
 * lookup sees every earlier commit on any broker. Lookups are retried after a lost connection. */
#ifndef PGCURSUS_DB_LOOKUPS_H
#define PGCURSUS_DB_LOOKUPS_H

#include "db/array.h"
#include "db/control.h"
#include "db/queue.h"

#define DB_LOOKUPS_MAX_BATCH 512u
#define DB_LOOKUPS_MAX_KEYS 3u

struct db_lookups;

struct db_lookup_kind {
  struct db_statement statement;
  Oid key_types[DB_LOOKUPS_MAX_KEYS]; /* element types of the arrays */
  unsigned key_count;
  unsigned max_batch;  /* lookups per query, at most DB_LOOKUPS_MAX_BATCH */
  const char *warning; /* logged when the query fails */
  /* Appends one element to each array of `keys`. */
  void (*add_keys)(const struct db_queue_item *item, struct db_array *keys);
  /* Called exactly once per lookup, never from within db_lookups_submit(). With CONTROL_OK, the
   * lookup's result is `row` of `rows`. Otherwise `rows` is NULL and `result->code` is the reason.
   */
  void (*finish)(struct db_queue_item *item, const struct control_result *result,
                 const PGresult *rows, int row);
};

/* `kind` must outlive the batcher. */
struct db_lookups *db_lookups_open(const struct database *database,
                                   const struct db_lookup_kind *kind)
    __attribute__((returns_nonnull, warn_unused_result));

/* `deadline_us` is on the monotonic clock. */
void db_lookups_submit(struct db_lookups *lookups, struct db_queue_item *item, uint64_t principal,
                       int64_t deadline_us);

/* Fails queued lookups, closes the connection and frees the batcher. */
void db_lookups_close(struct db_lookups *lookups);

#endif
