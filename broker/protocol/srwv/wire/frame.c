/* A compressed payload is the decompressed length followed by one LZ4 block. */
#include "protocol/srwv/wire/frame.h"

#include <lz4.h>
#include <string.h>

#include "base/cursor.h"

/* The maximum compression ratio of an LZ4 block. */
#define LZ4_GREATEST_RATIO 255u

bool srwv_frame_read_header(const uint8_t *bytes, struct srwv_request_header *header) {
  struct cursor cursor = cursor_over(slice_of(bytes, SRWV_REQUEST_HEADER_SIZE));
  header->flags = cursor_u8(&cursor);
  (void)cursor_u8(&cursor); /* reserved */
  header->request_id = cursor_u32(&cursor);
  header->opcode = cursor_u16(&cursor);
  header->payload_length = cursor_u32(&cursor);
  return header->payload_length <= SRWV_MAX_PAYLOAD;
}

size_t srwv_frame_begin(struct buffer *out) {
  size_t start = out->length;
  memset(buffer_extend(out, SRWV_RESPONSE_HEADER_SIZE), 0, SRWV_RESPONSE_HEADER_SIZE);
  return start;
}

/* Replaces the payload, which begins at `start`, by its compressed form, if that is smaller. */
static bool srwv_compress(struct buffer *out, size_t start) {
  size_t plain = out->length - start;
  if (plain < SRWV_COMPRESSION_THRESHOLD || plain > SRWV_MAX_PAYLOAD) return false;
  struct buffer body = {0};
  /* The result, including its four-byte length, must save at least one byte. */
  int room = (int)plain - 5;
  buffer_append_u32(&body, (uint32_t)plain);
  char *block = (char *)buffer_reserve(&body, (size_t)room);
  int length = LZ4_compress_default((const char *)out->data + start, block, (int)plain, room);
  if (length > 0) {
    body.length += (size_t)length;
    buffer_cut(out, start);
    buffer_append_slice(out, buffer_slice(&body));
  }
  buffer_release(&body);
  return length > 0;
}

void srwv_frame_finish(struct buffer *out, size_t start, const struct srwv_response_header *header,
                       bool compresses) {
  size_t payload = start + SRWV_RESPONSE_HEADER_SIZE;
  uint8_t flags = header->flags;
  if (compresses && srwv_compress(out, payload)) flags |= SRWV_COMPRESSED;
  out->data[start] = flags;
  buffer_patch_u32(out, start + 2, header->request_id);
  buffer_patch_u32(out, start + 6, (uint32_t)header->opcode << 16 | (uint32_t)header->error);
  buffer_patch_u32(out, start + 10, (uint32_t)(out->length - payload));
}

size_t srwv_plain_size(const uint8_t *body, size_t body_length) {
  if (body_length <= 4) return 0;
  struct cursor cursor = cursor_over(slice_of(body, 4));
  size_t size = cursor_u32(&cursor);
  return size <= INT32_MAX &&
                 (size > SRWV_MAX_PAYLOAD || size <= (body_length - 4) * LZ4_GREATEST_RATIO)
             ? size
             : 0;
}

bool srwv_decompress(struct slice body, struct buffer *out) {
  size_t size = srwv_plain_size(body.data, body.length);
  if (size == 0 || size > SRWV_MAX_PAYLOAD) return false;
  char *plain = (char *)buffer_reserve(out, size);
  int length =
      LZ4_decompress_safe((const char *)body.data + 4, plain, (int)body.length - 4, (int)size);
  if (length != (int)size) return false;
  out->length += size;
  return true;
}
