/* One PostgreSQL session: a PGconn in pipeline mode. Only the modules of db/ use it.
 *
 * A lost session makes one attempt to reconnect. Its owner starts all other attempts. */
#ifndef PGCURSUS_DB_SESSION_H
#define PGCURSUS_DB_SESSION_H

#include "db/connection.h"

struct db_session;

/* The needs of the connection that sends a batch. Must outlive its batches. */
struct db_sender {
  const struct db_statement *statements; /* a name must identify the SQL among all senders */
  /* Switches a shared session to the sender's settings. NULL if the session was opened with the
   * sender's settings and statements. */
  const char *settings_sql;
  int64_t response_timeout_ms;
};

/* Not copied. Must not change once the session has begun to connect. */
struct db_session_options {
  const struct database *database;
  const char *const *setup; /* NULL-terminated; may be NULL */
  const struct db_statement *statements;
  unsigned statement_count;
  bool needs_writes; /* the session is not established while the primary is read-only */
  /* No callback may close the session. */
  void (*on_state)(void *owner, bool ready, const char *reason);
  void (*on_notify)(void *owner, const char *channel, const char *payload); /* if it listens */
  void (*on_progress)(void *owner); /* the session may no longer be busy */
  void *owner;
};

/* The session is DB_CONNECTING, but waits for db_session_connect(). */
struct db_session *db_session_create(const struct db_session_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* True if the session is neither established nor making an attempt. */
bool db_session_needs_connect(const struct db_session *session);
void db_session_connect(struct db_session *session);

/* Treats an established connection as lost. Not for the session's own callbacks. */
void db_session_drop(struct db_session *session, const char *reason);

enum db_connection_state db_session_state(const struct db_session *session);
bool db_session_can_send(const struct db_session *session);
unsigned db_session_in_flight(const struct db_session *session, const struct db_sender *sender);

/* True while a batch is in flight or its callback runs, since that may send a follow-up. */
bool db_session_is_busy(const struct db_session *session);

bool db_session_has_settings(const struct db_session *session, const struct db_sender *sender);

/* Like db_connection_send(). First applies the sender's settings and prepares the statements that
 * are new to the session. If that fails, the batch fails without being sent. */
void db_session_send(struct db_session *session, const struct db_sender *sender,
                     struct db_batch *batch, const struct db_call *calls, unsigned count);

/* Reports batches in flight as DB_UNKNOWN. Requires that no worker and no callback is using the
 * session. */
void db_session_close(struct db_session *session);

#endif
