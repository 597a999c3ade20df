/* STREAM_VERSION, SAVE_SNAPSHOT and READ_SNAPSHOT (docs/reference/crs2.md#event-streams). */
#include "base/text_json.h"
#include "protocol/crs2/aggregate.h"
#include "protocol/crs2/handlers.h"

/* ------------------------------------------------------------------ STREAM_VERSION */

static void respond_version(struct aggregate *aggregate, const struct control_result *result) {
  call_reply_format(aggregate->call, "OK version=%lld", (long long)event_stream_version(result));
}

static void submit_version(struct aggregate *aggregate) {
  event_stream_read_version(&aggregate->call->request, &aggregate->stream, aggregate_on_result);
}

void handle_stream_version(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), submit_version, respond_version);
}

/* ------------------------------------------------------------------ SAVE_SNAPSHOT */

static void respond_saved(struct aggregate *aggregate, const struct control_result *result) {
  int32_t partition = event_stream_saved_partition(&aggregate->stream, result);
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

static void submit_save(struct aggregate *aggregate) {
  struct call *call = aggregate->call;
  if (json_length(call->arguments.message) > FRAME_SAFE_PAYLOAD) {
    call_fail(call, "snapshot_save_failed",
              FIELD_TEXT("reason", "the snapshot is too large to be read in one frame"));
    return;
  }
  struct event_snapshot snapshot = {call->arguments.version, call->arguments.message};
  event_stream_save_snapshot(&call->request, &aggregate->stream, snapshot, call->arguments.follows,
                             aggregate_on_result);
}

void handle_save_snapshot(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), submit_save, respond_saved);
}

/* ------------------------------------------------------------------ READ_SNAPSHOT */

static void respond_snapshot(struct aggregate *aggregate, const struct control_result *result) {
  struct event_snapshot snapshot;
  if (!event_stream_snapshot(result, &snapshot)) {
    call_reply_format(aggregate->call, "OK snapshot=null");
    return;
  }
  struct buffer out = {0};
  buffer_append_format(&out,
                       "OK snapshot={\"version\":%lld,\"payload\":", (long long)snapshot.version);
  text_append_json_string(&out, snapshot.payload);
  buffer_append_u8(&out, '}');
  call_reply_bytes(aggregate->call, buffer_slice(&out));
  buffer_release(&out);
}

static void submit_read(struct aggregate *aggregate) {
  event_stream_read_snapshot(&aggregate->call->request, &aggregate->stream, aggregate_on_result);
}

void handle_read_snapshot(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), submit_read, respond_snapshot);
}
