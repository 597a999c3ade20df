/* Housekeeping: leader election and the scheduling of two tasks, against a mock PostgreSQL. */
#include "cluster/housekeeping.h"

#include <ev.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/values.h"
#include "db_fixture.h"
#include "simulated_clock.h"
#include "unit.h"

enum {
  LOCK,
  PING,
  STORE_SETTINGS,
  LIST_TASKS,
  SET_SERIALIZABLE,
  STEP,
  CHECK_CLOCK
}; /* as in the module */

static struct config config;
static struct housekeeping *housekeeping;
static int64_t plain_interval_ms;
static unsigned committed_steps;

static void count_step(const PGresult *rows) {
  assert_int_equal(PQntuples(rows), 1);
  committed_steps++;
}

static int open_all(void **state) {
  (void)state;
  report_set_level(REPORT_ERROR + 1);
  db_fixture_begin();
  config = (struct config){.log_retention_hours = 77, .log_min_cleanable_dirty_ratio = 0.25};
  plain_interval_ms = 60000;
  committed_steps = 0;
  housekeeping = housekeeping_open(&(struct housekeeping_options){
      .database = &database, .config = &config, .on_committed = count_step});
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  housekeeping_close(housekeeping);
  db_fixture_end();
  return 0;
}

static void complete_lock(bool granted) {
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_bool(rows, 0, 0, granted);
  db_fixture_commit(first_connection, &rows, 1);
}

/* Commits the transaction in flight, whose last statement returns `rows`. */
static void complete(PGresult *rows) {
  PGresult *results[] = {NULL, rows};
  unsigned count = first_connection->sent[0].count;
  db_fixture_commit(first_connection, results + 2 - count, count);
}

static void complete_list(void) {
  PGresult *rows = db_fixture_result(5);
  for (int row = 0; row < 2; row++) {
    db_fixture_set_bytes(rows, row, 0, slice_text(row == 0 ? "plain" : "serializable"));
    db_fixture_set_int8(rows, row, 1, row == 0 ? plain_interval_ms : 60000);
    db_fixture_set_bool(rows, row, 2, row == 1);
    db_fixture_set_bool(rows, row, 3, false);
    db_fixture_set_bool(rows, row, 4, row == 0);
  }
  complete(rows);
}

static void become_leader(void) {
  complete_lock(true);
  complete_list();
}

static PGresult *step_result(int64_t done, bool more) {
  PGresult *rows = db_fixture_result(6);
  db_fixture_set_int8(rows, 0, 0, done);
  db_fixture_set_bool(rows, 0, 1, more);
  db_fixture_set_int8(rows, 0, 2, done * 10);
  db_fixture_set_int8(rows, 0, 3, done * 1000);
  return rows;
}

static void complete_step(int64_t done, bool more) {
  complete(step_result(done, more));
}

/* Runs the loop for up to 5 s until a transaction is in flight, and returns its first statement. */
static unsigned next_statement(void) {
  int64_t deadline = clock_monotonic_us() + 5000000;
  while (first_connection->in_flight == 0 && clock_monotonic_us() < deadline)
    ev_run(loop, EVRUN_ONCE);
  assert_true(first_connection->in_flight > 0);
  return first_connection->sent[0].calls[0].statement;
}

static void expect_step(const char *task) {
  assert_int_equal(next_statement(), strcmp(task, "serializable") == 0 ? SET_SERIALIZABLE : STEP);
  const struct sent *sent = &first_connection->sent[0];
  assert_slice_text(db_fixture_bytes(sent, sent->count - 1, 0), task);
}

static void expect_stored(const char *json) {
  assert_int_equal(next_statement(), STORE_SETTINGS);
  struct slice settings = db_fixture_bytes(&first_connection->sent[0], 0, 0);
  assert_non_null(memmem(settings.data, settings.length, json, strlen(json)));
}

static double total_of(const char *name, const char *task) {
  return metric_value(metric_with(metric_counter(name, "", "task", NULL), task, NULL));
}

static double steps_of(const char *task) {
  return total_of("pgcursus_housekeeping_steps_total", task);
}

static void a_broker_retries_the_leader_lock_every_second(void **state) {
  (void)state;
  assert_int_equal(first_connection->in_flight, 1); /* at once */
  int64_t start = clock_monotonic_us();
  ev_now_update(loop);
  complete_lock(false);
  assert_false(housekeeping_is_active(housekeeping));
  assert_int_equal(next_statement(), LIST_TASKS); /* without storing its settings */
  complete_list();
  assert_int_equal(first_connection->in_flight, 0);
  assert_int_equal(next_statement(), LOCK);
  assert_true(clock_monotonic_us() - start >= 900000);
  complete_lock(true);
  assert_true(housekeeping_is_active(housekeeping));
}

static void the_leader_stores_its_settings_and_then_runs_each_task(void **state) {
  (void)state;
  complete_lock(true);
  expect_stored("\"log_retention_hours\":77,");
  expect_stored("\"log_min_cleanable_dirty_ratio\":0.25,");
  complete_list();
  expect_step("plain");
  complete_step(3, false);
  assert_int_equal(first_connection->in_flight, 0); /* yields to the event loop first */
  expect_step("serializable");
  complete_step(0, false);
  ev_run(loop, EVRUN_NOWAIT);
  assert_int_equal(first_connection->in_flight, 0);
}

static void no_step_runs_until_the_settings_are_stored(void **state) {
  (void)state;
  complete_lock(false);
  complete_list();
  assert_int_equal(next_statement(), LOCK);
  complete_lock(true);
  db_fixture_fail(first_connection, 0, "55P03", "canceling statement due to lock timeout", "");
  assert_int_equal(next_statement(), STORE_SETTINGS);
}

static void a_step_can_report_that_work_is_due_earlier(void **state) {
  (void)state;
  become_leader();
  PGresult *rows = step_result(0, false);
  db_fixture_set_int8(rows, 0, 4, 300);
  complete(rows);
  expect_step("serializable");
  complete_step(0, false);
  expect_step("plain");
}

static void an_unfinished_task_runs_another_step(void **state) {
  (void)state;
  become_leader();
  complete_step(1, true);
  expect_step("serializable"); /* the other task is not starved */
  complete_step(0, false);
  expect_step("plain");
  complete_step(1, true);
  expect_step("plain");
  assert_int_equal(first_connection->in_flight, 1);
  complete_step(1, false);
}

static void removals_are_counted_only_after_the_commit(void **state) {
  (void)state;
  static const char rows[] = "pgcursus_housekeeping_rows_total";
  static const char records[] = "pgcursus_housekeeping_records_total";
  static const char bytes[] = "pgcursus_housekeeping_bytes_total";
  double rows_before = total_of(rows, "plain"), records_before = total_of(records, "plain");
  double bytes_before = total_of(bytes, "plain");
  become_leader();
  complete_step(3, true);
  expect_step("serializable");
  complete_step(5, false);
  expect_step("plain");
  db_fixture_fail(first_connection, 0, "40001", "a conflict", "");
  assert_int_equal((int)(total_of(rows, "plain") - rows_before), 3);
  assert_int_equal((int)(total_of(records, "plain") - records_before), 30);
  assert_int_equal((int)(total_of(bytes, "plain") - bytes_before), 3000);
  assert_int_equal(committed_steps, 2);
}

static void an_interval_counts_from_the_last_step(void **state) {
  (void)state;
  plain_interval_ms = 200;
  become_leader();
  complete_step(0, false);
  int64_t start = clock_monotonic_us();
  ev_now_update(loop);
  expect_step("serializable");
  complete_step(0, false);
  expect_step("plain");
  assert_true(clock_monotonic_us() - start >= 190000);
}

static void a_lock_conflict_is_retried_sooner_than_an_error(void **state) {
  (void)state;
  become_leader();
  double before = steps_of("plain");
  db_fixture_fail(first_connection, 0, "55P03", "canceling statement due to lock timeout", "");
  expect_step("serializable");
  db_fixture_fail(first_connection, 0, "XX000", "something is broken", "");
  expect_step("plain"); /* well before its interval elapses */
  assert_true(steps_of("plain") - before == 1);
  complete_step(0, false);
  ev_run(loop, EVRUN_NOWAIT);
  assert_int_equal(first_connection->in_flight, 0);
}

static void a_lost_connection_ends_leadership(void **state) {
  (void)state;
  become_leader();
  assert_true(housekeeping_is_active(housekeeping));
  db_fixture_lose(first_connection); /* in the middle of a step */
  assert_false(housekeeping_is_active(housekeeping));
  db_fixture_make_down(first_connection);
  db_fixture_make_ready(first_connection);
  assert_int_equal(next_statement(), LOCK);
  complete_lock(false);
  assert_false(housekeeping_is_active(housekeeping));
}

static void the_leader_stores_a_new_configuration(void **state) {
  (void)state;
  become_leader();
  struct config changed = config;
  changed.log_retention_hours = 5;
  housekeeping_set_config(housekeeping, &changed);
  complete_step(0, false);
  expect_stored("\"log_retention_hours\":5,");
}

static void complete_ping(const char *dormant_task) {
  assert_int_equal(next_statement(), CHECK_CLOCK);
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_bytes(rows, 0, 0, slice_text(dormant_task));
  complete(rows);
}

static void a_dormant_task_sleeps_in_a_busy_broker_until_a_ping_omits_it(void **state) {
  (void)state;
  plain_interval_ms = 200;
  become_leader();
  housekeeping_wake(housekeeping);
  complete_step(0, false);
  complete_ping("plain");
  expect_step("serializable");
  complete_step(0, false);
  complete_ping("plain"); /* five of its intervals later */
  housekeeping_wake(housekeeping);
  assert_int_equal(first_connection->in_flight, 1);
  complete_ping("another");
  expect_step("plain");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_all, close_all)

int main(void) {
  simulated_clock_skip_sleeps();
  const struct CMUnitTest tests[] = {
      TEST(a_broker_retries_the_leader_lock_every_second),
      TEST(the_leader_stores_its_settings_and_then_runs_each_task),
      TEST(a_dormant_task_sleeps_in_a_busy_broker_until_a_ping_omits_it),
      TEST(no_step_runs_until_the_settings_are_stored),
      TEST(a_step_can_report_that_work_is_due_earlier),
      TEST(an_unfinished_task_runs_another_step),
      TEST(removals_are_counted_only_after_the_commit),
      TEST(an_interval_counts_from_the_last_step),
      TEST(a_lock_conflict_is_retried_sooner_than_an_error),
      TEST(a_lost_connection_ends_leadership),
      TEST(the_leader_stores_a_new_configuration),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
