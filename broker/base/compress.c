/* The codec table. Each operation appends its complete output or nothing. */
#include "base/compress.h"

#include <stdbool.h>

#include "base/compress_codec.h"
#include "base/memory.h"

#define COMPRESS_FIRST_ROOM 4096u

/* The cost of setting up a decoder. */
#define COMPRESS_CALL_COST 4096
/* A decoder that fails may have decoded one more block than it has output. lz4 has the largest. */
#define COMPRESS_LARGEST_BLOCK (4u << 20)

const char compress_too_long[] = "the data is longer than its declared length";
const char compress_over_budget[] = "the request needs too much decompression";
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

/* Leaves partial output on error. */
static const char *compress_run_decoder(enum compression compression, struct slice encoded,
                                        uint32_t limit, struct buffer *out) {
  if (!compression_is_known(compression)) return "unknown compression";
  if (encoded.length > INT32_MAX) return "the compressed data is too long";
  if (!encoded.data) encoded.data = (const uint8_t *)"";
  const char *error = codecs[compression].decode(encoded, limit, out);
  return out->is_short ? memory_is_exhausted : error;
}

const char *compress_decode_unsized(enum compression compression, struct slice encoded,
                                    uint32_t limit, struct compress_budget *budget,
                                    struct buffer *out) {
  if (!compression_is_known(compression)) return "unknown compression";
  long long affordable = atomic_load(&budget->left) / codecs[compression].cost;
  if (affordable <= 0 || (size_t)affordable < encoded.length) return compress_over_budget;
  bool is_capped = affordable < limit;
  size_t before = out->length;
  const char *error =
      compress_run_decoder(compression, encoded, is_capped ? (uint32_t)affordable : limit, out);
  size_t bytes = out->length - before + (error ? COMPRESS_LARGEST_BLOCK : 0);
  if (bytes < encoded.length) bytes = encoded.length; /* input can decode to nothing */
  long long cost = (long long)compression_cost(compression, bytes);
  /* Another thread may have spent the budget meanwhile. */
  bool is_covered = atomic_fetch_sub(&budget->left, cost + COMPRESS_CALL_COST) >= cost;
  if (error ? error == compress_too_long && is_capped : !is_covered) error = compress_over_budget;
  if (error) buffer_cut(out, before);
  return error;
}

const char *compress_decode(enum compression compression, struct slice encoded,
                            uint32_t decoded_length, struct buffer *out) {
  size_t before = out->length;
  const char *error = compress_run_decoder(compression, encoded, decoded_length, out);
  if (!error && out->length - before != decoded_length) {
    error = "the data is shorter than its declared length";
  }
  if (error) buffer_cut(out, before);
  return error;
}

const char *compression_name(enum compression compression) {
  return compression_is_known(compression) ? codecs[compression].name : "unknown";
}

size_t compression_cost(enum compression compression, size_t plain_length) {
  return codecs[compression].cost * plain_length;
}
