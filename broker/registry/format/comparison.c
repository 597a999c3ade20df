/* Shared by all compatibility checks: error paths, work limits and memoization. */
#include "registry/format/comparison.h"

#include <stdarg.h>
#include <stdio.h>
#include <uthash.h>

#include "base/cancellation.h"
#include "base/regex.h"

/* Far above the needs of real schemas. */
#define MAX_STEPS 1000000
#define MAX_DEPTH 1000

#define STEPS_BETWEEN_CHECKS 1024
/* One step pays for this many bytes of a name, or this many steps of a regular expression. */
#define NAME_BYTES_PER_STEP 256
#define REGEX_STEPS_PER_STEP 10
/* The cost of starting a match. */
#define MATCH_STEPS 10

#define MAX_REASONS 50
#define MAX_PATH 500
#define MAX_REASON 1000

/* A pair that is reached again during its own comparison (a recursive type) is assumed to be
 * compatible. If it turns out to be incompatible, the check is repeated with that result known. */
struct compared_pair {
  struct {
    const void *reader, *writer;
  } key;
  unsigned pass; /* last pass that compared it */
  bool is_open;  /* comparison in progress */
  bool was_assumed;
  bool fits;
  bool is_explained; /* its reasons have been recorded */
  UT_hash_handle hh;
};

bool comparison_run(struct comparison *comparison, bool (*compare)(struct comparison *comparison)) {
  size_t mark = comparison->reasons->length;
  bool fits;
  do {
    comparison->pass++;
    comparison->must_repeat = false;
    comparison->reason_count = 0;
    buffer_cut(comparison->reasons, mark);
    fits = compare(comparison);
  } while (comparison->must_repeat && !comparison->is_exhausted);
  HASH_CLEAR(hh, comparison->pairs);
  arena_release(&comparison->arena);
  buffer_release(&comparison->path);
  if (!comparison->is_exhausted) return fits;
  buffer_append_text(comparison->reasons, "the schemas are too large to be compared\n");
  return false;
}

bool comparison_mismatch(struct comparison *comparison, const char *format, ...) {
  if (comparison->silent || comparison->reason_count >= MAX_REASONS) return false;
  comparison->reason_count++;
  struct slice path = buffer_slice(&comparison->path);
  if (path.length > MAX_PATH) {
    path = slice_of(path.data + path.length - MAX_PATH, MAX_PATH);
    buffer_append_text(comparison->reasons, "...");
  }
  buffer_append_slice(comparison->reasons, path);
  if (path.length) buffer_append_text(comparison->reasons, ": ");
  char text[MAX_REASON];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  buffer_append_text(comparison->reasons, text);
  buffer_append_u8(comparison->reasons, '\n');
  return false;
}

size_t comparison_enter(struct comparison *comparison, const char *separator, struct slice name) {
  size_t mark = comparison->path.length;
  comparison->depth++;
  buffer_append_text(&comparison->path, separator);
  comparison->steps += (unsigned)(name.length / NAME_BYTES_PER_STEP);
  if (name.length > MAX_PATH) name = slice_of(name.data + name.length - MAX_PATH, MAX_PATH);
  buffer_append_slice(&comparison->path, name);
  return mark;
}

void comparison_leave(struct comparison *comparison, size_t mark) {
  comparison->depth--;
  buffer_cut(&comparison->path, mark);
}

bool comparison_step(struct comparison *comparison) {
  if (comparison->depth >= MAX_DEPTH || comparison->steps >= MAX_STEPS ||
      arena_is_full(&comparison->arena))
    comparison->is_exhausted = true;
  if (comparison->steps >= comparison->next_check) {
    comparison->next_check = comparison->steps + STEPS_BETWEEN_CHECKS;
    if (cancellation_is_due(comparison->cancellation)) comparison->is_exhausted = true;
  }
  comparison->steps++;
  return !comparison->is_exhausted;
}

bool comparison_matches(struct comparison *comparison, const struct regex *pattern,
                        struct slice text) {
  comparison->steps += MATCH_STEPS;
  if (!comparison_step(comparison)) return false;
  size_t granted = (size_t)(MAX_STEPS - comparison->steps) * REGEX_STEPS_PER_STEP;
  struct regex_budget budget = {granted, comparison->cancellation};
  enum regex_result result = regex_match(pattern, text, &budget);
  comparison->steps += (unsigned)((granted - budget.steps) / REGEX_STEPS_PER_STEP);
  if (result == REGEX_GAVE_UP) comparison->is_exhausted = true;
  return result == REGEX_MATCH;
}

static struct compared_pair *find_pair(struct comparison *comparison, const void *reader,
                                       const void *writer) {
  struct compared_pair wanted = {.key = {reader, writer}}, *pair;
  HASH_FIND(hh, comparison->pairs, &wanted.key, sizeof wanted.key, pair);
  if (pair) return pair;
  pair = arena_allocate_zeroed(&comparison->arena, sizeof *pair);
  pair->key = wanted.key;
  pair->fits = true;
  HASH_ADD(hh, comparison->pairs, key, sizeof pair->key, pair);
  return pair;
}

bool comparison_once(struct comparison *comparison, const void *reader, const void *writer,
                     bool (*compare)(struct comparison *comparison, const void *reader,
                                     const void *writer)) {
  struct compared_pair *pair = find_pair(comparison, reader, writer);
  if (pair->is_open) {
    pair->was_assumed |= pair->fits;
    return pair->fits;
  }
  if (pair->pass != comparison->pass) pair->is_explained = false;
  bool is_known = pair->pass == comparison->pass || !pair->fits;
  /* A pair that failed silently is compared again to record its reasons. */
  if (is_known && (pair->fits || pair->is_explained || comparison->silent)) return pair->fits;
  pair->pass = comparison->pass;
  pair->is_open = true;
  pair->is_explained = !comparison->silent;
  if (!compare(comparison, reader, writer)) pair->fits = false;
  comparison->must_repeat |= !pair->fits && pair->was_assumed;
  pair->was_assumed = false;
  pair->is_open = false;
  return pair->fits;
}
