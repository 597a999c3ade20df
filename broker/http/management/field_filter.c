#include "http/management/field_filter.h"

#include <ctype.h>

#include "base/json_scan.h"
#include "base/text_json.h"
#include "registry/format/json_number.h"

bool field_is_decimal(struct slice text) {
  size_t position;
  for (size_t i = 0; i < text.length; i++) {
    if (!isdigit(text.data[i]) && text.data[i] != '.' && text.data[i] != '-') return false;
  }
  return text.length > 0 && json_scan_is_valid(text, &position);
}

static enum field_result result_of(const struct field_condition *condition, int order) {
  unsigned found = order < 0 ? FIELD_LESS : order > 0 ? FIELD_GREATER : FIELD_EQUAL;
  return condition->accepted & found ? FIELD_MATCH : FIELD_NO_MATCH;
}

static enum field_result compare_string(const struct field_condition *condition,
                                        struct slice text) {
  bool wants_number = condition->kind == FIELD_NUMBER;
  if (wants_number && field_is_decimal(text))
    return result_of(condition, json_number_compare_texts(text, condition->value));
  if (wants_number && condition->accepted != FIELD_EQUAL) return FIELD_INCOMPARABLE;
  return result_of(condition, slice_compare(text, condition->value));
}

static enum field_result compare(const struct field_condition *condition, struct slice json) {
  if (json.data[0] == '"') {
    struct arena arena = {0};
    enum field_result result = compare_string(condition, json_scan_string(json, &arena));
    arena_release(&arena);
    return result;
  }
  if (condition->kind == FIELD_KEYWORD && slice_equals(json, condition->value)) return FIELD_MATCH;
  if (json_scan_is_null(json) || slice_equals_text(condition->value, "null")) return FIELD_NO_MATCH;
  if (condition->kind == FIELD_NUMBER && (json.data[0] == '-' || isdigit(json.data[0])))
    return result_of(condition, json_number_compare_texts(json, condition->value));
  return condition->kind == FIELD_KEYWORD && isalpha(json.data[0]) ? FIELD_NO_MATCH
                                                                   : FIELD_INCOMPARABLE;
}

/* Follows the condition's names from the one at `level`. An array matches if an element does. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by JSON_SCAN_MAX_DEPTH */
static enum field_result find_field(struct slice json, const struct field_condition *condition,
                                    size_t level, bool compares) {
  if (level == condition->depth && !compares) return FIELD_MATCH;
  if (json.data[0] != '[') {
    if (level == condition->depth) return compare(condition, json);
    return json_scan_find(json, condition->names[level], &json)
               ? find_field(json, condition, level + 1, compares)
               : FIELD_NO_MATCH;
  }
  enum field_result best = FIELD_NO_MATCH;
  for (struct json_scan scan = json_scan_open(json);
       best != FIELD_MATCH && json_scan_next_element(&scan, &json);) {
    enum field_result result = find_field(json, condition, level, compares);
    if (result > best) best = result;
  }
  return best;
}

static enum field_result apply(const struct field_condition *condition, struct slice json) {
  enum field_result result = find_field(json, condition, 0, condition->operator!= NULL);
  bool is_negated = condition->operator&& condition->operator[0] == '!';
  if (!is_negated) return result;
  return result == FIELD_MATCH ? FIELD_NO_MATCH : find_field(json, condition, 0, false);
}

enum field_result field_filter_apply(const struct field_filter *filter, struct slice json) {
  enum field_result best = FIELD_NO_MATCH; /* before the last `or` */
  enum field_result worst = FIELD_MATCH;   /* since then */
  for (size_t i = 0; i < filter->count; i++) {
    const struct field_condition *condition = &filter->conditions[i];
    if (condition->follows_or) {
      if (worst == FIELD_MATCH) return FIELD_MATCH;
      if (worst > best) best = worst;
      worst = FIELD_MATCH;
    }
    enum field_result result = worst == FIELD_NO_MATCH ? worst : apply(condition, json);
    if (result < worst) worst = result;
  }
  return worst > best ? worst : best;
}

void field_filter_write(const struct field_filter *filter, struct buffer *out) {
  static const char *const kinds[] = {
      [FIELD_STRING] = "string", [FIELD_NUMBER] = "number", [FIELD_KEYWORD] = "keyword"};
  for (size_t i = 0; i < filter->count; i++) {
    const struct field_condition *condition = &filter->conditions[i];
    buffer_append_format(out, "%c{\"follows_or\":%s,\"names\":[", i ? ',' : '[',
                         condition->follows_or ? "true" : "false");
    for (size_t level = 0; level < condition->depth; level++) {
      if (level) buffer_append_u8(out, ',');
      text_append_json_string(out, condition->names[level]);
    }
    buffer_append_u8(out, ']');
    if (condition->operator) {
      buffer_append_format(out,
                           ",\"operator\":\"%s\",\"kind\":\"%s\",\"value\":", condition->operator,
                           kinds[condition->kind]);
      text_append_json_string(out, condition->value);
    }
    buffer_append_u8(out, '}');
  }
  buffer_append_u8(out, ']');
}
