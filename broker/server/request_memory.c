#include "server/request_memory.h"

#include <assert.h>

#include "base/metrics.h"
#include "base/report.h"
#include "db/control.h"
#include "net/budget.h"
#include "server/client.h"
#include "server/request.h"

/* A request may use this much even if the budget is overdrawn, so that small ones are served. */
#define GUARANTEED_BYTES ((size_t)64 << 10)

/* The largest frame of any protocol. */
#define VALUES_BYTES ((size_t)100 << 20)

static size_t remaining(size_t limit, size_t used) {
  return limit > used ? limit - used : 0;
}

static void request_mark(struct request *request, enum request_limit limit) {
  if (request->exceeded) return;
  request->exceeded = limit;
  request->arena.is_exhausted = true;
  struct metric *total = metric_counter(
      "pgcursus_request_memory_failures_total",
      "Requests that failed for lack of memory, by limit: request (max_request_memory_bytes) or "
      "budget (request_memory_bytes).",
      "limit", NULL);
  metric_add(metric_with(total, limit == REQUEST_OVER_CEILING ? "request" : "budget", NULL), 1);
  report_event(REPORT_WARN, "request failed", "peer", client_peer(request->client), "principal",
               request->identity->principal, "reason", request_limit_message(request), NULL);
}

void request_measure(struct request *request) {
  /* A handler that returns records has already charged their copy in the response. */
  size_t bytes = request->arena.allocated + request->held +
                 remaining(request->output.length, request->charged);
  if (bytes > request->measured) {
    memory_account_charge(request->account, bytes - request->measured);
  } else {
    memory_account_release(request->account, request->measured - bytes);
  }
  request->measured = bytes;
  if (request->arena.is_exhausted) request_mark(request, REQUEST_OVER_CEILING);
}

static size_t request_ceiling(const struct request *request) {
  return request->config->max_request_memory_bytes + request->charged +
         (request->reads_values ? VALUES_BYTES : 0);
}

/* Large frames can exhaust the budget in normal operation, so requests may overdraw it. A
 * request's own memory does not count, so that it always succeeds on an otherwise idle broker. */
static size_t request_overdraft(const struct request *request) {
  const struct memory_budget *budget = request->account->budget;
  size_t others = budget->used - request->charged - request->measured;
  return remaining(budget->limit + budget->overdraft, others);
}

bool request_budget_is_overdrawn(const struct request *request) {
  return request_overdraft(request) == 0;
}

bool request_is_over_limit(struct request *request) {
  request_measure(request);
  if (request->measured > request_ceiling(request)) {
    request_mark(request, REQUEST_OVER_CEILING);
  } else if (request->measured > request->charged + GUARANTEED_BYTES &&
             request_budget_is_overdrawn(request)) {
    request_mark(request, REQUEST_OVER_BUDGET);
  }
  return request->exceeded != REQUEST_WITHIN_LIMITS;
}

static size_t request_own_room(const struct request *request) {
  size_t room = remaining(request_ceiling(request), request->measured);
  return room > GUARANTEED_BYTES ? room : GUARANTEED_BYTES;
}

/* A request gets at most half of the remaining overdraft, which leaves room for smaller ones. */
size_t request_room(struct request *request) {
  request_measure(request);
  size_t own = request_own_room(request);
  size_t shared = remaining(request_overdraft(request) / 2 + request->charged, request->measured) +
                  GUARANTEED_BYTES;
  return own < shared ? own : shared;
}

void request_exceed(struct request *request, size_t room) {
  request_mark(request,
               room < request_own_room(request) ? REQUEST_OVER_BUDGET : REQUEST_OVER_CEILING);
}

/* A worker must not touch the budget, so only the request's own ceiling applies there. */
bool request_may_grow(struct arena *arena, size_t bytes) {
  struct request *request = container_of(arena, struct request, arena);
  if (worker_is_current_thread()) {
    return bytes <= remaining(request_ceiling(request), arena->allocated + request->held);
  }
  if (request_is_over_limit(request)) return false;
  size_t room = request_room(request);
  if (bytes > room) request_exceed(request, room);
  return bytes <= room;
}

bool request_begin_change(struct request *request) {
  request_measure(request);
  if (request->exceeded) return false;
  request->may_have_changed = true;
  return true;
}

const char *request_limit_message(const struct request *request) {
  assert(request->exceeded);
  if (request->may_have_changed) {
    return request->exceeded == REQUEST_OVER_CEILING
               ? "the request needs more memory than max_request_memory_bytes allows; the change "
                 "may have been made"
               : "the request needs more memory than is left of request_memory_bytes; the change "
                 "may have been made";
  }
  return request->exceeded == REQUEST_OVER_CEILING
             ? "the request needs more memory than max_request_memory_bytes allows"
             : "the request needs more memory than is left of request_memory_bytes";
}

struct control_result request_limit_result(const struct request *request) {
  enum control_status status = request->may_have_changed                   ? CONTROL_UNKNOWN
                               : request->exceeded == REQUEST_OVER_CEILING ? CONTROL_FAILED
                                                                           : CONTROL_EXHAUSTED;
  return (struct control_result){
      .status = status, .code = request_limit_message(request), .detail = ""};
}
