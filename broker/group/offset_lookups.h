/* Batches concurrent lookups of committed offsets into one query. Nothing is cached, so a lookup
 * sees every earlier commit on any broker. For writes, see group/commit_batch.h. */
#ifndef PGCURSUS_GROUP_OFFSET_LOOKUPS_H
#define PGCURSUS_GROUP_OFFSET_LOOKUPS_H

#include <stdint.h>

#include "base/slice.h"
#include "db/lookups.h"

/* Embedded in the caller's struct. It and its data must stay valid until `on_done`, which is called
 * exactly once and never from within offset_lookups_submit(). */
struct offset_lookup {
  struct db_queue_item queued; /* private to db/lookups.c */
  struct slice group;
  int64_t log_id;
  int32_t partition;
  uint64_t principal;       /* see db/queue.h */
  int64_t deadline_us;      /* monotonic */
  int64_t log_start_offset; /* a result, set before `on_done`; -1 if unknown */
  /* `status` is CONTROL_OK, CONTROL_UNAVAILABLE, CONTROL_TIMED_OUT or CONTROL_FAILED. `next_offset`
   * is -1 if the group is not registered or has no committed offset. `reason` is human-readable. */
  void (*on_done)(struct offset_lookup *request, enum control_status status, int64_t next_offset,
                  const char *reason);
};

/* Close it with db_lookups_close(). */
struct db_lookups *offset_lookups_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void offset_lookups_submit(struct db_lookups *lookups, struct offset_lookup *lookup);

#endif
