#include "http/console/field_filter.h"

#include <ctype.h>

#include "base/json_scan.h"
#include "base/text.h"

#define MAX_EXPONENT 1000000000

/* An operator is the set of results that it accepts. The empty set only tests for existence. */
enum { LESS = 1, EQUAL = 2, GREATER = 4 };

/* sign * 0.DIGITS * 10^exponent, because a double cannot hold IDs and decimals exactly. */
struct decimal {
  int sign;
  int64_t exponent;
  const uint8_t *digit, *end; /* without leading and trailing zeros; may include the point */
};

struct comparison {
  unsigned accepted;
  struct slice value;
  bool is_number, is_quoted;
  struct decimal number; /* if is_number */
};

static bool is_number(struct slice json) {
  return json.data[0] == '-' || isdigit(json.data[0]);
}

static struct decimal decimal_of(struct slice number) {
  const uint8_t *at = number.data, *end = at + number.length;
  struct decimal decimal = {0};
  bool is_fraction = false;
  for (; at < end && tolower(*at) != 'e'; at++) {
    is_fraction |= *at == '.';
    if (!isdigit(*at)) continue;
    if (decimal.digit == NULL && *at != '0') decimal.digit = at;
    if (*at != '0') decimal.end = at + 1;
    if (decimal.digit && !is_fraction) decimal.exponent++;
    if (!decimal.digit && is_fraction) decimal.exponent--;
  }
  bool is_negative_exponent = at < end && at[1] == '-';
  if (decimal.digit) decimal.sign = number.data[0] == '-' ? -1 : 1;
  int64_t exponent = 0;
  for (; at < end && exponent < MAX_EXPONENT; at++) {
    if (isdigit(*at)) exponent = exponent * 10 + (*at - '0');
  }
  decimal.exponent += is_negative_exponent ? -exponent : exponent;
  return decimal;
}

static int take_digit(struct decimal *decimal) {
  if (*decimal->digit == '.') decimal->digit++;
  return *decimal->digit++;
}

static int compare_decimals(struct decimal a, struct decimal b) {
  if (a.sign != b.sign || a.sign == 0) return a.sign - b.sign;
  if (a.exponent != b.exponent) return a.exponent < b.exponent ? -a.sign : a.sign;
  int order = 0;
  while (order == 0 && a.digit < a.end && b.digit < b.end) order = take_digit(&a) - take_digit(&b);
  if (order == 0) order = (a.digit < a.end) - (b.digit < b.end);
  return order * a.sign;
}

static bool accepts(const struct comparison *comparison, struct slice json) {
  int order = 0;
  if (is_number(json) && comparison->is_number) {
    order = compare_decimals(decimal_of(json), comparison->number);
  } else if (json.data[0] == '"' && (!comparison->is_number || comparison->accepted == EQUAL)) {
    struct arena arena = {0};
    order = slice_compare(json_scan_string(json, &arena), comparison->value);
    arena_release(&arena);
  } else { /* true, false and null have no order */
    return comparison->accepted == EQUAL && !comparison->is_quoted && isalpha(json.data[0]) &&
           slice_equals(json, comparison->value);
  }
  return comparison->accepted & (order < 0 ? LESS : order > 0 ? GREATER : EQUAL);
}

/* An array matches if one of its elements does. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by JSON_SCAN_MAX_DEPTH */
static bool json_has(struct slice json, struct slice path, const struct comparison *comparison) {
  struct slice name;
  if (path.length == 0 && (!comparison->accepted || accepts(comparison, json))) return true;
  if (json.data[0] != '[') {
    /* No member's name is longer than the object, which bounds the search for the dot. */
    if (path.length > json.length && !memchr(path.data, '.', json.length)) return false;
    return text_take_item(&path, '.', &name) && json_scan_find(json, name, &json) &&
           json_has(json, path, comparison);
  }
  for (struct json_scan scan = json_scan_open(json); json_scan_next_element(&scan, &json);) {
    if (json_has(json, path, comparison)) return true;
  }
  return false;
}

bool field_filter_matches(struct slice condition, struct slice json) {
  static const struct {
    const char *text;
    unsigned accepted;
  } operators[] = {{"!=", EQUAL}, {"==", EQUAL}, {"<=", LESS | EQUAL}, {">=", GREATER | EQUAL},
                   {"=", EQUAL},  {"<", LESS},   {">", GREATER}};
  static const struct comparison exists = {0};
  for (size_t at = 0; at < condition.length; at++) {
    for (size_t i = 0; i < sizeof operators / sizeof *operators; i++) {
      size_t end = at + strlen(operators[i].text), position;
      if (end > condition.length || memcmp(condition.data + at, operators[i].text, end - at) != 0)
        continue;
      struct slice path = text_trim(slice_of(condition.data, at));
      struct slice value = text_trim(slice_of(condition.data + end, condition.length - end));
      struct comparison comparison = {.accepted = operators[i].accepted, .value = value};
      struct arena arena = {0};
      bool is_json = json_scan_is_valid(value, &position);
      comparison.is_number = is_json && is_number(value);
      comparison.is_quoted = is_json && value.data[0] == '"';
      if (comparison.is_quoted) comparison.value = json_scan_string(value, &arena);
      if (comparison.is_number) comparison.number = decimal_of(value);
      bool is_found = json_has(json, path, &comparison);
      arena_release(&arena);
      return operators[i].text[0] == '!' ? !is_found && json_has(json, path, &exists) : is_found;
    }
  }
  return json_has(json, condition, &exists);
}
