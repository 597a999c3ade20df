/* Tracking of the primary across failovers. */
#include <ev.h>

#include "base/report.h"
#include "base/worker.h"
#include "db/database.h"
#include "db/primary.h"
#include "unit.h"

static struct ev_loop *loop;
static struct database database;
static struct primary *primary;
static struct primary_observer observer;
static unsigned changes;

static void on_change(struct primary_observer *one) {
  assert_ptr_equal(one, &observer);
  changes++;
}

static int set_up(void **state) {
  (void)state;
  report_set_level(REPORT_ERROR);
  loop = ev_loop_new(0);
  database = (struct database){.loop = loop, .connect_workers = worker_pool_start(loop, 1)};
  primary = primary_create(&database);
  observer = (struct primary_observer){.on_change = on_change};
  primary_add_observer(primary, &observer);
  changes = 0;
  return 0;
}

static int tear_down(void **state) {
  (void)state;
  primary_remove_observer(primary, &observer);
  primary_free(primary);
  worker_pool_stop(database.connect_workers);
  ev_loop_destroy(loop);
  return 0;
}

static struct db_server_identity server(uint64_t system, uint32_t timeline) {
  return (struct db_server_identity){.system = system, .timeline = timeline};
}

static void assert_host(const char *want) {
  char *host = primary_host(primary);
  assert_string_equal(host, want);
  free(host);
}

static void the_first_primary_is_not_a_failover(void **state) {
  (void)state;
  assert_null(primary_host(primary));
  assert_true(primary_admit(primary, server(7, 1), "a"));
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 1)));
  assert_host("a");
}

static void a_later_timeline_is_reported_once(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_true(primary_admit(primary, server(7, 2), "b"));
  assert_int_equal(changes, 0); /* observers are notified on the loop */
  primary_notify_observers(primary);
  primary_notify_observers(primary);
  assert_int_equal(changes, 1);
  assert_false(primary_is(primary, server(7, 1)));
  assert_true(primary_is(primary, server(7, 2)));
  assert_host("b");
}

static void an_earlier_timeline_is_rejected(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 2), "b"));
  primary_notify_observers(primary);
  assert_false(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 2)));
  assert_host("b");
}

static void timelines_are_not_compared_across_system_identifiers(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 5), "a"));
  primary_notify_observers(primary);
  assert_true(primary_admit(primary, server(8, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 1);
}

static void an_unidentified_server_cannot_replace_a_known_primary(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(0, 0), "a")); /* identity may be unavailable */
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_false(primary_admit(primary, server(0, 0), "b"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 1)));
  assert_host("a");
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(the_first_primary_is_not_a_failover, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_later_timeline_is_reported_once, set_up, tear_down),
      cmocka_unit_test_setup_teardown(an_earlier_timeline_is_rejected, set_up, tear_down),
      cmocka_unit_test_setup_teardown(timelines_are_not_compared_across_system_identifiers, set_up,
                                      tear_down),
      cmocka_unit_test_setup_teardown(an_unidentified_server_cannot_replace_a_known_primary, set_up,
                                      tear_down),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
