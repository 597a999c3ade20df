/* Allocation functions that log and abort when out of memory.
 *
 * Every client-controlled size is bounded before it gets here (frame limits and the request memory
 * budget), so a failure means that the machine is out of memory. Aborting is safe because the
 * broker is stateless.
 *
 * libpgcursus runs in the application's process and must not abort. It links functions of the same
 * names that return NULL (client/lib/memory.c), so the files it shares with the broker (buffers,
 * arenas, wire codecs) must check the result. Other callers need not. */
#ifndef PGCURSUS_BASE_MEMORY_H
#define PGCURSUS_BASE_MEMORY_H

#include <stdckdint.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

/* The size of an array, for the functions below and for those of base/arena.h. A product that is
 * too large becomes PTRDIFF_MAX, which no allocation can have. Unlike SIZE_MAX, that value does not
 * wrap around when the caller adds the size of a header. */
static inline size_t array_bytes(size_t count, size_t item_size) {
  ptrdiff_t bytes;
  return ckd_mul(&bytes, count, item_size) ? PTRDIFF_MAX : (size_t)bytes;
}

/* Uninitialised, zeroed, and resized blocks; release with free(). */
void *memory_allocate(size_t size) __attribute__((malloc, warn_unused_result));
void *memory_allocate_zeroed(size_t count, size_t size) __attribute__((malloc, warn_unused_result));
void *memory_resize(void *block, size_t size) __attribute__((warn_unused_result));

/* A NUL-terminated copy; release with free(). */
char *memory_copy_text(const char *text) __attribute__((malloc, warn_unused_result));
char *memory_copy_slice(struct slice bytes) __attribute__((malloc, warn_unused_result));

/* printf into memory; release with free(). Not in libpgcursus. */
char *memory_format(const char *format, ...)
    __attribute__((format(printf, 1, 2), malloc, warn_unused_result));

/* The error that codecs return when out of memory. Compare by address. */
extern const char memory_is_exhausted[];

#endif
