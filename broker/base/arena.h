/* Arena allocator for memory that lives as long as one request and is freed in one call.
 *
 * A zeroed struct is a valid empty arena. Blocks come from chunks of a few KiB; a large block gets
 * its own chunk.
 *
 * An arena can have a ceiling. Blocks of a small constant size are allocated regardless, because
 * there is at most a fixed number of them for each element of an array. All other sizes must go
 * through the functions that can fail. After one failure they all fail, so that it is enough to
 * check the last of several allocations. */
#ifndef PGCURSUS_BASE_ARENA_H
#define PGCURSUS_BASE_ARENA_H

#include <stdbool.h>
#include <stddef.h>

#include "base/memory.h"
#include "base/slice.h"

struct arena_chunk;

struct arena {
  struct arena_chunk *chunks;
  size_t allocated; /* bytes held in all chunks, for accounting */
  size_t limit;     /* bytes, for arena_is_full(); 0: none */
  /* The ceiling, or NULL: whether the arena may grow by `bytes`. */
  bool (*may_grow)(struct arena *arena, size_t bytes);
  bool is_exhausted; /* it has reached the ceiling */
};

#define ARENA_SMALL_BYTES 8192u
#define ARENA_SHORT_TEXT 256u

/* For parsers, which stop when this is true. Unlike the ceiling, the limit fails no allocation. */
static inline bool arena_is_full(const struct arena *arena) {
  return arena->limit && arena->allocated > arena->limit;
}

/* Returns uninitialized memory, aligned for any type and valid until arena_release(), or NULL at
 * the ceiling. In libpgcursus, every function here may return NULL; see base/memory.h. Compute the
 * size of an array with array_bytes(). */
void *arena_try_allocate(struct arena *arena, size_t size) __attribute__((warn_unused_result));

/* As above, zeroed. */
void *arena_try_allocate_zeroed(struct arena *arena, size_t size)
    __attribute__((warn_unused_result));

/* Like the two above, but they ignore the ceiling, and compile only for a small constant size. */
#define arena_allocate(arena, size) arena_allocate_small(arena, ARENA_SMALL_SIZE(size))
#define arena_allocate_zeroed(arena, size) \
  arena_allocate_small_zeroed(arena, ARENA_SMALL_SIZE(size))
#define ARENA_SMALL_SIZE(size)                                                \
  ((void)sizeof(struct {                                                      \
     _Static_assert((size) <= ARENA_SMALL_BYTES, "use arena_try_allocate()"); \
     char unused;                                                             \
   }),                                                                        \
   (size))

/* For the macros, and for a constructor that is passed the size of a struct. */
void *arena_allocate_small(struct arena *arena, size_t size) __attribute__((warn_unused_result));
void *arena_allocate_small_zeroed(struct arena *arena, size_t size)
    __attribute__((warn_unused_result));

/* Ends a macro that allocates a list, so that its caller has to check the result. */
static inline __attribute__((warn_unused_result)) bool arena_succeeded(const void *items) {
  return items != NULL;
}

/* A NUL-terminated copy of the bytes. At the ceiling, a text longer than ARENA_SHORT_TEXT is
 * replaced by an empty one. */
char *arena_copy_text(struct arena *arena, struct slice bytes) __attribute__((warn_unused_result));

/* Like arena_copy_text(), with the length of the result. */
struct slice arena_copy(struct arena *arena, struct slice bytes)
    __attribute__((warn_unused_result));

/* printf into the arena. The ceiling applies as for arena_copy_text(). */
char *arena_format(struct arena *arena, const char *format, ...)
    __attribute__((format(printf, 2, 3), warn_unused_result));

/* Frees everything and leaves a valid empty arena, without a limit or a ceiling. */
void arena_release(struct arena *arena);

#endif
