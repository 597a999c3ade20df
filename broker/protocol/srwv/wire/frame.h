/* Frames: headers and compressed bodies. Pure functions over bytes. */
#ifndef PGCURSUS_PROTOCOL_SRWV_WIRE_FRAME_H
#define PGCURSUS_PROTOCOL_SRWV_WIRE_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "protocol/srwv/wire/error.h"

#define SRWV_VERSION 1
#define SRWV_PRELUDE_SIZE 5u /* "SRWV" and the version */
#define SRWV_REQUEST_HEADER_SIZE 12u
#define SRWV_RESPONSE_HEADER_SIZE 14u
#define SRWV_MAX_PAYLOAD (100u << 20)
/* Nothing below this size is compressed. */
#define SRWV_COMPRESSION_THRESHOLD 1024u

enum srwv_flag {
  SRWV_COMPRESSED = 0x01,
  SRWV_STREAMING = 0x02,   /* a push */
  SRWV_NO_RESPONSE = 0x08, /* of a request: no answer, whatever comes of it */
  SRWV_LAST_IN_BATCH = 0x10,
};

/* Opcodes that answers have and requests have not. */
enum srwv_answer_opcode {
  SRWV_OPCODE_HANDSHAKE = 0x0001,
  SRWV_OPCODE_FETCH_RESPONSE = 0x0201,
  SRWV_OPCODE_KV_WATCH = 0x1308, /* of a push too */
  SRWV_OPCODE_ERROR = 0xFF00,
};

struct srwv_request_header {
  uint8_t flags;
  uint32_t request_id;
  uint16_t opcode;
  uint32_t payload_length;
};

/* `bytes` has SRWV_REQUEST_HEADER_SIZE. False: the length is impossible, and so is whatever
 * follows. */
bool srwv_frame_read_header(const uint8_t *bytes, struct srwv_request_header *header)
    __attribute__((warn_unused_result));

struct srwv_response_header {
  uint8_t flags;
  uint32_t request_id;
  uint16_t opcode;
  enum srwv_error error;
};

/* Makes room for the header of a frame, whose payload is then appended, and completes it. Returns
 * where it starts. With `compresses` the payload is sent compressed if that makes it smaller. */
size_t srwv_frame_begin(struct buffer *out);
void srwv_frame_finish(struct buffer *out, size_t start, const struct srwv_response_header *header,
                       bool compresses);

/* What a compressed body of that length says that it becomes; 0 when that cannot be true. Looks at
 * its first four bytes. */
size_t srwv_plain_size(const uint8_t *body, size_t body_length);

/* Appends the plain payload. False, with nothing appended, when it is not what it says. */
bool srwv_decompress(struct slice body, struct buffer *out) __attribute__((warn_unused_result));

#endif
