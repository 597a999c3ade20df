/* Comparisons and pattern matches stop when their result is no longer needed. */
#include <sys/socket.h>
#include <unistd.h>

#include "base/cancellation.h"
#include "base/regex.h"
#include "schema_fixture.h"
#include "unit.h"

/* Whether a schema that reads itself is found to do so. */
static bool is_completed(const struct cancellation *cancellation) {
  struct schema *schema = parse_schema(SCHEMA_JSON, "{'properties':{'a':{}}}", NULL, 0);
  struct buffer reasons = {0};
  bool reads = schema_reads_until(schema, schema, cancellation, &reasons);
  buffer_release(&reasons);
  schema_free(schema);
  return reads;
}

static void a_comparison_stops_at_the_deadline_or_on_request(void **state) {
  (void)state;
  assert_true(is_completed(&(struct cancellation){.deadline_us = INT64_MAX}));
  assert_false(is_completed(&(struct cancellation){.deadline_us = 0}));
  assert_false(
      is_completed(&(struct cancellation){.deadline_us = INT64_MAX, .is_requested = true}));
}

static void a_comparison_stops_when_the_client_disconnects(void **state) {
  (void)state;
  int sockets[2];
  assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
  const struct cancellation cancellation = {.deadline_us = INT64_MAX, .socket = sockets[0]};
  assert_int_equal(write(sockets[1], "x", 1), 1); /* a pipelined request is not a disconnect */
  assert_true(is_completed(&cancellation));
  close(sockets[1]);
  assert_false(is_completed(&cancellation));
  close(sockets[0]);
}

static void a_comparison_stops_at_shutdown(void **state) {
  (void)state;
  cancellation_set_process_deadline(0);
  assert_false(is_completed(&(struct cancellation){.deadline_us = INT64_MAX}));
  cancellation_set_process_deadline(INT64_MAX);
}

static void a_match_stops_although_it_has_steps_left(void **state) {
  (void)state;
  struct arena arena = {0};
  const struct regex *regex = regex_compile(&arena, slice_text("(a|aa)*[^ab]"), REGEX_KAFKA);
  struct slice text = slice_text("aaaaaaaaaaaaaaaaaaaaaaab");
  struct regex_budget budget = {.steps = SIZE_MAX};
  assert_int_equal(regex_match(regex, text, &budget), REGEX_NO_MATCH);
  budget.cancellation = &(struct cancellation){.deadline_us = 0};
  assert_int_equal(regex_match(regex, text, &budget), REGEX_GAVE_UP);
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_comparison_stops_at_the_deadline_or_on_request),
      cmocka_unit_test(a_comparison_stops_when_the_client_disconnects),
      cmocka_unit_test(a_comparison_stops_at_shutdown),
      cmocka_unit_test(a_match_stops_although_it_has_steps_left),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
