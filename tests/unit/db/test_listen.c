/* The LISTEN connection against a mock PostgreSQL: errors, health checks and detection of
 * transaction pooling. */
#include <ev.h>

#include "base/report.h"
#include "db/listen.h"
#include "db/primary.h"
#include "db_fixture.h"
#include "simulated_clock.h"
#include "unit.h"

static struct listen *listener;
static unsigned changes;
static bool listening;

static void on_change(void *owner, bool is_listening) {
  (void)owner;
  changes++;
  listening = is_listening;
}

static void on_notify(void *owner, const char *channel, const char *payload) {
  (void)owner;
  (void)channel;
  (void)payload;
}

static int set_up(void **state) {
  (void)state;
  report_set_level(REPORT_ERROR);
  db_fixture_begin();
  changes = db_fixture_probes = 0;
  listening = false;
  listener = listen_open(&(struct listen_options){
      .database = &database, .on_notify = on_notify, .on_change = on_change});
  return 0;
}

static int tear_down(void **state) {
  (void)state;
  health.stopping = true;
  listen_close(listener);
  db_fixture_end();
  return 0;
}

/* Commits the batch in flight. The health check reports `process` as its backend PID. */
static void commit(int32_t process) {
  PGresult *results[2] = {NULL};
  unsigned count = first_connection->sent[0].count;
  results[count - 1] = db_fixture_result(3);
  db_fixture_set_int4(results[count - 1], 0, 0, 1000);
  db_fixture_set_int4(results[count - 1], 0, 1, process);
  db_fixture_set_bool(results[count - 1], 0, 2, false);
  db_fixture_commit(first_connection, results, count);
}

/* Runs the loop until the next health check is sent. */
static void wait_for_check(void) {
  run_until(first_connection->in_flight);
}

static void listen_is_sent_once_connected(void **state) {
  (void)state;
  db_fixture_make_ready(first_connection);
  assert_int_equal(first_connection->sent[0].count, 2);
  assert_false(listening);
  commit(77);
  assert_true(listening);
  wait_for_check();
  assert_int_equal(first_connection->sent[0].count, 1); /* no second LISTEN */
  commit(77);
  db_fixture_lose(first_connection);
  assert_false(listening);
  assert_int_equal(changes, 2);
}

static void a_failed_listen_is_retried_and_does_not_affect_readiness(void **state) {
  (void)state;
  db_fixture_make_ready(first_connection);
  db_fixture_fail(first_connection, 0, "58P01", "could not access status of transaction 1", "");
  assert_false(listening);
  assert_true(db_health_is_ready(&health));
  wait_for_check();
  assert_int_equal(first_connection->sent[0].count, 2);
  commit(77);
  assert_true(listening);
}

static void a_changed_backend_pid_fails_readiness(void **state) {
  (void)state;
  db_fixture_make_ready(first_connection);
  commit(77);
  assert_true(db_health_is_ready(&health));
  wait_for_check();
  commit(78);
  assert_false(db_health_is_ready(&health));
  assert_false(listening);
  assert_non_null(strstr(db_health_text(&health), "pooler"));
  db_fixture_lose(first_connection); /* the pooler was reconfigured */
  db_fixture_make_ready(first_connection);
  commit(79);
  assert_true(db_health_is_ready(&health));
  assert_true(listening);
}

static void a_stalled_health_check_probes_for_a_new_primary(void **state) {
  (void)state;
  db_fixture_make_ready(first_connection);
  commit(77);
  wait_for_check();
  assert_int_equal(db_fixture_probes, 0);
  run_until(db_fixture_probes);
  assert_int_equal(first_connection->in_flight, 1); /* the check is still pending */
  assert_true(listening);
  commit(77);
  wait_for_check();
  assert_int_equal(db_fixture_probes, 1);
}

int main(void) {
  simulated_clock_skip_sleeps();
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(listen_is_sent_once_connected, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_failed_listen_is_retried_and_does_not_affect_readiness,
                                      set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_changed_backend_pid_fails_readiness, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_stalled_health_check_probes_for_a_new_primary, set_up,
                                      tear_down),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
