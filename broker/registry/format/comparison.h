/* One comparison of two schemas: where it is, what it has found so far, and how much more it may
 * do. */
#ifndef PGCURSUS_REGISTRY_FORMAT_COMPARISON_H
#define PGCURSUS_REGISTRY_FORMAT_COMPARISON_H

#include <stdbool.h>
#include <stddef.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

struct schema;

/* Zeroed but for the first three when it begins. */
struct comparison {
  const struct schema *reader, *writer;
  struct buffer *reasons;
  unsigned reason_count;
  unsigned silent;    /* above 0: only the verdict is wanted, as of one choice among several */
  struct buffer path; /* from the top to what is being compared */
  unsigned depth;
  unsigned steps;
  bool is_exhausted; /* there is no verdict: the schemas take more work than anybody may ask for */
  struct compared_pair *pairs;
  unsigned pass;
  bool must_repeat; /* something was taken to fit that does not */
  struct arena arena;
};

/* Has the schemas compared, and gives the verdict. Appends the reasons against it. */
bool comparison_run(struct comparison *comparison, bool (*compare)(struct comparison *comparison));

/* Notes a reason, unless only the verdict is wanted. Returns false, which is the verdict then. */
bool comparison_refuse(struct comparison *comparison, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* A step down, to something that the path names by a separator and a name, both of which may be
 * empty. What it returns goes to comparison_leave(). */
size_t comparison_enter(struct comparison *comparison, const char *separator, struct slice name);
void comparison_leave(struct comparison *comparison, size_t mark);

/* To be asked before each piece of work. False: it is exhausted. */
bool comparison_may_go_on(struct comparison *comparison) __attribute__((warn_unused_result));

/* Whether to go on after a part with that verdict: for further reasons, if anybody wants them. */
static inline bool comparison_wants_more(const struct comparison *comparison, bool fits) {
  return fits || !comparison->silent;
}

/* Compares two things that may be reached on several ways, or from within themselves: only once. */
bool comparison_once(struct comparison *comparison, const void *reader, const void *writer,
                     bool (*compare)(struct comparison *comparison, const void *reader,
                                     const void *writer));

#endif
