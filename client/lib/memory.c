/* The library's allocator. It returns NULL when memory runs out, because a library must not
 * terminate its host process. Replaces broker/base/memory.c; see base/memory.h. */
#include "base/memory.h"

#include <stdlib.h>

const char memory_is_exhausted[] = "out of memory";

/* malloc(0) may return NULL, which would look like exhaustion. */
static size_t at_least_one(size_t size) {
  return size ? size : 1;
}

void *memory_allocate(size_t size) {
  return malloc(at_least_one(size));
}

void *memory_allocate_zeroed(size_t count, size_t size) {
  return calloc(at_least_one(count), at_least_one(size));
}

void *memory_resize(void *block, size_t size) {
  return realloc(block, at_least_one(size));
}
