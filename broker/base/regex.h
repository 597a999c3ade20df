/* Regular expressions from clients, matched with a bounded amount of work. They must never be
 * passed to PostgreSQL, which has no such bound. All functions are thread-safe. */
#ifndef PGCURSUS_BASE_REGEX_H
#define PGCURSUS_BASE_REGEX_H

#include <stddef.h>

#include "base/arena.h"
#include "base/slice.h"

struct cancellation;
struct regex;

enum regex_dialect {
  REGEX_JSON_SCHEMA, /* ECMA-262; matches anywhere in the text */
  REGEX_KAFKA,       /* as RE2/J: no back references; must match the whole text */
};

/* Compiles into the arena. Returns NULL for an invalid pattern, or if the arena is full. */
struct regex *regex_compile(struct arena *arena, struct slice pattern, enum regex_dialect dialect);

/* The work that a series of matches may do. A step takes some tens of nanoseconds. */
struct regex_budget {
  size_t steps;                            /* remaining */
  const struct cancellation *cancellation; /* may be NULL */
};

enum regex_result {
  REGEX_NO_MATCH,
  REGEX_MATCH,
  REGEX_GAVE_UP, /* out of steps or memory, or cancelled */
};

/* Matches UTF-8 text and subtracts the work from the budget. */
enum regex_result regex_match(const struct regex *regex, struct slice text,
                              struct regex_budget *budget);

#endif
