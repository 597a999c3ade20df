/* The metric for the duration of event loop iterations. */
#include "base/deferred.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "simulated_clock.h"
#include "unit.h"

enum { WORK_US = 20000 };

static void work(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)timer;
  (void)events;
  simulated_clock_advance(WORK_US);
}

static void iteration_time_includes_work_and_excludes_sleep(void **state) {
  (void)state;
  struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
  deferred_measure_iterations(loop);
  ev_timer timer;
  ev_timer_init(&timer, work, 0.1, 0.);
  ev_timer_start(loop, &timer);
  int64_t start = clock_monotonic_us();
  ev_run(loop, 0);
  /* An iteration is recorded only when the loop next polls. */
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
      cmocka_unit_test(iteration_time_includes_work_and_excludes_sleep),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
