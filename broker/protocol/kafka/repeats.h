/* Finds the elements that an array of a request has more than once. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_REPEATS_H
#define PGCURSUS_PROTOCOL_KAFKA_REPEATS_H

#include <stddef.h>

#include "base/arena.h"

enum repeat {
  REPEAT_NONE,
  REPEAT_FIRST, /* a later element is equal */
  REPEAT_LATER, /* an earlier element is equal */
};

/* Returns one value per element, allocated in `arena`, or NULL at its ceiling. The other arguments
 * are those of qsort(), but the array is not changed. */
const enum repeat *kafka_find_repeats(struct arena *arena, const void *items, size_t count,
                                      size_t size, int (*compare)(const void *, const void *));

#endif
