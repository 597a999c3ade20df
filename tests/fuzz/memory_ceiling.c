/* Aborts when the heap grows beyond the ceiling (see fuzz.h) while one input is processed.
 * tests/fuzz/run links this file into every target, between libFuzzer and the entry point. The
 * sanitizer's hooks also see the allocations of libraries such as json-c. */
#include <sanitizer/allocator_interface.h>
#include <stdbool.h>

#include "fuzz.h"

__attribute__((weak)) struct fuzz_ceiling fuzz_ceiling = {FUZZ_REQUEST_BYTES, 512};

/* The linker's --wrap option defines these names. */
int run_target(const uint8_t *data, size_t size) __asm__("__real_LLVMFuzzerTestOneInput");
int run_limited(const uint8_t *data, size_t size) __asm__("__wrap_LLVMFuzzerTestOneInput");

/* Thread-local, so that libFuzzer's own threads are not counted. */
static _Thread_local int64_t held, ceiling; /* bytes; a ceiling of 0: no input is running */

static void on_allocate(const volatile void *block, size_t size) {
  (void)block;
  held += (int64_t)size;
  if (ceiling == 0 || held <= ceiling) return;
  long long limit = ceiling;
  ceiling = 0; /* the report allocates too */
  fprintf(stderr, "ERROR: memory ceiling: %lld bytes allocated, %lld allowed\n", (long long)held,
          limit);
  abort();
}

static void on_free(const volatile void *block) {
  if (ceiling && __sanitizer_get_ownership(block)) {
    held -= (int64_t)__sanitizer_get_allocated_size(block);
  }
}

int run_limited(const uint8_t *data, size_t size) {
  static bool is_installed;
  if (!is_installed) FUZZ_CHECK(__sanitizer_install_malloc_and_free_hooks(on_allocate, on_free));
  is_installed = true;
  held = 0;
  ceiling = (int64_t)(fuzz_ceiling.bytes + fuzz_ceiling.per_input_byte * size);
  int result = run_target(data, size);
  ceiling = 0;
  return result;
}
