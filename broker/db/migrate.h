/* The schema migrator. */
#ifndef PGCURSUS_DB_MIGRATE_H
#define PGCURSUS_DB_MIGRATE_H

#include <stdbool.h>
#include <stdint.h>

struct migrate_options {
  const char *conninfo;
  bool is_broker;            /* false: the command `migrate` */
  bool applies;              /* false: only check the schema */
  bool compares_definitions; /* also find changed functions and views, not only missing ones */
  /* Upgrade although older brokers are running. Without `applies`, wait for such an upgrade. */
  bool replaces_brokers;
  int64_t wait_ms;                             /* for other migrators and for locks */
  int64_t min_insync_replicas, storage_copies; /* an upgrade checks the topics against them */
};

/* Brings both schemas up to date with the embedded SQL files and logs what it applied. A current
 * schema is not written to. See docs/internals/migrations.md.
 *
 * Several brokers may call this at once, also while others are running: one applies the changes and
 * the rest wait. Blocks on the network, so call it before the event loop starts.
 *
 * Returns NULL, or an error message that the caller must free(). */
char *migrate_run(const struct migrate_options *options) __attribute__((warn_unused_result));

#endif
