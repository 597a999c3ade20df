/* Owns a PGconn, its watchers and the queue of batches in flight.
 *
 * All state transitions go through set_state(). Only one thread uses the PGconn at a time: a worker
 * while connecting or in DB_BULK, otherwise the event loop. */
#include "db/connection.h"

#include <assert.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/clock.h"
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

#define RETRY_FIRST_MS 50
#define RESPONSE_GRACE_MS 5000

struct db_connection {
  struct db_connection_options options;
  enum db_connection_state state;
  PGconn *pg;
  ev_io read_watcher;
  ev_io write_watcher;
  ev_timer retry_timer;
  ev_timer response_timer;
  struct deferred deferred; /* handles a failure inside db_connection_send() */
  int64_t retry_delay_ms;
  struct db_batch *head; /* in flight, oldest first */
  struct db_batch **tail;
  unsigned in_flight;
  size_t largest_message;
  bool was_ready;  /* as last reported */
  bool is_failing; /* about to be lost: nothing more is sent */
  bool close_requested;
  bool dispatching; /* callbacks are running, so closing is postponed */
  struct db_connect connect;
  struct db_server_identity server;
  struct primary_observer observer;
  char termination_notice[200]; /* the server's termination notice, if any */
  size_t unparsed;              /* bytes received since the last complete result */
  struct db_bulk bulk;
  char **setup; /* ended by NULL */
  struct db_statement *statements;
  struct metric_series *statements_total;
};

static void start_connecting(struct db_connection *connection, PGconn *lost);
static void finish_closing(struct db_connection *connection, bool worker_has_it);
static void free_connection(struct db_connection *connection);
static void lose_connection(struct db_connection *connection, const char *reason);

static void set_state(struct db_connection *connection, enum db_connection_state state) {
  switch (state) {
    case DB_CONNECTING:
      assert(connection->state == DB_READY || connection->state == DB_CONNECTING);
      break;
    case DB_READY:
      assert(connection->state == DB_CONNECTING || connection->state == DB_DOWN ||
             connection->state == DB_BULK);
      break;
    case DB_BULK:
      assert(connection->state == DB_READY);
      break;
    case DB_DOWN:
      assert(connection->state == DB_CONNECTING || connection->state == DB_DOWN);
      break;
    case DB_CLOSED:
      break;
  }
  connection->state = state;
}

enum db_connection_state db_connection_state(const struct db_connection *connection) {
  return connection->state;
}

bool db_connection_can_send(const struct db_connection *connection) {
  return connection->state == DB_READY && !connection->is_failing;
}

unsigned db_connection_in_flight(const struct db_connection *connection) {
  return connection->in_flight;
}

/* ------------------------------------------------------------------ batches */

static void enqueue_batch(struct db_connection *connection, struct db_batch *batch,
                          unsigned count) {
  db_batch_begin(batch, count);
  *connection->tail = batch;
  connection->tail = &batch->next;
  connection->in_flight++;
}

static struct db_batch *dequeue_batch(struct db_connection *connection) {
  struct db_batch *batch = connection->head;
  connection->head = batch->next;
  if (connection->head == NULL) connection->tail = &connection->head;
  connection->in_flight--;
  return batch;
}

/* ------------------------------------------------------------------ watching the socket */

static void watch_socket(struct db_connection *connection) {
  int socket = PQsocket(connection->pg);
  ev_io_set(&connection->read_watcher, socket, EV_READ);
  ev_io_set(&connection->write_watcher, socket, EV_WRITE);
  ev_io_start(connection->options.database->loop, &connection->read_watcher);
}

static void unwatch_socket(struct db_connection *connection) {
  ev_io_stop(connection->options.database->loop, &connection->read_watcher);
  ev_io_stop(connection->options.database->loop, &connection->write_watcher);
}

static void restart_response_timer(struct db_connection *connection) {
  ev_timer_stop(connection->options.database->loop, &connection->response_timer);
  if (connection->head == NULL) return;
  ev_timer_set(&connection->response_timer,
               (double)connection->options.response_timeout_ms / 1000.0, 0.);
  ev_timer_start(connection->options.database->loop, &connection->response_timer);
}

/* False when the connection is broken. */
static bool flush_output(struct db_connection *connection) {
  int pending = PQflush(connection->pg);
  if (pending < 0) return false;
  if (pending > 0) {
    ev_io_start(connection->options.database->loop, &connection->write_watcher);
  } else {
    ev_io_stop(connection->options.database->loop, &connection->write_watcher);
  }
  return true;
}

/* Processes the results that have arrived. Returns false if the connection is broken. */
static bool drain_results(struct db_connection *connection) {
  while (connection->head != NULL && !PQisBusy(connection->pg)) {
    struct db_batch *batch = connection->head;
    PGresult *result = PQgetResult(connection->pg);
    if (result == NULL) { /* the end of one statement's results */
      if (batch->completed < batch->call_count) batch->completed++;
      db_batch_expect_call(batch, connection->pg);
      if (PQstatus(connection->pg) == CONNECTION_BAD) return false;
      continue;
    }
    if (PQresultStatus(result) != PGRES_SINGLE_TUPLE) connection->unparsed = 0;
    if (PQresultStatus(result) == PGRES_PIPELINE_SYNC) {
      PQclear(result);
      bool is_last = db_batch_ends_connection(batch);
      dequeue_batch(connection);
      restart_response_timer(connection);
      if (is_last) connection->is_failing = true; /* the callback must send nothing new */
      db_batch_complete(batch);
      if (is_last) return false;
      if (connection->state != DB_READY) return true; /* the callback lent it to a worker */
      continue;
    }
    db_batch_take(batch, result);
    PQclear(result);
    if (PQstatus(connection->pg) == CONNECTION_BAD) return false;
  }
  return true;
}

static void drain_notifications(struct db_connection *connection) {
  PGnotify *notification;
  while ((notification = PQnotifies(connection->pg)) != NULL) {
    if (connection->options.on_notify) {
      connection->options.on_notify(connection->options.owner, notification->relname,
                                    notification->extra);
    }
    PQfreemem(notification);
  }
}

/* Applies a close or reconnect that had to wait until the callbacks returned. */
static void end_dispatch(struct db_connection *connection, bool healthy) {
  connection->dispatching = false;
  if (connection->close_requested) {
    connection->close_requested = false;
    db_connection_close(connection);
  } else if (!healthy && connection->pg != NULL) {
    const char *message = PQerrorMessage(connection->pg);
    lose_connection(connection, message && *message ? message : "the connection was closed");
  } else if (connection->largest_message > BLOATED_MESSAGE_BYTES && connection->head == NULL &&
             connection->state == DB_READY) {
    lose_connection(connection, NULL);
  }
}

static void on_writable(struct ev_loop *loop, ev_io *watcher, int events) {
  struct db_connection *connection = watcher->data;
  (void)loop;
  (void)events;
  if (!flush_output(connection)) lose_connection(connection, PQerrorMessage(connection->pg));
}

static void on_response_timeout(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_connection *connection = timer->data;
  (void)loop;
  (void)events;
  if (connection->state == DB_READY)
    lose_connection(connection, "timed out waiting for PostgreSQL");
}

static void on_notice(void *argument, const PGresult *result) {
  struct db_connection *connection = argument;
  const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  if (sqlstate == NULL) return;
  if (connection->head != NULL && db_is_cancelled_wait(result)) {
    connection->head->wait_was_cancelled = true;
    return;
  }
  const char *reason = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  if (db_fault_of(sqlstate) == DB_FAULT_UNAVAILABLE) {
    snprintf(connection->termination_notice, sizeof connection->termination_notice, "%s",
             reason ? reason : "");
  } else if (strncmp(sqlstate, "00", 2) != 0) {
    report_event(REPORT_WARN, "warning from PostgreSQL", "sqlstate", sqlstate, "reason", reason,
                 NULL);
  }
}

/* ------------------------------------------------------------------ large batches, on a worker */

/* The callback may send another bulk batch, which overwrites `connection->bulk`. Do not read it
 * afterwards. */
static void report_bulk(struct db_connection *connection, struct db_batch *batch, bool is_broken,
                        bool was_rejected) {
  if (!is_broken) {
    connection->is_failing = db_batch_ends_connection(batch);
    db_batch_complete(batch);
  } else if (was_rejected) {
    db_batch_complete(batch); /* a call failed before the disconnect, so nothing was committed */
  } else {
    /* A fatal error after the last call may have come after the commit. */
    db_batch_lose(batch, "the connection to PostgreSQL was lost");
  }
}

/* Passes the results to their batch. Returns true if PostgreSQL reported that a call failed. */
static bool take_bulk_results(struct db_connection *connection, struct db_batch *batch) {
  struct db_bulk *bulk = &connection->bulk;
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

static struct db_connection *connection_of_job(struct worker_job *job) {
  return (struct db_connection *)((char *)job - offsetof(struct db_connection, bulk));
}

static void bulk_done(struct worker_job *job) {
  struct db_connection *connection = connection_of_job(job);
  struct db_bulk *bulk = &connection->bulk;
  struct db_batch *batch = bulk->batch;
  set_state(connection, DB_READY);
  connection->dispatching = true;
  connection->unparsed = 0;
  if (bulk->largest_row > connection->largest_message) {
    connection->largest_message = bulk->largest_row;
  }
  bool is_broken = bulk->is_broken;
  bool was_rejected = take_bulk_results(connection, batch);
  dequeue_batch(connection);
  connection->is_failing = is_broken; /* callbacks must send nothing on it */
  if (!is_broken) watch_socket(connection);
  report_bulk(connection, batch, is_broken, was_rejected);
  bool healthy = !is_broken && !connection->is_failing;
  if (healthy && connection->state == DB_READY) {
    /* The worker may have buffered results of later batches. */
    healthy = drain_results(connection);
    if (connection->state == DB_READY) restart_response_timer(connection);
  }
  end_dispatch(connection, healthy);
}

/* Lends the connection to a worker for the oldest batch. If `calls` is NULL, the worker only
 * receives the remaining results. */
static void lend_to_worker(struct db_connection *connection, const struct db_call *calls) {
  struct db_batch *batch = connection->head;
  unwatch_socket(connection);
  ev_timer_stop(connection->options.database->loop, &connection->response_timer);
  set_state(connection, DB_BULK);
  connection->bulk =
      (struct db_bulk){.job = {.run = db_bulk_run, .done = bulk_done},
                       .time_limit_ms = connection->options.response_timeout_ms,
                       .workers = connection->options.database->bulk_workers,
                       .pg = connection->pg,
                       .batch = batch,
                       .statements = connection->options.statements,
                       .calls = calls,
                       .count = batch->call_count,
                       .completed = batch->completed,
                       .results = memory_allocate_zeroed(batch->call_count, sizeof(PGresult *))};
  worker_pool_submit(connection->options.database->bulk_workers, &connection->bulk.job);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int events) {
  struct db_connection *connection = watcher->data;
  int waiting = 0;
  (void)loop;
  (void)events;
  if (ioctl(watcher->fd, FIONREAD, &waiting) == 0) connection->unparsed += (size_t)waiting;
  if (connection->head == NULL) connection->unparsed = 0; /* notifications */
  if (connection->unparsed > BULK_RESULT_BYTES && !connection->is_failing) {
    lend_to_worker(connection, NULL);
    return;
  }
  connection->dispatching = true;
  bool healthy = PQconsumeInput(connection->pg) == 1;
  /* Results received before a disconnect are valid, but their callbacks must not send. */
  if (!healthy) connection->is_failing = true;
  drain_notifications(connection);
  healthy = drain_results(connection) && healthy;
  if (healthy && !connection->close_requested && connection->state == DB_READY) {
    healthy = flush_output(connection);
  }
  end_dispatch(connection, healthy);
}

/* ------------------------------------------------------------------ sending */

static size_t parameter_bytes(const struct db_connection *connection, const struct db_call *calls,
                              unsigned count) {
  size_t total = 0;
  for (unsigned i = 0; i < count; i++) {
    const Oid *types = connection->statements[calls[i].statement].types;
    for (unsigned j = 0; types[j]; j++) total += (size_t)calls[i].parameters[j].length;
  }
  return total;
}

static void on_deferred(void *owner) {
  struct db_connection *connection = owner;
  if (connection->is_failing) {
    connection->is_failing = false;
    lose_connection(connection, PQerrorMessage(connection->pg));
  }
}

void db_connection_send(struct db_connection *connection, struct db_batch *batch,
                        const struct db_call *calls, unsigned count) {
  assert(db_connection_can_send(connection) && count > 0);
  size_t bytes = parameter_bytes(connection, calls, count);
  if (bytes > connection->largest_message) connection->largest_message = bytes;
  enqueue_batch(connection, batch, count);
  metric_add(connection->statements_total, count);
  if (bytes > BULK_PARAMETER_BYTES && connection->in_flight == 1) {
    lend_to_worker(connection, calls);
    return;
  }
  bool healthy = true;
  for (unsigned i = 0; i < count && healthy; i++) {
    healthy = db_send_call(connection->pg, connection->options.statements, &calls[i]);
  }
  db_batch_expect_call(batch, connection->pg);
  healthy = healthy && PQpipelineSync(connection->pg) == 1 && flush_output(connection);
  if (!healthy) {
    connection->is_failing = true;
    deferred_schedule(&connection->deferred);
  }
  if (connection->in_flight == 1) restart_response_timer(connection);
}

/* ------------------------------------------------------------------ connecting and reconnecting */

static void report_state(struct db_connection *connection, bool ready, const char *reason) {
  const struct db_connection_options *options = &connection->options;
  if (options->is_needed) {
    db_health_report(options->database->health, connection->was_ready, ready, reason);
  }
  connection->was_ready = ready;
  if (options->on_state) options->on_state(connection, options->owner, ready, reason);
}

static void schedule_retry(struct db_connection *connection) {
  /* Jitter keeps brokers from reconnecting simultaneously after an outage. */
  double delay = (double)connection->retry_delay_ms / 1000.0 * (0.5 + drand48() / 2);
  ev_timer_set(&connection->retry_timer, delay, 0.);
  ev_timer_start(connection->options.database->loop, &connection->retry_timer);
  connection->retry_delay_ms *= 2;
  if (connection->retry_delay_ms > connection->options.database->retry_max_ms) {
    connection->retry_delay_ms = connection->options.database->retry_max_ms;
  }
}

/* Drops a connection to a former primary without waiting, since it may never respond. */
static void leave_old_primary(struct primary_observer *observer) {
  struct db_connection *connection =
      (struct db_connection *)((char *)observer - offsetof(struct db_connection, observer));
  if (primary_is(connection->options.database->primary, connection->server)) return;
  if (connection->state == DB_BULK) {
    atomic_store(&connection->bulk.is_cancelled, true);
  } else if (connection->state == DB_READY) {
    lose_connection(connection, "the server is no longer the primary");
  }
}

static void connect_done(struct db_connect *connect) {
  struct db_connection *connection = connect->owner;
  if (connection->state == DB_CLOSED) {
    PQfinish(connect->pg);
    free(connect->error);
    free_connection(connection);
    return;
  }
  if (connect->pg == NULL) {
    set_state(connection, DB_DOWN);
    connection->dispatching = true;
    report_state(connection, false, connect->error);
    connection->dispatching = false;
    free(connect->error);
    if (connection->close_requested) {
      finish_closing(connection, false);
    } else {
      schedule_retry(connection);
    }
    return;
  }
  connection->pg = connect->pg;
  connection->server = connect->server;
  connection->retry_delay_ms = RETRY_FIRST_MS;
  connection->largest_message = 0;
  PQsetNoticeReceiver(connection->pg, on_notice, connection);
  db_warn_if_unverified(connection->pg);
  set_state(connection, DB_READY);
  watch_socket(connection);
  drain_notifications(connection);
  report_state(connection, true, NULL);
  primary_notify_observers(connection->options.database->primary);
  leave_old_primary(&connection->observer); /* a failover may have happened during setup */
}

/* The worker first closes `lost` (may be NULL), because freeing large buffers is slow. */
static void start_connecting(struct db_connection *connection, PGconn *lost) {
  connection->connect = (struct db_connect){.database = connection->options.database,
                                            .setup = connection->options.setup,
                                            .statements = connection->options.statements,
                                            .statement_count = connection->options.statement_count,
                                            .done = connect_done,
                                            .lost = lost,
                                            .owner = connection};
  db_connect_start(&connection->connect);
}

static void on_retry(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  start_connecting(timer->data, NULL);
}

/* Detaches the PGconn, which the caller must close. */
static PGconn *detach_pg(struct db_connection *connection) {
  PGconn *pg = connection->pg;
  unwatch_socket(connection);
  ev_timer_stop(connection->options.database->loop, &connection->response_timer);
  deferred_stop(&connection->deferred);
  connection->is_failing = false;
  connection->unparsed = 0;
  connection->pg = NULL;
  return pg;
}

/* Reports all batches in flight as lost. Their callbacks may send on other connections. */
static void fail_in_flight(struct db_connection *connection, const char *reason) {
  struct db_batch *batch = connection->head;
  connection->head = NULL;
  connection->tail = &connection->head;
  connection->in_flight = 0;
  while (batch != NULL) {
    struct db_batch *next = batch->next;
    db_batch_lose(batch, reason);
    batch = next;
  }
}

/* If a worker is still connecting, connect_done() frees the connection. */
static void finish_closing(struct db_connection *connection, bool worker_has_it) {
  set_state(connection, DB_CLOSED);
  fail_in_flight(connection, "the broker is shutting down");
  if (!worker_has_it) free_connection(connection);
}

/* Reconnects. A NULL `reason` means a planned replacement of an idle connection, which is not
 * reported. */
static void lose_connection(struct db_connection *connection, const char *reason) {
  char *text = db_one_line(*connection->termination_notice ? connection->termination_notice
                           : reason                        ? reason
                                                           : "");
  connection->termination_notice[0] = '\0';
  PGconn *lost = detach_pg(connection);
  set_state(connection, DB_CONNECTING);
  connection->dispatching = true;
  if (reason) report_state(connection, false, text);
  fail_in_flight(connection, "the connection to PostgreSQL was lost");
  connection->dispatching = false;
  free(text);
  if (connection->close_requested) {
    PQfinish(lost);
    finish_closing(connection, false);
    return;
  }
  start_connecting(connection, lost);
}

/* A worker may still be connecting when the owner has closed the connection and freed its own
 * arrays. */
static void copy_arrays(struct db_connection *connection) {
  const struct db_connection_options *options = &connection->options;
  unsigned count = 0;
  while (options->setup && options->setup[count]) count++;
  connection->setup = memory_allocate_zeroed(count + 1, sizeof *connection->setup);
  for (unsigned i = 0; i < count; i++) connection->setup[i] = memory_copy_text(options->setup[i]);
  size_t size = options->statement_count * sizeof *connection->statements;
  connection->statements = memory_allocate(size);
  if (size) memcpy(connection->statements, options->statements, size);
  connection->options.setup = (const char *const *)connection->setup;
  connection->options.statements = connection->statements;
}

static void free_connection(struct db_connection *connection) {
  primary_remove_observer(connection->options.database->primary, &connection->observer);
  for (char **text = connection->setup; *text; text++) free(*text);
  free(connection->setup);
  free(connection->statements);
  free(connection);
}

struct db_connection *db_connection_open(const struct db_connection_options *options) {
  struct db_connection *connection = memory_allocate_zeroed(1, sizeof *connection);
  connection->options = *options;
  copy_arrays(connection);
  if (options->response_timeout_ms == 0) {
    connection->options.response_timeout_ms =
        options->database->statement_timeout_ms + RESPONSE_GRACE_MS;
  }
  if (options->is_needed) db_health_add_connection(options->database->health);
  connection->state = DB_CONNECTING;
  connection->tail = &connection->head;
  connection->retry_delay_ms = RETRY_FIRST_MS;
  connection->statements_total =
      metric_with(metric_counter("pgcursus_database_statements_total",
                                 "Statements sent to PostgreSQL.", NULL, NULL),
                  NULL, NULL);
  ev_io_init(&connection->read_watcher, on_readable, -1, EV_READ);
  ev_io_init(&connection->write_watcher, on_writable, -1, EV_WRITE);
  ev_timer_init(&connection->retry_timer, on_retry, 0., 0.);
  ev_timer_init(&connection->response_timer, on_response_timeout, 0., 0.);
  deferred_init(&connection->deferred, options->database->loop, on_deferred, connection);
  connection->read_watcher.data = connection->write_watcher.data = connection;
  connection->retry_timer.data = connection->response_timer.data = connection;
  connection->observer.on_change = leave_old_primary;
  primary_add_observer(options->database->primary, &connection->observer);
  start_connecting(connection, NULL);
  return connection;
}

void db_connection_close(struct db_connection *connection) {
  if (connection->dispatching || connection->state == DB_BULK) {
    connection->close_requested = true;
    return;
  }
  enum db_connection_state state = connection->state;
  bool worker_has_it =
      (state == DB_CONNECTING || state == DB_DOWN) && !ev_is_active(&connection->retry_timer);
  ev_timer_stop(connection->options.database->loop, &connection->retry_timer);
  if (connection->pg) PQfinish(detach_pg(connection));
  finish_closing(connection, worker_has_it);
}
