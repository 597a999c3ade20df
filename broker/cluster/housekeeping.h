/* Housekeeping: periodic expiry, retention and cleanup, run by one broker at a time.
 *
 * The leader is the broker whose connection holds a PostgreSQL advisory lock. The others try to
 * take the lock once a second, so failover takes about a second. A frozen leader loses its
 * connection, and the lock, after a few idle seconds. Two leaders at once would be harmless,
 * because every step rechecks its condition in its own transaction.
 *
 * A task consists of an SQL function and a row in housekeeping_tasks.c.
 *
 * The function (granted to pgcursus_broker) performs one small step and returns (done bigint, more
 * boolean): the number of rows removed or changed, and whether more work may be pending. A function
 * that removes records may add (records bigint, bytes bigint). It runs in its own transaction, at
 * READ COMMITTED unless the row specifies SERIALIZABLE. It should finish within tens of
 * milliseconds, because producers may wait for its locks. The connection has a lock_timeout of 150
 * ms; a step that exceeds it is retried. Longer work stores its progress in a table.
 *
 * The row gives the task's name (a metric label), the statement, the setting that holds its
 * interval in milliseconds, and the settings passed as $1, $2, ...
 *
 * An idle broker (db/health.h) tries the lock every three seconds, and skips the tasks that
 * dormant_housekeeping_tasks() lists. A new task with a short interval belongs there, or sets
 * `may_be_late`.
 *
 * A task runs when the broker becomes leader, and then one interval after it last ran out of work,
 * or earlier if it `reports_due`.
 * Each step is followed by a pause of several times its duration, which bounds the load on
 * PostgreSQL. Metrics by task: pgcursus_housekeeping_{steps,rows,errors}_total, for some tasks
 * {records,bytes}_total, and the histogram pgcursus_housekeeping_step_seconds. */
#ifndef PGCURSUS_CLUSTER_HOUSEKEEPING_H
#define PGCURSUS_CLUSTER_HOUSEKEEPING_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"

struct database;
struct housekeeping;

#define HOUSEKEEPING_MAX_PARAMETERS 6

/* A member of struct config that is a parameter or an interval: int64_t, double or char *. */
struct housekeeping_setting {
  size_t offset;
  unsigned type; /* oid; 0: none */
};

struct housekeeping_task {
  const char *name;
  /* SELECT done, more FROM pgcursus.step($1, ...), or SELECT done, more, records, bytes ... */
  const char *statement;
  struct housekeeping_setting interval; /* an int64_t, milliseconds */
  struct housekeeping_setting parameters[HOUSEKEEPING_MAX_PARAMETERS]; /* $1, $2, ... */
  bool is_serializable; /* concurrent functions rely on SERIALIZABLE */
  bool may_be_late;     /* only frees space, so an idle broker runs it less often */
  bool counts_removed;  /* the statement has all four columns */
  bool reports_due;     /* a third column has the milliseconds until more work is due, or NULL */
  void (*on_committed)(const PGresult *rows); /* gets the result of each step; may be NULL */
};

/* housekeeping_tasks.c */
extern const struct housekeeping_task housekeeping_tasks[];
extern const unsigned housekeeping_task_count;

struct housekeeping_options {
  const struct database *database;
  const struct config *config;           /* see housekeeping_set_config() */
  const struct housekeeping_task *tasks; /* usually housekeeping_tasks; must stay valid */
  unsigned task_count;
};

/* Starts connecting. The connection does not affect the broker's readiness. */
struct housekeeping *housekeeping_open(const struct housekeeping_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Replaces the configuration for subsequent steps. */
void housekeeping_set_config(struct housekeeping *housekeeping, const struct config *config);

/* True while this broker is the housekeeping leader. */
bool housekeeping_is_active(const struct housekeeping *housekeeping);

/* Closes the connection, which releases the lock. A step in flight runs to completion. */
void housekeeping_close(struct housekeeping *housekeeping);

#endif
