/* Shared by all fuzz targets: an assertion that aborts, the memory ceiling, and the entry point's
 * prototype. */
#ifndef PGCURSUS_TESTS_FUZZ_H
#define PGCURSUS_TESTS_FUZZ_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/slice.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The default of the setting max_request_memory_bytes. */
#define FUZZ_REQUEST_BYTES ((size_t)64 << 20)

/* A target fails if it holds more than `bytes + per_input_byte * size` of heap memory at any time.
 * The default is FUZZ_REQUEST_BYTES plus 512 bytes per byte of input. A target that needs other
 * values defines this variable. It is not const, because clang would inline the weak default. */
extern struct fuzz_ceiling { size_t bytes, per_input_byte; } fuzz_ceiling;

#define FUZZ_CHECK(condition)                                         \
  do {                                                                \
    if (!(condition)) {                                               \
      fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #condition); \
      abort();                                                        \
    }                                                                 \
  } while (0)

#endif
