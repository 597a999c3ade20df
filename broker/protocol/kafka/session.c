/* From bytes to requests and back. A request is a length and that many bytes, which begin with a
 * header; an answer likewise. Whatever is not well-formed closes the connection: the protocol has
 * no other answer to it. */
#include "auth/users.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/text.h"
#include "cluster/nodes.h"
#include "coordinator/park.h"
#include "net/connection.h"
#include "protocol/kafka/fetch.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/login.h"
#include "server/access.h"

/* The length, the API and its version: enough to know what is coming. */
#define FIRST_BYTES 8u
/* ... and the correlation id and the length of a client id. */
#define LEAST_LENGTH 10u
#define MOST_LENGTH 104857600u
/* Only records need more than this. It bounds the arrays that a request may ask room for. */
#define MOST_LENGTH_WITHOUT_RECORDS (8u << 20)

/* Nor does anybody who has not logged in. */
#define MOST_LENGTH_OF_STRANGERS (64u << 10)

#define PRODUCE 0
#define SASL_HANDSHAKE 17
#define API_VERSIONS 18
#define SASL_AUTHENTICATE 36

/* The length alone may be wrong already. */
static const char *kafka_check_length(struct slice input) {
  struct cursor first = cursor_over(input);
  uint32_t length = cursor_u32(&first);
  bool is_possible = first.failed || (length >= LEAST_LENGTH && length <= MOST_LENGTH);
  return is_possible ? NULL : "a request of an impossible length";
}

/* Whoever must log in may only do so, and ask for the versions before. Who has lost his user comes
 * again: a connection has one login. */
static bool kafka_is_stranger(const struct kafka_client *client) {
  return (client->principal == NULL || client->has_lost_user) &&
         users_must_log_in(client->front_end->users);
}

static const char *kafka_look_at_header(struct kafka_client *client) {
  struct cursor first = cursor_over(connection_input(client->connection));
  uint32_t length = cursor_u32(&first);
  client->api_key = (int16_t)cursor_u16(&first);
  client->api_version = (int16_t)cursor_u16(&first);
  client->api = kafka_find_api(client->api_key);
  if (client->api == NULL) return "a request that is not served";
  /* A client that is newer than this broker is told which versions there are. */
  if (!kafka_api_has_version(client->api, client->api_version) && client->api_key != API_VERSIONS) {
    return "a version of a request that is not served";
  }
  if (length > MOST_LENGTH_WITHOUT_RECORDS && client->api_key != PRODUCE) {
    return "a request that is too long";
  }
  if (length > MOST_LENGTH_OF_STRANGERS && kafka_is_stranger(client)) {
    return "a request that is too long before the login";
  }
  client->length = length - (FIRST_BYTES - 4);
  return NULL;
}

/* A length, and then a message of the login. */
static const char *kafka_look_at_message(struct kafka_client *client) {
  struct cursor first = cursor_over(connection_input(client->connection));
  client->length = cursor_u32(&first);
  client->api = kafka_find_api(SASL_AUTHENTICATE);
  client->api_version = 0;
  return client->length > MOST_LENGTH_OF_STRANGERS ? "a message of a login that is too long" : NULL;
}

/* The first bytes are taken off the input, so that the rest lies alone in its block and is handed
 * over without a copy. */
static void kafka_look(struct client *base, struct next_request *next) {
  struct kafka_client *client = (struct kafka_client *)base;
  if (client->api == NULL) {
    struct slice input = connection_input(client->connection);
    bool is_bare = kafka_login_is_bare(client);
    next->length = is_bare ? 4 : FIRST_BYTES;
    next->error = is_bare ? NULL : kafka_check_length(input);
    if (next->error == NULL && input.length < next->length) return;
    if (next->error == NULL) {
      next->error = is_bare ? kafka_look_at_message(client) : kafka_look_at_header(client);
    }
    if (next->error) {
      report_event(REPORT_INFO, "a Kafka client is refused", "peer", client_peer(base), "reason",
                   next->error, "api", client->api ? client->api->name : NULL, NULL);
      return;
    }
    connection_consume(client->connection, next->length);
  }
  next->length = client->length;
  next->memory = 2 * (size_t)client->length; /* as it arrives, and as it is stored or decoded */
  next->order = client->api->order;
  next->is_known = true;
}

/* ------------------------------------------------------------------ the body */

/* Reads the rest of the header and the body. Records are only looked for, so this takes no time. */
static const char *kafka_read(struct kafka_call *call) {
  struct cursor cursor = cursor_over(buffer_slice(&call->bytes));
  call->correlation_id = (int32_t)cursor_u32(&cursor);
  int16_t length = (int16_t)cursor_u16(&cursor);
  if (length >= 0) call->client_id = cursor_take(&cursor, (size_t)length);
  bool is_known = kafka_api_has_version(call->api, call->version);
  void *body = message_allocate(&call->arena, call->api->request, 1);
  call->body = body;
  if (cursor.failed) return "a request's header is cut short";
  if (!is_known) return NULL;
  if (message_is_flexible(call->api->request, call->version)) message_skip_tags(&cursor);
  if (!message_decode(call->api->request, call->version, &cursor, &call->arena, body)) {
    return "a request's body is malformed";
  }
  return NULL;
}

static void kafka_read_message(struct kafka_call *call) {
  struct sasl_authenticate_request *body =
      message_allocate(&call->arena, &sasl_authenticate_request_layout, 1);
  body->auth_bytes = buffer_slice(&call->bytes);
  call->body = body;
}

/* Why a request must not be served, or NULL. */
static const char *kafka_refuse(const struct kafka_call *call) {
  int16_t key = call->api->key;
  if (key == API_VERSIONS) return NULL;
  if (nodes_own_number(call->front_end->nodes) == 0 || !access_is_known(call->front_end)) {
    return "this node does not know its cluster yet";
  }
  bool is_login = key == SASL_HANDSHAKE || key == SASL_AUTHENTICATE;
  return !is_login && kafka_is_stranger((const struct kafka_client *)call->client)
             ? "a request before the login"
             : NULL;
}

static void kafka_begin(struct client *base) {
  struct kafka_client *client = (struct kafka_client *)base;
  struct kafka_call *call = (struct kafka_call *)request_begin(base, sizeof *call);
  call->api = client->api;
  call->version = client->api_version;
  client->api = NULL;
  if (client->state == CLIENT_HANDSHAKE) client_handshake_done(base);
  request_take_input(&call->request, client->length, &call->bytes);
  call->is_bare = kafka_login_is_bare(client);
  const char *refusal = NULL;
  if (call->is_bare) {
    kafka_read_message(call);
  } else {
    refusal = kafka_read(call);
  }
  if (refusal == NULL) refusal = kafka_refuse(call);
  if (refusal) {
    kafka_cut_off(call, refusal);
    return;
  }
  request_set_charge(&call->request, call->bytes.capacity + call->arena.allocated);
  call->permissions = call->api->permissions;
  call->response = message_allocate(&call->arena, call->api->response, 1);
  call->api->handle(call);
}

/* ------------------------------------------------------------------ answers */

static void kafka_count(struct kafka_call *call) {
  static struct request_kind kinds[128];
  struct request_kind *kind = &kinds[call->api->key];
  kind->name = call->api->name;
  request_count(&call->request, kind);
}

/* By the classes of errors that all protocols are counted by; NULL: it went as it should. A client
 * is told some errors to take the next step. */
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

void kafka_answer(struct kafka_call *call) {
  const struct message_layout *layout = call->api->response;
  struct buffer *out = &call->output;
  int version = kafka_api_has_version(call->api, call->version) ? call->version : 0;
  buffer_append_u32(out, 0); /* the length, set below */
  buffer_append_u32(out, (uint32_t)call->correlation_id);
  /* Whoever asks for the versions does not know yet which kind of header to expect. */
  if (message_is_flexible(layout, version) && call->api->key != API_VERSIONS) {
    buffer_append_u8(out, 0);
  }
  call->outcome = kafka_outcome(message_encode(layout, version, call->response, out));
  buffer_patch_u32(out, 0, (uint32_t)(out->length - 4));
  kafka_count(call);
  request_finish(&call->request);
}

void kafka_finish_silently(struct kafka_call *call) {
  kafka_count(call);
  request_finish(&call->request);
}

void kafka_cut_off(struct kafka_call *call, const char *reason) {
  call->cut_off = reason;
  call->outcome = "cut_off";
  kafka_count(call);
  request_finish(&call->request);
}

bool kafka_text_is_storable(struct slice text) {
  return text_is_utf8(text) && (text.length == 0 || memchr(text.data, 0, text.length) == NULL);
}

bool kafka_text_is_valid(struct slice text) {
  return text.length <= 1000 && kafka_text_is_storable(text);
}

/* ------------------------------------------------------------------ the protocol */

static void kafka_free_request(struct request *request) {
  struct kafka_call *call = (struct kafka_call *)request;
  if (call->on_free) call->on_free(call);
  buffer_release(&call->bytes);
}

static void kafka_free_client(struct client *client) {
  kafka_end_following((struct kafka_client *)client);
  kafka_end_share_session((struct kafka_client *)client);
  kafka_login_end((struct kafka_client *)client);
}

static const struct notification_handler kafka_news[] = {{"group ", parked_on_notification},
                                                         {NULL, NULL}};

const struct protocol kafka_protocol = {
    .max_first_length = MOST_LENGTH,
    .front_end_size = sizeof(struct front_end),
    .client_size = sizeof(struct kafka_client),
    .notifications = kafka_news,
    .peek = kafka_look,
    .begin = kafka_begin,
    .free_client = kafka_free_client,
    .free_request = kafka_free_request,
};
