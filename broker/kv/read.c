#include "kv/read.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"

#define MAX_LOOKUPS 256u

/* The lookups of one query. */
struct lookup_round {
  struct bucket_lookup *in_flight[MAX_LOOKUPS];
  struct bucket_entry results[MAX_LOOKUPS]; /* the values point into `values` */
  struct buffer values;
  unsigned in_flight_count;
  bool has_results;
};

struct bucket_lookups {
  struct db_batch batch; /* first: callbacks get it */
  struct db_queue *queue;
  struct lookup_round rounds[2]; /* one is queried while the other is delivered */
  unsigned current;
  struct db_array buckets, keys;
  union db_scalar longest;
  struct db_parameter parameters[3];
  struct db_call call;
};

static const struct db_statement statements[] = {
    {"find_entries",
     "SELECT has_bucket, revision, created_at, byte_count, value"
     "  FROM pgcursus_internal.find_entries($1,$2,$3)",
     {DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_INT4}},
};

static bool bucket_lookups_send(void *owner, struct db_connection *connection) {
  struct bucket_lookups *lookups = owner;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  db_array_begin(&lookups->buckets, DB_TEXT);
  db_array_begin(&lookups->keys, DB_BYTEA);
  struct db_queue_item *queued;
  while (round->in_flight_count < MAX_LOOKUPS &&
         (queued = db_queue_next(lookups->queue, NULL)) != NULL) {
    struct bucket_lookup *lookup = (struct bucket_lookup *)queued;
    db_queue_take(lookups->queue, queued);
    round->in_flight[round->in_flight_count++] = lookup;
    db_array_add_bytes(&lookups->buckets, lookup->bucket);
    db_array_add_bytes(&lookups->keys, lookup->key);
  }
  if (round->in_flight_count == 0) return false;
  lookups->parameters[0] = db_array_parameter(&lookups->buckets);
  lookups->parameters[1] = db_array_parameter(&lookups->keys);
  lookups->parameters[2] = db_int4(&lookups->longest, BUCKET_SHARED_VALUE);
  lookups->call = (struct db_call){.statement = 0, .parameters = lookups->parameters};
  db_connection_send(connection, &lookups->batch, &lookups->call, 1);
  return true;
}

static void bucket_lookups_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  enum { HAS_BUCKET, REVISION, CREATED_AT, BYTE_COUNT, VALUE };
  struct bucket_lookups *lookups = (struct bucket_lookups *)batch;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  (void)call;
  if (PQntuples(result) != (int)round->in_flight_count) return;
  round->has_results = true;
  for (unsigned i = 0; i < round->in_flight_count; i++) {
    int row = (int)i;
    struct slice value = db_get_bytes(result, row, VALUE);
    round->results[i] =
        (struct bucket_entry){.has_bucket = db_get_bool(result, row, HAS_BUCKET),
                              .revision = db_get_int8(result, row, REVISION),
                              .created_us = db_get_int8(result, row, CREATED_AT) + DB_EPOCH_US,
                              .length = (size_t)db_get_int4(result, row, BYTE_COUNT)};
    buffer_append_slice(&round->values, value);
  }
}

/* The values are sliced only now, because the buffer may move while it grows. */
static void bucket_lookups_deliver(struct lookup_round *round) {
  static const struct control_result found = {.status = CONTROL_OK, .code = "", .detail = ""};
  size_t position = 0;
  for (unsigned i = 0; i < round->in_flight_count; i++) {
    struct bucket_entry *entry = &round->results[i];
    if (entry->length <= BUCKET_SHARED_VALUE) {
      entry->value =
          slice_of(entry->length ? (void *)(round->values.data + position) : "", entry->length);
      position += entry->length;
    }
    round->in_flight[i]->on_done(round->in_flight[i], &found, entry);
  }
}

/* Lookups are idempotent, so they are retried after a lost connection. */
static void bucket_lookups_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct bucket_lookups *lookups = (struct bucket_lookups *)batch;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  struct control_result result = {
      .status = CONTROL_UNAVAILABLE, .code = "the query returned no result", .detail = ""};
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "could not read key-value entries", "sqlstate", failure->sqlstate,
                 "reason", failure->message, NULL);
    result.code = failure->message;
    if (!db_fault_is_retriable(failure->fault)) result.status = CONTROL_FAILED;
  }
  db_array_release(&lookups->buckets);
  db_array_release(&lookups->keys);
  lookups->current = !lookups->current;
  if (outcome == DB_COMMITTED && round->has_results) {
    db_queue_dispatch(lookups->queue);
    bucket_lookups_deliver(round);
  } else {
    for (unsigned i = 0; i < round->in_flight_count; i++) {
      struct bucket_lookup *lookup = round->in_flight[i];
      if (outcome == DB_UNKNOWN) {
        db_queue_requeue(lookups->queue, &lookup->queued);
      } else {
        lookup->on_done(lookup, &result, NULL);
      }
    }
  }
  round->in_flight_count = 0;
  round->has_results = false;
  buffer_release(&round->values);
  db_queue_dispatch(lookups->queue);
}

static void bucket_lookups_on_end(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                                  const char *reason) {
  struct bucket_lookup *lookup = (struct bucket_lookup *)queued;
  (void)owner;
  const struct control_result result = {
      .status = end == DB_QUEUE_TIMED_OUT ? CONTROL_TIMED_OUT : CONTROL_UNAVAILABLE,
      .code = reason,
      .detail = ""};
  lookup->on_done(lookup, &result, NULL);
}

void bucket_lookups_submit(struct bucket_lookups *lookups, struct bucket_lookup *lookup) {
  db_queue_submit(lookups->queue, &lookup->queued, lookup->deadline_us);
}

struct bucket_lookups *bucket_lookups_open(const struct database *database) {
  struct bucket_lookups *lookups = memory_allocate_zeroed(1, sizeof *lookups);
  lookups->batch.on_result = bucket_lookups_on_result;
  lookups->batch.on_done = bucket_lookups_on_done;
  lookups->queue = db_queue_open(
      &(struct db_queue_options){.database = database,
                                 .statements = statements,
                                 .statement_count = sizeof statements / sizeof *statements,
                                 .connections = 1,
                                 .depth = 1,
                                 .send = bucket_lookups_send,
                                 .end = bucket_lookups_on_end,
                                 .owner = lookups});
  return lookups;
}

void bucket_lookups_close(struct bucket_lookups *lookups) {
  db_queue_close(lookups->queue);
  free(lookups);
}
