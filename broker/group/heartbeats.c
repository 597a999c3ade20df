#include "group/heartbeats.h"

#include <ev.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/array.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/health.h"

#define WRITE_SECONDS 1.0
/* A heartbeat is urgent if the stored one would expire within this time. It then waits only for
 * others that arrive with it. member_expiry_delay() in SQL allows for the write. */
#define URGENT_US 2000000
#define URGENT_WRITE_SECONDS 0.02

struct member {
  char *key; /* group, NUL, member */
  size_t key_length;
  size_t group_length;
  char *detail; /* as confirmed */
  int64_t group_id;
  int64_t generation;
  int64_t catalog_version; /* of a reconciled member */
  int32_t interval_ms;     /* likewise */
  bool is_confirmed;       /* the cached generation is valid */
  bool has_heartbeat;      /* since the last write */
  bool is_in_flight;       /* included in the write in flight */
  int64_t heard_us;        /* when its last heartbeat arrived */
  int64_t sent_us;         /* the same for the heartbeat in flight */
  int64_t expires_us;      /* by its last stored heartbeat; 0: unknown */
  UT_hash_handle hh;
};

struct heartbeats {
  struct db_batch batch;
  struct heartbeats_options options;
  struct db_connection *connection;
  struct member *members;
  bool is_listening;
  bool is_stopping;
  bool is_urgent; /* a heartbeat that has not been sent is urgent */
  uint64_t changes;
  int64_t catalog_version;
  struct member **in_flight;
  unsigned in_flight_count;
  struct db_array group_ids, member_ids, ages;
  struct db_parameter parameters[3];
  struct db_call call;
  ev_timer timer;
  struct metric_series *written_total;
  struct metric_series *cached_total;
};

static const struct db_statement statements[] = {
    {"record_heartbeats",
     "SELECT current_generation, is_written, session_timeout_ms"
     " FROM pgcursus_internal.record_heartbeats($1,$2,$3)",
     {DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_INT4_ARRAY}},
};

/* ------------------------------------------------------------------ members */

static size_t make_key(char *key, struct slice group, struct slice member) {
  memcpy(key, group.data, group.length);
  key[group.length] = '\0';
  memcpy(key + group.length + 1, member.data, member.length);
  return group.length + 1 + member.length;
}

static struct member *find_member(struct heartbeats *heartbeats, struct slice group,
                                  struct slice member) {
  char key[2048]; /* a name has at most 1,000 bytes */
  if (group.length + member.length + 1 > sizeof key) return NULL;
  size_t length = make_key(key, group, member);
  struct member *found;
  HASH_FIND(hh, heartbeats->members, key, length, found);
  return found;
}

static void free_member(struct member *member) {
  free(member->key);
  free(member->detail);
  free(member);
}

static void remove_member(struct heartbeats *heartbeats, struct member *member) {
  HASH_DEL(heartbeats->members, member);
  free_member(member);
}

static void write_soon(struct heartbeats *heartbeats) {
  struct ev_loop *loop = heartbeats->options.database->loop;
  if (ev_timer_remaining(loop, &heartbeats->timer) <= URGENT_WRITE_SECONDS) return;
  ev_timer_stop(loop, &heartbeats->timer);
  ev_timer_set(&heartbeats->timer, URGENT_WRITE_SECONDS, WRITE_SECONDS);
  ev_timer_start(loop, &heartbeats->timer);
}

static void mark_unwritten(struct heartbeats *heartbeats, struct member *member) {
  member->has_heartbeat = true;
  if (clock_monotonic_us() + URGENT_US < member->expires_us) return;
  heartbeats->is_urgent = true;
  write_soon(heartbeats);
}

bool heartbeats_accept(struct heartbeats *heartbeats, struct slice group, struct slice member,
                       struct slice detail, const int64_t *claimed, int64_t *generation) {
  if (!heartbeats->is_listening || heartbeats->is_stopping) return false;
  struct member *found = find_member(heartbeats, group, member);
  if (found == NULL || !found->is_confirmed || !slice_equals_text(detail, found->detail))
    return false;
  if (claimed && *claimed != found->generation) return false; /* PostgreSQL decides */
  *generation = found->generation;
  found->heard_us = clock_monotonic_us();
  mark_unwritten(heartbeats, found);
  metric_add(heartbeats->cached_total, 1);
  return true;
}

uint64_t heartbeats_changes(const struct heartbeats *heartbeats) {
  return heartbeats->changes;
}

static struct member *add_member(struct heartbeats *heartbeats, struct slice group,
                                 struct slice member) {
  struct member *added = memory_allocate_zeroed(1, sizeof *added);
  added->key = memory_allocate(group.length + member.length + 1);
  added->key_length = make_key(added->key, group, member);
  added->group_length = group.length;
  HASH_ADD_KEYPTR(hh, heartbeats->members, added->key, added->key_length, added);
  return added;
}

void heartbeats_learn(struct heartbeats *heartbeats, uint64_t changes, struct slice group,
                      struct slice member, struct slice detail, int64_t group_id,
                      int64_t generation) {
  if (changes != heartbeats->changes || !heartbeats->is_listening) return;
  struct member *known = find_member(heartbeats, group, member);
  if (known == NULL) known = add_member(heartbeats, group, member);
  free(known->detail);
  known->detail = memory_copy_slice(detail);
  known->group_id = group_id;
  known->generation = generation;
  known->is_confirmed = true;
  known->heard_us = clock_monotonic_us();
  known->expires_us = 0; /* its session timeout may have changed */
}

void heartbeats_renew(struct heartbeats *heartbeats, struct slice group, struct slice member,
                      int64_t group_id) {
  struct member *known = find_member(heartbeats, group, member);
  if (known == NULL) known = add_member(heartbeats, group, member);
  if (known->group_id != group_id) known->is_confirmed = false;
  if (!known->is_confirmed) known->expires_us = 0; /* its session timeout may have changed */
  known->group_id = group_id;
  known->heard_us = clock_monotonic_us();
  mark_unwritten(heartbeats, known);
}

bool heartbeats_accept_reconciled(struct heartbeats *heartbeats, struct slice group,
                                  struct slice member, struct slice fingerprint, int64_t epoch,
                                  int32_t *interval_ms) {
  const struct member *found = find_member(heartbeats, group, member);
  int64_t generation;
  if (found == NULL || found->catalog_version != heartbeats->catalog_version ||
      !heartbeats_accept(heartbeats, group, member, fingerprint, &epoch, &generation)) {
    return false;
  }
  *interval_ms = found->interval_ms;
  return true;
}

void heartbeats_learn_reconciled(struct heartbeats *heartbeats, uint64_t changes,
                                 struct slice group, struct slice member, struct slice fingerprint,
                                 int64_t group_id, int64_t epoch, int32_t interval_ms) {
  if (changes != heartbeats->changes || !heartbeats->is_listening) return;
  heartbeats_learn(heartbeats, changes, group, member, fingerprint, group_id, epoch);
  struct member *known = find_member(heartbeats, group, member);
  known->catalog_version = heartbeats->catalog_version;
  known->interval_ms = interval_ms;
}

void heartbeats_note_catalog_change(struct heartbeats *heartbeats) {
  heartbeats->changes++;
  heartbeats->catalog_version++;
}

int64_t heartbeats_catalog_version(struct heartbeats *heartbeats) {
  if (!heartbeats->is_listening) heartbeats_note_catalog_change(heartbeats);
  return heartbeats->catalog_version;
}

void heartbeats_forget_group(struct heartbeats *heartbeats, struct slice group) {
  heartbeats->changes++;
  struct member *member, *next;
  HASH_ITER(hh, heartbeats->members, member, next) {
    if (slice_equals(group, slice_of(member->key, member->group_length)))
      member->is_confirmed = false;
  }
}

void heartbeats_set_listening(struct heartbeats *heartbeats, bool listening) {
  heartbeats->is_listening = listening;
  heartbeats_note_catalog_change(heartbeats);
  struct member *member, *next;
  HASH_ITER(hh, heartbeats->members, member, next) member->is_confirmed = false;
}

/* ------------------------------------------------------------------ batch writes */

/* Collects the members with a new heartbeat, and evicts idle ones. */
static void collect_heartbeats(struct heartbeats *heartbeats) {
  db_array_begin(&heartbeats->group_ids, DB_INT8);
  db_array_begin(&heartbeats->member_ids, DB_TEXT);
  db_array_begin(&heartbeats->ages, DB_INT4);
  heartbeats->is_urgent = false;
  int64_t now_us = clock_monotonic_us();
  heartbeats->in_flight = memory_resize(
      heartbeats->in_flight,
      array_bytes(HASH_COUNT(heartbeats->members) + 1, sizeof *heartbeats->in_flight));
  heartbeats->in_flight_count = 0;
  struct member *member, *next;
  HASH_ITER(hh, heartbeats->members, member, next) {
    int64_t age_ms = (now_us - member->heard_us) / 1000;
    if (!member->has_heartbeat) {
      if (age_ms > heartbeats->options.session_timeout_ms) remove_member(heartbeats, member);
      continue;
    }
    member->has_heartbeat = false;
    member->sent_us = member->heard_us;
    member->is_in_flight = true;
    heartbeats->in_flight[heartbeats->in_flight_count++] = member;
    db_array_add_int8(&heartbeats->group_ids, member->group_id);
    db_array_add_int4(&heartbeats->ages, age_ms < INT32_MAX ? (int32_t)age_ms : INT32_MAX);
    db_array_add_bytes(&heartbeats->member_ids,
                       slice_of(member->key + member->group_length + 1,
                                member->key_length - member->group_length - 1));
  }
}

static bool has_heartbeats(const struct heartbeats *heartbeats) {
  const struct member *member = heartbeats->members;
  while (member && !member->has_heartbeat) member = member->hh.next;
  return member != NULL;
}

static void write_heartbeats(struct heartbeats *heartbeats) {
  if (db_connection_in_flight(heartbeats->connection) > 0) return;
  if (heartbeats->options.database->health->is_read_only) return;
  if (has_heartbeats(heartbeats) && !db_connection_acquire(heartbeats->connection)) return;
  collect_heartbeats(heartbeats);
  if (heartbeats->in_flight_count == 0) return;
  heartbeats->parameters[0] = db_array_parameter(&heartbeats->group_ids);
  heartbeats->parameters[1] = db_array_parameter(&heartbeats->member_ids);
  heartbeats->parameters[2] = db_array_parameter(&heartbeats->ages);
  heartbeats->call = (struct db_call){.statement = 0, .parameters = heartbeats->parameters};
  db_connection_send(heartbeats->connection, &heartbeats->batch, &heartbeats->call, 1);
}

static void heartbeats_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  write_heartbeats(timer->data);
}

static void heartbeats_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct heartbeats *heartbeats = container_of(batch, struct heartbeats, batch);
  (void)call;
  if (PQntuples(result) != (int)heartbeats->in_flight_count) return;
  for (unsigned i = 0; i < heartbeats->in_flight_count; i++) {
    struct member *member = heartbeats->in_flight[i];
    int row = (int)i;
    bool is_gone = db_is_null(result, row, 0);
    member->is_in_flight = false;
    /* If the generation changed, the next heartbeat must query PostgreSQL. */
    if (is_gone || db_get_int8(result, row, 0) != member->generation) member->is_confirmed = false;
    if (db_get_bool(result, row, 1)) {
      int64_t timeout_ms = db_is_null(result, row, 2) ? heartbeats->options.session_timeout_ms
                                                      : db_get_int8(result, row, 2);
      member->expires_us = member->sent_us + timeout_ms * 1000;
    } else if (!is_gone) {
      mark_unwritten(heartbeats, member);
    }
  }
  metric_add(heartbeats->written_total, heartbeats->in_flight_count);
}

/* Heartbeats that were not written are included in the next write. */
static void heartbeats_on_done(struct db_batch *batch, enum db_outcome outcome,
                               const struct db_failure *failure) {
  struct heartbeats *heartbeats = container_of(batch, struct heartbeats, batch);
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "could not write heartbeats", "sqlstate", failure->sqlstate, "reason",
                 failure->message, NULL);
  }
  for (unsigned i = 0; i < heartbeats->in_flight_count; i++) {
    struct member *member = heartbeats->in_flight[i];
    if (outcome != DB_COMMITTED || member->is_in_flight) member->has_heartbeat = true;
    member->is_in_flight = false;
  }
  heartbeats->in_flight_count = 0;
  if (heartbeats->is_urgent) write_soon(heartbeats);
}

static void heartbeats_on_state(struct db_connection *connection, void *owner, bool ready,
                                const char *reason) {
  struct heartbeats *heartbeats = owner;
  (void)connection;
  (void)reason;
  if (ready) write_heartbeats(heartbeats);
}

/* ------------------------------------------------------------------ lifecycle */

struct heartbeats *heartbeats_open(const struct heartbeats_options *options) {
  struct heartbeats *heartbeats = memory_allocate_zeroed(1, sizeof *heartbeats);
  heartbeats->options = *options;
  heartbeats->catalog_version = clock_wall_us(); /* brokers start at different times */
  heartbeats->batch.on_result = heartbeats_on_result;
  heartbeats->batch.on_done = heartbeats_on_done;
  heartbeats->written_total = metric_plain_counter("pgcursus_heartbeats_written_total",
                                                   "Member heartbeats written to PostgreSQL.");
  heartbeats->cached_total = metric_plain_counter("pgcursus_heartbeats_from_memory_total",
                                                  "Heartbeats handled without a query.");
  heartbeats->connection = db_connection_open(
      &(struct db_connection_options){.database = options->database,
                                      .statements = statements,
                                      .statement_count = sizeof statements / sizeof *statements,
                                      .on_state = heartbeats_on_state,
                                      .owner = heartbeats});
  ev_timer_init(&heartbeats->timer, heartbeats_on_timer, WRITE_SECONDS, WRITE_SECONDS);
  heartbeats->timer.data = heartbeats;
  ev_timer_start(options->database->loop, &heartbeats->timer);
  return heartbeats;
}

void heartbeats_stop(struct heartbeats *heartbeats) {
  heartbeats->is_stopping = heartbeats->is_urgent = true;
  write_heartbeats(heartbeats);
}

void heartbeats_close(struct heartbeats *heartbeats) {
  ev_timer_stop(heartbeats->options.database->loop, &heartbeats->timer);
  db_connection_close(heartbeats->connection);
  struct member *member, *next;
  HASH_ITER(hh, heartbeats->members, member, next) remove_member(heartbeats, member);
  db_array_release(&heartbeats->group_ids);
  db_array_release(&heartbeats->member_ids);
  db_array_release(&heartbeats->ages);
  free(heartbeats->in_flight);
  free(heartbeats);
}
