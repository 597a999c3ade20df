/* AGGREGATE_REPLAY_PROOF and AGGREGATE_EVENT_RANGE_READ (CRS2 command specification, part 2,
 * sections 6.3 and 6.4): describe and read the retained events of one aggregate. Committed offsets
 * are not affected. */
#include <limits.h>
#include <string.h>

#include "base/text.h"
#include "db/array.h"
#include "protocol/crs2/aggregate.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"

#define PROOF_COLUMNS                                                            \
  "earliest_sequence, latest_sequence, first_offset, last_offset, event_count, " \
  "first_event_id, last_event_id, is_complete, proof_hwm, status, diagnostic"

static CONTROL_STATEMENT(aggregate_proof,
                         .sql = "SELECT " PROOF_COLUMNS
                                " FROM pgcursus_internal.aggregate_proof($1,$2,$3,$4)",
                         .types = {DB_INT8, DB_INT4, DB_BYTEA, DB_INT8},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    aggregate_range,
    .sql = "SELECT " PROOF_COLUMNS
           ", range_count, sequences, offsets, event_ids, event_types,"
           " payloads FROM pgcursus_internal.aggregate_range($1,$2,$3,$4,$5,$6,$7)",
    .types = {DB_INT8, DB_INT4, DB_BYTEA, DB_INT8, DB_INT8, DB_INT8, DB_INT8},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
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

/* ------------------------------------------------------------------ proof */

static void append_text_member(struct buffer *out, const char *name, struct slice value) {
  if (value.length == 0) return;
  buffer_append_format(out, ",\"%s\":", name);
  text_append_json_string(out, value);
}

static void append_number_member(struct buffer *out, const char *name, int64_t value) {
  buffer_append_format(out, ",\"%s\":%lld", name, (long long)value);
}

static void append_proof(const struct aggregate *aggregate, const PGresult *rows,
                         struct buffer *out) {
  int64_t earliest = db_get_int8(rows, 0, PROOF_EARLIEST_SEQUENCE);
  int64_t latest = db_get_int8(rows, 0, PROOF_LATEST_SEQUENCE);
  int64_t count = db_get_int8(rows, 0, PROOF_EVENT_COUNT);
  const char *complete = db_get_bool(rows, 0, PROOF_IS_COMPLETE) ? "true" : "false";
  buffer_append_text(out, "{\"topic\":");
  text_append_json_string(out, aggregate->call->arguments.topic);
  append_number_member(out, "partition", aggregate->partition);
  buffer_append_text(out, ",\"match_id\":");
  text_append_json_string(out, aggregate->call->arguments.key);
  if (earliest) append_number_member(out, "earliest_retained_sequence", earliest);
  if (latest) append_number_member(out, "latest_retained_sequence", latest);
  if (count) {
    append_number_member(out, "first_offset", db_get_int8(rows, 0, PROOF_FIRST_OFFSET));
    append_number_member(out, "last_offset", db_get_int8(rows, 0, PROOF_LAST_OFFSET));
  }
  append_number_member(out, "event_count", count);
  append_text_member(out, "first_event_id", db_get_bytes(rows, 0, PROOF_FIRST_EVENT_ID));
  append_text_member(out, "last_event_id", db_get_bytes(rows, 0, PROOF_LAST_EVENT_ID));
  buffer_append_format(out, ",\"sequence_complete\":%s", complete);
  buffer_append_format(out, ",\"retention_complete_from_sequence_one\":%s", complete);
  append_number_member(out, "proof_hwm", db_get_int8(rows, 0, PROOF_HWM));
  append_text_member(out, "status", db_get_bytes(rows, 0, PROOF_STATUS));
  append_text_member(out, "diagnostic", db_get_bytes(rows, 0, PROOF_DIAGNOSTIC));
  buffer_append_u8(out, '}');
}

/* `aggregate_<command>_<status> proof=<json>`. */
static void fail_unproven(struct aggregate *aggregate, const PGresult *rows, const char *command) {
  struct call *call = aggregate->call;
  struct slice status = db_get_bytes(rows, 0, PROOF_STATUS);
  struct buffer json = {0};
  append_proof(aggregate, rows, &json);
  const char *code = arena_format(&call->arena, "aggregate_%s_%.*s", command, SLICE_PRINT(status));
  const char *proof = arena_copy_text(&call->arena, buffer_slice(&json));
  buffer_release(&json);
  call_fail(call, code, FIELD_TEXT("proof", proof));
}

static bool is_complete(const PGresult *rows) {
  return slice_equals_text(db_get_bytes(rows, 0, PROOF_STATUS), "complete");
}

static void respond_proof(struct aggregate *aggregate, const PGresult *rows) {
  if (!is_complete(rows)) {
    fail_unproven(aggregate, rows, "proof");
    return;
  }
  struct buffer out = {0};
  buffer_append_text(&out, "OK proof=");
  append_proof(aggregate, rows, &out);
  call_reply_bytes(aggregate->call, buffer_slice(&out));
  buffer_release(&out);
}

/* ------------------------------------------------------------------ range */

static void fail_incomplete(struct call *call, int64_t returned) {
  call_fail(call, "aggregate_range_incomplete", FIELD_NUMBER(call, "from", call->arguments.from),
            FIELD_NUMBER(call, "to", call->arguments.to), FIELD_NUMBER(call, "returned", returned));
}

static void append_events(struct slice key, const PGresult *rows, struct buffer *out) {
  int32_t count = db_get_int4(rows, 0, RANGE_COUNT);
  struct cursor sequences, offsets, event_ids, event_types, payloads;
  db_array_open(&sequences, db_get_bytes(rows, 0, RANGE_SEQUENCES));
  db_array_open(&offsets, db_get_bytes(rows, 0, RANGE_OFFSETS));
  db_array_open(&event_ids, db_get_bytes(rows, 0, RANGE_EVENT_IDS));
  db_array_open(&event_types, db_get_bytes(rows, 0, RANGE_EVENT_TYPES));
  db_array_open(&payloads, db_get_bytes(rows, 0, RANGE_PAYLOADS));
  for (int32_t i = 0; i < count && out->length <= FRAME_MAX_PAYLOAD; i++) {
    buffer_append_format(out, "%s{\"offset\":%lld,\"match_id\":", i ? "," : "",
                         (long long)db_array_next_int8(&offsets));
    text_append_json_string(out, key);
    append_number_member(out, "event_sequence", db_array_next_int8(&sequences));
    buffer_append_text(out, ",\"event_id\":");
    text_append_json_string(out, db_array_next(&event_ids));
    buffer_append_text(out, ",\"event_type\":");
    text_append_json_string(out, db_array_next(&event_types));
    buffer_append_text(out, ",\"payload\":");
    text_append_json_string(out, db_array_next(&payloads));
    buffer_append_u8(out, '}');
  }
}

/* Returns the number of events in a complete range. */
static int64_t wanted_events(const struct arguments *given) {
  int64_t span = given->to - given->from;
  return span >= given->max_records ? given->max_records : span + 1;
}

static void respond_range(struct aggregate *aggregate, const PGresult *rows) {
  struct call *call = aggregate->call;
  if (!is_complete(rows)) {
    fail_unproven(aggregate, rows, "range");
    return;
  }
  int64_t returned = db_get_int4(rows, 0, RANGE_COUNT);
  if (returned < wanted_events(&call->arguments)) {
    fail_incomplete(call, returned);
    return;
  }
  struct buffer out = {0};
  buffer_append_text(&out, "OK range={\"proof\":");
  append_proof(aggregate, rows, &out);
  buffer_append_text(&out, ",\"events\":[");
  append_events(call->arguments.key, rows, &out);
  buffer_append_text(&out, "]}");
  if (out.length > FRAME_SAFE_PAYLOAD) {
    fail_incomplete(call, 0);
  } else {
    call_reply_bytes(call, buffer_slice(&out));
  }
  buffer_release(&out);
}

/* ------------------------------------------------------------------ handlers */

static bool set_expected(struct aggregate *aggregate, struct db_value *values) {
  int64_t expected = aggregate->call->arguments.sequence;
  values[0] = db_number_if(expected != ABSENT, expected);
  return true;
}

void handle_aggregate_replay_proof(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), &aggregate_proof, set_expected, respond_proof);
}

static bool set_range(struct aggregate *aggregate, struct db_value *values) {
  struct arguments *given = &aggregate->call->arguments;
  /* More would not fit in a frame, and the cap keeps sums within a bigint. */
  if (given->max_records > INT_MAX) given->max_records = INT_MAX;
  values[0] = db_number(given->from);
  values[1] = db_number(given->to);
  values[2] = db_number(given->max_records);
  values[3] = db_number(FRAME_SAFE_PAYLOAD); /* limit on stored bytes */
  return true;
}

void handle_aggregate_event_range_read(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), &aggregate_range, set_range, respond_range);
}
