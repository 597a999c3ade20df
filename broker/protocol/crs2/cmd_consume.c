/* CONSUME (docs/reference/crs2.md#consume): reads one topic, or all topics that match a pattern,
 * optionally waiting for records. */
#include <string.h>

#include "base/clock.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/consume_response.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/positions.h"
#include "protocol/crs2/reading.h"
#include "protocol/crs2/session.h"

#define MAX_PATTERN_BYTES 256

struct consume {
  struct reading reading; /* first */
  struct fetcher_position rest;
  bool is_built;
};

/* ------------------------------------------------------------------ positions */

static struct position_key position_key(const struct reading *reading, unsigned source) {
  const struct arguments *given = &reading->call->arguments;
  return (struct position_key){.group = reading->group,
                               .member = given->member,
                               .pattern = reading->is_pattern ? given->topic : slice_text(""),
                               .log_id = reading->fetcher.sources[source].topic->log_id,
                               .generation = given->generation,
                               .partition = (int32_t)given->partition};
}

/* Skips records that this connection has already delivered beyond the committed offset. */
static void resume_topic(struct reading *reading, const struct positions *positions) {
  struct fetcher_source *source = &reading->fetcher.sources[0];
  int64_t committed = reading->starts[0].committed;
  const struct position_key key = position_key(reading, 0);
  int32_t leader_epoch;
  int64_t position = positions_find(positions, &key, &leader_epoch);
  if (committed < 0 || position <= committed) return;
  reading_resume_at(reading, 0, position);
  if (source->offset == position) source->leader_epoch = leader_epoch;
}

/* One offset cannot describe a consumer's progress in several logs. The request's offset therefore
 * applies only to the first request for a pattern, and to a topic that was reported as out of
 * range. */
static void resume_pattern(struct reading *reading, struct positions *positions) {
  struct position_key pattern_key = position_key(reading, 0);
  pattern_key.log_id = 0;      /* no topic has it */
  pattern_key.generation = -1; /* a client may keep its offset across a rebalance */
  int32_t leader_epoch;
  bool is_first = positions_find(positions, &pattern_key, &leader_epoch) == POSITION_UNKNOWN;
  for (unsigned i = 0; i < reading->fetcher.source_count; i++) {
    struct reading_start *start = &reading->starts[i];
    struct fetcher_source *source = &reading->fetcher.sources[i];
    const struct position_key key = position_key(reading, i);
    int64_t position = positions_find(positions, &key, &leader_epoch);
    if (position == POSITION_AWAITS_RESET && start->committed < start->request.log_start_offset) {
      source->offset = reading_given_offset(reading);
    } else if (position > start->committed) {
      source->offset = position;
      source->leader_epoch = leader_epoch;
    } else if (!is_first) {
      source->offset = start->committed < 0 ? 0 : start->committed;
    }
    start->requested = (uint64_t)source->offset;
    /* The topic keeps this start even if others fill the response, or fail the request. */
    positions_put(positions, &key, source->offset, source->leader_epoch);
  }
  positions_put(positions, &pattern_key, 0, 0);
}

static void resume_from_positions(struct reading *reading) {
  if (call_session(reading->call) == NULL) return;
  for (unsigned i = 0; i < reading->fetcher.source_count; i++) {
    struct fetcher_source *source = &reading->fetcher.sources[i];
    source->epoch_rule = EPOCH_VALIDATE;
    source->leader_epoch = topic_leader_epoch(source->topic, source->partition);
  }
  if (reading->group.length == 0) return;
  struct positions *positions = session_positions(call_session(reading->call));
  if (reading->is_pattern) {
    resume_pattern(reading, positions);
  } else {
    resume_topic(reading, positions);
  }
}

/* Stores the positions at which the consumer's next CONSUME resumes. */
static void remember_positions(struct reading *reading) {
  for (unsigned i = 0; i < reading->fetcher.source_count; i++) {
    const struct fetcher_source *source = &reading->fetcher.sources[i];
    const struct position_key key = position_key(reading, i);
    if (!source->was_read) continue;
    positions_put(session_positions(call_session(reading->call)), &key, source->next_offset,
                  source->leader_epoch);
  }
}

/* After a failover has lost records, rewinds the position to the first lost offset. The current
 * request still fails. */
static void rewind_lost_positions(struct reading *reading) {
  for (unsigned i = 0; i < reading->fetcher.source_count && call_session(reading->call); i++) {
    const struct fetcher_source *source = &reading->fetcher.sources[i];
    if (source->status != FETCHER_TRUNCATED) continue;
    const struct position_key key = position_key(reading, i);
    positions_put(session_positions(call_session(reading->call)), &key, source->end_offset,
                  source->leader_epoch);
  }
}

/* The error does not name its topic, so this notes to which one the client's next offset applies.
 */
static void await_reset(struct reading *reading) {
  if (!reading->is_pattern || call_session(reading->call) == NULL) return;
  unsigned failed = reading_find_failure(reading);
  if (failed == reading->fetcher.source_count) return;
  if (reading->fetcher.sources[failed].status != FETCHER_OUT_OF_RANGE) return;
  const struct position_key key = position_key(reading, failed);
  positions_put(session_positions(call_session(reading->call)), &key, POSITION_AWAITS_RESET, 0);
}

/* ------------------------------------------------------------------ response */

static void consume_build_response(struct call *call, struct buffer *out) {
  struct consume *consume = call->request.state;
  struct reading *reading = &consume->reading;
  consume->rest = consume_response_build(&reading->fetcher, call->arguments.topic,
                                         (int32_t)call->arguments.partition, INT64_MAX,
                                         call->arguments.headers == true, out);
  consume->is_built = true;
}

static void consume_on_built(struct call *call) {
  struct consume *consume = call->request.state;
  fetcher_advance(&consume->reading.fetcher, consume->rest);
  if (call_session(call) && consume->is_built) remember_positions(&consume->reading);
}

static void consume_on_ready(struct fetcher *fetcher) {
  struct reading *reading = reading_of(fetcher);
  rewind_lost_positions(reading);
  await_reset(reading);
  if (!reading_is_done(reading)) return;
  reading_charge(reading, 1);
  call_reply_built(reading->call, fetcher->bytes, consume_build_response, consume_on_built);
}

/* Stops waiting when the client disconnects or the broker shuts down. */
static void consume_on_cancel(struct request *request) {
  struct consume *consume = request->state;
  fetcher_stop_waiting(&consume->reading.fetcher);
}

static void consume_on_found(struct reading *reading) {
  resume_from_positions(reading);
  fetcher_begin(&reading->fetcher, reading->call->request.identity);
}

/* ------------------------------------------------------------------ request */

struct slice consume_group(struct slice given) {
  return given.length && !slice_equals_text(given, "-") ? given : slice_text("default-group");
}

void handle_consume(struct call *call) {
  const struct arguments *given = &call->arguments;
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
  if (given->wait_ms) {
    int64_t until_us = clock_monotonic_us() + given->wait_ms * 1000;
    reading->fetcher.until_us =
        until_us < call->request.deadline_us ? until_us : call->request.deadline_us;
  }
  reading->fetcher.max_bytes = FRAME_SAFE_PAYLOAD;
  reading->fetcher.on_ready = consume_on_ready;
  call->request.on_cancel = consume_on_cancel;
  reading_find(reading);
}
