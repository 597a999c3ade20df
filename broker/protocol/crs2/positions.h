/* Consumer positions: the next offset to deliver on a connection, per consumer and partition.
 *
 * Clients poll ahead of their commits, so without positions every poll would restart at the
 * committed offset. Positions are not commits, and are lost when the connection closes. */
#ifndef PGCURSUS_PROTOCOL_CRS2_POSITIONS_H
#define PGCURSUS_PROTOCOL_CRS2_POSITIONS_H

#include <stdint.h>

#include "base/slice.h"

struct position;

/* Values of a position that are not offsets. */
#define POSITION_UNKNOWN (-1)
#define POSITION_AWAITS_RESET (-2) /* the client has been told that it is out of range */

/* A zeroed struct is empty. */
struct positions {
  struct position *entries; /* oldest first */
};

/* `generation` is -1 if the client sends none. */
struct position_key {
  struct slice group, member;
  struct slice pattern; /* empty for a request that names one topic */
  int64_t log_id;       /* a topic that is truncated or created again has a new one */
  int64_t generation;
  int32_t partition;
};

/* Returns the next offset to deliver and sets its leader epoch, or returns POSITION_UNKNOWN. */
int64_t positions_find(const struct positions *positions, const struct position_key *key,
                       int32_t *leader_epoch);

/* Stores a position. A full table evicts the least recently updated
 * entry, whose consumer then restarts at its committed offset. */
void positions_put(struct positions *positions, const struct position_key *key, int64_t next_offset,
                   int32_t leader_epoch);

void positions_release(struct positions *positions);

#endif
