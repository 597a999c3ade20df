#define PCRE2_CODE_UNIT_WIDTH 8
#include "registry/format/json_schema/json_pattern.h"

#include <pcre2.h>

/* Steps and KiB per match; about 100 us. */
#define MATCH_LIMIT 5000
#define HEAP_LIMIT 256

/* Freed with the arena. */
static void *allocate(PCRE2_SIZE size, void *arena) {
  return arena_allocate(arena, size);
}

static void leave(void *block, void *arena) {
  (void)block;
  (void)arena;
}

struct json_pattern *json_pattern_parse(struct arena *arena, struct slice text) {
  int error;
  PCRE2_SIZE offset;
  pcre2_general_context *memory = pcre2_general_context_create(allocate, leave, arena);
  pcre2_compile_context *context = pcre2_compile_context_create(memory);
  uint32_t options = PCRE2_UTF | PCRE2_ALT_BSUX | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C;
  return (struct json_pattern *)pcre2_compile(text.data ? text.data : (const uint8_t *)"",
                                              text.length, options, &error, &offset, context);
}

bool json_pattern_matches(const struct json_pattern *pattern, struct slice text) {
  const pcre2_code *code = (const pcre2_code *)pattern;
  pcre2_match_data *found = pcre2_match_data_create(1, NULL);
  pcre2_match_context *limits = pcre2_match_context_create(NULL);
  pcre2_set_match_limit(limits, MATCH_LIMIT);
  pcre2_set_heap_limit(limits, HEAP_LIMIT);
  int result = pcre2_match(code, text.data ? text.data : (const uint8_t *)"", text.length, 0, 0,
                           found, limits);
  pcre2_match_context_free(limits);
  pcre2_match_data_free(found);
  return result >= 0;
}
