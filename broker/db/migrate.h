/* The schema migrator. */
#ifndef PGCURSUS_DB_MIGRATE_H
#define PGCURSUS_DB_MIGRATE_H

#include <stdbool.h>
#include <stdint.h>

/* Brings both schemas up to date with the embedded SQL files and logs what it applied.
 * With `apply` false, only checks that it is up to date. A current schema is not written to.
 *
 * Several brokers may call this at once, also while others are running: one applies the changes and
 * the rest wait. An upgrade that is blocked by locks is retried for at most `wait_ms`. Blocks on
 * the network, so call it before the event loop starts.
 *
 * Returns NULL, or an error message that the caller must free(). */
char *migrate_run(const char *conninfo, bool apply, int64_t wait_ms)
    __attribute__((warn_unused_result));

#endif
