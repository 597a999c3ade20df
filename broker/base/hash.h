/* Hash functions for partitioning. Their results must never change. */
#ifndef PGCURSUS_BASE_HASH_H
#define PGCURSUS_BASE_HASH_H

#include <stdint.h>

#include "base/slice.h"

/* FNV-1a, 64 bit (offset basis 14695981039346656037, prime 1099511628211). A keyed record's
 * partition is this value modulo the partition count. */
uint64_t hash_fnv1a64(struct slice bytes);

/* MurmurHash2, 32 bit, seed 9747b28c, top bit cleared: the hash of Kafka's default partitioner. */
uint32_t hash_murmur2(struct slice bytes);

#endif
