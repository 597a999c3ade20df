/* CRC32C using ISA-L, which selects the fastest implementation for the CPU at run time. */
#include "base/crc32c.h"

#include <isa-l/crc.h>
#include <stddef.h>

/* ISA-L takes the length as an int, so long inputs are split. */
#define CRC32C_PIECE ((size_t)1 << 30)

uint32_t crc32c(struct slice bytes) {
  return crc32c_continue(0, bytes);
}

uint32_t crc32c_continue(uint32_t before, struct slice bytes) {
  uint32_t crc = before ^ 0xFFFFFFFFu;
  while (bytes.length) {
    size_t piece = bytes.length < CRC32C_PIECE ? bytes.length : CRC32C_PIECE;
    /* The library's parameter lacks a const; it only reads. */
    crc = crc32_iscsi((unsigned char *)bytes.data, (int)piece, crc);
    bytes.data += piece;
    bytes.length -= piece;
  }
  return crc ^ 0xFFFFFFFFu;
}
