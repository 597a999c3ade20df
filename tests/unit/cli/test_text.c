/* CLI text: tables and their JSON form, error messages and time parsing. */
#include "cli/explain.c"
#include "cli/table.c"
#include "cli/terminal.c"
#include "cli/when.c"
#include "unit.h"

bool cli_has_colours(int fd) {
  return fd < 0;
}

int cli_finish_output(void) {
  return EXIT_DONE;
}

static void assert_text(struct buffer *out, const char *text) {
  buffer_append_u8(out, '\0');
  assert_string_equal((const char *)out->data, text);
  buffer_release(out);
}

/* ---- tables ---------------------------------------------------------------------------------- */

static const struct table_column columns[] = {{"TOPIC", TABLE_TEXT},
                                              {"NEXT OFFSET", TABLE_NUMBER},
                                              {"READY", TABLE_FLAG},
                                              {"KEPT", TABLE_NUMBER},
                                              {"ACL", TABLE_LIST}};

static void fill_table(struct table *table) {
  table_add(table, "caf\xc3\xa9");
  table_add_number(table, 12);
  table_add(table, "true");
  table_add_number(table, 0);
  table_add(table, "a,b");
  table_add_response(table, pgcursus_text("OK topic=t next_offset= ready=false kept=72"));
}

static void a_table_is_aligned_and_marks_missing_values(void **state) {
  (void)state;
  struct table table = TABLE(columns);
  struct buffer out = {0};
  fill_table(&table);
  table_write(&table, false, &out);
  assert_text(&out,
              "TOPIC  NEXT OFFSET  READY  KEPT  ACL\n"
              "caf\xc3\xa9            12  yes       0  a,b\n"
              "t                -  no       72  -\n");
  table_clear(&table);
}

/* The test runs in the C locale, as the CLI does. */
static void cells_are_aligned_by_their_width_in_a_terminal(void **state) {
  (void)state;
  static const struct table_column two[] = {{"KEY", TABLE_TEXT}, {"N", TABLE_NUMBER}};
  static const char *const keys[] = {"大阪市", "e\u0301", "\U0001F600", "a\tb", "\x85\xff大"};
  struct table table = TABLE(two);
  struct buffer out = {0};
  for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
    table_add(&table, keys[i]);
    table_add_number(&table, 1);
  }
  table_write(&table, false, &out);
  assert_text(&out,
              "KEY     N\n"
              "大阪市  1\n"
              "e\u0301       1\n"
              "\U0001F600      1\n"
              "a b     1\n"
              " \xff大    1\n");
  table_clear(&table);
}

static void table_json_has_named_and_typed_columns(void **state) {
  (void)state;
  struct table table = TABLE(columns);
  struct buffer out = {0};
  fill_table(&table);
  table_write_array(&table, &out);
  assert_text(&out,
              "[{\"topic\":\"caf\xc3\xa9\",\"next_offset\":12,\"ready\":true,\"kept\":0,\"acl\":["
              "\"a\",\"b\"]},"
              "{\"topic\":\"t\",\"next_offset\":null,\"ready\":false,\"kept\":72,\"acl\":[]}]");
  table_clear(&table);
}

/* ---- error messages ---- */

static void assert_explained(const char *code, struct pgcursus_field field, const char *message) {
  const struct pgcursus_error error = {
      .code = pgcursus_text(code), .error_class = 1, .field_count = 1, .fields = &field};
  char *text = explain_error(&error);
  assert_string_equal(text, message);
  free(text);
}

#define FIELD(name, value)                    \
  (struct pgcursus_field) {                   \
    pgcursus_text(name), pgcursus_text(value) \
  }

static void error_codes_are_explained(void **state) {
  (void)state;
  assert_explained("topic_not_found", FIELD("topic", "t"), "topic t does not exist");
  assert_explained("topic_not_found", FIELD("other", "t"), "topic not found (other t)");
  assert_explained("create_topic_failed", FIELD("reason", "why"), "why");
  assert_explained("missing_topic", FIELD("command", "LIST"), "missing topic");
  assert_explained("invalid_seq_num", FIELD("reason", "must be 1"), "seq num must be 1");
}

/* ---- times ----------------------------------------------------------------------------------- */

static void assert_time(const char *text, int64_t seconds) {
  int64_t time_ms = -1;
  assert_true(when_parse(text, 1700000000000, &time_ms)); /* 2023-11-14 22:13:20 UTC */
  assert_int_equal(time_ms, seconds * 1000);
}

static void relative_and_absolute_times_are_parsed(void **state) {
  (void)state;
  setenv("TZ", "UTC-2", 1); /* two hours east */
  tzset();
  assert_time("1600000000", 1600000000);
  assert_time("1600000000000", 1600000000);
  assert_time("10m", 1700000000 - 600);
  assert_time("2 hours ago", 1700000000 - 7200);
  assert_time("2023-11-14 22:13:20Z", 1700000000);
  assert_time("2023-11-14T23:13:20+01:00", 1700000000);
  assert_time("2023-11-15 00:13:20", 1700000000);
  assert_time("00:13", 1700000000 - 20); /* today in the local time zone */
  int64_t time_ms;
  static const char *const wrong[] = {"", "soon", "10", "10 apples", "25:00", "2023-11-14x", "-1m"};
  for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
    assert_false(when_parse(wrong[i], 1700000000000, &time_ms));
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_table_is_aligned_and_marks_missing_values),
      cmocka_unit_test(cells_are_aligned_by_their_width_in_a_terminal),
      cmocka_unit_test(table_json_has_named_and_typed_columns),
      cmocka_unit_test(error_codes_are_explained),
      cmocka_unit_test(relative_and_absolute_times_are_parsed),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
