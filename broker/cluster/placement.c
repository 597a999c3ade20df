#include "cluster/placement.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/memory.h"

/* The MurmurHash3 finalizer. FNV-1a alone mixes similar keys poorly. */
static uint64_t mix(uint64_t value) {
  value ^= value >> 33;
  value *= 0xff51afd7ed558ccdULL;
  value ^= value >> 33;
  value *= 0xc4ceb9fe1a85ec53ULL;
  return value ^ value >> 33;
}

static uint64_t weight(const struct broker_registration *broker, struct slice key) {
  return mix(mix(hash_fnv1a64(slice_text(broker->id))) ^ hash_fnv1a64(key));
}

/* `is_taken` marks brokers to skip, and may be NULL. */
static const struct broker_registration *choose_among(const struct broker_registration *brokers,
                                                      size_t count, struct slice key,
                                                      const bool *is_taken) {
  const struct broker_registration *best = NULL;
  uint64_t greatest = 0;
  for (size_t i = 0; i < count; i++) {
    if (!brokers[i].is_alive || (is_taken && is_taken[i])) continue;
    uint64_t its = weight(&brokers[i], key);
    if (best == NULL || its > greatest ||
        (its == greatest && strcmp(brokers[i].id, best->id) < 0)) {
      best = &brokers[i];
      greatest = its;
    }
  }
  return best;
}

const struct broker_registration *placement_choose(const struct broker_registration *brokers,
                                                   size_t count, struct slice key) {
  return choose_among(brokers, count, key, NULL);
}

const struct broker_registration *placement_find(const struct broker_registration *brokers,
                                                 size_t count, struct slice id) {
  for (size_t i = 0; i < count; i++) {
    if (slice_equals_text(id, brokers[i].id)) return &brokers[i];
  }
  return NULL;
}

const struct broker_registration *placement_leader(const struct broker_registration *brokers,
                                                   size_t count, struct slice topic,
                                                   int32_t partition, struct slice preferred) {
  const struct broker_registration *elected =
      preferred.length ? placement_find(brokers, count, preferred) : NULL;
  if (elected && elected->is_alive) return elected;
  int32_t alive = 0;
  for (size_t i = 0; i < count; i++) alive += brokers[i].is_alive;
  bool *is_taken = memory_allocate_zeroed(count, sizeof *is_taken);
  const struct broker_registration *leader = NULL;
  for (int64_t next = partition < alive ? 0 : partition; next <= partition; next++) {
    if (leader) is_taken[leader - brokers] = true;
    char key[300];
    int length = snprintf(key, sizeof key, "%.*s-%d", (int)topic.length, (const char *)topic.data,
                          (int)next);
    size_t used = (size_t)length < sizeof key ? (size_t)length : sizeof key - 1;
    leader = choose_among(brokers, count, slice_of(key, used), is_taken);
  }
  free(is_taken);
  return leader;
}
