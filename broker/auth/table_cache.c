#include "auth/table_cache.h"

#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"

#define READ_TIMEOUT_US 30000000LL
#define RETRY_SECONDS 1.0
#define LOOK_SECONDS 5.0 /* while changes are not heard of */

static void table_cache_on_retry(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  table_cache_read(timer->data);
}

static void table_cache_read_later(struct table_cache *copy, double seconds) {
  ev_timer_stop(copy->loop, &copy->retry);
  ev_timer_init(&copy->retry, table_cache_on_retry, seconds, 0.);
  copy->retry.data = copy;
  ev_timer_start(copy->loop, &copy->retry);
}

static void table_cache_on_rows(struct control_call *call, const struct control_result *result) {
  struct table_cache *copy =
      (struct table_cache *)((char *)call - offsetof(struct table_cache, call));
  bool is_good = result->status == CONTROL_OK && !copy->is_stopped;
  copy->is_reading = false;
  copy->is_read = copy->is_read || is_good;
  if (is_good && copy->reads_again) {
    table_cache_read(copy);
  } else if (!copy->is_stopped && (!is_good || !copy->is_listening)) {
    table_cache_read_later(copy, is_good ? LOOK_SECONDS : RETRY_SECONDS);
  }
  copy->on_read(copy, is_good ? result->rows : NULL);
  if (copy->is_reading) return; /* once more, since something has changed */
  struct table_wait *waits = copy->waits;
  copy->waits = NULL;
  while (waits) {
    struct table_wait *wait = waits;
    waits = wait->next;
    wait->on_done(wait);
  }
}

void table_cache_read(struct table_cache *copy) {
  if (copy->is_reading) {
    copy->reads_again = true;
    return;
  }
  ev_timer_stop(copy->loop, &copy->retry);
  copy->is_reading = true;
  copy->reads_again = false;
  copy->call = (struct control_call){.statement = copy->statement,
                                     .deadline_us = clock_monotonic_us() + READ_TIMEOUT_US,
                                     .on_done = table_cache_on_rows};
  control_submit(copy->control, &copy->call, &copy->value);
}

void table_cache_wait(struct table_cache *copy, struct table_wait *wait) {
  LL_APPEND(copy->waits, wait);
  table_cache_read(copy);
}

void table_cache_set_listening(struct table_cache *copy, bool listening) {
  copy->is_listening = listening;
  if (copy->is_stopped) return;
  if (listening) {
    table_cache_read(copy); /* what was announced until now is unknown */
  } else if (!copy->is_reading) {
    table_cache_read_later(copy, LOOK_SECONDS);
  }
}

void table_cache_stop(struct table_cache *copy) {
  copy->is_stopped = true;
  ev_timer_stop(copy->loop, &copy->retry);
}
