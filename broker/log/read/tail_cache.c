/* Each partition has an array of batches sorted by offset. A global list keeps the insertion order
 * for eviction. */
#include "log/read/tail_cache.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/memory.h"

struct partition_key {
  int64_t log_id;
  int64_t partition; /* as wide as the log id, so that the key has no padding */
};

struct entry {
  struct log_batch *batch;
  struct partition_tail *tail;
  int64_t from_offset; /* lookups from this offset on find the batch */
  size_t memory;
  struct entry *prev, *next; /* in order of insertion */
};

/* The entries of one partition ordered by base offset: entries[first .. first + count). Dropping
 * the oldest only moves `first`, which is what eviction does nearly always. */
struct partition_tail {
  struct partition_key key;
  struct entry **entries;
  size_t first, count, capacity;
  int64_t stable_offset;
  int64_t floor; /* batches that start below it are rejected */
  struct primary_report report;
  bool has_report;
  UT_hash_handle hh;
};

struct tail_cache {
  size_t limit;
  size_t memory;
  bool is_disabled; /* not receiving notifications */
  uint64_t clearings;
  struct partition_tail *partitions;
  struct entry *oldest; /* utlist head */
};

struct tail_cache *tail_cache_create(size_t limit) {
  struct tail_cache *cache = memory_allocate_zeroed(1, sizeof *cache);
  cache->limit = limit;
  return cache;
}

static struct partition_tail *find_partition(struct tail_cache *cache, int64_t log_id,
                                             int32_t partition) {
  struct partition_key key = {.log_id = log_id, .partition = partition};
  struct partition_tail *tail;
  HASH_FIND(hh, cache->partitions, &key, sizeof key, tail);
  return tail;
}

/* The position of the first entry whose base offset is above `offset`, or tail->count. */
static size_t upper_bound(const struct partition_tail *tail, int64_t offset) {
  size_t low = 0, high = tail->count;
  while (low < high) {
    size_t middle = low + (high - low) / 2;
    if (tail->entries[tail->first + middle]->batch->base_offset <= offset) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

/* The position of the entry for `offset`, or tail->count if there is none. */
static size_t find_position(const struct partition_tail *tail, int64_t offset) {
  size_t next = upper_bound(tail, offset);
  struct entry **entries = tail->entries + tail->first;
  if (next > 0 && entries[next - 1]->batch->last_offset >= offset) return next - 1;
  return next < tail->count && entries[next]->from_offset <= offset ? next : tail->count;
}

struct log_batch *tail_cache_find(struct tail_cache *cache, int64_t log_id, int32_t partition,
                                  int64_t offset) {
  struct partition_tail *tail = find_partition(cache, log_id, partition);
  size_t position = tail ? find_position(tail, offset) : 0;
  return tail && position < tail->count ? tail->entries[tail->first + position]->batch : NULL;
}

int64_t tail_cache_run_end(struct tail_cache *cache, int64_t log_id, int32_t partition,
                           int64_t offset, size_t memory) {
  struct partition_tail *tail = find_partition(cache, log_id, partition);
  if (tail == NULL) return offset;
  size_t found = 0;
  for (size_t i = find_position(tail, offset); i < tail->count; i++) {
    const struct entry *entry = tail->entries[tail->first + i];
    if (entry->from_offset > offset) break;
    offset = entry->batch->last_offset + 1;
    found += entry->batch->memory;
    if (found > memory) return INT64_MAX;
  }
  return offset;
}

static void remove_entry(struct tail_cache *cache, struct entry *entry) {
  struct partition_tail *tail = entry->tail;
  size_t position = upper_bound(tail, entry->batch->base_offset) - 1;
  assert(position < tail->count && tail->entries[tail->first + position] == entry);
  assert(cache->memory >= entry->memory);
  if (position == 0) {
    tail->first++;
  } else {
    struct entry **slot = &tail->entries[tail->first + position];
    memmove(slot, slot + 1, (tail->count - position - 1) * sizeof *slot);
  }
  tail->count--;
  cache->memory -= entry->memory;
  DL_DELETE(cache->oldest, entry);
  log_batch_release(entry->batch);
  free(entry);
  if (tail->count == 0) {
    free(tail->entries);
    tail->entries = NULL;
    tail->first = tail->capacity = 0;
  }
}

/* Eviction keeps a partition's entry, with its offsets and its report. Only this function
 * removes it. */
static void remove_partition(struct tail_cache *cache, struct partition_tail *tail) {
  while (tail->count) remove_entry(cache, tail->entries[tail->first]);
  HASH_DEL(cache->partitions, tail);
  free(tail);
}

/* Makes room for one more entry, reclaiming the space that evictions left at the front. */
static void make_room(struct partition_tail *tail) {
  if (tail->first + tail->count < tail->capacity) return;
  if (tail->first > tail->capacity / 2) {
    memmove(tail->entries, tail->entries + tail->first, tail->count * sizeof *tail->entries);
    tail->first = 0;
    return;
  }
  tail->capacity = tail->capacity ? tail->capacity * 2 : 16;
  tail->entries = memory_resize(tail->entries, array_bytes(tail->capacity, sizeof *tail->entries));
}

static struct partition_tail *get_partition(struct tail_cache *cache, int64_t log_id,
                                            int32_t partition) {
  struct partition_tail *tail = find_partition(cache, log_id, partition);
  if (tail) return tail;
  tail = memory_allocate_zeroed(1, sizeof *tail);
  tail->key = (struct partition_key){.log_id = log_id, .partition = partition};
  HASH_ADD(hh, cache->partitions, key, sizeof tail->key, tail);
  return tail;
}

/* The size limit keeps one batch from evicting everything else. */
bool tail_cache_takes(const struct tail_cache *cache, size_t memory) {
  return memory <= cache->limit / 4 && !cache->is_disabled;
}

void tail_cache_insert(struct tail_cache *cache, struct log_batch *batch, int64_t from_offset) {
  if (!tail_cache_takes(cache, batch->memory)) return;
  struct partition_tail *tail = get_partition(cache, batch->log_id, batch->partition);
  if (batch->base_offset < tail->floor) return;
  if (from_offset < tail->floor) from_offset = tail->floor;
  size_t position = upper_bound(tail, batch->base_offset);
  struct entry *known = position > 0 ? tail->entries[tail->first + position - 1] : NULL;
  if (known && known->batch->base_offset == batch->base_offset) {
    if (from_offset < known->from_offset) known->from_offset = from_offset;
    if (log_batch_is_undecided(known->batch)) known->batch->decision = batch->decision;
    return;
  }
  struct entry *entry = memory_allocate(sizeof *entry);
  entry->batch = log_batch_retain(batch);
  entry->tail = tail;
  entry->from_offset = from_offset;
  entry->memory = sizeof *entry + sizeof entry + batch->memory;
  make_room(tail);
  assert(tail->first + tail->count < tail->capacity);
  struct entry **slot = &tail->entries[tail->first + position];
  memmove(slot + 1, slot, (tail->count - position) * sizeof *slot);
  *slot = entry;
  tail->count++;
  DL_APPEND(cache->oldest, entry);
  cache->memory += entry->memory;
  while (cache->memory > cache->limit) remove_entry(cache, cache->oldest);
}

void tail_cache_keep_rendering(struct tail_cache *cache, struct log_batch *batch,
                               const void *renderer, struct buffer *bytes) {
  struct partition_tail *tail = find_partition(cache, batch->log_id, batch->partition);
  size_t position = tail ? upper_bound(tail, batch->base_offset) : 0;
  struct entry *entry = position ? tail->entries[tail->first + position - 1] : NULL;
  if (entry == NULL || entry->batch != batch || batch->renderer) return;
  batch->renderer = renderer;
  batch->rendering = *bytes;
  *bytes = (struct buffer){0};
  entry->memory += batch->rendering.capacity;
  cache->memory += batch->rendering.capacity;
  while (cache->memory > cache->limit) remove_entry(cache, cache->oldest);
}

void tail_cache_trim(struct tail_cache *cache, int64_t log_id, int32_t partition, int64_t offset) {
  if (offset <= 0) return;
  struct partition_tail *tail = get_partition(cache, log_id, partition);
  if (offset <= tail->floor) return;
  tail->floor = offset;
  while (tail->count && tail->entries[tail->first]->batch->base_offset < offset) {
    remove_entry(cache, tail->entries[tail->first]);
  }
  /* A read below the offset must miss, so that it learns of the removal. */
  struct entry *first = tail->count ? tail->entries[tail->first] : NULL;
  if (first && first->from_offset < offset) first->from_offset = offset;
}

int64_t tail_cache_floor(struct tail_cache *cache, int64_t log_id, int32_t partition) {
  const struct partition_tail *tail = find_partition(cache, log_id, partition);
  return tail ? tail->floor : 0;
}

const struct primary_report *tail_cache_report(struct tail_cache *cache, int64_t log_id,
                                               int32_t partition) {
  const struct partition_tail *tail = find_partition(cache, log_id, partition);
  return tail && tail->has_report ? &tail->report : NULL;
}

void tail_cache_set_report(struct tail_cache *cache, int64_t log_id, int32_t partition,
                           struct primary_report report) {
  struct partition_tail *tail = get_partition(cache, log_id, partition);
  tail->report = report;
  tail->has_report = true;
}

uint64_t tail_cache_generation(const struct tail_cache *cache) {
  return cache->is_disabled ? 0 : 1 + cache->clearings;
}

void tail_cache_set_listening(struct tail_cache *cache, bool listening) {
  if (!listening) tail_cache_clear(cache);
  cache->is_disabled = !listening;
}

void tail_cache_drop_log(struct tail_cache *cache, int64_t log_id) {
  struct partition_tail *tail, *next;
  HASH_ITER(hh, cache->partitions, tail, next) {
    if (tail->key.log_id == log_id) remove_partition(cache, tail);
  }
}

int64_t tail_cache_stable(struct tail_cache *cache, int64_t log_id, int32_t partition) {
  const struct partition_tail *tail = find_partition(cache, log_id, partition);
  return tail ? tail->stable_offset : 0;
}

void tail_cache_raise_stable(struct tail_cache *cache, int64_t log_id, int32_t partition,
                             int64_t stable_offset) {
  if (stable_offset <= 0) return;
  struct partition_tail *tail = get_partition(cache, log_id, partition);
  if (stable_offset > tail->stable_offset) tail->stable_offset = stable_offset;
}

size_t tail_cache_memory(const struct tail_cache *cache) {
  return cache->memory;
}

void tail_cache_clear(struct tail_cache *cache) {
  struct partition_tail *tail, *next;
  HASH_ITER(hh, cache->partitions, tail, next) remove_partition(cache, tail);
  cache->clearings++;
  assert(cache->memory == 0 && cache->oldest == NULL);
}

void tail_cache_free(struct tail_cache *cache) {
  if (cache == NULL) return;
  tail_cache_clear(cache);
  free(cache);
}
