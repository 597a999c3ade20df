/* Record output formats of the CLI. The source file is included because it is not in a library. */
#include "cli/format.c"

#include "unit.h"

static void assert_written(struct buffer *out, const char *text) {
  buffer_append_u8(out, '\0');
  assert_string_equal((const char *)out->data, text);
  buffer_release(out);
}

static const struct pgcursus_record *sample(void) {
  static struct pgcursus_record record;
  record = (struct pgcursus_record){.offset = 12,
                                    .payload = pgcursus_text("hi"),
                                    .key = pgcursus_text("key"),
                                    .timestamp_ms = 1700000000123};
  return &record;
}

static void every_directive_is_replaced(void **state) {
  (void)state;
  struct buffer out = {0};
  format_record(&out, "%t|%p|%o|%k|%s|%T|%D|%S|%K|%%\\t\\x41\\\\\\n", false,
                pgcursus_text("orders"), 3, sample(), NULL);
  assert_written(&out, "orders|3|12|key|hi|1700000000123|2023-11-14T22:13:20.123Z|2|3|%\tA\\\n");
}

static void invalid_formats_are_rejected(void **state) {
  (void)state;
  assert_null(format_check("%s\\n"));
  assert_null(format_check(""));
  assert_non_null(format_check("%"));
  assert_non_null(format_check("%z"));
  assert_non_null(format_check("\\"));
  assert_non_null(format_check("\\q"));
  assert_non_null(format_check("\\x4"));
  assert_non_null(format_check("\\x4g"));
}

static void json_escapes_special_characters(void **state) {
  (void)state;
  struct pgcursus_record record = {.offset = 1, .payload = pgcursus_text("a\"b\\c\nd\x01\xc3\xa9")};
  struct buffer out = {0};
  format_record_json(&out, pgcursus_text("t"), 0, &record, NULL);
  assert_written(&out,
                 "{\"topic\":\"t\",\"partition\":0,\"offset\":1,\"payload\":"
                 "\"a\\\"b\\\\c\\nd\\u0001\xc3\xa9\"}\n");
}

static void non_utf8_bytes_are_written_as_base64(void **state) {
  (void)state;
  static const char *const bytes[] = {"\xff",     "\xff\xfe",     "\xff\xfe\xfd",
                                      "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80"};
  static const char *const expected[] = {"/w==", "//4=", "//79", "wIA=", "7aCA", "9JCAgA=="};
  for (size_t i = 0; i < sizeof bytes / sizeof *bytes; i++) {
    struct pgcursus_record record = {.payload = pgcursus_text(bytes[i])};
    char line[200];
    snprintf(line, sizeof line,
             "{\"topic\":\"t\",\"partition\":0,\"offset\":0,\"payload_base64\":\"%s\"}\n",
             expected[i]);
    struct buffer out = {0};
    format_record_json(&out, pgcursus_text("t"), 0, &record, NULL);
    assert_written(&out, line);
  }
}

static void a_listing_has_one_line_per_record(void **state) {
  (void)state;
  const struct pgcursus_batch batch = {
      .topic = pgcursus_text("orders"), .partition = 2, .record_count = 1, .records = sample()};
  struct buffer out = {0};
  format_batch_listing(&out, &batch);
  assert_written(&out,
                 "BATCH topic=orders partition=2 records=1\n"
                 "  offset=12 timestamp=1700000000123 key=\"key\" payload=\"hi\"\n");
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_directive_is_replaced),
      cmocka_unit_test(invalid_formats_are_rejected),
      cmocka_unit_test(json_escapes_special_characters),
      cmocka_unit_test(non_utf8_bytes_are_written_as_base64),
      cmocka_unit_test(a_listing_has_one_line_per_record),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
