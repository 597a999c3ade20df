/* Snappy compression. Writes a raw block; reads a raw block or xerial framing.
 *
 * The library needs an output buffer of the size that the block header claims. A claim is accepted
 * only if it is within the limit and the input is long enough to produce it. */
#include <endian.h>
#include <snappy-c.h>

#include "base/compress_codec.h"
#include "base/cursor.h"
#include "base/memory.h"

/* Best possible ratio: a 3-byte copy element yields 64 bytes (a 2-byte one at most 11). */
#define SNAPPY_COPY_SIZE 3u
#define SNAPPY_COPY_YIELD 64u

#define XERIAL_HEADER_SIZE 16u
static const uint8_t xerial_magic[8] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};

static const char snappy_invalid[] = "the data is not valid snappy";

/* Tag of a literal whose length minus one follows as four little-endian bytes. */
#define SNAPPY_LONG_LITERAL 0xFCu
#define SNAPPY_PLAIN_OVERHEAD 10u /* bytes added by snappy_store() */

/* Stores the input as a single literal. The library starts a new literal every 64 KiB, and that
 * overhead would push a payload close to the frame limit over it. */
static void snappy_store(struct slice plain, struct buffer *out) {
  buffer_append_varint(out, plain.length);
  uint32_t last = htole32((uint32_t)plain.length - 1);
  buffer_append_u8(out, SNAPPY_LONG_LITERAL);
  buffer_append(out, &last, sizeof last);
  buffer_append_slice(out, plain);
}

const char *snappy_encode(struct slice plain, struct buffer *out) {
  size_t length = snappy_max_compressed_length(plain.length);
  char *room = (char *)buffer_reserve(out, length);
  if (!room) return memory_is_exhausted;
  if (snappy_compress((const char *)plain.data, plain.length, room, &length) != SNAPPY_OK)
    return "snappy compression failed";
  if (length > plain.length + SNAPPY_PLAIN_OVERHEAD) {
    snappy_store(plain, out);
  } else {
    out->length += length;
  }
  return NULL;
}

/* Reads a block's claimed uncompressed length and rejects an impossible one. */
static const char *snappy_claim(struct slice block, size_t *claim) {
  if (snappy_uncompressed_length((const char *)block.data, block.length, claim) != SNAPPY_OK)
    return snappy_invalid;
  if (*claim > (block.length / SNAPPY_COPY_SIZE + 1) * SNAPPY_COPY_YIELD)
    return "the snappy block's declared length is too large for its size";
  return NULL;
}

/* The caller must have validated `claim`. */
static const char *snappy_decode_block(struct slice block, size_t claim, struct buffer *out) {
  char *room = (char *)buffer_reserve(out, claim);
  if (!room) return memory_is_exhausted;
  size_t length = claim;
  if (snappy_uncompress((const char *)block.data, block.length, room, &length) != SNAPPY_OK)
    return snappy_invalid;
  out->length += length;
  return NULL;
}

static const char *xerial_next_block(struct cursor *cursor, struct slice *block, size_t *claim) {
  *block = cursor_bytes(cursor);
  return cursor->failed ? compress_truncated : snappy_claim(*block, claim);
}

/* Two passes: the total claimed length is checked before any block is decoded. */
static const char *xerial_decode(struct slice blocks, uint32_t limit, struct buffer *out) {
  struct slice block;
  size_t claim;
  uint64_t total = 0;
  const char *error = NULL;
  for (struct cursor cursor = cursor_over(blocks); cursor_remaining(&cursor); total += claim) {
    error = xerial_next_block(&cursor, &block, &claim);
    if (error) return error;
  }
  if (total > limit) return compress_too_long;
  for (struct cursor cursor = cursor_over(blocks); cursor_remaining(&cursor) && !error;) {
    error = xerial_next_block(&cursor, &block, &claim);
    if (!error) error = snappy_decode_block(block, claim, out);
  }
  return error;
}

const char *snappy_decode(struct slice encoded, uint32_t limit, struct buffer *out) {
  if (encoded.length >= sizeof xerial_magic &&
      memcmp(encoded.data, xerial_magic, sizeof xerial_magic) == 0) {
    if (encoded.length < XERIAL_HEADER_SIZE) return compress_truncated;
    return xerial_decode(
        slice_of(encoded.data + XERIAL_HEADER_SIZE, encoded.length - XERIAL_HEADER_SIZE), limit,
        out);
  }
  size_t claim;
  const char *error = snappy_claim(encoded, &claim);
  if (error) return error;
  if (claim > limit) return compress_too_long;
  return snappy_decode_block(encoded, claim, out);
}
