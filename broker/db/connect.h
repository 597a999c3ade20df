/* Opens PostgreSQL connections. DNS, TLS, authentication and statement preparation block, so this
 * runs on a worker thread. */
#ifndef PGCURSUS_DB_CONNECT_H
#define PGCURSUS_DB_CONNECT_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/worker.h"
#include "db/connection.h"
#include "db/primary.h"

struct db_connect {
  struct worker_job job;
  const struct database *database;
  const char *const *setup;
  const struct db_statement *statements;
  unsigned statement_count;
  bool needs_writes;        /* a read-only primary is an error */
  int64_t contact_since_us; /* see struct db_health; 0: from now on */
  PGconn *lost;             /* previous connection, closed first; may be NULL */
  /* Called on the loop. Exactly one of `pg` (in pipeline mode, non-blocking, owned by the callee)
   * and `error` (one line, to be freed) is set. */
  void (*done)(struct db_connect *connect);
  void *owner;
  PGconn *pg;
  char *error;
  bool is_schema_newer; /* the cause of `error` */
  bool is_read_only;    /* the session rejects writes */
  int process;          /* backend PID */
  Oid gate_type;        /* see db_send_prepare() */
  /* For a standby, the primary at the time of connecting, so that a failover ends the session. */
  struct db_server_identity server;
};

/* The `error` of an attempt to reach a standby at the primary's address. */
extern const char db_host_is_primary[];

/* Why a session that needs writes is not established. */
extern const char db_server_is_read_only[];

/* Connects on one of the database's connect workers and reports the server to
 * `database->primary`. */
void db_connect_start(struct db_connect *connect);

/* Blocking connect to the first host in the connection string that accepts writes, or else to a
 * primary that is read-only; see db/hosts.h. On failure returns NULL and sets `*error` to one line,
 * which the caller frees. */
PGconn *db_connect_blocking(const char *conninfo, const char *application_name, int64_t timeout_ms,
                            char **error) __attribute__((warn_unused_result));

/* Returns an allocated copy of a libpq message with white space collapsed into single spaces. */
char *db_one_line(const char *text) __attribute__((returns_nonnull, warn_unused_result));

/* Returns `sql` behind the comment by which other brokers recognize the session in pg_stat_activity
 * (broker_sessions()). The caller frees it. */
char *db_tag_statement(const struct db_connect *connect, const char *sql)
    __attribute__((returns_nonnull, warn_unused_result));

/* Sends the command that prepares a statement. One that uses the schema waits for a migration, and
 * fails with DB_FAULT_OUTDATED after an upgrade or a restore. Returns false if the connection is
 * broken. */
bool db_send_prepare(const struct db_connect *connect, PGconn *pg,
                     const struct db_statement *statement) __attribute__((warn_unused_result));

/* Queues one call in pipeline mode. Returns false if the connection is broken. */
bool db_send_call(PGconn *pg, const struct db_statement *statements, const struct db_call *call)
    __attribute__((warn_unused_result));

#endif
