/* Protocol detection. Peeks at the first four bytes of a connection (after TLS), or a few more if
 * the four are a length, and hands the connection to the matching protocol. No input is consumed.
 *
 * A connection that matches no protocol is rejected immediately. If it uses a known foreign
 * protocol, such as HTTP, the log names that protocol and the client gets an error that it can
 * parse. */
#ifndef PGCURSUS_SERVER_SNIFF_H
#define PGCURSUS_SERVER_SNIFF_H

#include <stdint.h>

#include "base/slice.h"

struct buffer;
struct connection;

enum { SNIFF_LENGTH = 4 };

/* Appends what tells a client that its connection is rejected. Returns how many bytes of input it
 * needs for that, and appends nothing if there are fewer. */
typedef size_t sniff_explainer(struct slice input, const char *reason, struct buffer *out);

struct sniff_protocol {
  char magic[SNIFF_LENGTH + 1];
  /* Alternative to a magic: the connection starts with a request length of at most this. */
  uint32_t max_first_length;
  /* Must attach its handler. The handshake deadline stays in effect until the protocol sets
   * another. */
  void (*accept)(struct connection *connection, void *context);
  void *context;
  sniff_explainer *explain_rejection; /* NULL: just close */
};

struct sniff {
  const struct sniff_protocol *protocols; /* ends with a row without `accept` */
  int64_t handshake_timeout_ms;           /* from the accept to the end of a protocol's handshake */
  /* Replaces that timeout while a connection has sent nothing, since Kafka clients may connect long
   * before their first request. 0: none. */
  int64_t idle_timeout_ms;
};

/* The listener's accept callback, with the struct sniff as context. */
void sniff_accept(struct connection *connection, void *sniff);

/* The listener's callback for a connection above a limit. */
void sniff_explain_rejection(struct connection *connection, void *sniff);

#endif
