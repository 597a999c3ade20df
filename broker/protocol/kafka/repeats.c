#include "protocol/kafka/repeats.h"

#include <stdlib.h>

struct elements {
  const char *items;
  size_t size;
  int (*compare)(const void *, const void *);
};

static int compare_elements(const struct elements *elements, size_t one, size_t other) {
  return elements->compare(elements->items + one * elements->size,
                           elements->items + other * elements->size);
}

/* Orders indexes by their elements, and equal elements by index. */
static int compare_indexes(const void *left, const void *right, void *elements) {
  size_t one = *(const size_t *)left, other = *(const size_t *)right;
  int order = compare_elements(elements, one, other);
  return order ? order : (one > other) - (one < other);
}

const enum repeat *kafka_find_repeats(struct arena *arena, const void *items, size_t count,
                                      size_t size, int (*compare)(const void *, const void *)) {
  struct elements elements = {items, size, compare};
  enum repeat *repeats = arena_try_allocate_zeroed(arena, array_bytes(count + 1, sizeof *repeats));
  size_t *sorted = arena_try_allocate(arena, array_bytes(count + 1, sizeof *sorted));
  if (sorted == NULL) return NULL;
  for (size_t i = 0; i < count; i++) sorted[i] = i;
  qsort_r(sorted, count, sizeof *sorted, compare_indexes, &elements);
  for (size_t i = 1; i < count; i++) {
    if (compare_elements(&elements, sorted[i - 1], sorted[i]) != 0) continue;
    if (repeats[sorted[i - 1]] == REPEAT_NONE) repeats[sorted[i - 1]] = REPEAT_FIRST;
    repeats[sorted[i]] = REPEAT_LATER;
  }
  return repeats;
}
