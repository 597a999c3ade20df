/* Codec for frame headers and compressed payloads (docs/reference/srwv-protocol.md#frames). All
 * functions are pure. */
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
/* Smaller payloads are not compressed. */
#define SRWV_COMPRESSION_THRESHOLD 1024u

enum srwv_flag {
  SRWV_COMPRESSED = 0x01,
  SRWV_STREAMING = 0x02,   /* a push frame */
  SRWV_NO_RESPONSE = 0x08, /* send no response, even on error */
  SRWV_LAST_IN_BATCH = 0x10,
};

/* Opcodes of frames that are not built from the opcode table. */
enum srwv_response_opcode {
  SRWV_OPCODE_HANDSHAKE = 0x0001,
  SRWV_OPCODE_FETCH_RESPONSE = 0x0201,
  SRWV_OPCODE_KV_WATCH = 0x1308, /* also used for pushes */
  SRWV_OPCODE_ERROR = 0xFF00,
};

struct srwv_request_header {
  uint8_t flags;
  uint32_t request_id;
  uint16_t opcode;
  uint32_t payload_length;
};

/* Parses SRWV_REQUEST_HEADER_SIZE bytes. Returns false if the payload length is invalid, in which
 * case framing is lost. */
bool srwv_frame_read_header(const uint8_t *bytes, struct srwv_request_header *header)
    __attribute__((warn_unused_result));

struct srwv_response_header {
  uint8_t flags;
  uint32_t request_id;
  uint16_t opcode;
  enum srwv_error error;
};

/* srwv_frame_begin() reserves a header and returns its offset. After appending the payload, call
 * srwv_frame_finish(). With `compresses`, the payload is compressed if that makes it smaller. */
size_t srwv_frame_begin(struct buffer *out);
void srwv_frame_finish(struct buffer *out, size_t start, const struct srwv_response_header *header,
                       bool compresses);

/* Returns the decompressed size declared in the first four bytes, or 0 if the block cannot reach
 * it. A size above SRWV_MAX_PAYLOAD is returned as it is, and must be rejected. */
size_t srwv_plain_size(const uint8_t *body, size_t body_length);

/* Appends the decompressed payload. Returns false and appends nothing if it is corrupt. */
bool srwv_decompress(struct slice body, struct buffer *out) __attribute__((warn_unused_result));

#endif
