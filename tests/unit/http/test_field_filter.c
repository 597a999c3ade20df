#include "http/management/field_filter.h"

#include "base/buffer.h"
#include "unit.h"

static enum field_result apply(const char *text, const char *json) {
  struct arena arena = {0};
  struct field_filter filter = {0};
  assert_null(field_filter_parse(slice_text(text), &arena, &filter));
  enum field_result result = field_filter_apply(&filter, slice_text(json));
  arena_release(&arena);
  return result;
}

static bool matches(const char *text, const char *json) {
  return apply(text, json) == FIELD_MATCH;
}

static bool is_rejected(struct slice text) {
  struct arena arena = {0};
  struct field_filter filter = {0};
  const char *problem = field_filter_parse(text, &arena, &filter);
  arena_release(&arena);
  return problem != NULL;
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

static void a_decimal_in_a_string_is_a_number(void **state) {
  (void)state;
  assert_true(matches(">100", "\"120.50\""));
  assert_true(matches(">\"99\"", "\"120.50\""));
  assert_true(matches("=120.5", "\"120.50\""));
  assert_false(matches("=\"120.5\"", "\"120.50\""));
  assert_false(matches("=1000", "\"1e3\""));
}

static void a_value_of_another_type_is_incomparable(void **state) {
  (void)state;
  assert_int_equal(apply("=$100", "100"), FIELD_INCOMPARABLE);
  assert_int_equal(apply(">5", "[1,\"7 EUR\"]"), FIELD_INCOMPARABLE);
  assert_int_equal(apply("a=1 or b", "{\"a\":{}}"), FIELD_INCOMPARABLE);
  assert_int_equal(apply("a=1 and b", "{\"a\":{}}"), FIELD_NO_MATCH);
  assert_int_equal(apply(">5", "null"), FIELD_NO_MATCH);
  assert_int_equal(apply("=null", "5"), FIELD_NO_MATCH);
}

static void and_binds_more_tightly_than_or(void **state) {
  (void)state;
  assert_true(matches("a=1 or a=2 and b=3", "{\"a\":1}"));
  assert_true(matches("a=2 AND b=3 Or a=1", "{\"a\":1}"));
  assert_false(matches("a=1 and b or a=2", "{\"a\":1}"));
  assert_true(matches("a=2 or a=3 or a=1 and a<2", "{\"a\":1}"));
  assert_true(matches("name=Zoë Müller and total>450", "{\"name\":\"Zoë Müller\",\"total\":451}"));
}

static void quotes_allow_any_name_and_any_text(void **state) {
  (void)state;
  assert_true(
      matches("\"a.b c\".d = \"x and \\\"y\\\"\"", "{\"a.b c\":{\"d\":\"x and \\\"y\\\"\"}}"));
  assert_true(matches("a=\"\"", "{\"a\":\"\"}"));
  assert_true(matches("order=android", "{\"order\":\"android\"}"));
}

static void text_that_may_be_meant_otherwise_is_rejected(void **state) {
  (void)state;
  static const char *const texts[] = {
      "a=",       "a=1 and", "a=1, b=2",   "a=1 && b", "a='x'",  "a<>1",
      "a>$100",   "a>100,5", "a<=100 EUR", "a>+5",     "a>true", "a=>1",
      "a like x", "a[0]=1",  "$.a=1",      "a..b",     "a.",     "(a=1)",
      "a=\"x",    "a=[1]",   " ",          "a=\"x\"y", "a=\"\\", "title=Tom and Jerry"};
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    if (!is_rejected(slice_text(texts[i]))) fail_msg("accepted: %s", texts[i]);
  }
}

static void a_filter_has_limits(void **state) {
  (void)state;
  static const struct {
    const char *start, *item;
    int allowed;
  } cases[] = {{"a", " or a", 15}, {"a", ".a", 63}, {"a=", "1", 100}, {"a=", "x", 4094}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct buffer text = {0};
    buffer_append_text(&text, cases[i].start);
    for (int count = 0; count < cases[i].allowed; count++) buffer_append_text(&text, cases[i].item);
    assert_false(is_rejected(buffer_slice(&text)));
    buffer_append_text(&text, cases[i].item);
    assert_true(is_rejected(buffer_slice(&text)));
    buffer_release(&text);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(numbers_are_compared_by_value),
      cmocka_unit_test(a_decimal_in_a_string_is_a_number),
      cmocka_unit_test(a_value_of_another_type_is_incomparable),
      cmocka_unit_test(and_binds_more_tightly_than_or),
      cmocka_unit_test(quotes_allow_any_name_and_any_text),
      cmocka_unit_test(text_that_may_be_meant_otherwise_is_rejected),
      cmocka_unit_test(a_filter_has_limits),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
