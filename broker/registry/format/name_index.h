/* A sorted name index. Unlike a hash table, it cannot be slowed down by crafted names. */
#ifndef PGCURSUS_REGISTRY_FORMAT_NAME_INDEX_H
#define PGCURSUS_REGISTRY_FORMAT_NAME_INDEX_H

#include <stddef.h>

#include "base/arena.h"
#include "base/slice.h"

/* Points to the names in place, so a struct whose first member is its name can be looked up. */
struct name_index {
  const struct slice **names; /* sorted */
  size_t count;
};

/* Indexes `count` names that are `stride` bytes apart. Returns a duplicate name, or NULL. */
const struct slice *name_index_build(struct name_index *index, struct arena *arena,
                                     const void *first, size_t count, size_t stride);

/* Like name_index_build(), for pointers to structs that start with their name. */
const struct slice *name_index_build_list(struct name_index *index, struct arena *arena,
                                          void *const *items, size_t count);

/* Returns NULL if not found. */
void *name_index_find(const struct name_index *index, struct slice name);

#endif
