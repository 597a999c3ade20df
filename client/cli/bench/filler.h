/* Text that fills the records of every load, so that what is measured side by side is stored alike.
 */
#ifndef PGCURSUS_CLI_FILLER_H
#define PGCURSUS_CLI_FILLER_H

#include <stddef.h>
#include <stdint.h>

/* It compresses like base64, and is the same in every run that begins with the same state. */
static inline void filler_write(uint8_t *place, size_t size, uint64_t *state) {
  static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  for (size_t i = 0; i < size; i++) {
    *state = *state * 6364136223846793005u + 1442695040888963407u;
    place[i] = (uint8_t)alphabet[*state >> 58];
  }
}

#endif
