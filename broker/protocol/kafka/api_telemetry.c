/* GetTelemetrySubscriptions and PushTelemetry (KIP-714). The broker derives the subscription
 * again for each push, so any broker can take it. */
#include "admin/metrics_subscriptions.h"
#include "admin/telemetry.h"
#include "base/base64.h"
#include "base/compress.h"
#include "group/classic_group.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"

static bool is_zero(const struct message_uuid *id) {
  static const struct message_uuid zero;
  return memcmp(id, &zero, sizeof zero) == 0;
}

static struct slice uuid_text(struct arena *arena, const struct message_uuid *id) {
  char *text = arena_allocate(arena, BASE64_UUID_SIZE);
  base64_format_uuid(text, id->bytes);
  return slice_text(text);
}

/* The client must still be connected. */
static struct requested_metrics find_subscription(struct kafka_call *call,
                                                  const struct message_uuid *id) {
  const struct kafka_client *client = kafka_client_of(call);
  const char *port = strrchr(client_peer(&client->base), ':');
  const struct slice attributes[CLIENT_ATTRIBUTES] = {
      [CLIENT_INSTANCE_ID] = uuid_text(&call->request.arena, id),
      [CLIENT_ID] = call->request.client_id.data ? call->request.client_id : slice_text(""),
      [CLIENT_SOFTWARE_NAME] = slice_text(client->software_name),
      [CLIENT_SOFTWARE_VERSION] = slice_text(client->software_version),
      [CLIENT_SOURCE_ADDRESS] = slice_text(call->request.identity->address),
      [CLIENT_SOURCE_PORT] = slice_text(port ? port + 1 : ""),
  };
  return metrics_subscriptions_match(&call->request, attributes);
}

/* ------------------------------------------------------------------ GetTelemetrySubscriptions */

static void subscriptions_respond(struct kafka_call *call) {
  static int8_t compressions[] = {COMPRESSION_ZSTD, COMPRESSION_LZ4, COMPRESSION_GZIP,
                                  COMPRESSION_SNAPPY};
  const struct get_telemetry_subscriptions_request *request = call->body;
  struct get_telemetry_subscriptions_response *response = call->response;
  response->client_instance_id = request->client_instance_id;
  if (call->request.client == NULL ||
      (is_zero(&request->client_instance_id) && !classic_new_uuid(&response->client_instance_id))) {
    response->error_code = KAFKA_UNKNOWN_SERVER_ERROR;
    kafka_respond(call);
    return;
  }
  const struct requested_metrics requested = find_subscription(call, &response->client_instance_id);
  response->subscription_id = requested.id;
  response->push_interval_ms = requested.interval_ms;
  response->requested_metrics.items = requested.prefixes.items;
  response->requested_metrics.count = (int32_t)requested.prefixes.count;
  response->accepted_compression_types.items = compressions;
  response->accepted_compression_types.count = sizeof compressions;
  response->telemetry_max_bytes = TELEMETRY_MAX_BYTES;
  response->delta_temporality = true;
  kafka_respond(call);
}

void kafka_handle_get_telemetry_subscriptions(struct kafka_call *call) {
  struct table_cache *table = &call->request.front_end->services.metrics_subscriptions->table;
  if (table->is_read) {
    subscriptions_respond(call);
  } else {
    table_cache_wait(table, kafka_resume_later(call, subscriptions_respond));
  }
}

/* ------------------------------------------------------------------ PushTelemetry */

static void push_respond(struct request *request, enum telemetry_outcome outcome) {
  static const enum kafka_error errors[] = {
      [TELEMETRY_DONE] = KAFKA_NONE,
      [TELEMETRY_INVALID_CLIENT] = KAFKA_INVALID_REQUEST,
      [TELEMETRY_OLD_SUBSCRIPTION] = KAFKA_UNKNOWN_SUBSCRIPTION_ID,
      [TELEMETRY_UNKNOWN_COMPRESSION] = KAFKA_UNSUPPORTED_COMPRESSION_TYPE,
      [TELEMETRY_TOO_LARGE] = KAFKA_TELEMETRY_TOO_LARGE,
      [TELEMETRY_MALFORMED] = KAFKA_INVALID_RECORD,
      /* Most errors make a client stop pushing for good. After this one it tries again later. */
      [TELEMETRY_THROTTLED] = KAFKA_THROTTLING_QUOTA_EXCEEDED,
      [TELEMETRY_UNAVAILABLE] = KAFKA_THROTTLING_QUOTA_EXCEEDED,
      [TELEMETRY_WRONG_TOPIC] = KAFKA_THROTTLING_QUOTA_EXCEEDED,
  };
  struct kafka_call *call = kafka_call_of(request);
  ((struct push_telemetry_response *)call->response)->error_code = (int16_t)errors[outcome];
  kafka_respond(call);
}

void kafka_handle_push_telemetry(struct kafka_call *call) {
  const struct push_telemetry_request *request = call->body;
  const struct requested_metrics requested = find_subscription(call, &request->client_instance_id);
  struct telemetry_push *push = arena_allocate(&call->request.arena, sizeof *push);
  *push = (struct telemetry_push){.instance_id = request->client_instance_id,
                                  .subscription_id = request->subscription_id,
                                  .compression = request->compression_type,
                                  .is_terminating = request->terminating,
                                  .metrics = request->metrics,
                                  .interval_ms = requested.interval_ms,
                                  .is_outdated = request->subscription_id != requested.id,
                                  .is_requested = requested.prefixes.count > 0,
                                  .on_done = push_respond};
  telemetry_push(&call->request, push, &kafka_client_of(call)->telemetry);
}
