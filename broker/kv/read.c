/* Gathers questions while one query is in flight, then asks them all at once. Reads only. */
#include "kv/read.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"
#include "db/array.h"

#define MOST_QUESTIONS 256u

/* The questions of one query. */
struct lookup_round {
  struct bucket_lookup *asked[MOST_QUESTIONS];
  struct bucket_entry answers[MOST_QUESTIONS]; /* their values are cut out of `values` */
  struct buffer values;
  unsigned asked_count;
  bool is_answered;
};

struct bucket_lookups {
  struct db_batch batch; /* first: callbacks get it */
  struct db_queue *lane;
  struct lookup_round rounds[2]; /* PostgreSQL works on one while the other's answers leave */
  unsigned current;
  struct db_array buckets, keys;
  union db_scalar longest;
  struct db_parameter parameters[3];
  struct db_call call;
};

static const struct db_statement statements[] = {
    {"find_entries",
     "SELECT has_bucket, revision, created_at, byte_count, value"
     "  FROM pgcursus.find_entries($1,$2,$3)",
     {DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_INT4}},
};

static bool bucket_lookups_send(void *owner, struct db_connection *session) {
  struct bucket_lookups *lookups = owner;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  db_array_begin(&lookups->buckets, DB_TEXT);
  db_array_begin(&lookups->keys, DB_BYTEA);
  struct db_queue_item *queued;
  while (round->asked_count < MOST_QUESTIONS &&
         (queued = db_queue_next(lookups->lane, NULL)) != NULL) {
    struct bucket_lookup *lookup = (struct bucket_lookup *)queued;
    db_queue_take(lookups->lane, queued);
    round->asked[round->asked_count++] = lookup;
    db_array_add_bytes(&lookups->buckets, lookup->bucket);
    db_array_add_bytes(&lookups->keys, lookup->key);
  }
  if (round->asked_count == 0) return false;
  lookups->parameters[0] = db_array_parameter(&lookups->buckets);
  lookups->parameters[1] = db_array_parameter(&lookups->keys);
  lookups->parameters[2] = db_int4(&lookups->longest, BUCKET_SHARED_VALUE);
  lookups->call = (struct db_call){.statement = 0, .parameters = lookups->parameters};
  db_connection_send(session, &lookups->batch, &lookups->call, 1);
  return true;
}

static void bucket_lookups_on_result(struct db_batch *batch, unsigned call,
                                     const PGresult *result) {
  enum { HAS_BUCKET, REVISION, CREATED_AT, BYTE_COUNT, VALUE };
  struct bucket_lookups *lookups = (struct bucket_lookups *)batch;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  (void)call;
  if (PQntuples(result) != (int)round->asked_count) return;
  round->is_answered = true;
  for (unsigned i = 0; i < round->asked_count; i++) {
    int row = (int)i;
    struct slice value = db_get_bytes(result, row, VALUE);
    round->answers[i] =
        (struct bucket_entry){.has_bucket = db_get_bool(result, row, HAS_BUCKET),
                              .revision = db_get_int8(result, row, REVISION),
                              .created_us = db_get_int8(result, row, CREATED_AT) + DB_EPOCH_US,
                              .length = (size_t)db_get_int4(result, row, BYTE_COUNT)};
    buffer_append_slice(&round->values, value);
  }
}

/* The buffer of the values has its place only when all are in it. */
static void bucket_lookups_answer(struct lookup_round *round) {
  static const struct control_result found = {.status = CONTROL_OK, .code = "", .detail = ""};
  size_t place = 0;
  for (unsigned i = 0; i < round->asked_count; i++) {
    struct bucket_entry *entry = &round->answers[i];
    if (entry->length <= BUCKET_SHARED_VALUE) {
      entry->value =
          slice_of(entry->length ? (void *)(round->values.data + place) : "", entry->length);
      place += entry->length;
    }
    round->asked[i]->on_done(round->asked[i], &found, entry);
  }
}

/* A question may be asked again, so a lost connection is nobody's answer. */
static void bucket_lookups_on_done(struct db_batch *batch, enum db_outcome outcome,
                                   const struct db_failure *failure) {
  struct bucket_lookups *lookups = (struct bucket_lookups *)batch;
  struct lookup_round *round = &lookups->rounds[lookups->current];
  struct control_result result = {.status = CONTROL_UNAVAILABLE, .code = "no answer", .detail = ""};
  if (outcome == DB_ROLLED_BACK) {
    report_event(REPORT_WARN, "PostgreSQL refused to tell entries of key-value buckets", "sqlstate",
                 failure->sqlstate, "reason", failure->message, NULL);
    result.code = failure->message;
    if (!db_fault_is_retriable(failure->fault)) result.status = CONTROL_FAILED;
  }
  db_array_release(&lookups->buckets);
  db_array_release(&lookups->keys);
  lookups->current = !lookups->current;
  if (outcome == DB_COMMITTED && round->is_answered) {
    db_queue_dispatch(lookups->lane);
    bucket_lookups_answer(round);
  } else {
    for (unsigned i = 0; i < round->asked_count; i++) {
      struct bucket_lookup *lookup = round->asked[i];
      if (outcome == DB_UNKNOWN) {
        db_queue_requeue(lookups->lane, &lookup->queued);
      } else {
        lookup->on_done(lookup, &result, NULL);
      }
    }
  }
  round->asked_count = 0;
  round->is_answered = false;
  buffer_release(&round->values);
  db_queue_dispatch(lookups->lane);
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
  db_queue_submit(lookups->lane, &lookup->queued, lookup->deadline_us);
}

struct bucket_lookups *bucket_lookups_open(const struct database *database) {
  struct bucket_lookups *lookups = memory_allocate_zeroed(1, sizeof *lookups);
  lookups->batch.on_result = bucket_lookups_on_result;
  lookups->batch.on_done = bucket_lookups_on_done;
  lookups->lane = db_queue_open(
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
  db_queue_close(lookups->lane);
  free(lookups);
}
