/* A push, started by STREAM, sends the records of one partition until the connection closes
 * (docs/reference/crs2-wire.md#134-stream).
 *
 * At most one frame per push is queued, and the log is read again only after it has been sent. This
 * bounds the memory that a slow or stalled consumer holds. */
#ifndef PGCURSUS_PROTOCOL_CRS2_PUSH_H
#define PGCURSUS_PROTOCOL_CRS2_PUSH_H

#include <stdint.h>

#include "base/slice.h"

struct crs2;

/* Handles the notification that a broker has started a push. `text` is the payload after the
 * prefix. An older push for the same topic, partition and group is closed as "removed" once
 * PostgreSQL has confirmed the newer one (group/push_claim.h). */
#define PUSH_NOTIFICATION_PREFIX "stream "
void push_on_notification(void *front_end, const char *text);

/* Handles the notification that a group has changed. Its pushes that end with their generation are
 * closed as "removed" if it has rebalanced. An empty name stands for all groups. */
void push_on_group_changed(void *front_end, const char *group);

/* Advances the group's push to the committed offset `next_offset`, if it is behind. */
void push_note_commit(struct crs2 *crs2, struct slice group, struct slice topic, int32_t partition,
                      int64_t next_offset);

#endif
