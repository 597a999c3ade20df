/* What the metrics say about the turns of the loop. */
#include "base/deferred.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "unit.h"

enum { WORK_US = 20000 };

static void work(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)timer;
  (void)events;
  int64_t end = clock_monotonic_us() + WORK_US;
  while (clock_monotonic_us() < end) {
  }
}

static void a_turn_lasts_as_long_as_its_work_and_sleep_does_not_count(void **state) {
  (void)state;
  struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
  deferred_measure_iterations(loop);
  ev_timer timer;
  ev_timer_init(&timer, work, 0.1, 0.);
  ev_timer_start(loop, &timer);
  int64_t start = clock_monotonic_us();
  ev_run(loop, 0);
  /* The last turn ends with the next sleep. */
  ev_timer_set(&timer, 0., 0.);
  ev_timer_start(loop, &timer);
  ev_run(loop, EVRUN_ONCE);
  double worked = metric_value(ev_userdata(loop));
  assert_true(worked >= WORK_US / 1e6);
  assert_true(worked <= (double)(clock_monotonic_us() - start) / 1e6 - 0.09);
  ev_loop_destroy(loop);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_turn_lasts_as_long_as_its_work_and_sleep_does_not_count),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
