/* Counts the records of a batch by reading only lengths, offsets and payloads. */
#ifndef PGCURSUS_CLI_BENCH_SCAN_H
#define PGCURSUS_CLI_BENCH_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct scan {
  uint64_t expected;      /* next expected offset; updated */
  uint64_t records, gaps; /* accumulated; a gap is one missing offset */
  uint64_t bytes;         /* of payload */
  /* If not NULL, called for each payload. */
  void (*see)(void *own, struct slice payload);
  void *own;
};

/* False when the batch is malformed, or an offset is lower than expected. */
bool scan_batch(struct slice payload, struct scan *scan);

#endif
