#include "http/api/long_poll.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/reservation.h"
#include "http/api/api.h"
#include "server/access.h"

enum { RETRY_AFTER_MS = 1000 };

static struct metric_series *waiting;

void long_polls_register_metrics(void) {
  waiting = metric_plain_gauge("pgcursus_rest_waiting_requests",
                               "REST requests that are waiting for records.");
}

/* May free the call. */
static void cancel(const struct long_poll *poll) {
  struct request *request = &poll->call->request;
  if (request->on_cancel) request->on_cancel(request);
}

/* libmicrohttpd does not watch a suspended connection. Input is either its end, or a pipelined
 * request, which would hide the end and should not be delayed. */
static void on_readable(struct ev_loop *loop, ev_io *watcher, int events) {
  struct long_poll *poll = watcher->data;
  (void)events;
  char byte;
  ssize_t count = recv(watcher->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
  if (count < 0 && (errno == EAGAIN || errno == EINTR)) return;
  ev_io_stop(loop, watcher);
  if (count <= 0) poll->call->request.client = NULL;
  cancel(poll);
}

/* As for quotas, an anonymous client is identified by its address. */
static const char *owner_of(const struct api_call *call) {
  const char *user = access_user(&call->request);
  return user ? user : call->request.identity->address;
}

static bool has_room(const struct api_call *call) {
  const char *owner = owner_of(call);
  unsigned all = 0, own = 0, limit = call->request.config->rest_max_waiting_requests;
  for (const struct long_poll *poll = call->server->long_polls; poll; poll = poll->next) {
    all++;
    own += strcmp(owner_of(poll->call), owner) == 0;
  }
  return all < limit && own < (limit + 1) / 2;
}

int64_t long_poll_begin(struct long_poll *poll, struct api_call *call) {
  const struct request *request = &call->request;
  int64_t wait_ms = api_number(call, "wait_ms");
  if (request->identity->expires_us) {
    int64_t valid_ms = (request->identity->expires_us - clock_monotonic_us()) / 1000;
    if (wait_ms > valid_ms) wait_ms = valid_ms;
  }
  if (wait_ms <= 0) return 0;
  poll->is_over_limit = request->front_end->is_draining || !has_room(call);
  if (poll->is_over_limit) return 0;
  poll->call = call;
  DL_APPEND(call->server->long_polls, poll);
  metric_add(waiting, 1);
  reservation_take(RESERVED_LONG_POLLS, 1);
  exchange_begin_long_poll(call->exchange);
  ev_io_init(&poll->watcher, on_readable, exchange_socket(call->exchange), EV_READ);
  poll->watcher.data = poll;
  ev_io_start(request->front_end->services.loop, &poll->watcher);
  return wait_ms;
}

bool long_poll_reject_empty(const struct long_poll *poll, struct api_call *call) {
  if (!poll->is_over_limit) return false;
  api_set_retry_after(call, RETRY_AFTER_MS);
  if (call->request.front_end->is_draining) {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy", "The broker is stopping.");
    return true;
  }
  limit_report("rest_max_waiting_requests", "a request could not wait for records");
  api_reject(call, MHD_HTTP_TOO_MANY_REQUESTS, "too_many_waiting_requests",
             "There are no records, and too many requests are waiting: rest_max_waiting_requests "
             "is %u, and one principal may use half.",
             call->request.config->rest_max_waiting_requests);
  return true;
}

void long_poll_end(struct long_poll *poll) {
  if (poll->call == NULL) return;
  ev_io_stop(poll->call->request.front_end->services.loop, &poll->watcher);
  DL_DELETE(poll->call->server->long_polls, poll);
  metric_add(waiting, -1);
  reservation_return(RESERVED_LONG_POLLS, 1);
}

void long_polls_stop(struct long_poll *polls) {
  struct long_poll *poll, *next;
  DL_FOREACH_SAFE(polls, poll, next) cancel(poll);
}

void long_polls_check_rights(struct long_poll *polls) {
  struct long_poll *poll, *next;
  DL_FOREACH_SAFE(polls, poll, next) {
    const struct request *request = &poll->call->request;
    struct slice group = api_text(poll->call, "group");
    if (!access_may(request, request->operation) ||
        !access_allows(request, ON_TOPIC, api_text(poll->call, "topic")) ||
        (group.length && !access_allows(request, ON_GROUP, group))) {
      cancel(poll);
    }
  }
}
