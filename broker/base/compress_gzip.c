/* gzip using zlib. Writes one member and reads any number. zlib verifies each member's checksum and
 * size; trailing bytes are rejected. */
#include <stdbool.h>
#define ZLIB_CONST /* makes the library take const input */
#include <zlib.h>

#include "base/compress_codec.h"
#include "base/memory.h"

/* Adding this to zlib's windowBits selects the gzip format. */
#define GZIP_WRAPPER 16

/* Overhead of stored (uncompressed) blocks: per block and per stream. */
#define GZIP_STORED_BLOCK 65535u
#define GZIP_STORED_OVERHEAD 5u
#define GZIP_ENVELOPE 18u

/* zlib clears up to 256 KiB of state for every frame. A window no larger than the payload avoids
 * most of that cost and barely affects the compression ratio. */
static int gzip_window_bits(size_t length) {
  int bits = 9;
  while (bits < MAX_WBITS && ((size_t)1 << bits) < length) bits++;
  return bits;
}

static const char *gzip_encode_at(int level, struct slice plain, struct buffer *out) {
  z_stream stream = {0};
  int bits = gzip_window_bits(plain.length);
  if (deflateInit2(&stream, level, Z_DEFLATED, bits + GZIP_WRAPPER, bits - 7, Z_DEFAULT_STRATEGY) !=
      Z_OK)
    return memory_is_exhausted; /* the only other cause is an invalid argument */
  uLong room = deflateBound(&stream, (uLong)plain.length);
  stream.next_in = plain.data;
  stream.avail_in = (uInt)plain.length;
  stream.next_out = buffer_reserve(out, room);
  stream.avail_out = (uInt)room;
  int result = stream.next_out ? deflate(&stream, Z_FINISH) : Z_MEM_ERROR;
  out->length += stream.total_out;
  deflateEnd(&stream);
  return result == Z_STREAM_END ? NULL : "gzip compression failed";
}

/* Fetch results are compressed per consumer on the event loop, so favour speed over ratio.
 * Incompressible data is encoded again at level 0, whose larger stored blocks have less overhead,
 * so that a payload close to the frame limit still fits. */
const char *gzip_encode(struct slice plain, struct buffer *out) {
  size_t before = out->length;
  const char *error = gzip_encode_at(Z_BEST_SPEED, plain, out);
  size_t stored = plain.length + GZIP_STORED_OVERHEAD * (plain.length / GZIP_STORED_BLOCK + 1);
  if (error || out->length - before <= stored + GZIP_ENVELOPE) return error;
  out->length = before;
  return gzip_encode_at(Z_NO_COMPRESSION, plain, out);
}

const char *gzip_encode_records(int level, struct slice plain, struct buffer *out) {
  return gzip_encode_at(level ? level : Z_DEFAULT_COMPRESSION, plain, out);
}

/* Inflates up to `room` bytes. Sets `*ended` when the last member ends at the end of the input. */
static const char *gzip_decode_step(z_stream *stream, size_t room, struct buffer *out,
                                    bool *ended) {
  stream->next_out = buffer_reserve(out, room);
  if (!stream->next_out) return memory_is_exhausted;
  stream->avail_out = (uInt)room;
  int result = inflate(stream, Z_NO_FLUSH);
  out->length += room - stream->avail_out;
  switch (result) {
    case Z_STREAM_END:
      *ended = stream->avail_in == 0;
      return *ended || inflateReset(stream) == Z_OK ? NULL : "could not reset the gzip decoder";
    case Z_OK:
    case Z_BUF_ERROR:
      /* Output space remains, so the input must be truncated. */
      return stream->avail_out ? compress_truncated : NULL;
    case Z_MEM_ERROR:
      return memory_is_exhausted;
    default:
      return "the data is not valid gzip";
  }
}

const char *gzip_decode(struct slice encoded, uint32_t limit, struct buffer *out) {
  z_stream stream = {.next_in = encoded.data, .avail_in = (uInt)encoded.length};
  if (inflateInit2(&stream, MAX_WBITS + GZIP_WRAPPER) != Z_OK) return memory_is_exhausted;
  size_t before = out->length;
  const char *error = NULL;
  bool ended = false;
  while (!error && !ended) {
    size_t room = compress_next_room(encoded.length, out->length - before, limit);
    error = room ? gzip_decode_step(&stream, room, out, &ended) : compress_too_long;
  }
  if (!error && out->length - before > limit) error = compress_too_long;
  inflateEnd(&stream);
  return error;
}
