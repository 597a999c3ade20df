/* JSON over HTTP: the management API and the REST API under /api/v1, and the Confluent-compatible
 * schema registry API.
 *
 * Each endpoint is a row in a table of management/, rest/ or registry_api/ (see routes.c), with its
 * path, operations, parameters, and either an SQL statement or a handler. Dispatch, validation and
 * the reference pages are all derived from that row. A call embeds a request (server/request.h), so
 * authorization and database queries work as in the other protocols. */
#ifndef PGCURSUS_HTTP_API_API_H
#define PGCURSUS_HTTP_API_API_H

#include <stdbool.h>
#include <stddef.h>

#include "db/control.h"
#include "http/exchange.h"
#include "server/client.h"
#include "server/request.h"

struct api_call;
struct json_object;
struct long_poll;

#define API_MAX_PARAMETERS 12

/* For a route with a statement, parameters follow the statement's order and types. */
struct api_parameter {
  const char *name;
  const char *help; /* for the reference page */
  bool is_required;
  bool is_new_name;                    /* white space at either end is an error */
  Oid type;                            /* for routes without a statement; 0: text */
  int64_t minimum, maximum, otherwise; /* for numbers; maximum 0: unbounded */
  bool has_default;                    /* use `otherwise` when omitted */
  /* For text with a structure. It may replace the text, and returns NULL or why that is invalid. */
  const char *(*convert)(struct arena *arena, struct slice *text);
};

struct api_route {
  const char *method;
  const char *path; /* relative to the API's; {name} is a parameter */
  /* The main operation, checked on the parameters `topic` and `group` before the handler, then any
   * others that the request can contain. */
  enum operation operations[1 + MAX_OTHER_OPERATIONS];
  const char *summary; /* a sentence */
  struct api_parameter parameters[API_MAX_PARAMETERS];
  bool reads_records; /* enforce the policy of `topic` even without authentication */
  bool is_audited;    /* a response is recorded as a read of `topic` */
  /* The response of a GET, or else the body, counts against the client's byte quota. */
  bool is_metered;
  /* It reveals or grants more than Kafka's protocol can. While authentication is disabled, it is
   * therefore relayed only for local clients. */
  bool is_sensitive;
  bool has_open_body;    /* the handler validates the members that are not parameters */
  size_t max_body_bytes; /* 0: the default of api_body.c */
  /* Set `statement`, `handle` or both; see api_run_statement(). A statement's response is its only
   * row, or all rows in an array named `list`, or empty if `is_silent`. */
  const struct control_statement *statement;
  const char *list;
  bool is_silent;
  void (*handle)(struct api_call *call);
  const char *response; /* describes the response on the reference page */
  /* Replaces the JSON parser, so `body` stays NULL and the exchange keeps its text. It may run on a
   * worker thread and use the request's arena. Returns NULL, or why the body is invalid. */
  const char *(*decode)(struct api_call *call, struct slice body);
  struct request_kind *kind; /* if set, requests are counted in the metrics */
};

struct api {
  const char *path; /* prefix of all routes */
  /* NULL-terminated. Each table ends with a row whose path is NULL. */
  const struct api_route *const *tables;
  const char *content_type;
  /* In which requests an unknown parameter is an error. Otherwise it is ignored. */
  enum { API_STRICT_NEVER, API_STRICT_IN_CHANGES, API_STRICT_ALWAYS } strictness;
  /* Writes the body of an error response. */
  void (*write_error)(struct api_call *call, unsigned status, const char *error, struct slice text);
};

/* The state that the calls of all APIs share. */
struct api_server {
  struct front_end front_end; /* lets calls use the common request pipeline */
  struct memory_account *account;
  struct long_poll *long_polls;
};

extern const struct protocol api_protocol;

struct api_call {
  struct request request;  /* first */
  struct client actor;     /* the request's client */
  struct request *carrier; /* of a relayed call; otherwise NULL */
  struct api_server *server;
  struct exchange *exchange;
  const struct api *api;
  const struct api_route *route;
  struct topic *topic; /* the parameter `topic` if the route `reads_records`, and it exists */
  char *path_values[API_MAX_PARAMETERS];
  const char *content_type;               /* of the response */
  void (*on_body)(struct api_call *call); /* this and the next two are private to api_body.c */
  const char *body_problem;
  bool is_body_read;
  bool reports_limit;       /* private to api.c */
  struct json_object *body; /* an object, or NULL */
  struct db_value values[API_MAX_PARAMETERS];
  struct exchange_response reply;         /* handlers may add headers */
  void (*proceed)(struct api_call *call); /* this and cookie are private to login.c */
  const char *cookie;
  void (*on_free)(struct api_call *call); /* frees handler state; may be NULL */
};

static inline struct api_call *api_call_of(struct request *request) {
  return container_of(request, struct api_call, request);
}

/* A position in an API's tables. Only `api` is set at first. */
struct api_cursor {
  const struct api *api;
  size_t table, row;
};

/* Returns the next route, or NULL after the last one. */
const struct api_route *api_next_route(struct api_cursor *cursor);

/* Whether the path's first segment matches one of the API's routes. */
bool api_has(const struct api *api, const char *path);

enum api_match { API_NO_PATH, API_OTHER_METHOD, API_ROUTE };

/* How well a request for a path below the API's matches its routes. */
enum api_match api_match(const struct api *api, const struct exchange *exchange);

/* Handles a request for such a path. The caller has checked the client's origin. */
void api_handle(struct api_server *server, const struct api *api, struct exchange *exchange);

/* Handles a relayed request with the identity of `carrier`. */
void api_handle_relayed(struct api_server *server, const struct api *api,
                        struct front_end *front_end, struct exchange *exchange,
                        struct request *carrier);

/* The outcome label of pgcursus_requests_total for an HTTP status; NULL for success. */
const char *api_outcome(unsigned status);

/* Takes a user's slot for the call, or sends an error and returns false. */
bool api_admit(struct api_call *call) __attribute__((warn_unused_result));

/* Receives and parses the body of an authorized call, then calls `proceed`, or sends an error. */
void api_read_body(struct api_call *call, void (*proceed)(struct api_call *call));

/* For handlers. */

/* Parameter values by name. */
struct slice api_text(const struct api_call *call, const char *name);
int64_t api_number(const struct api_call *call, const char *name);

/* The next three functions send the response and free the call. This one sends `call->reply.body`,
 * or 204 No Content if it is empty. It keeps a status that the handler has set. */
void api_respond(struct api_call *call);
/* Sends an error with a machine-readable code and a message. */
void api_reject(struct api_call *call, unsigned status, const char *error, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The message of the error postgresql_unavailable, with the reason unless that only repeats it. */
const char *api_describe_outage(struct api_call *call, const char *reason);
/* Sends the error for any result other than CONTROL_OK. */
void api_reject_result(struct api_call *call, const struct control_result *result);
/* Sends that error and returns true if the status is not CONTROL_OK. */
bool api_query_failed(struct api_call *call, const struct control_result *result)
    __attribute__((warn_unused_result));

/* Rejects a read for which remote storage is unavailable, or an object is missing or corrupt. */
void api_reject_remote_read(struct api_call *call, bool is_damaged, const char *reason);

/* A request_callback for a statement that returns one row: sends it as an object, or the error. */
void api_respond_row(struct request *request, const struct control_result *result);

/* A request_callback for a change that returns nothing: sends 204 No Content or the error. */
void api_respond_empty(struct request *request, const struct control_result *result);

/* Runs the route's statement and responds with its result, as for a route without a handler. */
void api_run_statement(struct api_call *call);

/* An api.write_error that writes a JSON object with `error` and `message`. */
void api_write_error(struct api_call *call, unsigned status, const char *error, struct slice text);

void api_set_retry_after(struct api_call *call, int32_t wait_ms);

/* Sends an error and returns false if the client has exceeded its byte quota in earlier requests.
 */
bool api_check_quota(struct api_call *call, enum quota_direction direction)
    __attribute__((warn_unused_result));

/* The authenticated user, or NULL. */
static inline const char *api_principal(const struct api_call *call) {
  return call->request.identity->principal;
}

/* Whether the client may list all topics and groups: it is an administrator, or there is neither
 * authentication nor an ACL entry. */
bool api_sees_all(const struct api_call *call);

/* False for a relayed request from another machine while authentication is disabled; see
 * api_route.is_sensitive. */
bool api_allows_sensitive(const struct api_call *call);

/* Returns the first row of a result as a JSON object, which the caller releases. If there is none,
 * responds with an error about the object that `parameter` names, and returns NULL. */
struct json_object *api_parse_row(struct api_call *call, const struct control_result *result,
                                  const char *parameter);

#endif
