/* Defers work to the end of the current event loop iteration. Several requests in one iteration
 * result in one call, before the loop blocks.
 *
 * A prepare watcher alone is not enough: one started by another prepare watcher would not run until
 * after the loop has blocked. */
#ifndef PGCURSUS_BASE_DEFERRED_H
#define PGCURSUS_BASE_DEFERRED_H

#include <ev.h>
#include <stdbool.h>

struct deferred {
  ev_prepare prepare;
  ev_idle idle; /* keeps the loop from blocking while work is pending */
  struct ev_loop *loop;
  void (*work)(void *owner);
  void *owner;
  bool requested;
};

void deferred_init(struct deferred *deferred, struct ev_loop *loop, void (*work)(void *owner),
                   void *owner);

/* Schedules one call of `work` at the end of this iteration, or of the next one if `work` is
 * running now. */
void deferred_schedule(struct deferred *deferred);

void deferred_stop(struct deferred *deferred);

/* Records the duration of each loop iteration, from wake-up to the next blocking poll, in a
 * histogram. All clients wait while an iteration runs. Takes over the loop's user data and release
 * callbacks. */
void deferred_measure_iterations(struct ev_loop *loop);

#endif
