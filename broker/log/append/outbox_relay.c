/* Calls run_relay() when it is due, and reports its results. The records are moved inside
 * PostgreSQL, and any that cannot be moved now stay in the outbox for a later call. */
#include "log/append/outbox_relay.h"

#include <ev.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"
#include "db/values.h"
#include "log/notification.h"
#include "log/notify.h"

#define MAX_WAIT_MS 1000 /* bounds the failover time, and the delay after a lost notification */
#define BROKER_IDLE_MAX_WAIT_MS 3000 /* while the broker is idle; below idle_session_timeout */
#define ERROR_PAUSE_US 1000000
#define RESPONSE_TIMEOUT_MS 15000
#define MAX_PARTITIONS 256 /* per result; see relay_step_partitions() */

/* idle_session_timeout releases the advisory lock if this broker hangs. */
static const char *const setup[] = {"SET statement_timeout = '10s'",
                                    "SET idle_session_timeout = '5s'", NULL};

enum statement { BECOME_RELAY, RUN_RELAY };

/* The result of RUN_RELAY has a row for each relay_result, and at least one. */
enum column {
  COLUMN_SCHEDULE, /* in the first row only; also the result of BECOME_RELAY */
  COLUMN_WAIT_US,
  COLUMN_DELAY_US,
  COLUMN_WAS_MISSED,
  COLUMN_ERROR_CODE,
  COLUMN_ERROR_MESSAGE,
  COLUMN_LOG_ID,
  COLUMN_PARTITION,
  COLUMN_END_OFFSET,
  COLUMN_RECORD_COUNT,
  COLUMN_TOPIC,
  COLUMN_DROPPED_COUNT,
  COLUMN_DUPLICATE_COUNT,
  COLUMN_REJECTION
};

static const struct db_statement statements[] = {
    [BECOME_RELAY] = {"outbox_lock", "SELECT pgcursus_internal.try_become_relay()", {0}},
    [RUN_RELAY] = {"outbox_relay",
                   "SELECT CASE WHEN coalesce(r.ordinality, 1) = 1 THEN o.schedule END, "
                   "(extract(epoch FROM o.wait) * 1000000)::bigint, o.delay_us, o.was_missed, "
                   "o.error_code, o.error_message, r.log_id, r.partition, r.end_offset, "
                   "r.record_count, r.topic, r.dropped_count, r.duplicate_count, r.rejection "
                   "FROM pgcursus_internal.run_relay($1, $2 * interval '1 ms', "
                   "$3 * interval '1 ms') o LEFT JOIN unnest(o.results) WITH ORDINALITY r ON true",
                   {DB_INFERRED, DB_INT4, DB_INT4}},
};

enum relay_state {
  RELAY_DISCONNECTED,
  RELAY_STANDING_BY, /* another broker has the lock; the timer causes the next attempt */
  RELAY_LOCKING,     /* BECOME_RELAY is in flight */
  RELAY_WAITING,     /* the timer or a notification causes the next call */
  RELAY_CALLING,     /* RUN_RELAY is in flight */
  RELAY_NOTIFIED,    /* likewise, but the call may be too early for a record */
  RELAY_PAUSED,      /* a call has failed; only the timer causes the next one */
  RELAY_CLOSING
};

/* Records of one partition that were not appended. */
struct rejection {
  char topic[256];
  int32_t partition;
  int32_t dropped_count; /* because the topic was truncated or deleted */
  char reason[512];      /* if none were dropped: why they stay in the outbox */
};

/* The result of the call in flight, which counts only once it has committed. */
struct findings {
  int64_t wait_us;
  int64_t delay_us; /* negative unless the call has measured it */
  int64_t record_count, duplicate_count;
  unsigned end_count, rejection_count;
};

struct outbox {
  struct db_batch batch;
  struct outbox_options options;
  struct db_connection *connection;
  ev_timer timer;
  enum relay_state state;
  struct buffer schedule; /* a relay_schedule, which only PostgreSQL reads */
  int64_t oldest_us;      /* when the oldest record was published; the check's time if none */
  struct db_call call;
  struct db_parameter parameters[3];
  union db_scalar scalars[2];
  struct findings found;
  struct buffer next_schedule;
  struct partition_end ends[MAX_PARTITIONS];
  struct rejection rejections[MAX_PARTITIONS];
  struct metric_series *active, *records, *delay, *dropped, *duplicates;
};

/* ------------------------------------------------------------------ calling */

static int32_t outbox_max_wait_ms(const struct outbox *outbox) {
  bool is_broker_idle = db_health_is_idle(outbox->options.database->health);
  return is_broker_idle ? BROKER_IDLE_MAX_WAIT_MS : MAX_WAIT_MS;
}

static void outbox_send(struct outbox *outbox, enum statement statement) {
  ev_timer_stop(outbox->options.database->loop, &outbox->timer);
  if (!db_connection_can_send(outbox->connection)) return; /* outbox_on_state() follows */
  outbox->state = statement == BECOME_RELAY ? RELAY_LOCKING : RELAY_CALLING;
  outbox->found = (struct findings){.delay_us = -1};
  outbox->parameters[0] = db_bytes(buffer_slice(&outbox->schedule));
  outbox->parameters[1] =
      db_encode(&outbox->scalars[0], DB_INT4, db_number(outbox->options.interval_ms));
  outbox->parameters[2] = db_int4(&outbox->scalars[1], outbox_max_wait_ms(outbox));
  outbox->call = (struct db_call){.statement = statement, .parameters = outbox->parameters};
  db_connection_send(outbox->connection, &outbox->batch, &outbox->call, 1);
}

static void outbox_wait(struct outbox *outbox, enum relay_state state, int64_t wait_us) {
  outbox->state = state;
  ev_timer_set(&outbox->timer, (double)wait_us / 1e6, 0.);
  ev_timer_start(outbox->options.database->loop, &outbox->timer);
}

static void outbox_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  struct outbox *outbox = timer->data;
  outbox_send(outbox, outbox->state == RELAY_STANDING_BY ? BECOME_RELAY : RUN_RELAY);
}

void outbox_wake(struct outbox *outbox) {
  if (outbox->state == RELAY_WAITING) {
    outbox_send(outbox, RUN_RELAY);
  } else if (outbox->state == RELAY_CALLING) {
    outbox->state = RELAY_NOTIFIED;
  }
}

/* ------------------------------------------------------------------ results */

static void outbox_show_delay(struct outbox *outbox) {
  metric_set(outbox->delay, (double)(clock_monotonic_us() - outbox->oldest_us) / 1e6);
}

static void outbox_report_failure(struct outbox *outbox, const char *sqlstate,
                                  const char *message) {
  if (outbox->call.statement == RUN_RELAY) outbox_show_delay(outbox);
  report_event(REPORT_ERROR,
               "published records could not be moved into the log; they stay in the outbox",
               "sqlstate", sqlstate, "reason", message, NULL);
}

static void outbox_read_rejection(struct outbox *outbox, const PGresult *result, int row) {
  int32_t dropped_count = db_get_int4(result, row, COLUMN_DROPPED_COUNT);
  bool is_rejected = !db_is_null(result, row, COLUMN_REJECTION);
  if ((dropped_count == 0 && !is_rejected) || outbox->found.rejection_count == MAX_PARTITIONS)
    return;
  struct rejection *rejection = &outbox->rejections[outbox->found.rejection_count++];
  *rejection = (struct rejection){.partition = db_get_int4(result, row, COLUMN_PARTITION),
                                  .dropped_count = dropped_count};
  snprintf(rejection->reason, sizeof rejection->reason, "%s",
           PQgetvalue(result, row, COLUMN_REJECTION));
  snprintf(rejection->topic, sizeof rejection->topic, "%s", PQgetvalue(result, row, COLUMN_TOPIC));
}

static void outbox_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct outbox *outbox = container_of(batch, struct outbox, batch);
  struct findings *found = &outbox->found;
  (void)call;
  buffer_cut(&outbox->next_schedule, 0);
  buffer_append_slice(&outbox->next_schedule, db_get_bytes(result, 0, COLUMN_SCHEDULE));
  if (outbox->call.statement == BECOME_RELAY) return;

  found->wait_us = db_get_int8(result, 0, COLUMN_WAIT_US);
  if (!db_is_null(result, 0, COLUMN_DELAY_US)) {
    found->delay_us = db_get_int8(result, 0, COLUMN_DELAY_US);
  }
  if (db_get_bool(result, 0, COLUMN_WAS_MISSED)) {
    report_event(REPORT_WARN,
                 "found outbox records with transaction ids of another server; relaying them now",
                 NULL);
  }
  if (!db_is_null(result, 0, COLUMN_ERROR_CODE)) {
    outbox_report_failure(outbox, PQgetvalue(result, 0, COLUMN_ERROR_CODE),
                          PQgetvalue(result, 0, COLUMN_ERROR_MESSAGE));
  }
  for (int row = 0; row < PQntuples(result); row++) {
    found->record_count += db_get_int4(result, row, COLUMN_RECORD_COUNT);
    found->duplicate_count += db_get_int4(result, row, COLUMN_DUPLICATE_COUNT);
    outbox_read_rejection(outbox, result, row);
    if (db_is_null(result, row, COLUMN_END_OFFSET) || found->end_count == MAX_PARTITIONS) continue;
    outbox->ends[found->end_count++] =
        (struct partition_end){.log_id = db_get_int8(result, row, COLUMN_LOG_ID),
                               .partition = db_get_int4(result, row, COLUMN_PARTITION),
                               .end_offset = db_get_int8(result, row, COLUMN_END_OFFSET)};
  }
}

/* Counts and logs the records that the committed statement did not append. */
static void outbox_report_drops(struct outbox *outbox) {
  char number[24];
  char partition[12];
  if (outbox->found.duplicate_count > 0) {
    metric_add(outbox->duplicates, (double)outbox->found.duplicate_count);
    snprintf(number, sizeof number, "%" PRId64, outbox->found.duplicate_count);
    report_event(REPORT_INFO, "dropped published records", "reason", "duplicate idempotency key",
                 "records", number, NULL);
  }
  for (unsigned i = 0; i < outbox->found.rejection_count; i++) {
    const struct rejection *rejection = &outbox->rejections[i];
    snprintf(partition, sizeof partition, "%" PRId32, rejection->partition);
    if (rejection->dropped_count > 0) {
      /* The topic name is part of the reason, because the log collapses repeated events that have
       * the same reason. */
      char reason[sizeof rejection->topic + 64];
      snprintf(reason, sizeof reason, "topic %s was truncated or deleted", rejection->topic);
      snprintf(number, sizeof number, "%" PRId32, rejection->dropped_count);
      metric_add(outbox->dropped, rejection->dropped_count);
      report_event(REPORT_WARN, "dropped published records", "reason", reason, "topic",
                   rejection->topic, "partition", partition, "records", number, NULL);
    } else {
      report_event(REPORT_ERROR, "append() rejected published records; they stay in the outbox",
                   "topic", rejection->topic, "partition", partition, "reason", rejection->reason,
                   NULL);
    }
  }
}

static void outbox_keep_schedule(struct outbox *outbox) {
  buffer_cut(&outbox->schedule, 0);
  buffer_append_slice(&outbox->schedule, buffer_slice(&outbox->next_schedule));
}

static void outbox_finish_locking(struct outbox *outbox, enum db_outcome outcome) {
  if (outcome != DB_COMMITTED || outbox->next_schedule.length == 0) {
    outbox_wait(outbox, RELAY_STANDING_BY, outbox_max_wait_ms(outbox) * 1000LL);
    return;
  }
  outbox_keep_schedule(outbox);
  outbox->oldest_us = clock_monotonic_us();
  metric_set(outbox->active, 1);
  outbox_wait(outbox, RELAY_WAITING, 0);
}

static void outbox_finish_call(struct outbox *outbox, enum db_outcome outcome) {
  const struct findings *found = &outbox->found;
  if (outcome != DB_COMMITTED) {
    outbox_wait(outbox, RELAY_PAUSED, ERROR_PAUSE_US);
    return;
  }
  outbox_keep_schedule(outbox);
  metric_add(outbox->records, (double)found->record_count);
  if (found->delay_us >= 0) {
    outbox->oldest_us = clock_monotonic_us() - found->delay_us;
    metric_set(outbox->delay, (double)found->delay_us / 1e6);
  }
  outbox_report_drops(outbox);
  for (unsigned i = 0; i < found->end_count; i++) {
    const struct partition_end *end = &outbox->ends[i];
    notify_end_offset(outbox->options.notifier, end->log_id, end->partition, end->end_offset);
  }
  outbox_wait(outbox, RELAY_WAITING, outbox->state == RELAY_NOTIFIED ? 0 : found->wait_us);
}

static void outbox_on_done(struct db_batch *batch, enum db_outcome outcome,
                           const struct db_failure *failure) {
  struct outbox *outbox = container_of(batch, struct outbox, batch);
  if (outbox->state == RELAY_CLOSING || outbox->state == RELAY_DISCONNECTED) return;
  if (outcome == DB_ROLLED_BACK) outbox_report_failure(outbox, failure->sqlstate, failure->message);
  if (outbox->state == RELAY_LOCKING) {
    outbox_finish_locking(outbox, outcome);
  } else {
    outbox_finish_call(outbox, outcome);
  }
}

/* The lock ended with the old connection. A new one tries to take it immediately. */
static void outbox_on_state(struct db_connection *connection, void *owner, bool ready,
                            const char *reason) {
  struct outbox *outbox = owner;
  (void)connection;
  (void)reason;
  if (outbox->state == RELAY_CLOSING) return;
  ev_timer_stop(outbox->options.database->loop, &outbox->timer);
  outbox->state = RELAY_DISCONNECTED;
  metric_set(outbox->active, 0);
  metric_set(outbox->delay, 0);
  if (ready) outbox_wait(outbox, RELAY_STANDING_BY, 0);
}

/* ------------------------------------------------------------------ lifecycle */

struct outbox *outbox_open(const struct outbox_options *options) {
  struct outbox *outbox = memory_allocate_zeroed(1, sizeof *outbox);
  outbox->options = *options;
  outbox->batch.on_result = outbox_on_result;
  outbox->batch.on_done = outbox_on_done;
  outbox->active =
      metric_plain_gauge("pgcursus_outbox_active", "1 if this broker runs the outbox relay.");
  outbox->delay = metric_plain_gauge(
      "pgcursus_outbox_delay_seconds",
      "Age of the oldest committed record of publish() that is not in the log yet.");
  outbox->records =
      metric_plain_counter("pgcursus_outbox_records_total",
                           "Records that this broker relayed from the outbox to the log.");
  struct metric *dropped =
      metric_counter("pgcursus_outbox_dropped_records_total",
                     "Records of publish() that this broker dropped: topic_removed (the topic was "
                     "truncated or deleted first) or duplicate (by idempotency key).",
                     "reason", NULL);
  outbox->dropped = metric_with(dropped, "topic_removed", NULL);
  outbox->duplicates = metric_with(dropped, "duplicate", NULL);
  ev_timer_init(&outbox->timer, outbox_on_timer, 0., 0.);
  outbox->timer.data = outbox;
  outbox->connection = db_connection_open(
      &(struct db_connection_options){.database = options->database,
                                      .workload = DB_WORKLOAD_DEDICATED,
                                      .setup = setup,
                                      .statements = statements,
                                      .statement_count = sizeof statements / sizeof *statements,
                                      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
                                      .on_state = outbox_on_state,
                                      .owner = outbox});
  return outbox;
}

void outbox_close(struct outbox *outbox) {
  outbox->state = RELAY_CLOSING;
  ev_timer_stop(outbox->options.database->loop, &outbox->timer);
  db_connection_close(outbox->connection);
  buffer_release(&outbox->schedule);
  buffer_release(&outbox->next_schedule);
  free(outbox);
}
