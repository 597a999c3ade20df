#include "coordinator/park.h"

#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"
#include "server/request.h"

static void parked_ask(struct parked *parked) {
  struct request *request = parked->request;
  ev_timer_stop(request->front_end->loop, &parked->timer);
  request->deadline_us = clock_monotonic_us() + request->config->client_request_timeout_ms * 1000;
  parked->is_asking = true;
  parked->has_news = false;
  parked->ask(request);
}

static void parked_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  parked_ask(timer->data);
}

static void parked_on_cancel(struct request *request) {
  struct parked *parked = request->state;
  parked->is_given_up = true;
  if (parked->is_asking) return;
  parked_end(parked);
  parked->give_up(request);
}

void parked_begin(struct parked *parked) {
  struct front_end *front_end = parked->request->front_end;
  ev_timer_init(&parked->timer, parked_on_timer, 0., 0.);
  parked->timer.data = parked;
  DL_APPEND(front_end->parked, parked);
  parked_ask(parked);
  request_wait(parked->request, parked_on_cancel);
}

void parked_wait(struct parked *parked, int64_t wait_ms) {
  parked->is_asking = false;
  if (parked->is_given_up) {
    parked_end(parked);
    parked->give_up(parked->request);
    return;
  }
  /* Not at once for news either: the answer to them must not come before this returns. */
  ev_timer_set(&parked->timer, parked->has_news ? 0. : (double)wait_ms / 1e3, 0.);
  ev_timer_start(parked->request->front_end->loop, &parked->timer);
}

void parked_end(struct parked *parked) {
  struct front_end *front_end = parked->request->front_end;
  ev_timer_stop(front_end->loop, &parked->timer);
  DL_DELETE(front_end->parked, parked);
  parked->request->on_cancel = NULL;
}

void parked_wake(struct parked *parked) {
  parked->has_news = true;
  if (!parked->is_asking) parked_ask(parked);
}

void parked_on_news(void *front_end, const char *group) {
  struct front_end *own = front_end;
  struct parked *parked, *next;
  DL_FOREACH_SAFE(own->parked, parked, next) {
    if (slice_equals_text(parked->group, group)) parked_wake(parked);
  }
}
