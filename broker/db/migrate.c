/* Compares the database's schema history with the embedded script, and runs the script if they
 * differ. The script decides what to apply (tools/schema-script). This file adds what a daemon
 * needs: checks that write nothing, waiting for other migrators, and retries. */
#include "db/migrate.h"

#include <libpq-fe.h>
#include <poll.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/service.h"
#include "db/connect.h"
#include "db/lock_keys.h"
#include "db/schema_files.h"
#include "db/server.h"
#include "db/session_settings.h"
#include "db/sqlstate.h"

enum { CONNECT_TIMEOUT_MS = 10000, ERROR_SIZE = 2048, HOLDER_SIZE = 768, LOCK_POLL_MS = 200 };
/* lock.sql holds a snapshot while it waits, so a longer wait takes several transactions. */
enum { LOCK_ROUND_MS = 60000, RETRY_PAUSE_MS = 2000 };

struct migration {
  const struct migrate_options *options;
  PGconn *pg;
  bool was_connected;
  bool has_lock;          /* this connection holds DB_MIGRATION_LOCK */
  int64_t deadline_us;    /* for lock waits; monotonic */
  char error[ERROR_SIZE]; /* empty if there is no error */
  char sqlstate[6];       /* empty if the error is not from PostgreSQL */
};

/* The state of the schema in the database. */
struct history {
  bool exists;                /* the history tables exist */
  bool owned;                 /* ownership is as roles.sql would leave it */
  PGresult *applied;          /* version, name, checksum by version; NULL unless `exists` */
  PGresult *files;            /* name, checksum; NULL unless `exists` */
  const char *different_file; /* see find_different_file(); NULL unless `exists` */
  PGresult *grants; /* statements for missing privileges; NULL unless the files are current */
  char *damage;     /* the first damaged objects; NULL if there are none, or the files differ */
};

static bool fail(struct migration *migration, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static bool fail(struct migration *migration, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(migration->error, sizeof migration->error, format, arguments);
  va_end(arguments);
  size_t length = strlen(migration->error);
  while (length > 0 && migration->error[length - 1] == '\n') migration->error[--length] = '\0';
  return false;
}

/* ---------------------------------------------------------------- queries */

/* Logs warnings and the schema's own RAISE messages. PostgreSQL's other notices, such as those of
 * DROP IF EXISTS, are logged at debug level. */
static void log_notice(void *migration, const PGresult *result) {
  if (db_is_cancelled_wait(result)) {
    fail(migration,
         "the wait for a synchronous standby was cancelled: the schema has changed on the primary, "
         "but a failover may undo that");
  }
  const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
  const char *origin = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
  bool is_warning = severity && strcmp(severity, "WARNING") == 0;
  bool is_raised = origin && strcmp(origin, "exec_stmt_raise") == 0;
  report_event(is_warning  ? REPORT_WARN
               : is_raised ? REPORT_INFO
                           : REPORT_DEBUG,
               "message from PostgreSQL during migration", "reason",
               PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY), "hint",
               PQresultErrorField(result, PG_DIAG_MESSAGE_HINT), NULL);
}

static bool fail_with(struct migration *migration, const char *what, const PGresult *result) {
  const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  snprintf(migration->sqlstate, sizeof migration->sqlstate, "%s", state ? state : "");
  if (db_fault_of(migration->sqlstate) == DB_FAULT_READ_ONLY)
    return fail(migration, "%s: %s", what, db_server_is_read_only);
  return fail(migration, "%s: %s", what, PQerrorMessage(migration->pg));
}

/* Runs statements and discards their results. `sql` may be empty. `what` prefixes the error
 * message. */
static bool execute(struct migration *migration, const char *sql, const char *what) {
  PGresult *result = PQexec(migration->pg, sql);
  ExecStatusType status = PQresultStatus(result);
  if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK && status != PGRES_EMPTY_QUERY) {
    fail_with(migration, what, result);
  }
  PQclear(result);
  return migration->error[0] == '\0';
}

/* Runs one query. Returns NULL on failure. */
static PGresult *query(struct migration *migration, const char *sql, const char *what) {
  PGresult *result = PQexec(migration->pg, sql);
  if (PQresultStatus(result) == PGRES_TUPLES_OK) return result;
  fail_with(migration, what, result);
  PQclear(result);
  return NULL;
}

/* ---------------------------------------------------------------- reading the history */

static void history_release(struct history *history) {
  PQclear(history->applied);
  PQclear(history->files);
  PQclear(history->grants);
  free(history->damage);
  *history = (struct history){0};
}

/* Returns whether the history exists, and whether ownership satisfies the rule in roles.sql. */
static const char ownership_sql[] =
    "SELECT EXISTS (SELECT FROM pg_class c"
    "                WHERE c.relnamespace = i.oid AND c.relname = 'schema_migrations'),"
    "       CASE WHEN r.rolname ~ '^pgcursus(_.+)?_owner$'"
    "            THEN (SELECT count(*) = 3 FROM pg_roles o"
    "                   WHERE left(o.rolname, -7) = left(r.rolname, -6)"
    "                     AND right(o.rolname, 7) IN ('_broker', '_reader', '_writer'))"
    "                 AND EXISTS (SELECT FROM pg_db_role_setting s, pg_database d"
    "                              WHERE d.datname = current_database()"
    "                                AND (s.setrole, s.setdatabase) = (r.oid, d.oid)"
    "                                AND 'application_name=' || d.oid = ANY (s.setconfig))"
    "            ELSE NOT (r.rolsuper OR r.rolcreaterole)"
    "       END"
    "       AND i.nspowner = n.nspowner AND NOT EXISTS ("
    "         SELECT FROM (SELECT relowner FROM pg_class"
    "                       WHERE relnamespace IN (n.oid, i.oid)"
    "                         AND relkind IN ('r', 'p', 'v', 'S', 'c')"
    "                      UNION ALL"
    "                      SELECT proowner FROM pg_proc"
    "                       WHERE pronamespace IN (n.oid, i.oid)) o (owner)"
    "          WHERE o.owner <> n.nspowner)"
    "  FROM pg_namespace n"
    "  JOIN pg_roles r ON r.oid = n.nspowner"
    "  LEFT JOIN pg_namespace i ON i.nspname = 'pgcursus_internal'"
    " WHERE n.nspname = 'pgcursus'"
    "   AND array_remove(ARRAY[n.oid, i.oid], NULL)"
    "       <@ current_setting('pgcursus.checked_schemas')::oid[]";

/* Replaces the error with the GRANT that the user lacks. The role's name depends on the
 * installation; see roles.sql. Returns false. */
static bool fail_without_broker_role(struct migration *migration) {
  PGresult *grant =
      PQexec(migration->pg,
             "SELECT format('GRANT %I TO %I', rolname, current_user) FROM pg_roles"
             " WHERE rolname ~ '^pgcursus(_.+)?_broker$' AND NOT pg_has_role(oid, 'USAGE')"
             "   AND has_schema_privilege(oid, 'pgcursus_internal', 'USAGE')");
  if (PQntuples(grant) > 0) {
    fail(migration, "permission denied for schema pgcursus_internal. Run as its owner: %s",
         PQgetvalue(grant, 0, 0));
  }
  PQclear(grant);
  return false;
}

static bool file_is_applied(const struct history *history, const struct schema_file *file) {
  for (int row = 0; row < PQntuples(history->files); row++) {
    if (strcmp(PQgetvalue(history->files, row, 0), file->name) == 0) {
      return strcmp(PQgetvalue(history->files, row, 1), file->checksum) == 0;
    }
  }
  return false;
}

/* Returns the name of a file that is missing, changed or obsolete, or NULL. */
static const char *find_different_file(const struct history *history) {
  size_t first = schema_migration_count();
  for (size_t i = first; i < embedded_checksum_count; i++) {
    if (!file_is_applied(history, &embedded_checksums[i])) return embedded_checksums[i].name;
  }
  /* Every embedded file is recorded, so any further row belongs to another version. */
  return (size_t)PQntuples(history->files) == embedded_checksum_count - first ? NULL
                                                                              : "schema_files";
}

/* Must precede every query of the schemas. */
static bool check_owner(struct migration *migration) {
  const char *setting = migration->options->is_broker ? "SET pgcursus.only_serves = on"
                                                      : "SET pgcursus.only_serves = off";
  return execute(migration, setting, embedded_check_owner.name) &&
         execute(migration, embedded_check_owner.text, embedded_check_owner.name);
}

static bool history_read(struct migration *migration, struct history *history) {
  static const char what[] = "could not read the schema history";
  history_release(history);
  if (!check_owner(migration)) return false;
  PGresult *found = query(migration, ownership_sql, what);
  if (!found) return false;
  history->exists = PQntuples(found) == 1 && PQgetvalue(found, 0, 0)[0] == 't';
  history->owned = PQntuples(found) == 1 && PQgetvalue(found, 0, 1)[0] == 't';
  PQclear(found);
  if (!history->exists) return true;
  history->applied = query(
      migration,
      "SELECT version, name, checksum FROM pgcursus_internal.schema_migrations ORDER BY version",
      what);
  if (!history->applied && strcmp(migration->sqlstate, "42501") == 0) { /* insufficient_privilege */
    return fail_without_broker_role(migration);
  }
  history->files = query(
      migration, "SELECT name, checksum FROM pgcursus_internal.schema_files ORDER BY name", what);
  if (history->files) history->different_file = find_different_file(history);
  return migration->error[0] == '\0';
}

static const struct schema_file *find_migration(int version) {
  for (size_t i = 0; i < schema_migration_count(); i++) {
    if (schema_file_version(embedded_checksums[i].name) == version) return &embedded_checksums[i];
  }
  return NULL;
}

/* Rejects a database with migrations that this binary does not have, or has with other contents. */
static bool check_history(struct migration *migration, const struct history *history) {
  for (int row = 0; row < PQntuples(history->applied); row++) {
    int version = atoi(PQgetvalue(history->applied, row, 0));
    const char *name = PQgetvalue(history->applied, row, 1);
    if (version <= SCHEMA_BASELINE_VERSION) continue;
    if (version > schema_newest_version()) {
      const char *newest = PQgetvalue(history->applied, PQntuples(history->applied) - 1, 0);
      return fail(migration,
                  "database schema version %s is newer than this pgcursusd, which supports version "
                  "%d: upgrade this broker",
                  newest, schema_newest_version());
    }
    const struct schema_file *file = find_migration(version);
    if (!file) {
      return fail(migration, "the database has unknown migration \"%s\"", name);
    }
    if (strcmp(file->checksum, PQgetvalue(history->applied, row, 2)) != 0) {
      return fail(migration,
                  "checksum mismatch for migration \"%s\" (database %s, this pgcursusd %s): a "
                  "released migration must not be edited",
                  file->name, PQgetvalue(history->applied, row, 2), file->checksum);
    }
  }
  return true;
}

/* Returns false for a file that is no migration. */
static bool migration_is_applied(const struct history *history, const char *name) {
  int version = schema_file_version(name);
  if (version <= SCHEMA_BASELINE_VERSION) return version > 0 && history->exists;
  for (int row = 0; row < PQntuples(history->applied); row++) {
    if (atoi(PQgetvalue(history->applied, row, 0)) == version) return true;
  }
  return false;
}

/* Returns the first missing migration, or NULL. */
static const struct schema_file *next_migration(const struct history *history) {
  for (size_t i = 0; i < schema_migration_count(); i++) {
    if (!migration_is_applied(history, embedded_checksums[i].name)) return &embedded_checksums[i];
  }
  return NULL;
}

static bool is_older(const struct history *history) {
  int count = PQntuples(history->applied);
  return count > 0 && atoi(PQgetvalue(history->applied, count - 1, 0)) < schema_newest_version();
}

/* The comparison fails if its own functions are damaged. */
static char *find_damage(const struct migration *migration) {
  const char *compares = migration->options->compares_definitions ? "true" : "false";
  PGresult *found =
      PQexecParams(migration->pg,
                   "SELECT string_agg(format('%s %s is %s', kind, name, problem), '; ')"
                   "  FROM (SELECT * FROM pgcursus_internal.damaged_objects($1) LIMIT 5) d",
                   1, NULL, &compares, NULL, NULL, 0);
  char *damage = NULL;
  if (PQresultStatus(found) != PGRES_TUPLES_OK) {
    damage = db_one_line(PQerrorMessage(migration->pg));
  } else if (!PQgetisnull(found, 0, 0)) {
    damage = memory_copy_text(PQgetvalue(found, 0, 0));
  }
  PQclear(found);
  return damage;
}

/* ---------------------------------------------------------------- applying */

/* Begins a transaction with the script's arguments. Other sessions queue behind a statement that
 * waits for a lock. */
static bool begin(struct migration *migration) {
  int64_t wait_ms = (migration->deadline_us - clock_monotonic_us()) / 1000;
  char *sql = memory_format(
      "BEGIN; SET LOCAL lock_timeout = '200ms'; SET LOCAL check_function_bodies = off;"
      "SET LOCAL pgcursus.only_serves = off;"
      "SET LOCAL pgcursus.replace_brokers = %s; SET LOCAL pgcursus.migration_wait_ms = %lld;"
      "SET LOCAL pgcursus.min_insync_replicas = %lld; SET LOCAL pgcursus.storage_copies = %lld",
      migration->options->replaces_brokers ? "on" : "off",
      (long long)(wait_ms < LOCK_ROUND_MS ? wait_ms : LOCK_ROUND_MS),
      (long long)migration->options->min_insync_replicas,
      (long long)migration->options->storage_copies);
  bool done = execute(migration, sql, "could not begin a transaction");
  free(sql);
  return done;
}

static void roll_back(struct migration *migration) {
  if (PQtransactionStatus(migration->pg) != PQTRANS_IDLE)
    PQclear(PQexec(migration->pg, "ROLLBACK"));
  migration->error[0] = migration->sqlstate[0] = '\0';
}

/* The context of an error would quote the whole step. */
static bool run_step(struct migration *migration, const struct schema_step *step) {
  char *sql = memory_format("DO $pgcursus_step$ BEGIN %.*s END $pgcursus_step$",
                            SLICE_PRINT(step->statements));
  PGContextVisibility visibility = PQsetErrorContextVisibility(migration->pg, PQSHOW_CONTEXT_NEVER);
  bool done = execute(migration, sql, step->name);
  PQsetErrorContextVisibility(migration->pg, visibility);
  free(sql);
  return done;
}

/* Sends one step at a time, so that an error names its file, and PostgreSQL does not log the whole
 * script with it. Roles are cluster-wide, and another installation may be creating the same ones.
 * Committing them early keeps it from waiting for the whole installation. An upgrade does not,
 * because it must change nothing if it stops. */
static bool run_script(struct migration *migration, const struct history *history) {
  service_notify_waiting("migrating the database");
  if (!begin(migration)) return false;
  for (struct schema_step step = {0}; schema_next_step(&step);) {
    if (migration_is_applied(history, step.name)) continue; /* saves a round trip in the pause */
    if (!run_step(migration, &step)) return false;
    bool commits = strcmp(step.name, "roles.sql") == 0 && !is_older(history);
    if (commits && !(execute(migration, "COMMIT", step.name) && begin(migration))) return false;
  }
  if (!execute(migration, "COMMIT", "could not commit the schema upgrade")) return false;
  size_t total = schema_migration_count();
  unsigned missing = 0;
  for (size_t i = 0; i < total; i++)
    missing += !migration_is_applied(history, embedded_checksums[i].name);
  char count[16];
  snprintf(count, sizeof count, "%u", missing);
  report_event(REPORT_INFO, "schema migrated", "migrations_applied", count, "newest",
               embedded_checksums[total - 1].name, NULL);
  return true;
}

/* ---------------------------------------------------------------- main sequence */

static PGconn *open_connection(struct migration *migration, const char *conninfo) {
  char *problem;
  PGconn *pg = db_connect_blocking(conninfo, "pgcursusd migrate", CONNECT_TIMEOUT_MS, &problem);
  if (pg) return pg;
  const char *hint = "";
  if (*conninfo == '\0') {
    hint = ". Specify the database with --database or PGCURSUS_DATABASE";
  }
  fail(migration, "cannot connect to PostgreSQL: %s%s", problem, hint);
  free(problem);
  return NULL;
}

static bool pin_settings(struct migration *migration) {
  PGconn *pg = migration->pg;
  PGresult *result = PQexec(pg, session_settings_sql);
  if (PQresultStatus(result) != PGRES_COMMAND_OK) {
    const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
    fail(migration, "%s%s%s", message ? message : PQerrorMessage(pg), hint ? ". " : "",
         hint ? hint : "");
  }
  PQclear(result);
  return migration->error[0] == '\0';
}

static bool open_session(struct migration *migration) {
  migration->pg = open_connection(migration, migration->options->conninfo);
  if (migration->pg == NULL) return false;
  char *problem = server_find_problem(migration->pg);
  if (problem) {
    fail(migration, "%s", problem);
    free(problem);
    return false;
  }
  PQsetNoticeReceiver(migration->pg, log_notice, migration);
  if (!pin_settings(migration)) return false;
  /* Ends the statement of a killed migrator. A server on Windows rejects this setting. */
  PQclear(PQexec(migration->pg, "SET client_connection_check_interval = '500ms'"));
  migration->was_connected =
      execute(migration,
              "SET lock_timeout = '60s'; SET client_min_messages = notice;"
              /* Terminate the session of a frozen migrator, which releases its locks. */
              "SET idle_session_timeout = '10s'; SET idle_in_transaction_session_timeout = '10s'",
              "could not configure the connection");
  return migration->was_connected;
}

/* Describes a holder of one of the migrator's locks. The schema may be missing or outdated, so this
 * cannot use find_lock_holders(). */
static void describe_lock_holder(struct migration *migration, const char *lock, char *text,
                                 size_t size) {
  PGresult *found = PQexecParams(
      migration->pg,
      "SELECT concat_ws(', ', coalesce('process ' || l.pid, 'a prepared transaction'),"
      "                 'role ' || coalesce(a.usename, x.owner), 'address ' || host(a.client_addr),"
      "                 'application ' || nullif(a.application_name, ''))"
      "       || '; to end it: ' || coalesce('SELECT pg_terminate_backend(' || l.pid || ')',"
      "                                      'ROLLBACK PREPARED ' || quote_literal(x.gid))"
      "  FROM pg_locks l"
      "  LEFT JOIN pg_stat_activity a ON a.pid = l.pid"
      "  LEFT JOIN (pg_locks t JOIN pg_prepared_xacts x ON x.transaction = t.transactionid)"
      "         ON l.pid IS NULL AND t.granted AND t.virtualtransaction = l.virtualtransaction"
      " WHERE l.locktype = 'advisory' AND l.granted"
      "   AND l.objsubid = 2 AND l.classid || ', ' || l.objid = $1"
      "   AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())"
      " LIMIT 1",
      1, NULL, &lock, NULL, NULL, 0);
  snprintf(text, size, "%s", PQntuples(found) == 1 ? PQgetvalue(found, 0, 0) : "unknown");
  PQclear(found);
}

/* Acquires the migration lock. Polls, because a waiting statement would hold a snapshot and keep
 * VACUUM from removing dead rows. */
static bool acquire_lock(struct migration *migration) {
  for (bool is_first = true;; is_first = false) {
    PGresult *result = query(migration, "SELECT pg_try_advisory_lock(" DB_MIGRATION_LOCK ")",
                             "could not acquire the migration lock");
    if (result == NULL) return false;
    migration->has_lock = PQgetvalue(result, 0, 0)[0] == 't';
    PQclear(result);
    if (migration->has_lock) return true;
    bool is_late = clock_monotonic_us() >= migration->deadline_us;
    char holder[HOLDER_SIZE] = "";
    if (is_first || is_late)
      describe_lock_holder(migration, DB_MIGRATION_LOCK, holder, sizeof holder);
    if (is_late) {
      return fail(migration,
                  "another session is migrating this database and did not finish within "
                  "migration_wait_ms: the lock is held by %s",
                  holder);
    }
    if (is_first) {
      report_event(REPORT_INFO, "waiting for another session to finish migrating", "holder", holder,
                   NULL);
    }
    service_notify_waiting("waiting for another session to finish migrating the database");
    poll(NULL, 0, LOCK_POLL_MS);
  }
}

/* After a failure caused by a lock, pauses. Returns whether to retry. */
static bool should_retry(struct migration *migration) {
  if (!db_fault_is_conflict(db_fault_of(migration->sqlstate))) return false;
  if (clock_monotonic_us() >= migration->deadline_us) return false;
  migration->error[strcspn(migration->error, "\n")] = '\0';
  report_event(REPORT_WARN, "schema migration is blocked by another transaction; retrying",
               "reason", migration->error, NULL);
  roll_back(migration);
  service_notify_waiting("waiting for a transaction that blocks the schema upgrade");
  poll(NULL, 0, RETRY_PAUSE_MS);
  return true;
}

/* Returns the first statement of grants.sql that a broker cannot serve without, or NULL. The others
 * take privileges from single roles, or update a comment. */
static const char *find_required_grant(const PGresult *statements) {
  for (int row = 0; row < PQntuples(statements); row++) {
    const char *sql = PQgetvalue(statements, row, 0);
    if (strncmp(sql, "GRANT ", 6) == 0 || strstr(sql, " FROM PUBLIC ")) return sql;
  }
  return NULL;
}

static bool is_usable(const struct history *history) {
  return history->exists && history->owned && !next_migration(history) &&
         !history->different_file && !find_required_grant(history->grants);
}

/* A broker that may not change the schema still starts. Returns true. */
static bool accept_surplus(const struct history *history) {
  for (int row = 0; row < PQntuples(history->grants); row++) {
    const char *sql = PQgetvalue(history->grants, row, 0);
    if (strncmp(sql, "REVOKE ", 7) != 0) continue;
    report_event(REPORT_WARN, "roles have privileges on internal objects of pgcursus", "example",
                 sql, "hint", "Run `pgcursusd migrate` as the owner of the schema.", NULL);
    break;
  }
  return true;
}

static bool reject_outdated(struct migration *migration, const struct history *history) {
  static const char hint[] = "run `pgcursusd migrate`, or start without --no-migrate";
  if (!history->exists) return fail(migration, "the database has no pgcursus schema: %s", hint);
  if (!history->owned) {
    return fail(migration,
                "roles are missing, the database is a copy, or objects in schema pgcursus have the "
                "wrong owner: %s",
                hint);
  }
  if (PQntuples(history->applied) == 0) {
    return fail(migration, "the tables of pgcursus are empty, as in a schema-only dump: %s", hint);
  }
  const struct schema_file *missing = next_migration(history);
  const char *different = missing ? missing->name : history->different_file;
  if (different) {
    return fail(migration, "the database schema does not match this pgcursusd (%s %s): %s",
                missing ? "missing migration" : "changed file", different, hint);
  }
  return fail(migration, "privileges on schema pgcursus are incorrect (%s; ...): %s",
              find_required_grant(history->grants), hint);
}

/* Waits until another session has upgraded the schema, or until the deadline. */
static bool await_upgrade(struct migration *migration) {
  static const char message[] = "waiting for `pgcursusd migrate` to upgrade the schema";
  report_event(REPORT_INFO, message, NULL);
  while (clock_monotonic_us() < migration->deadline_us) {
    service_notify_waiting(message);
    PGresult *version =
        query(migration, "SELECT max(version) FROM pgcursus_internal.schema_migrations",
              "could not read the schema version");
    if (version == NULL) return false;
    bool is_upgraded = atoi(PQgetvalue(version, 0, 0)) >= schema_newest_version();
    PQclear(version);
    if (is_upgraded) break;
    poll(NULL, 0, LOCK_POLL_MS);
  }
  return true;
}

static bool inspect(struct migration *migration, struct history *history) {
  if (!history_read(migration, history) || !check_history(migration, history)) return false;
  /* Another session may be upgrading an older schema, which could fail these queries of the
   * catalog. */
  if (!history->exists || !history->owned || next_migration(history) || history->different_file)
    return true;
  history->grants = query(migration, embedded_grants.text, "could not read the privileges");
  if (history->grants == NULL) return false;
  history->damage = find_damage(migration);
  return true;
}

static void report_damage(const struct history *history, const char *hint) {
  if (history->damage == NULL) return;
  report_event(REPORT_WARN, "functions or views of pgcursus differ from those that were installed",
               "reason", history->damage, "hint", hint, NULL);
}

static bool check_schema(struct migration *migration, struct history *history) {
  if (!inspect(migration, history)) return false;
  if (migration->options->replaces_brokers && is_older(history)) {
    if (!await_upgrade(migration) || !inspect(migration, history)) return false;
  }
  report_damage(history, "Run `pgcursusd migrate` as the owner of the schema.");
  return is_usable(history) ? accept_surplus(history) : reject_outdated(migration, history);
}

static bool is_complete(const struct history *history) {
  return is_usable(history) && PQntuples(history->grants) == 0 && history->damage == NULL;
}

static bool update_schema(struct migration *migration, struct history *history) {
  if (!inspect(migration, history)) return false;
  if (!is_complete(history) && !migration->has_lock) {
    /* The previous holder of the lock may have changed the schema. */
    if (!acquire_lock(migration) || !inspect(migration, history)) return false;
  }
  if (is_complete(history)) return true;
  report_damage(history, "They are replaced now, if this role may change the schema.");
  bool is_optional =
      is_usable(history) && !(history->damage && migration->options->compares_definitions);
  if (run_script(migration, history)) return true;
  bool is_forbidden = strcmp(migration->sqlstate, "42501") == 0 || /* insufficient_privilege */
                      db_fault_of(migration->sqlstate) == DB_FAULT_READ_ONLY;
  if (!is_optional || !is_forbidden) return false;
  roll_back(migration);
  return accept_surplus(history);
}

static bool bring_up_to_date(struct migration *migration, struct history *history) {
  for (;;) {
    bool done = migration->options->applies ? update_schema(migration, history)
                                            : check_schema(migration, history);
    if (done || !should_retry(migration)) return done;
  }
}

/* Logical replication copies rows but not sequence values. */
static bool raise_sequences(struct migration *migration) {
  PGresult *raised =
      query(migration, "SELECT array_to_string(pgcursus_internal.raise_sequences(), ', ')",
            "could not check the sequences");
  if (raised && !PQgetisnull(raised, 0, 0)) {
    report_event(REPORT_WARN, "advanced sequences that were behind the values in use", "sequences",
                 PQgetvalue(raised, 0, 0), NULL);
  }
  if (raised == NULL && strstr(migration->error, "task_lock_key('sequences')")) {
    char holder[HOLDER_SIZE];
    describe_lock_holder(migration, DB_SEQUENCES_LOCK, holder, sizeof holder);
    fail(migration, "could not check the sequences: their lock is held by %s", holder);
  }
  PQclear(raised);
  return raised != NULL;
}

/* One attempt of migrate_run(). Sets `was_lost` if an established connection was lost. */
static char *migrate_once(const struct migrate_options *options, bool *was_lost) {
  struct migration migration = {.options = options,
                                .deadline_us = clock_monotonic_us() + options->wait_ms * 1000};
  struct history history = {0};
  bool done = open_session(&migration) &&
              execute(&migration, embedded_check_release.text, embedded_check_release.name) &&
              bring_up_to_date(&migration, &history) &&
              (!options->applies || raise_sequences(&migration));
  if (done) server_warn_unsafe_settings(migration.pg);
  *was_lost = !done && migration.was_connected && PQstatus(migration.pg) == CONNECTION_BAD;
  history_release(&history);
  PQfinish(migration.pg);
  return done ? NULL : memory_copy_text(migration.error);
}

/* Retries once after a lost connection, since a timeout terminates the session of a process that
 * was frozen. */
char *migrate_run(const struct migrate_options *options) {
  bool was_lost;
  char *error = migrate_once(options, &was_lost);
  if (!was_lost) return error;
  report_event(REPORT_WARN, "connection lost during migration; retrying", "reason", error, NULL);
  free(error);
  return migrate_once(options, &was_lost);
}
