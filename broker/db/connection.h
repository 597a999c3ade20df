/* A module's asynchronous connection to PostgreSQL. It is a logical connection: db/pool.h lends it
 * a session, in libpq's pipeline mode, and replaces sessions that are lost.
 *
 * Work is sent in batches: prepared statements with binary parameters followed by one Sync, so each
 * batch is one transaction. Several batches may be in flight, and they complete in order.
 * Connecting blocks and runs on a worker thread. So do sending large parameters and receiving large
 * results, because libpq copies all data. */
#ifndef PGCURSUS_DB_CONNECTION_H
#define PGCURSUS_DB_CONNECTION_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/container_of.h"
#include "db/sqlstate.h"

struct database;
struct db_connection;
struct db_sender;

#define DB_MAX_PARAMETERS 34

/* A prepared statement. Parameters and results are binary. */
struct db_statement {
  const char *name;
  const char *sql;
  Oid types[DB_MAX_PARAMETERS + 1]; /* of the parameters; ends with 0 */
};

struct db_parameter {
  const void *data; /* NULL is SQL NULL */
  int length;
};

/* One execution of a statement; the call and its parameters must stay valid until the batch is
 * done. */
struct db_call {
  unsigned statement; /* index into the connection's statements */
  const struct db_parameter *parameters;
};

enum db_outcome {
  DB_COMMITTED,   /* the transaction committed */
  DB_ROLLED_BACK, /* PostgreSQL reported an error; the transaction rolled back */
  DB_UNKNOWN,     /* may have committed: connection lost or standby wait cancelled */
};

/* Describes a failure. Valid only during the callback; strings are never NULL. */
struct db_failure {
  char sqlstate[6]; /* "00000" if PostgreSQL sent none */
  enum db_fault fault;
  const char *message;
  const char *detail;
  unsigned call; /* index of the call that failed */
};

/* Embedded in the sender's struct. `on_result` is called for each call that returns rows, but the
 * rows are provisional until `on_done` reports DB_COMMITTED. `on_done` is called exactly once,
 * never before db_connection_send() has returned. */
struct db_batch {
  void (*on_result)(struct db_batch *batch, unsigned call, const PGresult *result);
  void (*on_done)(struct db_batch *batch, enum db_outcome outcome,
                  const struct db_failure *failure);
  /* Set if on_result touches only the batch's own struct and so may run on a worker thread for
   * large results. */
  bool results_on_worker;
  /* Set to receive each row as a result of its own, before the call's final result, so that libpq
   * never holds a whole result. Requires results_on_worker, and no other batch in flight. */
  bool wants_single_rows;
  /* private to db/session.c and db/batch.c */
  const struct db_sender *sender;
  struct db_batch *next;
  unsigned call_count;
  unsigned completed;
  bool wait_was_cancelled;
  bool failed;
  struct db_failure failure;
  char *failure_text;
};

/* Decides which session a connection gets. The first five share the pool's sessions, one
 * transaction at a time, and are told apart by what may block them (see db/pool.h). */
enum db_workload {
  DB_WORKLOAD_PROMPT,       /* waits neither for a standby nor long for a lock */
  DB_WORKLOAD_DURABLE,      /* may wait for a synchronous standby */
  DB_WORKLOAD_CONTROL,      /* may also wait for locks */
  DB_WORKLOAD_TRANSACTIONS, /* likewise, for other locks */
  DB_WORKLOAD_OPTIONAL,     /* waits long for locks; the owner can do without a session */
  DB_WORKLOAD_DEDICATED,    /* keeps a session of its own, for a lock; none while read-only */
  DB_WORKLOAD_PRESENCE,     /* keeps one session together with all others of this workload */
};

struct db_connection_options {
  const struct database *database; /* stop its pool and workers before closing */
  enum db_workload workload;
  /* Extra setup SQL, NULL-terminated; may be NULL. For shared sessions, only the statements that
   * session_settings_switch_sql() accepts. */
  const char *const *setup;
  const struct db_statement *statements;
  unsigned statement_count;
  /* The session is considered dead if a batch gets no response for this long. 0 selects the
   * statement timeout plus a grace period. */
  int64_t response_timeout_ms;
  /* Called when the connection gets a session, loses one that it keeps, or cannot get one because
   * PostgreSQL is unavailable; `reason` explains the last two. A shared session must be used during
   * the call, or it goes to the next connection. May be NULL. */
  void (*on_state)(struct db_connection *connection, void *owner, bool ready, const char *reason);
  void (*on_notify)(void *owner, const char *channel, const char *payload); /* may be NULL */
  void *owner;
};

/* `setup` and the `statements` array are copied, but not the statements' SQL. Connections that keep
 * a session must be opened before the event loop runs. */
struct db_connection *db_connection_open(const struct db_connection_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

enum db_connection_state {
  DB_CONNECTING, /* has no session at the moment; worth waiting for */
  DB_READY,
  DB_BULK, /* lent to a worker thread for a large batch or result */
  DB_DOWN, /* an attempt failed; retrying */
  DB_CLOSED,
};
enum db_connection_state db_connection_state(const struct db_connection *connection);

/* Call before new work. Returns true if a batch can be sent now. Otherwise the connection queues
 * for a session, and `on_state` is called when it is its turn. */
bool db_connection_acquire(struct db_connection *connection) __attribute__((warn_unused_result));

/* True if the connection's workload already has all the sessions that it may block. */
bool db_connection_is_limited(const struct db_connection *connection);

/* True if the connection has a session that accepts a batch. In `on_done` that is the session of
 * the finished batch, so a follow-up that needs the same session checks only this. */
bool db_connection_can_send(const struct db_connection *connection);

unsigned db_connection_in_flight(const struct db_connection *connection);

/* True if the connection can send and has nothing in flight. */
static inline bool db_connection_is_free(const struct db_connection *connection) {
  return db_connection_can_send(connection) && db_connection_in_flight(connection) == 0;
}

/* Sends `count` calls and a Sync. Requires db_connection_can_send(). */
void db_connection_send(struct db_connection *connection, struct db_batch *batch,
                        const struct db_call *calls, unsigned count);

/* Call when the primary does not respond. Searches for a new one with a further session, unless an
 * attempt is already in progress or all permitted sessions are busy. */
void db_connection_probe(struct db_connection *connection);

/* Closes the connection at shutdown and reports batches in flight as DB_UNKNOWN. */
void db_connection_close(struct db_connection *connection);

#endif
