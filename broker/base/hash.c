#include "base/hash.h"

uint64_t hash_fnv1a64(struct slice bytes) {
  uint64_t hash = UINT64_C(14695981039346656037);
  for (size_t i = 0; i < bytes.length; i++) {
    hash ^= bytes.data[i];
    hash *= UINT64_C(1099511628211);
  }
  return hash;
}

uint32_t hash_murmur2(struct slice bytes) {
  const uint32_t multiplier = 0x5BD1E995;
  const uint8_t *data = bytes.data;
  size_t left = bytes.length;
  uint32_t hash = 0x9747B28C ^ (uint32_t)left;
  for (; left >= 4; data += 4, left -= 4) {
    uint32_t word = (uint32_t)data[0] | (uint32_t)data[1] << 8 | (uint32_t)data[2] << 16 |
                    (uint32_t)data[3] << 24;
    word *= multiplier;
    word ^= word >> 24;
    hash = hash * multiplier ^ word * multiplier;
  }
  for (size_t i = left; i > 0; i--) hash ^= (uint32_t)data[i - 1] << (8 * (i - 1));
  if (left) hash *= multiplier;
  hash ^= hash >> 13;
  hash *= multiplier;
  hash ^= hash >> 15;
  return hash & 0x7FFFFFFF;
}
