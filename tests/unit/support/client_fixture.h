/* A libpgcursus handle over an in-memory transport. The test plays the broker's side. */
#ifndef PGCURSUS_TESTS_CLIENT_FIXTURE_H
#define PGCURSUS_TESTS_CLIENT_FIXTURE_H

#include <stdbool.h>

#include "base/buffer.h"
#include "pgcursus.h"
#include "protocol/crs2/wire/frame.h"

struct client_fixture {
  struct buffer from_broker; /* input for the client */
  size_t read_position;
  struct buffer to_broker; /* output of the client */
  size_t read_limit;       /* max bytes per read; 0 = unlimited */
  bool closes;             /* report EOF, not EAGAIN, after `from_broker` */
  bool is_closed;          /* the client closed the transport */
  int pipe[2];             /* never readable: for poll(2) */
};

void client_fixture_open(struct client_fixture *fixture);
void client_fixture_close(struct client_fixture *fixture);

/* A transport that the client owns. */
struct pgcursus_transport *client_fixture_transport(struct client_fixture *fixture);

/* Returns a handle that has negotiated `compression`. Its handshake output is discarded. */
struct pgcursus *client_fixture_connect(struct client_fixture *fixture,
                                        enum pgcursus_compression compression);

/* Queues a frame from the broker. */
void client_fixture_send_frame(struct client_fixture *fixture, enum compression compression,
                               enum frame_kind kind, uint16_t command, enum frame_status status,
                               uint64_t request_id, struct slice payload);

/* Queues an uncompressed response with status OK. */
void client_fixture_respond(struct client_fixture *fixture, uint16_t command, uint64_t request_id,
                            const char *text);

/* Removes the first frame that the client wrote. `payload` points into `storage`. */
struct frame_header client_fixture_take(struct client_fixture *fixture,
                                        enum compression compression, struct buffer *storage,
                                        struct slice *payload);

#endif
