/* json_scan_parse(), whose results must not depend on the version of json-c. */
#include <json-c/json.h>

#include "base/json_scan.h"
#include "unit.h"

static void assert_parsed_as(const char *text, const char *expected) {
  struct json_object *value;
  assert_true(json_scan_parse(slice_text(text), 3, &value, NULL));
  assert_string_equal(json_object_to_json_string_ext(value, JSON_C_TO_STRING_PLAIN), expected);
  json_object_put(value);
}

static void every_kind_of_value_is_kept(void **state) {
  (void)state;
  assert_parsed_as(" { \"a\" : [ 1 , -2 , [ ] ] , \"b\" : { } } ", "{\"a\":[1,-2,[]],\"b\":{}}");
  assert_parsed_as("[true,false,null,\"\",1.50,1e400]", "[true,false,null,\"\",1.50,1e400]");
  assert_parsed_as("null", "null");
  assert_parsed_as("7", "7");
  assert_parsed_as("{\"a\":1,\"a\":2}", "{\"a\":2}");
}

static void characters_outside_ascii_are_kept(void **state) {
  (void)state;
  assert_parsed_as("{\"é\":\"日本\"}", "{\"é\":\"日本\"}");
  assert_parsed_as("\"\\u00e9\\ud876\\udc00\\u0000\\n\"", "\"é\xF0\xAD\xA0\x80\\u0000\\n\"");
}

static void integers_are_clamped_to_64_bits(void **state) {
  (void)state;
  assert_parsed_as("[9223372036854775808,99999999999999999999,-99999999999999999999]",
                   "[9223372036854775808,18446744073709551615,-9223372036854775808]");
}

static void text_that_is_not_json_is_rejected(void **state) {
  (void)state;
  static const char *const texts[] = {"",         "{'a':1}",     "[1,]",   "NaN",   "{} x",    "01",
                                      "\"\xFF\"", "\"\\ud800\"", "\"\t\"", "/**/1", "[[[[]]]]"};
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    struct json_object *value;
    assert_false(json_scan_parse(slice_text(texts[i]), 3, &value, NULL));
    assert_null(value);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_kind_of_value_is_kept),
      cmocka_unit_test(characters_outside_ascii_are_kept),
      cmocka_unit_test(integers_are_clamped_to_64_bits),
      cmocka_unit_test(text_that_is_not_json_is_rejected),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
