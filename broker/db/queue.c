/* Owns the queue, its timer and the sessions. Knows nothing of what is sent. */
#include "db/queue.h"

#include <ev.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "db/database.h"

#define SWEEP_US 50000 /* between looks at deadlines, while anything queues */
#define PAUSE_FIRST_US 2000
#define PAUSE_MAX_US 100000

struct lane {
  struct lane_options options;
  struct db_connection **sessions;
  struct lane_item *queue; /* utlist, in the order of arrival */
  uint64_t arrivals;
  int64_t now_us;   /* as it was when the owner was last asked to send */
  struct turn turn; /* gathers what arrives in one turn of the loop */
  ev_timer timer;   /* for deadlines and the ends of pauses */
  bool is_closing;
};

/* ------------------------------------------------------------------ the queue */

struct lane_item *lane_next(const struct lane *lane, const struct lane_item *after) {
  struct lane_item *item = after ? after->next : lane->queue;
  while (item && item->not_before_us > lane->now_us) item = item->next;
  return item;
}

void lane_take(struct lane *lane, struct lane_item *item) {
  DL_DELETE(lane->queue, item);
}

/* Ends the items whose deadline is not after `until_us`. All are taken off the queue first, since
 * who is told may submit again. */
static void lane_end_items(struct lane *lane, int64_t until_us, enum lane_end end,
                           const char *reason) {
  struct lane_item *ended = NULL, *item, *next;
  DL_FOREACH_SAFE(lane->queue, item, next) {
    if (item->deadline_us > until_us) continue;
    DL_DELETE(lane->queue, item);
    DL_APPEND(ended, item);
  }
  DL_FOREACH_SAFE(ended, item, next) {
    lane->options.end(lane->options.owner, item, end, reason);
  }
}

static void lane_look_within(struct lane *lane, int64_t delay_us) {
  struct ev_loop *loop = lane->options.database->loop;
  double seconds = (double)delay_us / 1e6;
  if (ev_is_active(&lane->timer) && ev_timer_remaining(loop, &lane->timer) <= seconds) return;
  ev_timer_stop(loop, &lane->timer);
  ev_timer_set(&lane->timer, seconds, 0.);
  ev_timer_start(loop, &lane->timer);
}

/* Who went to the end of the queue each time would wait for ever where many want the same thing. So
 * an item goes before all that arrived after it. */
static void lane_insert(struct lane *lane, struct lane_item *item) {
  if (lane->is_closing) {
    lane->options.end(lane->options.owner, item, LANE_UNAVAILABLE, "the node is stopping");
    return;
  }
  struct lane_item *place = lane->queue;
  while (place && place->arrival < item->arrival) place = place->next;
  if (place) {
    DL_PREPEND_ELEM(lane->queue, place, item);
  } else {
    DL_APPEND(lane->queue, item);
  }
}

void lane_put_back(struct lane *lane, struct lane_item *item) {
  /* It may leave again at once, so the sweep would never find it in the queue. */
  if (item->deadline_us <= clock_monotonic_us()) {
    lane->options.end(lane->options.owner, item, LANE_OVERDUE, "the request's time ran out");
    return;
  }
  item->not_before_us = 0;
  lane_insert(lane, item);
}

void lane_retry(struct lane *lane, struct lane_item *item) {
  int64_t pause_us = PAUSE_FIRST_US << (item->attempts < 6 ? item->attempts : 6);
  if (pause_us > PAUSE_MAX_US) pause_us = PAUSE_MAX_US;
  pause_us = (int64_t)((double)pause_us * (0.5 + drand48() / 2));
  item->attempts++;
  item->not_before_us = clock_monotonic_us() + pause_us;
  lane_insert(lane, item);
  if (!lane->is_closing) lane_look_within(lane, pause_us);
}

void lane_submit(struct lane *lane, struct lane_item *item, int64_t deadline_us) {
  *item = (struct lane_item){.deadline_us = deadline_us, .arrival = lane->arrivals++};
  DL_APPEND(lane->queue, item);
  turn_request(&lane->turn);
}

/* ------------------------------------------------------------------ sending */

struct db_connection *lane_session(const struct lane *lane) {
  struct db_connection *best = NULL;
  for (unsigned i = 0; i < lane->options.sessions; i++) {
    struct db_connection *session = lane->sessions[i];
    unsigned in_flight = db_connection_in_flight(session);
    if (!db_connection_can_send(session) || in_flight >= lane->options.depth) continue;
    if (best == NULL || in_flight < db_connection_in_flight(best)) best = session;
  }
  return best;
}

static bool lane_is_down(const struct lane *lane) {
  for (unsigned i = 0; i < lane->options.sessions; i++) {
    if (db_connection_state(lane->sessions[i]) != DB_DOWN) return false;
  }
  return true;
}

void lane_proceed(struct lane *lane) {
  turn_stop(&lane->turn); /* what it was asked for is done here */
  if (lane->is_closing || lane->queue == NULL) return;
  lane->now_us = clock_monotonic_us();
  struct db_connection *session;
  while (lane->queue && (session = lane_session(lane)) != NULL) {
    if (!lane->options.send(lane->options.owner, session)) break;
  }
  if (lane_is_down(lane)) {
    lane_end_items(lane, INT64_MAX, LANE_UNAVAILABLE, "PostgreSQL is not available");
  }
  if (lane->queue) lane_look_within(lane, SWEEP_US);
}

static void lane_on_turn_end(void *owner) {
  lane_proceed(owner);
}

static void lane_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct lane *lane = timer->data;
  (void)loop;
  (void)events;
  int64_t now_us = clock_monotonic_us(), pause_us = SWEEP_US;
  lane_end_items(lane, now_us, LANE_OVERDUE, "the request's time ran out");
  lane_proceed(lane);
  const struct lane_item *item;
  DL_FOREACH(lane->queue, item) {
    int64_t left_us = item->not_before_us - now_us;
    if (left_us > 0 && left_us < pause_us) pause_us = left_us;
  }
  if (lane->queue) lane_look_within(lane, pause_us);
}

/* ------------------------------------------------------------------ life */

static void lane_on_state(struct db_connection *connection, void *owner, bool ready,
                          const char *reason) {
  (void)connection;
  (void)ready;
  (void)reason;
  lane_proceed(owner);
}

struct lane *lane_open(const struct lane_options *options) {
  struct lane *lane = memory_allocate_zeroed(1, sizeof *lane);
  lane->options = *options;
  turn_init(&lane->turn, options->database->loop, lane_on_turn_end, lane);
  ev_timer_init(&lane->timer, lane_on_timer, 0., 0.);
  lane->timer.data = lane;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .setup = options->setup,
      .statements = options->statements,
      .statement_count = options->statement_count,
      .is_needed = true,
      .on_state = lane_on_state,
      .owner = lane,
  };
  lane->sessions = memory_allocate_zeroed(options->sessions, sizeof *lane->sessions);
  for (unsigned i = 0; i < options->sessions; i++) {
    lane->sessions[i] = db_connection_open(&connection_options);
  }
  return lane;
}

void lane_close(struct lane *lane) {
  lane->is_closing = true;
  for (unsigned i = 0; i < lane->options.sessions; i++) db_connection_close(lane->sessions[i]);
  lane_end_items(lane, INT64_MAX, LANE_UNAVAILABLE, "the node is stopping");
  turn_stop(&lane->turn);
  ev_timer_stop(lane->options.database->loop, &lane->timer);
  free(lane->sessions);
  free(lane);
}
