/* What keys of key-value buckets have: one query for all that ask at the same time. Caches nothing,
 * so a change that was committed, on whatever node, is seen by the next look. (Changing them:
 * kv/write.h.) */
#ifndef PGCURSUS_KV_READ_H
#define PGCURSUS_KV_READ_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"
#include "db/queue.h"

struct bucket_lookups;
struct database;

/* Longer values would hold up others that share a query with them: they are asked for alone. */
#define BUCKET_SHARED_VALUE 65536u

/* Valid during the callback. */
struct bucket_entry {
  bool has_bucket;
  int64_t revision; /* 0: the key has no value */
  int64_t created_us;
  size_t length;      /* of the value */
  struct slice value; /* without data when it is longer than BUCKET_SHARED_VALUE */
};

/* Embedded in the caller's struct, which keeps it and what it points to until `on_done`: called
 * exactly once, never before bucket_lookups_submit() has returned. */
struct bucket_lookup {
  struct db_queue_item queued; /* first; private to kv/read.c */
  struct slice bucket, key;
  int64_t deadline_us; /* monotonic */
  /* The result has no rows; without CONTROL_OK there is no entry. */
  void (*on_done)(struct bucket_lookup *lookup, const struct control_result *result,
                  const struct bucket_entry *entry);
};

struct bucket_lookups *bucket_lookups_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_lookups_submit(struct bucket_lookups *lookups, struct bucket_lookup *lookup);

/* Fails what is queued, closes the session, frees. */
void bucket_lookups_close(struct bucket_lookups *lookups);

#endif
