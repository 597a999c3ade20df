/* What a node knows of its primary. The session that looks for another is played by the test. */
#include <ev.h>

#include "base/report.h"
#include "base/worker.h"
#include "db/connect.h"
#include "db/database.h"
#include "db/primary.h"
#include "unit.h"

static struct ev_loop *loop;
static struct database database;
static struct primary *primary;
static struct primary_observer follower;
static unsigned changes;
static struct db_connect *look;
static unsigned looks;

void db_connect_start(struct db_connect *connect) {
  look = connect;
  looks++;
}

static void on_change(struct primary_observer *one) {
  assert_ptr_equal(one, &follower);
  changes++;
}

static int open_it(void **state) {
  (void)state;
  report_set_level(REPORT_ERROR);
  loop = ev_loop_new(0);
  database = (struct database){.loop = loop, .connect_workers = worker_pool_start(loop, 1)};
  primary = primary_create(&database);
  follower = (struct primary_observer){.on_change = on_change};
  primary_add_observer(primary, &follower);
  changes = looks = 0;
  return 0;
}

static int close_it(void **state) {
  (void)state;
  primary_remove_observer(primary, &follower);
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

static void the_first_primary_is_no_change(void **state) {
  (void)state;
  assert_null(primary_host(primary));
  assert_true(primary_admit(primary, server(7, 1), "a"));
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 1)));
  assert_host("a");
}

static void a_later_timeline_is_followed_once(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_true(primary_admit(primary, server(7, 2), "b"));
  assert_int_equal(changes, 0); /* not before the loop says so */
  primary_notify_observers(primary);
  primary_notify_observers(primary);
  assert_int_equal(changes, 1);
  assert_false(primary_is(primary, server(7, 1)));
  assert_true(primary_is(primary, server(7, 2)));
  assert_host("b");
}

static void an_earlier_timeline_is_not_gone_back_to(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 2), "b"));
  primary_notify_observers(primary);
  assert_false(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 2)));
  assert_host("b");
}

static void another_system_has_timelines_of_its_own(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 5), "a"));
  primary_notify_observers(primary);
  assert_true(primary_admit(primary, server(8, 1), "a"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 1);
}

static void a_server_that_once_does_not_say_which_it_is_changes_nothing(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(0, 0), "a")); /* none ever says, maybe */
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  assert_false(primary_admit(primary, server(0, 0), "b"));
  primary_notify_observers(primary);
  assert_int_equal(changes, 0);
  assert_true(primary_is(primary, server(7, 1)));
  assert_host("a");
}

static void one_look_at_a_time_tells_of_what_it_found(void **state) {
  (void)state;
  assert_true(primary_admit(primary, server(7, 1), "a"));
  primary_notify_observers(primary);
  primary_probe(primary);
  primary_probe(primary);
  assert_int_equal(looks, 1);
  assert_ptr_equal(look->database, &database);
  assert_true(primary_admit(primary, server(7, 2), "b")); /* on its thread */
  look->done(look);
  assert_int_equal(changes, 1);
  primary_probe(primary);
  assert_int_equal(looks, 2);
  look->done(look); /* it found the same */
  assert_int_equal(changes, 1);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(the_first_primary_is_no_change, open_it, close_it),
      cmocka_unit_test_setup_teardown(a_later_timeline_is_followed_once, open_it, close_it),
      cmocka_unit_test_setup_teardown(an_earlier_timeline_is_not_gone_back_to, open_it, close_it),
      cmocka_unit_test_setup_teardown(another_system_has_timelines_of_its_own, open_it, close_it),
      cmocka_unit_test_setup_teardown(a_server_that_once_does_not_say_which_it_is_changes_nothing,
                                      open_it, close_it),
      cmocka_unit_test_setup_teardown(one_look_at_a_time_tells_of_what_it_found, open_it, close_it),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
