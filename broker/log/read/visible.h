/* The records of stored batches that a reader may see, gathered for one answer. */
#ifndef PGCURSUS_LOG_READ_VISIBLE_H
#define PGCURSUS_LOG_READ_VISIBLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "log/batch.h"

struct visible_part {
  struct log_batch *batch; /* retained */
  int64_t from_offset;     /* what is before was not asked for */
};

/* A zeroed struct is empty. Whoever sends whole batches takes the parts as they are. */
struct visible {
  struct visible_part *parts; /* in order of offset */
  unsigned part_count, part_capacity;
  int64_t records;
  size_t bytes; /* of the batches held */
};

/* Adds a batch from an offset on, when there is a record to see in it. `only_committed` leaves out
 * markers, and records of transactions that were not committed. */
void visible_add(struct visible *visible, struct log_batch *batch, int64_t from_offset,
                 bool only_committed);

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
