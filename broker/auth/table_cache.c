#include "auth/table_cache.h"

#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"

#define READ_TIMEOUT_US 30000000LL
#define RETRY_SECONDS 1.0
#define POLL_SECONDS 5.0 /* while not listening */

static void table_cache_on_retry(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  table_cache_read(timer->data);
}

static void table_cache_read_later(struct table_cache *cache, double seconds) {
  ev_timer_stop(cache->loop, &cache->retry);
  ev_timer_init(&cache->retry, table_cache_on_retry, seconds, 0.);
  cache->retry.data = cache;
  ev_timer_start(cache->loop, &cache->retry);
}

static void table_cache_on_rows(struct control_call *call, const struct control_result *result) {
  struct table_cache *cache = container_of(call, struct table_cache, call);
  bool is_good = result->status == CONTROL_OK && !cache->is_stopped;
  cache->is_reading = false;
  cache->is_read = cache->is_read || is_good;
  if (is_good && cache->reads_again) {
    table_cache_read(cache);
  } else if (!cache->is_stopped && (!is_good || !cache->is_listening)) {
    table_cache_read_later(cache, is_good ? POLL_SECONDS : RETRY_SECONDS);
  }
  cache->on_read(cache, is_good ? result->rows : NULL);
  if (cache->is_reading) return; /* reloading after a change */
  struct table_wait *waits = cache->waits;
  cache->waits = NULL;
  while (waits) {
    struct table_wait *wait = waits;
    waits = wait->next;
    wait->on_done(wait);
  }
}

void table_cache_read(struct table_cache *cache) {
  if (cache->is_reading) {
    cache->reads_again = true;
    return;
  }
  ev_timer_stop(cache->loop, &cache->retry);
  cache->is_reading = true;
  cache->reads_again = false;
  cache->call = (struct control_call){.statement = cache->statement,
                                      .deadline_us = clock_monotonic_us() + READ_TIMEOUT_US,
                                      .on_done = table_cache_on_rows};
  control_submit(cache->control, &cache->call, &cache->value);
}

void table_cache_wait(struct table_cache *cache, struct table_wait *wait) {
  LL_APPEND(cache->waits, wait);
  table_cache_read(cache);
}

void table_cache_set_listening(struct table_cache *cache, bool listening) {
  cache->is_listening = listening;
  if (cache->is_stopped) return;
  if (listening) {
    table_cache_read(cache); /* notifications may have been missed */
  } else if (!cache->is_reading) {
    table_cache_read_later(cache, POLL_SECONDS);
  }
}

void table_cache_stop(struct table_cache *cache) {
  cache->is_stopped = true;
  ev_timer_stop(cache->loop, &cache->retry);
}
