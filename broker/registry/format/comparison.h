/* The state of one compatibility check: current path, reasons found, and work limits. */
#ifndef PGCURSUS_REGISTRY_FORMAT_COMPARISON_H
#define PGCURSUS_REGISTRY_FORMAT_COMPARISON_H

#include <stdbool.h>
#include <stddef.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

struct cancellation;
struct regex;
struct schema;

/* Initialize by zeroing and setting the first four members. */
struct comparison {
  const struct schema *reader, *writer;
  struct buffer *reasons;
  const struct cancellation *cancellation; /* may be NULL */
  unsigned reason_count;
  unsigned silent;    /* > 0: do not record reasons, e.g. while trying alternatives */
  struct buffer path; /* from the root to the current element */
  unsigned depth;
  unsigned steps;
  unsigned next_check; /* the step at which the cancellation is checked next */
  bool is_exhausted;   /* a work limit was reached, so there is no verdict */
  struct compared_pair *pairs;
  unsigned pass;
  bool must_repeat; /* an assumption about a cycle turned out false */
  struct arena arena;
};

/* Runs `compare` and returns whether the schemas are compatible. Appends the reasons if they are
 * not. */
bool comparison_run(struct comparison *comparison, bool (*compare)(struct comparison *comparison));

/* Records an incompatibility, unless silent. Always returns false. */
bool comparison_mismatch(struct comparison *comparison, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Appends a separator and a name, either of which may be empty, to the path. Pass the result to
 * comparison_leave(). */
size_t comparison_enter(struct comparison *comparison, const char *separator, struct slice name);
void comparison_leave(struct comparison *comparison, size_t mark);

/* Call before each step. Returns false once a work limit is reached. */
bool comparison_step(struct comparison *comparison) __attribute__((warn_unused_result));

/* Matches a pattern and charges the work. Returns false once a work limit is reached. */
bool comparison_matches(struct comparison *comparison, const struct regex *pattern,
                        struct slice text);

/* After a mismatch, checking continues only to collect more reasons. */
static inline bool comparison_wants_more(const struct comparison *comparison, bool fits) {
  return fits || !comparison->silent;
}

/* Memoized comparison, for types that are shared or recursive. */
bool comparison_once(struct comparison *comparison, const void *reader, const void *writer,
                     bool (*compare)(struct comparison *comparison, const void *reader,
                                     const void *writer));

#endif
