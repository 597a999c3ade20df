/* Framing and dispatch of Kafka requests. Each request and response is a 32-bit length followed by
 * a header and a body. A malformed request closes the connection, since the protocol has no error
 * response for it. */
#include <stdio.h>

#include "base/report.h"
#include "base/storable_text.h"
#include "base/text.h"
#include "group/park.h"
#include "net/connection.h"
#include "protocol/kafka/fetch.h"
#include "protocol/kafka/fetch_session.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/login.h"
#include "server/access.h"
#include "server/brokers.h"

/* The request prefix: length, API key and API version. */
#define FIRST_BYTES 8u
/* The shortest header: API key, API version, correlation ID and client ID length. */
#define MIN_LENGTH 10u
#define MAX_LENGTH 104857600u
/* Limit for all APIs except Produce. It bounds the memory needed for decoded arrays. */
#define MAX_LENGTH_WITHOUT_RECORDS (8u << 20)

/* Limit for a SASL message without a header. */
#define MAX_SASL_LENGTH (64u << 10)

#define PRODUCE 0
#define SASL_HANDSHAKE 17
#define API_VERSIONS 18
#define SASL_AUTHENTICATE 36

/* Validates the length as soon as its four bytes have arrived. */
static const char *kafka_check_length(struct slice input) {
  struct cursor first = cursor_over(input);
  uint32_t length = cursor_u32(&first);
  bool is_valid = first.failed || (length >= MIN_LENGTH && length <= MAX_LENGTH);
  return is_valid ? NULL : "invalid request length";
}

static const char *kafka_peek_header(struct kafka_client *client) {
  struct cursor first = cursor_over(connection_input(client->base.connection));
  uint32_t length = cursor_u32(&first);
  client->api_key = (int16_t)cursor_u16(&first);
  client->api_version = (int16_t)cursor_u16(&first);
  client->api = kafka_find_api(client->api_key);
  if (client->api == NULL) return "unsupported API key";
  /* ApiVersions responds to an unsupported version with the supported range. */
  if (!kafka_api_has_version(client->api, client->api_version) && client->api_key != API_VERSIONS) {
    return "unsupported API version";
  }
  if (length > MAX_LENGTH_WITHOUT_RECORDS && client->api_key != PRODUCE) {
    return "request is too large";
  }
  client->length = length - (FIRST_BYTES - 4);
  return NULL;
}

/* Reads the length of a SASL message without a Kafka header. */
static const char *kafka_peek_sasl_message(struct kafka_client *client) {
  struct cursor first = cursor_over(connection_input(client->base.connection));
  client->length = cursor_u32(&first);
  client->api = kafka_find_api(SASL_AUTHENTICATE);
  client->api_version = 0;
  return client->length > MAX_SASL_LENGTH ? "SASL message is too large" : NULL;
}

/* Consumes the prefix, so that the rest of the request is alone in its input block and can be taken
 * without copying. */
static void kafka_peek(struct client *base, struct next_request *next) {
  struct kafka_client *client = container_of(base, struct kafka_client, base);
  if (client->api == NULL) {
    struct slice input = connection_input(client->base.connection);
    bool is_bare = kafka_login_is_bare(client);
    next->length = is_bare ? 4 : FIRST_BYTES;
    next->error = is_bare ? NULL : kafka_check_length(input);
    if (next->error == NULL && input.length < next->length) return;
    bool has_header = next->error == NULL && !is_bare;
    if (next->error == NULL) {
      next->error = is_bare ? kafka_peek_sasl_message(client) : kafka_peek_header(client);
    }
    if (next->error) {
      char api[100];
      snprintf(api, sizeof api, "%s (key %d) v%d", client->api ? client->api->name : "unknown",
               client->api_key, client->api_version);
      report_event(REPORT_INFO, "Kafka client rejected", "peer", client_peer(base), "reason",
                   next->error, "api", has_header ? api : NULL, NULL);
      return;
    }
    connection_consume(client->base.connection, next->length);
  }
  next->length = client->length;
  next->memory = 2 * (size_t)client->length; /* raw plus decoded or stored form */
  next->order = client->api->order;
  next->is_known = true;
}

/* ------------------------------------------------------------------ requests */

/* Decodes the rest of the header and the body. Record batches are not parsed, so this is fast. */
static const char *kafka_read(struct kafka_call *call) {
  struct cursor cursor = cursor_over(buffer_slice(&call->bytes));
  call->correlation_id = (int32_t)cursor_u32(&cursor);
  int16_t length = (int16_t)cursor_u16(&cursor);
  if (length >= 0) {
    call->request.client_id =
        storable_text_of(cursor_take(&cursor, (size_t)length), &call->request.arena);
  }
  bool is_known = kafka_api_has_version(call->api, call->version);
  void *body = message_allocate(&call->request.arena, call->api->request);
  call->body = body;
  if (cursor.failed) return "truncated request header";
  if (!is_known) return NULL;
  if (message_is_flexible(call->api->request, call->version)) message_skip_tags(&cursor);
  if (!message_decode(call->api->request, call->version, &cursor, &call->request.arena, body)) {
    return "malformed request body";
  }
  return NULL;
}

static void kafka_read_message(struct kafka_call *call) {
  struct sasl_authenticate_request *body =
      message_allocate(&call->request.arena, &sasl_authenticate_request_layout);
  body->auth_bytes = buffer_slice(&call->bytes);
  call->body = body;
}

/* Returns the reason to reject the request, or NULL. */
static const char *kafka_check_call(struct kafka_call *call) {
  int16_t key = call->api->key;
  bool is_login = key == SASL_HANDSHAKE || key == SASL_AUTHENTICATE;
  if (!is_login && client_session_has_expired(call->request.client)) {
    return kafka_login_report_expiry();
  }
  if (key == API_VERSIONS) return NULL;
  if (brokers_own_number(&call->request) == 0 || !access_is_known(call->request.front_end)) {
    return "broker has not loaded the cluster state yet";
  }
  call->request.is_denied = !is_login && client_is_unauthenticated(call->request.client);
  return call->request.is_denied ? "request before authentication" : NULL;
}

static void kafka_begin(struct client *base) {
  struct kafka_client *client = container_of(base, struct kafka_client, base);
  struct kafka_call *call = kafka_call_of(request_begin(base, sizeof *call));
  call->api = client->api;
  call->version = client->api_version;
  client->api = NULL;
  if (client->base.state == CLIENT_HANDSHAKE) client_handshake_done(base);
  request_take_input(&call->request, client->length, &call->bytes);
  call->is_bare = kafka_login_is_bare(client);
  const char *reason = NULL;
  if (call->is_bare) {
    kafka_read_message(call);
  } else {
    reason = kafka_read(call);
  }
  if (call->request.exceeded) reason = request_limit_message(&call->request);
  if (reason == NULL) reason = kafka_check_call(call);
  if (reason) {
    kafka_disconnect(call, reason);
    return;
  }
  request_set_charge(&call->request, call->bytes.capacity);
  if (request_is_over_limit(&call->request)) {
    kafka_disconnect(call, request_limit_message(&call->request));
    return;
  }
  call->request.operation = call->api->operations[0];
  call->response = message_allocate(&call->request.arena, call->api->response);
  call->api->handle(call);
}

/* ------------------------------------------------------------------ responses */

static void kafka_count(struct kafka_call *call) {
  static struct request_kind kinds[128];
  struct request_kind *kind = &kinds[call->api->key];
  kind->name = call->api->name;
  request_count(&call->request, kind);
}

/* Returns the outcome label for request metrics, or NULL for success. Errors that are part of the
 * normal protocol flow count as success. */
static const char *kafka_outcome(enum kafka_error error) {
  switch (error) {
    case KAFKA_NONE:
    case KAFKA_REBALANCE_IN_PROGRESS:
    case KAFKA_UNSUPPORTED_VERSION:
    case KAFKA_FETCH_SESSION_ID_NOT_FOUND:
    case KAFKA_MEMBER_ID_REQUIRED:
    case KAFKA_UNSTABLE_OFFSET_COMMIT:
    case KAFKA_SHARE_SESSION_NOT_FOUND:
      return NULL;
    case KAFKA_LEADER_NOT_AVAILABLE:
    case KAFKA_NOT_LEADER_OR_FOLLOWER:
    case KAFKA_REQUEST_TIMED_OUT:
    case KAFKA_COORDINATOR_LOAD_IN_PROGRESS:
    case KAFKA_COORDINATOR_NOT_AVAILABLE:
    case KAFKA_NOT_ENOUGH_REPLICAS:
    case KAFKA_OFFSET_NOT_AVAILABLE:
    case KAFKA_STORAGE_ERROR:
      return "availability";
    case KAFKA_UNKNOWN_SERVER_ERROR:
      return "internal";
    default:
      return "rejected";
  }
}

/* Reports the delay for exceeding the request rate (KIP-219), unless a byte rate's is longer. */
static void kafka_throttle(struct kafka_call *call) {
  const struct message_layout *layout = call->api->response;
  int32_t wait_ms = request_charge_rate(&call->request);
  for (unsigned i = 0; wait_ms > 0 && i < layout->field_count; i++) {
    if (!layout->fields[i].is_throttle_time) continue;
    int32_t *field = (int32_t *)((char *)call->response + layout->fields[i].offset);
    if (*field < wait_ms) *field = wait_ms;
  }
}

void kafka_respond(struct kafka_call *call) {
  kafka_throttle(call);
  const struct message_layout *layout = call->api->response;
  struct buffer *out = &call->request.output;
  int version = kafka_api_has_version(call->api, call->version) ? call->version : 0;
  out->limit = request_room(&call->request);
  buffer_append_u32(out, 0); /* the length, set below */
  buffer_append_u32(out, (uint32_t)call->correlation_id);
  /* ApiVersions always uses header v0, because the client does not know the broker's versions
   * yet. */
  if (message_is_flexible(layout, version) && call->api->key != API_VERSIONS) {
    buffer_append_u8(out, 0);
  }
  if (!call->request.exceeded) {
    enum kafka_error error = message_encode(layout, version, call->response, out);
    call->request.outcome = kafka_outcome(error);
    call->request.is_denied = error == KAFKA_TOPIC_AUTHORIZATION_FAILED ||
                              error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
                              error == KAFKA_CLUSTER_AUTHORIZATION_FAILED ||
                              error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
  }
  if (buffer_is_full(out)) request_exceed(&call->request, out->limit);
  if (call->request.exceeded) { /* the protocol has no error response for a whole request */
    buffer_release(out);
    kafka_disconnect(call, request_limit_message(&call->request));
    return;
  }
  out->limit = 0;
  buffer_patch_u32(out, 0, (uint32_t)(out->length - 4));
  kafka_count(call);
  request_finish(&call->request);
}

void kafka_finish_silently(struct kafka_call *call) {
  kafka_count(call);
  request_finish(&call->request);
}

void kafka_disconnect(struct kafka_call *call, const char *reason) {
  call->request.cut_off = reason;
  call->request.outcome = "cut_off";
  kafka_count(call);
  request_finish(&call->request);
}

bool kafka_text_is_valid(struct slice text) {
  return text.length <= 1000 && text_is_storable(text);
}

/* ------------------------------------------------------------------ protocol interface */

static void kafka_free_request(struct request *request) {
  struct kafka_call *call = kafka_call_of(request);
  if (call->on_free) call->on_free(call);
  buffer_release(&call->bytes);
}

static void kafka_free_front_end(struct front_end *front_end) {
  failed_batches_release(&container_of(front_end, struct kafka_front_end, base)->failed_batches);
}

static void kafka_free_client(struct client *client) {
  kafka_end_fetcher(container_of(client, struct kafka_client, base));
  fetch_session_close(&container_of(client, struct kafka_client, base)->session);
  kafka_end_share_session(container_of(client, struct kafka_client, base));
  kafka_login_end(container_of(client, struct kafka_client, base));
}

static const struct notification_handler kafka_notifications[] = {
    {"group ", parked_on_notification}, {NULL, NULL}};

const struct protocol kafka_protocol = {
    .name = "kafka",
    .max_first_length = MAX_LENGTH,
    .front_end_size = sizeof(struct kafka_front_end),
    .client_size = sizeof(struct kafka_client),
    .notifications = kafka_notifications,
    .peek = kafka_peek,
    .begin = kafka_begin,
    .free_front_end = kafka_free_front_end,
    .free_client = kafka_free_client,
    .free_request = kafka_free_request,
};
