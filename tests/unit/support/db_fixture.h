/* Mock PostgreSQL connections and their event loop. These db_connection_*() functions replace
 * db/connection.c in every unit test, because the linker finds them first. A test inspects the
 * calls sent and supplies their results. */
#ifndef PGCURSUS_TESTS_DB_FIXTURE_H
#define PGCURSUS_TESTS_DB_FIXTURE_H

#include <ev.h>
#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/slice.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"

enum { DB_FIXTURE_CONNECTIONS = 16, DB_FIXTURE_DEPTH = 16 };

/* A batch in flight. The sender owns the calls. */
struct sent {
  struct db_batch *batch;
  const struct db_call *calls;
  unsigned count;
};

struct db_connection {
  struct db_connection_options options;
  enum db_connection_state state;
  struct sent sent[DB_FIXTURE_DEPTH]; /* in flight, oldest first */
  unsigned in_flight;
  unsigned batches; /* sent so far */
};

/* Open connections, in the order they were opened. Closing one moves the last into its slot. */
extern struct db_connection *db_fixture[DB_FIXTURE_CONNECTIONS];
extern unsigned db_fixture_count;
extern unsigned db_fixture_probes; /* calls of db_connection_probe() */

/* Valid from db_fixture_begin() to db_fixture_end(). `first_connection` is the first one opened. */
extern struct ev_loop *loop;
extern struct db_health health;
extern struct database database; /* uses `loop` and `health` */
extern struct db_connection *first_connection;

/* Test setup: call db_fixture_begin(), open the code under test, then db_fixture_connect() to make
 * all connections ready. */
void db_fixture_begin(void);
void db_fixture_connect(void);
/* Teardown. Fails the test if a connection is still open. */
void db_fixture_end(void);

/* Runs one loop iteration without blocking. */
void run_iteration(void);
/* Calls `submit` from an ev_prepare watcher, at the end of an iteration. Fails the test if the loop
 * then sleeps instead of doing the submitted work. */
void submit_before_sleep(void (*submit)(void));
/* Runs the loop until the condition holds. Fails the test after 20 s. */
#define run_until(condition)                                \
  for (int64_t limit_us_ = clock_monotonic_us() + 20000000; \
       !(condition) && run_once_before(limit_us_);)
bool run_once_before(int64_t limit_us);

void db_fixture_make_ready(struct db_connection *connection);
/* Simulates a failed connection attempt. */
void db_fixture_make_down(struct db_connection *connection);
/* Drops the connection. Batches in flight get an unknown outcome, and it starts reconnecting. */
void db_fixture_lose(struct db_connection *connection);

/* Commits the oldest batch with one result per call (NULL for none). Frees the results. */
void db_fixture_commit(struct db_connection *connection, PGresult **results, unsigned count);
/* Rolls back the oldest batch with an error at index `call`. */
void db_fixture_fail(struct db_connection *connection, unsigned call, const char *sqlstate,
                     const char *message, const char *detail);
/* Gives the oldest batch an unknown outcome without dropping the connection. */
void db_fixture_leave_unknown(struct db_connection *connection);

/* Parameter `number` (from 0) of a call in flight. */
struct slice db_fixture_bytes(const struct sent *sent, unsigned call, unsigned number);
int64_t db_fixture_number(const struct sent *sent, unsigned call, unsigned number);
bool db_fixture_is_null(const struct sent *sent, unsigned call, unsigned number);

/* Returns an empty result with `columns` columns. */
PGresult *db_fixture_result(int columns);
void db_fixture_set_bytes(PGresult *result, int row, int column, struct slice bytes);
void db_fixture_set_int8(PGresult *result, int row, int column, int64_t value);
void db_fixture_set_int4(PGresult *result, int row, int column, int32_t value);
void db_fixture_set_int2(PGresult *result, int row, int column, int16_t value);
void db_fixture_set_bool(PGresult *result, int row, int column, bool value);

#endif
