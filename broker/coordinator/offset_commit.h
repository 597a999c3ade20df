/* Commits a group's offsets for protocols in which the last commit counts, also a lower one. While
 * the group is just being changed the request waits, and asks again. */
#ifndef PGCURSUS_COORDINATOR_OFFSET_COMMIT_H
#define PGCURSUS_COORDINATOR_OFFSET_COMMIT_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/classic_group.h"
#include "db/array.h"

/* The caller fills a zeroed struct in the request's arena; until the answer the request's `state`
 * is this struct. Of its first part it sets the group and, when the offsets do not become the
 * group's at once, `ask`: that then calls parked_end() and answers by itself. */
struct group_commit {
  struct parked;       /* first */
  struct slice member; /* empty: somebody who is none. The group must then have no members */
  int64_t generation;  /* below 0: is not compared */
  bool is_forced;      /* nobody asks who commits */
  void (*on_done)(struct request *request, enum peer_status status);
  /* Arrays of one length, for PostgreSQL, once the request is asked. */
  struct slice log_ids, partitions, offsets, epochs, metadata;
  /* private to offset_commit.c */
  struct db_array columns[5];
  int64_t until_us; /* it waits for changes of the group no longer */
};

/* The next offset to read of a partition, each once, and what the client keeps beside it: below 0
 * and without data for nothing. */
void group_commit_add(struct group_commit *commit, int64_t log_id, int32_t partition,
                      int64_t next_offset, int32_t leader_epoch, struct slice metadata);

void group_commit_begin(struct request *request, struct group_commit *commit);

#endif
