#include "registry/format/type_queue.h"

size_t type_queue_add(struct type_queue *queue, const void *type, size_t width) {
  struct queued_type *entry = NULL;
  HASH_FIND_PTR(queue->first, &type, entry);
  if (entry) return entry->position;
  entry = arena_allocate_zeroed(&queue->arena, sizeof *entry);
  entry->type = type;
  entry->position = queue->end;
  queue->end += width;
  HASH_ADD_PTR(queue->first, type, entry);
  return entry->position;
}

void type_queue_release(struct type_queue *queue) {
  HASH_CLEAR(hh, queue->first);
  arena_release(&queue->arena);
}
