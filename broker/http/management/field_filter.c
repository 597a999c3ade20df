#include "http/management/field_filter.h"

#include <ctype.h>

#include "base/json_scan.h"
#include "base/text_json.h"
#include "registry/format/json_number.h"

static bool accepts(const struct field_condition *condition, struct slice json) {
  bool is_number = json.data[0] == '-' || isdigit(json.data[0]);
  bool wants_number = condition->kind == FIELD_NUMBER;
  bool wants_equal = condition->accepted == FIELD_EQUAL;
  int order = 0;
  if (is_number && wants_number) {
    order = json_number_compare_texts(json, condition->value);
  } else if (json.data[0] == '"' && (!wants_number || wants_equal)) {
    struct arena arena = {0};
    order = slice_compare(json_scan_string(json, &arena), condition->value);
    arena_release(&arena);
  } else { /* true, false and null have no order */
    return wants_equal && condition->kind == FIELD_KEYWORD && slice_equals(json, condition->value);
  }
  return condition->accepted & (order < 0 ? FIELD_LESS : order > 0 ? FIELD_GREATER : FIELD_EQUAL);
}

/* Follows the condition's names from the one at `level`. An array matches if an element does. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by JSON_SCAN_MAX_DEPTH */
static bool has_field(struct slice json, const struct field_condition *condition, size_t level,
                      bool compares) {
  if (level == condition->depth && (!compares || accepts(condition, json))) return true;
  if (json.data[0] != '[') {
    return level < condition->depth && json_scan_find(json, condition->names[level], &json) &&
           has_field(json, condition, level + 1, compares);
  }
  for (struct json_scan scan = json_scan_open(json); json_scan_next_element(&scan, &json);) {
    if (has_field(json, condition, level, compares)) return true;
  }
  return false;
}

static bool holds(const struct field_condition *condition, struct slice json) {
  bool is_found = has_field(json, condition, 0, condition->operator!= NULL);
  bool is_negated = condition->operator&& condition->operator[0] == '!';
  return is_negated ? !is_found && has_field(json, condition, 0, false) : is_found;
}

bool field_filter_matches(const struct field_filter *filter, struct slice json) {
  bool all_hold = true; /* since the last `or` */
  for (size_t i = 0; i < filter->count; i++) {
    const struct field_condition *condition = &filter->conditions[i];
    if (condition->follows_or && all_hold) return true;
    all_hold = (all_hold || condition->follows_or) && holds(condition, json);
  }
  return all_hold;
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
