/* Advances high watermarks as the synchronous standbys catch up
 * (docs/operations/high-availability.md).
 *
 * Consumers cannot read records that were committed without waiting for the standbys (acks=0 or 1)
 * until a later commit has waited for them. This module makes that commit, records the new high
 * watermarks and wakes the consumers. Its connection is opened on first use, so a broker without
 * synchronous standbys does not have one. */
#ifndef PGCURSUS_LOG_WATERMARKS_H
#define PGCURSUS_LOG_WATERMARKS_H

#include <stdint.h>

struct notifier;
struct database;
struct watermarks;

struct watermarks *watermarks_open(const struct database *database, struct notifier *notifier)
    __attribute__((returns_nonnull, warn_unused_result));

/* Reports that the partition has committed records above its high watermark. An attempt that fails
 * is not repeated: housekeeping reports the partition again (find_unreplicated()). */
void watermarks_advance(struct watermarks *watermarks, int64_t log_id, int32_t partition);

void watermarks_close(struct watermarks *watermarks);

#endif
