/* glibc retains freed memory. Trimming it can block the event loop for 100 ms, and a busy process
 * would need it again immediately, so the heap is trimmed only when idle. */
#include "base/heap.h"

#include <malloc.h>
#include <stdbool.h>

/* Larger blocks use mmap(): growing one remaps pages instead of copying on the event loop, and
 * freeing one returns the memory. glibc's dynamic threshold would rise to 32 MiB. */
#define SYSTEM_BLOCK_BYTES (4 << 20)
/* Free memory kept at the top of the heap until the process is idle. With a fixed mmap threshold
 * glibc would keep only 128 KiB, and the heap would grow and shrink with each request. */
#define RESERVE_BYTES (256 << 20)
/* A period is quiet if request memory stayed below this. */
#define QUIET_BYTES (1u << 20)

void heap_set_up(void) {
  mallopt(M_MMAP_THRESHOLD, SYSTEM_BLOCK_BYTES);
  mallopt(M_TRIM_THRESHOLD, RESERVE_BYTES);
  /* Use one arena for all threads: malloc_trim() shrinks only the main arena, and workers rarely
   * allocate. */
  mallopt(M_ARENA_MAX, 1);
}

void heap_end_period(size_t peak) {
  static bool was_busy;
  bool is_quiet = peak < QUIET_BYTES;
  if (is_quiet && was_busy) malloc_trim(0);
  was_busy = !is_quiet;
}
