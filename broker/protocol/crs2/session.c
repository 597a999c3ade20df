/* Negotiation and framing (docs/reference/crs2-wire.md#7-handshake). */
#include "protocol/crs2/session.h"

#include <sys/param.h>
#include "net/connection.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/positions.h"
#include "protocol/crs2/push.h"
#include "protocol/crs2/wire/error.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/negotiate.h"

/* Maximum size of a valid handshake payload: two versions, a count and four compression codecs. */
#define HANDSHAKE_MAX_PAYLOAD 10u

struct session {
  struct client base; /* first */
  enum compression compression;
  struct frame_header header;    /* consumed; its payload is awaited */
  const struct command *command; /* its command, or NULL if no header is pending */
  struct positions positions;
  struct trailing_login login;
};

struct session *call_session(const struct call *call) {
  struct client *client = call->request.client;
  return client ? container_of(client, struct session, base) : NULL;
}

const char *session_principal(const struct session *session) {
  return session ? session->base.identity->principal : NULL;
}

struct positions *session_positions(struct session *session) {
  return &session->positions;
}

void session_set_login(struct session *session, struct trailing_login login) {
  if (session) session->login = login;
}

static void session_free(struct client *client) {
  positions_release(&container_of(client, struct session, base)->positions);
}

/* ------------------------------------------------------------------ handshake */

static void session_peek_handshake(struct session *session, struct next_request *next) {
  struct slice input = connection_input(session->base.connection);
  next->length = FRAME_HEADER_SIZE;
  if (input.length < FRAME_HEADER_SIZE) return;
  struct frame_header *header = &session->header;
  next->error = frame_decode_header(input.data, COMPRESSION_NONE, header);
  if (next->error) return;
  if (header->kind != FRAME_NEGOTIATION_REQUEST) next->error = "no negotiation request";
  if (header->encoded_length > HANDSHAKE_MAX_PAYLOAD) {
    next->error = "the negotiation request is too long";
  }
  next->length += header->encoded_length;
  next->is_known = true;
}

/* Appends the negotiation response. Returns NULL, or the reason for failure. */
static const char *session_negotiate(struct session *session, struct slice encoded,
                                     struct buffer *out) {
  const struct frame_header *header = &session->header;
  struct buffer storage = {0}, body = {0};
  struct slice payload;
  struct negotiation_request request;
  const char *reason = frame_decode_payload(header, encoded, &storage, &payload);
  if (reason == NULL) reason = negotiation_decode_request(payload, &request);
  if (reason == NULL) reason = negotiation_select(&request, &session->compression);
  buffer_release(&storage);
  if (reason) return reason;
  const struct frame_header response = {.kind = FRAME_NEGOTIATION_RESPONSE,
                                        .compression = COMPRESSION_NONE,
                                        .command = header->command,
                                        .status = FRAME_OK,
                                        .request_id = header->request_id};
  negotiation_encode_response(session->compression, &body);
  reason = frame_encode(out, &response, buffer_slice(&body));
  buffer_release(&body);
  return reason;
}

static void session_take_handshake(struct session *session) {
  size_t length = session->header.encoded_length;
  const uint8_t *encoded = connection_input(session->base.connection).data + FRAME_HEADER_SIZE;
  struct buffer response = {0};
  const char *reason = session_negotiate(session, slice_of(encoded, length), &response);
  if (reason) {
    client_disconnect(&session->base, reason);
  } else {
    connection_consume(session->base.connection, FRAME_HEADER_SIZE + length);
    connection_write(session->base.connection, &response);
    client_handshake_done(&session->base);
  }
  buffer_release(&response);
}

/* A negotiation response with an error. An invalid handshake gets no response, as usual. */
static size_t session_explain_rejection(struct slice input, const char *reason,
                                        struct buffer *out) {
  struct frame_header request;
  if (input.length < FRAME_HEADER_SIZE ||
      frame_decode_header(input.data, COMPRESSION_NONE, &request) ||
      request.kind != FRAME_NEGOTIATION_REQUEST) {
    return FRAME_HEADER_SIZE;
  }
  size_t needed = FRAME_HEADER_SIZE + request.encoded_length;
  if (input.length < needed) return needed;
  struct error_field field = {slice_text("reason"), slice_text(reason)};
  struct wire_error error = {
      .code = slice_text("too_many_connections"), .field_count = 1, .fields = &field};
  error.error_class = error_class_of(error.code);
  error.retryable = error_is_retryable(error.error_class);
  const struct frame_header response = {.kind = FRAME_NEGOTIATION_RESPONSE,
                                        .compression = COMPRESSION_NONE,
                                        .command = request.command,
                                        .status = FRAME_ERROR,
                                        .request_id = request.request_id};
  struct buffer body = {0};
  if (error_encode(&error, &body) || frame_encode(out, &response, buffer_slice(&body)))
    buffer_cut(out, 0);
  buffer_release(&body);
  return needed;
}

/* ------------------------------------------------------------------ requests */

/* A decoded record takes several times the bytes of an empty one on the wire. A payload that is
 * decoded on the event loop is charged before the next one is admitted, but any number can wait for
 * a worker thread, so those are admitted with the most records that they can have. */
static size_t session_batch_memory(const struct session *session) {
  const struct frame_header *header = &session->header;
  if (session->command->id != COMMAND_PUBLISH ||
      !payload_needs_worker(header->compression, header->decoded_length)) {
    return 0;
  }
  size_t records = MIN(header->decoded_length / BATCH_MIN_RECORD_SIZE, BATCH_MAX_RECORDS);
  return records * sizeof(struct record);
}

/* Consumes the header, so that the payload is alone in its input block and can be taken without
 * copying. */
static void session_peek(struct client *client, struct next_request *next) {
  struct session *session = container_of(client, struct session, base);
  struct frame_header *header = &session->header;
  if (session->base.state == CLIENT_HANDSHAKE) {
    session_peek_handshake(session, next);
    return;
  }
  if (session->command == NULL) {
    struct slice input = connection_input(session->base.connection);
    next->length = FRAME_HEADER_SIZE;
    if (input.length < FRAME_HEADER_SIZE) return;
    next->error = frame_decode_header(input.data, session->compression, header);
    if (next->error == NULL && header->kind != FRAME_REQUEST) next->error = "not a request";
    if (next->error == NULL && header->command == COMMAND_NEGOTIATE) next->error = "not a command";
    if (next->error) return;
    session->command = command_find(header->command);
    connection_consume(session->base.connection, FRAME_HEADER_SIZE);
  }
  next->length = header->encoded_length;
  next->plain_length = header->decoded_length;
  /* The raw payload, plus its decompressed or stored form. */
  next->memory =
      (size_t)header->encoded_length + header->decoded_length + session_batch_memory(session);
  next->order = session->command->overlaps ? REQUEST_IN_ORDER : REQUEST_ALONE;
  next->is_known = true;
}

/* Verifies, decompresses and decodes the payload. Runs on a worker thread for large payloads, so it
 * touches only the call. */
static void session_read_payload(struct call *call) {
  call->decode_error = frame_decode_payload(&call->header, buffer_slice(&call->encoded),
                                            &call->decoded, &call->payload);
  if (call->decode_error) return;
  if (call->decoded.length) buffer_release(&call->encoded);
  if (call->command->id == COMMAND_UNKNOWN) return; /* its payload may have any format */
  if (batch_is_batch(call->payload)) {
    call->is_batch = true;
    if (call->command->id != COMMAND_PUBLISH) {
      call->decode_error = "a batch is allowed only with PUBLISH";
      return;
    }
    call->decode_error = batch_decode(call->payload, &call->batch_arena, &call->batch);
    call->is_malformed_batch = call->decode_error != NULL;
    return;
  }
  call->decode_error = request_decode(call->payload, &call->request.arena, &call->fields);
}

static void session_dispatch(struct call *call) {
  call_set_charge(call,
                  call->encoded.capacity + call->decoded.capacity + call->batch_arena.allocated);
  request_measure(&call->request);
  if (call->decode_error && !call->is_malformed_batch) {
    call->request.cut_off = call->decode_error; /* earlier requests still get responses */
    request_finish(&call->request);
    return;
  }
  command_dispatch(call);
}

static struct call *session_call_of_job(struct worker_job *job) {
  return call_of(request_of_job(job));
}

static void session_run_read(struct worker_job *job) {
  session_read_payload(session_call_of_job(job));
}

static void session_on_read(struct worker_job *job) {
  session_dispatch(session_call_of_job(job));
}

static void session_begin(struct client *client) {
  struct session *session = container_of(client, struct session, base);
  if (session->base.state == CLIENT_HANDSHAKE) {
    session_take_handshake(session);
    return;
  }
  struct call *call = call_of(request_begin(client, sizeof *call));
  call->command = session->command;
  call->header = session->header;
  call->login = session->login;
  session->command = NULL;
  request_take_input(&call->request, call->header.encoded_length, &call->encoded);
  /* Compressed input costs time even if it decodes to nothing. */
  if (call_needs_worker(call, call->header.decoded_length) ||
      call_needs_worker(call, call->header.encoded_length)) {
    /* Charge the memory before the worker thread allocates it. */
    call_set_charge(call, client->expected.memory);
    call->request.job.run = session_run_read;
    call->request.job.done = session_on_read;
    worker_pool_submit(call_crs2(call)->base.services.workers, &call->request.job);
  } else {
    session_read_payload(call);
    session_dispatch(call);
  }
}

/* ------------------------------------------------------------------ protocol interface */

static const struct notification_handler crs2_notifications[] = {
    {PUSH_NOTIFICATION_PREFIX, push_on_notification},
    {"group ", push_on_group_changed},
    {NULL, NULL}};

const struct protocol crs2_protocol = {
    .name = "crs2",
    .magic = "CRS2",
    .front_end_size = sizeof(struct crs2),
    .client_size = sizeof(struct session),
    .notifications = crs2_notifications,
    .peek = session_peek,
    .begin = session_begin,
    .explain_rejection = session_explain_rejection,
    .free_client = session_free,
    .free_request = call_free_request,
};
