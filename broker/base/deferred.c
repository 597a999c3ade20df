/* Deferred work, implemented with a prepare and an idle watcher. */
#include "base/deferred.h"

#include "base/clock.h"
#include "base/metrics.h"

static void on_prepare(struct ev_loop *loop, ev_prepare *watcher, int events) {
  struct deferred *deferred = watcher->data;
  (void)loop;
  (void)events;
  deferred_stop(deferred);
  deferred->work(deferred->owner);
}

static void on_idle(struct ev_loop *loop, ev_idle *watcher, int events) {
  (void)loop;
  (void)watcher;
  (void)events;
}

void deferred_init(struct deferred *deferred, struct ev_loop *loop, void (*work)(void *owner),
                   void *owner) {
  deferred->loop = loop;
  deferred->work = work;
  deferred->owner = owner;
  deferred->requested = false;
  ev_prepare_init(&deferred->prepare, on_prepare);
  ev_idle_init(&deferred->idle, on_idle);
  deferred->prepare.data = deferred;
}

void deferred_schedule(struct deferred *deferred) {
  if (deferred->requested) return;
  deferred->requested = true;
  ev_prepare_start(deferred->loop, &deferred->prepare);
  ev_idle_start(deferred->loop, &deferred->idle);
}

void deferred_stop(struct deferred *deferred) {
  ev_prepare_stop(deferred->loop, &deferred->prepare);
  ev_idle_stop(deferred->loop, &deferred->idle);
  deferred->requested = false;
}

static int64_t awake_since_us;

static void on_wake_up(struct ev_loop *loop) {
  (void)loop;
  awake_since_us = clock_monotonic_us();
}

static void on_sleep(struct ev_loop *loop) {
  if (awake_since_us == 0) return;
  metric_observe(ev_userdata(loop), (double)(clock_monotonic_us() - awake_since_us) / 1e6);
}

void deferred_measure_iterations(struct ev_loop *loop) {
  static const double seconds[] = {0.001, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 5};
  struct metric *iterations = metric_histogram(
      "pgcursus_event_loop_iteration_seconds",
      "Duration of event loop iterations. The sum is the time that the loop was busy.", NULL, NULL,
      seconds, sizeof seconds / sizeof *seconds);
  ev_set_userdata(loop, metric_with(iterations, NULL, NULL));
  ev_set_loop_release_cb(loop, on_sleep, on_wake_up);
}
