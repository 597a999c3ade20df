/* Routing, parameter validation, authorization, and conversion of query results to responses. */
#include "http/api/api.h"

#include <errno.h>
#include <json-c/json.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "auth/users.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "base/text_json.h"
#include "db/error_code.h"
#include "http/api/login.h"
#include "http/json.h"
#include "server/access.h"
#include "server/request_audit.h"

/* ------------------------------------------------------------------ responses */

const char *api_outcome(unsigned status) {
  if (status < MHD_HTTP_BAD_REQUEST) return NULL;
  if (status < MHD_HTTP_INTERNAL_SERVER_ERROR) return "rejected";
  return status == MHD_HTTP_SERVICE_UNAVAILABLE ? "availability" : "internal";
}

static void count(struct api_call *call) {
  struct request *request = &call->request;
  if (request->outcome == NULL) request->outcome = api_outcome(call->reply.status);
  buffer_cut(request->refusals, 0); /* api_reject() has audited a denial by its path */
  request_count(request, call->route->kind);
}

static enum quota_direction direction_of(const struct api_route *route) {
  return strcmp(route->method, "GET") == 0 ? QUOTA_FETCHED : QUOTA_SENT;
}

/* A carrier's connection is throttled. An HTTP client's next request is rejected instead. */
static void charge_quota(struct api_call *call) {
  enum quota_direction direction = direction_of(call->route);
  request_charge_quota(
      call->carrier ? call->carrier : &call->request, direction,
      direction == QUOTA_FETCHED ? call->reply.body.length : call->request.received);
}

static void finish(struct api_call *call) {
  if (call->route && call->route->kind) count(call);
  struct exchange *exchange = call->exchange;
  struct exchange_response reply = call->reply;
  exchange_add_header(&reply, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
  if (reply.body.length) {
    exchange_add_header(&reply, MHD_HTTP_HEADER_CONTENT_TYPE, call->content_type);
  }
  exchange_respond(exchange, &reply);
  call->reply.body = (struct buffer){0};
  request_free(&call->request);
}

/* If the request has exceeded a memory limit, sends that error and returns true. */
static bool reject_if_marked(struct api_call *call) {
  request_measure(&call->request);
  if (!call->request.exceeded || call->reports_limit) return false;
  call->reports_limit = true;
  const struct control_result result = request_limit_result(&call->request);
  api_reject_result(call, &result);
  return true;
}

void api_respond(struct api_call *call) {
  if (buffer_is_full(&call->reply.body)) request_exceed(&call->request, call->reply.body.limit);
  if (reject_if_marked(call)) return;
  if (call->reply.status == 0) {
    call->reply.status = call->reply.body.length ? MHD_HTTP_OK : MHD_HTTP_NO_CONTENT;
  }
  if (call->route->is_metered) charge_quota(call);
  if (call->route->is_audited) audit_read(&call->request, api_text(call, "topic"));
  finish(call);
}

void api_reject(struct api_call *call, unsigned status, const char *error, const char *format,
                ...) {
  if (reject_if_marked(call)) return;
  char text[1000];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  buffer_cut(&call->reply.body, 0);
  call->reply.status = status;
  if (status == MHD_HTTP_FORBIDDEN) {
    audit_denial(&call->request, call->exchange->method, "path", slice_text(call->exchange->path));
  }
  call->api->write_error(call, status, error, slice_text(text));
  finish(call);
}

void api_write_error(struct api_call *call, unsigned status, const char *error, struct slice text) {
  struct buffer *body = &call->reply.body;
  (void)status;
  buffer_append_text(body, "{\"error\":");
  text_append_json_string(body, slice_text(error));
  buffer_append_text(body, ",\"message\":");
  text_append_json_string(body, text);
  buffer_append_u8(body, '}');
}

void api_set_retry_after(struct api_call *call, int32_t wait_ms) {
  exchange_add_header(&call->reply, MHD_HTTP_HEADER_RETRY_AFTER,
                      arena_format(&call->request.arena, "%d", (wait_ms + 999) / 1000));
}

/* HTTP statuses and messages for core errors. {name} is replaced by that field of the error. */
static const struct {
  enum db_error_code code;
  unsigned status;
  const char *message;
} error_messages[] = {
    {DB_ERROR_TOPIC_NOT_FOUND, 404, "Topic \"{topic}\" does not exist."},
    {DB_ERROR_TOPIC_EXISTS, 409, "Topic \"{topic}\" already exists."},
    {DB_ERROR_TOPIC_REJECTED, 400, "{topic}: {reason}."},
    {DB_ERROR_TOPIC_IN_USE, 409, "Topic \"{topic}\" is in use: {reason}."},
    {DB_ERROR_TOPIC_REVISION_CONFLICT, 409,
     "Topic \"{topic}\" was changed concurrently: {reason}."},
    {DB_ERROR_TOPIC_ACCESS_DENIED, 403,
     "An ACL or the access policy of topic \"{topic}\" denies {operation} access."},
    {DB_ERROR_INVALID_TOPIC_POLICY, 400, "{reason}."},
    {DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS, 400,
     "min_in_sync_replicas must be between 1 and {replication_factor}."},
    {DB_ERROR_PARTITION_NOT_FOUND, 404, "Partition {partition} does not exist."},
    {DB_ERROR_GROUP_NOT_FOUND, 404, "Group \"{group}\" does not exist."},
    {DB_ERROR_GROUP_IN_USE, 409, "{reason}."},
    {DB_ERROR_TOPIC_NOT_ASSIGNED_TO_GROUP, 404,
     "Group \"{group}\" does not consume topic \"{topic}\"."},
    {DB_ERROR_OFFSETS_REJECTED, 400, "{reason}."},
    {DB_ERROR_HISTORY_CHANGED, 409,
     "Topic \"{topic}\" has lost the records at this cursor, or was created again."},
    {DB_ERROR_NOT_A_QUEUE, 409, "Group \"{group}\" is a consumer group, not a work queue."},
    {DB_ERROR_POSITION_LOST, 409, "{reason}. Reset its offsets to continue."},
    {DB_ERROR_NEEDS_FORCE, 409, "{reason}. Nothing was changed, because force is not set."},
    {DB_ERROR_EFFECTS_CHANGED, 409,
     "Nothing was changed, because the effect has grown since the preview. {reason}"},
    {DB_ERROR_INVALID_PAGE, 400,
     "Invalid page \"{page}\": expected the next_page of a request with the same parameters."},
    {DB_ERROR_INVALID_RECEIPT, 400,
     "\"{receipt}\" is not a receipt of group \"{group}\" and topic \"{topic}\"."},
    {DB_ERROR_LEASE_LOST, 409,
     "A lease is no longer held (partition {partition}, offset {offsets}): the record was already "
     "settled, or its lease expired. No receipt was applied."},
    {DB_ERROR_USER_NOT_FOUND, 404, "User \"{user}\" does not exist."},
    {DB_ERROR_USER_EXISTS, 409, "User \"{user}\" already exists."},
    {DB_ERROR_USER_REVISION_CONFLICT, 409,
     "User \"{user}\" no longer has the expected revision. Nothing was changed."},
    {DB_ERROR_USER_REJECTED, 400, "{reason}."},
    {DB_ERROR_KEY_REVISION_CONFLICT, 409,
     "The revision of the key is {revision}, and not {expected}. Nothing was changed."},
    {DB_ERROR_LIMIT_EXCEEDED, 403, "{reason}."},
    {DB_ERROR_BUCKET_NOT_FOUND, 404, "Bucket \"{bucket}\" does not exist."},
    {DB_ERROR_BUCKET_EXISTS, 409, "Bucket \"{bucket}\" already exists."},
    {DB_ERROR_BUCKET_REJECTED, 400, "{reason}."},
    {DB_ERROR_VALUE_TOO_LONG, 413, "{bucket}: {reason}."},
    {DB_ERROR_STORE_NOT_FOUND, 404, "Object store \"{store}\" does not exist."},
    {DB_ERROR_OBJECT_NOT_FOUND, 404, "Object \"{object}\" does not exist."},
    {DB_ERROR_OBJECT_REJECTED, 400, "{reason}."},
    {DB_ERROR_CONNECTOR_NOT_FOUND, 404, "Connector \"{connector}\" does not exist."},
    {DB_ERROR_CONNECTOR_EXISTS, 409, "Connector \"{connector}\" already exists."},
    {DB_ERROR_CONNECTOR_REJECTED, 400, "{reason}."},
    {DB_ERROR_SUBJECT_NOT_FOUND, 404, "Subject \"{subject}\" not found."},
    {DB_ERROR_VERSION_NOT_FOUND, 404, "Version {version} of subject \"{subject}\" not found."},
    {DB_ERROR_SCHEMA_NOT_FOUND, 404, "Schema not found."},
    {DB_ERROR_MODE_FORBIDS, 422, "Subject \"{subject}\" is in {mode} mode."},
    {DB_ERROR_NUMBER_TAKEN, 422,
     "ID {schema_id}, or version {version} of subject \"{subject}\", belongs to another schema."},
    {DB_ERROR_VERSION_NOT_NEXT, 422,
     "The next version of subject \"{subject}\" is {next_version}, not {version}."},
    {DB_ERROR_IMPORT_NEEDS_FORCE, 422,
     "Subject \"{subject}\" has versions. Use force=true to enter IMPORT mode."},
    {DB_ERROR_SCHEMA_IN_USE, 422, "Subject \"{subject}\" is referenced by other schemas."},
    {DB_ERROR_DELETED_ALREADY, 404,
     "The subject or version is already soft-deleted. Use permanent=true to delete it "
     "permanently."},
    {DB_ERROR_NOT_DELETED_YET, 404,
     "The subject or version must be soft-deleted first, without permanent=true."},
};

static void append_field(struct buffer *out, const struct db_error *db_error, struct slice name) {
  for (unsigned i = 0; i < db_error->field_count; i++) {
    if (slice_equals(db_error->fields[i].name, name)) {
      buffer_append_slice(out, db_error->fields[i].value);
    }
  }
}

static void reject_db_error(struct api_call *call, const struct control_result *result) {
  struct db_error db_error = db_error_parse(result->code, result->detail, &call->request.arena);
  unsigned status = MHD_HTTP_CONFLICT;
  const char *message = result->code;
  for (size_t i = 0; i < sizeof error_messages / sizeof *error_messages; i++) {
    if (error_messages[i].code != db_error.code) continue;
    status = error_messages[i].status;
    message = error_messages[i].message;
  }
  struct buffer text = {0};
  for (const char *at = message; *at;) {
    size_t plain = strcspn(at, "{");
    buffer_append(&text, at, plain);
    at += plain;
    if (*at == '\0') break;
    size_t length = strcspn(at, "}");
    append_field(&text, &db_error, slice_of(at + 1, length - 1));
    at += length + 1;
  }
  api_reject(call, status, result->code, "%.*s", (int)text.length, (const char *)text.data);
  buffer_release(&text);
}

const char *api_describe_outage(struct api_call *call, const char *reason) {
  if (strcmp(reason, DB_QUEUE_OUTAGE) == 0) return "PostgreSQL is unavailable.";
  return arena_format(&call->request.arena, "PostgreSQL is unavailable: %s.", reason);
}

void api_reject_result(struct api_call *call, const struct control_result *result) {
  switch (result->status) {
    case CONTROL_REJECTED:
      reject_db_error(call, result);
      break;
    case CONTROL_UNKNOWN:
      api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "outcome_unknown",
                 "The outcome of the request is unknown: %s.", result->code);
      break;
    case CONTROL_FAILED:
      api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "failed", "The query failed: %s.",
                 result->code);
      break;
    case CONTROL_TIMED_OUT:
      api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "timed_out", "The query timed out.");
      break;
    default:
      api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "postgresql_unavailable", "%s",
                 api_describe_outage(call, result->code));
  }
}

bool api_query_failed(struct api_call *call, const struct control_result *result) {
  if (result->status == CONTROL_OK) return false;
  api_reject_result(call, result);
  return true;
}

void api_reject_remote_read(struct api_call *call, bool is_damaged, const char *reason) {
  api_reject(call, is_damaged ? MHD_HTTP_INTERNAL_SERVER_ERROR : MHD_HTTP_SERVICE_UNAVAILABLE,
             is_damaged ? "remote_object_damaged" : "remote_storage_unavailable",
             "The records cannot be read: %s.", reason);
}

void api_respond_row(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  json_append_row(&call->reply.body, result->rows, 0);
  api_respond(call);
}

void api_respond_empty(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (!api_query_failed(call, result)) api_respond(call);
}

struct json_object *api_parse_row(struct api_call *call, const struct control_result *result,
                                  const char *parameter) {
  struct slice name = api_text(call, parameter);
  if (api_query_failed(call, result)) return NULL;
  if (PQntuples(result->rows) == 0) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "not_found", "The %s \"%.*s\" does not exist.", parameter,
               SLICE_PRINT(name));
    return NULL;
  }
  struct buffer text = {0};
  json_append_row(&text, result->rows, 0);
  struct json_object *row = json_scan_parse_own(buffer_slice(&text));
  buffer_release(&text);
  if (row == NULL) {
    api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "failed",
               "Could not describe the %s \"%.*s\".", parameter, SLICE_PRINT(name));
  }
  return row;
}

static void respond_rows(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  const struct api_route *route = call->route;
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  if (route->list) {
    buffer_append_u8(body, '{');
    json_append_rows(body, route->list, result->rows);
    buffer_append_u8(body, '}');
  } else if (!route->is_silent) {
    if (PQntuples(result->rows) == 0) {
      api_reject(call, MHD_HTTP_NOT_FOUND, "not_found", "The %s \"%.*s\" does not exist.",
                 route->parameters[0].name, SLICE_PRINT(call->values[0].bytes));
      return;
    }
    json_append_row(body, result->rows, 0);
  }
  api_respond(call);
}

void api_run_statement(struct api_call *call) {
  request_query(&call->request, call->route->statement, call->values, respond_rows);
}

/* ------------------------------------------------------------------ authorization */

struct policy_check {
  struct topic_load load;
  struct api_call *call;
};

bool api_sees_all(const struct api_call *call) {
  return access_bypasses_acls(&call->request);
}

bool api_allows_sensitive(const struct api_call *call) {
  return call->carrier == NULL || call->exchange->is_local ||
         users_must_log_in(call->request.front_end->services.users);
}

static void on_body(struct api_call *call);

/* Called once the call is authorized. The body is not received until then. */
static void on_checked(struct request *request, const struct access_result *result);

static void on_subjects_checked(struct request *request, const struct access_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->outcome == ACCESS_GRANTED) {
    call->route->handle(call);
  } else {
    on_checked(request, result);
  }
}

static void run_route(struct api_call *call) {
  if (!call->is_body_read) {
    api_read_body(call, on_body);
  } else if (operation_concerns(call->request.operation, ON_SUBJECT)) {
    /* This check may query, so it waits for the body: stalled uploads must not occupy slots. */
    access_check(&call->request, &(struct access_claim){0}, on_subjects_checked);
  } else if (call->route->handle) {
    call->route->handle(call);
  } else {
    api_run_statement(call);
  }
}

static void run_route_on(struct api_call *call, struct topic *topic) {
  topic_release(call->topic); /* the check is repeated if the body names a resource */
  call->topic = topic ? topic_retain(topic) : NULL;
  run_route(call);
}

/* A cached policy may grant access, but a denial is confirmed against a freshly loaded topic. */
static void on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                     const char *reason) {
  struct api_call *call = container_of(load, struct policy_check, load)->call;
  if (status != CONTROL_OK) {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  } else if (topic && !access_allows_topic(&call->request, topic)) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
               "An ACL or the access policy of topic \"%s\" denies read access.", topic->name);
  } else {
    run_route_on(call, topic); /* reports a missing topic itself */
  }
}

static void check_policy(struct api_call *call) {
  struct topics *topics = call->request.front_end->services.topics;
  struct slice name = api_text(call, "topic");
  struct topic *topic = topics_find(topics, name);
  if (topic && access_allows_topic(&call->request, topic)) {
    run_route_on(call, topic);
    return;
  }
  struct policy_check *check = arena_allocate_zeroed(&call->request.arena, sizeof *check);
  check->load = (struct topic_load){.on_done = on_topic, .deadline_us = call->request.deadline_us};
  check->call = call;
  topics_load(topics, &check->load, name);
}

static void on_checked(struct request *request, const struct access_result *result) {
  struct api_call *call = api_call_of(request);
  switch (result->outcome) {
    case ACCESS_GRANTED:
      if (call->route->reads_records) {
        check_policy(call);
      } else {
        run_route(call);
      }
      break;
    case ACCESS_UNAUTHENTICATED:
    case ACCESS_UNKNOWN_USER:
      audit_denial(&call->request, call->exchange->method, "path",
                   slice_text(call->exchange->path));
      api_reject(call, MHD_HTTP_UNAUTHORIZED, "login_required", "Authentication required.");
      break;
    case ACCESS_NOT_PERMITTED:
      api_reject(call, MHD_HTTP_FORBIDDEN, "not_permitted", "Permission \"%s\" is required.",
                 result->permission);
      break;
    case ACCESS_UNDECIDED:
      api_reject_result(call,
                        &(struct control_result){.status = result->status, .code = result->reason});
      break;
    default:
      api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
                 "Denied by an ACL or by the access policy of a topic.");
  }
}

static void check_rights(struct api_call *call) {
  struct slice *topic = arena_allocate(&call->request.arena, sizeof *topic);
  *topic = api_text(call, "topic");
  const struct access_claim claim = {.topics = topic,
                                     .topic_count = topic->length > 0,
                                     .group = api_text(call, "group"),
                                     .omits_subjects = true};
  call->request.operation = call->route->operations[0];
  access_check(&call->request, &claim, on_checked);
}

bool api_check_quota(struct api_call *call, enum quota_direction direction) {
  int32_t wait_ms = request_charge_quota(&call->request, direction, 0);
  if (wait_ms == 0) return true;
  api_set_retry_after(call, wait_ms);
  api_reject(call, MHD_HTTP_TOO_MANY_REQUESTS, "quota_exceeded",
             "The %s quota is exceeded. Retry in %d ms.",
             direction == QUOTA_SENT ? "producer_byte_rate" : "consumer_byte_rate", wait_ms);
  return false;
}

/* An HTTP client cannot be throttled, so a request above its rate is rejected (RFC 6585). */
static void check_rate(struct api_call *call) {
  int32_t wait_ms = request_admit(&call->request);
  if (wait_ms == 0) {
    if (!call->route->is_metered || api_check_quota(call, direction_of(call->route)))
      check_rights(call);
    return;
  }
  api_set_retry_after(call, wait_ms);
  api_reject(call, MHD_HTTP_TOO_MANY_REQUESTS, "request_rate_exceeded",
             "The request rate limit is exceeded. Retry in %d ms.", wait_ms);
}

/* ------------------------------------------------------------------ parameters */

static const struct db_value *find_value(const struct api_call *call, const char *name) {
  static const struct db_value none = {.is_null = true};
  const struct api_parameter *parameters = call->route->parameters;
  for (unsigned i = 0; i < API_MAX_PARAMETERS && parameters[i].name; i++) {
    if (strcmp(parameters[i].name, name) == 0) return &call->values[i];
  }
  return &none;
}

struct slice api_text(const struct api_call *call, const char *name) {
  return find_value(call, name)->bytes;
}

int64_t api_number(const struct api_call *call, const char *name) {
  return find_value(call, name)->number;
}

/* Returns a body member as text (objects and arrays as JSON). */
static const char *member_text(const struct api_call *call, const char *name) {
  return json_object_get_string(json_object_object_get(call->body, name));
}

/* Returns NULL, or the validation error. */
static const char *read_value(const struct api_parameter *parameter, Oid type, const char *text,
                              struct arena *arena, struct db_value *value) {
  *value = db_text(slice_text(text));
  if (text == NULL) {
    if (parameter->has_default) *value = db_number(parameter->otherwise);
    return parameter->is_required ? "is missing" : NULL;
  }
  if (!text_is_utf8(value->bytes)) return "must be UTF-8 without NUL";
  if (parameter->is_new_name && text_trim(value->bytes).length != value->bytes.length)
    return "must not begin or end with white space";
  if (parameter->convert) return parameter->convert(arena, &value->bytes);
  if (type == DB_BOOL) {
    value->number = strcasecmp(text, "true") == 0;
    return value->number || strcasecmp(text, "false") == 0 ? NULL : "must be true or false";
  }
  if (type != DB_INT4 && type != DB_INT8)
    return parameter->is_required && !*text ? "is empty" : NULL;
  char *end;
  errno = 0;
  value->number = strtoll(text, &end, 10);
  if (errno || end == text || *end) return "must be a 64-bit integer";
  if (!parameter->maximum ||
      (value->number >= parameter->minimum && value->number <= parameter->maximum)) {
    return NULL;
  }
  return arena_format(arena, "is out of range: %lld is not between %lld and %lld",
                      (long long)value->number, (long long)parameter->minimum,
                      (long long)parameter->maximum);
}

/* Looks for each parameter in the path, then the body, then the query string. Until the
 * body is read, only the path is used. */
static bool read_parameters(struct api_call *call) {
  const struct api_route *route = call->route;
  for (unsigned i = 0; i < API_MAX_PARAMETERS && route->parameters[i].name; i++) {
    const struct api_parameter *parameter = &route->parameters[i];
    const char *text = call->path_values[i];
    if (!text && !call->is_body_read) continue;
    if (!text && call->body) text = member_text(call, parameter->name);
    if (!text) text = exchange_query(call->exchange, parameter->name);
    Oid type = route->statement ? route->statement->base.types[i] : parameter->type;
    const char *problem = read_value(parameter, type, text, &call->request.arena, &call->values[i]);
    if (problem) {
      api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "%s %s.", parameter->name,
                 problem);
      return false;
    }
  }
  return true;
}

/* ------------------------------------------------------------------ routes */

/* Matches a path against a route and stores the unescaped path parameters in `values`. */
static bool matches(const struct api_route *route, const char *path, struct arena *arena,
                    char *values[API_MAX_PARAMETERS]) {
  const char *wanted = route->path;
  while (*wanted && *path) {
    size_t wanted_length = strcspn(wanted + 1, "/") + 1, length = strcspn(path + 1, "/") + 1;
    if (wanted[1] == '{') {
      unsigned i = 0;
      while (strncmp(route->parameters[i].name, wanted + 2, wanted_length - 3) != 0) i++;
      values[i] = arena_copy_text(arena, slice_of(path + 1, length - 1));
      /* Browsers and proxies resolve these two names in a path, even if they are escaped. */
      if (strcmp(values[i], ";.") == 0 || strcmp(values[i], ";..") == 0) values[i]++;
      MHD_http_unescape(values[i]);
    } else if (length != wanted_length || memcmp(wanted, path, length) != 0) {
      return false;
    }
    wanted += wanted_length;
    path += length;
  }
  return *wanted == '\0' && (*path == '\0' || strcmp(path, "/") == 0);
}

const struct api_route *api_next_route(struct api_cursor *cursor) {
  for (; cursor->api->tables[cursor->table]; cursor->table++, cursor->row = 0) {
    const struct api_route *route = &cursor->api->tables[cursor->table][cursor->row++];
    if (route->path) return route;
  }
  return NULL;
}

bool api_has(const struct api *api, const char *path) {
  size_t length = strlen(api->path);
  if (strncmp(path, api->path, length) != 0) return false;
  struct api_cursor cursor = {.api = api};
  for (const struct api_route *route; (route = api_next_route(&cursor)) != NULL;) {
    size_t first = strcspn(route->path + 1, "/") + 1;
    const char *rest = path + length;
    if (strncmp(rest, route->path, first) == 0 && (!rest[first] || rest[first] == '/')) return true;
  }
  return false;
}

/* Returns NULL if no route matches. `*is_known` is set if the path exists, even for another
 * method. */
static const struct api_route *find_route(const struct api *api, const struct exchange *exchange,
                                          struct arena *arena, char *values[API_MAX_PARAMETERS],
                                          bool *is_known) {
  const char *path = exchange->path + strlen(api->path);
  *is_known = false;
  struct api_cursor cursor = {.api = api};
  for (const struct api_route *route; (route = api_next_route(&cursor)) != NULL;) {
    memset(values, 0, API_MAX_PARAMETERS * sizeof *values);
    if (!matches(route, path, arena, values)) continue;
    *is_known = true;
    if (strcmp(route->method, exchange->method) == 0) return route;
  }
  return NULL;
}

enum api_match api_match(const struct api *api, const struct exchange *exchange) {
  struct arena arena = {0};
  char *values[API_MAX_PARAMETERS];
  bool is_known;
  const struct api_route *route = find_route(api, exchange, &arena, values, &is_known);
  arena_release(&arena);
  if (route) return API_ROUTE;
  return is_known ? API_OTHER_METHOD : API_NO_PATH;
}

static void api_free_call(struct request *request) {
  struct api_call *call = api_call_of(request);
  if (call->on_free) call->on_free(call);
  json_object_put(call->body);
  topic_release(call->topic);
  identity_release(call->actor.identity);
}

const struct protocol api_protocol = {.name = "http", .free_request = api_free_call};

/* Whether a topic or group is named outside the path, and so was unknown to the first check. */
static bool names_object_late(const struct api_call *call) {
  const struct api_parameter *parameters = call->route->parameters;
  for (unsigned i = 0; i < API_MAX_PARAMETERS && parameters[i].name; i++) {
    const char *name = parameters[i].name;
    if (!call->path_values[i] && (strcmp(name, "topic") == 0 || strcmp(name, "group") == 0)) {
      return true;
    }
  }
  return false;
}

/* Whether the route takes a parameter of this name from the body or the query string. */
static bool takes_parameter(const void *owner, const char *name) {
  const struct api_call *call = owner;
  const struct api_parameter *parameters = call->route->parameters;
  for (unsigned i = 0; i < API_MAX_PARAMETERS && parameters[i].name; i++) {
    if (strcmp(parameters[i].name, name) == 0) return call->path_values[i] == NULL;
  }
  return false;
}

static const char *find_unknown_parameter(const struct api_call *call) {
  if (call->body && !call->route->has_open_body) {
    json_object_object_foreach(call->body, name, value) {
      (void)value;
      if (!takes_parameter(call, name)) return name;
    }
  }
  return exchange_find_unknown_query(call->exchange, takes_parameter, call);
}

static void on_body(struct api_call *call) {
  bool is_change = strcmp(call->route->method, "GET") != 0;
  bool is_strict = call->api->strictness >= (is_change ? API_STRICT_IN_CHANGES : API_STRICT_ALWAYS);
  const char *unknown = is_strict ? find_unknown_parameter(call) : NULL;
  if (unknown) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "Unknown parameter \"%s\".",
               unknown);
    return;
  }
  if (!read_parameters(call)) return;
  if (names_object_late(call)) {
    check_rights(call);
  } else {
    run_route(call);
  }
}

static void on_identified(struct api_call *call) {
  const struct users *users = call->request.front_end->services.users;
  bool is_user = api_principal(call) || (users_are_read(users) && !users_must_log_in(users));
  if ((!is_user || api_admit(call)) && read_parameters(call)) check_rate(call);
}

/* Cancels a queued login in the same way as a disconnect does. */
static void on_displace(void *owner) {
  struct api_call *call = owner;
  const struct exchange *exchange = call->exchange;
  if (call->request.on_cancel == NULL) return;
  call->request.client = NULL;
  call->request.on_cancel(&call->request);
  if (exchange->status == 0) call->request.client = &call->actor; /* it is still in progress */
}

/* Takes over the reference to the client's identity. */
static struct api_call *begin_call(struct api_server *server, const struct api *api,
                                   struct exchange *exchange, struct client client,
                                   struct memory_account *account) {
  struct api_call *call = api_call_of(request_begin_detached(&client, account, sizeof *call));
  call->actor = client;
  call->actor.peer = exchange->peer;
  call->request.client = &call->actor;
  call->server = server;
  call->exchange = exchange;
  call->api = api;
  call->content_type = api->content_type;
  exchange->owner = call;
  /* Not request_room(): monitoring must work while memory is short. */
  call->reply.body.limit = call->request.config->max_request_memory_bytes;
  return call;
}

/* Responds and returns false if there is no route. */
static bool choose_route(struct api_call *call) {
  const struct exchange *exchange = call->exchange;
  bool is_known;
  call->route = find_route(call->api, exchange, &call->request.arena, call->path_values, &is_known);
  if (call->route) return true;
  api_reject(call, is_known ? MHD_HTTP_METHOD_NOT_ALLOWED : MHD_HTTP_NOT_FOUND, "no_such_request",
             "Unknown endpoint: %s %s.", exchange->method, exchange->path);
  return false;
}

void api_handle(struct api_server *server, const struct api *api, struct exchange *exchange) {
  const struct client client = {.front_end = &server->front_end,
                                .identity = identity_create(exchange->peer)};
  struct api_call *call = begin_call(server, api, exchange, client, server->account);
  call->request.cancellation.socket = exchange_socket(exchange);
  exchange->on_displace = on_displace;
  if (!choose_route(call)) return;
  if (server->front_end.is_draining && !exchange->is_status) {
    /* The broker waits until no request is in progress, which busy clients would prevent. */
    exchange_add_header(&call->reply, MHD_HTTP_HEADER_CONNECTION, "close");
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy", "The broker is stopping.");
  } else {
    login_identify(call, on_identified);
  }
}

/* The carrier is charged to the request rate, so check_rate() is skipped. */
void api_handle_relayed(struct api_server *server, const struct api *api,
                        struct front_end *front_end, struct exchange *exchange,
                        struct request *carrier) {
  const struct client client = {.front_end = front_end,
                                .identity = identity_retain(carrier->identity)};
  struct api_call *call = begin_call(server, api, exchange, client, carrier->account);
  const char *path = exchange->path + strlen(api->path);
  call->carrier = carrier;
  call->request.endpoint = carrier->endpoint;
  if (*path != '/' || strchr(path, '?') || strstr(path, "%00")) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_path",
               "Invalid path \"%s\": it must begin with / and contain neither ? nor %%00.", path);
    return;
  }
  if (!choose_route(call)) return;
  if (call->route->operations[0] == OPERATION_PUBLIC) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "http_only", "%s is available only over HTTP.", path);
  } else if (call->route->is_sensitive && !api_allows_sensitive(call)) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "local_only",
               "While authentication is disabled, %s is available only on the broker's host.",
               path);
  } else if (read_parameters(call)) {
    check_rights(call);
  }
}
