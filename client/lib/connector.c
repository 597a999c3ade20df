/* See connector.h. The handshake is that of docs/reference/crs2-wire.md#7-handshake. */
#include "connector.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/memory.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/negotiate.h"

/* ---- failures -------------------------------------------------------------------------------- */

static enum pgcursus_result fail_without_memory(struct connector *connector) {
  return failure_set(&connector->rejection, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
}

/* `verb` is empty, or ends with a space. */
static enum pgcursus_result fail(struct connector *connector, bool is_rejection, const char *verb,
                                 const char *reason) {
  const struct pgcursus_options *options = &connector->options;
  struct failure *failure = is_rejection ? &connector->rejection : &connector->outage;
  if (options->transport) {
    failure_set(failure, PGCURSUS_BROKEN, "%s", reason);
  } else {
    failure_set(failure, PGCURSUS_BROKEN, "%s%s:%s: %s", verb, options->host, options->port,
                reason);
  }
  failure_revise(failure, failure->result, !is_rejection);
  return PGCURSUS_BROKEN;
}

static enum pgcursus_result fail_to_connect(struct connector *connector, int error) {
  return fail(connector, false, "cannot connect to ", strerror(error));
}

/* For a result of the handle, with the errno of its transport. */
static enum pgcursus_result fail_as_client(struct connector *connector,
                                           enum pgcursus_result result) {
  struct pgcursus *client = connector->client;
  if (result == PGCURSUS_NO_MEMORY) return fail_without_memory(connector);
  if (result != PGCURSUS_REJECTED)
    return fail(connector, errno == EKEYREJECTED || result == PGCURSUS_INVALID, "",
                client->problem);
  struct failure *failure = client->error.retryable ? &connector->outage : &connector->rejection;
  if (failure_take(failure, client, result) == PGCURSUS_NO_MEMORY)
    return fail_without_memory(connector);
  return PGCURSUS_BROKEN;
}

static enum pgcursus_result time_out(struct connector *connector) {
  switch (connector->step) {
    case CONNECTOR_RESOLVING:
      return fail(connector, false, "cannot resolve ", "timed out");
    case CONNECTOR_CONNECTING:
      return fail_to_connect(connector, ETIMEDOUT);
    case CONNECTOR_SECURING:
      return fail(connector, false, "", "timed out in the TLS handshake");
    default:
      return fail(connector, false, "", "timed out waiting for a response");
  }
}

/* ---- the handshake --------------------------------------------------------------------------- */

static enum pgcursus_result queue_negotiation(struct pgcursus *client,
                                              const struct pgcursus_options *options) {
  struct negotiation_request request = {
      .minimum_version = FRAME_VERSION, .maximum_version = FRAME_VERSION, .compression_count = 1};
  request.compressions[0] = COMPRESSION_NONE;
  if (options->compression_count > COMPRESSION_COUNT) {
    return client_fail(client, PGCURSUS_INVALID, "more than four compression codecs");
  }
  for (size_t i = 0; i < options->compression_count; i++) {
    request.compressions[i] = (enum compression)options->compressions[i];
    request.compression_count = (uint16_t)(i + 1);
  }
  struct frame_header header = {.kind = FRAME_NEGOTIATION_REQUEST, .command = COMMAND_NEGOTIATE};
  size_t start = frame_begin(&client->output);
  negotiation_encode_request(&request, &client->output);
  const char *reason = frame_finish(&client->output, start, &header);
  if (reason) return client_fail_codec(client, PGCURSUS_INVALID, "cannot negotiate", reason);
  return PGCURSUS_OK;
}

/* Reads until `length` bytes are buffered, or returns AGAIN. */
static enum pgcursus_result read_input(struct pgcursus *client, size_t length) {
  enum pgcursus_result result = PGCURSUS_OK;
  while (result == PGCURSUS_OK && client_input(client).length < length)
    result = client_read_some(client);
  return result;
}

static bool was_offered(const struct pgcursus *client, const struct pgcursus_options *options) {
  if (options->compression_count == 0) return client->compression == COMPRESSION_NONE;
  for (size_t i = 0; i < options->compression_count; i++) {
    if ((enum compression)options->compressions[i] == client->compression) return true;
  }
  return false;
}

static enum pgcursus_result take_rejection(struct pgcursus *client, struct slice payload) {
  struct slice reason = slice_text("no reason is given");
  if (client_decode_error(client, payload) == PGCURSUS_REJECTED)
    reason = client_slice(pgcursus_error_field(&client->error, "reason"));
  return client_fail(client, PGCURSUS_BROKEN, "the broker rejected the connection: %.*s",
                     SLICE_PRINT(reason));
}

static enum pgcursus_result receive_negotiation(struct pgcursus *client,
                                                const struct pgcursus_options *options) {
  enum pgcursus_result result = read_input(client, FRAME_HEADER_SIZE);
  if (result != PGCURSUS_OK) return result;
  struct frame_header header;
  const char *reason = frame_decode_header(client_input(client).data, COMPRESSION_NONE, &header);
  if (reason) return client_fail(client, PGCURSUS_BROKEN, "not a CRS2 broker: %s", reason);
  result = read_input(client, FRAME_HEADER_SIZE + (size_t)header.encoded_length);
  if (result != PGCURSUS_OK) return result;

  struct slice payload,
      encoded = slice_of(client_input(client).data + FRAME_HEADER_SIZE, header.encoded_length);
  if (header.kind != FRAME_NEGOTIATION_RESPONSE) {
    reason = "the first frame is not a negotiation response";
  } else if (header.command != COMMAND_NEGOTIATE || header.request_id != 0) {
    reason = "the negotiation response does not match the request";
  } else {
    reason = frame_decode_payload(&header, encoded, &client->plain, &payload);
  }
  if (!reason && header.status != FRAME_OK) return take_rejection(client, payload);
  if (!reason) reason = negotiation_decode_response(payload, &client->compression);
  if (reason) return client_fail(client, PGCURSUS_BROKEN, "handshake failed: %s", reason);
  if (!was_offered(client, options)) {
    return client_fail(client, PGCURSUS_BROKEN,
                       "the broker chose a compression that was not offered");
  }
  client->input_used += FRAME_HEADER_SIZE + encoded.length;
  return PGCURSUS_OK;
}

/* ---- the steps ------------------------------------------------------------------------------- */

/* Each of these returns OK when its step is complete, AGAIN after setting `entry`, or a failure. */

static enum pgcursus_result resolve(struct connector *connector) {
  const struct addrinfo *each = NULL;
  int status = lookup_result(connector->lookup, &each);
  connector->entry = (struct pollfd){.fd = lookup_fd(connector->lookup), .events = POLLIN};
  if (status == EAI_INPROGRESS) return PGCURSUS_AGAIN;
  if (status == EAI_MEMORY) return fail_without_memory(connector);
  if (status != 0) return fail(connector, false, "cannot resolve ", gai_strerror(status));
  for (; each; each = each->ai_next) {
    if (connector->address_count++ == connector->address_index) connector->address = each;
  }
  return connector->address ? PGCURSUS_OK : PGCURSUS_BROKEN;
}

static enum pgcursus_result open_socket(struct connector *connector) {
  const struct addrinfo *address = connector->address;
  int fd = socket(address->ai_family, address->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC,
                  address->ai_protocol);
  if (fd < 0) return fail_to_connect(connector, errno);
  int on = 1;
  (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  const struct pgcursus_tls *tls = connector->options.tls;
  errno = 0;
  const char *name = tls && tls->server_name ? tls->server_name : connector->options.host;
  connector->transport =
      tls ? client_tls_open(fd, connector->tls, name) : pgcursus_transport_socket(fd);
  if (connector->transport == NULL && errno == EKEYREJECTED)
    return fail(connector, true, "", "the server's name cannot be used with TLS");
  if (connector->transport == NULL) return fail_without_memory(connector);
  if (connect(fd, address->ai_addr, address->ai_addrlen) != 0 && errno != EINPROGRESS)
    return fail_to_connect(connector, errno);
  connector->entry = (struct pollfd){.fd = fd, .events = POLLOUT};
  return PGCURSUS_OK;
}

static enum pgcursus_result connect_socket(struct connector *connector) {
  enum pgcursus_result result = connector->transport ? PGCURSUS_OK : open_socket(connector);
  if (result != PGCURSUS_OK) return result;
  if (poll(&connector->entry, 1, 0) <= 0) return PGCURSUS_AGAIN;
  int error;
  socklen_t size = sizeof error;
  if (getsockopt(connector->entry.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
  return error ? fail_to_connect(connector, error) : PGCURSUS_OK;
}

static enum pgcursus_result secure(struct connector *connector) {
  struct pgcursus_transport *transport = connector->transport;
  if (connector->options.tls == NULL || client_tls_handshake(transport)) return PGCURSUS_OK;
  if (errno != EAGAIN)
    return fail(connector, errno == EKEYREJECTED, "", transport->problem(transport));
  connector->entry = (struct pollfd){.fd = transport->fd, .events = transport->read_wants};
  return PGCURSUS_AGAIN;
}

/* Ends a step that uses the handle. */
static enum pgcursus_result take_result(struct connector *connector, enum pgcursus_result result) {
  connector->entry = (struct pollfd){.fd = pgcursus_fd(connector->client),
                                     .events = pgcursus_poll_events(connector->client)};
  return result == PGCURSUS_OK || result == PGCURSUS_AGAIN ? result
                                                           : fail_as_client(connector, result);
}

static enum pgcursus_result negotiate(struct connector *connector) {
  enum pgcursus_result result = PGCURSUS_OK;
  errno = 0;
  if (connector->client == NULL) {
    connector->client = memory_allocate(sizeof *connector->client);
    if (connector->client == NULL) return fail_without_memory(connector);
    *connector->client = (struct pgcursus){.transport = connector->transport,
                                           .process = client_process(),
                                           .timeout_ms = connector->options.timeout_ms,
                                           .next_request_id = 1};
    connector->transport = NULL;
    result = queue_negotiation(connector->client, &connector->options);
  }
  if (result == PGCURSUS_OK) result = client_write_some(connector->client);
  if (result == PGCURSUS_OK) result = receive_negotiation(connector->client, &connector->options);
  return take_result(connector, result);
}

static enum pgcursus_result log_in(struct connector *connector) {
  struct pgcursus *client = connector->client;
  enum pgcursus_result result = PGCURSUS_OK;
  struct pgcursus_reply reply;
  errno = 0;
  if (pgcursus_outstanding(client) == 0) {
    struct field_list list = {.count = 0};
    field_list_add_text(&list, "principal", connector->user);
    field_list_add_text(&list, "token", connector->password);
    result = pgcursus_send(client, COMMAND_AUTH, list.fields, list.count, NULL);
  }
  if (result == PGCURSUS_OK) result = pgcursus_try_flush(client);
  if (result == PGCURSUS_OK) result = pgcursus_try_receive(client, &reply);
  return take_result(connector, result);
}

/* ---- the sequence ---------------------------------------------------------------------------- */

static int64_t deadline_after(int timeout_ms) {
  return timeout_ms < 0 ? INT64_MAX : client_deadline(timeout_ms);
}

/* An equal part of the remaining time. Even without a limit, a silent address has to end. */
static int64_t share_deadline(const struct connector *connector) {
  int64_t now = clock_monotonic_us(), shared = connector->shared_deadline_us;
  int64_t left = (int64_t)(connector->address_count - connector->address_index);
  if (left == 1) return shared;
  return shared == INT64_MAX ? deadline_after(DEFAULT_TIMEOUT_MS) : now + (shared - now) / left;
}

static void enter_step(struct connector *connector, enum connector_step step) {
  connector->step = step;
  if (connector->step_timeout_ms > 0) {
    connector->deadline_us = deadline_after(
        step == CONNECTOR_LOGGING_IN ? connector->options.timeout_ms : connector->step_timeout_ms);
  } else if (step == CONNECTOR_CONNECTING) {
    connector->deadline_us = share_deadline(connector);
  }
}

static void close_address(struct connector *connector) {
  if (connector->transport) connector->transport->close(connector->transport);
  pgcursus_close(connector->client);
  connector->transport = NULL;
  connector->client = NULL;
}

/* A step is tried before its deadline is checked, because the application may have been busy. */
enum pgcursus_result connector_advance(struct connector *connector) {
  static enum pgcursus_result (*const steps[])(struct connector *) = {
      [CONNECTOR_RESOLVING] = resolve,
      [CONNECTOR_CONNECTING] = connect_socket,
      [CONNECTOR_SECURING] = secure,
      [CONNECTOR_NEGOTIATING] = negotiate,
      [CONNECTOR_LOGGING_IN] = log_in};
  for (;;) {
    enum pgcursus_result result = steps[connector->step](connector);
    if (result == PGCURSUS_AGAIN && clock_monotonic_us() >= connector->deadline_us)
      result = time_out(connector);
    if (result == PGCURSUS_OK && connector->step != connector->last_step) {
      enter_step(connector, connector->step + 1);
      continue;
    }
    if (result != PGCURSUS_BROKEN) return result;
    close_address(connector);
    if (connector->address == NULL || connector->address->ai_next == NULL) return result;
    connector->address = connector->address->ai_next;
    connector->address_index++;
    enter_step(connector, CONNECTOR_CONNECTING);
  }
}

enum pgcursus_result connector_start(struct connector *connector, size_t first_address) {
  const struct pgcursus_options *options = &connector->options;
  lookup_release(connector->lookup);
  connector->transport = options->transport;
  connector->lookup = options->transport ? NULL : lookup_start(options->host, options->port);
  if (!options->transport && !connector->lookup) return fail_without_memory(connector);
  connector->step = options->transport ? CONNECTOR_NEGOTIATING : CONNECTOR_RESOLVING;
  connector->address = NULL;
  connector->address_index = first_address;
  connector->address_count = 0;
  connector->deadline_us = connector->shared_deadline_us = deadline_after(options->timeout_ms);
  return connector_advance(connector);
}

void connector_release(struct connector *connector) {
  close_address(connector);
  lookup_release(connector->lookup);
  failure_clear(&connector->outage);
  failure_clear(&connector->rejection);
}
