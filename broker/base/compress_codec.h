/* Interface between compress.c and the individual codecs. */
#ifndef PGCURSUS_BASE_COMPRESS_CODEC_H
#define PGCURSUS_BASE_COMPRESS_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "base/compress.h"
#include "base/slice.h"

/* All functions append to `out`. Decoders reject output longer than `limit`. On error they may
 * leave partial output, which compress.c removes. */
const char *gzip_encode(struct slice plain, struct buffer *out) __attribute__((warn_unused_result));
const char *gzip_decode(struct slice encoded, uint32_t limit, struct buffer *out)
    __attribute__((warn_unused_result));
const char *snappy_encode(struct slice plain, struct buffer *out)
    __attribute__((warn_unused_result));
const char *snappy_decode(struct slice encoded, uint32_t limit, struct buffer *out)
    __attribute__((warn_unused_result));
const char *lz4_encode(struct slice plain, struct buffer *out) __attribute__((warn_unused_result));
const char *lz4_decode(struct slice encoded, uint32_t limit, struct buffer *out)
    __attribute__((warn_unused_result));

const char *zstd_encode(struct slice plain, struct buffer *out) __attribute__((warn_unused_result));
const char *zstd_decode(struct slice encoded, uint32_t limit, struct buffer *out)
    __attribute__((warn_unused_result));

/* The encoders of compress_encode_records(). */
const char *gzip_encode_records(int level, struct slice plain, struct buffer *out)
    __attribute__((warn_unused_result));
const char *lz4_encode_records(int level, struct slice plain, struct buffer *out)
    __attribute__((warn_unused_result));
const char *zstd_encode_records(int level, struct slice plain, struct buffer *out)
    __attribute__((warn_unused_result));

bool lz4_has_independent_blocks(struct slice frame);

/* Returns how many bytes a streaming decoder should reserve next, or 0 if the output is already too
 * long. The size is based on the input length and the output so far. `limit` may come from the
 * client, so it is only an upper bound. One byte beyond it is allowed, to detect excess output. */
size_t compress_next_room(size_t encoded_length, size_t produced, uint32_t limit);

extern const char compress_truncated[];

#endif
