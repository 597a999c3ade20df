/* Batches concurrent key lookups into one query. Nothing is cached, so a lookup sees every earlier
 * commit on any broker. For writes, see kv/write.h. */
#ifndef PGCURSUS_KV_READ_H
#define PGCURSUS_KV_READ_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/lookups.h"

/* Longer values are fetched separately, so that they do not delay the rest of the batch. */
#define BUCKET_SHARED_VALUE 65536u

/* Valid during the callback. */
struct bucket_entry {
  bool has_bucket;
  int64_t revision; /* 0: the key has no value */
  int64_t created_us;
  size_t length;      /* of the value */
  struct slice value; /* without data when it is longer than BUCKET_SHARED_VALUE */
};

/* Embedded in the caller's struct. It and its data must stay valid until `on_done`, which is called
 * exactly once and never from within bucket_lookups_submit(). */
struct bucket_lookup {
  struct db_queue_item queued; /* private to db/lookups.c */
  struct slice bucket, key;
  uint64_t principal;  /* see db/queue.h */
  int64_t deadline_us; /* monotonic */
  /* The result has no rows. `entry` is valid only with CONTROL_OK. */
  void (*on_done)(struct bucket_lookup *lookup, const struct control_result *result,
                  const struct bucket_entry *entry);
};

/* Close it with db_lookups_close(). */
struct db_lookups *bucket_lookups_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void bucket_lookups_submit(struct db_lookups *lookups, struct bucket_lookup *lookup);

#endif
