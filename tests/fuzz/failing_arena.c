/* Linked into pgcursusd-failing, for tests/e2e/security/test_allocation_failures.py. In the
 * requests of the principal "unlucky", an allocation reaches the ceiling when its call stack first
 * occurs. */
#include <execinfo.h>
#include <pthread.h>
#include <string.h>

#include "base/hash.h"
#include "server/request.h"

#define MAX_FRAMES 12
#define MAX_STACKS 65536

/* The linker's --wrap prescribes these names. */
void *__real_arena_try_allocate(struct arena *arena, size_t size);
void *__wrap_arena_try_allocate(struct arena *arena, size_t size);
void *__real_arena_try_allocate_zeroed(struct arena *arena, size_t size);
void *__wrap_arena_try_allocate_zeroed(struct arena *arena, size_t size);
struct slice __real_arena_copy(struct arena *arena, struct slice bytes);
struct slice __wrap_arena_copy(struct arena *arena, struct slice bytes);

static bool stack_is_new(void) {
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  static uint64_t seen[MAX_STACKS];
  static size_t count;
  void *frames[MAX_FRAMES];
  int depth = backtrace(frames, MAX_FRAMES);
  uint64_t hash = hash_fnv1a64(slice_of(frames, (size_t)depth * sizeof *frames));
  pthread_mutex_lock(&lock);
  size_t i = 0;
  while (i < count && seen[i] != hash) i++;
  bool is_new = i == count && count < MAX_STACKS;
  if (is_new) seen[count++] = hash;
  pthread_mutex_unlock(&lock);
  return is_new;
}

/* Returns true if it has exhausted the arena. */
static bool inject_failure(struct arena *arena) {
  if (arena->may_grow != request_may_grow || arena->is_exhausted) return false;
  const char *principal = container_of(arena, struct request, arena)->identity->principal;
  if (principal == NULL || strcmp(principal, "unlucky") != 0 || !stack_is_new()) return false;
  arena->is_exhausted = !request_may_grow(arena, SIZE_MAX);
  return true;
}

void *__wrap_arena_try_allocate(struct arena *arena, size_t size) {
  return inject_failure(arena) ? NULL : __real_arena_try_allocate(arena, size);
}

void *__wrap_arena_try_allocate_zeroed(struct arena *arena, size_t size) {
  return inject_failure(arena) ? NULL : __real_arena_try_allocate_zeroed(arena, size);
}

struct slice __wrap_arena_copy(struct arena *arena, struct slice bytes) {
  return __real_arena_copy(arena, inject_failure(arena) ? slice_text("") : bytes);
}
