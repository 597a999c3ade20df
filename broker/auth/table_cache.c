#include "auth/table_cache.h"

#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"

#define READ_TIMEOUT_US 30000000LL
#define RETRY_SECONDS 1.0
#define LOOK_SECONDS 5.0 /* while changes are not heard of */

static void table_copy_on_retry(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  table_copy_read(timer->data);
}

static void table_copy_read_later(struct table_copy *copy, double seconds) {
  ev_timer_stop(copy->loop, &copy->retry);
  ev_timer_init(&copy->retry, table_copy_on_retry, seconds, 0.);
  copy->retry.data = copy;
  ev_timer_start(copy->loop, &copy->retry);
}

static void table_copy_on_rows(struct control_call *call, const struct control_result *result) {
  struct table_copy *copy = (struct table_copy *)((char *)call - offsetof(struct table_copy, call));
  bool is_good = result->status == CONTROL_OK && !copy->is_stopped;
  copy->is_reading = false;
  copy->is_read = copy->is_read || is_good;
  if (is_good && copy->reads_again) {
    table_copy_read(copy);
  } else if (!copy->is_stopped && (!is_good || !copy->is_listening)) {
    table_copy_read_later(copy, is_good ? LOOK_SECONDS : RETRY_SECONDS);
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

void table_copy_read(struct table_copy *copy) {
  if (copy->is_reading) {
    copy->reads_again = true;
    return;
  }
  ev_timer_stop(copy->loop, &copy->retry);
  copy->is_reading = true;
  copy->reads_again = false;
  copy->call = (struct control_call){.statement = copy->statement,
                                     .deadline_us = clock_monotonic_us() + READ_TIMEOUT_US,
                                     .on_done = table_copy_on_rows};
  control_submit(copy->control, &copy->call, &copy->value);
}

void table_copy_wait(struct table_copy *copy, struct table_wait *wait) {
  LL_APPEND(copy->waits, wait);
  table_copy_read(copy);
}

void table_copy_set_listening(struct table_copy *copy, bool listening) {
  copy->is_listening = listening;
  if (copy->is_stopped) return;
  if (listening) {
    table_copy_read(copy); /* what was announced until now is unknown */
  } else if (!copy->is_reading) {
    table_copy_read_later(copy, LOOK_SECONDS);
  }
}

void table_copy_stop(struct table_copy *copy) {
  copy->is_stopped = true;
  ev_timer_stop(copy->loop, &copy->retry);
}
