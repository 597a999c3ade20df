#include "http/console/field_filter.h"

#include "base/buffer.h"
#include "unit.h"

#define MANY 2000000

static struct slice repeat(struct buffer *out, const char *start, const char *item,
                           const char *end) {
  buffer_cut(out, 0);
  buffer_append_text(out, start);
  for (int i = 0; i < MANY; i++) buffer_append_text(out, item);
  buffer_append_text(out, end);
  return buffer_slice(out);
}

static bool matches(const char *condition, const char *json) {
  return field_filter_matches(slice_text(condition), slice_text(json));
}

static void numbers_are_compared_by_value(void **state) {
  (void)state;
  assert_true(matches("=100", "1.000e2"));
  assert_true(matches("=10.50", "10.5"));
  assert_true(matches("=-0.0", "0"));
  assert_true(matches("<10.01", "10.0"));
  assert_true(matches(">10", "10.01"));
  assert_true(matches("<-10", "-10.01"));
  assert_false(matches("=101", "100"));
}

/* A comparison cannot be cancelled. With the product of the lengths, these would take hours. */
static void the_work_is_linear_in_the_condition_and_the_payload(void **state) {
  (void)state;
  struct buffer condition = {0}, json = {0};
  struct slice numbers = repeat(&json, "[", "1,", "2]");
  assert_true(field_filter_matches(repeat(&condition, ">1.", "0", "1"), numbers));
  assert_true(field_filter_matches(repeat(&condition, ">1.", "0", ""), numbers));
  assert_true(field_filter_matches(repeat(&condition, "=2e", "0", ""), numbers));
  assert_false(field_filter_matches(repeat(&condition, "", "name", ""), numbers));
  struct slice objects = repeat(&json, "[", "{\"a\":{}},", "0]");
  assert_false(field_filter_matches(repeat(&condition, "a.", "name", ".b"), objects));
  buffer_release(&condition);
  buffer_release(&json);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(numbers_are_compared_by_value),
      cmocka_unit_test(the_work_is_linear_in_the_condition_and_the_payload),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
