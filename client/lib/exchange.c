/* Frame I/O: queueing, writing, reading, and matching responses to requests.
 *
 * Frames are validated as strictly as the broker validates them, and any violation marks the handle
 * permanently broken. The only command-specific knowledge here is that PUBLISH with acks 0 has no
 * response and READ_STREAM may have two. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "protocol/crs2/wire/error.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/request.h"
#include "session.h"

#define READ_SIZE (256u * 1024u)
/* A larger buffer is freed once it is empty. Batches of the usual size need no more. */
#define KEPT_BUFFER_BYTES (8u << 20)
#define REQUEST_ID_POSITION 12u

static const char cannot_send[] = "the request cannot be sent";

enum pgcursus_result client_fail(struct pgcursus *client, enum pgcursus_result result,
                                 const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(client->problem, sizeof client->problem, format, arguments);
  va_end(arguments);
  if (result == PGCURSUS_BROKEN) client->broken = true;
  return result;
}

enum pgcursus_result client_fail_codec(struct pgcursus *client, enum pgcursus_result result,
                                       const char *what, const char *reason) {
  if (reason == memory_is_exhausted) result = PGCURSUS_NO_MEMORY;
  return client_fail(client, result, "%s: %s", what, reason);
}

static enum pgcursus_result fail_without_memory(struct pgcursus *client) {
  return client_fail(client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
}

/* Fails with the transport's last error, or with errno. */
static enum pgcursus_result client_fail_transport(struct pgcursus *client) {
  const struct pgcursus_transport *transport = client->transport;
  const char *problem = transport->problem ? transport->problem(transport) : "";
  if (!*problem) problem = strerror(errno);
  return client_fail(client, PGCURSUS_BROKEN, "connection lost: %s", problem);
}

int64_t client_deadline(int timeout_ms) {
  return timeout_ms < 0 ? -1 : clock_monotonic_us() + (int64_t)timeout_ms * 1000;
}

enum pgcursus_result client_check_usable(struct pgcursus *client) {
  if (client->process != client_process()) {
    return client_fail(client, PGCURSUS_BROKEN,
                       "the connection was opened before fork() and belongs to the parent process");
  }
  return client->broken ? PGCURSUS_BROKEN : PGCURSUS_OK;
}

/* For a blocking call that starts now. */
static int64_t wait_deadline(const struct pgcursus *client) {
  if (client->session && client->session->exit_at_us)
    return client_deadline(session_timeout_ms(client->session));
  return client->timeout_ms < 0 ? INT64_MAX : client_deadline(client->timeout_ms);
}

/* Waits for the transport, or for a part of the time. Returns OK, TIMEOUT or INTERRUPTED. */
static enum pgcursus_result client_wait(struct pgcursus *client, int64_t deadline) {
  struct pgcursus_session *session = client->session;
  int64_t now = clock_monotonic_us();
  if (now >= deadline)
    return client_fail(client, PGCURSUS_TIMEOUT, "timed out waiting for a response");
  if (session && session_must_stop(session, &session->stop_at_us)) {
    client->broken = true;
    return client_fail(client, PGCURSUS_INTERRUPTED, "interrupted before the broker responded");
  }
  struct pollfd entry = {.fd = pgcursus_fd(client), .events = pgcursus_poll_events(client)};
  (void)client_poll(&entry, 1, NULL, 0,
                    session ? earlier_of(deadline, now + STOP_CHECK_US) : deadline);
  return PGCURSUS_OK;
}

struct slice client_input(const struct pgcursus *client) {
  if (client->input.length == client->input_used) return slice_of(NULL, 0);
  return slice_of(client->input.data + client->input_used,
                  client->input.length - client->input_used);
}

/* Moves the rest of a buffer to the front, but only if it is no larger than the part that is used
 * up, so that a 64 MiB frame is not moved on every read or write. */
static void compact(struct buffer *buffer, size_t *used) {
  size_t rest = buffer->length - *used;
  if (rest == 0 && buffer->capacity > KEPT_BUFFER_BYTES) {
    buffer_release(buffer);
    *used = 0;
  } else if (*used > 0 && rest <= *used) {
    buffer_drop_front(buffer, *used);
    *used = 0;
  }
}

enum pgcursus_result client_write_some(struct pgcursus *client) {
  struct pgcursus_transport *transport = client->transport;
  while (client->output_sent < client->output.length) {
    ssize_t count = transport->write(transport, client->output.data + client->output_sent,
                                     client->output.length - client->output_sent);
    if (count < 0 && errno == EAGAIN) break;
    if (count < 0) {
      return client_fail_transport(client);
    }
    client->output_sent += (size_t)count;
  }
  compact(&client->output, &client->output_sent);
  client->is_congested = client->output.length > 0;
  return client->is_congested ? PGCURSUS_AGAIN : PGCURSUS_OK;
}

/* The read size starts at READ_SIZE and doubles with the buffered data, so memory use follows the
 * bytes received and not the length that a header claims. */
enum pgcursus_result client_read_some(struct pgcursus *client) {
  if (client->end_of_input) {
    return client_fail(client, PGCURSUS_BROKEN, "the broker closed the connection");
  }
  struct pgcursus_transport *transport = client->transport;
  compact(&client->input, &client->input_used);
  size_t room = client->input.length > READ_SIZE ? client->input.length : READ_SIZE;
  uint8_t *out = buffer_reserve(&client->input, room);
  if (!out) {
    buffer_cut(&client->input, client->input.length);
    return fail_without_memory(client);
  }
  ssize_t count = transport->read(transport, out, room);
  if (count > 0) {
    client->input.length += (size_t)count;
    return PGCURSUS_OK;
  }
  if (count < 0 && errno == EAGAIN) return PGCURSUS_AGAIN;
  client->end_of_input = true;
  if (count == 0) {
    return client_fail(client, PGCURSUS_BROKEN, "the broker closed the connection%s",
                       client_input(client).length ? " inside a frame" : "");
  }
  return client_fail_transport(client);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Reserves a slot for a pending request. Returns false if out of memory. */
static bool reserve_pending(struct pgcursus *client) {
  if (client->pending_first == client->pending_end) client->pending_first = client->pending_end = 0;
  if (client->pending_end == client->pending_capacity && client->pending_first > 0) {
    size_t count = client->pending_end - client->pending_first;
    memmove(client->pending, client->pending + client->pending_first,
            count * sizeof *client->pending);
    client->pending_first = 0;
    client->pending_end = count;
  }
  if (client->pending_end < client->pending_capacity) return true;
  size_t capacity = client->pending_capacity ? client->pending_capacity * 2 : 16;
  struct pending_request *pending =
      memory_resize(client->pending, array_bytes(capacity, sizeof *client->pending));
  if (!pending) return false;
  client->pending = pending;
  client->pending_capacity = capacity;
  return true;
}

static void note_pending(struct pgcursus *client, uint64_t id, uint16_t command) {
  client->pending[client->pending_end++] = (struct pending_request){.id = id, .command = command};
}

size_t pgcursus_outstanding(const struct pgcursus *client) {
  size_t count = client->pending_end - client->pending_first;
  return count > 0 && client->pending[client->pending_first].has_response ? count - 1 : count;
}

enum pgcursus_result client_queue(struct pgcursus *client, uint16_t command, struct slice payload,
                                  bool expects_response, uint64_t *request_id) {
  if (client_check_usable(client)) return PGCURSUS_BROKEN;
  struct frame_header header = {
      .kind = FRAME_REQUEST,
      .compression = client->compression,
      .command = command,
      .request_id = client->next_request_id,
  };
  if (!reserve_pending(client)) return fail_without_memory(client);
  const char *reason = frame_encode(&client->output, &header, payload);
  if (reason) return client_fail_codec(client, PGCURSUS_INVALID, cannot_send, reason);
  if (expects_response) note_pending(client, header.request_id, command);
  if (request_id) *request_id = header.request_id;
  client->next_request_id++;
  return PGCURSUS_OK;
}

enum pgcursus_result pgcursus_send_frame(struct pgcursus *client, uint8_t *frame, size_t length,
                                         bool expects_response) {
  if (client_check_usable(client)) return PGCURSUS_BROKEN;
  if (length < FRAME_HEADER_SIZE) {
    return client_fail(client, PGCURSUS_INVALID, "incomplete frame");
  }
  if (!reserve_pending(client)) return fail_without_memory(client);
  uint16_t command = (uint16_t)((frame[8] << 8) | frame[9]);
  uint64_t id = client->next_request_id;
  uint64_t big_endian = htobe64(id);
  memcpy(frame + REQUEST_ID_POSITION, &big_endian, sizeof big_endian);
  /* If nothing is queued, write directly to avoid copying a large frame. */
  size_t sent = 0;
  if (client->output.length == 0) {
    ssize_t count = client->transport->write(client->transport, frame, length);
    if (count < 0 && errno != EAGAIN) {
      return client_fail_transport(client);
    }
    if (count > 0) sent = (size_t)count;
  }
  size_t before = client->output.length;
  buffer_append(&client->output, frame + sent, length - sent);
  if (client->output.is_short) {
    buffer_cut(&client->output, before);
    if (sent == 0) return fail_without_memory(client);
    return client_fail(client, PGCURSUS_BROKEN, "%s inside a frame", memory_is_exhausted);
  }
  if (expects_response) note_pending(client, id, command);
  client->next_request_id++;
  return PGCURSUS_OK;
}

/* Detects acks 0 in any spelling that the broker accepts. */
static bool is_acks_zero(uint16_t command, const struct pgcursus_field *fields, size_t count) {
  if (command != COMMAND_PUBLISH) return false;
  for (size_t i = 0; i < count; i++) {
    if (!slice_equals_text(client_slice(fields[i].name), "acks")) continue;
    const char *value = fields[i].value.data;
    size_t zeros = 0;
    for (size_t k = 0; k < fields[i].value.length; k++) {
      if (value[k] == '0')
        zeros++;
      else if (value[k] != ' ' && value[k] != '\t')
        return false;
    }
    return zeros == 1;
  }
  return false;
}

static enum pgcursus_result queue_fields(struct pgcursus *client, uint16_t command,
                                         const struct pgcursus_field *fields, size_t field_count,
                                         uint64_t *request_id, bool *is_unacked) {
  if (field_count > REQUEST_MAX_ARGUMENTS) {
    return client_fail(client, PGCURSUS_INVALID, "more than %u fields", REQUEST_MAX_ARGUMENTS);
  }
  struct arena arena = {0};
  struct buffer payload = {0};
  struct request_fields request = {.field_count = (uint16_t)field_count};
  request.fields = arena_try_allocate(&arena, array_bytes(field_count + 1, sizeof *request.fields));
  if (!request.fields) return fail_without_memory(client);
  for (size_t i = 0; i < field_count; i++) {
    request.fields[i].name = client_slice(fields[i].name);
    request.fields[i].value = client_slice(fields[i].value);
  }
  *is_unacked = is_acks_zero(command, fields, field_count);
  enum pgcursus_result result;
  const char *reason = request_encode(&request, &payload);
  if (reason) {
    result = client_fail_codec(client, PGCURSUS_INVALID, cannot_send, reason);
  } else {
    result = client_queue(client, command, buffer_slice(&payload), !*is_unacked, request_id);
  }
  buffer_release(&payload);
  arena_release(&arena);
  return result;
}

enum pgcursus_result pgcursus_send(struct pgcursus *client, uint16_t command,
                                   const struct pgcursus_field *fields, size_t field_count,
                                   uint64_t *request_id) {
  bool is_unacked;
  return queue_fields(client, command, fields, field_count, request_id, &is_unacked);
}

/* ---- responses ------------------------------------------------------------------------------- */

enum pgcursus_result client_decode_error(struct pgcursus *client, struct slice payload) {
  struct wire_error error;
  const char *reason = error_decode(payload, &client->scratch, &error);
  if (reason) return client_fail_codec(client, PGCURSUS_BROKEN, "malformed error", reason);
  struct pgcursus_field *fields = arena_try_allocate(
      &client->scratch, array_bytes((size_t)error.field_count + 1, sizeof *fields));
  struct buffer readable = {0};
  error_render(&error, &readable);
  char *text =
      readable.is_short ? NULL : arena_copy_text(&client->scratch, buffer_slice(&readable));
  buffer_release(&readable);
  if (!fields || !text) return fail_without_memory(client);
  for (size_t i = 0; i < error.field_count; i++) {
    fields[i].name = client_bytes(error.fields[i].name);
    fields[i].value = client_bytes(error.fields[i].value);
  }
  client->error = (struct pgcursus_error){
      .code = client_bytes(error.code),
      .error_class = (int)error.error_class,
      .class_name = error_class_name(error.error_class),
      .retryable = error.retryable,
      .message = client_bytes(error.message),
      .field_count = error.field_count,
      .fields = fields,
      .readable = text,
      .action = client_action_of(PGCURSUS_REJECTED, error.retryable),
  };
  return PGCURSUS_REJECTED;
}

/* Matches a frame to the oldest pending request, and returns false if it does not belong to it.
 * STREAM and READ_STREAM may respond with several frames, so they stay pending until the response
 * to the next request arrives. */
static bool take_pending(struct pgcursus *client, const struct frame_header *header) {
  struct pending_request *first = client->pending + client->pending_first;
  size_t count = client->pending_end - client->pending_first;
  if (count > 1 && first->has_response && first->id != header->request_id) {
    client->pending_first++;
    first++;
    count--;
  }
  if (count == 0 || first->id != header->request_id || first->command != header->command)
    return false;
  first->has_response = true;
  bool has_more =
      header->command == COMMAND_READ_STREAM || header->command == COMMAND_READ_STREAM_HISTORY;
  if (header->kind == FRAME_RESPONSE && !has_more) client->pending_first++;
  return true;
}

static enum pgcursus_result accept_reply(struct pgcursus *client, const struct frame_header *header,
                                         struct slice payload, struct pgcursus_reply *reply) {
  if (header->kind != FRAME_RESPONSE && header->kind != FRAME_STREAM) {
    return client_fail(client, PGCURSUS_BROKEN, "the broker sent a frame of kind %d", header->kind);
  }
  /* Decode first, so that the request stays pending if memory runs out. */
  enum pgcursus_result result =
      header->status == FRAME_ERROR ? client_decode_error(client, payload) : PGCURSUS_OK;
  if (result != PGCURSUS_OK && result != PGCURSUS_REJECTED) return result;
  if (!take_pending(client, header)) {
    return client_fail(client, PGCURSUS_BROKEN, "the broker sent a response out of order");
  }
  if (client->session) client->session->stop_at_us = 0;
  *reply = (struct pgcursus_reply){
      .request_id = header->request_id,
      .command = header->command,
      .is_stream = header->kind == FRAME_STREAM,
      .is_stream_end = header->status == FRAME_STREAM_END,
      .payload = client_bytes(payload),
  };
  return result;
}

/* Releases the previous reply's memory. */
static void forget_reply(struct pgcursus *client) {
  client->input_used += client->reply_size;
  client->reply_size = 0;
  if (client->input_used == client->input.length) compact(&client->input, &client->input_used);
  if (client->plain.capacity > KEPT_BUFFER_BYTES) buffer_release(&client->plain);
  client->plain.length = 0;
  if (client->scratch.chunks) arena_release(&client->scratch);
}

/* Parses a reply from the buffered input. Returns AGAIN if the frame is incomplete. */
static enum pgcursus_result parse_reply(struct pgcursus *client, struct pgcursus_reply *reply) {
  struct slice input = client_input(client);
  if (input.length < FRAME_HEADER_SIZE) return PGCURSUS_AGAIN;
  struct frame_header header;
  const char *reason = frame_decode_header(input.data, client->compression, &header);
  if (reason) return client_fail(client, PGCURSUS_BROKEN, "bad frame from the broker: %s", reason);
  size_t size = FRAME_HEADER_SIZE + (size_t)header.encoded_length;
  if (input.length < size) return PGCURSUS_AGAIN;
  struct slice payload;
  reason =
      frame_decode_payload(&header, slice_of(input.data + FRAME_HEADER_SIZE, header.encoded_length),
                           &client->plain, &payload);
  if (reason) {
    return client_fail_codec(client, PGCURSUS_BROKEN, "bad frame from the broker", reason);
  }
  enum pgcursus_result result = accept_reply(client, &header, payload, reply);
  if (result != PGCURSUS_NO_MEMORY) client->reply_size = size;
  return result;
}

enum pgcursus_result pgcursus_try_flush(struct pgcursus *client) {
  return client_check_usable(client) ? PGCURSUS_BROKEN : client_write_some(client);
}

enum pgcursus_result pgcursus_try_receive(struct pgcursus *client, struct pgcursus_reply *reply) {
  if (client_check_usable(client)) return PGCURSUS_BROKEN;
  forget_reply(client);
  for (;;) {
    enum pgcursus_result result = parse_reply(client, reply);
    if (result != PGCURSUS_AGAIN) return result;
    result = client_read_some(client);
    if (result != PGCURSUS_OK) return result;
  }
}

bool client_has_frame(const struct pgcursus *client) {
  struct slice input = client_input(client);
  if (input.length < client->reply_size + FRAME_HEADER_SIZE) return false;
  struct frame_header header;
  if (frame_decode_header(input.data + client->reply_size, client->compression, &header))
    return true;
  return input.length >= client->reply_size + FRAME_HEADER_SIZE + header.encoded_length;
}

int pgcursus_fd(const struct pgcursus *client) {
  return client->transport->fd;
}

short pgcursus_poll_events(const struct pgcursus *client) {
  short events = client->transport->read_wants;
  if (client->output_sent < client->output.length) events |= client->transport->write_wants;
  return events;
}

/* Reads while it writes. The broker stops reading requests while the client leaves responses
 * unread, so writing alone could deadlock. */
enum pgcursus_result pgcursus_flush(struct pgcursus *client) {
  int64_t deadline = wait_deadline(client);
  forget_reply(client);
  for (;;) {
    enum pgcursus_result result = pgcursus_try_flush(client);
    if (result != PGCURSUS_AGAIN) return result;
    result = client_wait(client, deadline);
    if (result != PGCURSUS_OK) return result;
    result = client_read_some(client);
    if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) return result;
  }
}

enum pgcursus_result pgcursus_receive(struct pgcursus *client, struct pgcursus_reply *reply) {
  int64_t deadline = wait_deadline(client);
  for (;;) {
    enum pgcursus_result result = pgcursus_try_flush(client);
    if (result == PGCURSUS_BROKEN) return result;
    result = pgcursus_try_receive(client, reply);
    if (result != PGCURSUS_AGAIN) return result;
    result = client_wait(client, deadline);
    if (result == PGCURSUS_TIMEOUT) {
      return client_fail(client, result,
                         "timed out waiting for a response; the outcome of the request is unknown");
    }
    if (result != PGCURSUS_OK) return result;
  }
}

enum pgcursus_result pgcursus_call(struct pgcursus *client, uint16_t command,
                                   const struct pgcursus_field *fields, size_t field_count,
                                   struct pgcursus_reply *reply) {
  if (client_check_usable(client)) return PGCURSUS_BROKEN;
  if (pgcursus_outstanding(client) > 0) {
    return client_fail(client, PGCURSUS_INVALID, "earlier responses are still outstanding");
  }
  bool is_unacked = false;
  enum pgcursus_result result =
      queue_fields(client, command, fields, field_count, NULL, &is_unacked);
  if (result != PGCURSUS_OK) return result;
  if (!is_unacked) return pgcursus_receive(client, reply);
  *reply = (struct pgcursus_reply){.command = command};
  return pgcursus_flush(client);
}

const struct pgcursus_error *pgcursus_last_error(const struct pgcursus *client) {
  return &client->error;
}

struct pgcursus_bytes pgcursus_error_field(const struct pgcursus_error *error, const char *name) {
  for (size_t i = 0; i < error->field_count; i++) {
    if (slice_equals_text(client_slice(error->fields[i].name), name)) return error->fields[i].value;
  }
  return (struct pgcursus_bytes){.data = NULL, .length = 0};
}

uint16_t pgcursus_command_by_name(const char *name) {
  return command_by_name(slice_text(name));
}

const char *pgcursus_command_name(uint16_t command) {
  return command_name(command);
}
