#include "event_stream/event_stream.h"

#include "db/array.h"
#include "server/rows.h"

static struct db_value optional(int64_t number) {
  return db_number_if(number != EVENT_STREAM_UNSET, number);
}

static CONTROL_STATEMENT(stream_version,
                         .base.sql = "SELECT pgcursus_internal.stream_version($1,$2)",
                         .base.types = {DB_INT8, DB_BYTEA}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

void event_stream_read_version(struct request *request, const struct event_stream *stream,
                               request_callback on_done) {
  request_query(request, &stream_version,
                DB_VALUES(db_number(stream->log_id), db_text(stream->key)), on_done);
}

int64_t event_stream_version(const struct control_result *result) {
  return db_get_int8(result->rows, 0, ONLY_COLUMN);
}

void event_stream_read_page(struct request *request, const struct event_stream *stream,
                            const struct event_page_limits *limits, request_callback on_done) {
  request_query(request, &stream_page_statement,
                DB_VALUES(db_number(stream->log_id), db_text(stream->key),
                          db_number(limits->first_version), optional(limits->last_version),
                          db_number(limits->from_snapshot), db_number(limits->max_events),
                          db_number(limits->max_bytes), db_number(limits->event_overhead),
                          optional(limits->follows), optional(limits->anchor_version)),
                on_done);
}

bool event_stream_page(struct request *request, const struct control_result *result,
                       struct stream_page *page) {
  return stream_page_read(result->rows, &request->arena, page);
}

/* ------------------------------------------------------------------ snapshots */

static CONTROL_STATEMENT(save_snapshot,
                         .base.sql = "SELECT pgcursus_internal.store_snapshot($1,$2,$3,$4,$5)",
                         .base.types = {DB_INT8, DB_BYTEA, DB_INT8, DB_BYTEA, DB_INT8});

void event_stream_save_snapshot(struct request *request, const struct event_stream *stream,
                                struct event_snapshot snapshot, int64_t follows,
                                request_callback on_done) {
  request_query(
      request, &save_snapshot,
      DB_VALUES(db_number(stream->log_id), db_text(stream->key), db_number(snapshot.version),
                db_text(snapshot.payload), optional(follows)),
      on_done);
}

int32_t event_stream_saved_partition(const struct event_stream *stream,
                                     const struct control_result *result) {
  if (db_is_null(result->rows, 0, ONLY_COLUMN)) return stream->partition;
  return db_get_int4(result->rows, 0, ONLY_COLUMN);
}

static CONTROL_STATEMENT(
    read_snapshot,
    .base.sql = "SELECT version, payload FROM pgcursus_internal.stream_snapshot($1,$2)",
    .base.types = {DB_INT8, DB_BYTEA}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true,
    .returns_values = true);
enum snapshot_column { SNAPSHOT_VERSION, SNAPSHOT_PAYLOAD };

void event_stream_read_snapshot(struct request *request, const struct event_stream *stream,
                                request_callback on_done) {
  request_query(request, &read_snapshot, DB_VALUES(db_number(stream->log_id), db_text(stream->key)),
                on_done);
}

bool event_stream_snapshot(const struct control_result *result, struct event_snapshot *snapshot) {
  if (PQntuples(result->rows) == 0) return false;
  snapshot->version = db_get_int8(result->rows, 0, SNAPSHOT_VERSION);
  snapshot->payload = db_get_bytes(result->rows, 0, SNAPSHOT_PAYLOAD);
  return true;
}

/* ------------------------------------------------------------------ replay */

#define PROOF_COLUMNS                                                            \
  "earliest_sequence, latest_sequence, first_offset, last_offset, event_count, " \
  "first_event_id, last_event_id, is_complete, proof_hwm, status, diagnostic"

static CONTROL_STATEMENT(aggregate_proof,
                         .base.sql = "SELECT " PROOF_COLUMNS
                                     " FROM pgcursus_internal.aggregate_proof($1,$2,$3,$4)",
                         .base.types = {DB_INT8, DB_INT4, DB_BYTEA, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    aggregate_range,
    .base.sql = "SELECT " PROOF_COLUMNS
                ", range_count, sequences, offsets, event_ids, event_types,"
                " payloads FROM pgcursus_internal.aggregate_range($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_INT8, DB_INT4, DB_BYTEA, DB_INT8, DB_INT8, DB_INT8, DB_INT8},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .returns_values = true);
enum proof_column {
  PROOF_EARLIEST_SEQUENCE,
  PROOF_LATEST_SEQUENCE,
  PROOF_FIRST_OFFSET,
  PROOF_LAST_OFFSET,
  PROOF_EVENT_COUNT,
  PROOF_FIRST_EVENT_ID,
  PROOF_LAST_EVENT_ID,
  PROOF_IS_COMPLETE,
  PROOF_HWM,
  PROOF_STATUS,
  PROOF_DIAGNOSTIC,
  RANGE_COUNT,     /* aggregate_range only, from here on */
  RANGE_SEQUENCES, /* arrays from here on */
  RANGE_OFFSETS,
  RANGE_EVENT_IDS,
  RANGE_EVENT_TYPES,
  RANGE_PAYLOADS,
};

void event_stream_read_proof(struct request *request, const struct event_stream *stream,
                             int64_t expected_sequence, request_callback on_done) {
  request_query(request, &aggregate_proof,
                DB_VALUES(db_number(stream->log_id), db_number(stream->partition),
                          db_text(stream->key), optional(expected_sequence)),
                on_done);
}

struct replay_proof event_stream_proof(const struct control_result *result) {
  const PGresult *rows = result->rows;
  return (struct replay_proof){.earliest_sequence = db_get_int8(rows, 0, PROOF_EARLIEST_SEQUENCE),
                               .latest_sequence = db_get_int8(rows, 0, PROOF_LATEST_SEQUENCE),
                               .first_offset = db_get_int8(rows, 0, PROOF_FIRST_OFFSET),
                               .last_offset = db_get_int8(rows, 0, PROOF_LAST_OFFSET),
                               .event_count = db_get_int8(rows, 0, PROOF_EVENT_COUNT),
                               .hwm = db_get_int8(rows, 0, PROOF_HWM),
                               .first_event_id = db_get_bytes(rows, 0, PROOF_FIRST_EVENT_ID),
                               .last_event_id = db_get_bytes(rows, 0, PROOF_LAST_EVENT_ID),
                               .is_complete = db_get_bool(rows, 0, PROOF_IS_COMPLETE),
                               .status = db_get_bytes(rows, 0, PROOF_STATUS),
                               .diagnostic = db_get_bytes(rows, 0, PROOF_DIAGNOSTIC)};
}

void event_stream_read_range(struct request *request, const struct event_stream *stream,
                             int64_t from, int64_t to, int64_t max_events, int64_t max_bytes,
                             request_callback on_done) {
  request_query(
      request, &aggregate_range,
      DB_VALUES(db_number(stream->log_id), db_number(stream->partition), db_text(stream->key),
                db_number(from), db_number(to), db_number(max_events), db_number(max_bytes)),
      on_done);
}

struct event_range event_stream_range(struct request *request,
                                      const struct control_result *result) {
  const PGresult *rows = result->rows;
  int32_t count = db_get_int4(rows, 0, RANGE_COUNT);
  struct range_event *events =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *events));
  if (events == NULL) count = 0;
  struct cursor sequences, offsets, ids, types, payloads;
  db_array_open(&sequences, db_get_bytes(rows, 0, RANGE_SEQUENCES));
  db_array_open(&offsets, db_get_bytes(rows, 0, RANGE_OFFSETS));
  db_array_open(&ids, db_get_bytes(rows, 0, RANGE_EVENT_IDS));
  db_array_open(&types, db_get_bytes(rows, 0, RANGE_EVENT_TYPES));
  db_array_open(&payloads, db_get_bytes(rows, 0, RANGE_PAYLOADS));
  for (int32_t i = 0; i < count; i++) {
    events[i] = (struct range_event){.sequence = db_array_next_int8(&sequences),
                                     .offset = db_array_next_int8(&offsets),
                                     .id = db_array_next(&ids),
                                     .type = db_array_next(&types),
                                     .payload = db_array_next(&payloads)};
  }
  return (struct event_range){events, count};
}
