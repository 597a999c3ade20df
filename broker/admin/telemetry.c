#include "admin/telemetry.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/hash.h"
#include "server/front_end.h"
#include "server/save_topic.h"

void telemetry_create_topic(struct request *request, request_callback on_done) {
  static const char configs[] =
      "{\"cleanup.policy\": \"delete\", \"retention.ms\": 86400000, \"retention.bytes\": 268435456,"
      " \"segment.ms\": 3600000, \"segment.bytes\": 16777216}";
  const struct topic_change topic = {
      .name = TELEMETRY_TOPIC, .partitions = 1, .configs = slice_text(configs)};
  save_topic(request, &topic, on_done);
}

static void push_end(struct telemetry_push *push, enum telemetry_outcome outcome) {
  columns_free_list(push->produce.item.rows);
  buffer_release(&push->headers);
  push->on_done(push->request, outcome);
}

/* Partitions by client instance ID, so that each client's metrics stay in order. */
static enum produce_verdict push_check(struct produce *produce, const struct topic *topic) {
  struct telemetry_push *push = container_of(produce, struct telemetry_push, produce);
  struct slice id = slice_of(push->instance_id.bytes, sizeof push->instance_id);
  produce->item.partition = (int32_t)(hash_fnv1a64(id) % (uint32_t)topic->partition_count);
  if (!topic->aggregate_replay) return PRODUCE_PASSED;
  if (!produce->is_fresh) return PRODUCE_RELOAD_TOPIC;
  push_end(push, TELEMETRY_WRONG_TOPIC);
  return PRODUCE_REJECTED;
}

static void push_add_header(struct buffer *headers, const char *name, int number) {
  char text[16];
  snprintf(text, sizeof text, "%d", number);
  buffer_append_string(headers, slice_text(name));
  buffer_append_string(headers, slice_text(text));
}

static void push_build(struct produce *produce) {
  struct telemetry_push *push = container_of(produce, struct telemetry_push, produce);
  if (produce->item.rows) return;
  buffer_append_u32(&push->headers, 3);
  push_add_header(&push->headers, "subscription", push->subscription_id);
  push_add_header(&push->headers, "compression", (int)push->compression);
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

void telemetry_store(struct request *request, struct telemetry_push *push) {
  push->request = request;
  push->produce = (struct produce){.item = {.topic = TELEMETRY_TOPIC,
                                            .deadline_us = request->deadline_us,
                                            .on_done = push_on_appended},
                                   .topics = request->front_end->services.topics,
                                   .append = request->front_end->services.append,
                                   .workers = request->front_end->services.workers,
                                   .check = push_check,
                                   .build = push_build,
                                   .on_built = push_on_built,
                                   .on_no_topic = push_on_no_topic};
  produce_submit(&push->produce);
}
