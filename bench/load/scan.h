/* Counts the records of a batch by reading only lengths, offsets and payloads. */
#ifndef PGCURSUS_BENCH_BENCH_SCAN_H
#define PGCURSUS_BENCH_BENCH_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct scan {
  uint64_t expected;      /* next expected offset; scan_batch() advances it */
  uint64_t records, gaps; /* running totals; a gap is one missing offset */
  uint64_t bytes;         /* running total of payload bytes */
  /* If not NULL, called for each payload. */
  void (*see)(void *own, struct slice payload);
  void *own;
};

/* False when the batch is malformed, or an offset is lower than expected. */
bool scan_batch(struct slice payload, struct scan *scan);

#endif
