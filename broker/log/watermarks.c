/* Works in rounds of two transactions, await_replication() and advance_high_watermarks(), for all
 * partitions that were reported since the last round began. */
#include "log/watermarks.h"

#include <assert.h>
#include <ev.h>
#include <stdlib.h>
#include <uthash.h>

#include "base/memory.h"
#include "db/array.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/values.h"
#include "log/notify.h"

/* The pause between two rounds. Each round costs PostgreSQL a WAL flush. */
#define PAUSE_SECONDS 0.002

/* The connection waits for a standby practically indefinitely, since the pool limits what it can
 * block. Cancelling the second transaction would expose a high watermark that a failover could
 * lose. */
#define RESPONSE_TIMEOUT_MS ((int64_t)24 * 3600 * 1000)

enum { STATEMENT_AWAIT, STATEMENT_ADVANCE, STATEMENT_COUNT };

static const struct db_statement statements[STATEMENT_COUNT] = {
    [STATEMENT_AWAIT] = {"await_replication",
                         "SELECT log_ids, partitions, versions, end_offsets"
                         " FROM pgcursus_internal.await_replication($1,$2)",
                         {DB_INT8_ARRAY, DB_INT4_ARRAY}},
    [STATEMENT_ADVANCE] = {"advance_high_watermarks",
                           "SELECT pgcursus_internal.advance_high_watermarks($1,$2,$3,$4)",
                           {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY}},
};

/* The results of the first statement, which are the parameters of the second. */
enum { LOG_IDS, PARTITIONS, VERSIONS, END_OFFSETS, ARRAY_COUNT };

struct partition_key {
  int64_t log_id;
  int64_t partition; /* as wide as log_id, so that the key has no padding */
};

struct reported {
  struct partition_key key;
  UT_hash_handle hh;
};

struct watermarks {
  struct db_batch batch;
  const struct database *database;
  struct notifier *notifier;
  struct db_connection *connection;
  struct reported *reported;
  struct db_array log_ids, partitions; /* of the round in progress */
  struct buffer replicated[ARRAY_COUNT];
  struct db_parameter parameters[ARRAY_COUNT];
  struct db_call call;
  ev_timer pause;
};

static void watermarks_send(struct watermarks *watermarks, unsigned statement) {
  assert(db_connection_in_flight(watermarks->connection) == 0);
  watermarks->call = (struct db_call){.statement = statement, .parameters = watermarks->parameters};
  db_connection_send(watermarks->connection, &watermarks->batch, &watermarks->call, 1);
}

/* Moves the reported partitions into the arrays of a round. */
static void watermarks_take_reported(struct watermarks *watermarks) {
  db_array_begin(&watermarks->log_ids, DB_INT8);
  db_array_begin(&watermarks->partitions, DB_INT4);
  struct reported *reported, *next;
  HASH_ITER(hh, watermarks->reported, reported, next) {
    db_array_add_int8(&watermarks->log_ids, reported->key.log_id);
    db_array_add_int4(&watermarks->partitions, (int32_t)reported->key.partition);
    HASH_DEL(watermarks->reported, reported);
    free(reported);
  }
}

static void watermarks_begin_round(struct watermarks *watermarks) {
  if (watermarks->reported == NULL || db_connection_in_flight(watermarks->connection) > 0 ||
      !db_connection_acquire(watermarks->connection)) {
    return;
  }
  watermarks_take_reported(watermarks);
  watermarks->parameters[LOG_IDS] = db_array_parameter(&watermarks->log_ids);
  watermarks->parameters[PARTITIONS] = db_array_parameter(&watermarks->partitions);
  watermarks_send(watermarks, STATEMENT_AWAIT);
}

static void watermarks_on_pause_end(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  watermarks_begin_round(timer->data);
}

static void watermarks_schedule(struct watermarks *watermarks, double seconds) {
  if (ev_is_active(&watermarks->pause)) return;
  ev_timer_set(&watermarks->pause, seconds, 0.);
  ev_timer_start(watermarks->database->loop, &watermarks->pause);
}

static void watermarks_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct watermarks *watermarks = container_of(batch, struct watermarks, batch);
  (void)call;
  if (watermarks->call.statement != STATEMENT_AWAIT) return;
  for (int i = 0; i < ARRAY_COUNT; i++) {
    buffer_cut(&watermarks->replicated[i], 0);
    buffer_append_slice(&watermarks->replicated[i], db_get_bytes(result, 0, i));
  }
}

static void watermarks_on_done(struct db_batch *batch, enum db_outcome outcome,
                               const struct db_failure *failure) {
  struct watermarks *watermarks = container_of(batch, struct watermarks, batch);
  const struct buffer *replicated = watermarks->replicated;
  (void)failure;
  if (outcome == DB_COMMITTED && watermarks->call.statement == STATEMENT_ADVANCE) {
    notify_end_offsets(watermarks->notifier, buffer_slice(&replicated[LOG_IDS]),
                       buffer_slice(&replicated[PARTITIONS]),
                       buffer_slice(&replicated[END_OFFSETS]), 0);
  } else if (outcome == DB_COMMITTED && replicated[LOG_IDS].length > 0 &&
             db_connection_can_send(watermarks->connection)) {
    for (int i = 0; i < ARRAY_COUNT; i++) {
      watermarks->parameters[i] = db_bytes(buffer_slice(&replicated[i]));
    }
    watermarks_send(watermarks, STATEMENT_ADVANCE);
    return;
  }
  watermarks_schedule(watermarks, PAUSE_SECONDS);
}

static void watermarks_on_state(struct db_connection *connection, void *owner, bool ready,
                                const char *reason) {
  (void)connection;
  (void)reason;
  if (ready) watermarks_begin_round(owner);
}

void watermarks_advance(struct watermarks *watermarks, int64_t log_id, int32_t partition) {
  const struct partition_key key = {.log_id = log_id, .partition = partition};
  struct reported *reported;
  HASH_FIND(hh, watermarks->reported, &key, sizeof key, reported);
  if (reported) return;
  reported = memory_allocate_zeroed(1, sizeof *reported);
  reported->key = key;
  HASH_ADD(hh, watermarks->reported, key, sizeof key, reported);
  watermarks_schedule(watermarks, 0.);
}

struct watermarks *watermarks_open(const struct database *database, struct notifier *notifier) {
  struct watermarks *watermarks = memory_allocate_zeroed(1, sizeof *watermarks);
  watermarks->database = database;
  watermarks->notifier = notifier;
  watermarks->batch.on_result = watermarks_on_result;
  watermarks->batch.on_done = watermarks_on_done;
  ev_timer_init(&watermarks->pause, watermarks_on_pause_end, 0., 0.);
  watermarks->pause.data = watermarks;
  const struct db_connection_options options = {
      .database = database,
      .workload = DB_WORKLOAD_DURABLE,
      .statements = statements,
      .statement_count = STATEMENT_COUNT,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = watermarks_on_state,
      .owner = watermarks,
  };
  watermarks->connection = db_connection_open(&options);
  return watermarks;
}

void watermarks_close(struct watermarks *watermarks) {
  db_connection_close(watermarks->connection);
  ev_timer_stop(watermarks->database->loop, &watermarks->pause);
  watermarks_take_reported(watermarks);
  db_array_release(&watermarks->log_ids);
  db_array_release(&watermarks->partitions);
  for (int i = 0; i < ARRAY_COUNT; i++) buffer_release(&watermarks->replicated[i]);
  free(watermarks);
}
