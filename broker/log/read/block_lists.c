#include "log/read/block_lists.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "db/array.h"
#include "log/remote/block_cache.h"

#define MAX_LISTS 1024
#define MAX_AGE_US 5000000

struct block_list_entry {
  struct block_list list;
  struct log_position first;
  int64_t end_offset;
  uint64_t generation;
  int64_t added_us;
  struct block_list_entry *prev, *next;
  uint8_t bytes[];
};

static void remove_entry(struct block_lists *lists, struct block_list_entry *entry) {
  DL_DELETE(lists->entries, entry);
  lists->count--;
  free(entry);
}

static int64_t usable_end(const struct fetch_rows *fetched) {
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, buffer_slice(&fetched->remote_blocks));
  int64_t end = 0, usable = 0;
  for (uint32_t i = 0; i < count; i++) {
    end = block_location_read(db_array_next(&cursor)).end_offset;
    if (i + BLOCK_LIST_MARGIN < count) usable = end;
  }
  return end == fetched->local_start_offset ? end : usable;
}

void block_lists_add(struct block_lists *lists, uint64_t generation, struct log_position position,
                     const struct fetch_rows *fetched) {
  if (generation == 0) return;
  if (lists->count == MAX_LISTS) remove_entry(lists, lists->entries);
  size_t length = fetched->remote_blocks.length;
  struct block_list_entry *entry = memory_allocate(sizeof *entry + length);
  *entry =
      (struct block_list_entry){.list = {slice_of(entry->bytes, length), fetched->earliest_offset},
                                .first = position,
                                .end_offset = usable_end(fetched),
                                .generation = generation,
                                .added_us = clock_monotonic_us()};
  memcpy(entry->bytes, fetched->remote_blocks.data, length);
  DL_APPEND(lists->entries, entry);
  lists->count++;
}

const struct block_list *block_lists_find(struct block_lists *lists, uint64_t generation,
                                          struct log_position position) {
  while (lists->entries && lists->entries->added_us < clock_monotonic_us() - MAX_AGE_US) {
    remove_entry(lists, lists->entries);
  }
  struct block_list_entry *entry;
  DL_FOREACH(lists->entries, entry) {
    if (entry->first.log_id == position.log_id && entry->first.partition == position.partition &&
        entry->first.offset <= position.offset && position.offset < entry->end_offset &&
        entry->generation == generation) {
      return &entry->list;
    }
  }
  return NULL;
}

void block_lists_forget(struct block_lists *lists, int64_t log_id, int32_t partition) {
  struct block_list_entry *entry, *next;
  lists->removals++;
  DL_FOREACH_SAFE(lists->entries, entry, next) {
    if (entry->first.log_id == log_id && entry->first.partition == partition) {
      remove_entry(lists, entry);
    }
  }
}

void block_lists_release(struct block_lists *lists) {
  while (lists->entries) remove_entry(lists, lists->entries);
}
