/* The records of stored batches that are visible to a consumer, collected for one response. */
#ifndef PGCURSUS_LOG_READ_VISIBLE_H
#define PGCURSUS_LOG_READ_VISIBLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "log/batch.h"

struct visible_part {
  struct log_batch *batch; /* retained */
  int64_t from_offset;     /* earlier records were not requested */
};

/* A zeroed struct is empty. Protocols that send whole batches use the parts directly. */
struct visible {
  struct visible_part *parts; /* in order of offset */
  unsigned part_count, part_capacity;
  int64_t records;
  size_t bytes;      /* of the batches held */
  size_t wire_bytes; /* see log_batch_wire_bytes() */
};

/* Adds a batch from an offset on, if it has a visible record there. `only_committed` skips markers
 * and uncommitted transactional records. */
void visible_add(struct visible *visible, struct log_batch *batch, int64_t from_offset,
                 bool only_committed);

/* Keeps only the first `count` parts. */
void visible_truncate(struct visible *visible, unsigned count);

void visible_release(struct visible *visible);

/* Walks the records one by one; `records.batch` is the one that the last record came from. */
struct visible_iterator {
  const struct visible *visible;
  unsigned next_part;
  int64_t from_offset;
  struct batch_iterator records;
};

void visible_iterator_begin(struct visible_iterator *iterator, const struct visible *visible);
bool visible_iterator_next(struct visible_iterator *iterator, struct log_record *record);

#endif
