/* Compression codecs of the wire protocols: none, gzip, snappy (raw and xerial), lz4 frame, zstd.
 *
 * Decoders never produce more than the given limit and do not trust sizes in the input. */
#ifndef PGCURSUS_BASE_COMPRESS_H
#define PGCURSUS_BASE_COMPRESS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

enum compression {
  COMPRESSION_NONE = 0,
  COMPRESSION_GZIP = 1,
  COMPRESSION_SNAPPY = 2,
  COMPRESSION_LZ4 = 3,
  COMPRESSION_ZSTD = 4, /* not in CRS2 */
};
#define COMPRESSION_COUNT 4 /* codecs that CRS2 supports */

/* Appends the compressed form to `out`. Returns NULL or an error message. */
const char *compress_encode(enum compression compression, struct slice plain, struct buffer *out)
    __attribute__((warn_unused_result));

/* A codec with a level as in Kafka's compression.*.level configs (KIP-390); 0: the default. */
struct compression_choice {
  enum compression codec;
  int level;
};

/* Like compress_encode(), but for record batches: with the level, and with the 64 KiB lz4 blocks
 * that Kafka's clients expect. */
const char *compress_encode_records(struct compression_choice choice, struct slice plain,
                                    struct buffer *out) __attribute__((warn_unused_result));

/* Whether all Kafka clients can decode this valid input. Java's cannot if lz4 blocks are linked. */
bool compress_is_portable(enum compression compression, struct slice encoded);

/* Appends exactly `decoded_length` decompressed bytes to `out`. Returns NULL, or a static error
 * message with `out` unchanged. Memory use follows the actual output, not the declared length.
 * This is for frames, which are decompressed once and whose lengths limit the work. */
const char *compress_decode(enum compression compression, struct slice encoded,
                            uint32_t decoded_length, struct buffer *out)
    __attribute__((warn_unused_result));

/* The decompression work that a request may still cause, in the unit of compression_cost(). Several
 * threads may share it. */
struct compress_budget {
  atomic_llong left;
};

/* Like compress_decode(), for output of unknown length up to `limit` bytes. The work is debited
 * from the budget whether or not the call succeeds. */
const char *compress_decode_unsized(enum compression compression, struct slice encoded,
                                    uint32_t limit, struct compress_budget *budget,
                                    struct buffer *out) __attribute__((warn_unused_result));

/* The errors when the output would exceed the limit, and when the work would exceed the budget. */
extern const char compress_too_long[], compress_over_budget[];

/* Estimated CPU cost of encoding or decoding `plain_length` bytes, expressed as the number of bytes
 * that could be copied and checksummed in the same time. */
size_t compression_cost(enum compression compression, size_t plain_length);

/* Returns a budget for decompressing `plain_length` bytes with the slowest codec. */
static inline struct compress_budget compress_budget_for(size_t plain_length) {
  return (struct compress_budget){(long long)compression_cost(COMPRESSION_GZIP, plain_length)};
}

/* "none", "gzip", "snappy", "lz4", "zstd". */
const char *compression_name(enum compression compression);

#endif
