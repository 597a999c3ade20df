/* PCRE2's match limit restarts at each position in the text and does not count the characters that
 * an item scans. Steps are therefore counted in a callout, which runs before each item. */
#define PCRE2_CODE_UNIT_WIDTH 8
#include "base/regex.h"

#include <pcre2.h>

#include "base/cancellation.h"

#define HEAP_LIMIT_KIB 1024
#define STEPS_BETWEEN_CHECKS 65536

struct regex {
  pcre2_code *code;
  size_t pattern_length;
};

struct match {
  struct regex_budget *budget;
  size_t steps_per_item;
};

static void *allocate(PCRE2_SIZE size, void *arena) {
  return arena_is_full(arena) ? NULL : arena_try_allocate(arena, size);
}

/* The memory is freed with the arena. */
static void leave(void *block, void *arena) {
  (void)block;
  (void)arena;
}

static const uint8_t *bytes_of(struct slice text) {
  return text.data ? text.data : (const uint8_t *)"";
}

struct regex *regex_compile(struct arena *arena, struct slice pattern, enum regex_dialect dialect) {
  int error;
  PCRE2_SIZE offset;
  uint32_t back_references = 0;
  uint32_t options = PCRE2_UTF | PCRE2_AUTO_CALLOUT | PCRE2_DOLLAR_ENDONLY |
                     PCRE2_NEVER_BACKSLASH_C |
                     (dialect == REGEX_KAFKA ? PCRE2_ANCHORED | PCRE2_ENDANCHORED : PCRE2_ALT_BSUX);
  pcre2_general_context *memory = pcre2_general_context_create(allocate, leave, arena);
  pcre2_compile_context *context = memory ? pcre2_compile_context_create(memory) : NULL;
  if (context == NULL) return NULL;
  pcre2_code *code =
      pcre2_compile(bytes_of(pattern), pattern.length, options, &error, &offset, context);
  if (code == NULL) return NULL;
  pcre2_pattern_info(code, PCRE2_INFO_BACKREFMAX, &back_references);
  if (dialect == REGEX_KAFKA && back_references > 0) return NULL;
  struct regex *regex = arena_allocate(arena, sizeof *regex);
  *regex = (struct regex){code, pattern.length};
  return regex;
}

static bool take_steps(const struct match *match) {
  struct regex_budget *budget = match->budget;
  size_t before = budget->steps;
  budget->steps = before > match->steps_per_item ? before - match->steps_per_item : 0;
  if (before / STEPS_BETWEEN_CHECKS != budget->steps / STEPS_BETWEEN_CHECKS &&
      cancellation_is_due(budget->cancellation)) {
    budget->steps = 0;
  }
  return budget->steps > 0;
}

static int on_item(pcre2_callout_block *block, void *match) {
  (void)block;
  return take_steps(match) ? 0 : PCRE2_ERROR_CALLOUT;
}

enum regex_result regex_match(const struct regex *regex, struct slice text,
                              struct regex_budget *budget) {
  /* One item can scan the whole text with a character class as long as the pattern. */
  struct match match = {budget, 1 + text.length * (1 + regex->pattern_length / 16) / 64};
  if (!take_steps(&match)) return REGEX_GAVE_UP;
  pcre2_match_data *found = pcre2_match_data_create(1, NULL);
  pcre2_match_context *limits = pcre2_match_context_create(NULL);
  int result = PCRE2_ERROR_NOMEMORY;
  if (found && limits) {
    pcre2_set_callout(limits, on_item, &match);
    pcre2_set_heap_limit(limits, HEAP_LIMIT_KIB);
    result = pcre2_match(regex->code, bytes_of(text), text.length, 0, 0, found, limits);
  }
  pcre2_match_context_free(limits);
  pcre2_match_data_free(found);
  if (result >= 0) return REGEX_MATCH;
  return result == PCRE2_ERROR_NOMATCH ? REGEX_NO_MATCH : REGEX_GAVE_UP;
}
