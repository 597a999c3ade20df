/* Finds names among many, quickly whatever names somebody has thought out. */
#ifndef PGCURSUS_REGISTRY_FORMAT_NAME_INDEX_H
#define PGCURSUS_REGISTRY_FORMAT_NAME_INDEX_H

#include <stddef.h>

#include "base/arena.h"
#include "base/slice.h"

/* Points to names where they are: a struct that begins with its name can be found by it. */
struct name_index {
  const struct slice **names; /* sorted */
  size_t count;
};

/* Of `count` names that are `stride` bytes apart. Returns one that is there twice, or NULL. */
const struct slice *name_index_build(struct name_index *index, struct arena *arena,
                                     const void *first, size_t count, size_t stride);

/* The same of `count` structs anywhere, each of which begins with its name. */
const struct slice *name_index_build_list(struct name_index *index, struct arena *arena,
                                          void *const *items, size_t count);

/* NULL: there is none. */
void *name_index_find(const struct name_index *index, struct slice name);

#endif
