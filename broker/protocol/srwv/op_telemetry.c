/* Client telemetry (SRWV specification, section 16). Metrics are requested only if the topic
 * _client_telemetry exists, and each push is appended to it as one record. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "coordinator/classic_group.h"
#include "log/append/produce.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define TELEMETRY_TOPIC slice_text("_client_telemetry")
#define PUSH_INTERVAL_MS 30000
#define INTERVAL_WITHOUT_TOPIC_MS 300000
#define MAX_METRICS_BYTES (1 << 20)

/* None, gzip, snappy, lz4 and zstd. */
static const uint8_t compressions[] = {0, 1, 2, 3, 4};

/* ------------------------------------------------------------------ GetTelemetrySubscriptions */

struct telemetry_lookup {
  struct topic_load load; /* first */
  struct srwv_call *call;
};

static void subscriptions_fail(struct srwv_call *call, enum srwv_error error) {
  struct srwv_get_telemetry_subscriptions_response *response = call->response;
  response->error_code = (int16_t)error;
  response->push_interval_ms = INTERVAL_WITHOUT_TOPIC_MS;
  call->error = error;
  srwv_respond(call);
}

static void subscriptions_on_topic(struct topic_load *load, enum control_status status,
                                   struct topic *topic, const char *reason) {
  struct srwv_call *call = ((struct telemetry_lookup *)load)->call;
  struct srwv_get_telemetry_subscriptions_response *response = call->response;
  (void)reason;
  if (status != CONTROL_OK) {
    subscriptions_fail(call, srwv_unavailable_error(call));
    return;
  }
  response->push_interval_ms = topic ? PUSH_INTERVAL_MS : INTERVAL_WITHOUT_TOPIC_MS;
  response->telemetry_max_bytes = MAX_METRICS_BYTES;
  response->accepted_compression_types = slice_of(compressions, sizeof compressions);
  if (topic) {
    /* An empty name requests all metrics. Recreating the topic changes the subscription ID. */
    response->subscription_id = (int32_t)(topic->log_id & INT32_MAX);
    response->requested_metrics.items = arena_allocate(&call->request.arena, sizeof(struct slice));
    response->requested_metrics.items[0] = slice_text("");
    response->requested_metrics.count = 1;
  }
  srwv_respond(call);
}

void srwv_handle_get_telemetry_subscriptions(struct srwv_call *call) {
  const struct srwv_get_telemetry_subscriptions_request *request = call->body;
  struct srwv_get_telemetry_subscriptions_response *response = call->response;
  static const struct message_uuid none;
  response->client_instance_id = request->client_instance_id;
  bool has_id = memcmp(&request->client_instance_id, &none, sizeof none) != 0;
  if (!has_id && !classic_new_uuid(&response->client_instance_id)) {
    subscriptions_fail(call, SRWV_UNKNOWN_ERROR);
    return;
  }
  struct telemetry_lookup *lookup = arena_allocate_zeroed(&call->request.arena, sizeof *lookup);
  lookup->call = call;
  lookup->load.on_done = subscriptions_on_topic;
  lookup->load.deadline_us = call->request.deadline_us;
  topics_load(call->request.front_end->services.topics, &lookup->load, TELEMETRY_TOPIC);
}

/* ------------------------------------------------------------------ PushTelemetry */

struct push {
  struct produce produce; /* first */
  struct srwv_call *call;
  struct buffer headers;
};

static void push_respond(struct srwv_call *call, enum srwv_error error) {
  struct srwv_push_telemetry_response *response = call->response;
  response->throttle_time_ms =
      request_charge_quota(&call->request, QUOTA_SENT, call->request.received);
  response->error_code = (int16_t)error;
  call->error = error;
  srwv_respond(call);
}

/* Partitions by client instance ID, so that each client's metrics stay in order. */
static enum produce_verdict push_check(struct produce *produce, const struct topic *topic) {
  struct srwv_call *call = ((struct push *)produce)->call;
  const struct srwv_push_telemetry_request *request = call->body;
  struct slice id = slice_of(request->client_instance_id.bytes, sizeof(struct message_uuid));
  produce->item.partition = (int32_t)(hash_fnv1a64(id) % (uint32_t)topic->partition_count);
  if (!topic->aggregate_replay) return PRODUCE_PASSED;
  if (!produce->is_fresh) return PRODUCE_RELOAD_TOPIC;
  push_respond(call, SRWV_INVALID_REQUEST);
  return PRODUCE_REJECTED;
}

static void push_add_header(struct buffer *headers, const char *name, int number) {
  char text[16];
  snprintf(text, sizeof text, "%d", number);
  buffer_append_string(headers, slice_text(name));
  buffer_append_string(headers, slice_text(text));
}

static void push_build(struct produce *produce) {
  struct push *push = (struct push *)produce;
  const struct srwv_push_telemetry_request *request = push->call->body;
  if (produce->item.rows) return;
  buffer_append_u32(&push->headers, 3);
  push_add_header(&push->headers, "subscription", request->subscription_id);
  push_add_header(&push->headers, "compression", request->compression_type);
  push_add_header(&push->headers, "terminating", request->terminating);
  produce->item.rows = columns_create();
  columns_add(produce->item.rows,
              &(struct log_record){.key = slice_of(request->client_instance_id.bytes,
                                                   sizeof request->client_instance_id),
                                   .payload = request->metrics,
                                   .has_timestamp = true,
                                   .timestamp = clock_wall_us() / 1000,
                                   .headers = buffer_slice(&push->headers)});
}

static bool push_on_built(struct produce *produce) {
  (void)produce;
  return true;
}

/* Without the topic, the metrics are discarded. */
static void push_on_no_topic(struct produce *produce, enum control_status status,
                             const char *reason) {
  struct srwv_call *call = ((struct push *)produce)->call;
  (void)reason;
  push_respond(call, status == CONTROL_OK ? SRWV_NONE : srwv_unavailable_error(call));
}

static void push_on_appended(struct append_item *item, const struct append_result *result) {
  struct srwv_call *call = ((struct push *)item)->call;
  push_respond(call, result->status == APPEND_OK ? SRWV_NONE : srwv_unavailable_error(call));
}

static void push_free(struct srwv_call *call) {
  struct push *push = call->request.state;
  columns_free_list(push->produce.item.rows);
  buffer_release(&push->headers);
}

void srwv_handle_push_telemetry(struct srwv_call *call) {
  const struct srwv_push_telemetry_request *request = call->body;
  if (request->metrics.length > MAX_METRICS_BYTES) {
    push_respond(call, SRWV_MESSAGE_TOO_LARGE);
    return;
  }
  if (request->compression_type < 0 || (size_t)request->compression_type >= sizeof compressions) {
    push_respond(call, SRWV_INVALID_REQUEST);
    return;
  }
  struct push *push = arena_allocate_zeroed(&call->request.arena, sizeof *push);
  push->call = call;
  push->produce = (struct produce){.item = {.topic = TELEMETRY_TOPIC,
                                            .deadline_us = call->request.deadline_us,
                                            .on_done = push_on_appended},
                                   .topics = call->request.front_end->services.topics,
                                   .append = call->request.front_end->services.append,
                                   .workers = call->request.front_end->services.workers,
                                   .check = push_check,
                                   .build = push_build,
                                   .on_built = push_on_built,
                                   .on_no_topic = push_on_no_topic};
  call->request.state = push;
  call->on_free = push_free;
  produce_submit(&push->produce);
}
