/* Log output, captured by redirecting standard error. */
#include "base/report.h"

#include <errno.h>
#include <json-c/json.h>
#include <pthread.h>
#include <unistd.h>

#include "capture.h"
#include "unit.h"

static int reset(void **state) {
  (void)state;
  report_set_level(REPORT_INFO);
  report_set_format(REPORT_TEXT);
  return 0;
}

/* Checks the timestamp format and returns the rest of the line. */
static const char *after_timestamp(const char *line) {
  static const char shape[] = "dddd-dd-ddTdd:dd:dd.dddZ ";
  for (size_t i = 0; shape[i]; i++) {
    bool digit = line[i] >= '0' && line[i] <= '9';
    if (shape[i] == 'd' ? !digit : line[i] != shape[i]) fail_msg("time stamp: %s", line);
  }
  return line + strlen(shape);
}

static void a_text_line_has_the_documented_format(void **state) {
  (void)state;
  capture_begin();
  report_event(REPORT_WARN, "handshake failed", "peer", "10.0.0.1:5", "reason", "bad magic",
               "skipped", NULL, "empty", "", "equals", "a=b", "quote", "say \"hi\"", "lines",
               "a\nb\x01", "utf8", "caf\xC3\xA9", "broken", "\xFF", NULL);
  assert_string_equal(after_timestamp(capture_end()),
                      "WARN handshake failed peer=10.0.0.1:5 reason=\"bad magic\" empty=\"\" "
                      "equals=\"a=b\" quote=\"say \\\"hi\\\"\" lines=\"a\\nb\\u0001\" "
                      "utf8=caf\xC3\xA9 broken=\"\\ufffd\"\n");
}

static void a_line_has_no_password_and_no_control_character(void **state) {
  (void)state;
  capture_begin();
  report_event(REPORT_WARN, "failed", "name", "a\xC2\x9Bz", "url", "https://u:p/@w@h/k", "reason",
               "at http://h:80 as a@b with Password = 'x\\' y' z", NULL);
  assert_string_equal(after_timestamp(capture_end()),
                      "WARN failed name=\"a\\u009bz\" url=https://***@h/k "
                      "reason=\"at http://h:80 as a@b with Password = *** z\"\n");
}

static void a_message_cannot_break_the_line(void **state) {
  (void)state;
  capture_begin();
  report_event(REPORT_ERROR, "one\ntwo\x1B", NULL);
  assert_string_equal(after_timestamp(capture_end()), "ERROR one two \n");
}

static const char *json_member(struct json_object *object, const char *key) {
  struct json_object *member = NULL;
  json_object_object_get_ex(object, key, &member);
  return member ? json_object_get_string(member) : NULL;
}

static void a_json_line_is_one_object(void **state) {
  (void)state;
  report_set_format(REPORT_JSON);
  capture_begin();
  report_event(REPORT_INFO, "a \"message\"\n", "topic", "x\\y", "gone", NULL, "bad", "\xC3(", NULL);
  char *line = capture_end();
  assert_ptr_equal(strchr(line, '\n'), line + strlen(line) - 1);
  struct json_object *object = json_tokener_parse(line);
  assert_non_null(object);
  assert_string_equal(json_member(object, "level"), "info");
  assert_string_equal(json_member(object, "message"), "a \"message\"\n");
  assert_string_equal(json_member(object, "topic"), "x\\y");
  assert_string_equal(json_member(object, "bad"), "\xEF\xBF\xBD(");
  assert_null(json_member(object, "gone"));
  assert_int_equal(strlen(json_member(object, "time")), 24);
  json_object_put(object);
}

static void levels_below_the_threshold_are_silent(void **state) {
  (void)state;
  report_set_level(REPORT_WARN);
  assert_false(report_is_enabled(REPORT_INFO));
  assert_true(report_is_enabled(REPORT_WARN));
  capture_begin();
  report_event(REPORT_DEBUG, "no", NULL);
  report_event(REPORT_INFO, "no", NULL);
  assert_string_equal(capture_end(), "");
}

static void a_long_value_is_truncated_at_a_character_boundary(void **state) {
  (void)state;
  char value[5000];
  for (size_t i = 0; i + 2 < sizeof value; i += 2) memcpy(value + i, "\xC3\xA9", 2);
  value[4998] = '\0';
  memmove(value + 1, value, 4998);
  value[0] = 'x';
  capture_begin();
  report_event(REPORT_INFO, "m", "v", value, NULL);
  const char *line = after_timestamp(capture_end());
  assert_int_equal(strlen(line), strlen("INFO m v=") + 2047 + 1);
  assert_null(strchr(line, '"'));
}

static void errno_is_preserved(void **state) {
  (void)state;
  capture_begin();
  close(STDERR_FILENO); /* the write fails */
  errno = ENOENT;
  report_event(REPORT_ERROR, "m", NULL);
  assert_int_equal(errno, ENOENT);
  capture_end();
}

static void *write_lines(void *argument) {
  for (unsigned i = 0; i < 100; i++) report_event(REPORT_DEBUG, "line", "tag", argument, NULL);
  return NULL;
}

static void lines_of_threads_do_not_mix(void **state) {
  (void)state;
  report_set_level(REPORT_DEBUG);
  pthread_t threads[4];
  static char thread_names[4][2] = {"a", "b", "c", "d"};
  capture_begin();
  for (unsigned i = 0; i < 4; i++) pthread_create(&threads[i], NULL, write_lines, thread_names[i]);
  for (unsigned i = 0; i < 4; i++) pthread_join(threads[i], NULL);
  unsigned count = 0;
  for (char *line = strtok(capture_end(), "\n"); line; line = strtok(NULL, "\n"), count++) {
    const char *rest = after_timestamp(line);
    assert_memory_equal(rest, "DEBUG line tag=", 15);
    assert_int_equal(strlen(rest), 16);
  }
  assert_int_equal(count, 400);
}

static unsigned count_lines(const char *text) {
  unsigned count = 0;
  for (; (text = strchr(text, '\n')); text++) count++;
  return count;
}

static void repeated_messages_are_suppressed_and_counted(void **state) {
  (void)state;
  capture_begin();
  for (int i = 0; i < 1000; i++) {
    char reason[40];
    snprintf(reason, sizeof reason, "no room for block %d", i);
    report_event(REPORT_WARN, "flood", "reason", reason, "peer", "x", NULL);
  }
  report_write_repeats(false); /* nothing is due yet */
  report_event(REPORT_WARN, "flood", "reason", "another", NULL);
  report_event(REPORT_ERROR, "something else", "topic", "a", NULL);
  report_event(REPORT_ERROR, "something else", "topic", "b", NULL);
  for (int i = 0; i < 2; i++) report_event(REPORT_INFO, "reloaded", NULL);
  const char *text = capture_end();
  assert_int_equal(count_lines(text), 6);
  assert_non_null(strstr(text, "WARN flood reason=another\n"));
  assert_non_null(strstr(text, "ERROR something else topic=b\n"));

  capture_begin();
  report_write_repeats(true);
  report_write_repeats(true);
  report_event(REPORT_WARN, "another", NULL);
  const char *line = after_timestamp(capture_end());
  assert_int_equal(count_lines(line), 2);
  assert_memory_equal(line, "WARN flood suppressed=999 within_seconds=", 41);
  assert_non_null(strstr(line, " reason=\"no room for block 0\"\n"));
}

static void debug_level_disables_suppression(void **state) {
  (void)state;
  report_set_level(REPORT_DEBUG);
  capture_begin();
  for (int i = 0; i < 100; i++) report_event(REPORT_WARN, "flood", "reason", "x", NULL);
  assert_int_equal(count_lines(capture_end()), 100);
}

static void varying_the_reason_does_not_bypass_suppression(void **state) {
  (void)state;
  capture_begin();
  for (int i = 0; i < 2000; i++) {
    char reason[40] = "no ";
    for (int bit = 0; bit < 11; bit++) reason[3 + bit] = i >> bit & 1 ? 'x' : 'y';
    report_event(REPORT_INFO, "refused", "reason", reason, NULL);
  }
  assert_true(count_lines(capture_end()) < 200);
  capture_begin();
  report_write_repeats(true);
  assert_int_equal(count_lines(capture_end()), 1);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup(a_text_line_has_the_documented_format, reset),
      cmocka_unit_test_setup(a_line_has_no_password_and_no_control_character, reset),
      cmocka_unit_test_setup(a_message_cannot_break_the_line, reset),
      cmocka_unit_test_setup(a_json_line_is_one_object, reset),
      cmocka_unit_test_setup(levels_below_the_threshold_are_silent, reset),
      cmocka_unit_test_setup(a_long_value_is_truncated_at_a_character_boundary, reset),
      cmocka_unit_test_setup(errno_is_preserved, reset),
      cmocka_unit_test_setup(lines_of_threads_do_not_mix, reset),
      cmocka_unit_test_setup(repeated_messages_are_suppressed_and_counted, reset),
      cmocka_unit_test_setup(debug_level_disables_suppression, reset),
      cmocka_unit_test_setup(varying_the_reason_does_not_bypass_suppression, reset),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
