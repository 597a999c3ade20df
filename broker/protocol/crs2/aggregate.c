/* Topic lookup and query for the event stream commands. A cached topic definition may be stale, so
 * a call is rejected only after the definition has been reloaded. */
#include "protocol/crs2/aggregate.h"

#include "base/hash.h"
#include "db/error_code.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/handlers.h"

/* Limit on retries after a stale topic definition. Definitions rarely change. */
#define MAX_ATTEMPTS 50u

static void aggregate_load_topic(struct aggregate *aggregate) {
  struct call *call = aggregate->call;
  aggregate->load.deadline_us = call->request.deadline_us;
  topics_load(call->request.front_end->services.topics, &aggregate->load, call->arguments.topic);
}

/* ------------------------------------------------------------------ query */

void aggregate_on_result(struct request *request, const struct control_result *result) {
  struct aggregate *aggregate = request->state;
  struct call *call = aggregate->call;
  if (result->status == CONTROL_REJECTED &&
      db_error_code_of(slice_text(result->code)) == DB_ERROR_STALE_LOG) {
    if (++aggregate->attempts == MAX_ATTEMPTS) {
      call_fail_control_status(call, CONTROL_UNAVAILABLE,
                               "the topic was changed repeatedly during the request");
      return;
    }
    topics_forget(call->request.front_end->services.topics, call->arguments.topic);
    aggregate_load_topic(aggregate);
  } else if (result->status != CONTROL_OK) {
    call_fail_control(call, result);
  } else {
    aggregate->on_success(aggregate, result);
  }
}

/* ------------------------------------------------------------------ topic lookup */

static void aggregate_take_topic(struct aggregate *aggregate, const struct topic *topic) {
  struct call *call = aggregate->call;
  bool is_replay = call->command->id == COMMAND_AGGREGATE_REPLAY_PROOF ||
                   call->command->id == COMMAND_AGGREGATE_EVENT_RANGE_READ;
  int64_t wanted = is_replay ? call->arguments.partition : ABSENT;
  if (!(is_replay ? topic->aggregate_replay : topic->event_sourcing)) {
    if (!aggregate->is_fresh) {
      aggregate_load_topic(aggregate);
      return;
    }
    call->is_rejected = true;
    call_fail(call, is_replay ? "aggregate_replay_not_enabled" : "event_sourcing_not_enabled",
              FIELD_SLICE("topic", call->arguments.topic));
    return;
  }
  struct slice key = call->arguments.key;
  uint64_t hash = topic->partitions_by_murmur2 ? hash_murmur2(key) : hash_fnv1a64(key);
  int32_t partition = (int32_t)(hash % (uint64_t)topic->partition_count);
  if (wanted != ABSENT && wanted != partition) {
    call->is_rejected = true;
    call_fail(call, "aggregate_partition_mismatch", FIELD_NUMBER(call, "expected", partition),
              FIELD_SLICE("got", call_field(call, "partition")));
  } else if (command_check_deferred(call, AFTER_TOPIC)) {
    aggregate->stream = (struct event_stream){topic->log_id, partition, call->arguments.key};
    aggregate->submit(aggregate);
  }
}

static void aggregate_on_topic(struct topic_load *load, enum control_status status,
                               struct topic *topic, const char *reason) {
  struct aggregate *aggregate = container_of(load, struct aggregate, load);
  struct call *call = aggregate->call;
  if (status != CONTROL_OK) {
    call_fail_control_status(call, status, reason);
  } else if (topic == NULL) {
    call_fail(call, "topic_not_found", FIELD_SLICE("topic", call->arguments.topic));
  } else {
    aggregate->is_fresh = true;
    aggregate_take_topic(aggregate, topic);
  }
}

void aggregate_query(struct call *call, size_t size, void (*submit)(struct aggregate *aggregate),
                     void (*on_success)(struct aggregate *aggregate,
                                        const struct control_result *result)) {
  struct aggregate *aggregate = arena_allocate_small_zeroed(&call->request.arena, size);
  call->request.state = aggregate;
  aggregate->call = call;
  aggregate->submit = submit;
  aggregate->on_success = on_success;
  aggregate->load.on_done = aggregate_on_topic;
  struct topic *topic =
      topics_find(call->request.front_end->services.topics, call->arguments.topic);
  if (topic) {
    aggregate_take_topic(aggregate, topic);
  } else {
    aggregate_load_topic(aggregate);
  }
}
