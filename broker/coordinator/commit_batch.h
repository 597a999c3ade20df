/* Committing consumers' offsets: many connections share one transaction, as publishes do. (Looking
 * them up: coordinator/offset_lookups.h.)
 *
 * While a transaction is in flight arriving commits queue; when it returns, all that queued leaves
 * as the next one, a call of pgcursus.commit_offsets() each. A refusal is that call's answer and
 * harms no neighbour. Nothing is reported as committed before PostgreSQL has committed it. */
#ifndef PGCURSUS_COORDINATOR_COMMIT_BATCH_H
#define PGCURSUS_COORDINATOR_COMMIT_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/array.h"
#include "db/control.h"
#include "db/queue.h"

#define COMMIT_PARAMETERS 7

struct database;
struct offset_commits;

/* One request: the offsets of one topic, all or none. A zeroed struct whose first part the caller
 * fills and keeps, with what it points to, until `on_done`: called exactly once, never before
 * offset_commits_submit() has returned. The result has no rows; CONTROL_REJECTED has code and
 * detail as SQL gave them. */
struct offset_commit {
  struct db_queue_item queued; /* first; private to coordinator/commit_batch.c */
  struct slice group, topic, member;
  int64_t generation;
  int64_t registration_epoch; /* 0: any */
  int64_t deadline_us;        /* monotonic */
  void (*on_done)(struct offset_commit *item, const struct control_result *result);
  /* private to coordinator/commit_batch.c */
  struct db_array partitions, offsets;
  bool alone;           /* to be sent in a transaction of its own */
  bool maybe_committed; /* an earlier attempt ended unknown */
  union db_scalar scalars[2];
  struct db_parameter parameters[COMMIT_PARAMETERS];
};

/* Adds an entry: the next offset to read of a partition. */
void offset_commit_add(struct offset_commit *item, int32_t partition, int64_t next_offset);

/* Frees what offset_commit_add() took; offset_commits_submit() does it for items that were
 * submitted. */
void offset_commit_release(struct offset_commit *item);

struct offset_commits *offset_commits_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void offset_commits_submit(struct offset_commits *commits, struct offset_commit *item);

/* Fails what is queued, closes the session, frees. */
void offset_commits_close(struct offset_commits *commits);

#endif
