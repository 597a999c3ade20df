/* Client telemetry (docs/reference/srwv-protocol.md#administration). Metrics are requested only if
 * the topic _client_telemetry exists, and each push is appended to it as one record. */
#include <string.h>

#include "admin/telemetry.h"
#include "group/classic_group.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define PUSH_INTERVAL_MS 30000
#define INTERVAL_WITHOUT_TOPIC_MS 300000

/* None, gzip, snappy, lz4 and zstd. */
static const uint8_t compressions[] = {0, 1, 2, 3, 4};

struct telemetry_lookup {
  struct topic_load load;
  struct srwv_call *call;
};

static void find_topic(struct srwv_call *call,
                       void (*on_done)(struct topic_load *load, enum control_status status,
                                       struct topic *topic, const char *reason)) {
  struct telemetry_lookup *lookup = arena_allocate_zeroed(&call->request.arena, sizeof *lookup);
  lookup->call = call;
  lookup->load.on_done = on_done;
  lookup->load.deadline_us = call->request.deadline_us;
  topics_load(call->request.front_end->services.topics, &lookup->load, TELEMETRY_TOPIC);
}

/* ------------------------------------------------------------------ GetTelemetrySubscriptions */

static void subscriptions_fail(struct srwv_call *call, enum srwv_error error) {
  struct srwv_get_telemetry_subscriptions_response *response = call->response;
  response->error_code = (int16_t)error;
  response->push_interval_ms = INTERVAL_WITHOUT_TOPIC_MS;
  call->error = error;
  srwv_respond(call);
}

static void subscriptions_on_topic(struct topic_load *load, enum control_status status,
                                   struct topic *topic, const char *reason) {
  struct srwv_call *call = container_of(load, struct telemetry_lookup, load)->call;
  struct srwv_get_telemetry_subscriptions_response *response = call->response;
  (void)reason;
  if (status != CONTROL_OK) {
    subscriptions_fail(call, srwv_unavailable_error(call));
    return;
  }
  response->push_interval_ms = topic ? PUSH_INTERVAL_MS : INTERVAL_WITHOUT_TOPIC_MS;
  response->telemetry_max_bytes = TELEMETRY_MAX_BYTES;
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
  find_topic(call, subscriptions_on_topic);
}

/* ------------------------------------------------------------------ PushTelemetry */

static void push_respond(struct srwv_call *call, enum srwv_error error) {
  struct srwv_push_telemetry_response *response = call->response;
  response->throttle_time_ms =
      request_charge_quota(&call->request, QUOTA_SENT, call->request.received);
  response->error_code = (int16_t)error;
  call->error = error;
  srwv_respond(call);
}

static void push_on_done(struct request *request, enum telemetry_outcome outcome) {
  struct srwv_call *call = srwv_call_of(request);
  push_respond(call, outcome == TELEMETRY_DONE          ? SRWV_NONE
                     : outcome == TELEMETRY_TOO_LARGE   ? SRWV_MESSAGE_TOO_LARGE
                     : outcome == TELEMETRY_UNAVAILABLE ? srwv_unavailable_error(call)
                                                        : SRWV_INVALID_REQUEST);
}

static void push_on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                          const char *reason) {
  struct srwv_call *call = container_of(load, struct telemetry_lookup, load)->call;
  const struct srwv_push_telemetry_request *request = call->body;
  (void)reason;
  if (status != CONTROL_OK || call->request.client == NULL) {
    push_respond(call, srwv_unavailable_error(call));
    return;
  }
  struct telemetry_push *push = arena_allocate(&call->request.arena, sizeof *push);
  *push = (struct telemetry_push){.instance_id = request->client_instance_id,
                                  .subscription_id = request->subscription_id,
                                  .compression = request->compression_type,
                                  .is_terminating = request->terminating,
                                  .metrics = request->metrics,
                                  .interval_ms = topic ? PUSH_INTERVAL_MS : 0,
                                  .is_requested = topic != NULL,
                                  .keeps_compression = true,
                                  .on_done = push_on_done};
  telemetry_push(&call->request, push, &srwv_client_of(call)->telemetry);
}

void srwv_handle_push_telemetry(struct srwv_call *call) {
  find_topic(call, push_on_topic);
}
