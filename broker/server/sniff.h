/* Tells protocols apart: waits for the first four bytes of a connection (inside TLS, if there is
 * TLS), or one more when they are a length, and hands it to the protocol that they belong to.
 * Nothing is consumed.
 *
 * Who speaks none of them is refused at once, with an answer in his own protocol where that is a
 * known one, and with a line that says what it looks like. */
#ifndef PGCURSUS_SERVER_SNIFF_H
#define PGCURSUS_SERVER_SNIFF_H

#include <stdint.h>

struct connection;

enum { SNIFF_LENGTH = 4 };

struct sniff_protocol {
  char magic[SNIFF_LENGTH + 1];
  /* In place of a magic: a connection begins with the length of its first request, which is at most
   * this. */
  uint32_t longest_first;
  /* Must attach its handler. The connection's deadline stays that of the handshake until the
   * protocol sets another one. */
  void (*accept)(struct connection *connection, void *context);
  void *context;
};

struct sniff {
  const struct sniff_protocol *protocols; /* ends with a row without `accept` */
  int64_t handshake_timeout_ms;           /* from the accept to the end of a protocol's handshake */
};

/* The listener's accept callback, with the struct sniff as context. */
void sniff_accept(struct connection *connection, void *sniff);

#endif
