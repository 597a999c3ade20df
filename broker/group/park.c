#include "group/park.h"

#include <assert.h>
#include <stddef.h>
#include <utlist.h>

#include "base/clock.h"
#include "server/client.h"
#include "server/request.h"

static void parked_query(struct parked *parked) {
  struct request *request = parked->request;
  ev_timer_stop(request->front_end->services.loop, &parked->timer);
  request->deadline_us = clock_monotonic_us() + request->config->client_request_timeout_ms * 1000;
  parked->is_querying = true;
  parked->is_notified = false;
  parked->query(request);
}

static void parked_on_cancel(struct request *request) {
  struct parked *parked = request->state;
  parked->is_cancelled = true;
  if (parked->is_querying) return;
  parked_end(parked);
  parked->cancel(request);
}

static void parked_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  struct parked *parked = timer->data;
  (void)loop;
  (void)events;
  assert(!parked->is_querying);
  if (parked->is_cancelled) {
    parked_on_cancel(parked->request);
  } else {
    parked_query(parked);
  }
}

void parked_begin(struct parked *parked) {
  struct front_end *front_end = parked->request->front_end;
  const struct client *client = parked->request->client;
  parked->is_cancelled = client == NULL || client->has_ended; /* during an earlier step */
  ev_timer_init(&parked->timer, parked_on_timer, 0., 0.);
  parked->timer.data = parked;
  DL_APPEND(front_end->parked, parked);
  parked_query(parked);
  request_wait(parked->request, parked_on_cancel);
}

void parked_wait(struct parked *parked, int64_t wait_ms) {
  assert(parked->is_querying);
  parked->is_querying = false;
  /* Events during the query are left to the timer, because the request must outlive this call. */
  bool is_due = parked->is_notified || parked->is_cancelled;
  ev_timer_set(&parked->timer, is_due ? 0. : (double)wait_ms / 1e3, 0.);
  ev_timer_start(parked->request->front_end->services.loop, &parked->timer);
}

void parked_end(struct parked *parked) {
  struct front_end *front_end = parked->request->front_end;
  ev_timer_stop(front_end->services.loop, &parked->timer);
  DL_DELETE(front_end->parked, parked);
  parked->request->on_cancel = NULL;
}

void parked_wake(struct parked *parked) {
  parked->is_notified = true;
  if (!parked->is_querying && !parked->is_cancelled) parked_query(parked);
}

void parked_on_notification(void *front_end, const char *group) {
  struct front_end *own = front_end;
  struct parked *parked, *next;
  DL_FOREACH_SAFE(own->parked, parked, next) {
    if (*group == '\0' || slice_equals_text(parked->group, group)) parked_wake(parked);
  }
}
