/* The stats collector: when it queries PostgreSQL, and how results are cached and exported. */
#include "cluster/stats.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "db/control.h"
#include "db_fixture.h"
#include "unit.h"

static struct control *control;
static struct stats *stats;
static int64_t appended, backlog;

static int begin(void **state) {
  (void)state;
  db_fixture_begin();
  control = control_open(&(struct control_options){
      .database = &database,
      .connections = {[CONTROL_READ_COMMITTED] = 1, [CONTROL_SNAPSHOT] = 1}});
  db_fixture_connect();
  stats = stats_open(control, 2);
  return 0;
}

static int end(void **state) {
  (void)state;
  stats_stop(stats);
  control_close(control);
  stats_close(stats);
  db_fixture_end();
  return 0;
}

/* The connection on which a statement is in flight, or NULL. */
static struct db_connection *running(const char *name) {
  run_iteration();
  for (unsigned i = 0; i < db_fixture_count; i++) {
    const struct db_connection *connection = db_fixture[i];
    if (connection->in_flight == 0) continue;
    unsigned statement = connection->sent[0].calls[0].statement;
    if (strcmp(connection->options.statements[statement].name, name) == 0) return db_fixture[i];
  }
  return NULL;
}

static void respond(const char *name, PGresult *rows) {
  struct db_connection *connection = running(name);
  assert_non_null(connection);
  db_fixture_commit(connection, &rows, 1);
}

static unsigned count_queries(void) {
  run_iteration();
  return db_fixture[0]->batches + db_fixture[1]->batches;
}

static void add_group(PGresult *rows, int row, const char *group, int partition, int lag,
                      double waits_seconds) {
  uint64_t bits;
  memcpy(&bits, &waits_seconds, sizeof bits);
  db_fixture_set_bytes(rows, row, 0, slice_text(group));
  db_fixture_set_bytes(rows, row, 1, slice_text("orders"));
  db_fixture_set_int4(rows, row, 2, partition);
  db_fixture_set_int8(rows, row, 3, lag);
  db_fixture_set_int8(rows, row, 4, (int64_t)bits);
  db_fixture_set_int8(rows, row, 5, 7);
  db_fixture_set_bool(rows, row, 8, true);
}

static void respond_to_server(void) {
  PGresult *server = db_fixture_result(13);
  db_fixture_set_int4(server, 0, 0, 30);
  db_fixture_set_int4(server, 0, 1, 97);
  db_fixture_set_int8(server, 0, 2, 1 << 20);
  db_fixture_set_int8(server, 0, 8, 4096);
  respond("stats_server", server);
}

static void respond_to_vital(void) {
  PGresult *schedules = db_fixture_result(4);
  db_fixture_set_int4(schedules, 0, 0, 2);
  respond_to_server();
  respond("stats_brokers", db_fixture_result(7));
  respond("stats_schedules", schedules);
}

static void respond_to_lag(int lag) {
  PGresult *groups = db_fixture_result(10);
  add_group(groups, 0, "bills", 0, 1, 0.5);
  add_group(groups, 1, "bills", 1, lag, 90);
  add_group(groups, 2, "mails", 0, 0, 0);
  db_fixture_set_bool(groups, 2, 8, false); /* beyond the limit */
  respond("stats_groups", groups);
}

static void respond_to_the_rest(void) {
  PGresult *topics = db_fixture_result(15), *remote = db_fixture_result(5);
  static const char *const names[] = {"ideas", "orders", "trials"};
  for (int i = 0; i < 3; i++) {
    db_fixture_set_bytes(topics, i, 0, slice_text(names[i]));
    db_fixture_set_int8(topics, i, 2, 500);
    db_fixture_set_int8(topics, i, 3, i ? 64000 : 10);
    db_fixture_set_int8(topics, i, 4, appended);
    db_fixture_set_int8(topics, i, 14, i ? 0 : backlog);
  }
  db_fixture_set_int8(remote, 0, 0, 3);
  respond("stats_summaries", db_fixture_result(12));
  respond("stats_remote", remote);
  respond("stats_topics", topics);
}

static void respond_to_all(int lag) {
  respond_to_vital();
  respond_to_lag(lag);
  respond_to_the_rest();
}

static char *metrics(void) {
  struct buffer out = {0};
  stats_write_metrics(stats, &out);
  buffer_append_u8(&out, '\0');
  return (char *)out.data;
}

static void stats_are_collected_only_on_demand(void **state) {
  (void)state;
  assert_int_equal(count_queries(), 0);
  assert_null(stats_latest(stats, 0));
  assert_null(stats_latest(stats, 0)); /* starts no second collection */
  respond_to_all(20);
  assert_int_equal(count_queries(), 7);
  assert_non_null(stats_latest(stats, 60000000));
  assert_int_equal(count_queries(), 7);
}

static void lag_is_exported_by_partition_and_its_age_by_topic(void **state) {
  (void)state;
  char *text = metrics();
  assert_null(strstr(text, "pgcursus_group_lag"));
  free(text);
  respond_to_all(20);
  text = metrics();
  assert_non_null(strstr(
      text, "pgcursus_group_lag_records{group=\"bills\",topic=\"orders\",partition=\"1\"} 20\n"));
  assert_non_null(strstr(text,
                         "pgcursus_group_lag_seconds{group=\"bills\",topic=\"orders\"} 90\n"
                         "pgcursus_group_lag_seconds{group=\"mails\",topic=\"orders\"} 0\n"));
  assert_non_null(strstr(text, "pgcursus_topic_bytes{topic=\"orders\"} 64000\n"));
  assert_null(strstr(text, "records{group=\"mails\""));
  assert_null(strstr(text, "ideas")); /* the smallest of three */
  assert_non_null(strstr(text, "pgcursus_metrics_omitted_series 6\n"));
  assert_non_null(strstr(text, "pgcursus_postgresql_connections 30\n"));
  assert_non_null(strstr(text, "pgcursus_storage_bytes 4096\n"));
  assert_non_null(strstr(text, "pgcursus_remote_overdue_deletions 3\n"));
  free(text);
}

static const struct stats_results *shown;

static void show(struct stats_wait *wait, const struct stats_results *results) {
  (void)wait;
  shown = results;
}

static bool has_metric(const char *sample) {
  char *text = metrics();
  bool is_found = strstr(text, sample) != NULL;
  free(text);
  return is_found;
}

static void the_limit_hides_no_topic_with_a_compaction_backlog(void **state) {
  (void)state;
  backlog = 5;
  stats_latest(stats, 0);
  respond_to_all(20);
  assert_true(has_metric("pgcursus_compaction_backlog_bytes{topic=\"ideas\"} 5\n"));
  backlog = 0;
}

static void vital_statistics_are_refreshed_while_a_slow_one_runs(void **state) {
  (void)state;
  stats_latest(stats, 0);
  respond_to_vital();
  assert_true(has_metric("pgcursus_disk_full 0\n"));
  assert_true(has_metric("pgcursus_statistics_age_seconds{statistic=\"lag\"}"));
  /* The pause after a query has no timer that would end run_until(). */
  int64_t limit_us = clock_monotonic_us() + 20000000;
  while (!running("stats_server") && !running("stats_brokers") && !running("stats_schedules")) {
    assert_non_null(stats_vital(stats, 0));
    assert_true(clock_monotonic_us() < limit_us);
  }
  assert_non_null(running("stats_groups"));
}

static void a_failure_keeps_the_cached_statistic_and_stops_no_other(void **state) {
  (void)state;
  stats_latest(stats, 0);
  respond_to_all(20);
  struct stats_wait wait = {.on_done = show};
  stats_wait(stats, &wait, clock_monotonic_us());
  db_fixture_fail(running("stats_groups"), 0, "57014",
                  "canceling statement due to statement timeout", "");
  respond_to_the_rest();
  assert_int_equal(stats_latest(stats, 60000000)->groups[1].lag, 20);
}

static void a_waiter_gets_stats_collected_after_its_change(void **state) {
  (void)state;
  struct stats_wait wait = {.on_done = show};
  appended = 100;
  stats_latest(stats, 0);
  run_iteration();
  stats_wait(stats, &wait, clock_monotonic_us());
  respond_to_all(20);
  assert_null(shown); /* the first query of each lane had begun before the change */
  respond_to_server();
  respond_to_lag(20);
  assert_non_null(shown);
  appended = 300;
  shown = NULL;
  stats_wait(stats, &wait, clock_monotonic_us());
  respond_to_all(20);
  assert_non_null(shown);
  assert_true(shown->topics[1].records_per_second > 0);
  shown = NULL;
  stats_wait(stats, &wait, 0); /* the cached result is recent enough */
  assert_non_null(shown);
}

int main(void) {
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
  const struct CMUnitTest tests[] = {
      CASE(stats_are_collected_only_on_demand),
      CASE(lag_is_exported_by_partition_and_its_age_by_topic),
      CASE(a_waiter_gets_stats_collected_after_its_change),
      CASE(the_limit_hides_no_topic_with_a_compaction_backlog),
      CASE(vital_statistics_are_refreshed_while_a_slow_one_runs),
      CASE(a_failure_keeps_the_cached_statistic_and_stops_no_other),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
