/* /health and /metrics as API routes, for ports on which they need a login. */
#include "http/api/api.h"
#include "http/http.h"
#include "http/management/management.h"

static void show_status(struct api_call *call) {
  call->content_type = http_write_status(call->exchange, &call->reply);
  api_respond(call);
}

#define ROUTE(method, path) \
  { method, path, {OPERATION_SHOW_OVERVIEW}, .handle = show_status }

static const struct api_route routes[] = {
    ROUTE("GET", "/metrics"),
    ROUTE("HEAD", "/metrics"),
    ROUTE("GET", "/health"),
    ROUTE("HEAD", "/health"),
    ROUTE("GET", "/"),
    ROUTE("HEAD", "/"),
    {0},
};

static void write_error(struct api_call *call, unsigned status, const char *error,
                        struct slice text) {
  (void)error;
  if (status == MHD_HTTP_UNAUTHORIZED) {
    exchange_add_header(&call->reply, MHD_HTTP_HEADER_WWW_AUTHENTICATE, "Basic realm=\"pgcursus\"");
  }
  buffer_append_format(&call->reply.body, "%.*s\n", SLICE_PRINT(text));
}

const struct api status_api = {.path = "",
                               .tables = (const struct api_route *const[]){routes, NULL},
                               .content_type = "text/plain; charset=utf-8",
                               .write_error = write_error};
