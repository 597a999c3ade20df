/* GetTelemetrySubscriptions and PushTelemetry (KIP-714). The broker keeps no state per client
 * instance: it derives the subscription again for each push, so any broker can take it. */
#include "admin/metrics_subscriptions.h"
#include "admin/telemetry.h"
#include "base/base64.h"
#include "base/clock.h"
#include "group/classic_group.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/kafka.h"
#include "registry/format/protobuf/proto_wire.h"

static bool is_zero(const struct message_uuid *id) {
  static const struct message_uuid zero;
  return memcmp(id, &zero, sizeof zero) == 0;
}

/* Kafka writes a UUID in URL-safe base64 without padding. */
static struct slice uuid_text(struct arena *arena, const struct message_uuid *id) {
  struct buffer encoded = {0};
  base64_append(&encoded, slice_of(id->bytes, sizeof *id));
  char *text = arena_copy_text(arena, buffer_slice(&encoded));
  buffer_release(&encoded);
  for (char *at = text; (at = strpbrk(at, "+/"));) *at = *at == '+' ? '-' : '_';
  return slice_of(text, strcspn(text, "="));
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

struct push_call {
  struct telemetry_push push;
  struct buffer plain; /* the decompressed metrics */
  enum kafka_error error;
};

static void push_respond(struct kafka_call *call, enum kafka_error error) {
  ((struct push_telemetry_response *)call->response)->error_code = (int16_t)error;
  kafka_respond(call);
}

/* Most errors make a client stop pushing for good. After this one it tries again later. */
static void push_on_stored(struct request *request, enum telemetry_outcome outcome) {
  push_respond(kafka_call_of(request),
               outcome == TELEMETRY_DONE ? KAFKA_NONE : KAFKA_THROTTLING_QUOTA_EXCEEDED);
}

/* Checks the framing of an OTLP message and of the messages in its repeated field `path[0]`, and so
 * on along the path, which ends with 0. */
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
  struct kafka_call *call = kafka_call_of(request_of_job(job));
  const struct push_telemetry_request *request = call->body;
  struct push_call *state = call->request.state;
  const char *problem =
      compress_decode_unsized((enum compression)request->compression_type, request->metrics,
                              TELEMETRY_MAX_BYTES, &state->plain);
  state->push.metrics = buffer_slice(&state->plain);
  if (problem == compress_too_long) {
    state->error = KAFKA_TELEMETRY_TOO_LARGE;
  } else if (problem || !is_well_formed(state->push.metrics, path)) {
    state->error = KAFKA_INVALID_RECORD;
  }
}

static void push_on_decoded(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct push_call *state = request->state;
  if (state->error || state->plain.length == 0) {
    push_respond(kafka_call_of(request), state->error);
  } else {
    telemetry_store(request, &state->push);
  }
}

static void push_free(struct kafka_call *call) {
  buffer_release(&((struct push_call *)call->request.state)->plain);
}

/* A connection may push once in half an interval, which allows for the clients' jitter, and once
 * more when it terminates. */
static enum kafka_error push_admit(struct kafka_call *call,
                                   const struct requested_metrics *requested) {
  const struct push_telemetry_request *request = call->body;
  struct kafka_client *client = kafka_client_of(call);
  int64_t now_us = clock_monotonic_us();
  if (is_zero(&request->client_instance_id) || client->has_terminated) return KAFKA_INVALID_REQUEST;
  if (request->subscription_id != requested->id) return KAFKA_UNKNOWN_SUBSCRIPTION_ID;
  if (request->compression_type < 0 || request->compression_type > COMPRESSION_ZSTD)
    return KAFKA_UNSUPPORTED_COMPRESSION_TYPE;
  if (request->metrics.length > TELEMETRY_MAX_BYTES) return KAFKA_TELEMETRY_TOO_LARGE;
  if (!request->terminating && client->last_push_us &&
      now_us - client->last_push_us < (int64_t)requested->interval_ms * 500)
    return KAFKA_THROTTLING_QUOTA_EXCEEDED;
  client->last_push_us = now_us;
  client->has_terminated = request->terminating;
  return KAFKA_NONE;
}

void kafka_handle_push_telemetry(struct kafka_call *call) {
  const struct push_telemetry_request *request = call->body;
  const struct requested_metrics requested = find_subscription(call, &request->client_instance_id);
  enum kafka_error error = push_admit(call, &requested);
  if (error || requested.prefixes.count == 0 || request->metrics.length == 0) {
    push_respond(call, error); /* metrics that were not requested are discarded */
    return;
  }
  struct push_call *state = arena_allocate(&call->request.arena, sizeof *state);
  *state = (struct push_call){.push = {.instance_id = request->client_instance_id,
                                       .subscription_id = request->subscription_id,
                                       .is_terminating = request->terminating,
                                       .on_done = push_on_stored}};
  call->request.state = state;
  call->on_free = push_free;
  call->request.job = (struct worker_job){.run = push_run_decode, .done = push_on_decoded};
  worker_pool_submit(call->request.front_end->services.workers, &call->request.job);
}
