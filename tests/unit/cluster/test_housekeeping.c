/* Housekeeping: leader election and following a plan, against a mock PostgreSQL.
 * tests/sql/cluster/housekeeping_schedule.sql tests the plans. */
#include "cluster/housekeeping.h"

#include <ev.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/values.h"
#include "db_fixture.h"
#include "simulated_clock.h"
#include "unit.h"

/* As in the module. */
enum { LOCK, STORE_SETTINGS, LIST_TASKS, SET_SERIALIZABLE, STEP, CHECK_CLOCK, CHECK, NOTE_FAILURE };
enum { SCHEDULE, NOW, IS_IDLE, TASK, SQLSTATE };

static struct config config;
static struct housekeeping *housekeeping;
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
  PGresult *rows = db_fixture_result(3);
  for (int row = 0; row < 2; row++) {
    db_fixture_set_bytes(rows, row, 0, slice_text(row == 0 ? "plain" : "serializable"));
    db_fixture_set_bool(rows, row, 1, row == 1);
    db_fixture_set_bool(rows, row, 2, row == 0);
  }
  complete(rows);
}

/* Commits a step that has removed `done` rows, or a check. The plan is to run `task`, or a check if
 * that is NULL. */
static void complete_plan(int64_t done, const char *task, int64_t wait_us) {
  PGresult *rows = db_fixture_result(6);
  db_fixture_set_bytes(rows, 0, 0, slice_text(task ? task : "check"));
  if (task) db_fixture_set_bytes(rows, 0, 1, slice_text(task));
  db_fixture_set_int8(rows, 0, 2, wait_us);
  db_fixture_set_int8(rows, 0, 3, done);
  db_fixture_set_int8(rows, 0, 4, done * 10);
  db_fixture_set_int8(rows, 0, 5, done * 1000);
  complete(rows);
}

/* Ends with a step of "plain" in flight. */
static void become_leader(void) {
  complete_lock(true);
  complete_list();
  complete_plan(0, "plain", 0);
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
  assert_slice_text(db_fixture_bytes(sent, sent->count - 1, TASK), task);
  assert_slice_text(db_fixture_bytes(sent, sent->count - 1, SCHEDULE), task);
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

static void the_leader_stores_its_settings_and_then_follows_the_plan(void **state) {
  (void)state;
  complete_lock(true);
  expect_stored("\"log_retention_hours\":77,");
  expect_stored("\"log_min_cleanable_dirty_ratio\":0.25,");
  complete_list();
  assert_int_equal(next_statement(), CHECK_CLOCK);
  assert_null(first_connection->sent[0].calls[1].parameters[SCHEDULE].data);
  complete_plan(0, "plain", 0);
  expect_step("plain");
  int64_t start = clock_monotonic_us();
  ev_now_update(loop);
  complete_plan(3, "serializable", 200000);
  expect_step("serializable");
  assert_true(clock_monotonic_us() - start >= 190000);
  complete_plan(0, NULL, 1000);
  assert_int_equal(next_statement(), CHECK_CLOCK);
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

static void removals_are_counted_only_after_the_commit(void **state) {
  (void)state;
  static const char rows[] = "pgcursus_housekeeping_rows_total";
  static const char records[] = "pgcursus_housekeeping_records_total";
  static const char bytes[] = "pgcursus_housekeeping_bytes_total";
  double rows_before = total_of(rows, "plain"), records_before = total_of(records, "plain");
  double bytes_before = total_of(bytes, "plain");
  become_leader();
  complete_plan(3, "serializable", 0);
  expect_step("serializable");
  complete_plan(5, "plain", 0);
  expect_step("plain");
  db_fixture_fail(first_connection, 0, "40001", "a conflict", "");
  assert_int_equal((int)(total_of(rows, "plain") - rows_before), 3);
  assert_int_equal((int)(total_of(records, "plain") - records_before), 30);
  assert_int_equal((int)(total_of(bytes, "plain") - bytes_before), 3000);
  assert_int_equal(committed_steps, 2);
}

static void the_plan_learns_of_a_failed_step(void **state) {
  (void)state;
  become_leader();
  double before = steps_of("plain");
  db_fixture_fail(first_connection, 0, "55P03", "canceling statement due to lock timeout", "");
  assert_true(steps_of("plain") - before == 1);
  for (int attempt = 0; attempt < 2; attempt++) {
    assert_int_equal(next_statement(), NOTE_FAILURE);
    assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 0, TASK), "plain");
    assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 0, SQLSTATE), "55P03");
    db_fixture_fail(first_connection, 0, "XX000", "something is broken", "");
    assert_int_equal(first_connection->in_flight, 0); /* after a pause */
  }
}

static void the_steps_continue_if_the_check_fails(void **state) {
  (void)state;
  become_leader();
  housekeeping_wake(housekeeping);
  complete_plan(0, "plain", 0);
  assert_int_equal(next_statement(), CHECK_CLOCK);
  db_fixture_fail(first_connection, 0, "53100", "could not extend file", "");
  assert_int_equal(next_statement(), NOTE_FAILURE);
  assert_null(first_connection->sent[0].calls[0].parameters[TASK].data);
  complete_plan(0, "plain", 0);
  expect_step("plain");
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
  complete_plan(0, "plain", 0);
  expect_stored("\"log_retention_hours\":5,");
}

static void waking_the_leader_ends_its_wait_with_a_check(void **state) {
  (void)state;
  become_leader();
  complete_plan(0, "plain", 3000000);
  assert_int_equal(first_connection->in_flight, 0);
  housekeeping_wake(housekeeping);
  assert_int_equal(first_connection->in_flight, 1);
  assert_int_equal(next_statement(), CHECK_CLOCK);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_all, close_all)

int main(void) {
  simulated_clock_skip_sleeps();
  const struct CMUnitTest tests[] = {
      TEST(a_broker_retries_the_leader_lock_every_second),
      TEST(the_leader_stores_its_settings_and_then_follows_the_plan),
      TEST(waking_the_leader_ends_its_wait_with_a_check),
      TEST(no_step_runs_until_the_settings_are_stored),
      TEST(removals_are_counted_only_after_the_commit),
      TEST(the_plan_learns_of_a_failed_step),
      TEST(the_steps_continue_if_the_check_fails),
      TEST(a_lost_connection_ends_leadership),
      TEST(the_leader_stores_a_new_configuration),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
