#include "admin/telemetry.h"

#include <stdio.h>
#include <stdlib.h>
#include <uthash.h>

#include "base/clock.h"
#include "base/compress.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/reservation.h"
#include "registry/format/protobuf/proto_wire.h"
#include "server/front_end.h"
#include "server/save_topic.h"

/* Clients choose their instance IDs, so only this many of one user can push in half an interval. */
#define MAX_INSTANCES 100u

struct instance {
  struct message_uuid id;
  struct telemetry_pace pace; /* the slot is free from `next_us` on */
};

/* A principal with its delegation tokens or, without authentication, an address. */
struct sender {
  char *name;
  int64_t idle_us; /* monotonic; all slots are free from then on */
  struct instance instances[MAX_INSTANCES];
  UT_hash_handle hh;
};

struct telemetry {
  struct sender *senders;
};

void telemetry_create_topic(struct request *request, request_callback on_done) {
  static const char configs[] =
      "{\"cleanup.policy\": \"delete\", \"retention.ms\": 86400000, \"retention.bytes\": 268435456,"
      " \"segment.ms\": 3600000, \"segment.bytes\": 16777216}";
  const struct topic_change topic = {
      .name = TELEMETRY_TOPIC, .partitions = 1, .configs = slice_text(configs)};
  save_topic(request, &topic, on_done);
}

/* ------------------------------------------------------------------ rate limits */

static void senders_expire(struct telemetry *telemetry, int64_t now_us) {
  struct sender *sender, *next;
  HASH_ITER(hh, telemetry->senders, sender, next) {
    if (sender->idle_us > now_us) continue;
    HASH_DEL(telemetry->senders, sender);
    free(sender->name);
    free(sender);
  }
}

struct telemetry *telemetry_open(void) {
  return memory_allocate_zeroed(1, sizeof(struct telemetry));
}

void telemetry_close(struct telemetry *telemetry) {
  if (telemetry) senders_expire(telemetry, INT64_MAX);
  free(telemetry);
}

static struct sender *sender_of(const struct request *request, int64_t now_us) {
  struct telemetry *telemetry = request->front_end->services.telemetry;
  const struct identity *identity = request->identity;
  const char *name = identity->user        ? identity->user
                     : identity->principal ? identity->principal
                                           : identity->address;
  struct sender *sender;
  HASH_FIND_STR(telemetry->senders, name, sender);
  if (sender) return sender;
  senders_expire(telemetry, now_us);
  sender = memory_allocate_zeroed(1, sizeof *sender);
  sender->name = memory_copy_text(name);
  HASH_ADD_KEYPTR(hh, telemetry->senders, sender->name, strlen(name), sender);
  return sender;
}

/* A client may push once in half an interval, which allows for jitter, and once more when it
 * terminates. */
static bool pace_admit(struct telemetry_pace *pace, const struct telemetry_push *push,
                       int64_t now_us) {
  if (pace->has_terminated || (!push->is_terminating && now_us < pace->next_us)) return false;
  *pace = (struct telemetry_pace){.next_us = now_us + (int64_t)push->interval_ms * 500,
                                  .has_terminated = push->is_terminating};
  return true;
}

static bool instance_admit(const struct telemetry_push *push) {
  int64_t now_us = clock_monotonic_us();
  struct sender *sender = sender_of(push->request, now_us);
  struct instance *slot = NULL;
  for (unsigned i = 0; i < MAX_INSTANCES; i++) {
    struct instance *instance = &sender->instances[i];
    if (instance->pace.next_us <= now_us) {
      *instance = (struct instance){0};
      slot = instance;
    } else if (memcmp(&instance->id, &push->instance_id, sizeof instance->id) == 0) {
      slot = instance;
      break;
    }
  }
  if (slot == NULL) limit_report("telemetry_instances", "a push of client metrics was rejected");
  if (slot == NULL || !pace_admit(&slot->pace, push, now_us)) return false;
  slot->id = push->instance_id;
  if (sender->idle_us < slot->pace.next_us) sender->idle_us = slot->pace.next_us;
  return true;
}

/* ------------------------------------------------------------------ storing */

static void push_end(struct telemetry_push *push, enum telemetry_outcome outcome) {
  columns_free_list(push->produce.item.rows);
  buffer_release(&push->headers);
  buffer_release(&push->plain);
  push->on_done(push->request, outcome);
}

/* Partitions by client instance ID, so that each client's metrics stay in order. */
static enum produce_verdict push_check(struct produce *produce, const struct topic *topic) {
  struct telemetry_push *push = container_of(produce, struct telemetry_push, produce);
  struct slice id = slice_of(push->instance_id.bytes, sizeof push->instance_id);
  produce->item.partition = (int32_t)(hash_fnv1a64(id) % (uint32_t)topic->partition_count);
  return PRODUCE_PASSED;
}

static void push_on_violation(struct produce *produce, struct record_violation violation) {
  push_end(container_of(produce, struct telemetry_push, produce),
           violation.rule == RULE_SIZE ? TELEMETRY_TOO_LARGE : TELEMETRY_WRONG_TOPIC);
}

static void push_add_header(struct buffer *headers, const char *name, int number) {
  char text[16];
  snprintf(text, sizeof text, "%d", number);
  buffer_append_string(headers, slice_text(name));
  buffer_append_string(headers, slice_text(text));
}

static void push_build(struct produce *produce) {
  struct telemetry_push *push = container_of(produce, struct telemetry_push, produce);
  buffer_append_u32(&push->headers, 3);
  push_add_header(&push->headers, "subscription", push->subscription_id);
  push_add_header(&push->headers, "compression", push->compression);
  push_add_header(&push->headers, "terminating", push->is_terminating);
  produce->item.rows = columns_create();
  columns_add(produce->item.rows, &(struct log_record){.key = slice_of(push->instance_id.bytes,
                                                                       sizeof push->instance_id),
                                                       .payload = push->metrics,
                                                       .has_timestamp = true,
                                                       .timestamp = clock_wall_us() / 1000,
                                                       .headers = buffer_slice(&push->headers)});
}

static bool push_on_built(struct produce *produce) {
  (void)produce;
  return true;
}

static void push_on_no_topic(struct produce *produce, enum control_status status,
                             const char *reason) {
  (void)reason;
  push_end(container_of(produce, struct telemetry_push, produce),
           status == CONTROL_OK ? TELEMETRY_DONE : TELEMETRY_UNAVAILABLE);
}

static void push_on_appended(struct append_item *item, const struct append_result *result) {
  push_end(container_of(item, struct telemetry_push, produce.item),
           result->status == APPEND_APPENDED ? TELEMETRY_DONE : TELEMETRY_UNAVAILABLE);
}

static void push_store(struct telemetry_push *push) {
  const struct request *request = push->request;
  if (!push->keeps_compression) {
    push->metrics = buffer_slice(&push->plain);
    push->compression = COMPRESSION_NONE;
  }
  push->produce = (struct produce){.item = {.topic = TELEMETRY_TOPIC,
                                            .deadline_us = request->deadline_us,
                                            .on_done = push_on_appended},
                                   .topics = request->front_end->services.topics,
                                   .append = request->front_end->services.append,
                                   .workers = request->front_end->services.workers,
                                   .sender.max_message_bytes = -1,
                                   .check = push_check,
                                   .build = push_build,
                                   .on_built = push_on_built,
                                   .on_violation = push_on_violation,
                                   .on_no_topic = push_on_no_topic};
  produce_submit(&push->produce);
}

/* ------------------------------------------------------------------ checks */

/* Checks the framing of an OTLP message and of the messages in its repeated field `path[0]`, and so
 * on along the path, which ends with 0. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by the path */
static bool is_well_formed(struct slice message, const uint32_t *path) {
  struct cursor cursor = cursor_over(message);
  struct proto_entry entry;
  while (proto_take_entry(&cursor, &entry)) {
    if (*path && entry.number == *path &&
        (entry.wire != PROTO_LENGTH || !is_well_formed(entry.bytes, path + 1)))
      return false;
  }
  return !cursor.failed;
}

static void push_run_decode(struct worker_job *job) {
  /* MetricsData.resource_metrics, ResourceMetrics.scope_metrics, ScopeMetrics.metrics */
  static const uint32_t path[] = {1, 2, 2, 0};
  struct telemetry_push *push = request_of_job(job)->state;
  struct compress_budget budget = compress_budget_for(TELEMETRY_MAX_BYTES);
  const char *problem = compress_decode_unsized((enum compression)push->compression, push->metrics,
                                                TELEMETRY_MAX_BYTES, &budget, &push->plain);
  if (problem == compress_too_long) {
    push->decoded = TELEMETRY_TOO_LARGE;
  } else if (problem || !is_well_formed(buffer_slice(&push->plain), path)) {
    push->decoded = TELEMETRY_MALFORMED;
  }
}

static void push_on_decoded(struct worker_job *job) {
  struct telemetry_push *push = request_of_job(job)->state;
  if (push->decoded != TELEMETRY_DONE || push->plain.length == 0) {
    push_end(push, push->decoded);
  } else if (!instance_admit(push)) {
    push_end(push, TELEMETRY_THROTTLED);
  } else {
    push_store(push);
  }
}

/* The checks that need no decoding, in Kafka's order. */
static enum telemetry_outcome push_admit(const struct telemetry_push *push,
                                         struct telemetry_pace *connection) {
  static const struct message_uuid zero;
  if (memcmp(&push->instance_id, &zero, sizeof zero) == 0 || connection->has_terminated)
    return TELEMETRY_INVALID_CLIENT;
  if (push->is_outdated) return TELEMETRY_OLD_SUBSCRIPTION;
  if (push->compression < 0 || push->compression > COMPRESSION_ZSTD)
    return TELEMETRY_UNKNOWN_COMPRESSION;
  if (push->metrics.length > TELEMETRY_MAX_BYTES) return TELEMETRY_TOO_LARGE;
  return pace_admit(connection, push, clock_monotonic_us()) ? TELEMETRY_DONE : TELEMETRY_THROTTLED;
}

void telemetry_push(struct request *request, struct telemetry_push *push,
                    struct telemetry_pace *connection) {
  enum telemetry_outcome outcome = push_admit(push, connection);
  if (outcome != TELEMETRY_DONE || !push->is_requested || push->metrics.length == 0) {
    push->on_done(request, outcome);
    return;
  }
  push->request = request;
  request->state = push;
  request->job = (struct worker_job){.run = push_run_decode, .done = push_on_decoded};
  worker_pool_submit(request->front_end->services.workers, &request->job);
}
