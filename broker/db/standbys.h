/* Runs read-only queries on hot standbys (docs/operations/high-availability.md#read-replicas).
 *
 * Each host of a connection string gets a fixed number of sessions, which are established while the
 * host is in recovery. They have threads of their own and are not part of db/pool.h, so a standby
 * that hangs takes nothing from the work on the primary. A query goes to the standby that has a
 * free session and was used longest ago. It is tried once: after a failure the caller turns to the
 * primary, and the standby rests. */
#ifndef PGCURSUS_DB_STANDBYS_H
#define PGCURSUS_DB_STANDBYS_H

#include <stdbool.h>
#include <stdint.h>

#include "db/connection.h"

struct database;
struct standbys;

/* The outcome of a query. All but the first mean that the primary has to serve it. */
enum standby_result {
  STANDBY_SERVED,
  /* found by the query's `check` */
  STANDBY_CHANGED,     /* the data changed on the primary; not the standby's fault */
  STANDBY_BEHIND,      /* the standby has not replayed the data yet */
  STANDBY_OTHER_EPOCH, /* it has missed a failover, or follows another primary */
  STANDBY_PROMOTED,
  /* the query failed */
  STANDBY_CONFLICT,    /* with recovery */
  STANDBY_NO_RESPONSE, /* it timed out, or the connection was lost */
  STANDBY_ERROR,
  /* the query was not sent */
  STANDBY_BUSY,        /* no session became free within the timeout */
  STANDBY_UNAVAILABLE, /* every standby is disconnected or resting */
  STANDBY_RESULT_COUNT,
};

/* The names of the results in metrics and in the console. */
extern const char *const standby_result_names[STANDBY_RESULT_COUNT];

/* Embedded in the caller's struct, which must stay valid until `on_done`. */
struct standby_query {
  struct db_batch batch; /* the caller sets on_result and results_on_worker */
  struct db_call call;
  /* Judges the rows of a query that succeeded. May set `*lag_records`. */
  enum standby_result (*check)(struct standby_query *query, int64_t *lag_records);
  /* Called exactly once, and never from within standbys_submit(). */
  void (*on_done)(struct standby_query *query, enum standby_result result);
  /* private to db/standbys.c */
  struct standby *standby;
  int64_t since_us; /* when it was submitted, later when it was sent */
  struct standby_query *prev, *next;
};

struct standbys_options {
  const struct database *database; /* the primary's */
  const char *conninfo;            /* lists the standbys, and may list the primary too; copied */
  unsigned connections;            /* for each standby */
  int64_t timeout_ms;              /* for a query, and for its wait for a session */
  const struct db_statement *statements;
  unsigned statement_count;
};

/* Returns NULL if a thread cannot be started. */
struct standbys *standbys_open(const struct standbys_options *options)
    __attribute__((warn_unused_result));

/* The maximum number of sessions, on all hosts together. */
unsigned standbys_session_count(const struct standbys *standbys);

/* Connects to the standbys now, and from now on retries periodically. Call it whenever the broker
 * has found the primary. */
void standbys_connect(struct standbys *standbys);

/* True if a standby is connected and not resting. */
bool standbys_are_usable(const struct standbys *standbys);

void standbys_submit(struct standbys *standbys, struct standby_query *query);

/* Counts a query that was not submitted because standbys_are_usable() was false. */
void standbys_count_unavailable(struct standbys *standbys);

/* Valid until control returns to the event loop. */
struct standby_status {
  const char *address; /* HOST:PORT, as in the connection string */
  const char *state;   /* "ready", "resting", "unavailable" or "primary" */
  const char *reason;  /* for resting, a result's name; for unavailable, the error; else "" */
  unsigned connections;
  int64_t lag_records; /* as last reported by a query's `check` */
  int64_t served, failed;
};

/* Describes a host. Returns false if `number` is beyond the last one. */
bool standbys_describe(const struct standbys *standbys, unsigned number,
                       struct standby_status *status);

/* The number of queries with this result, on all standbys. */
int64_t standbys_total(const struct standbys *standbys, enum standby_result result);

/* Closes the sessions and ends all queries. Afterwards no standby is usable. Accepts NULL. */
void standbys_stop(struct standbys *standbys);

/* Call after standbys_stop(). Accepts NULL. */
void standbys_free(struct standbys *standbys);

#endif
