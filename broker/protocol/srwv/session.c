/* Framing and dispatch of SRWV requests (docs/reference/srwv-protocol.md#frames). The requests of a
 * connection run concurrently, and responses are sent in completion order. */
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include "auth/table_cache.h"
#include "base/text.h"
#include "group/park.h"
#include "net/connection.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/access.h"

/* Of a request and its decoded form. kv/buckets.c depends on it. */
#define MAX_OVERLAPPING_BYTES (128u << 10)

/* ------------------------------------------------------------------ prelude */

/* Writes directly to the connection, since there is no request object yet. */
static void srwv_write(struct client *client, const struct srwv_response_header *header,
                       const struct message_layout *layout, const void *message) {
  struct buffer out = {0};
  size_t start = srwv_frame_begin(&out);
  message_encode(layout, 0, message, &out);
  srwv_frame_finish(&out, start, header, false);
  connection_write(client->connection, &out);
  buffer_release(&out);
}

static void srwv_take_prelude(struct client *client) {
  uint8_t version = connection_input(client->connection).data[SRWV_PRELUDE_SIZE - 1];
  connection_consume(client->connection, SRWV_PRELUDE_SIZE);
  if (version == SRWV_VERSION) {
    const struct srwv_handshake handshake = {
        .version = SRWV_VERSION,
        .compression = client->front_end->services.config->srwv_compression != CONFIG_SRWV_PLAIN,
        .streaming = 1};
    srwv_write(client, &(struct srwv_response_header){.opcode = SRWV_OPCODE_HANDSHAKE},
               &srwv_handshake_layout, &handshake);
    client_handshake_done(client);
    return;
  }
  char text[64];
  snprintf(text, sizeof text, "unsupported protocol version %u: expected %u", version,
           SRWV_VERSION);
  srwv_write(
      client,
      &(struct srwv_response_header){.opcode = SRWV_OPCODE_ERROR, .error = SRWV_INVALID_REQUEST},
      &srwv_error_response_layout, &(struct srwv_error_response){.message = slice_text(text)});
  client_disconnect(client, "unsupported protocol version");
}

/* ------------------------------------------------------------------ requests */

/* The memory for a decompressed payload. Small frames are admitted long before their rows are
 * built, so an append is charged for those and for their encoded copy from the start. */
static size_t srwv_plain_memory(const struct srwv_opcode *opcode, size_t plain_length) {
  return opcode && opcode->appends ? 3 * plain_length : plain_length;
}

/* Also peeks at the first four bytes of a compressed payload, which give its decompressed size. */
static void srwv_peek(struct client *client, struct next_request *next) {
  struct slice input = connection_input(client->connection);
  struct srwv_request_header header;
  if (client->state == CLIENT_HANDSHAKE) {
    *next = (struct next_request){.length = SRWV_PRELUDE_SIZE, .is_known = true};
    return;
  }
  next->length = SRWV_REQUEST_HEADER_SIZE;
  if (input.length < next->length) return;
  if (!srwv_frame_read_header(input.data, &header)) {
    next->error = "invalid frame length";
    return;
  }
  size_t plain = header.payload_length;
  if ((header.flags & SRWV_COMPRESSED) && header.payload_length > 4) {
    next->length += 4;
    if (input.length < next->length) return;
    plain = srwv_plain_size(input.data + SRWV_REQUEST_HEADER_SIZE, header.payload_length);
    if (plain > SRWV_MAX_PAYLOAD) plain = 0; /* rejected later */
  }
  next->length = SRWV_REQUEST_HEADER_SIZE + header.payload_length;
  next->plain_length = plain;
  const struct srwv_opcode *opcode = srwv_find_opcode(header.opcode);
  bool is_compressed = header.flags & SRWV_COMPRESSED;
  next->memory = header.payload_length + (is_compressed ? srwv_plain_memory(opcode, plain) : plain);
  next->order = REQUEST_AS_READY;
  /* Of the large requests, only appends keep their order when they overlap. */
  bool is_large = next->memory > MAX_OVERLAPPING_BYTES;
  next->begins_last = opcode && (opcode->begins_last || (is_large && !opcode->appends));
  next->is_known = true;
}

static void srwv_handle(struct srwv_call *call) {
  const struct srwv_opcode *opcode = call->opcode;
  struct cursor cursor = cursor_over(srwv_payload(call));
  void *body = message_allocate(&call->request.arena, opcode->request);
  call->body = body;
  request_set_charge(&call->request,
                     call->bytes.capacity + srwv_plain_memory(opcode, call->plain.length));
  if (!message_decode(opcode->request, 0, &cursor, &call->request.arena, body)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "the payload is too short for %s", opcode->name);
    return;
  }
  if (request_is_over_limit(&call->request)) {
    srwv_respond(call); /* sends the error */
    return;
  }
  opcode->handle(call);
}

struct srwv_wait {
  struct table_wait wait;
  struct srwv_call *call;
  void (*on_done)(struct srwv_call *call);
};

static void srwv_on_known(struct table_wait *table_wait) {
  struct srwv_wait *wait = container_of(table_wait, struct srwv_wait, wait);
  wait->on_done(wait->call);
}

struct table_wait *srwv_resume_later(struct srwv_call *call,
                                     void (*on_done)(struct srwv_call *call)) {
  struct srwv_wait *wait = arena_allocate_zeroed(&call->request.arena, sizeof *wait);
  *wait = (struct srwv_wait){.wait.on_done = srwv_on_known, .call = call, .on_done = on_done};
  return &wait->wait;
}

static void srwv_on_access(struct request *request, const struct access_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  bool is_group = call->opcode->access == SRWV_FOR_GROUPS;
  switch (result->outcome) {
    case ACCESS_GRANTED:
      srwv_handle(call);
      break;
    case ACCESS_UNAUTHENTICATED:
      srwv_fail(call, SRWV_AUTHENTICATION_FAILED, "authentication required");
      break;
    case ACCESS_UNKNOWN_USER:
      srwv_fail(call, SRWV_AUTHENTICATION_FAILED, "user no longer exists");
      break;
    case ACCESS_NOT_PERMITTED:
      srwv_fail(call, is_group ? SRWV_GROUP_AUTHORIZATION_FAILED : SRWV_AUTHORIZATION_FAILED,
                "permission denied: %s requires the permission %s", call->opcode->name,
                result->permission);
      break;
    default:
      srwv_fail(call, srwv_unavailable_error(call), "authorization is temporarily unavailable");
  }
}

static void srwv_dispatch(struct srwv_call *call) {
  if (call->opcode == NULL) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "unsupported opcode %04X", call->header.opcode);
    return;
  }
  if (!call->opcode->keeps_order) request_set_enqueued(&call->request);
  call->response = message_allocate(&call->request.arena, call->opcode->response);
  call->request.operation = call->opcode->operations[0];
  access_check(&call->request, &(struct access_claim){0}, srwv_on_access);
}

/* ------------------------------------------------------------------ compressed requests */

static struct srwv_call *srwv_call_of_job(struct worker_job *job) {
  return srwv_call_of(request_of_job(job));
}

/* Leaves call->plain empty if the payload is too large or corrupt. */
static void srwv_run_decompress(struct worker_job *job) {
  struct srwv_call *call = srwv_call_of_job(job);
  struct slice body = buffer_slice(&call->bytes);
  if (srwv_decompress(body, &call->plain)) buffer_release(&call->bytes);
}

static void srwv_on_decompressed(struct worker_job *job) {
  struct srwv_call *call = srwv_call_of_job(job);
  if (call->plain.length) {
    srwv_dispatch(call);
  } else if (srwv_plain_size(call->bytes.data, call->bytes.length) > SRWV_MAX_PAYLOAD) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE, "decompressed payload is too large");
  } else {
    srwv_fail(call, SRWV_INVALID_REQUEST, "compressed payload is corrupt");
  }
}

/* Copies the binding into the call, so that the call stays in the transaction if the client
 * disconnects. */
static void srwv_take_session(struct srwv_call *call) {
  const struct srwv_binding *binding = &srwv_client_of(call)->binding;
  struct slice id = binding->session.transactional_id;
  if (id.length == 0) return;
  call->session = binding->session;
  call->may_begin = !binding->is_open;
  call->session.transactional_id = slice_text(arena_copy_text(&call->request.arena, id));
}

static void srwv_begin(struct client *client) {
  if (client->state == CLIENT_HANDSHAKE) {
    srwv_take_prelude(client);
    return;
  }
  size_t memory = client->expected.memory;
  struct srwv_call *call = srwv_call_of(request_begin(client, sizeof *call));
  /* The length was validated when the header was peeked. */
  bool is_valid = srwv_frame_read_header(connection_input(client->connection).data, &call->header);
  (void)is_valid;
  connection_consume(client->connection, SRWV_REQUEST_HEADER_SIZE);
  request_take_input(&call->request, call->header.payload_length, &call->bytes);
  call->opcode = srwv_find_opcode(call->header.opcode);
  srwv_take_session(call);
  if (!(call->header.flags & SRWV_COMPRESSED)) {
    srwv_dispatch(call);
    return;
  }
  container_of(client, struct srwv_client, base)->takes_compressed = true;
  call->request.job.run = srwv_run_decompress;
  call->request.job.done = srwv_on_decompressed;
  if (memory > SRWV_LARGE_BYTES) {
    /* Charge the memory before the worker thread allocates it. */
    request_set_charge(&call->request, memory);
    worker_pool_submit(call->request.front_end->services.workers, &call->request.job);
  } else {
    srwv_run_decompress(&call->request.job);
    srwv_on_decompressed(&call->request.job);
  }
}

/* ------------------------------------------------------------------ responses */

bool srwv_compresses(const struct client *client) {
  const struct srwv_client *own = container_of(client, struct srwv_client, base);
  unsigned mode = client->front_end->services.config->srwv_compression;
  return mode == CONFIG_SRWV_ALWAYS || (mode == CONFIG_SRWV_ON_DEMAND && own->takes_compressed);
}

/* Returns the outcome label for request metrics, or NULL for success. */
static const char *srwv_outcome(enum srwv_error error) {
  switch (error) {
    case SRWV_NONE:
    case SRWV_REBALANCE_IN_PROGRESS:
      return NULL;
    case SRWV_TIMEOUT:
    case SRWV_COORDINATOR_NOT_AVAILABLE:
      return "availability";
    case SRWV_UNKNOWN_ERROR:
      return "internal";
    default:
      return "rejected";
  }
}

static void srwv_build_error(struct srwv_call *call, struct buffer *out) {
  struct buffer text = {0}; /* the message may quote any bytes, or end inside a character */
  text_append_utf8(&text, slice_text(call->error_text));
  message_encode(&srwv_error_response_layout, 0,
                 &(struct srwv_error_response){.message = buffer_slice(&text)}, out);
  buffer_release(&text);
}

static void srwv_run_build(struct worker_job *job) {
  struct srwv_call *call = srwv_call_of_job(job);
  struct buffer *out = &call->request.output;
  size_t start = srwv_frame_begin(out), payload = out->length;
  call->build(call, out);
  if (buffer_is_full(out)) return;
  out->limit = 0;
  if (out->length - payload > SRWV_MAX_PAYLOAD) {
    buffer_cut(out, payload);
    call->error = SRWV_MESSAGE_TOO_LARGE;
    call->error_text = "response exceeds the maximum frame size";
    call->response_opcode = SRWV_OPCODE_ERROR;
    srwv_build_error(call, out);
  }

  srwv_frame_finish(out, start,
                    &(struct srwv_response_header){.request_id = call->header.request_id,
                                                   .opcode = call->response_opcode,
                                                   .error = call->error},
                    call->compresses);
}

/* Replaces the response with an Error frame, because the request has exceeded a memory limit. */
static void srwv_use_limit_error(struct srwv_call *call) {
  buffer_release(&call->request.output);
  /* Timeout is the only error that leaves the outcome open. */
  bool has_failed = request_limit_result(&call->request).status == CONTROL_FAILED;
  call->error = has_failed ? SRWV_MESSAGE_TOO_LARGE : SRWV_TIMEOUT;
  call->error_text = request_limit_message(&call->request);
  call->response_opcode = SRWV_OPCODE_ERROR;
  call->build = srwv_build_error;
  call->reports_limit = true;
}

static void srwv_on_built(struct worker_job *job) {
  static struct request_kind kinds[256], unknown = {.name = "SRWV unknown"};
  struct srwv_call *call = srwv_call_of_job(job);
  const struct buffer *out = &call->request.output;
  if (buffer_is_full(out)) request_exceed(&call->request, out->limit);
  request_measure(&call->request);
  if (call->request.exceeded && out->length > 0 && !call->reports_limit) {
    srwv_use_limit_error(call);
    srwv_run_build(job);
  }
  struct request_kind *kind = call->opcode ? &kinds[call->opcode - srwv_opcodes] : &unknown;
  if (call->opcode) kind->name = call->opcode->counted_as;
  enum srwv_error error = call->error ? call->error : call->item_error;
  if (call->request.outcome == NULL) call->request.outcome = srwv_outcome(error);
  /* A failed Authenticate has been recorded as a login. */
  call->request.is_denied =
      error == SRWV_AUTHORIZATION_FAILED || error == SRWV_GROUP_AUTHORIZATION_FAILED ||
      (error == SRWV_AUTHENTICATION_FAILED && call->request.operation != OPERATION_PUBLIC);
  request_count(&call->request, kind);
  request_finish(&call->request);
}

static void srwv_send(struct srwv_call *call, uint16_t opcode, size_t bytes,
                      void (*build)(struct srwv_call *call, struct buffer *out)) {
  call->response_opcode = opcode;
  call->build = build;
  if (call->request.exceeded) srwv_use_limit_error(call);
  call->request.job.run = srwv_run_build;
  call->request.job.done = srwv_on_built;
  bool is_wanted = call->request.client && !(call->header.flags & SRWV_NO_RESPONSE);
  if (is_wanted) call->compresses = srwv_compresses(call->request.client);
  if (is_wanted && bytes > SRWV_LARGE_BYTES) {
    worker_pool_submit(call->request.front_end->services.workers, &call->request.job);
    return;
  }
  if (is_wanted) srwv_run_build(&call->request.job);
  srwv_on_built(&call->request.job);
}

void srwv_respond_built(struct srwv_call *call, size_t bytes,
                        void (*build)(struct srwv_call *call, struct buffer *out)) {
  srwv_send(call, call->opcode->response_number, bytes, build);
}

static void srwv_build_response(struct srwv_call *call, struct buffer *out) {
  call->item_error =
      (enum srwv_error)message_encode(call->opcode->response, 0, call->response, out);
}

/* Returns the response's error code field, which is always its first, or NULL if it has none. */
static uint16_t *srwv_error_field(const struct srwv_call *call) {
  bool has_one = call->response && call->opcode->response->field_count > 0 &&
                 call->opcode->response->fields[0].is_error;
  return has_one ? call->response : NULL;
}

void srwv_respond_large(struct srwv_call *call, size_t bytes) {
  const uint16_t *error = srwv_error_field(call);
  if (error) call->error = (enum srwv_error) * error;
  call->request.output.limit = request_room(&call->request) + bytes;
  srwv_respond_built(call, bytes, srwv_build_response);
}

void srwv_respond(struct srwv_call *call) {
  srwv_respond_large(call, 0);
}

void srwv_fail(struct srwv_call *call, enum srwv_error error, const char *format, ...) {
  uint16_t *field = srwv_error_field(call);
  if (field) {
    *field = (uint16_t)error;
    srwv_respond(call);
    return;
  }
  char text[512];
  va_list arguments;
  va_start(arguments, format);
  int length = vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  size_t kept = (size_t)length < sizeof text ? (size_t)length : sizeof text - 1;
  call->error_text = arena_copy_text(&call->request.arena, slice_of(text, kept));
  call->error = error;
  srwv_send(call, SRWV_OPCODE_ERROR, 0, srwv_build_error);
}

/* ------------------------------------------------------------------ protocol interface */

static void srwv_free_request(struct request *request) {
  struct srwv_call *call = srwv_call_of(request);
  if (call->on_free) call->on_free(call);
  topic_set_release(&call->topics);
  buffer_release(&call->bytes);
  buffer_release(&call->plain);
}

static void srwv_free_client(struct client *client) {
  srwv_end_fetchers(container_of(client, struct srwv_client, base));
  srwv_bind(container_of(client, struct srwv_client, base), &(struct txn_producer){0});
}

static const struct notification_handler srwv_notifications[] = {{"group ", parked_on_notification},
                                                                 {NULL, NULL}};

const struct protocol srwv_protocol = {
    .name = "srwv",
    .magic = "SRWV",
    .front_end_size = sizeof(struct front_end),
    .client_size = sizeof(struct srwv_client),
    .notifications = srwv_notifications,
    .peek = srwv_peek,
    .begin = srwv_begin,
    .free_client = srwv_free_client,
    .free_request = srwv_free_request,
};
