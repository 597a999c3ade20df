/* Batches offset commits from many connections into one transaction. For reads, see
 * group/offset_lookups.h.
 *
 * Commits queue while a transaction is in flight, and are then sent together as the next one, with
 * one call of commit_offsets() each. A rejected commit does not affect the others. Success is
 * reported only after PostgreSQL has committed. */
#ifndef PGCURSUS_GROUP_COMMIT_BATCH_H
#define PGCURSUS_GROUP_COMMIT_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/array.h"
#include "db/control.h"
#include "db/queue.h"

#define COMMIT_PARAMETERS 8

struct database;
struct offset_commits;

/* An atomic commit of offsets for one topic. The caller zeroes it, fills the public members, and
 * keeps it and its data valid until `on_done`, which is called exactly once and never from within
 * offset_commits_submit(). The result has no rows; a rejection carries the code and detail from
 * SQL. */
struct offset_commit {
  struct db_queue_item queued; /* private to group/commit_batch.c */
  struct slice group, topic, member;
  int64_t generation;
  int64_t registration_epoch; /* 0: any */
  bool has_log_epoch;
  int64_t log_epoch;   /* in which the member has read the records */
  uint64_t principal;  /* see db/queue.h */
  int64_t deadline_us; /* monotonic */
  void (*on_done)(struct offset_commit *item, const struct control_result *result);
  /* private to group/commit_batch.c */
  struct db_array partitions, offsets;
  bool alone;           /* needs a transaction of its own */
  bool maybe_committed; /* an earlier attempt had an unknown outcome */
  union db_scalar scalars[3];
  struct db_parameter parameters[COMMIT_PARAMETERS];
};

/* Adds a partition and the next offset to consume from it. */
void offset_commit_add(struct offset_commit *item, int32_t partition, int64_t next_offset);

struct offset_commits *offset_commits_open(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

void offset_commits_submit(struct offset_commits *commits, struct offset_commit *item);

/* Fails queued commits, closes the connection and frees the batcher. */
void offset_commits_close(struct offset_commits *commits);

/* The SQL type commit_status. */
enum commit_status { COMMIT_DONE, COMMIT_REJECTED, COMMIT_BUSY };
enum commit_status commit_status_of_label(struct slice label);

#endif
