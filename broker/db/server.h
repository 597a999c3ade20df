/* Startup checks of the PostgreSQL server: its version, its settings and any pooler in front of it.
 * The broker keeps session state (LISTEN, settings, prepared statements, advisory locks), so a
 * pooler must run in session mode. */
#ifndef PGCURSUS_DB_SERVER_H
#define PGCURSUS_DB_SERVER_H

#include <libpq-fe.h>

/* Call it before changing the session, which a pooler may share with the application. `pg` must be
 * outside a transaction. Blocks for at most a few seconds, and opens a second connection if there
 * is a pooler. Returns NULL, or an error message with advice that the caller frees. */
char *server_find_problem(PGconn *pg) __attribute__((warn_unused_result));

/* Logs a warning for each server setting that endangers data, and for a release with a known bug.
 * Blocks. The schema must be installed. `pg` is outside a transaction and has its settings pinned
 * (db/session_settings.h). */
void server_warn_unsafe_settings(PGconn *pg);

#endif
