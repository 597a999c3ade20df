/* Resolves topics and start offsets, with checks in the protocol's order
 * (docs/reference/crs2.md#consume). */
#include "protocol/crs2/reading.h"
#include "admin/topic_admin.h"
#include "admin/topic_definitions.h"
#include "base/clock.h"

#include "protocol/crs2/auth.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/session.h"
#include "server/access.h"

#define MAX_ROUNDS 20u

/* ------------------------------------------------------------------ lifecycle */

static void reading_release(struct call *call) {
  struct reading *reading = call->request.state;
  fetcher_end(&reading->fetcher);
}

void *reading_create(struct call *call, size_t size, void (*on_found)(struct reading *reading)) {
  struct reading *reading = arena_allocate_small_zeroed(&call->request.arena, size);
  reading->call = call;
  reading->on_found = on_found;
  reading->request_bytes = call->request.charged;
  reading->fetcher.services = call_crs2(call)->base.services.fetcher;
  reading->fetcher.deadline_us = call->request.deadline_us;
  reading->fetcher.below_stable = reading->fetcher.only_committed =
      !slice_equals_text(call->arguments.isolation, "read_uncommitted");
  reading->fetcher.shows_outcomes = call->arguments.headers == true;
  reading->fetcher.max_records = call->arguments.max_records;
  call->request.state = reading;
  call->on_free = reading_release;
  return reading;
}

void reading_set_wait(struct reading *reading) {
  const struct call *call = reading->call;
  if (call->arguments.wait_ms == 0) return;
  int64_t until_us = clock_monotonic_us() + call->arguments.wait_ms * 1000;
  reading->fetcher.until_us =
      until_us < call->request.deadline_us ? until_us : call->request.deadline_us;
}

void reading_charge(struct reading *reading, size_t copies) {
  call_set_charge(reading->call, reading->request_bytes + (1 + copies) * reading->fetcher.bytes);
}

/* ------------------------------------------------------------------ errors */

static void reading_fail_not_found(struct reading *reading) {
  call_fail(reading->call, "topic_not_found", FIELD_SLICE("topic", reading->call->arguments.topic));
}

/* Reports the pattern, not the topic, so that names hidden by LIST are not revealed. */
static void reading_fail_denied(struct reading *reading) {
  call_fail(reading->call, "NOT_AUTHORIZED_FOR_TOPIC", FIELD_TEXT("operation", "read"),
            FIELD_SLICE("topic", reading->call->arguments.topic));
}

static void reading_fail_unavailable(struct call *call, bool is_late, bool is_final,
                                     const char *reason) {
  if (is_late) {
    call_fail(call, "request_timeout", FIELD_TEXT("outcome", "not_accepted"));
  } else {
    call_fail(call, is_final ? "command_failed" : "coordinator_not_available",
              FIELD_TEXT("reason", reason));
  }
}

static void reading_restart(struct reading *reading) {
  fetcher_end(&reading->fetcher);
  if (++reading->rounds > MAX_ROUNDS) {
    reading_fail_unavailable(reading->call, false, false,
                             "the topic was changed repeatedly during the request");
  } else {
    reading_find(reading);
  }
}

unsigned reading_find_failure(const struct reading *reading) {
  const struct fetcher *fetcher = &reading->fetcher;
  unsigned i = 0;
  while (i < fetcher->source_count && fetcher->sources[i].status == FETCHER_OK) i++;
  return i;
}

bool reading_is_done(struct reading *reading) {
  struct fetcher *fetcher = &reading->fetcher;
  struct call *call = reading->call;
  call->request.waited_us += fetcher->waited_us;
  unsigned i = reading_find_failure(reading);
  if (i == fetcher->source_count) return true;
  const struct fetcher_source *source = &fetcher->sources[i];
  if (source->status == FETCHER_TOPIC_GONE) {
    reading_restart(reading);
  } else if (source->status == FETCHER_DENIED) {
    reading_fail_denied(reading);
  } else if (source->status == FETCHER_OUT_OF_RANGE || source->status == FETCHER_TRUNCATED) {
    unsigned long long requested = reading->starts[i].requested;
    call_fail(call, "OFFSET_OUT_OF_RANGE",
              FIELD_TEXT("requested", arena_format(&call->request.arena, "%llu", requested)),
              FIELD_NUMBER(call, "earliest", source->earliest_offset),
              FIELD_NUMBER(call, "latest", source->end_offset));
  } else {
    reading_fail_unavailable(
        call, source->status == FETCHER_TIMED_OUT,
        source->status == FETCHER_FAILED || source->status == FETCHER_REMOTE_DAMAGED,
        fetcher->reason);
  }
  return false;
}

/* ------------------------------------------------------------------ start offsets */

int64_t reading_given_offset(const struct reading *reading) {
  uint64_t offset = (uint64_t)reading->call->arguments.offset;
  return offset < INT64_MAX ? (int64_t)offset : INT64_MAX - 1;
}

struct position_key reading_position_key(const struct reading *reading, unsigned source) {
  const struct arguments *given = &reading->call->arguments;
  return (struct position_key){.group = reading->group,
                               .member = given->member,
                               .pattern = reading->is_pattern ? given->topic : slice_text(""),
                               .log_id = reading->fetcher.sources[source].topic->log_id,
                               .generation = given->generation,
                               .partition = (int32_t)given->partition};
}

static void reading_on_committed(struct offset_lookup *request, enum control_status status,
                                 int64_t next_offset, const char *reason) {
  struct reading_start *start = container_of(request, struct reading_start, request);
  struct reading *reading = start->reading;
  struct call *call = reading->call;
  if (status != CONTROL_OK && reading->start_status == CONTROL_OK) {
    reading->start_status = status;
    reading->start_reason = arena_copy_text(&call->request.arena, slice_text(reason));
  }
  start->committed = next_offset < INT64_MAX ? next_offset : INT64_MAX - 1;
  struct fetcher_source *source = &reading->fetcher.sources[start - reading->starts];
  if (start->committed > source->offset) {
    source->offset = start->committed;
    start->requested = (uint64_t)start->committed;
  }
  if (--reading->starts_pending > 0) return;
  if (reading->start_status != CONTROL_OK) {
    reading_fail_unavailable(call, reading->start_status == CONTROL_TIMED_OUT,
                             reading->start_status == CONTROL_FAILED, reading->start_reason);
  } else {
    reading->on_found(reading);
  }
}

static void reading_find_starts(struct reading *reading) {
  struct call *call = reading->call;
  unsigned count = reading->fetcher.source_count;
  reading->starts =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count, sizeof *reading->starts));
  if (call_fail_if_marked(call)) return;
  for (unsigned i = 0; i < count; i++) {
    reading->starts[i].requested = (uint64_t)call->arguments.offset;
    reading->starts[i].committed = -1;
  }
  if (reading->group.length == 0) {
    reading->on_found(reading);
    return;
  }
  reading->starts_pending = count;
  for (unsigned i = 0; i < count; i++) {
    struct reading_start *start = &reading->starts[i];
    start->reading = reading;
    start->request = (struct offset_lookup){.group = reading->group,
                                            .log_id = reading->fetcher.sources[i].topic->log_id,
                                            .partition = (int32_t)call->arguments.partition,
                                            .principal = identity_key(call->request.identity),
                                            .deadline_us = call->request.deadline_us,
                                            .on_done = reading_on_committed};
    offset_lookups_submit(call_crs2(call)->base.services.offset_lookups, &start->request);
  }
}

/* ------------------------------------------------------------------ topic lookup */

static bool has_partition(const struct reading *reading, const struct topic *topic) {
  int64_t partition = reading->call->arguments.partition;
  return partition >= 0 && partition < topic->partition_count;
}

static bool allows(const struct reading *reading, const struct topic *topic) {
  return access_allows_topic(&reading->call->request, topic);
}

/* Checks each topic in order: first the partition, then read access. */
static void reading_take_topics(struct reading *reading, struct topic **topics, unsigned count) {
  struct call *call = reading->call;
  struct fetcher *fetcher = &reading->fetcher;
  int64_t partition = call->arguments.partition;
  fetcher->sources =
      arena_try_allocate_zeroed(&call->request.arena, array_bytes(count, sizeof *fetcher->sources));
  if (call_fail_if_marked(call)) return;
  for (unsigned i = 0; i < count; i++) {
    fetcher->sources[i] = (struct fetcher_source){.topic = topic_retain(topics[i]),
                                                  .partition = (int32_t)partition,
                                                  .offset = reading_given_offset(reading)};
    fetcher->source_count++;
    if (!has_partition(reading, topics[i])) {
      call_fail(call, "partition_not_found", FIELD_NUMBER(call, "partition", partition));
      return;
    }
    if (!allows(reading, topics[i])) {
      reading_fail_denied(reading);
      return;
    }
  }
  reading_find_starts(reading);
}

static void reading_on_topic(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct reading *reading = container_of(load, struct reading, load);
  if (status != CONTROL_OK) {
    call_fail_control_status(reading->call, status, reason);
  } else if (topic == NULL) {
    reading_fail_not_found(reading);
  } else {
    reading_take_topics(reading, &topic, 1);
  }
}

static void reading_on_list(struct call *call, const struct control_result *result) {
  struct reading *reading = call->request.state;
  struct listed_topics topics = auth_match_topics(call, result, call->arguments.topic);
  if (topics.count == 0) {
    reading_fail_not_found(reading);
  } else {
    reading_take_topics(reading, topics.items, topics.count);
  }
  listed_topics_release(topics);
}

void reading_find(struct reading *reading) {
  struct crs2 *crs2 = call_crs2(reading->call);
  int64_t deadline_us = reading->call->request.deadline_us;
  struct slice name = reading->call->arguments.topic;
  if (reading->is_pattern) {
    topic_admin_list(&reading->call->request, call_then(reading->call, reading_on_list));
    return;
  }
  if (field_check_topic_name(name) != NULL) {
    reading_fail_not_found(reading);
    return;
  }
  /* Never reject based on the cache: another broker may just have changed the topic. */
  struct topic *topic = reading->is_fresh ? NULL : topics_find(crs2->base.services.topics, name);
  if (topic && has_partition(reading, topic) && allows(reading, topic)) {
    reading_take_topics(reading, &topic, 1);
    return;
  }
  reading->load = (struct topic_load){.deadline_us = deadline_us, .on_done = reading_on_topic};
  topics_load(crs2->base.services.topics, &reading->load, name);
}
