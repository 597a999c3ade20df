/* Runs on a worker thread. May touch only the given db_connect, the immutable fields of its
 * database, and the thread-safe `primary`. */
#include "db/connect.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "db/database.h"
#include "db/hosts.h"
#include "db/race.h"
#include "db/schema_files.h"
#include "db/server.h"
#include "db/session_settings.h"
#include "db/sqlstate.h"
#include "db/timed_wait.h"

#define WRITABLE_WAIT_US 1000000 /* see connect_to_any() */

char *db_one_line(const char *text) {
  char *copy = memory_copy_text(text), *end = copy;
  for (const char *c = copy; *c; c++) {
    bool is_space = text_is_space((uint8_t)*c);
    if (is_space && (end == copy || end[-1] == ' ')) continue;
    *end++ = is_space ? ' ' : *c;
  }
  if (end > copy && end[-1] == ' ') end--;
  *end = '\0';
  return copy;
}

/* Formats a connection error for logs and the console, without the "Is the server running" hint
 * that libpq adds for each address. */
static char *describe_failure(const char *text) {
  char *line = db_one_line(*text ? text : "timed out waiting for PostgreSQL");
  for (char *hint; (hint = strstr(line, " Is the server running")) != NULL;) {
    char *rest = hint + strcspn(hint, "?");
    rest += strspn(rest, "? ;");
    if (*rest) {
      *--rest = ' ';
      *--rest = ';';
    }
    memmove(hint, rest, strlen(rest) + 1);
  }
  return line;
}

/* Waits for the end of the statement that was sent; false on an error. */
static bool finish_statement(PGconn *pg, const struct db_wait_limit *wait_limit) {
  PGresult *result = db_last_result(pg, wait_limit);
  ExecStatusType status = PQresultStatus(result);
  PQclear(result);
  return status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK;
}

static bool run_sql(PGconn *pg, const char *sql, const struct db_wait_limit *wait_limit) {
  return PQsendQuery(pg, sql) == 1 && finish_statement(pg, wait_limit);
}

/* Returns 0 on error. PQbackendPID() is not usable: a pooler substitutes its own number. */
static int query_backend_pid(PGconn *pg, const struct db_wait_limit *wait_limit) {
  PGresult *result =
      PQsendQuery(pg, "SELECT pg_backend_pid()") == 1 ? db_last_result(pg, wait_limit) : NULL;
  int pid = PQntuples(result) == 1 ? (int)strtol(PQgetvalue(result, 0, 0), NULL, 10) : 0;
  PQclear(result);
  return pid;
}

/* Returns 0 on error, or if the schema is missing. */
static Oid query_gate_type(PGconn *pg, const struct db_wait_limit *wait_limit) {
  static const char sql[] = "SELECT 'pgcursus_internal.schema_gate'::regtype::oid";
  PGresult *result = PQsendQuery(pg, sql) == 1 ? db_last_result(pg, wait_limit) : NULL;
  Oid type = PQntuples(result) == 1 ? (Oid)strtoul(PQgetvalue(result, 0, 0), NULL, 10) : 0;
  PQclear(result);
  return type;
}

char *db_tag_statement(const struct db_connect *connect, const char *sql) {
  return memory_format("/* broker %016" PRIx64 " pid %d */ %s", connect->database->incarnation,
                       connect->process, sql);
}

static bool run_tagged(const struct db_connect *connect, PGconn *pg, const char *sql,
                       const struct db_wait_limit *wait_limit) {
  char *tagged = db_tag_statement(connect, sql);
  bool is_done = run_sql(pg, tagged, wait_limit);
  free(tagged);
  return is_done;
}

static bool uses_schema(const char *sql) {
  return strncmp(sql, "SET ", 4) != 0 && strstr(sql, "pgcursus") != NULL;
}

/* The WITH query is never executed, but it locks the gate first, and its column exists only in this
 * version of the schema (docs/internals/migrations.md#replacing-brokers). */
static char *add_gate(const char *sql) {
  if (!uses_schema(sql)) return memory_copy_text(sql);
  return memory_format("WITH gate AS (SELECT " DB_GATE_COLUMN
                       "%d FROM pgcursus_internal.schema_gate) %s",
                       schema_newest_version(), sql);
}

/* PostgreSQL prepares a statement again if a restore has replaced the schema, and it would then run
 * on half-loaded tables. Such a statement therefore has a last, unused parameter of the gate's row
 * type. It cannot be bound once that type has been dropped, so the session ends. */
bool db_send_prepare(const struct db_connect *connect, PGconn *pg,
                     const struct db_statement *statement) {
  Oid types[DB_MAX_PARAMETERS + 1];
  int count = 0;
  for (; statement->types[count]; count++) types[count] = statement->types[count];
  if (uses_schema(statement->sql)) types[count++] = connect->gate_type;
  char *gated = add_gate(statement->sql);
  char *sql = db_tag_statement(connect, gated);
  free(gated);
  bool is_sent = PQsendPrepare(pg, statement->name, sql, count, types) == 1;
  free(sql);
  return is_sent;
}

static bool prepare_all(struct db_connect *connect, PGconn *pg,
                        const struct db_wait_limit *wait_limit) {
  bool is_prepared = true;
  for (unsigned i = 0; i < connect->statement_count && is_prepared; i++) {
    is_prepared =
        db_send_prepare(connect, pg, &connect->statements[i]) && finish_statement(pg, wait_limit);
  }
  return is_prepared;
}

/* Cancels the previous connection's backend if it is still waiting for a synchronous standby.
 *
 * Such a backend does not notice the disconnect. It would hold its locks and its connection slot
 * until the standby returns, and each retry would add another. Cancelling is safe because the
 * outcome was reported as unknown. However, it makes the unreplicated commit visible, so the high
 * watermarks are frozen first. */
static bool end_abandoned_wait(PGconn *pg, int process, const struct db_wait_limit *wait_limit) {
  static const char *const steps[] = {"pgcursus_internal.hold_high_watermarks",
                                      "pg_cancel_backend"};
  for (size_t i = 0; process != 0 && i < sizeof steps / sizeof *steps; i++) {
    char sql[256];
    snprintf(sql, sizeof sql,
             "SELECT %s(pid) FROM pg_stat_activity WHERE pid = %d AND wait_event = 'SyncRep'"
             " AND usename = current_user"
             " AND application_name = current_setting('application_name')",
             steps[i], process);
    if (!run_sql(pg, sql, wait_limit)) return false;
  }
  return true;
}

/* ------------------------------------------------------------------ finding the primary */

/* Queries the server's system identifier and timeline. Returns false if the connection is unusable.
 * If the query fails, the identity stays zero and primary_admit() decides. */
static bool identify(PGconn *pg, const struct db_wait_limit *wait_limit,
                     struct db_server_identity *server) {
  static const char sql[] =
      "SELECT system_identifier, ('x' || pg_catalog.left(pg_catalog.pg_walfile_name("
      "pg_catalog.pg_current_wal_lsn()), 8))::pg_catalog.bit(32)::pg_catalog.int8"
      " FROM pg_catalog.pg_control_system()";
  *server = (struct db_server_identity){0};
  PGresult *result = PQsendQuery(pg, sql) == 1 ? db_last_result(pg, wait_limit) : NULL;
  bool has_responded = result != NULL;
  if (PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) == 1) {
    server->system = (uint64_t)strtoll(PQgetvalue(result, 0, 0), NULL, 10);
    server->timeline = (uint32_t)strtoul(PQgetvalue(result, 0, 1), NULL, 10);
  } else if (PQstatus(pg) == CONNECTION_OK && has_responded) {
    report_event(REPORT_WARN, "cannot read the timeline, so a former primary is not recognized",
                 "reason", PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY), NULL);
  }
  PQclear(result);
  return has_responded;
}

/* Pins the session settings and checks that the server is the current primary. Returns NULL or the
 * reason for rejecting it. */
static const char *check_primary(PGconn *pg, const struct db_host *host,
                                 const struct db_wait_limit *wait_limit, struct primary *primary,
                                 struct db_server_identity *server) {
  if (!run_sql(pg, session_settings_sql, wait_limit) || !identify(pg, wait_limit, server)) {
    return PQerrorMessage(pg);
  }
  char *name = db_host_name(host);
  bool is_primary = primary_admit(primary, *server, name);
  free(name);
  if (is_primary) return NULL;
  if (server->system == 0) return "could not read the server's system identifier and timeline";
  return "server is a former primary on an older timeline; "
         "shut it down, or restart this broker to accept the older timeline";
}

const char db_server_is_read_only[] =
    "PostgreSQL is read-only (default_transaction_read_only is on)";

/* Returns false on error. The parameter that libpq has received is not usable: a pooler may repeat
 * that of an earlier session. */
static bool query_read_only(PGconn *pg, const struct db_wait_limit *wait_limit,
                            bool *is_read_only) {
  PGresult *result =
      PQsendQuery(pg, "SHOW transaction_read_only") == 1 ? db_last_result(pg, wait_limit) : NULL;
  bool has_row = PQntuples(result) == 1;
  *is_read_only = has_row && strcmp(PQgetvalue(result, 0, 0), "on") == 0;
  PQclear(result);
  return has_row;
}

/* One attempt to connect to any of the hosts. */
struct search {
  struct db_hosts *hosts;
  const struct db_wait_limit *wait_limit;
  struct primary *primary; /* if given, only the current primary is accepted */
  bool needs_writes;
  /* set by connect_to_any() */
  bool has_primary;       /* a primary has been admitted before */
  bool is_primary_listed; /* its host is the first */
  struct db_race *race;
  struct db_server_identity server;
  bool is_read_only;
};

/* Returns `pg` if the search may end with it. Otherwise closes it. */
static PGconn *admit(struct search *search, PGconn *pg, unsigned number) {
  if (search->primary == NULL) return pg;
  /* The migrator has checked the first primary for a pooler. */
  char *unusable = search->has_primary && number != 0 ? server_find_problem(pg) : NULL;
  const char *problem = unusable
                            ? unusable
                            : check_primary(pg, &search->hosts->list[number], search->wait_limit,
                                            search->primary, &search->server);
  if (problem == NULL) return pg;
  db_race_reject(search->race, number, problem);
  free(unusable);
  PQfinish(pg);
  return NULL;
}

/* Returns the next connection that accepts writes, or that is the right one for reads if no host
 * does. Another read-only server may be a former primary that a timeline does not reveal. */
static PGconn *next_candidate(struct search *search, unsigned *number, bool *is_read_only) {
  PGconn *pg;
  while ((pg = db_race_next(search->race, number)) != NULL) {
    *is_read_only = false;
    if (search->hosts->wants_standby) break;
    const char *problem = NULL;
    if (!query_read_only(pg, search->wait_limit, is_read_only)) {
      problem = *PQerrorMessage(pg) ? PQerrorMessage(pg) : "timed out waiting for PostgreSQL";
    } else if (*is_read_only && search->is_primary_listed && *number != 0) {
      problem = "server is read-only, and is not the last known primary";
    } else if (*is_read_only && search->needs_writes) {
      problem = db_server_is_read_only;
    }
    if (problem == NULL) break;
    db_race_reject(search->race, *number, problem);
    PQfinish(pg);
  }
  return pg;
}

/* Prefers a host that accepts writes. Once a read-only primary has responded, the others have
 * WRITABLE_WAIT_US, so that an unresponsive one does not delay reads for a whole timeout. */
static PGconn *connect_to_any(struct search *search, char **error) {
  char *preferred = search->primary ? primary_host(search->primary) : NULL;
  search->has_primary = preferred != NULL;
  search->is_primary_listed = db_hosts_prefer(search->hosts, preferred);
  free(preferred);
  struct db_wait_limit race_limit = *search->wait_limit;
  search->race = db_race_start(search->hosts, &race_limit);
  PGconn *pg = NULL, *candidate, *fallback = NULL;
  unsigned number, fallback_number = 0;
  bool is_read_only;
  while (pg == NULL && (candidate = next_candidate(search, &number, &is_read_only)) != NULL) {
    if (!is_read_only) {
      pg = admit(search, candidate, number);
    } else if (fallback) {
      PQfinish(candidate);
    } else {
      fallback = candidate;
      fallback_number = number;
      int64_t now_us = clock_monotonic_us(), half_us = (race_limit.deadline_us - now_us) / 2;
      race_limit.deadline_us = now_us + (half_us < WRITABLE_WAIT_US ? half_us : WRITABLE_WAIT_US);
    }
  }
  search->is_read_only = pg == NULL && fallback != NULL;
  if (search->is_read_only) {
    pg = admit(search, fallback, fallback_number);
  } else {
    PQfinish(fallback);
  }
  char *errors = db_race_end(search->race);
  *error = pg ? NULL : describe_failure(errors);
  free(errors);
  return pg;
}

PGconn *db_connect_blocking(const char *conninfo, const char *application_name, int64_t timeout_ms,
                            char **error) {
  struct db_hosts hosts;
  db_hosts_find(&hosts, conninfo, application_name, timeout_ms);
  const struct db_wait_limit wait_limit = {.deadline_us =
                                               clock_monotonic_us() + hosts.timeout_ms * 1000};
  PGconn *pg = connect_to_any(&(struct search){.hosts = &hosts, .wait_limit = &wait_limit}, error);
  db_hosts_release(&hosts);
  return pg;
}

/* ------------------------------------------------------------------ finding a standby */

const char db_host_is_primary[] = "the host is the primary";

/* Skips the primary's address, because db/pool.h limits the connections there. If the host has
 * several addresses, an arbitrary one goes first, which spreads the sessions over them. */
static PGconn *connect_to_standby(struct db_connect *connect, struct db_hosts *hosts,
                                  const struct db_wait_limit *wait_limit) {
  connect->server = primary_identity(connect->database->primary);
  char *name = primary_host(connect->database->primary);
  bool has_primary = db_hosts_remove(hosts, name);
  free(name);
  PGconn *pg = NULL;
  if (hosts->count > 0) {
    db_hosts_move_to_front(hosts, (unsigned)(clock_monotonic_us() % hosts->count));
    pg =
        connect_to_any(&(struct search){.hosts = hosts, .wait_limit = wait_limit}, &connect->error);
  }
  if (pg == NULL && has_primary) {
    free(connect->error);
    connect->error = memory_copy_text(db_host_is_primary);
  }
  if (pg == NULL) return NULL;
  connect->error = server_find_problem(pg);
  if (connect->error == NULL && run_sql(pg, session_settings_sql, wait_limit)) return pg;
  if (connect->error == NULL) connect->error = describe_failure(PQerrorMessage(pg));
  PQfinish(pg);
  return NULL;
}

/* ------------------------------------------------------------------ event loop connections */

/* PostgreSQL logs slow statements with their parameters, which are whole record batches.
 * sql/roles.sql grants the privilege to turn that off. */
static const char keep_payloads_out_of_log[] =
    "SELECT set_config('log_parameter_max_length', '0', false)"
    " WHERE has_parameter_privilege('log_parameter_max_length', 'SET')";

/* Session settings common to all connections.
 *
 * The broker's functions find every row through an index. They use generic plans, because custom
 * planning costs more than most calls. A generic plan is built once per session, possibly while a
 * table is still tiny, and must stay efficient as the table grows. A bitmap scan would fetch every
 * old version of a row when only the last index entry is needed. contact_since keeps a broker that
 * has just reconnected from expiring group members
 * (member_expiry_cutoff()). session_settings_switch_sql() restores
 * synchronous_commit from its copy. */
static bool run_common_setup(const struct db_connect *connect, PGconn *pg,
                             const struct db_wait_limit *wait_limit) {
  int64_t contact_us =
      connect->contact_since_us ? clock_monotonic_us() - connect->contact_since_us : 0;
  char sql[768];
  snprintf(
      sql, sizeof sql,
      "SELECT set_config('statement_timeout', '%lld', false),"
      " set_config('jit', 'off', false), set_config('enable_seqscan', 'off', false),"
      " set_config('enable_bitmapscan', 'off', false),"
      " set_config('enable_indexscan', 'on', false),"
      " set_config('plan_cache_mode', 'force_generic_plan', false),"
      " set_config('pgcursus.schema_version', '%d', false),"
      " set_config('pgcursus.contact_since', "
      " (clock_timestamp() - interval '%lld ms')::text, false),"
      " set_config('pgcursus.synchronous_commit', current_setting('synchronous_commit'), false)",
      (long long)connect->database->statement_timeout_ms, schema_newest_version(),
      (long long)(contact_us / 1000));
  return run_sql(pg, sql, wait_limit);
}

/* Begins a log epoch if necessary, and checks the schema's version. `is_disk_full` is set if the
 * epoch had no room. */
static bool check_log_epoch(struct db_connect *connect, PGconn *pg,
                            const struct db_wait_limit *wait_limit, bool *is_disk_full) {
  char *sql = db_tag_statement(connect, "SELECT pgcursus_internal.check_log_epoch()");
  PGresult *result = PQsendQuery(pg, sql) == 1 ? db_last_result(pg, wait_limit) : NULL;
  const char *state = db_error_state(result);
  connect->is_schema_newer = state && strcmp(state, "55PC1") == 0;
  if (state && db_fault_of(state) == DB_FAULT_READ_ONLY) {
    connect->error = memory_format(
        "%s, and after a restart, failover or restore a broker needs one write before it can "
        "serve reads",
        db_server_is_read_only);
  }
  *is_disk_full = state && strcmp(state, DB_DISK_FULL) == 0;
  bool is_usable = PQresultStatus(result) == PGRES_TUPLES_OK;
  PQclear(result);
  free(sql);
  return is_usable;
}

static bool check_database(struct db_connect *connect, PGconn *pg,
                           const struct db_wait_limit *wait_limit) {
  bool is_disk_full;
  if (check_log_epoch(connect, pg, wait_limit, &is_disk_full)) return true;
  return is_disk_full &&
         run_tagged(connect, pg, "SELECT pgcursus_internal.release_disk_reserve()", wait_limit) &&
         check_log_epoch(connect, pg, wait_limit, &is_disk_full);
}

static bool set_up(struct db_connect *connect, PGconn *pg, int lost_process) {
  if (PQsetnonblocking(pg, 1) != 0) return false;
  const struct db_wait_limit wait_limit = {
      .deadline_us = clock_monotonic_us() + connect->database->connect_timeout_ms * 1000,
      .pool = connect->database->connect_workers};
  if (!run_sql(pg, keep_payloads_out_of_log, &wait_limit)) return false;
  bool is_primary = !connect->database->is_standby;
  if (is_primary && !end_abandoned_wait(pg, lost_process, &wait_limit)) return false;
  if (!run_common_setup(connect, pg, &wait_limit)) return false;
  connect->process = query_backend_pid(pg, &wait_limit);
  if (connect->process == 0) return false;
  connect->gate_type = query_gate_type(pg, &wait_limit);
  if (connect->gate_type == 0) return false;
  if (is_primary && !check_database(connect, pg, &wait_limit)) return false;
  for (const char *const *sql = connect->setup; sql && *sql; sql++) {
    if (!run_tagged(connect, pg, *sql, &wait_limit)) return false;
  }
  return prepare_all(connect, pg, &wait_limit) && PQenterPipelineMode(pg) == 1;
}

/* Logs the warnings that the schema's functions address to the operator. */
static void log_warning(void *argument, const PGresult *result) {
  (void)argument;
  const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  const char *reason = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  if (state == NULL) return;
  if (strcmp(state, "01PC1") == 0) {
    report_event(REPORT_WARN, "a topic config cannot be met", "reason", reason, NULL);
  } else if (strcmp(state, "01PC2") == 0) {
    report_event(REPORT_WARN, "scheduled runs were not published", "reason", reason, NULL);
  }
}

static PGconn *connect_to_server(struct db_connect *connect) {
  const struct database *database = connect->database;
  struct db_hosts hosts;
  if (database->is_standby) {
    db_hosts_find_standby(&hosts, database->conninfo, database->application_name,
                          database->connect_timeout_ms, database->standby_host);
  } else {
    db_hosts_find(&hosts, database->conninfo, database->application_name,
                  database->connect_timeout_ms);
  }
  const struct db_wait_limit wait_limit = {
      .deadline_us = clock_monotonic_us() + hosts.timeout_ms * 1000,
      .pool = database->connect_workers};
  PGconn *pg;
  if (database->is_standby) {
    pg = connect_to_standby(connect, &hosts, &wait_limit);
  } else {
    struct search search = {.hosts = &hosts,
                            .wait_limit = &wait_limit,
                            .primary = database->primary,
                            .needs_writes = connect->needs_writes};
    pg = connect_to_any(&search, &connect->error);
    connect->server = search.server;
    connect->is_read_only = search.is_read_only;
  }
  db_hosts_release(&hosts);
  return pg;
}

static void run_connect(struct worker_job *job) {
  struct db_connect *connect = container_of(job, struct db_connect, job);
  const struct database *database = connect->database;
  int lost_process = PQbackendPID(connect->lost); /* 0 if that connection broke */
  PQfinish(connect->lost);
  connect->lost = NULL;
  if (worker_pool_is_stopping(database->connect_workers)) {
    connect->error = memory_copy_text("the broker is shutting down");
    return;
  }
  PGconn *pg = connect_to_server(connect);
  if (pg == NULL) return;
  PQsetNoticeReceiver(pg, log_warning, NULL);
  if (set_up(connect, pg, lost_process)) {
    connect->pg = pg;
    return;
  }
  if (connect->error == NULL) connect->error = describe_failure(PQerrorMessage(pg));
  PQfinish(pg);
}

static void connect_finished(struct worker_job *job) {
  struct db_connect *connect = container_of(job, struct db_connect, job);
  connect->done(connect);
}

void db_connect_start(struct db_connect *connect) {
  connect->job.run = run_connect;
  connect->job.done = connect_finished;
  connect->pg = NULL;
  connect->error = NULL;
  worker_pool_submit(connect->database->connect_workers, &connect->job);
}

bool db_send_call(PGconn *pg, const struct db_statement *statements, const struct db_call *call) {
  const struct db_statement *statement = &statements[call->statement];
  const char *values[DB_MAX_PARAMETERS + 1];
  int lengths[DB_MAX_PARAMETERS + 1], formats[DB_MAX_PARAMETERS + 1], count = 0;
  for (; statement->types[count]; count++) {
    values[count] = call->parameters[count].data;
    lengths[count] = call->parameters[count].length;
    formats[count] = 1;
  }
  if (uses_schema(statement->sql)) { /* see db_send_prepare() */
    values[count] = NULL;
    lengths[count] = 0;
    formats[count++] = 1;
  }
  return PQsendQueryPrepared(pg, statement->name, count, values, lengths, formats, 1) == 1;
}
