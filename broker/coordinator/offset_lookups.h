/* Looking up where consumer groups stand: one query for all that ask at the same time. Caches
 * nothing, so an offset that was committed, on whatever node, is seen by the next look. (Writing
 * them: coordinator/commit_batch.h.) */
#ifndef PGCURSUS_COORDINATOR_OFFSET_LOOKUPS_H
#define PGCURSUS_COORDINATOR_OFFSET_LOOKUPS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"
#include "db/queue.h"

struct database;
struct offset_lookups;

/* Embedded in the caller's struct, which keeps it and what it points to until `on_done`: called
 * exactly once, never before offset_lookups_submit() has returned. */
struct offset_lookup {
  struct db_queue_item queued; /* first; private to coordinator/offset_lookups.c */
  struct slice group;
  int64_t log_id;
  int32_t partition;
  int64_t deadline_us; /* monotonic */
  /* CONTROL_OK, UNAVAILABLE, TIMED_OUT or FAILED. `next_offset` is -1 when the group is not
   * registered or has committed nothing. `reason` is for a person. */
  void (*on_done)(struct offset_lookup *request, enum control_status status, int64_t next_offset,
                  const char *reason);
};

struct offset_lookups *offset_lookups_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void offset_lookups_submit(struct offset_lookups *lookups, struct offset_lookup *request);

/* Fails what is queued, closes the session, frees. */
void offset_lookups_close(struct offset_lookups *lookups);

#endif
