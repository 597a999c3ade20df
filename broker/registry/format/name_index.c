#include "registry/format/name_index.h"

#include <stdlib.h>

static int compare_names(const void *a, const void *b) {
  const struct slice *const *left = a, *const *right = b;
  return slice_compare(**left, **right);
}

static const struct slice *sort_names(struct name_index *index) {
  if (index->count) qsort(index->names, index->count, sizeof *index->names, compare_names);
  for (size_t i = 1; i < index->count; i++)
    if (slice_equals(*index->names[i - 1], *index->names[i])) return index->names[i];
  return NULL;
}

const struct slice *name_index_build(struct name_index *index, struct arena *arena,
                                     const void *first, size_t count, size_t stride) {
  *index = (struct name_index){.count = count};
  index->names = arena_try_allocate(arena, array_bytes(count, sizeof *index->names));
  for (size_t i = 0; i < count; i++)
    index->names[i] = (const struct slice *)((const char *)first + i * stride);
  return sort_names(index);
}

const struct slice *name_index_build_list(struct name_index *index, struct arena *arena,
                                          void *const *items, size_t count) {
  *index = (struct name_index){.count = count};
  index->names = arena_try_allocate(arena, array_bytes(count, sizeof *index->names));
  for (size_t i = 0; i < count; i++) index->names[i] = items[i];
  return sort_names(index);
}

void *name_index_find(const struct name_index *index, struct slice name) {
  const struct slice *wanted = &name;
  if (index->count == 0) return NULL;
  const struct slice *const *found =
      bsearch(&wanted, index->names, index->count, sizeof *index->names, compare_names);
  return found ? (void *)*found : NULL; /* drops const, like strchr() */
}
