#include "auth/audit.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/subnet.h"
#include "base/text_json.h"
#include "db/control.h"

#define INTERVAL_SECONDS 60.0
#define BATCH_SECONDS 0.25
#define WRITE_TIMEOUT_US 10000000
#define FIELD_MAX 256u /* bytes */
/* Events wait in memory while PostgreSQL is unavailable. Those beyond this size are counted. */
#define PENDING_BYTES_MAX (4u << 20)

static CONTROL_STATEMENT(record_audit_events,
                         .base.sql = "SELECT pgcursus_internal.record_audit_events($1::jsonb)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .skips_standby = true);

/* Also the leading columns of client_audit_events(). */
enum field { PRINCIPAL, ADDRESS, PROTOCOL, OPERATION, OBJECT_TYPE, OBJECT_NAME, DETAIL, FIELDS };
enum { CHANGE_OUTCOME = FIELDS };

static const char *const field_names[FIELDS] = {
    "principal", "address", "protocol", "operation", "object_type", "object_name", "detail"};
static const char *const outcome_names[AUDIT_OUTCOMES] = {"ok", "unauthenticated", "denied",
                                                          "rejected", "failed"};

/* A counter for an event or a source. */
struct tally {
  unsigned long count;
  UT_hash_handle hh;
  char key[]; /* for an event, its fields, each ending in NUL */
};

/* The events of one outcome in the current interval. */
struct interval {
  struct tally *events;  /* repeats of each event */
  struct tally *sources; /* distinct events of each source */
  unsigned long suppressed;
};

static struct {
  struct ev_loop *loop; /* NULL: closed */
  struct control *control;
  struct interval intervals[AUDIT_OUTCOMES];
  ev_timer interval_timer, batch_timer;
  struct buffer pending; /* JSON objects, each preceded by a comma */
  struct buffer sending; /* a JSON array, kept until PostgreSQL has stored it */
  struct control_call call;
  bool is_writing;
  bool has_failed; /* the last write did */
  struct metric_series *suppressed_total;
} audit;

/* ------------------------------------------------------------------ writing */

static void audit_schedule(void) {
  if (ev_is_active(&audit.batch_timer)) return;
  ev_timer_set(&audit.batch_timer, BATCH_SECONDS, 0.);
  ev_timer_start(audit.loop, &audit.batch_timer);
}

/* A batch whose result is unknown is sent again, because a duplicate is better than a gap. */
static void audit_on_written(struct control_call *call, const struct control_result *result) {
  (void)call;
  audit.is_writing = false;
  audit.has_failed = result->status != CONTROL_OK;
  bool is_invalid = result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED;
  if (result->status == CONTROL_OK || is_invalid) buffer_release(&audit.sending);
  if (audit.sending.length || audit.pending.length) audit_schedule();
}

static void audit_write(void) {
  if (audit.is_writing) return;
  if (audit.sending.length == 0) {
    if (audit.pending.length == 0) return;
    audit.sending = audit.pending;
    audit.pending = (struct buffer){0};
    audit.sending.data[0] = '[';
    buffer_append_u8(&audit.sending, ']');
  }
  audit.is_writing = true;
  audit.call = (struct control_call){.statement = &record_audit_events,
                                     .deadline_us = clock_monotonic_us() + WRITE_TIMEOUT_US,
                                     .on_done = audit_on_written};
  control_submit(audit.control, &audit.call, DB_VALUES(db_text(buffer_slice(&audit.sending))));
}

static void audit_on_batch_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)timer;
  (void)events;
  audit_write();
}

static void audit_report(const char *const fields[FIELDS], const char *outcome,
                         unsigned long count) {
  char number[24];
  snprintf(number, sizeof number, "%lu", count);
  report_event(REPORT_INFO, "audit", "operation", fields[OPERATION], "outcome", outcome,
               "principal", fields[PRINCIPAL], "address", fields[ADDRESS], "protocol",
               fields[PROTOCOL], "object_type", fields[OBJECT_TYPE], "object_name",
               fields[OBJECT_NAME], "details", fields[DETAIL], "occurrences",
               count > 1 ? number : NULL, NULL);
}

static void audit_enqueue(const char *const fields[FIELDS], enum audit_outcome outcome,
                          unsigned long count) {
  audit_report(fields, outcome_names[outcome], count);
  buffer_append_format(&audit.pending, ",{\"time_us\":%lld,\"outcome\":\"%s\",\"occurrences\":%lu",
                       (long long)clock_wall_us(), outcome_names[outcome], count);
  for (unsigned i = 0; i < FIELDS; i++) {
    if (fields[i] == NULL) continue;
    buffer_append_format(&audit.pending, ",\"%s\":", field_names[i]);
    text_append_json_string(&audit.pending, slice_text(fields[i]));
  }
  buffer_append_u8(&audit.pending, '}');
  audit_schedule();
}

/* ------------------------------------------------------------------ rate limits */

static struct tally *tally_find(struct tally *table, struct slice key) {
  struct tally *tally;
  HASH_FIND(hh, table, key.data, key.length, tally);
  return tally;
}

static struct tally *tally_add(struct tally **table, struct slice key) {
  struct tally *tally = memory_allocate_zeroed(1, sizeof *tally + key.length);
  memcpy(tally->key, key.data, key.length);
  HASH_ADD_KEYPTR(hh, *table, tally->key, key.length, tally);
  return tally;
}

static void tally_clear(struct tally **table) {
  struct tally *tally = *table, *next;
  HASH_CLEAR(hh, *table);
  for (; tally; tally = next) {
    next = tally->hh.next;
    free(tally);
  }
}

/* Writes at most FIELD_MAX bytes and a NUL, and returns their number. PostgreSQL's text cannot
 * contain NUL, so that byte is replaced. */
static size_t audit_put_field(char *out, struct slice text) {
  size_t length = text.length < FIELD_MAX ? text.length : FIELD_MAX;
  for (size_t i = 0; i < length; i++) out[i] = (char)(text.data[i] ? text.data[i] : '?');
  out[length] = '\0';
  return length + 1;
}

static bool audit_has_room(void) {
  return audit.pending.length < PENDING_BYTES_MAX;
}

static void audit_enqueue_key(const char *key, enum audit_outcome outcome, unsigned long count) {
  const char *fields[FIELDS];
  for (unsigned i = 0; i < FIELDS; i++, key += strlen(key) + 1) fields[i] = *key ? key : NULL;
  audit_enqueue(fields, outcome, count);
}

static void audit_suppress(struct interval *interval, unsigned long count) {
  interval->suppressed += count;
  metric_add(audit.suppressed_total, (double)count);
}

/* True if the limits allow another distinct event, which is then counted against its source. The
 * first event of an address has a separate limit, so that a few addresses cannot hide the rest. */
static bool audit_admit(struct interval *interval, const struct audit_event *event) {
  if (!audit_has_room()) return false;
  bool has_user = event->user.length > 0;
  char text[FIELD_MAX + 1], network[INET6_ADDRSTRLEN];
  size_t length =
      audit_put_field(text, has_user ? event->user : subnet_of_host(event->address, network));
  struct tally *source = tally_find(interval->sources, slice_of(text, length));
  unsigned shared = source ? HASH_COUNT(interval->events) : HASH_COUNT(interval->sources);
  if (!has_user && shared >= AUDIT_MAX_PER_OUTCOME) return false;
  if (source == NULL) source = tally_add(&interval->sources, slice_of(text, length));
  return source->count++ < AUDIT_MAX_PER_SOURCE;
}

void audit_record(const struct audit_event *event) {
  if (audit.loop == NULL) return;
  const struct slice fields[FIELDS] = {event->principal, event->address,     event->protocol,
                                       event->operation, event->object_type, event->object_name,
                                       event->detail};
  char key[FIELDS * (FIELD_MAX + 1)];
  size_t length = 0;
  for (unsigned i = 0; i < FIELDS; i++) length += audit_put_field(key + length, fields[i]);
  struct interval *interval = &audit.intervals[event->outcome];
  struct tally *seen = tally_find(interval->events, slice_of(key, length));
  if (seen) {
    seen->count++;
  } else if (audit_admit(interval, event)) {
    tally_add(&interval->events, slice_of(key, length));
    audit_enqueue_key(key, event->outcome, 1);
  } else {
    audit_suppress(interval, 1);
  }
}

void audit_count(enum audit_outcome outcome, unsigned count) {
  if (audit.loop) audit_suppress(&audit.intervals[outcome], count);
}

static void audit_end_interval(void) {
  for (enum audit_outcome outcome = 0; outcome < AUDIT_OUTCOMES; outcome++) {
    struct interval *interval = &audit.intervals[outcome];
    for (const struct tally *event = interval->events; event; event = event->hh.next) {
      if (event->count > 0 && audit_has_room()) {
        audit_enqueue_key(event->key, outcome, event->count);
      } else {
        audit_suppress(interval, event->count);
      }
    }
    tally_clear(&interval->events);
    tally_clear(&interval->sources);
    if (interval->suppressed == 0 || !audit_has_room()) continue;
    audit_enqueue((const char *[FIELDS]){[OPERATION] = "suppressed"}, outcome,
                  interval->suppressed);
    interval->suppressed = 0;
  }
}

static void audit_on_interval_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)timer;
  (void)events;
  audit_end_interval();
}

/* ------------------------------------------------------------------ committed changes */

void audit_report_changes(const PGresult *rows) {
  for (int row = 0; row < PQntuples(rows); row++) {
    const char *fields[FIELDS];
    for (int i = 0; i < FIELDS; i++) {
      fields[i] = db_is_null(rows, row, i) ? NULL : PQgetvalue(rows, row, i);
    }
    audit_report(fields, PQgetvalue(rows, row, CHANGE_OUTCOME), 1);
  }
}

/* ------------------------------------------------------------------ lifecycle */

void audit_open(struct ev_loop *loop, struct control *control) {
  audit.loop = loop;
  audit.control = control;
  audit.suppressed_total = metric_plain_counter(
      "pgcursus_audit_events_suppressed_total",
      "Audit events that were only counted, because they exceeded a rate limit.");
  ev_timer_init(&audit.batch_timer, audit_on_batch_timer, 0., 0.);
  ev_timer_init(&audit.interval_timer, audit_on_interval_timer, INTERVAL_SECONDS, INTERVAL_SECONDS);
  ev_timer_start(loop, &audit.interval_timer);
}

bool audit_drain(void) {
  audit_end_interval();
  audit_write();
  return !audit.is_writing || audit.has_failed;
}

void audit_close(void) {
  if (audit.loop == NULL) return;
  audit_end_interval(); /* for the log lines */
  ev_timer_stop(audit.loop, &audit.batch_timer);
  ev_timer_stop(audit.loop, &audit.interval_timer);
  buffer_release(&audit.pending);
  buffer_release(&audit.sending);
  audit.loop = NULL;
}
