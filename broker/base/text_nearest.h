/* Spelling suggestions. */
#ifndef PGCURSUS_BASE_TEXT_NEAREST_H
#define PGCURSUS_BASE_TEXT_NEAREST_H

#include "base/slice.h"

/* Finds the candidate closest to a misspelled name, for "did you mean" hints. */
struct text_nearest {
  struct slice wanted;
  struct slice found; /* empty if no candidate is close enough */
  size_t distance;
};

struct text_nearest text_nearest_to(const char *wanted);

/* Considers one candidate. `name` must outlive `nearest`. */
void text_offer(struct text_nearest *nearest, struct slice name);

#endif
