/* Bump allocation from a list of chunks. Memory is not freed before arena_release(), and an
 * allocation grows the arena by at most its size plus one chunk. */
#include "base/arena.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

#define ARENA_SMALLEST_CHUNK 4096u
#define ARENA_LARGEST_CHUNK 65536u

struct arena_chunk {
  struct arena_chunk *next;
  size_t size; /* of `bytes` */
  size_t used;
  _Alignas(max_align_t) unsigned char bytes[];
};

static struct arena_chunk *arena_add_chunk(struct arena *arena, size_t size) {
  struct arena_chunk *chunk = memory_allocate(sizeof *chunk + size);
  if (!chunk) return NULL;
  chunk->size = size;
  chunk->used = 0;
  arena->allocated += sizeof *chunk + size;
  return chunk;
}

/* A large block gets its own chunk, linked after the current one, which keeps serving small
 * blocks. */
static void *arena_allocate_apart(struct arena *arena, size_t size) {
  struct arena_chunk *chunk = arena_add_chunk(arena, size);
  if (!chunk) return NULL;
  chunk->used = size;
  if (arena->chunks) {
    chunk->next = arena->chunks->next;
    arena->chunks->next = chunk;
  } else {
    chunk->next = NULL;
    arena->chunks = chunk;
  }
  return chunk->bytes;
}

/* Chunk sizes grow with the arena, so that many small blocks need few malloc() calls. */
static size_t arena_chunk_size(const struct arena *arena) {
  if (arena->allocated < ARENA_SMALLEST_CHUNK) return ARENA_SMALLEST_CHUNK;
  return arena->allocated < ARENA_LARGEST_CHUNK ? arena->allocated : ARENA_LARGEST_CHUNK;
}

static bool arena_has_space(const struct arena *arena, size_t size) {
  return arena->chunks && size <= arena->chunks->size - arena->chunks->used;
}

static void *arena_take(struct arena *arena, size_t size) {
  const size_t alignment = _Alignof(max_align_t);
  /* Near SIZE_MAX, adding the chunk header would overflow; make the allocation fail instead. */
  if (size > SIZE_MAX / 2) return memory_allocate(SIZE_MAX);
  size = (size + alignment - 1) & ~(alignment - 1);
  struct arena_chunk *chunk = arena->chunks;
  if (!arena_has_space(arena, size)) {
    if (size > ARENA_SMALLEST_CHUNK / 2) return arena_allocate_apart(arena, size);
    chunk = arena_add_chunk(arena, arena_chunk_size(arena));
    if (!chunk) return NULL;
    chunk->next = arena->chunks;
    arena->chunks = chunk;
  }
  void *block = chunk->bytes + chunk->used;
  chunk->used += size;
  return block;
}

void *arena_allocate_small(struct arena *arena, size_t size) {
  assert(size <= ARENA_SMALL_BYTES);
  return arena_take(arena, size);
}

void *arena_allocate_small_zeroed(struct arena *arena, size_t size) {
  void *block = arena_allocate_small(arena, size);
  return block ? memset(block, 0, size) : NULL;
}

void *arena_try_allocate(struct arena *arena, size_t size) {
  if (arena->may_grow && !arena->is_exhausted && !arena_has_space(arena, size)) {
    arena->is_exhausted = !arena->may_grow(arena, size);
  }
  return arena->is_exhausted ? NULL : arena_take(arena, size);
}

void *arena_try_allocate_zeroed(struct arena *arena, size_t size) {
  void *block = arena_try_allocate(arena, size);
  return block ? memset(block, 0, size) : NULL;
}

/* Allocates `*length` bytes and a terminator. Sets `*length` to 0 at the ceiling. */
static char *arena_take_text(struct arena *arena, size_t *length) {
  if (*length > ARENA_SHORT_TEXT) {
    char *text = arena_try_allocate(arena, *length + 1);
    if (!arena->is_exhausted) return text;
    *length = 0;
  }
  return arena_take(arena, *length + 1);
}

struct slice arena_copy(struct arena *arena, struct slice bytes) {
  char *copy = arena_take_text(arena, &bytes.length);
  if (!copy) return slice_of(NULL, 0);
  if (bytes.length) memcpy(copy, bytes.data, bytes.length);
  copy[bytes.length] = '\0';
  return slice_of(copy, bytes.length);
}

char *arena_copy_text(struct arena *arena, struct slice bytes) {
  return (char *)arena_copy(arena, bytes).data;
}

char *arena_format(struct arena *arena, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  int needed = vsnprintf(NULL, 0, format, arguments);
  va_end(arguments);
  size_t length = needed < 0 ? 0 : (size_t)needed;
  char *text = arena_take_text(arena, &length);
  if (!text) return NULL;
  text[0] = '\0';
  va_start(arguments, format);
  if (length) vsnprintf(text, length + 1, format, arguments);
  va_end(arguments);
  return text;
}

void arena_release(struct arena *arena) {
  struct arena_chunk *chunk = arena->chunks;
  while (chunk) {
    struct arena_chunk *next = chunk->next;
    free(chunk);
    chunk = next;
  }
  *arena = (struct arena){0};
}
