/* Foreign protocols are implemented only far enough to recognize and reject them. */
#include "server/sniff.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/cursor.h"
#include "base/report.h"
#include "net/connection.h"
#include "net/listener.h"

#define CLOSE_GRACE_MS 2000

/* Writes a rejection in the client's protocol. NULL: just close. */
typedef void sniff_responder(struct buffer *out);

/* The response is shorter than any CRS2 frame, so that it cannot be mistaken for one. */
static void respond_http(struct buffer *out) {
  buffer_append_text(out, "HTTP/1.1 400 Wrong port\r\n\r\n");
}

#define WIRE_V1_ADVICE "see docs/guides/crs2.md#the-wire-v1-adapter"
#define WIRE_V1_REASON \
  "it looks like a Cursus client that speaks Wire v1, which needs an adapter; " WIRE_V1_ADVICE

/* Cursus clients from before CRS2 expect a length-prefixed line of text. */
static void respond_text(struct buffer *out) {
  static const char text[] =
      "ERROR: UNSUPPORTED_PROTOCOL_VERSION this broker speaks CRS2, not Wire v1; " WIRE_V1_ADVICE;
  buffer_append_u32(out, (uint32_t)(sizeof text - 1));
  buffer_append_text(out, text);
}

/* The first matching row wins. */
static const struct sniff_foreign {
  const char *bytes;
  uint8_t length;     /* at most SNIFF_LENGTH */
  const char *reason; /* for the log */
  sniff_responder *respond;
} sniff_foreign_protocols[] = {
    {"GET ", 4, "it looks like HTTP", respond_http},
    {"HEAD", 4, "it looks like HTTP", respond_http},
    {"POST", 4, "it looks like HTTP", respond_http},
    {"PUT ", 4, "it looks like HTTP", respond_http},
    {"DELE", 4, "it looks like HTTP", respond_http},
    {"OPTI", 4, "it looks like HTTP", respond_http},
    {"PATC", 4, "it looks like HTTP", respond_http},
    {"PRI ", 4, "it looks like HTTP", respond_http},
    {"\x16\x03", 2, "it looks like TLS, which is off here (see use_tls)", NULL},
    {"\r\n\r\n", 4,
     "it looks like the PROXY protocol, but the address is not in proxy_protocol_from", NULL},
    {"PROX", 4, "it looks like PROXY protocol version 1, which is not supported", NULL},
    {"\xBA\x7C", 2, WIRE_V1_REASON, respond_text},
    /* A length prefix below 16 MiB. */
    {"\x00", 1, WIRE_V1_REASON, respond_text},
};

static const struct sniff_foreign *sniff_find_foreign(const uint8_t *first) {
  for (size_t i = 0; i < sizeof sniff_foreign_protocols / sizeof *sniff_foreign_protocols; i++) {
    const struct sniff_foreign *row = &sniff_foreign_protocols[i];
    if (memcmp(first, row->bytes, row->length) == 0) return row;
  }
  return NULL;
}

static void sniff_reject(struct connection *connection, const uint8_t *first) {
  const struct sniff_foreign *foreign = sniff_find_foreign(first);
  char bytes[3 * SNIFF_LENGTH];
  snprintf(bytes, sizeof bytes, "%02x %02x %02x %02x", first[0], first[1], first[2], first[3]);
  report_event(REPORT_INFO, "rejecting a client with an unsupported protocol", "peer",
               connection_peer(connection), "reason",
               foreign ? foreign->reason : "unrecognized protocol", "first_bytes", bytes, NULL);
  struct buffer response = {0};
  if (foreign && foreign->respond) foreign->respond(&response);
  connection_write(connection, &response);
  connection_close_after_output(connection, CLOSE_GRACE_MS, "unsupported protocol");
}

static bool sniff_matches(const struct sniff_protocol *protocol, const uint8_t *first) {
  uint32_t length;
  memcpy(&length, first, sizeof length);
  return protocol->max_first_length ? be32toh(length) <= protocol->max_first_length
                                    : memcmp(first, protocol->magic, SNIFF_LENGTH) == 0;
}

/* Clients from before CRS2 also start with a length. It is followed by text, by gzip data, or by a
 * 16-bit length and text, whereas a Kafka header has small numbers there. Returns how many bytes of
 * input decide this; `*is_text` is valid if there are that many. */
static size_t sniff_find_text(struct slice input, bool *is_text) {
  enum { TEXT_AT = SNIFF_LENGTH + 2, TEXT_END = TEXT_AT + 4, GZIP_FIRST_BYTE = 0x1F };
  struct cursor cursor = cursor_over(input);
  uint32_t length = cursor_u32(&cursor);
  *is_text = false;
  if (length == 0) return SNIFF_LENGTH;
  uint8_t first = cursor_u8(&cursor);
  *is_text = first >= 'A' || first == GZIP_FIRST_BYTE;
  if (cursor.failed || *is_text || length < TEXT_END - SNIFF_LENGTH) return SNIFF_LENGTH + 1;
  for (size_t i = TEXT_AT; i < TEXT_END; i++) {
    if (i >= input.length || input.data[i] < ' ' || input.data[i] > '~') return i + 1;
  }
  *is_text = true;
  return TEXT_END;
}

static void sniff_on_input(struct connection *connection, void *owner) {
  const struct sniff *sniff = owner;
  struct slice input = connection_input(connection);
  for (const struct sniff_protocol *protocol = sniff->protocols; protocol->accept; protocol++) {
    if (!sniff_matches(protocol, input.data)) continue;
    if (protocol->max_first_length) {
      bool is_text;
      size_t needed = sniff_find_text(input, &is_text);
      connection_want_input(connection, needed);
      if (input.length < needed) return;
      if (is_text) continue;
    }
    protocol->accept(connection, protocol->context);
    return;
  }
  sniff_reject(connection, input.data);
}

static void sniff_on_end_of_input(struct connection *connection, void *owner) {
  (void)owner;
  connection_close(connection, "end of input before the handshake");
}

static void sniff_time_out(struct connection *connection, const char *reason) {
  report_event(REPORT_INFO, "closing a connection", "peer", connection_peer(connection), "reason",
               reason, NULL);
  connection_close(connection, reason);
}

/* An unrecognized connection has no state to free. */
static void sniff_on_closed(struct connection *connection, void *owner, const char *reason) {
  (void)owner;
  report_event(REPORT_DEBUG, "connection closed", "peer", connection_peer(connection), "reason",
               reason, NULL);
}

static void silent_on_deadline(struct connection *connection, void *owner) {
  (void)owner;
  sniff_time_out(connection, "idle timeout");
}

/* A connection that has sent nothing during the handshake timeout starts again with its first byte.
 * Meanwhile the listener may evict it, or close it for not authenticating. */
static void sniff_on_deadline(struct connection *connection, void *owner) {
  static const struct connection_handler silent = {
      .on_input = sniff_accept,
      .on_end_of_input = sniff_on_end_of_input,
      .on_deadline = silent_on_deadline,
      .on_closed = sniff_on_closed,
  };
  const struct sniff *sniff = owner;
  int64_t left_ms = sniff->idle_timeout_ms - sniff->handshake_timeout_ms;
  if (connection_input(connection).length > 0 || connection_is_handshaking(connection)) {
    sniff_time_out(connection, "handshake timed out");
  } else if (sniff->idle_timeout_ms > 0 && left_ms <= 0) {
    silent_on_deadline(connection, owner);
  } else {
    connection_want_input(connection, 1);
    connection_attach(connection, &silent, owner);
    connection_set_deadline(connection, left_ms > 0 ? left_ms : 0);
  }
}

void sniff_accept(struct connection *connection, void *context) {
  static const struct connection_handler handler = {
      .on_input = sniff_on_input,
      .on_end_of_input = sniff_on_end_of_input,
      .on_deadline = sniff_on_deadline,
      .on_closed = sniff_on_closed,
  };
  const struct sniff *sniff = context;
  connection_want_input(connection, SNIFF_LENGTH);
  connection_attach(connection, &handler, context);
  connection_set_deadline(connection, sniff->handshake_timeout_ms);
}

static void rejected_close(struct connection *connection, void *owner) {
  (void)owner;
  connection_close(connection, listener_rejection(connection));
}

static void rejected_on_input(struct connection *connection, void *owner) {
  const struct sniff *sniff = owner;
  const char *reason = listener_rejection(connection);
  struct slice input = connection_input(connection);
  for (const struct sniff_protocol *protocol = sniff->protocols; protocol->accept; protocol++) {
    if (!protocol->explain_rejection || !sniff_matches(protocol, input.data)) continue;
    struct buffer response = {0};
    size_t needed = protocol->explain_rejection(input, reason, &response);
    if (input.length < needed) {
      connection_want_input(connection, needed);
      return;
    }
    connection_write(connection, &response);
    connection_close_after_output(connection, CLOSE_GRACE_MS, reason);
    return;
  }
  rejected_close(connection, owner);
}

void sniff_explain_rejection(struct connection *connection, void *context) {
  static const struct connection_handler handler = {
      .on_input = rejected_on_input,
      .on_end_of_input = rejected_close,
      .on_deadline = rejected_close,
      .on_closed = sniff_on_closed,
  };
  connection_want_input(connection, SNIFF_LENGTH);
  connection_attach(connection, &handler, context);
  connection_set_deadline(connection, CLOSE_GRACE_MS);
}
