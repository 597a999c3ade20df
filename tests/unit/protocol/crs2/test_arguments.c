/* Table-driven validation of request fields: order of checks, stored values and errors. */
#include "protocol/crs2/arguments.h"

#include <stddef.h>

#include "unit.h"

#define FIELD(argument) .names = #argument, .offset = offsetof(struct arguments, argument)

static struct arena arena;
static struct arguments arguments;
static struct field_error failure;

/* Validates a request with one field, given as "name=value". Returns the error code or NULL. */
static const char *read_one(const struct field *rows, unsigned phases, const char *line) {
  struct request_field field = {slice_of(line, strcspn(line, "=")),
                                slice_text(strchr(line, '=') + 1)};
  struct request_fields request = {.fields = &field, .field_count = 1};
  memset(&arguments, 0, sizeof arguments);
  return arguments_read(rows, phases, &request, &arena, &arguments, &failure) ? NULL
                                                                              : failure.error;
}

static void the_first_failing_row_determines_the_error(void **state) {
  (void)state;
  static const struct field rows[] = {
      {.names = "group", .rule = IS_THERE, .missing = "group first"},
      {FIELD(topic), IS_TOPIC, "invalid", "missing"},
      {FIELD(group), IS_IDENTIFIER, "group last", "missing"},
      {.names = NULL}};
  assert_string_equal(read_one(rows, 0, "topic=.."), "group first");
  assert_string_equal(read_one(rows, 0, "group= "), "missing");
  assert_ptr_equal(failure.field, &rows[1]);
}

static void a_row_is_checked_only_in_its_phase(void **state) {
  (void)state;
  static const struct field rows[] = {
      {FIELD(version), IS_UNSIGNED, "invalid", "missing", .phase = AFTER_TOPIC}, {.names = NULL}};
  assert_null(read_one(rows, 0, "version=x"));
  assert_null(read_one(rows, AFTER_GROUP, "version=x"));
  assert_string_equal(read_one(rows, AFTER_TOPIC | AFTER_REPLAY_TOPIC, "version=x"), "invalid");
}

static void numbers_are_checked_against_their_limits(void **state) {
  (void)state;
  static const struct field rows[] = {
      {FIELD(partition), IS_INTEGER, "invalid", .above = "above", .minimum = -1, .maximum = 7,
       .otherwise = 3},
      {FIELD(offset), IS_UNSIGNED, "invalid", .maximum = -1, .otherwise = ABSENT},
      {FIELD(version), IS_UNSIGNED, "invalid", .may_be_empty = true},
      {FIELD(list), IS_INTEGER, .minimum = 1},
      {FIELD(epoch), IS_INTEGER, "invalid", .minimum = 1, .words = "default", .otherwise = -5},
      {.names = NULL}};
  assert_null(read_one(rows, 0, "partition=-1"));
  assert_int_equal(arguments.partition, -1);
  assert_int_equal(arguments.offset, ABSENT);
  assert_string_equal(read_one(rows, 0, "partition=8"), "above");
  assert_string_equal(failure.reason, "must be at most 7");
  assert_string_equal(read_one(rows, 0, "partition=-2"), "invalid");
  assert_string_equal(read_one(rows, 0, "partition="), "invalid");
  assert_null(read_one(rows, 0, "offset=18446744073709551615"));
  assert_int_equal(arguments.partition, 3);
  assert_true((uint64_t)arguments.offset == UINT64_MAX);
  assert_null(read_one(rows, 0, "version="));
  assert_string_equal(read_one(rows, 0, "version=9223372036854775808"), "invalid");
  assert_null(read_one(rows, 0, "list=0")); /* no error code, so invalid becomes -1 */
  assert_int_equal(arguments.list, -1);
  assert_null(read_one(rows, 0, "epoch=Default"));
  assert_int_equal(arguments.epoch, -5);
}

static void a_setting_caps_both_the_value_and_the_default(void **state) {
  (void)state;
  static const struct field rows[] = {
      {FIELD(max_records), IS_INTEGER, "invalid", .minimum = 1, .otherwise = 100,
       .ceiling = offsetof(struct arguments, browse_max_records)},
      {.names = NULL}};
  struct request_field field = {slice_text("max_records"), slice_text("51")};
  struct request_fields request = {.fields = &field, .field_count = 1};
  arguments = (struct arguments){.browse_max_records = 50};
  assert_false(arguments_read(rows, 0, &request, &arena, &arguments, &failure));
  assert_string_equal(failure.reason, "must be at most 50");
  request.field_count = 0;
  assert_true(arguments_read(rows, 0, &request, &arena, &arguments, &failure));
  assert_int_equal(arguments.max_records, 50);
  arguments.browse_max_records = 1000;
  assert_true(arguments_read(rows, 0, &request, &arena, &arguments, &failure));
  assert_int_equal(arguments.max_records, 100);
}

static void keywords_are_normalized(void **state) {
  (void)state;
  static const struct field rows[] = {
      {FIELD(acks), IS_WORD, "invalid", .words = "0 all", .is_trimmed = true},
      {FIELD(cleanup_policy), IS_WORDS, "invalid", .words = "delete compact"},
      {FIELD(offset_reset), IS_WORD, .words = "latest"},
      {.names = NULL}};
  assert_null(read_one(rows, 0, "acks= ALL "));
  assert_slice_text(arguments.acks, "all");
  assert_string_equal(read_one(rows, 0, "acks=al"), "invalid");
  assert_null(read_one(rows, 0, "cleanup_policy=Compact,, delete ,compact"));
  assert_slice_text(arguments.cleanup_policy, "delete,compact");
  assert_string_equal(read_one(rows, 0, "cleanup_policy=delete,other"), "invalid");
  assert_string_equal(read_one(rows, 0, "cleanup_policy=,"), "invalid");
  assert_null(read_one(rows, 0, "offset_reset=earliest")); /* no error code, so ignored */
  assert_int_equal(arguments.offset_reset.length, 0);
}

static void the_first_alias_with_a_value_wins(void **state) {
  (void)state;
  static const struct field rows[] = {
      {.names = "topics pattern", .rule = IS_ONLY_ONE, .missing = "missing", .invalid = "several"},
      {.names = "pattern topics",
       .offset = offsetof(struct arguments, pattern),
       .rule = IS_PATTERN,
       .invalid = "invalid"},
      {.names = NULL}};
  struct request_field fields[] = {{slice_text("topics"), slice_text("t")},
                                   {slice_text("pattern"), slice_text("")}};
  struct request_fields request = {.fields = fields, .field_count = 2};
  assert_true(arguments_read(rows, 0, &request, &arena, &arguments, &failure));
  assert_slice_text(arguments.pattern, "t");
  fields[1].value = slice_text("p");
  assert_false(arguments_read(rows, 0, &request, &arena, &arguments, &failure));
  assert_string_equal(failure.error, "several");
}

static int release(void **state) {
  (void)state;
  arena_release(&arena);
  return 0;
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_first_failing_row_determines_the_error),
      cmocka_unit_test(a_row_is_checked_only_in_its_phase),
      cmocka_unit_test(numbers_are_checked_against_their_limits),
      cmocka_unit_test(a_setting_caps_both_the_value_and_the_default),
      cmocka_unit_test(keywords_are_normalized),
      cmocka_unit_test(the_first_alias_with_a_value_wins),
  };
  return cmocka_run_group_tests(tests, NULL, release);
}
