/* Receives the body of a call, charges it to the memory budget and parses it. */
#include "base/reservation.h"
#include "http/api/api.h"
#include "http/json_body.h"
#include "net/budget.h"

enum {
  BODY_MAX = 1 << 20,
  PUBLIC_BODY_MAX = 8 << 10, /* for routes that need no login */
};

static size_t body_limit(const struct api_call *call) {
  if (call->route->max_body_bytes) return call->route->max_body_bytes;
  return call->route->operations[0] == OPERATION_PUBLIC ? PUBLIC_BODY_MAX : BODY_MAX;
}

static void reject_busy(struct api_call *call) {
  api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy",
             "Too many concurrent requests. Try again.");
}

bool api_admit(struct api_call *call) {
  /* A public route may wait for a login, so it stays in the slots for those. */
  if (call->route->operations[0] == OPERATION_PUBLIC) return true;
  if (exchange_admit(call->exchange, slice_text(api_principal(call)))) return true;
  reject_busy(call);
  return false;
}

static void parse(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  struct slice text = buffer_slice(&call->exchange->body);
  call->body_problem =
      call->route->decode ? call->route->decode(call, text) : json_body_parse(text, &call->body);
}

static void on_parsed(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  if (!call->route->decode) buffer_release(&call->exchange->body);
  if (call->body_problem) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_body", "%s", call->body_problem);
  } else {
    call->on_body(call);
  }
}

/* Only small bodies are parsed on the event loop, or while the budget is exhausted. */
static void begin_parse(struct api_call *call) {
  struct request *request = &call->request;
  const struct buffer *text = &call->exchange->body;
  size_t tree_bytes = 0;
  const char *problem =
      call->route->decode ? NULL : json_body_measure(buffer_slice(text), &tree_bytes);
  bool is_small = text->length <= PUBLIC_BODY_MAX;
  if (problem) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_body", "%s", problem);
    return;
  }
  if (!is_small && request->account->budget->is_short) {
    limit_report("request_memory_bytes", "an HTTP request with a large body was rejected");
    reject_busy(call);
    return;
  }
  request->received = text->length;
  request_set_charge(request, text->length + tree_bytes);
  request->job = (struct worker_job){.run = parse, .done = on_parsed};
  if (is_small) {
    parse(&request->job);
    on_parsed(&request->job);
  } else {
    worker_pool_submit(request->front_end->services.workers, &request->job);
  }
}

static void on_body(void *owner, enum exchange_body state) {
  struct api_call *call = owner;
  switch (state) {
    case EXCHANGE_BODY_PARTIAL:
      request_set_charge(&call->request, call->exchange->body.length);
      break;
    case EXCHANGE_BODY_TOO_LARGE:
      api_reject(call, MHD_HTTP_CONTENT_TOO_LARGE, "body_too_large",
                 "The request body exceeds %zu bytes.", body_limit(call));
      break;
    case EXCHANGE_BODY_ABORTED:
      reject_busy(call);
      break;
    case EXCHANGE_BODY_COMPLETE:
      if (!api_admit(call)) break;
      if (call->exchange->body.length || call->route->decode) {
        begin_parse(call);
      } else {
        call->on_body(call);
      }
  }
}

void api_read_body(struct api_call *call, void (*proceed)(struct api_call *call)) {
  call->is_body_read = true;
  call->on_body = proceed;
  if (api_admit(call)) exchange_read_body(call->exchange, body_limit(call), on_body);
}
