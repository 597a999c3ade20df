/* Forwards a connection's batches to the session that the pool has lent it. */
#include "db/connection.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/memory.h"
#include "db/database.h"
#include "db/pool_private.h"
#include "db/session_settings.h"

#define RESPONSE_GRACE_MS 5000

static struct db_pool *pool_of(const struct db_connection *connection) {
  return connection->options.database->pool;
}

enum db_connection_state db_connection_state(const struct db_connection *connection) {
  enum db_connection_state state =
      connection->slot ? db_session_state(connection->slot->session) : DB_CONNECTING;
  if (state == DB_READY || state == DB_BULK) return state;
  if (db_workload_keeps_session(connection->options.workload)) return state;
  return db_pool_is_down(pool_of(connection)) ? DB_DOWN : DB_CONNECTING;
}

bool db_connection_acquire(struct db_connection *connection) {
  if (db_workload_keeps_session(connection->options.workload)) {
    return db_connection_can_send(connection);
  }
  return db_pool_acquire(pool_of(connection), connection);
}

bool db_connection_is_limited(const struct db_connection *connection) {
  return db_pool_is_limited(pool_of(connection), connection->options.workload);
}

bool db_connection_can_send(const struct db_connection *connection) {
  return connection->slot && db_session_can_send(connection->slot->session);
}

unsigned db_connection_in_flight(const struct db_connection *connection) {
  if (connection->slot == NULL) return 0;
  return db_session_in_flight(connection->slot->session, &connection->sender);
}

void db_connection_send(struct db_connection *connection, struct db_batch *batch,
                        const struct db_call *calls, unsigned count) {
  assert(db_connection_can_send(connection));
  db_session_send(connection->slot->session, &connection->sender, batch, calls, count);
}

void db_connection_probe(struct db_connection *connection) {
  db_pool_probe(pool_of(connection));
}

static void copy_setup(struct db_connection *connection, const char *const *setup) {
  unsigned count = 0;
  while (setup && setup[count]) count++;
  connection->setup = memory_allocate_zeroed(count + 1, sizeof *connection->setup);
  for (unsigned i = 0; i < count; i++) connection->setup[i] = memory_copy_text(setup[i]);
  connection->options.setup = (const char *const *)connection->setup;
}

/* Modules that share a session may use the same name, so each name gets the hash of its SQL. */
static void copy_statements(struct db_connection *connection, const struct db_statement *statements,
                            unsigned count) {
  connection->statements = memory_allocate_zeroed(count, sizeof *connection->statements);
  connection->names = memory_allocate_zeroed(count, sizeof *connection->names);
  for (unsigned i = 0; i < count; i++) {
    unsigned hash;
    HASH_FNV(statements[i].sql, strlen(statements[i].sql), hash);
    connection->names[i] = memory_format("%08x_%s", hash, statements[i].name);
    connection->statements[i] = statements[i];
    connection->statements[i].name = connection->names[i];
  }
  connection->options.statements = connection->statements;
}

struct db_connection *db_connection_open(const struct db_connection_options *options) {
  struct db_connection *connection = memory_allocate_zeroed(1, sizeof *connection);
  int64_t statement_timeout_ms = options->database->statement_timeout_ms;
  connection->options = *options;
  copy_setup(connection, options->setup);
  copy_statements(connection, options->statements, options->statement_count);
  if (db_workload_keeps_session(options->workload)) {
    db_pool_assign(pool_of(connection), connection);
  } else {
    connection->settings_sql = session_settings_switch_sql(options->setup, statement_timeout_ms);
  }
  connection->sender =
      (struct db_sender){.statements = connection->statements,
                         .settings_sql = connection->settings_sql,
                         .response_timeout_ms = options->response_timeout_ms
                                                    ? options->response_timeout_ms
                                                    : statement_timeout_ms + RESPONSE_GRACE_MS};
  return connection;
}

void db_connection_close(struct db_connection *connection) {
  db_pool_remove(pool_of(connection), connection);
  for (char **text = connection->setup; *text; text++) free(*text);
  for (unsigned i = 0; i < connection->options.statement_count; i++) free(connection->names[i]);
  free(connection->setup);
  free(connection->names);
  free(connection->statements);
  free(connection->settings_sql);
  free(connection);
}
