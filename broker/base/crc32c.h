/* CRC32C (Castagnoli), hardware-accelerated where available. */
#ifndef PGCURSUS_BASE_CRC32C_H
#define PGCURSUS_BASE_CRC32C_H

#include <stdint.h>

#include "base/slice.h"

/* Reflected polynomial 0x82F63B78, initial value and final xor 0xFFFFFFFF;
 * crc32c("123456789") = 0xE3069283 and crc32c("") = 0. */
uint32_t crc32c(struct slice bytes);

/* The checksum of some bytes, whose checksum is `before`, followed by `bytes`. */
uint32_t crc32c_continue(uint32_t before, struct slice bytes);

#endif
