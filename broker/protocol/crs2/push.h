/* The pushes that STREAM begins: each sends the records of one partition over a connection until it
 * is closed (crs2-wire 13.4).
 *
 * At most one frame of a push waits to be written, so a reader that is slow, or has stopped, holds
 * that much memory and nothing else; the log is read again when the frame has left. */
#ifndef PGCURSUS_PROTOCOL_CRS2_PUSH_H
#define PGCURSUS_PROTOCOL_CRS2_PUSH_H

#include <stdint.h>

#include "base/slice.h"

struct crs2;

/* Some node has begun a push; the text is what follows the word of the announcement. One of the
 * same topic, partition and group that was begun before is closed as removed. Notifications come in
 * one order everywhere, this node's own among them, so of two begun at once every node keeps the
 * same. */
#define PUSH_ANNOUNCEMENT "stream "
void push_hear(void *front_end, const char *text);

/* The group has committed `next_offset`: its push, if it is not that far, goes on from there. */
void push_note_commit(struct crs2 *crs2, struct slice group, int64_t log_id, int32_t partition,
                      int64_t next_offset);

#endif
