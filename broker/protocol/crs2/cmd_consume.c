/* CONSUME (docs/reference/crs2.md#consume): reads one topic, or all topics that match a pattern,
 * optionally waiting for records. */
#include <string.h>

#include "group/assigned_group.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/consume_response.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/listed_read.h"
#include "protocol/crs2/pattern.h"
#include "protocol/crs2/positions.h"
#include "protocol/crs2/reading.h"
#include "protocol/crs2/session.h"

#define MAX_PATTERN_BYTES 256

struct consume {
  struct reading reading; /* first */
  struct consume_response response;
  bool is_built;
};

/* ------------------------------------------------------------------ positions */

/* NULL if the client has disconnected, or reads without a group. */
static struct positions *positions_of(const struct reading *reading) {
  struct session *session = call_session(reading->call);
  return session && reading->group.length ? session_positions(session) : NULL;
}

/* A request has no leader epoch. If this connection has delivered the records before its offset,
 * their epoch shows whether a failover has lost them since. */
static void recall_leader_epoch(struct reading *reading, const struct positions *positions) {
  struct fetcher_source *source = &reading->fetcher.sources[0];
  const struct position_key key = reading_position_key(reading, 0);
  const struct position *position = positions_find(positions, &key);
  if (position && source->offset <= position->next_offset) {
    source->leader_epoch = position->leader_epoch;
  }
}

static void store_position(const struct reading *reading, struct positions *positions,
                           unsigned source, int64_t next_offset) {
  const struct position_key key = reading_position_key(reading, source);
  struct position *position = positions_add(positions, &key);
  position->next_offset = next_offset;
  position->leader_epoch = reading->fetcher.sources[source].leader_epoch;
}

static void note_delivery(const struct consume *consume, struct positions *positions) {
  const struct reading *reading = &consume->reading;
  for (unsigned i = 0; i < reading->fetcher.source_count; i++) {
    const struct fetcher_source *source = &reading->fetcher.sources[i];
    if (source->was_read) store_position(reading, positions, i, source->next_offset);
  }
  if (reading->is_pattern && consume->response.last_offset >= 0) {
    pattern_note_response(reading, positions, consume->response.last_offset);
  }
}

/* Notes the failure that the client is about to get, if there is one. After a failover has lost
 * records, the position moves to the first lost offset. */
static void note_failure(const struct reading *reading, struct positions *positions) {
  unsigned failed = reading_find_failure(reading);
  if (failed == reading->fetcher.source_count) return;
  const struct fetcher_source *source = &reading->fetcher.sources[failed];
  if (source->status == FETCHER_TRUNCATED) {
    store_position(reading, positions, failed, source->end_offset);
  } else if (source->status == FETCHER_OUT_OF_RANGE && reading->is_pattern) {
    pattern_await_reset(reading, positions, failed);
  }
}

/* ------------------------------------------------------------------ response */

static void consume_build_response(struct call *call, struct buffer *out) {
  struct consume *consume = call->request.state;
  struct reading *reading = &consume->reading;
  consume->response = consume_response_build(&reading->fetcher, call->arguments.topic,
                                             (int32_t)call->arguments.partition, INT64_MAX,
                                             call->arguments.headers == true, out);
  consume->is_built = true;
}

static void consume_on_built(struct call *call) {
  struct consume *consume = call->request.state;
  fetcher_advance(&consume->reading.fetcher, consume->response.rest);
  struct positions *positions = positions_of(&consume->reading);
  if (positions && consume->is_built) note_delivery(consume, positions);
}

static void consume_on_ready(struct fetcher *fetcher) {
  struct reading *reading = reading_of(fetcher);
  struct positions *positions = positions_of(reading);
  if (positions) note_failure(reading, positions);
  if (!reading_is_done(reading)) return;
  reading_charge(reading, 1);
  call_reply_built(reading->call, fetcher->bytes, consume_build_response, consume_on_built);
}

/* Stops waiting when the client disconnects or the broker shuts down. */
static void consume_on_cancel(struct request *request) {
  struct consume *consume = request->state;
  fetcher_stop_waiting(&consume->reading.fetcher);
}

static void consume_begin(struct reading *reading, bool is_member) {
  for (unsigned i = 0; i < reading->fetcher.source_count; i++) {
    struct fetcher_source *source = &reading->fetcher.sources[i];
    source->epoch_rule = EPOCH_VALIDATE;
    source->leader_epoch = topic_leader_epoch(source->topic, source->partition);
  }
  struct positions *positions = positions_of(reading);
  if (positions && reading->is_pattern) {
    pattern_resume(reading, positions, is_member);
  } else if (positions) {
    recall_leader_epoch(reading, positions);
  }
  fetcher_begin(&reading->fetcher, reading->call->request.identity);
}

static void consume_on_membership(struct call *call, const struct control_result *result) {
  consume_begin(call->request.state, assigned_group_is_member(result));
}

static void consume_on_found(struct reading *reading) {
  struct call *call = reading->call;
  struct positions *positions = positions_of(reading);
  if (positions && reading->is_pattern && pattern_is_new(reading, positions)) {
    assigned_group_find_member(&call->request, reading->group, call->arguments.member,
                               call_then(call, consume_on_membership));
  } else {
    consume_begin(reading, false);
  }
}

/* ------------------------------------------------------------------ request */

struct slice consume_group(struct slice given) {
  return given.length && !slice_equals_text(given, "-") ? given : slice_text("default-group");
}

void handle_consume(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->positions.length) {
    listed_read_consume(call);
    return;
  }
  struct consume *consume = reading_create(call, sizeof *consume, consume_on_found);
  struct reading *reading = &consume->reading;
  reading->group =
      call->request.operation == OPERATION_FETCH ? slice_text("") : consume_group(given->group);
  reading->is_pattern = memchr(given->topic.data, '*', given->topic.length) != NULL ||
                        memchr(given->topic.data, '?', given->topic.length) != NULL;
  if (reading->is_pattern && given->topic.length > MAX_PATTERN_BYTES) {
    call_fail(call, "command_failed",
              FIELD_TEXT("reason", "a topic pattern has at most 256 characters"));
    return;
  }
  reading_set_wait(reading);
  reading->fetcher.max_bytes = FRAME_SAFE_PAYLOAD;
  reading->fetcher.on_ready = consume_on_ready;
  call->request.on_cancel = consume_on_cancel;
  reading_find(reading);
}
