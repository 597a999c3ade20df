/* Registration of the groups in static_consumer_groups, and its retries. */
#include "group/configured_groups.h"

#include <ev.h>

#include "base/report.h"
#include "db/control.h"
#include "simulated_clock.h"
#include "unit.h"

static struct control_call *sent[16];
static unsigned sent_count;
static struct ev_loop *loop;
static struct configured_groups *configured;

void control_submit(struct control *control, struct control_call *call,
                    const struct db_value *values) {
  assert_null(control);
  assert_true(values[0].bytes.length > 0);
  sent[sent_count++] = call;
}

/* Completes the oldest call. */
static void complete(enum control_status status, const char *code) {
  assert_true(sent_count > 0);
  struct control_call *call = sent[0];
  memmove(sent, sent + 1, --sent_count * sizeof *sent);
  const struct control_result result = {.status = status, .code = code, .detail = ""};
  call->on_done(call, &result);
}

static int open_groups(void **state) {
  (void)state;
  static struct config_group_topic topics[] = {{"a", 0}, {"b", 4}};
  static struct config_group groups[] = {{"g", 1, topics, 2}, {"h", 1, topics, 1}};
  sent_count = 0;
  loop = ev_loop_new(EVFLAG_AUTO);
  configured = configured_groups_open(loop, NULL, &(struct config_groups){groups, 2});
  return 0;
}

static int close_groups(void **state) {
  (void)state;
  configured_groups_stop(configured);
  while (sent_count) complete(CONTROL_UNAVAILABLE, "stopping");
  configured_groups_free(configured);
  configured_groups_free(NULL);
  ev_loop_destroy(loop);
  return 0;
}

static void note(const char *topic) {
  configured_groups_note_topic(configured, slice_text(topic));
}

static void registration_is_complete_once_each_group_has_a_result(void **state) {
  (void)state;
  assert_int_equal(sent_count, 2);
  complete(CONTROL_REJECTED, "topic_not_found");
  assert_false(configured_groups_are_settled(configured));
  complete(CONTROL_OK, "");
  assert_true(configured_groups_are_settled(configured));
}

static void a_rejected_group_is_retried_when_one_of_its_topics_changes(void **state) {
  (void)state;
  complete(CONTROL_REJECTED, "topic_not_found");
  complete(CONTROL_OK, "");
  note("c");
  assert_int_equal(sent_count, 0);
  note("b");
  assert_int_equal(sent_count, 1);
  complete(CONTROL_REJECTED, "topic_not_found");
  assert_int_equal(sent_count, 0);
  note(""); /* any topic may have changed */
  assert_int_equal(sent_count, 1);
  complete(CONTROL_OK, "");
  note("a");
  assert_int_equal(sent_count, 0); /* both are registered */
}

static void a_change_during_the_call_is_not_missed(void **state) {
  (void)state;
  note("a");
  complete(CONTROL_REJECTED, "topic_not_found");
  complete(CONTROL_OK, "");
  assert_int_equal(sent_count, 1);
  complete(CONTROL_REJECTED, "topic_not_found");
  assert_int_equal(sent_count, 0);
}

static void registration_is_retried_while_postgresql_is_unavailable(void **state) {
  (void)state;
  complete(CONTROL_UNAVAILABLE, "down");
  complete(CONTROL_TIMED_OUT, "slow");
  assert_int_equal(sent_count, 0);
  assert_false(configured_groups_are_settled(configured));
  while (sent_count < 2) ev_run(loop, EVRUN_ONCE);
  complete(CONTROL_OK, "");
  complete(CONTROL_FAILED, "broken");
  assert_true(configured_groups_are_settled(configured));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_groups, close_groups)

int main(void) {
  simulated_clock_skip_sleeps();
  report_set_level(REPORT_ERROR + 1);
  const struct CMUnitTest tests[] = {
      TEST(registration_is_complete_once_each_group_has_a_result),
      TEST(a_rejected_group_is_retried_when_one_of_its_topics_changes),
      TEST(a_change_during_the_call_is_not_missed),
      TEST(registration_is_retried_while_postgresql_is_unavailable),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
