/* Housekeeping: periodic expiry, retention and cleanup, run by one broker at a time.
 *
 * The leader is the broker whose connection holds a PostgreSQL advisory lock. The others try to
 * take the lock once a second, so failover takes about a second. A frozen leader loses its
 * connection, and the lock, after a few idle seconds. Two leaders at once would be harmless,
 * because every step rechecks its condition in its own transaction.
 *
 * The SQL function housekeeping_tasks() lists the tasks, and explains how to add one. They take
 * their intervals and arguments from the table housekeeping_settings, where the leader stores its
 * own, so that pgcursus.maintain() applies them while no broker is live.
 *
 * plan_housekeeping() decides which task runs next, and when. An idle broker (db/health.h) tries
 * the lock every three seconds.
 *
 * Metrics by task: pgcursus_housekeeping_{steps,rows,errors}_total, for some tasks
 * {records,bytes}_total, and the histogram pgcursus_housekeeping_step_seconds. */
#ifndef PGCURSUS_CLUSTER_HOUSEKEEPING_H
#define PGCURSUS_CLUSTER_HOUSEKEEPING_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "config/config.h"

struct database;
struct housekeeping;

struct housekeeping_options {
  const struct database *database;
  const struct config *config;                /* see housekeeping_set_config() */
  void (*on_committed)(const PGresult *rows); /* gets each result of run_housekeeping_task() */
};

/* Starts connecting. The connection does not affect the broker's readiness. */
struct housekeeping *housekeeping_open(const struct housekeeping_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Replaces the configuration. The leader stores it, and runs every task. */
void housekeeping_set_config(struct housekeeping *housekeeping, const struct config *config);

/* Makes the leader check at once which tasks are still dormant. */
void housekeeping_wake(struct housekeeping *housekeeping);

/* True while this broker is the housekeeping leader. */
bool housekeeping_is_active(const struct housekeeping *housekeeping);

/* Closes the connection, which releases the lock. A step in flight runs to completion. */
void housekeeping_close(struct housekeeping *housekeeping);

#endif
