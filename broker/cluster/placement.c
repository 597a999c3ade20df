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
                                                      const bool *is_taken, bool must_be_alive) {
  const struct broker_registration *best = NULL;
  uint64_t greatest = 0;
  for (size_t i = 0; i < count; i++) {
    if ((must_be_alive && !brokers[i].is_alive) || (is_taken && is_taken[i])) continue;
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
  return choose_among(brokers, count, key, NULL, true);
}

const struct broker_registration *placement_find(const struct broker_registration *brokers,
                                                 size_t count, struct slice id) {
  for (size_t i = 0; i < count; i++) {
    if (slice_equals_text(id, brokers[i].id)) return &brokers[i];
  }
  return NULL;
}

/* Chooses a broker for a partition, and marks it in `is_taken` unless that is NULL. */
static const struct broker_registration *take_broker(const struct broker_registration *brokers,
                                                     size_t count, struct slice topic,
                                                     size_t partition, bool *is_taken,
                                                     bool must_be_alive) {
  char key[300];
  int length =
      snprintf(key, sizeof key, "%.*s-%zu", (int)topic.length, (const char *)topic.data, partition);
  size_t used = (size_t)length < sizeof key ? (size_t)length : sizeof key - 1;
  const struct broker_registration *broker =
      choose_among(brokers, count, slice_of(key, used), is_taken, must_be_alive);
  if (is_taken) is_taken[broker - brokers] = true;
  return broker;
}

/* The first `count` partitions of a topic take a broker each. Failed brokers take part, so that a
 * failure moves only their own partitions. Those go to the live brokers that are left over, as long
 * as there are any. Returns NULL if there is none left for `partition`. */
static const struct broker_registration *spread_leader(const struct broker_registration *brokers,
                                                       size_t count, struct slice topic,
                                                       size_t partition) {
  bool *is_taken = memory_allocate_zeroed(count, sizeof *is_taken);
  const struct broker_registration **leaders = memory_allocate(array_bytes(count, sizeof *leaders));
  size_t next = 0, alive = 0;
  for (size_t i = 0; i < count; i++) alive += brokers[i].is_alive;
  for (; next <= partition || (next < alive && !leaders[partition]->is_alive); next++) {
    leaders[next] = take_broker(brokers, count, topic, next, is_taken, false);
  }
  for (size_t i = 0; partition < alive && i <= partition && !leaders[partition]->is_alive; i++) {
    if (!leaders[i]->is_alive) leaders[i] = take_broker(brokers, count, topic, i, is_taken, true);
  }
  const struct broker_registration *leader = leaders[partition];
  free(leaders);
  free(is_taken);
  return leader->is_alive ? leader : NULL;
}

const struct broker_registration *placement_leader(const struct broker_registration *brokers,
                                                   size_t count, struct slice topic,
                                                   int32_t partition, struct slice preferred) {
  const struct broker_registration *elected =
      preferred.length ? placement_find(brokers, count, preferred) : NULL;
  if (elected && elected->is_alive) return elected;
  size_t number = (size_t)partition;
  const struct broker_registration *leader =
      number < count ? spread_leader(brokers, count, topic, number) : NULL;
  return leader ? leader : take_broker(brokers, count, topic, number, NULL, true);
}
