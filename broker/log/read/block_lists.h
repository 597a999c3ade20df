/* Remembers the block locations that recent fetch queries have returned, so that a replay from
 * remote storage needs one query for many reads.
 *
 * Like the tail cache, it relies on notifications: the caller forgets a partition's lists when its
 * start offsets change, and a list is valid only in one tail_cache_generation(). */
#ifndef PGCURSUS_LOG_READ_BLOCK_LISTS_H
#define PGCURSUS_LOG_READ_BLOCK_LISTS_H

#include "log/read/row_decoder.h"
#include "log/read/standby_read.h"

/* A list that ends before the local log does is not used for its last so many blocks, so that the
 * reader can always prefetch as many. */
#define BLOCK_LIST_MARGIN 8

struct block_list {
  struct slice locations;  /* a binary array, in order of offset */
  int64_t earliest_offset; /* the log start offset */
};

/* A zeroed struct is empty. */
struct block_lists {
  struct block_list_entry *entries; /* the oldest first */
  unsigned count;
  uint64_t removals; /* a result is outdated if this has changed since its query was sent */
};

/* Copies the locations of a result for `position`, which must have some. */
void block_lists_add(struct block_lists *lists, uint64_t generation, struct log_position position,
                     const struct fetch_rows *fetched);

/* Returns a list that has the position, or NULL. It is valid until the next call. */
const struct block_list *block_lists_find(struct block_lists *lists, uint64_t generation,
                                          struct log_position position);

void block_lists_forget(struct block_lists *lists, int64_t log_id, int32_t partition);

void block_lists_release(struct block_lists *lists);

#endif
