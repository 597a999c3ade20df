/* The REST API's route table. openapi.yaml documents the routes, and a test compares the two. */
#include "http/rest/rest.h"

#define YEAR_MS (365LL * 24 * 3600 * 1000)

#define REQUIRED(title) \
  { .name = title, .is_required = true }
#define NUMBER(title, min, max, ...) \
  { .name = title, .type = DB_INT8, .minimum = min, .maximum = max, __VA_ARGS__ }
#define DEFAULT(value) .otherwise = value, .has_default = true

#define FETCH_PARAMETERS(records)                                                                 \
  NUMBER("max_records", 1, REST_MAX_RECORDS, DEFAULT(records)),                                   \
      NUMBER("max_bytes", 1, 4 << 20, DEFAULT(1 << 20)), NUMBER("wait_ms", 0, 60000, DEFAULT(0)), \
  {                                                                                               \
    .name = "format"                                                                              \
  }

#define COUNTED_AS(title)          \
  .kind = &(struct request_kind) { \
    .name = "HTTP " title          \
  }

#define QUEUE_ROUTE(verb, handler, ...)                                                       \
  {                                                                                           \
    "POST", "/topics/{topic}/queues/{group}/" verb, {OPERATION_CONSUME},                      \
        .parameters = {REQUIRED("topic"), REQUIRED("group"), __VA_ARGS__}, .handle = handler, \
        COUNTED_AS(verb)                                                                      \
  }

static void show_specification(struct api_call *call) {
  static const unsigned char specification[] = {
#embed "openapi.yaml"
  };
  call->content_type = "application/yaml";
  buffer_append(&call->reply.body, specification, sizeof specification);
  api_respond(call);
}

static const struct api_route routes[] = {
    {"GET", "/openapi.yaml", {OPERATION_PUBLIC}, .handle = show_specification},
    {"POST",
     "/topics/{topic}/records",
     {OPERATION_PRODUCE},
     .parameters = {REQUIRED("topic")},
     .decode = rest_decode_records,
     .handle = rest_produce,
     COUNTED_AS("produce")},
    {"GET",
     "/topics/{topic}/partitions/{partition}/records",
     {OPERATION_FETCH},
     .parameters = {REQUIRED("topic"),
                    NUMBER("partition", 0, INT32_MAX, .is_required = true),
                    {.name = "offset"},
                    NUMBER("leader_epoch", 0, INT32_MAX, ),
                    FETCH_PARAMETERS(100)},
     .handle = rest_read,
     COUNTED_AS("read")},
    QUEUE_ROUTE("take", rest_take, NUMBER("lease_ms", 1, YEAR_MS, ), FETCH_PARAMETERS(1)),
    QUEUE_ROUTE("acknowledge", rest_acknowledge, REQUIRED("receipts")),
    QUEUE_ROUTE("release", rest_release, REQUIRED("receipts")),
    QUEUE_ROUTE("reject", rest_reject, REQUIRED("receipts"), {.name = "error"}),
    QUEUE_ROUTE("extend", rest_extend, REQUIRED("receipts"),
                NUMBER("lease_ms", 1, YEAR_MS, .is_required = true)),
    QUEUE_ROUTE("retry", rest_retry, REQUIRED("receipts"), NUMBER("delay_ms", 0, YEAR_MS, ),
                {.name = "error"}),
    {0},
};

/* RFC 9110, section 15.5.2. The console's pages get no challenge, since the browser would ask for
 * a password itself. */
static void write_error(struct api_call *call, unsigned status, const char *error,
                        struct slice text) {
  if (status == MHD_HTTP_UNAUTHORIZED && !exchange_header(call->exchange, MHD_HTTP_HEADER_ORIGIN)) {
    exchange_add_header(&call->reply, MHD_HTTP_HEADER_WWW_AUTHENTICATE, "Basic realm=\"pgcursus\"");
  }
  api_write_error(call, status, error, text);
}

const struct api rest_api = {.path = API_PATH,
                             .tables = (const struct api_route *const[]){routes, NULL},
                             .content_type = "application/json",
                             .strictness = API_STRICT_ALWAYS,
                             .write_error = write_error};
