/* STREAM_VERSION, SAVE_SNAPSHOT and READ_SNAPSHOT (CRS2 command specification, part 2, sections
 * 5.3, 5.5 and 5.6). */
#include "base/text.h"
#include "protocol/crs2/aggregate.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"

/* ------------------------------------------------------------------ STREAM_VERSION */

static void respond_version(struct aggregate *aggregate, const PGresult *rows) {
  call_reply_format(aggregate->call, "OK version=%lld", (long long)db_get_int8(rows, 0, 0));
}

static CONTROL_STATEMENT(stream_version, .sql = "SELECT pgcursus_internal.stream_version($1,$2)",
                         .types = {DB_INT8, DB_BYTEA}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

void handle_stream_version(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), &stream_version, NULL, respond_version);
}

/* ------------------------------------------------------------------ SAVE_SNAPSHOT */

static void respond_saved(struct aggregate *aggregate, const PGresult *rows) {
  int32_t partition = db_is_null(rows, 0, 0) ? aggregate->partition : db_get_int4(rows, 0, 0);
  call_reply_format(aggregate->call, "OK version=%lld partition=%d",
                    (long long)aggregate->call->arguments.version, partition);
}

/* Returns the JSON-escaped length, which must fit in a frame. Escaping expands a byte to at most
 * six, so small payloads need not be measured. */
static size_t json_length(struct slice payload) {
  if (payload.length < FRAME_SAFE_PAYLOAD / 6) return payload.length;
  struct buffer json = {0};
  text_append_json_string(&json, payload);
  size_t length = json.length;
  buffer_release(&json);
  return length;
}

static CONTROL_STATEMENT(save_snapshot,
                         .sql = "SELECT pgcursus_internal.save_snapshot($1,$2,$3,$4)",
                         .types = {DB_INT8, DB_BYTEA, DB_INT8, DB_BYTEA});

static bool set_snapshot(struct aggregate *aggregate, struct db_value *values) {
  struct call *call = aggregate->call;
  if (json_length(call->arguments.message) > FRAME_SAFE_PAYLOAD) {
    call_fail(call, "snapshot_save_failed",
              FIELD_TEXT("reason", "the snapshot is too large to be read in one frame"));
    return false;
  }
  values[0] = db_number(call->arguments.version);
  values[1] = db_text(call->arguments.message);
  return true;
}

void handle_save_snapshot(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), &save_snapshot, set_snapshot, respond_saved);
}

/* ------------------------------------------------------------------ READ_SNAPSHOT */

static CONTROL_STATEMENT(
    read_snapshot, .sql = "SELECT version, payload FROM pgcursus_internal.read_snapshot($1,$2)",
    .types = {DB_INT8, DB_BYTEA}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

static void respond_snapshot(struct aggregate *aggregate, const PGresult *rows) {
  if (PQntuples(rows) == 0) {
    call_reply_format(aggregate->call, "OK snapshot=null");
    return;
  }
  struct buffer out = {0};
  buffer_append_format(
      &out, "OK snapshot={\"version\":%lld,\"payload\":", (long long)db_get_int8(rows, 0, 0));
  text_append_json_string(&out, db_get_bytes(rows, 0, 1));
  buffer_append_u8(&out, '}');
  call_reply_bytes(aggregate->call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_read_snapshot(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), &read_snapshot, NULL, respond_snapshot);
}
