/* Owns a PGconn, its watchers and the queue of batches in flight.
 *
 * All state transitions go through set_state(). Only one thread uses the PGconn at a time: a worker
 * while connecting or in DB_BULK, otherwise the event loop. */
#include "db/session.h"

#include <assert.h>
#include <ev.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <uthash.h>

#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/worker.h"
#include "db/batch.h"
#include "db/bulk.h"
#include "db/connect.h"
#include "db/database.h"
#include "db/health.h"
#include "db/primary.h"
#include "db/transport_check.h"

/* Parameters of a batch above this many bytes are sent by a worker. */
#define BULK_PARAMETER_BYTES (1u << 20)

/* A worker takes over an incomplete result once this many bytes have arrived. After libpq has
 * allocated space for a large row, it keeps reading as long as the server sends. With a threshold
 * of 512 KiB, an 8 MiB row blocked the loop for 5 ms. With 32 KiB, a typical page of records would
 * go through a worker, which costs more than receiving it on the loop. */
#define BULK_RESULT_BYTES (128u << 10)

/* libpq's buffers grow to the largest message and never shrink. After a message of this size, the
 * connection is replaced when it is next idle. */
#define BLOATED_MESSAGE_BYTES (8u << 20)

/* A statement that is prepared in a shared session. */
struct prepared {
  UT_hash_handle hh;
  unsigned position; /* in the preamble that prepares it */
  bool is_confirmed;
  char name[];
};

/* The transaction that readies a shared session for a batch. The batch is held back until it has
 * committed, because it must never run with the previous sender's isolation level or durability. */
struct preamble {
  struct db_batch batch;
  struct db_session *session;
  struct db_batch *held; /* NULL if no preamble is in flight */
  const struct db_call *calls;
  unsigned count;
};

struct db_session {
  const struct db_session_options *options;
  enum db_connection_state state;
  PGconn *pg;
  ev_io read_watcher;
  ev_io write_watcher;
  ev_timer response_timer;
  struct deferred deferred; /* handles a failure inside db_session_send() */
  struct db_batch *head;    /* in flight, oldest first */
  struct db_batch **tail;
  unsigned in_flight;
  size_t largest_message;
  bool is_connecting; /* a worker is making an attempt */
  bool is_failing;    /* about to be lost: nothing more is sent */
  bool dispatching;   /* callbacks are running */
  bool was_read_only; /* the primary has been read-only during this connection */
  struct db_connect connect;
  struct db_server_identity server;
  struct primary_observer observer;
  char termination_notice[200]; /* the server's termination notice, if any */
  size_t unparsed;              /* bytes received since the last complete result */
  struct db_bulk bulk;
  char *settings_sql; /* as last applied; NULL if none or unknown */
  struct prepared *prepared;
  struct preamble preamble;
  struct metric_series *statements_total;
};

static void lose_session(struct db_session *session, const char *reason);

static void set_state(struct db_session *session, enum db_connection_state state) {
  switch (state) {
    case DB_CONNECTING:
      assert(session->state == DB_READY || session->state == DB_CONNECTING);
      break;
    case DB_READY:
      assert(session->state == DB_CONNECTING || session->state == DB_DOWN ||
             session->state == DB_BULK);
      break;
    case DB_BULK:
      assert(session->state == DB_READY);
      break;
    case DB_DOWN:
      assert(session->state == DB_CONNECTING || session->state == DB_DOWN);
      break;
    case DB_CLOSED:
      break;
  }
  session->state = state;
}

enum db_connection_state db_session_state(const struct db_session *session) {
  return session->state;
}

bool db_session_can_send(const struct db_session *session) {
  return session->state == DB_READY && !session->is_failing && session->preamble.held == NULL;
}

/* A preamble counts in place of the batch that it holds back. */
unsigned db_session_in_flight(const struct db_session *session, const struct db_sender *sender) {
  unsigned count = 0;
  for (const struct db_batch *batch = session->head; batch; batch = batch->next) {
    count += batch->sender == sender;
  }
  return count;
}

bool db_session_is_busy(const struct db_session *session) {
  return session->head != NULL || session->dispatching;
}

bool db_session_has_settings(const struct db_session *session, const struct db_sender *sender) {
  return session->settings_sql && strcmp(session->settings_sql, sender->settings_sql) == 0;
}

/* ------------------------------------------------------------------ batches */

static void enqueue_batch(struct db_session *session, struct db_batch *batch, unsigned count) {
  assert(session->state == DB_READY);
  db_batch_begin(batch, count);
  *session->tail = batch;
  session->tail = &batch->next;
  session->in_flight++;
}

static struct db_batch *dequeue_batch(struct db_session *session) {
  struct db_batch *batch = session->head;
  assert(batch != NULL && session->in_flight > 0);
  if (batch->failed) {
    db_health_report_error(session->options->database->health, batch->failure.sqlstate,
                           batch->failure.message);
  }
  session->head = batch->next;
  if (session->head == NULL) session->tail = &session->head;
  session->in_flight--;
  return batch;
}

/* ------------------------------------------------------------------ watching the socket */

static void watch_socket(struct db_session *session) {
  int socket = PQsocket(session->pg);
  ev_io_set(&session->read_watcher, socket, EV_READ);
  ev_io_set(&session->write_watcher, socket, EV_WRITE);
  ev_io_start(session->options->database->loop, &session->read_watcher);
}

static void unwatch_socket(struct db_session *session) {
  ev_io_stop(session->options->database->loop, &session->read_watcher);
  ev_io_stop(session->options->database->loop, &session->write_watcher);
}

static void restart_response_timer(struct db_session *session) {
  ev_timer_stop(session->options->database->loop, &session->response_timer);
  if (session->head == NULL) return;
  ev_timer_set(&session->response_timer,
               (double)session->head->sender->response_timeout_ms / 1000.0, 0.);
  ev_timer_start(session->options->database->loop, &session->response_timer);
}

/* False when the connection is broken. */
static bool flush_output(struct db_session *session) {
  int pending = PQflush(session->pg);
  if (pending < 0) return false;
  if (pending > 0) {
    ev_io_start(session->options->database->loop, &session->write_watcher);
  } else {
    ev_io_stop(session->options->database->loop, &session->write_watcher);
  }
  return true;
}

/* Processes the results that have arrived. Returns false if the connection is broken. */
static bool drain_results(struct db_session *session) {
  while (session->head != NULL && !PQisBusy(session->pg)) {
    struct db_batch *batch = session->head;
    PGresult *result = PQgetResult(session->pg);
    if (result == NULL) { /* the end of one statement's results */
      if (batch->completed < batch->call_count) batch->completed++;
      db_batch_expect_call(batch, session->pg);
      if (PQstatus(session->pg) == CONNECTION_BAD) return false;
      continue;
    }
    if (PQresultStatus(result) != PGRES_SINGLE_TUPLE) session->unparsed = 0;
    if (PQresultStatus(result) == PGRES_PIPELINE_SYNC) {
      PQclear(result);
      bool is_last = db_batch_ends_connection(batch);
      dequeue_batch(session);
      restart_response_timer(session);
      if (is_last) session->is_failing = true; /* the callback must send nothing new */
      db_batch_complete(batch);
      if (is_last) return false;
      if (session->state != DB_READY) return true; /* the callback lent it to a worker */
      continue;
    }
    db_batch_take(batch, result);
    PQclear(result);
    if (PQstatus(session->pg) == CONNECTION_BAD) return false;
  }
  return true;
}

static void drain_notifications(struct db_session *session) {
  PGnotify *notification;
  while (session->state == DB_READY && (notification = PQnotifies(session->pg)) != NULL) {
    session->options->on_notify(session->options->owner, notification->relname,
                                notification->extra);
    PQfreemem(notification);
  }
}

/* Processes all that libpq has received. It parses a notification only after the results before it,
 * and the socket does not become readable for it again ("Asynchronous Notification" in its manual).
 */
static bool drain_input(struct db_session *session) {
  drain_notifications(session);
  bool healthy = session->state != DB_READY || drain_results(session);
  drain_notifications(session);
  return healthy;
}

/* Applies a reconnect that had to wait until the callbacks returned. */
static void end_dispatch(struct db_session *session, bool healthy) {
  session->dispatching = false;
  if (!healthy && session->pg != NULL) {
    const char *message = PQerrorMessage(session->pg);
    lose_session(session, message && *message ? message : "the connection was closed");
  } else if (session->largest_message > BLOATED_MESSAGE_BYTES && session->head == NULL &&
             session->state == DB_READY) {
    lose_session(session, NULL);
  }
  session->options->on_progress(session->options->owner);
}

static void on_writable(struct ev_loop *loop, ev_io *watcher, int events) {
  struct db_session *session = watcher->data;
  (void)loop;
  (void)events;
  if (!flush_output(session)) lose_session(session, PQerrorMessage(session->pg));
}

static void on_response_timeout(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_session *session = timer->data;
  (void)loop;
  (void)events;
  if (session->state == DB_READY) lose_session(session, "timed out waiting for PostgreSQL");
}

static void on_notice(void *argument, const PGresult *result) {
  struct db_session *session = argument;
  const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  if (sqlstate == NULL) return;
  if (session->head != NULL && db_is_cancelled_wait(result)) {
    session->head->wait_was_cancelled = true;
    return;
  }
  const char *reason = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  if (db_fault_of(sqlstate) == DB_FAULT_UNAVAILABLE) {
    snprintf(session->termination_notice, sizeof session->termination_notice, "%s",
             reason ? reason : "");
  } else if (strncmp(sqlstate, "00", 2) != 0) {
    report_event(REPORT_WARN, "warning from PostgreSQL", "sqlstate", sqlstate, "reason", reason,
                 NULL);
  }
}

/* ------------------------------------------------------------------ large batches, on a worker */

/* The callback may send another bulk batch, which overwrites `session->bulk`. Do not read it
 * afterwards. */
static void report_bulk(struct db_session *session, struct db_batch *batch, bool is_broken,
                        bool was_rejected) {
  if (!is_broken) {
    session->is_failing = db_batch_ends_connection(batch);
    db_batch_complete(batch);
  } else if (was_rejected) {
    db_batch_complete(batch); /* a call failed before the disconnect, so nothing was committed */
  } else {
    /* A fatal error after the last call may have come after the commit. */
    db_batch_lose(batch, "the connection to PostgreSQL was lost");
  }
}

/* Passes the results to their batch. Returns true if PostgreSQL reported that a call failed. */
static bool take_bulk_results(struct db_session *session, struct db_batch *batch) {
  struct db_bulk *bulk = &session->bulk;
  for (batch->completed = 0; batch->completed < bulk->count; batch->completed++) {
    PGresult *result = bulk->results[batch->completed];
    if (result) db_batch_take(batch, result);
    PQclear(result);
  }
  bool was_rejected = batch->failed && batch->failure.fault != DB_FAULT_LOST;
  if (bulk->sync_result) db_batch_take_error(batch, bulk->sync_result);
  PQclear(bulk->sync_result);
  free(bulk->results);
  return was_rejected;
}

static struct db_session *session_of_job(struct worker_job *job) {
  return container_of(job, struct db_session, bulk.job);
}

static void bulk_done(struct worker_job *job) {
  struct db_session *session = session_of_job(job);
  struct db_bulk *bulk = &session->bulk;
  struct db_batch *batch = bulk->batch;
  assert(session->state == DB_BULK && batch == session->head);
  set_state(session, DB_READY);
  session->dispatching = true;
  session->unparsed = 0;
  if (bulk->largest_row > session->largest_message) {
    session->largest_message = bulk->largest_row;
  }
  bool is_broken = bulk->is_broken;
  bool was_rejected = take_bulk_results(session, batch);
  dequeue_batch(session);
  session->is_failing = is_broken; /* callbacks must send nothing on it */
  if (!is_broken) watch_socket(session);
  report_bulk(session, batch, is_broken, was_rejected);
  bool healthy = !is_broken && !session->is_failing;
  if (healthy && session->state == DB_READY) {
    /* The worker may have buffered results of later batches. */
    healthy = drain_input(session);
    if (session->state == DB_READY) restart_response_timer(session);
  }
  end_dispatch(session, healthy);
}

/* Lends the connection to a worker for the oldest batch. If `calls` is NULL, the worker only
 * receives the remaining results. */
static void lend_to_worker(struct db_session *session, const struct db_call *calls) {
  struct db_batch *batch = session->head;
  unwatch_socket(session);
  ev_timer_stop(session->options->database->loop, &session->response_timer);
  set_state(session, DB_BULK);
  session->bulk =
      (struct db_bulk){.job = {.run = db_bulk_run, .done = bulk_done},
                       .time_limit_ms = batch->sender->response_timeout_ms,
                       .workers = session->options->database->bulk_workers,
                       .pg = session->pg,
                       .batch = batch,
                       .statements = batch->sender->statements,
                       .calls = calls,
                       .count = batch->call_count,
                       .completed = batch->completed,
                       .results = memory_allocate_zeroed(batch->call_count, sizeof(PGresult *))};
  worker_pool_submit(session->options->database->bulk_workers, &session->bulk.job);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int events) {
  struct db_session *session = watcher->data;
  int waiting = 0;
  (void)loop;
  (void)events;
  if (ioctl(watcher->fd, FIONREAD, &waiting) == 0) session->unparsed += (size_t)waiting;
  if (session->head == NULL) session->unparsed = 0; /* notifications */
  if (session->unparsed > BULK_RESULT_BYTES && !session->is_failing) {
    lend_to_worker(session, NULL);
    return;
  }
  session->dispatching = true;
  bool healthy = PQconsumeInput(session->pg) == 1;
  /* Results received before a disconnect are valid, but their callbacks must not send. */
  if (!healthy) session->is_failing = true;
  healthy = drain_input(session) && healthy;
  if (healthy && session->state == DB_READY) {
    healthy = flush_output(session);
  }
  end_dispatch(session, healthy);
}

/* ------------------------------------------------------------------ sending */

static size_t parameter_bytes(const struct db_sender *sender, const struct db_call *calls,
                              unsigned count) {
  size_t total = 0;
  for (unsigned i = 0; i < count; i++) {
    const Oid *types = sender->statements[calls[i].statement].types;
    for (unsigned j = 0; types[j]; j++) total += (size_t)calls[i].parameters[j].length;
  }
  return total;
}

static void on_deferred(void *owner) {
  struct db_session *session = owner;
  if (session->is_failing) {
    session->is_failing = false;
    lose_session(session, PQerrorMessage(session->pg));
  }
}

/* Ends the newest batch with a Sync. `healthy` is false if libpq rejected one of its commands. */
static void send_sync(struct db_session *session, bool healthy) {
  if (!healthy || PQpipelineSync(session->pg) != 1 || !flush_output(session)) {
    session->is_failing = true;
    deferred_schedule(&session->deferred);
  }
  if (session->in_flight == 1) restart_response_timer(session);
}

static void send_calls(struct db_session *session, struct db_batch *batch,
                       const struct db_call *calls, unsigned count) {
  size_t bytes = parameter_bytes(batch->sender, calls, count);
  if (bytes > session->largest_message) session->largest_message = bytes;
  enqueue_batch(session, batch, count);
  metric_add(session->statements_total, count);
  if (bytes > BULK_PARAMETER_BYTES && session->in_flight == 1) {
    lend_to_worker(session, calls);
    return;
  }
  bool healthy = true;
  for (unsigned i = 0; i < count && healthy; i++) {
    healthy = db_send_call(session->pg, batch->sender->statements, &calls[i]);
  }
  db_batch_expect_call(batch, session->pg);
  send_sync(session, healthy);
}

/* ------------------------------------------------------------------ switching between senders */

/* Prepared statements survive a rollback, so those before `failed_position` remain. */
static void confirm_prepared(struct db_session *session, unsigned failed_position) {
  struct prepared *prepared, *next;
  HASH_ITER(hh, session->prepared, prepared, next) {
    if (prepared->is_confirmed || prepared->position < failed_position) {
      prepared->is_confirmed = true;
      continue;
    }
    HASH_DEL(session->prepared, prepared);
    free(prepared);
  }
}

static void forget_settings(struct db_session *session) {
  free(session->settings_sql);
  session->settings_sql = NULL;
}

static void forget_prepared(struct db_session *session) {
  struct prepared *prepared, *next;
  HASH_ITER(hh, session->prepared, prepared, next) {
    HASH_DEL(session->prepared, prepared);
    free(prepared);
  }
}

static void on_preamble_done(struct db_batch *batch, enum db_outcome outcome,
                             const struct db_failure *failure) {
  struct preamble *preamble = container_of(batch, struct preamble, batch);
  struct db_session *session = preamble->session;
  struct db_batch *held = preamble->held;
  assert(held != NULL);
  preamble->held = NULL;
  confirm_prepared(session, outcome == DB_ROLLED_BACK ? failure->call : UINT_MAX);
  if (outcome != DB_COMMITTED) {
    forget_settings(session);
    struct db_failure of_held = *failure;
    of_held.call = 0;
    db_batch_begin(held, preamble->count);
    held->on_done(held, outcome, &of_held);
  } else if (db_session_can_send(session)) {
    send_calls(session, held, preamble->calls, preamble->count);
  } else {
    db_batch_begin(held, preamble->count);
    db_batch_lose(held, "the connection to PostgreSQL was lost");
  }
}

/* A reload may turn the setting off before the session is replaced. A write would then expire the
 * members and transactions that could not be renewed; only a new session gives them time. */
static const char stay_read_only_sql[] = "SET default_transaction_read_only = on";

/* Queues the commands that the session needs before the calls, and returns their number. */
static unsigned queue_preamble(struct db_session *session, const struct db_sender *sender,
                               const struct db_call *calls, unsigned count, bool *healthy) {
  unsigned commands = 0;
  if (!db_session_has_settings(session, sender)) {
    forget_settings(session);
    session->settings_sql = memory_copy_text(sender->settings_sql);
    char *sql = db_tag_statement(&session->connect, sender->settings_sql);
    *healthy = PQsendQueryParams(session->pg, sql, 0, NULL, NULL, NULL, NULL, 1) == 1;
    free(sql);
    metric_add(session->statements_total, 1);
    commands++;
    if (session->was_read_only) {
      sql = db_tag_statement(&session->connect, stay_read_only_sql);
      *healthy = *healthy && PQsendQueryParams(session->pg, sql, 0, NULL, NULL, NULL, NULL, 1) == 1;
      free(sql);
      commands++;
    }
  }
  for (unsigned i = 0; i < count; i++) {
    const struct db_statement *statement = &sender->statements[calls[i].statement];
    size_t length = strlen(statement->name);
    struct prepared *prepared;
    HASH_FIND(hh, session->prepared, statement->name, length, prepared);
    if (prepared) continue;
    prepared = memory_allocate_zeroed(1, sizeof *prepared + length);
    prepared->position = commands++;
    memcpy(prepared->name, statement->name, length);
    HASH_ADD_KEYPTR(hh, session->prepared, prepared->name, length, prepared);
    *healthy = *healthy && db_send_prepare(&session->connect, session->pg, statement);
  }
  return commands;
}

void db_session_send(struct db_session *session, const struct db_sender *sender,
                     struct db_batch *batch, const struct db_call *calls, unsigned count) {
  assert(db_session_can_send(session) && count > 0);
  batch->sender = sender;
  bool healthy = true;
  unsigned commands =
      sender->settings_sql ? queue_preamble(session, sender, calls, count, &healthy) : 0;
  if (commands == 0) {
    send_calls(session, batch, calls, count);
    return;
  }
  session->preamble = (struct preamble){.batch = {.on_done = on_preamble_done, .sender = sender},
                                        .session = session,
                                        .held = batch,
                                        .calls = calls,
                                        .count = count};
  enqueue_batch(session, &session->preamble.batch, commands);
  send_sync(session, healthy);
}

/* ------------------------------------------------------------------ connecting and reconnecting */

/* Returns why the state of the primary ends the connection (db/primary.h), or NULL. */
static const char *find_reason_to_leave(const struct db_session *session) {
  const struct database *database = session->options->database;
  if (!primary_is(database->primary, session->server)) return "the server is no longer the primary";
  if (!session->was_read_only) return NULL;
  if (!database->health->is_read_only)
    return "reconnecting, because the primary accepts writes again";
  return session->options->needs_writes ? db_server_is_read_only : NULL;
}

/* Drops a connection without waiting, since a former primary may never respond. */
static void follow_primary(struct primary_observer *observer) {
  struct db_session *session = container_of(observer, struct db_session, observer);
  const struct database *database = session->options->database;
  if (database->health->is_read_only && !database->is_standby) {
    session->was_read_only = true;
    forget_settings(session);
  }
  const char *reason = find_reason_to_leave(session);
  if (reason == NULL) return;
  if (session->state == DB_BULK) {
    atomic_store(&session->bulk.is_cancelled, true);
  } else if (session->state == DB_READY) {
    lose_session(session, reason);
  }
}

static void connect_done(struct db_connect *connect) {
  struct db_session *session = connect->owner;
  const struct db_session_options *options = session->options;
  session->is_connecting = false;
  if (connect->pg == NULL) {
    set_state(session, DB_DOWN);
    if (connect->is_schema_newer)
      db_health_report_upgrade(options->database->health, connect->error);
    options->on_state(options->owner, false, connect->error);
    free(connect->error);
    return;
  }
  session->was_read_only = false;
  session->pg = connect->pg;
  session->server = connect->server;
  session->largest_message = 0;
  PQsetNoticeReceiver(session->pg, on_notice, session);
  db_warn_if_unverified(session->pg);
  set_state(session, DB_READY);
  watch_socket(session);
  drain_notifications(session);
  options->on_state(options->owner, true, NULL);
  struct primary *primary = options->database->primary;
  if (!options->database->is_standby && primary_is(primary, session->server))
    primary_set_read_only(primary, connect->is_read_only);
  primary_notify_observers(primary);
  follow_primary(&session->observer); /* a failover may have happened during setup */
}

/* The worker first closes `lost` (may be NULL), because freeing large buffers is slow. */
static void start_connecting(struct db_session *session, PGconn *lost) {
  const struct db_session_options *options = session->options;
  session->is_connecting = true;
  session->connect = (struct db_connect){
      .database = options->database,
      .setup = options->setup,
      .statements = options->statements,
      .statement_count = options->statement_count,
      .needs_writes = options->needs_writes,
      /* Only a shared session continues the broker's contact. */
      .contact_since_us = options->statements ? 0 : options->database->health->contact_since_us,
      .done = connect_done,
      .lost = lost,
      .owner = session};
  db_connect_start(&session->connect);
}

bool db_session_needs_connect(const struct db_session *session) {
  return session->pg == NULL && !session->is_connecting;
}

void db_session_connect(struct db_session *session) {
  assert(db_session_needs_connect(session));
  start_connecting(session, NULL);
}

/* Detaches the PGconn, which the caller must close. */
static PGconn *detach_pg(struct db_session *session) {
  PGconn *pg = session->pg;
  unwatch_socket(session);
  ev_timer_stop(session->options->database->loop, &session->response_timer);
  deferred_stop(&session->deferred);
  forget_settings(session);
  forget_prepared(session);
  session->is_failing = false;
  session->unparsed = 0;
  session->pg = NULL;
  return pg;
}

/* Reports all batches in flight as lost. Their callbacks may send on other sessions. */
static void fail_in_flight(struct db_session *session, const char *reason) {
  struct db_batch *batch = session->head;
  session->head = NULL;
  session->tail = &session->head;
  session->in_flight = 0;
  while (batch != NULL) {
    struct db_batch *next = batch->next;
    db_batch_lose(batch, reason);
    batch = next;
  }
}

/* Reconnects. A NULL `reason` means a planned replacement of an idle connection, which is not
 * reported. */
static void lose_session(struct db_session *session, const char *reason) {
  const struct db_session_options *options = session->options;
  char *text = db_one_line(*session->termination_notice ? session->termination_notice
                           : reason                     ? reason
                                                        : "");
  session->termination_notice[0] = '\0';
  PGconn *lost = detach_pg(session);
  set_state(session, DB_CONNECTING);
  session->dispatching = true;
  if (reason) options->on_state(options->owner, false, text);
  fail_in_flight(session, "the connection to PostgreSQL was lost");
  session->dispatching = false;
  free(text);
  start_connecting(session, lost);
  options->on_progress(options->owner);
}

void db_session_drop(struct db_session *session, const char *reason) {
  assert(!session->dispatching);
  if (session->state == DB_READY) lose_session(session, reason);
}

struct db_session *db_session_create(const struct db_session_options *options) {
  struct db_session *session = memory_allocate_zeroed(1, sizeof *session);
  session->options = options;
  session->state = DB_CONNECTING;
  session->tail = &session->head;
  session->statements_total =
      metric_plain_counter("pgcursus_database_statements_total", "Statements sent to PostgreSQL.");
  ev_io_init(&session->read_watcher, on_readable, -1, EV_READ);
  ev_io_init(&session->write_watcher, on_writable, -1, EV_WRITE);
  ev_timer_init(&session->response_timer, on_response_timeout, 0., 0.);
  deferred_init(&session->deferred, options->database->loop, on_deferred, session);
  session->read_watcher.data = session->write_watcher.data = session;
  session->response_timer.data = session;
  session->observer.on_change = follow_primary;
  primary_add_observer(options->database->primary, &session->observer);
  return session;
}

void db_session_close(struct db_session *session) {
  assert(!session->is_connecting && !session->dispatching && session->state != DB_BULK);
  if (session->pg) PQfinish(detach_pg(session));
  set_state(session, DB_CLOSED);
  fail_in_flight(session, "the broker is shutting down");
  primary_remove_observer(session->options->database->primary, &session->observer);
  free(session);
}
