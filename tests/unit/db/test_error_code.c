/* Refusals as SQL words them. */
#include "db/error_code.h"

#include "unit.h"

static void assert_field(const struct db_error *refusal, unsigned index, const char *name,
                         const char *value) {
  assert_slice_text(refusal->fields[index].name, name);
  assert_slice_text(refusal->fields[index].value, value);
}

static void a_refusal_has_a_word_and_fields(void **state) {
  (void)state;
  struct arena arena = {0};
  struct db_error refusal = db_error_parse(
      "wrong_generation", "{\"current\": 9223372036854775807, \"group\": \"g\", \"member\": \"\"}",
      &arena);
  assert_int_equal(refusal.code, DB_ERROR_WRONG_GENERATION);
  assert_int_equal(refusal.field_count, 3);
  assert_field(&refusal, 0, "current", "9223372036854775807");
  assert_field(&refusal, 1, "group", "g");
  assert_field(&refusal, 2, "member", "");
  arena_release(&arena);
}

static void what_a_later_release_says_is_taken_too(void **state) {
  (void)state;
  struct arena arena = {0};
  struct db_error refusal = db_error_parse("wrong_moon", "", &arena);
  assert_int_equal(refusal.code, DB_ERROR_UNKNOWN);
  assert_int_equal(refusal.field_count, 0);
  refusal = db_error_parse(
      "not_owner", "{\"a\":1,\"b\":1,\"c\":1,\"d\":1,\"e\":1,\"f\":1,\"g\":1,\"h\":1,\"i\":1}",
      &arena);
  assert_int_equal(refusal.code, DB_ERROR_NOT_OWNER);
  assert_int_equal(refusal.field_count, DB_ERROR_MAX_FIELDS);
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_refusal_has_a_word_and_fields),
      cmocka_unit_test(what_a_later_release_says_is_taken_too),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
