/* Sessions are opened, closed and handed to waiting connections only in pool_proceed() and in
 * timers, never inside a session's callback. */
#include <assert.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/database.h"
#include "db/health.h"
#include "db/pool_private.h"

/* The pool grows when, within one window, connections have waited this long for a session or have
 * changed a session's settings this often. Periodic checks that coincide stay below both. */
#define WINDOW_US 1000000
#define GROW_WAIT_US 20000
#define IDLE_GROW_WAIT_US 250000 /* while the broker is idle, when statistics may be what waits */
#define GROW_SWITCHES 50u

/* Below these rates of transactions per second, a session closes and the broker counts as idle. */
#define SESSION_IDLE_RATE 10.
#define BROKER_IDLE_RATE 1.
#define BACKGROUND_USES 6 /* per idle period, for statistics; not counted */

#define RETRY_FIRST_MS 50
#define RETRY_MAX_MS 500
#define REJECTED_RETRY_MAX_MS 10000 /* while the broker has the sessions that readiness needs */
#define READ_ONLY_RETRY_SECONDS 1.0

struct db_pool {
  const struct database *database;
  unsigned max_sessions;
  struct db_slot *slots;
  struct db_connection *queue; /* waiting for a session, oldest first */
  struct deferred deferred;
  bool is_granting; /* the next acquisition is that of the connection whose turn it is */
  bool is_ready;    /* as reported to the health */
  bool is_stopped;
  /* growing */
  ev_timer grow_timer;
  int64_t window_us, starved_since_us, starved_us;
  unsigned switches;
  /* shrinking */
  ev_timer idle_timer;
  unsigned uses; /* in this idle period */
  /* backing off */
  ev_timer retry_timer;
  ev_timer read_only_timer;
  int64_t retry_delay_ms;
  bool is_failing;   /* the last attempt failed */
  bool was_reported; /* since the last idle period without a failure */
  bool has_failed;   /* in this idle period */
  struct metric_series *open_gauge, *waiting_gauge, *opened_total, *failed_total;
};

static void slot_on_state(void *owner, bool ready, const char *reason);

/* ------------------------------------------------------------------ slots */

static bool slot_is_shared(const struct db_slot *slot) {
  return slot->keeper_count == 0;
}

static bool slot_is_free(const struct db_slot *slot) {
  return slot_is_shared(slot) && !slot->is_probe && db_session_can_send(slot->session) &&
         !db_session_is_busy(slot->session);
}

struct slot_counts {
  unsigned total, up;
  unsigned shared, shared_up, shared_down;
};

static struct slot_counts count_slots(const struct db_pool *pool) {
  struct slot_counts counts = {0};
  const struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    counts.total++;
    counts.up += slot->is_up;
    if (!slot_is_shared(slot) || slot->is_probe) continue;
    counts.shared++;
    counts.shared_up += slot->is_up;
    counts.shared_down += db_session_state(slot->session) == DB_DOWN;
  }
  return counts;
}

bool db_pool_is_down(const struct db_pool *pool) {
  struct slot_counts counts = count_slots(pool);
  return counts.shared_down == counts.shared;
}

static void slot_on_notify(void *owner, const char *channel, const char *payload) {
  const struct db_slot *slot = owner;
  for (unsigned i = 0; i < slot->keeper_count; i++) {
    const struct db_connection_options *options = &slot->keepers[i]->options;
    if (options->on_notify) options->on_notify(options->owner, channel, payload);
  }
}

static void pool_schedule(struct db_pool *pool) {
  if (!pool->is_stopped) deferred_schedule(&pool->deferred);
}

static void slot_on_progress(void *owner) {
  struct db_pool *pool = ((struct db_slot *)owner)->pool;
  if (pool->queue) pool_schedule(pool);
}

static struct db_slot *add_slot(struct db_pool *pool) {
  assert(count_slots(pool).total < pool->max_sessions);
  struct db_slot *slot = memory_allocate_zeroed(1, sizeof *slot);
  slot->pool = pool;
  slot->options = (struct db_session_options){.database = pool->database,
                                              .on_state = slot_on_state,
                                              .on_notify = slot_on_notify,
                                              .on_progress = slot_on_progress,
                                              .owner = slot};
  slot->session = db_session_create(&slot->options);
  DL_APPEND(pool->slots, slot);
  pool_schedule(pool);
  return slot;
}

static void close_slot(struct db_pool *pool, struct db_slot *slot) {
  DL_DELETE(pool->slots, slot);
  if (slot->borrower) slot->borrower->slot = NULL;
  for (unsigned i = 0; i < slot->keeper_count; i++) slot->keepers[i]->slot = NULL;
  db_session_close(slot->session);
  free(slot->setup);
  free(slot->statements);
  free(slot);
  metric_set(pool->open_gauge, count_slots(pool).up);
}

/* Closes one shared session that is not in use, but never the last. Returns false if it cannot. */
static bool close_spare_slot(struct db_pool *pool) {
  struct db_slot *slot = pool->slots;
  while (slot && !slot_is_free(slot)) slot = slot->next;
  if (slot == NULL || count_slots(pool).shared_up <= 1) return false;
  close_slot(pool, slot);
  return true;
}

void db_pool_assign(struct db_pool *pool, struct db_connection *connection) {
  const struct db_connection_options *options = &connection->options;
  struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    if (options->workload == DB_WORKLOAD_PRESENCE && !slot_is_shared(slot) &&
        slot->keepers[0]->options.workload == DB_WORKLOAD_PRESENCE) {
      break;
    }
  }
  if (slot == NULL) slot = add_slot(pool);
  assert(slot->keeper_count < SLOT_MAX_KEEPERS && db_session_needs_connect(slot->session));
  slot->keepers[slot->keeper_count++] = connection;
  connection->slot = slot;
  slot->options.needs_writes = options->workload == DB_WORKLOAD_DEDICATED;
  size_t count = 0;
  while (slot->setup && slot->setup[count]) count++;
  for (const char *const *sql = options->setup; *sql; sql++) {
    slot->setup = memory_resize(slot->setup, array_bytes(count + 2, sizeof *slot->setup));
    slot->setup[count++] = *sql;
    slot->setup[count] = NULL;
  }
  count = slot->options.statement_count + options->statement_count;
  slot->statements = memory_resize(slot->statements, array_bytes(count, sizeof *slot->statements));
  for (unsigned i = 0; i < options->statement_count; i++) {
    slot->statements[slot->options.statement_count++] = options->statements[i];
  }
  slot->options.setup = slot->setup;
  slot->options.statements = slot->statements;
}

/* ------------------------------------------------------------------ lending */

static bool is_busy(const struct db_connection *connection) {
  return connection->slot && db_session_is_busy(connection->slot->session);
}

/* The number of shared sessions that the limit permits. */
static unsigned permitted_sessions(const struct db_pool *pool) {
  struct slot_counts counts = count_slots(pool);
  return pool->max_sessions - (counts.total - counts.shared);
}

/* The number of shared sessions that the broker can expect to get. */
static unsigned expected_sessions(const struct db_pool *pool) {
  return pool->is_failing ? count_slots(pool).shared_up : permitted_sessions(pool);
}

/* True if a workload may take another of `sessions` shared sessions. The session of `leaving`,
 * which may be NULL, counts as returned. */
static bool may_take(const struct db_pool *pool, enum db_workload workload, unsigned sessions,
                     const struct db_connection *leaving) {
  if (workload == DB_WORKLOAD_PROMPT) return true;
  unsigned held[DB_WORKLOAD_DEDICATED] = {0};
  const struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    const struct db_connection *borrower = slot->borrower;
    if (borrower && borrower != leaving && is_busy(borrower)) held[borrower->options.workload]++;
  }
  if (workload != DB_WORKLOAD_OPTIONAL && held[workload] == 0) return true;
  unsigned claimed = 1 + held[DB_WORKLOAD_OPTIONAL]; /* 1: reserved for the prompt workload */
  for (unsigned i = DB_WORKLOAD_DURABLE; i < DB_WORKLOAD_OPTIONAL; i++) {
    claimed += held[i] ? held[i] : 1;
  }
  return claimed < sessions;
}

bool db_pool_is_limited(const struct db_pool *pool, enum db_workload workload) {
  return !may_take(pool, workload, expected_sessions(pool), NULL);
}

/* The first waiting connection, other than `leaving`, that may take a session. */
static struct db_connection *next_in_turn(const struct db_pool *pool,
                                          const struct db_connection *leaving) {
  struct db_connection *connection;
  DL_FOREACH(pool->queue, connection) {
    if (connection != leaving && !is_busy(connection) &&
        may_take(pool, connection->options.workload, expected_sessions(pool), leaving)) {
      break;
    }
  }
  return connection;
}

/* Prefers a session that needs no change of settings, then the one that was used longest ago. */
static struct db_slot *find_free_slot(const struct db_pool *pool,
                                      const struct db_connection *connection) {
  if (connection->slot && slot_is_free(connection->slot)) return connection->slot;
  struct db_slot *slot, *oldest = NULL;
  DL_FOREACH(pool->slots, slot) {
    if (!slot_is_free(slot)) continue;
    if (db_session_has_settings(slot->session, &connection->sender)) return slot;
    if (oldest == NULL || slot->used_us < oldest->used_us) oldest = slot;
  }
  return oldest;
}

static void leave_queue(struct db_pool *pool, struct db_connection *connection) {
  if (!connection->is_waiting) return;
  connection->is_waiting = false;
  DL_DELETE(pool->queue, connection);
  pool_schedule(pool);
}

static void lend(struct db_pool *pool, struct db_slot *slot, struct db_connection *connection) {
  leave_queue(pool, connection);
  if (connection->slot) connection->slot->borrower = NULL;
  if (slot->borrower) slot->borrower->slot = NULL;
  slot->borrower = connection;
  connection->slot = slot;
}

static void renew_window(struct db_pool *pool, int64_t now_us) {
  if (now_us - pool->window_us < WINDOW_US) return;
  pool->window_us = now_us;
  pool->starved_us = 0;
  pool->switches = 0;
}

static bool is_in_demand(const struct db_pool *pool) {
  return pool->uses >= BACKGROUND_USES + BROKER_IDLE_RATE * pool->idle_timer.repeat;
}

static void count_use(struct db_pool *pool, struct db_slot *slot) {
  slot->uses++;
  slot->used_us = clock_monotonic_us();
  pool->uses++;
  if (is_in_demand(pool)) pool->database->health->is_idle = false;
  if (db_session_has_settings(slot->session, &slot->borrower->sender)) return;
  renew_window(pool, slot->used_us);
  if (++pool->switches == GROW_SWITCHES) pool_schedule(pool);
}

bool db_pool_acquire(struct db_pool *pool, struct db_connection *connection) {
  if (pool->is_stopped) return false;
  struct db_slot *slot = NULL;
  if (pool->is_granting || next_in_turn(pool, connection) == NULL) {
    if (is_busy(connection)) {
      if (db_session_can_send(connection->slot->session)) slot = connection->slot;
    } else if (!db_pool_is_limited(pool, connection->options.workload)) {
      slot = find_free_slot(pool, connection);
    }
  }
  if (slot) {
    pool->is_granting = false;
    lend(pool, slot, connection);
    count_use(pool, slot);
  } else if (!connection->is_waiting) {
    connection->is_waiting = true;
    DL_APPEND(pool->queue, connection);
    pool_schedule(pool);
  }
  return slot != NULL;
}

static void report_state(struct db_connection *connection, bool ready, const char *reason) {
  const struct db_connection_options *options = &connection->options;
  if (options->on_state) options->on_state(connection, options->owner, ready, reason);
}

static void serve_queue(struct db_pool *pool) {
  struct db_connection *connection;
  struct db_slot *slot;
  while ((connection = next_in_turn(pool, NULL)) && (slot = find_free_slot(pool, connection))) {
    lend(pool, slot, connection);
    pool->is_granting = true;
    report_state(connection, true, NULL);
    pool->is_granting = false;
  }
}

/* ------------------------------------------------------------------ growing and shrinking */

/* The waiting connections that a further session would help. */
static unsigned count_starved(const struct db_pool *pool) {
  unsigned count = 0;
  const struct db_connection *connection;
  DL_FOREACH(pool->queue, connection) {
    count += !is_busy(connection) &&
             may_take(pool, connection->options.workload, permitted_sessions(pool), NULL);
  }
  return count;
}

/* Adds slots until `wanted` are connecting. While attempts fail, one is enough. */
static void grow(struct db_pool *pool, unsigned wanted) {
  struct slot_counts counts = count_slots(pool);
  if (counts.shared_up == 0) return; /* the existing slots are reconnecting */
  if (pool->is_failing) wanted = 1;
  for (unsigned pending = counts.shared - counts.shared_up;
       pending < wanted && counts.total < pool->max_sessions; pending++, counts.total++) {
    add_slot(pool);
  }
}

static void consider_growing(struct db_pool *pool) {
  int64_t now_us = clock_monotonic_us();
  unsigned starved = count_starved(pool);
  int64_t wait_us = db_health_is_idle(pool->database->health) ? IDLE_GROW_WAIT_US : GROW_WAIT_US;
  renew_window(pool, now_us);
  if (pool->starved_since_us) pool->starved_us += now_us - pool->starved_since_us;
  pool->starved_since_us = starved ? now_us : 0;
  ev_timer_stop(pool->database->loop, &pool->grow_timer);
  if (pool->starved_us >= wait_us || pool->switches >= GROW_SWITCHES) {
    grow(pool, starved ? starved : 1);
    pool->starved_us = 0;
    pool->switches = 0;
  } else if (starved) {
    ev_timer_set(&pool->grow_timer, (double)(wait_us - pool->starved_us) / 1e6, 0.);
    ev_timer_start(pool->database->loop, &pool->grow_timer);
  }
}

static void pool_on_grow_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  pool_schedule(timer->data);
}

static void pool_on_idle_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_pool *pool = timer->data;
  struct db_slot *slot, *next;
  (void)loop;
  (void)events;
  pool->database->health->is_idle = !is_in_demand(pool) && pool->queue == NULL;
  pool->uses = 0;
  if (!pool->has_failed) pool->was_reported = false;
  pool->has_failed = false;
  DL_FOREACH_SAFE(pool->slots, slot, next) {
    bool is_unused = slot->uses < SESSION_IDLE_RATE * timer->repeat && slot_is_free(slot);
    slot->uses = 0;
    if (is_unused && count_slots(pool).shared_up > 1) close_slot(pool, slot);
  }
  pool_schedule(pool);
}

/* ------------------------------------------------------------------ connecting */

static void schedule_retry(struct db_pool *pool) {
  if (ev_is_active(&pool->retry_timer)) return;
  int64_t max_ms =
      db_health_is_ready(pool->database->health) ? REJECTED_RETRY_MAX_MS : RETRY_MAX_MS;
  if (pool->retry_delay_ms > max_ms) pool->retry_delay_ms = max_ms;
  /* Jitter keeps brokers from reconnecting simultaneously after an outage. */
  double delay = (double)pool->retry_delay_ms / 1000.0 * (0.5 + drand48() / 2);
  ev_timer_set(&pool->retry_timer, delay, 0.);
  ev_timer_start(pool->database->loop, &pool->retry_timer);
  pool->retry_delay_ms *= 2;
}

static void reset_backoff(struct db_pool *pool) {
  pool->retry_delay_ms = RETRY_FIRST_MS;
  ev_timer_stop(pool->database->loop, &pool->retry_timer);
}

/* The attempts of such a slot are expected to fail, so they do not hold up the other slots. */
static bool slot_awaits_writes(const struct db_slot *slot) {
  return slot->options.needs_writes && slot->pool->database->health->is_read_only;
}

/* Searches for a host that accepts writes, always with the same slot (db/primary.h). */
static void pool_on_read_only_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_slot *slot = ((struct db_pool *)timer->data)->slots;
  (void)events;
  ev_timer_stop(loop, timer);
  while (slot && !slot_awaits_writes(slot)) slot = slot->next;
  if (slot && db_session_needs_connect(slot->session)) db_session_connect(slot->session);
}

/* Starts one attempt. The slot moves to the end of the list, so that the slots take turns. A
 * session that is kept matters more than a spare one, which therefore makes room for it on the
 * server. */
static void pool_on_retry_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct db_pool *pool = timer->data;
  struct db_slot *slot = pool->slots;
  (void)loop;
  (void)events;
  while (slot && (!db_session_needs_connect(slot->session) || slot_awaits_writes(slot)))
    slot = slot->next;
  if (slot == NULL) return;
  if (!slot_is_shared(slot)) (void)close_spare_slot(pool);
  DL_DELETE(pool->slots, slot);
  DL_APPEND(pool->slots, slot);
  db_session_connect(slot->session);
  pool_schedule(pool);
}

static void connect_slots(struct db_pool *pool) {
  struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    if (!db_session_needs_connect(slot->session)) continue;
    if (slot_awaits_writes(slot)) {
      if (!ev_is_active(&pool->read_only_timer))
        ev_timer_again(pool->database->loop, &pool->read_only_timer);
    } else if (pool->is_failing) {
      schedule_retry(pool);
    } else {
      db_session_connect(slot->session);
    }
  }
}

/* Closes finished probes, and all shared slots that could not connect except the last. */
static void close_failed_slots(struct db_pool *pool) {
  struct db_slot *slot, *next;
  DL_FOREACH_SAFE(pool->slots, slot, next) {
    bool has_failed =
        db_session_state(slot->session) == DB_DOWN && db_session_needs_connect(slot->session);
    bool is_surplus = slot->is_probe
                          ? has_failed || db_session_state(slot->session) == DB_READY
                          : has_failed && slot_is_shared(slot) && count_slots(pool).shared > 1;
    if (is_surplus) close_slot(pool, slot);
  }
}

void db_pool_probe(struct db_pool *pool) {
  const struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    if (slot->is_probe) return;
  }
  if (pool->is_stopped) return;
  if (count_slots(pool).total == pool->max_sessions && !close_spare_slot(pool)) return;
  struct db_slot *probe = add_slot(pool);
  probe->is_probe = true;
  db_session_connect(probe->session);
}

static void note_failure(struct db_pool *pool, const char *reason) {
  pool->is_failing = pool->has_failed = true;
  metric_add(pool->failed_total, 1);
  if (pool->was_reported || !db_health_is_ready(pool->database->health)) return;
  pool->was_reported = true;
  char count[16];
  snprintf(count, sizeof count, "%u", count_slots(pool).up);
  report_event(REPORT_WARN,
               "could not open another PostgreSQL connection; continuing with the open ones",
               "connections", count, "reason", reason, NULL);
}

/* Tells the waiting connections that PostgreSQL is unavailable. They stay in the queue. */
static void report_outage(struct db_pool *pool, const char *reason) {
  struct db_connection *connection;
  DL_FOREACH(pool->queue, connection) report_state(connection, false, reason);
}

static void report_shared_state(struct db_pool *pool, bool was_lost, const char *reason) {
  struct db_health *health = pool->database->health;
  bool was_ready = pool->is_ready;
  pool->is_ready = count_slots(pool).shared_up > 0;
  if (was_lost) health->contact_since_us = 0;
  if (!reason && !health->contact_since_us) health->contact_since_us = clock_monotonic_us();
  if (!was_ready || !pool->is_ready) {
    db_health_report(health, was_ready, pool->is_ready, reason);
  } else if (was_lost && health->on_loss) {
    health->on_loss(health->owner);
  }
  if (db_pool_is_down(pool)) report_outage(pool, reason);
}

static void slot_on_state(void *owner, bool ready, const char *reason) {
  struct db_slot *slot = owner;
  struct db_pool *pool = slot->pool;
  bool has_failed = db_session_state(slot->session) == DB_DOWN;
  bool was_lost = slot->is_up && !ready;
  slot->is_up = ready;
  if (pool->is_stopped) return;
  pool_schedule(pool);
  metric_set(pool->open_gauge, count_slots(pool).up);
  if (ready) metric_add(pool->opened_total, 1);
  if (slot->is_probe) return;
  if (ready) pool->is_failing = false;
  if (!has_failed) reset_backoff(pool);
  if (slot_is_shared(slot)) report_shared_state(pool, was_lost, reason);
  for (unsigned i = 0; i < slot->keeper_count; i++) report_state(slot->keepers[i], ready, reason);
  if (has_failed && !slot_awaits_writes(slot)) note_failure(pool, reason);
}

static void pool_proceed(void *owner) {
  struct db_pool *pool = owner;
  close_failed_slots(pool);
  serve_queue(pool);
  consider_growing(pool);
  connect_slots(pool);
  unsigned waiting;
  const struct db_connection *connection;
  DL_COUNT(pool->queue, connection, waiting);
  metric_set(pool->waiting_gauge, waiting);
}

/* ------------------------------------------------------------------ lifecycle */

static void register_metrics(struct db_pool *pool) {
  pool->open_gauge = metric_plain_gauge("pgcursus_database_connections",
                                        "Open PostgreSQL connections of this broker.");
  metric_set(metric_plain_gauge("pgcursus_database_connections_max",
                                "The setting max_database_connections."),
             pool->max_sessions);
  pool->waiting_gauge = metric_plain_gauge("pgcursus_database_connection_waiters",
                                           "Transactions that wait for a PostgreSQL connection.");
  pool->opened_total = metric_plain_counter("pgcursus_database_connections_opened_total",
                                            "PostgreSQL connections that were established.");
  pool->failed_total = metric_plain_counter("pgcursus_database_connection_failures_total",
                                            "Failed attempts to connect to PostgreSQL.");
}

struct db_pool *db_pool_open(const struct database *database, unsigned max_sessions,
                             int64_t idle_timeout_ms) {
  struct db_pool *pool = memory_allocate_zeroed(1, sizeof *pool);
  double idle_seconds = (double)idle_timeout_ms / 1000.0;
  pool->database = database;
  pool->max_sessions = max_sessions;
  pool->retry_delay_ms = RETRY_FIRST_MS;
  register_metrics(pool);
  deferred_init(&pool->deferred, database->loop, pool_proceed, pool);
  ev_timer_init(&pool->grow_timer, pool_on_grow_timer, 0., 0.);
  ev_timer_init(&pool->retry_timer, pool_on_retry_timer, 0., 0.);
  ev_timer_init(&pool->idle_timer, pool_on_idle_timer, idle_seconds, idle_seconds);
  ev_timer_init(&pool->read_only_timer, pool_on_read_only_timer, 0., READ_ONLY_RETRY_SECONDS);
  pool->read_only_timer.data = pool;
  pool->grow_timer.data = pool->retry_timer.data = pool->idle_timer.data = pool;
  ev_timer_start(database->loop, &pool->idle_timer);
  db_health_add_connection(database->health);
  add_slot(pool);
  return pool;
}

void db_pool_drop_kept_sessions(struct db_pool *pool, const char *reason) {
  const struct db_slot *slot;
  DL_FOREACH(pool->slots, slot) {
    if (!slot_is_shared(slot)) db_session_drop(slot->session, reason);
  }
}

void db_pool_stop(struct db_pool *pool) {
  pool->is_stopped = true;
  deferred_stop(&pool->deferred);
  ev_timer_stop(pool->database->loop, &pool->grow_timer);
  ev_timer_stop(pool->database->loop, &pool->retry_timer);
  ev_timer_stop(pool->database->loop, &pool->read_only_timer);
  ev_timer_stop(pool->database->loop, &pool->idle_timer);
}

void db_pool_remove(struct db_pool *pool, struct db_connection *connection) {
  assert(pool->is_stopped);
  leave_queue(pool, connection);
  if (connection->slot) close_slot(pool, connection->slot);
}

void db_pool_close(struct db_pool *pool) {
  assert(pool->is_stopped && pool->queue == NULL);
  while (pool->slots) close_slot(pool, pool->slots);
  free(pool);
}
