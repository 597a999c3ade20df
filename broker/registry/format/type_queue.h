/* The types that a description has referred to so far, in that order and each once. A writer
 * traverses a graph of types with it, without recursion. */
#ifndef PGCURSUS_REGISTRY_FORMAT_TYPE_QUEUE_H
#define PGCURSUS_REGISTRY_FORMAT_TYPE_QUEUE_H

#include <uthash.h>

#include "base/arena.h"

struct queued_type {
  const void *type;
  size_t position;
  UT_hash_handle hh; /* `hh.next` is the type that was added next */
};

/* Starts zeroed. */
struct type_queue {
  struct queued_type *first;
  size_t end; /* the number of positions taken */
  struct arena arena;
};

/* Returns the type's position. A new type takes the next `width` positions. */
size_t type_queue_add(struct type_queue *queue, const void *type, size_t width);

void type_queue_release(struct type_queue *queue);

#endif
