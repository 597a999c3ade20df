/* A list of names in an arena, as an argument or the result of a query. */
#ifndef PGCURSUS_SERVER_NAME_LIST_H
#define PGCURSUS_SERVER_NAME_LIST_H

#include "base/arena.h"
#include "base/slice.h"

struct name_list {
  struct slice *items;
  size_t count;
};

/* Returns an empty list with room for `capacity` names. A negative capacity, as of a null array in
 * a message, counts as 0. */
static inline struct name_list name_list_create(struct arena *arena, int32_t capacity) {
  size_t bytes = array_bytes(capacity > 0 ? (size_t)capacity : 0, sizeof(struct slice));
  return (struct name_list){.items = arena_try_allocate(arena, bytes)};
}

/* Borrows an array of a request, whose count is negative if it is null. */
/* Does nothing if the list was created at the arena's ceiling. */
static inline void name_list_add(struct name_list *list, struct slice name) {
  if (list->items) list->items[list->count++] = name;
}

static inline struct name_list name_list_of(struct slice *items, int32_t count) {
  return (struct name_list){.items = items, .count = count > 0 ? (size_t)count : 0};
}

#endif
