/* Work for the end of the loop's turn: whatever several events of one turn ask for is done once,
 * before the loop sleeps.
 *
 * A prepare watcher alone does not do: one that is started by another prepare watcher would first
 * run after the loop has slept. */
#ifndef PGCURSUS_BASE_DEFERRED_H
#define PGCURSUS_BASE_DEFERRED_H

#include <ev.h>
#include <stdbool.h>

struct deferred {
  ev_prepare prepare;
  ev_idle idle; /* keeps the loop from sleeping while there is something to do */
  struct ev_loop *loop;
  void (*work)(void *owner);
  void *owner;
  bool requested;
};

void deferred_init(struct deferred *turn, struct ev_loop *loop, void (*work)(void *owner),
                   void *owner);

/* Has `work` called once at the end of this turn; when it is being called already, once more in the
 * next. */
void deferred_schedule(struct deferred *turn);

void deferred_stop(struct deferred *turn);

/* Shows in the metrics how long each turn takes, from the end of one sleep to the next: whatever a
 * turn does, all clients wait for it. The loop's user data and release callbacks are taken for it.
 */
void deferred_measure_iterations(struct ev_loop *loop);

#endif
