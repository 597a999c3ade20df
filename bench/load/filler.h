/* Payload filler shared by all load generators, so that compared benchmarks store the same data. */
#ifndef PGCURSUS_BENCH_FILLER_H
#define PGCURSUS_BENCH_FILLER_H

#include <stddef.h>
#include <stdint.h>

/* Deterministic for a given state. Compresses like base64. */
static inline void filler_write(uint8_t *out, size_t size, uint64_t *state) {
  static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  for (size_t i = 0; i < size; i++) {
    *state = *state * 6364136223846793005u + 1442695040888963407u;
    out[i] = (uint8_t)alphabet[*state >> 58];
  }
}

#endif
