#include "protocol/kafka/failed_batches.h"

#include <stdlib.h>
#include <uthash.h>

#include "base/clock.h"
#include "base/memory.h"

struct failed_batch {
  struct batch_source source;
  int32_t base_sequence;
  int64_t until_us;
  UT_hash_handle hh;
};

static struct failed_batch *find(const struct failed_batches *failed,
                                 const struct batch_source *source) {
  struct failed_batch *entry;
  HASH_FIND(hh, failed->entries, source, sizeof *source, entry);
  return entry;
}

void failed_batches_remove(struct failed_batches *failed, const struct batch_source *source) {
  struct failed_batch *entry = find(failed, source);
  if (entry == NULL) return;
  HASH_DEL(failed->entries, entry);
  free(entry);
}

bool failed_batches_precede(const struct failed_batches *failed, const struct batch_source *source,
                            int32_t base_sequence) {
  const struct failed_batch *entry = find(failed, source);
  if (entry == NULL || entry->until_us <= clock_monotonic_us()) return false;
  /* Sequence numbers wrap around after INT32_MAX. */
  uint32_t distance = ((uint32_t)base_sequence - (uint32_t)entry->base_sequence) & INT32_MAX;
  return distance > 0 && distance <= INT32_MAX / 2;
}

void failed_batches_add(struct failed_batches *failed, const struct batch_source *source,
                        int32_t base_sequence, int64_t until_us) {
  if (failed_batches_precede(failed, source, base_sequence)) return;
  failed_batches_remove(failed, source);
  if (HASH_COUNT(failed->entries) == FAILED_BATCHES_MAX) {
    failed_batches_remove(failed, &failed->entries->source);
  }
  struct failed_batch *entry = memory_allocate_zeroed(1, sizeof *entry);
  entry->source = *source;
  entry->base_sequence = base_sequence;
  entry->until_us = until_us;
  HASH_ADD(hh, failed->entries, source, sizeof entry->source, entry);
}

void failed_batches_release(struct failed_batches *failed) {
  struct failed_batch *entry = failed->entries, *next;
  HASH_CLEAR(hh, failed->entries);
  for (; entry != NULL; entry = next) {
    next = entry->hh.next;
    free(entry);
  }
}
