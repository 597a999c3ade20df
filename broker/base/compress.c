/* The codec table. Each operation appends its complete output or nothing. */
#include "base/compress.h"

#include <stdbool.h>

#include "base/compress_codec.h"
#include "base/memory.h"

#define COMPRESS_FIRST_ROOM 4096u

const char compress_too_long[] = "the data is longer than its declared length";
const char compress_truncated[] = "compressed data is truncated";

static const char *none_encode(struct slice plain, struct buffer *out) {
  buffer_append_slice(out, plain);
  return NULL;
}

static const char *none_decode(struct slice encoded, uint32_t limit, struct buffer *out) {
  if (encoded.length > limit) return compress_too_long;
  buffer_append_slice(out, encoded);
  return NULL;
}

static const struct codec {
  const char *name;
  const char *(*encode)(struct slice plain, struct buffer *out);
  const char *(*decode)(struct slice encoded, uint32_t limit, struct buffer *out);
  unsigned cost;
  const char *(*encode_records)(int level, struct slice plain, struct buffer *out); /* or NULL */
} codecs[] = {
    [COMPRESSION_NONE] = {"none", none_encode, none_decode, 1, NULL},
    [COMPRESSION_GZIP] = {"gzip", gzip_encode, gzip_decode, 8, gzip_encode_records},
    [COMPRESSION_SNAPPY] = {"snappy", snappy_encode, snappy_decode, 2, NULL},
    [COMPRESSION_LZ4] = {"lz4", lz4_encode, lz4_decode, 2, lz4_encode_records},
    [COMPRESSION_ZSTD] = {"zstd", zstd_encode, zstd_decode, 4, zstd_encode_records},
};

static bool compression_is_known(enum compression compression) {
  return (unsigned)compression < sizeof codecs / sizeof *codecs;
}

size_t compress_next_room(size_t encoded_length, size_t produced, uint32_t limit) {
  size_t max = (size_t)limit + 1;
  if (produced >= max) return 0;
  size_t room = produced > encoded_length * 2 ? produced : encoded_length * 2;
  if (room < COMPRESS_FIRST_ROOM) room = COMPRESS_FIRST_ROOM;
  return room < max - produced ? room : max - produced;
}

const char *compress_encode(enum compression compression, struct slice plain, struct buffer *out) {
  if (!compression_is_known(compression)) return "unknown compression";
  /* The libraries use 32-bit lengths, and no frame can be larger anyway. */
  if (plain.length > INT32_MAX) return "the payload is too long to compress";
  if (!plain.data) plain.data = (const uint8_t *)"";
  size_t before = out->length;
  const char *error = codecs[compression].encode(plain, out);
  if (out->is_short) error = memory_is_exhausted;
  if (error) buffer_cut(out, before);
  return error;
}

const char *compress_encode_records(struct compression_choice choice, struct slice plain,
                                    struct buffer *out) {
  if (!compression_is_known(choice.codec) || codecs[choice.codec].encode_records == NULL ||
      plain.length == 0 || plain.length > INT32_MAX) {
    return compress_encode(choice.codec, plain, out);
  }
  size_t before = out->length;
  const char *error = codecs[choice.codec].encode_records(choice.level, plain, out);
  if (error) buffer_cut(out, before);
  return error;
}

bool compress_is_portable(enum compression compression, struct slice encoded) {
  return compression != COMPRESSION_LZ4 || lz4_has_independent_blocks(encoded);
}

const char *compress_decode_unsized(enum compression compression, struct slice encoded,
                                    uint32_t limit, struct buffer *out) {
  if (!compression_is_known(compression)) return "unknown compression";
  if (encoded.length > INT32_MAX) return "the compressed data is too long";
  if (!encoded.data) encoded.data = (const uint8_t *)"";
  size_t before = out->length;
  const char *error = codecs[compression].decode(encoded, limit, out);
  if (out->is_short) error = memory_is_exhausted;
  if (error) buffer_cut(out, before);
  return error;
}

const char *compress_decode(enum compression compression, struct slice encoded,
                            uint32_t decoded_length, struct buffer *out) {
  size_t before = out->length;
  const char *error = compress_decode_unsized(compression, encoded, decoded_length, out);
  if (!error && out->length - before != decoded_length) {
    error = "the data is shorter than its declared length";
    buffer_cut(out, before);
  }
  return error;
}

const char *compression_name(enum compression compression) {
  return compression_is_known(compression) ? codecs[compression].name : "unknown";
}

size_t compression_cost(enum compression compression, size_t plain_length) {
  return codecs[compression].cost * plain_length;
}
