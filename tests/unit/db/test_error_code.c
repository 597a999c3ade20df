/* Parsing of the errors that SQL functions raise. */
#include "db/error_code.h"

#include "unit.h"

static void assert_field(const struct db_error *error, unsigned index, const char *name,
                         const char *value) {
  assert_slice_text(error->fields[index].name, name);
  assert_slice_text(error->fields[index].value, value);
}

static void an_error_has_a_code_and_fields(void **state) {
  (void)state;
  struct arena arena = {0};
  struct db_error error = db_error_parse(
      "wrong_generation", "{\"current\": 9223372036854775807, \"group\": \"g\", \"member\": \"\"}",
      &arena);
  assert_int_equal(error.code, DB_ERROR_WRONG_GENERATION);
  assert_int_equal(error.field_count, 3);
  assert_field(&error, 0, "current", "9223372036854775807");
  assert_field(&error, 1, "group", "g");
  assert_field(&error, 2, "member", "");
  arena_release(&arena);
}

static void unknown_codes_and_extra_fields_are_tolerated(void **state) {
  (void)state;
  struct arena arena = {0};
  struct db_error error = db_error_parse("wrong_moon", "", &arena);
  assert_int_equal(error.code, DB_ERROR_UNKNOWN);
  assert_int_equal(error.field_count, 0);
  error = db_error_parse(
      "not_owner", "{\"a\":1,\"b\":1,\"c\":1,\"d\":1,\"e\":1,\"f\":1,\"g\":1,\"h\":1,\"i\":1}",
      &arena);
  assert_int_equal(error.code, DB_ERROR_NOT_OWNER);
  assert_int_equal(error.field_count, DB_ERROR_MAX_FIELDS);
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(an_error_has_a_code_and_fields),
      cmocka_unit_test(unknown_codes_and_extra_fields_are_tolerated),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
