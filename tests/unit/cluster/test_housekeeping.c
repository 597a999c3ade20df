/* Housekeeping: consistency of the task table, leader election and task scheduling. */
#include "cluster/housekeeping.h"

#include <ev.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/values.h"
#include "db_fixture.h"
#include "simulated_clock.h"
#include "unit.h"

static void each_task_has_a_unique_name_and_an_interval(void **state) {
  (void)state;
  assert_true(housekeeping_task_count > 0);
  for (unsigned i = 0; i < housekeeping_task_count; i++) {
    const struct housekeeping_task *task = &housekeeping_tasks[i];
    assert_true(task->name[strspn(task->name, "abcdefghijklmnopqrstuvwxyz_")] == '\0');
    assert_int_equal(task->interval.type, DB_INT8);
    for (unsigned j = 0; j < i; j++)
      assert_string_not_equal(task->name, housekeeping_tasks[j].name);
  }
}

static void a_task_has_a_setting_for_each_parameter_and_no_other(void **state) {
  (void)state;
  for (unsigned i = 0; i < housekeeping_task_count; i++) {
    const struct housekeeping_task *task = &housekeeping_tasks[i];
    unsigned settings = 0;
    while (settings < HOUSEKEEPING_MAX_PARAMETERS && task->parameters[settings].type) settings++;
    for (unsigned j = 1; j <= HOUSEKEEPING_MAX_PARAMETERS; j++) {
      char placeholder[8];
      snprintf(placeholder, sizeof placeholder, "$%u", j);
      assert_int_equal(strstr(task->statement, placeholder) != NULL, j <= settings);
    }
    const char *columns = task->counts_removed
                              ? "SELECT done, more, records, bytes FROM pgcursus_internal."
                          : task->reports_due  ? "SELECT done, more, due_ms FROM pgcursus_internal."
                          : task->on_committed ? "SELECT done, more, "
                                               : "SELECT done, more FROM pgcursus_internal.";
    assert_non_null(strstr(task->statement, columns));
  }
}

/* ---- two tasks against a mock PostgreSQL ---- */

enum { PLAIN = 3, SERIALIZABLE = 4 }; /* statement indexes, after the built-in ones */

static struct config config;
static char policy[] = "compact";
static struct housekeeping *housekeeping;

static const struct housekeeping_task tasks[] = {
    {.name = "plain",
     .statement = "SELECT done, more, records, bytes FROM pgcursus.plain($1, $2)",
     .interval = {offsetof(struct config, log_retention_check_interval_ms), DB_INT8},
     .parameters = {{offsetof(struct config, log_retention_hours), DB_INT8},
                    {offsetof(struct config, log_cleanup_policy), DB_TEXT}},
     .counts_removed = true},
    {.name = "serializable",
     .statement = "SELECT done, more FROM pgcursus.serializable()",
     .interval = {offsetof(struct config, log_compaction_check_interval_ms), DB_INT8},
     .is_serializable = true},
};

static int open_all(void **state) {
  (void)state;
  report_set_level(REPORT_ERROR + 1);
  db_fixture_begin();
  config = (struct config){.log_retention_check_interval_ms = 60000,
                           .log_compaction_check_interval_ms = 60000,
                           .log_retention_hours = 77,
                           .log_cleanup_policy = policy};
  housekeeping = housekeeping_open(&(struct housekeeping_options){
      .database = &database, .config = &config, .tasks = tasks, .task_count = 2});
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

static void complete_step(int64_t done, bool more) {
  PGresult *rows = db_fixture_result(4);
  db_fixture_set_int8(rows, 0, 0, done);
  db_fixture_set_bool(rows, 0, 1, more);
  db_fixture_set_int8(rows, 0, 2, done * 10);
  db_fixture_set_int8(rows, 0, 3, done * 1000);
  PGresult *results[] = {NULL, rows}; /* the first call sets the isolation level */
  unsigned count = first_connection->sent[0].count;
  db_fixture_commit(first_connection, results + 2 - count, count);
}

/* Runs the loop for up to `seconds` until a statement is in flight, and returns its index. */
static unsigned next_statement(double seconds) {
  int64_t deadline = clock_monotonic_us() + (int64_t)(seconds * 1e6);
  while (first_connection->in_flight == 0 && clock_monotonic_us() < deadline)
    ev_run(loop, EVRUN_ONCE);
  assert_true(first_connection->in_flight > 0);
  const struct sent *sent = &first_connection->sent[0];
  return sent->calls[sent->count - 1].statement;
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
  assert_int_equal(first_connection->in_flight, 0);
  assert_int_equal(next_statement(5), 0);
  assert_true(clock_monotonic_us() - start >= 900000);
  complete_lock(true);
  assert_true(housekeeping_is_active(housekeeping));
}

static void each_task_runs_with_its_settings_on_becoming_leader(void **state) {
  (void)state;
  complete_lock(true);
  assert_int_equal(next_statement(1), PLAIN);
  assert_int_equal(db_fixture_number(&first_connection->sent[0], 0, 0), 77);
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 0, 1), "compact");
  complete_step(3, false);
  assert_int_equal(first_connection->in_flight, 0); /* yields to the event loop first */
  assert_int_equal(next_statement(5), SERIALIZABLE);
  assert_int_equal(first_connection->sent[0].count, 2); /* preceded by the isolation level */
  complete_step(0, false);
  ev_run(loop, EVRUN_NOWAIT);
  assert_int_equal(first_connection->in_flight, 0);
}

static void an_unfinished_task_runs_another_step(void **state) {
  (void)state;
  complete_lock(true);
  complete_step(1, true);
  assert_int_equal(next_statement(5), SERIALIZABLE); /* the other task is not starved */
  complete_step(0, false);
  assert_int_equal(next_statement(5), PLAIN);
  complete_step(1, true);
  assert_int_equal(next_statement(5), PLAIN);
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
  complete_lock(true);
  complete_step(3, true);
  assert_int_equal(next_statement(5), SERIALIZABLE);
  complete_step(5, false);
  assert_int_equal(next_statement(5), PLAIN);
  db_fixture_fail(first_connection, 0, "40001", "a conflict", "");
  assert_int_equal((int)(total_of(rows, "plain") - rows_before), 3);
  assert_int_equal((int)(total_of(records, "plain") - records_before), 30);
  assert_int_equal((int)(total_of(bytes, "plain") - bytes_before), 3000);
}

static void an_interval_counts_from_the_last_step(void **state) {
  (void)state;
  config.log_retention_check_interval_ms = 200;
  complete_lock(true);
  complete_step(0, false);
  int64_t start = clock_monotonic_us();
  ev_now_update(loop);
  assert_int_equal(next_statement(5), SERIALIZABLE);
  complete_step(0, false);
  assert_int_equal(next_statement(5), PLAIN);
  assert_true(clock_monotonic_us() - start >= 190000);
}

static void a_lock_conflict_is_retried_sooner_than_an_error(void **state) {
  (void)state;
  complete_lock(true);
  double before = steps_of("plain");
  db_fixture_fail(first_connection, 0, "55P03", "canceling statement due to lock timeout", "");
  assert_int_equal(next_statement(5), SERIALIZABLE);
  db_fixture_fail(first_connection, 0, "XX000", "something is broken", "");
  assert_int_equal(next_statement(5), PLAIN); /* well before its interval elapses */
  assert_true(steps_of("plain") - before == 1);
  complete_step(0, false);
  ev_run(loop, EVRUN_NOWAIT);
  assert_int_equal(first_connection->in_flight, 0);
}

static void a_lost_connection_ends_leadership(void **state) {
  (void)state;
  complete_lock(true);
  assert_true(housekeeping_is_active(housekeeping));
  db_fixture_lose(first_connection); /* in the middle of a step */
  assert_false(housekeeping_is_active(housekeeping));
  db_fixture_make_down(first_connection);
  db_fixture_make_ready(first_connection);
  assert_int_equal(next_statement(1), 0);
  complete_lock(false);
  assert_false(housekeeping_is_active(housekeeping));
}

static void a_new_configuration_applies_from_the_next_step(void **state) {
  (void)state;
  struct config changed = config;
  changed.log_retention_hours = 5;
  housekeeping_set_config(housekeeping, &changed);
  complete_lock(true);
  assert_int_equal(db_fixture_number(&first_connection->sent[0], 0, 0), 5);
  housekeeping_set_config(housekeeping, &config);
  complete_step(0, false);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_all, close_all)

int main(void) {
  simulated_clock_skip_sleeps();
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(each_task_has_a_unique_name_and_an_interval),
      cmocka_unit_test(a_task_has_a_setting_for_each_parameter_and_no_other),
      TEST(a_broker_retries_the_leader_lock_every_second),
      TEST(each_task_runs_with_its_settings_on_becoming_leader),
      TEST(an_unfinished_task_runs_another_step),
      TEST(removals_are_counted_only_after_the_commit),
      TEST(an_interval_counts_from_the_last_step),
      TEST(a_lock_conflict_is_retried_sooner_than_an_error),
      TEST(a_lost_connection_ends_leadership),
      TEST(a_new_configuration_applies_from_the_next_step),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
