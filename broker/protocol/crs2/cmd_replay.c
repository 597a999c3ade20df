/* AGGREGATE_REPLAY_PROOF and AGGREGATE_EVENT_RANGE_READ
 * (docs/reference/crs2.md#aggregate-replay): describe and read the retained events of one
 * aggregate. Committed offsets are not affected. */
#include <limits.h>

#include "base/text_json.h"
#include "protocol/crs2/aggregate.h"
#include "protocol/crs2/handlers.h"

/* ------------------------------------------------------------------ proof */

static void append_text_member(struct buffer *out, const char *name, struct slice value) {
  if (value.length == 0) return;
  buffer_append_format(out, ",\"%s\":", name);
  text_append_json_string(out, value);
}

static void append_number_member(struct buffer *out, const char *name, int64_t value) {
  buffer_append_format(out, ",\"%s\":%lld", name, (long long)value);
}

static void append_proof(const struct aggregate *aggregate, const struct replay_proof *proof,
                         struct buffer *out) {
  const char *complete = proof->is_complete ? "true" : "false";
  buffer_append_text(out, "{\"topic\":");
  text_append_json_string(out, aggregate->call->arguments.topic);
  append_number_member(out, "partition", aggregate->stream.partition);
  buffer_append_text(out, ",\"match_id\":");
  text_append_json_string(out, aggregate->call->arguments.key);
  if (proof->earliest_sequence)
    append_number_member(out, "earliest_retained_sequence", proof->earliest_sequence);
  if (proof->latest_sequence)
    append_number_member(out, "latest_retained_sequence", proof->latest_sequence);
  if (proof->event_count) {
    append_number_member(out, "first_offset", proof->first_offset);
    append_number_member(out, "last_offset", proof->last_offset);
  }
  append_number_member(out, "event_count", proof->event_count);
  append_text_member(out, "first_event_id", proof->first_event_id);
  append_text_member(out, "last_event_id", proof->last_event_id);
  buffer_append_format(out, ",\"sequence_complete\":%s", complete);
  buffer_append_format(out, ",\"retention_complete_from_sequence_one\":%s", complete);
  append_number_member(out, "proof_hwm", proof->hwm);
  append_text_member(out, "status", proof->status);
  append_text_member(out, "diagnostic", proof->diagnostic);
  buffer_append_u8(out, '}');
}

/* `aggregate_<command>_<status> proof=<json>`. */
static void fail_unproven(struct aggregate *aggregate, const struct replay_proof *proof,
                          const char *command) {
  struct call *call = aggregate->call;
  struct buffer json = {0};
  append_proof(aggregate, proof, &json);
  const char *code =
      arena_format(&call->request.arena, "aggregate_%s_%.*s", command, SLICE_PRINT(proof->status));
  const char *text = arena_copy_text(&call->request.arena, buffer_slice(&json));
  buffer_release(&json);
  call_fail(call, code, FIELD_TEXT("proof", text));
}

static void respond_proof(struct aggregate *aggregate, const struct control_result *result) {
  struct replay_proof proof = event_stream_proof(result);
  if (!slice_equals_text(proof.status, "complete")) {
    fail_unproven(aggregate, &proof, "proof");
    return;
  }
  struct buffer out = {0};
  buffer_append_text(&out, "OK proof=");
  append_proof(aggregate, &proof, &out);
  call_reply_bytes(aggregate->call, buffer_slice(&out));
  buffer_release(&out);
}

/* ------------------------------------------------------------------ range */

static void fail_incomplete(struct call *call, int64_t returned) {
  call_fail(call, "aggregate_range_incomplete", FIELD_NUMBER(call, "from", call->arguments.from),
            FIELD_NUMBER(call, "to", call->arguments.to), FIELD_NUMBER(call, "returned", returned));
}

static void append_events(struct slice key, const struct event_range *range, struct buffer *out) {
  for (int32_t i = 0; i < range->count && out->length <= FRAME_MAX_PAYLOAD; i++) {
    const struct range_event *event = &range->events[i];
    buffer_append_format(out, "%s{\"offset\":%lld,\"match_id\":", i ? "," : "",
                         (long long)event->offset);
    text_append_json_string(out, key);
    append_number_member(out, "event_sequence", event->sequence);
    buffer_append_text(out, ",\"event_id\":");
    text_append_json_string(out, event->id);
    buffer_append_text(out, ",\"event_type\":");
    text_append_json_string(out, event->type);
    buffer_append_text(out, ",\"payload\":");
    text_append_json_string(out, event->payload);
    buffer_append_u8(out, '}');
  }
}

/* Returns the number of events in a complete range. */
static int64_t wanted_events(const struct arguments *given) {
  int64_t span = given->to - given->from;
  return span >= given->max_records ? given->max_records : span + 1;
}

static void respond_range(struct aggregate *aggregate, const struct control_result *result) {
  struct call *call = aggregate->call;
  struct replay_proof proof = event_stream_proof(result);
  if (!slice_equals_text(proof.status, "complete")) {
    fail_unproven(aggregate, &proof, "range");
    return;
  }
  struct event_range range = event_stream_range(&call->request, result);
  if (range.count < wanted_events(&call->arguments)) {
    fail_incomplete(call, range.count);
    return;
  }
  struct buffer out = {0};
  buffer_append_text(&out, "OK range={\"proof\":");
  append_proof(aggregate, &proof, &out);
  buffer_append_text(&out, ",\"events\":[");
  append_events(call->arguments.key, &range, &out);
  buffer_append_text(&out, "]}");
  if (out.length > FRAME_SAFE_PAYLOAD) {
    fail_incomplete(call, 0);
  } else {
    call_reply_bytes(call, buffer_slice(&out));
  }
  buffer_release(&out);
}

/* ------------------------------------------------------------------ handlers */

static void submit_proof(struct aggregate *aggregate) {
  struct call *call = aggregate->call;
  event_stream_read_proof(&call->request, &aggregate->stream, call->arguments.sequence,
                          aggregate_on_result);
}

void handle_aggregate_replay_proof(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), submit_proof, respond_proof);
}

static void submit_range(struct aggregate *aggregate) {
  struct arguments *given = &aggregate->call->arguments;
  /* More records would not fit in a frame. The cap also prevents bigint overflow in SQL. */
  if (given->max_records > INT_MAX) given->max_records = INT_MAX;
  event_stream_read_range(&aggregate->call->request, &aggregate->stream, given->from, given->to,
                          given->max_records, FRAME_SAFE_PAYLOAD, aggregate_on_result);
}

void handle_aggregate_event_range_read(struct call *call) {
  aggregate_query(call, sizeof(struct aggregate), submit_range, respond_range);
}
