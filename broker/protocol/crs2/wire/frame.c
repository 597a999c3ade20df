/* Encoding and validation of CRS2 frame headers. Payloads are opaque here. */
#include "protocol/crs2/wire/frame.h"

#include <endian.h>
#include <stdbool.h>

#include "base/crc32c.h"
#include "base/cursor.h"
#include "base/memory.h"

#define FLAG_EXPLICIT 0x01u
#define FLAG_COMPRESSION_MASK 0x0Eu
#define FLAG_COMPRESSION_SHIFT 1
#define FLAG_RESERVED 0xF0u

/* Two versions, a count and four IDs. A longer handshake is rejected before its payload is read. */
#define NEGOTIATION_REQUEST_MAX 10u

#define FRAME_ROOM_WORTH_KEEPING 65536u

static bool is_negotiation(enum frame_kind kind) {
  return kind == FRAME_NEGOTIATION_REQUEST || kind == FRAME_NEGOTIATION_RESPONSE;
}

static const char *check_flags(uint8_t flags, enum compression negotiated,
                               struct frame_header *header) {
  header->compression = COMPRESSION_NONE;
  if (is_negotiation(header->kind)) return flags ? "a negotiation frame must not have flags" : NULL;
  if (!(flags & FLAG_EXPLICIT)) return "compression is not explicit";
  unsigned compression = (flags & FLAG_COMPRESSION_MASK) >> FLAG_COMPRESSION_SHIFT;
  if (compression >= COMPRESSION_COUNT) return "unknown compression";
  if (compression != (unsigned)negotiated) return "compression differs from the negotiated one";
  header->compression = negotiated;
  return NULL;
}

/* The statuses and request IDs allowed for each kind
 * (docs/reference/crs2-wire.md#5-status-and-request-id). */
static const char *check_meaning(enum frame_kind kind, uint16_t status, uint64_t request_id) {
  bool allowed = false;
  switch (kind) {
    case FRAME_NEGOTIATION_REQUEST:
    case FRAME_REQUEST:
      allowed = status == FRAME_NONE;
      break;
    case FRAME_NEGOTIATION_RESPONSE:
    case FRAME_RESPONSE:
      allowed = status == FRAME_OK || status == FRAME_ERROR;
      break;
    case FRAME_STREAM:
      allowed = status == FRAME_OK || status == FRAME_ERROR || status == FRAME_STREAM_END;
      break;
  }
  if (!allowed) return "invalid status for this frame kind";
  if (request_id == 0 && !is_negotiation(kind)) return "the request id is zero";
  return NULL;
}

/* Checks that need only the lengths, so that an invalid payload is never read. */
static const char *check_lengths_agree(const struct frame_header *header) {
  if (header->compression == COMPRESSION_NONE && header->encoded_length != header->decoded_length)
    return "encoded and decoded lengths of an uncompressed payload differ";
  if (header->kind == FRAME_NEGOTIATION_REQUEST && header->encoded_length > NEGOTIATION_REQUEST_MAX)
    return "the negotiation request is too long";
  return NULL;
}

const char *frame_decode_header(const uint8_t bytes[FRAME_HEADER_SIZE], enum compression negotiated,
                                struct frame_header *header) {
  struct cursor cursor = cursor_over(slice_of(bytes, FRAME_HEADER_SIZE));
  if (cursor_u32(&cursor) != FRAME_MAGIC) return "bad magic";
  if (cursor_u16(&cursor) != FRAME_VERSION) return "unsupported version";
  uint8_t kind = cursor_u8(&cursor);
  if (kind < FRAME_NEGOTIATION_REQUEST || kind > FRAME_STREAM) return "unknown kind of frame";
  header->kind = (enum frame_kind)kind;
  uint8_t flags = cursor_u8(&cursor);
  if (flags & FLAG_RESERVED) return "reserved flags are set";
  const char *reason = check_flags(flags, negotiated, header);
  if (reason) return reason;
  header->command = cursor_u16(&cursor);
  uint16_t status = cursor_u16(&cursor);
  header->request_id = cursor_u64(&cursor);
  header->encoded_length = cursor_u32(&cursor);
  header->decoded_length = cursor_u32(&cursor);
  header->crc32c = cursor_u32(&cursor);
  if (header->encoded_length > FRAME_MAX_PAYLOAD || header->decoded_length > FRAME_MAX_PAYLOAD)
    return "the payload is larger than 64 MiB";
  reason = check_meaning(header->kind, status, header->request_id);
  if (reason) return reason;
  header->status = (enum frame_status)status;
  if (is_negotiation(header->kind) && header->command != COMMAND_NEGOTIATE)
    return "invalid command in a negotiation frame";
  return check_lengths_agree(header);
}

const char *frame_decode_payload(const struct frame_header *header, struct slice encoded,
                                 struct buffer *storage, struct slice *payload) {
  if (encoded.length != header->encoded_length) return "payload length does not match the header";
  if (crc32c(encoded) != header->crc32c) return "payload checksum mismatch";
  if (header->compression == COMPRESSION_NONE) {
    if (header->encoded_length != header->decoded_length)
      return "encoded and decoded lengths of an uncompressed payload differ";
    *payload = encoded;
    return NULL;
  }
  const char *reason =
      compress_decode(header->compression, encoded, header->decoded_length, storage);
  if (!reason) *payload = buffer_slice(storage);
  return reason;
}

static void write_header(uint8_t *at, const struct frame_header *header, struct slice encoded,
                         uint32_t decoded_length) {
  struct {
    uint32_t magic;
    uint16_t version;
    uint8_t kind, flags;
    uint16_t command, status;
    uint64_t request_id;
    uint32_t encoded_length, decoded_length, crc32c;
  } __attribute__((packed)) fields = {
      .magic = htobe32(FRAME_MAGIC),
      .version = htobe16(FRAME_VERSION),
      .kind = (uint8_t)header->kind,
      .command = htobe16(header->command),
      .status = htobe16((uint16_t)header->status),
      .request_id = htobe64(header->request_id),
      .encoded_length = htobe32((uint32_t)encoded.length),
      .decoded_length = htobe32(decoded_length),
      .crc32c = htobe32(crc32c(encoded)),
  };
  _Static_assert(sizeof fields == FRAME_HEADER_SIZE, "the header is 32 bytes");
  if (!is_negotiation(header->kind))
    fields.flags =
        (uint8_t)(FLAG_EXPLICIT | (unsigned)header->compression << FLAG_COMPRESSION_SHIFT);
  memcpy(at, &fields, sizeof fields);
}

/* Negotiation frames are never compressed. */
static enum compression effective_compression(const struct frame_header *header) {
  return is_negotiation(header->kind) ? COMPRESSION_NONE : header->compression;
}

/* Fills in the header at `start`; everything after it is the encoded payload. */
static const char *seal_frame(struct buffer *out, size_t start, const struct frame_header *header,
                              size_t decoded_length) {
  size_t payload = start + FRAME_HEADER_SIZE;
  struct slice encoded = slice_of(out->data + payload, out->length - payload);
  if (encoded.length > FRAME_MAX_PAYLOAD) return "the compressed payload is larger than 64 MiB";
  write_header(out->data + start, header, encoded, (uint32_t)decoded_length);
  return NULL;
}

size_t frame_begin(struct buffer *out) {
  size_t start = out->length;
  buffer_extend(out, FRAME_HEADER_SIZE);
  return start;
}

/* Shrinks a buffer that was sized for worst-case compression, since the frame may stay in a write
 * queue for a long time. Small buffers are left alone. */
static void give_back_room(struct buffer *frame) {
  if (frame->capacity < FRAME_ROOM_WORTH_KEEPING || frame->length > frame->capacity / 2) return;
  uint8_t *smaller = memory_resize(frame->data, frame->length);
  if (!smaller) return;
  frame->data = smaller;
  frame->capacity = frame->length;
}

/* Replaces the payload after the header at `start` with its compressed form. If `out` holds only
 * this frame, the buffers are swapped instead of copied. */
static const char *compress_in_place(struct buffer *out, size_t start, enum compression compression,
                                     struct slice plain) {
  struct buffer scratch = {0};
  if (!buffer_extend(&scratch, FRAME_HEADER_SIZE)) return memory_is_exhausted;
  const char *reason = compress_encode(compression, plain, &scratch);
  if (!reason && start == 0) {
    struct buffer replaced = *out;
    *out = scratch;
    scratch = replaced;
    give_back_room(out);
  } else if (!reason) {
    out->length = start;
    buffer_append_slice(out, buffer_slice(&scratch));
    if (out->is_short) reason = memory_is_exhausted;
  }
  buffer_release(&scratch);
  return reason;
}

const char *frame_finish(struct buffer *out, size_t start, const struct frame_header *header) {
  if (out->is_short) {
    buffer_cut(out, start);
    return memory_is_exhausted;
  }
  size_t payload = start + FRAME_HEADER_SIZE;
  struct slice plain = slice_of(out->data + payload, out->length - payload);
  enum compression compression = effective_compression(header);
  const char *reason = NULL;
  if (plain.length > FRAME_MAX_PAYLOAD)
    reason = "the payload is larger than 64 MiB";
  else if (compression != COMPRESSION_NONE)
    reason = compress_in_place(out, start, compression, plain);
  if (!reason) reason = seal_frame(out, start, header, plain.length);
  if (reason) buffer_cut(out, start);
  return reason;
}

const char *frame_encode(struct buffer *out, const struct frame_header *header,
                         struct slice payload) {
  if (payload.length > FRAME_MAX_PAYLOAD) return "the payload is larger than 64 MiB";
  size_t start = frame_begin(out);
  const char *reason = out->is_short ? memory_is_exhausted : NULL;
  if (!reason) reason = compress_encode(effective_compression(header), payload, out);
  if (!reason) reason = seal_frame(out, start, header, payload.length);
  if (reason) buffer_cut(out, start);
  return reason;
}
