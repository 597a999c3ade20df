/* Prebuilt publish requests, and the payload format of --verify.
 *
 * A load keeps one request template per partition. If nothing changes between sends, the frame is
 * reused. Otherwise the changed bytes are patched and the frame is encoded again. */
#ifndef PGCURSUS_BENCH_LOAD_H
#define PGCURSUS_BENCH_LOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "bench.h"

/* The smallest payload that can be verified. */
#define LOAD_MIN_VERIFIED_SIZE 20

struct load_template {
  struct buffer payload; /* a CRQ2 request (one record) or a CBV2 batch */
  struct buffer frame;
  size_t message, producer, stride; /* offsets in the first record; record size */
  size_t range;                     /* offset of the batch's sequence range */
  size_t sequence;                  /* offset of a single record's sequence digits */
};

struct load {
  const struct bench_options *options;
  int compression;
  bool changes;     /* each request differs */
  uint32_t run;     /* random ID of this run */
  uint64_t *counts; /* [connection * partitions + partition]: records sent so far */
  struct load_template *templates;
};

void load_open(struct load *load, const struct bench_options *options, int compression);

/* Returns the connection's next request for a partition, valid until the next call. A nonzero
 * `stamp` replaces the sequence in the payload. On failure, returns NULL and sets `*problem`. */
struct buffer *load_next(struct load *load, size_t connection, int32_t partition, int64_t stamp,
                         const char **problem);

/* Rewinds the sequence so that the last request is built again. */
void load_rewind(struct load *load, size_t connection, int32_t partition);

void load_close(struct load *load);

/* Parses a --verify payload. Returns false if it is corrupt or was written by another program. */
bool load_read_payload(struct slice payload, uint32_t *producer, uint64_t *sequence);

#endif
