#include "server/request.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "auth/broker_limits.h"
#include "auth/users.h"
#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/reservation.h"
#include "db/control.h"
#include "log/transactions.h"
#include "net/budget.h"
#include "net/connection.h"
#include "net/listener.h"
#include "server/access.h"
#include "server/client.h"
#include "server/request_audit.h"
#include "topic/topics.h"

struct request *request_begin_detached(struct client *client, struct memory_account *account,
                                       size_t size) {
  assert(size >= sizeof(struct request));
  struct front_end *front_end = client->front_end;
  struct request *request = memory_allocate_zeroed(1, size);
  request->client = client;
  request->identity = identity_retain(client->identity);
  request->front_end = front_end;
  request->endpoint =
      client->connection ? connection_endpoint(client->connection) : front_end->services.endpoints;
  request->refusals = &request->refusal_storage;
  request->config = config_retain(front_end->services.config);
  request->arena.may_grow = request_may_grow;
  request->account = account;
  memory_account_begin_request(account);
  request->started_us = clock_monotonic_us();
  request->deadline_us =
      request->started_us + front_end->services.config->client_request_timeout_ms * 1000;
  request->cancellation.deadline_us = request->deadline_us;
  front_end->unfinished++;
  reservation_take(RESERVED_REQUESTS, 1);
  return request;
}

struct request *request_begin(struct client *client, size_t size) {
  assert(client->is_processing && client->expected.is_known);
  struct request *request =
      request_begin_detached(client, connection_account(client->connection), size);
  request->order = client->expected.order;
  DL_APPEND(client->requests, request);
  client->request_count++;
  if (request->endpoint->allows_anonymous ||
      !users_must_log_in(client->front_end->services.users)) {
    listener_trust(client->connection);
  }
  return request;
}

void request_authenticate(struct request *request, const char *principal,
                          enum identity_source source) {
  if (request->client == NULL || request->exceeded) return;
  client_authenticate(request->client, principal, source);
  identity_release(request->identity);
  request->identity = identity_retain(request->client->identity);
}

void request_take_input(struct request *request, size_t length, struct buffer *body) {
  connection_take_input(request->client->connection, length, body);
  request->charged += length;
  request->received += length;
}

void request_begin_append(struct request *request, bool waits_for_replicas,
                          void (*proceed)(struct request *request)) {
  struct client *client = request->client;
  bool must_wait = false;
  if (client) {
    uint64_t generation = topics_generation(request->front_end->services.topics);
    bool differs =
        client->waits_for_replicas != waits_for_replicas || client->topics_generation != generation;
    must_wait = differs && client->requests != request;
    client->waits_for_replicas = waits_for_replicas;
    client->topics_generation = generation;
  }
  if (must_wait) {
    request->on_turn = proceed;
  } else {
    proceed(request);
  }
}

static bool request_is_unmetered(const struct request *request, unsigned permission) {
  return !request->is_metered && (operation_permissions(request->operation) & permission);
}

void request_set_enqueued(struct request *request) {
  /* A client that is over its quota must be throttled before its next request starts. */
  if (request_is_unmetered(request, CONFIG_PERMISSION_TOPIC_WRITE)) {
    request_charge_quota(request, QUOTA_SENT, request->received);
  }
  request->is_enqueued = true;
  if (request->client) client_resume_soon(request->client);
}

void request_wait(struct request *request, void (*on_cancel)(struct request *request)) {
  request->on_cancel = on_cancel;
  if (request->client && request->order == REQUEST_AS_READY) client_resume(request->client);
}

void request_set_charge(struct request *request, size_t bytes) {
  if (bytes > request->charged) {
    memory_account_charge(request->account, bytes - request->charged);
  } else {
    memory_account_release(request->account, request->charged - bytes);
  }
  request->charged = bytes;
}

/* ------------------------------------------------------------------ PostgreSQL */

struct query {
  struct control_call call;
  struct request *request;
  void (*on_done)(struct request *request, const struct control_result *result);
  PGresult *rows;
  struct query *next; /* utlist */
};

/* A statement is sent even after its deadline if a connection is free, so that a request can finish
 * its steps. That ends after this many, since a request can have one for each of its elements. */
#define QUERIES_TO_FINISH 1000

/* A query that is failed without being sent. */
struct rejected_query {
  struct deferred deferred;
  struct request *request;
  request_callback on_done;
};

static void query_set_rows(struct query *query, PGresult *rows) {
  if (query->rows) query->request->held -= PQresultMemorySize(query->rows);
  if (rows) query->request->held += PQresultMemorySize(rows);
  PQclear(query->rows);
  query->rows = rows;
}

static void request_on_rejected(void *owner) {
  struct rejected_query *query = owner;
  struct request *request = query->request;
  request_callback on_done = query->on_done;
  struct control_result result = {
      .status = CONTROL_TIMED_OUT, .code = "the request timed out", .detail = ""};
  if (request->exceeded) result = request_limit_result(request);
  free(query);
  on_done(request, &result);
}

static void request_on_result(struct control_call *call, const struct control_result *given) {
  struct query *query = container_of(call, struct query, call);
  struct request *request = query->request;
  struct control_result result = *given;
  query_set_rows(query, result.rows);
  if (call->statement->audit.object_type) audit_end_change(request, call, &result);
  if (!call->statement->is_read_only &&
      (result.status == CONTROL_OK || result.status == CONTROL_UNKNOWN)) {
    request->may_have_changed = true;
  }
  if (call->is_too_large) {
    request_exceed(request, call->max_result_bytes);
    if (result.status == CONTROL_UNKNOWN) result.code = request_limit_message(request);
  }
  /* The outcome of a change is reported even if memory is short. */
  if (call->statement->is_read_only && request_is_over_limit(request)) {
    query_set_rows(query, NULL);
    result = request_limit_result(request);
  }
  request_measure(request);
  broker_limits_report(&result, &request->arena);
  if (transaction_take_step(call, &result, request->front_end->services.notifier)) {
    control_submit(request->front_end->services.control, call, NULL);
  } else {
    query->on_done(request, &result);
  }
}

/* The names are copied, because a later login or a reload of the users may free them. */
static const struct db_parameter *request_describe_client(struct request *request) {
  const char *principal = request->identity->principal, *user = access_user(request);
  const char *protocol = request->front_end->protocol->name;
  char permissions[ACCESS_PERMISSIONS_SIZE];
  access_list_permissions(request, permissions);
  const char *const fields[CONTROL_CLIENT_FIELDS] = {
      [CONTROL_CLIENT_PRINCIPAL] = principal ? principal : AUDIT_ANONYMOUS,
      [CONTROL_CLIENT_USER] = user ? user : "",
      [CONTROL_CLIENT_ADDRESS] = request->identity->address,
      [CONTROL_CLIENT_PROTOCOL] = protocol ? protocol : "",
      [CONTROL_CLIENT_PERMISSIONS] = permissions};
  struct db_parameter *client =
      arena_allocate(&request->arena, CONTROL_CLIENT_FIELDS * sizeof *client);
  for (unsigned i = 0; i < CONTROL_CLIENT_FIELDS; i++) {
    client[i] = db_bytes(slice_text(arena_copy_text(&request->arena, slice_text(fields[i]))));
  }
  return client;
}

bool request_is_abandoned(const struct request *request) {
  const struct client *client = request->client;
  return client == NULL || (client->connection && connection_peer_has_closed(client->connection));
}

static bool query_is_abandoned(const struct control_call *call) {
  return request_is_abandoned(container_of(call, struct query, call)->request);
}

void request_query(struct request *request, const struct control_statement *statement,
                   const struct db_value *values,
                   void (*on_done)(struct request *request, const struct control_result *result)) {
  bool names_client =
      statement->audit.object_type || (!statement->is_read_only && access_user(request));
  const struct db_parameter *client = names_client ? request_describe_client(request) : NULL;
  bool is_late =
      ++request->query_count > QUERIES_TO_FINISH && clock_monotonic_us() > request->deadline_us;
  if (request_is_over_limit(request) || is_late) {
    struct rejected_query *rejected = memory_allocate(sizeof *rejected);
    *rejected = (struct rejected_query){.request = request, .on_done = on_done};
    deferred_init(&rejected->deferred, request->front_end->services.loop, request_on_rejected,
                  rejected);
    deferred_schedule(&rejected->deferred);
    return;
  }
  if (statement->returns_values) request->reads_values = true;
  struct query *query = arena_allocate_zeroed(&request->arena, sizeof *query);
  query->call = (struct control_call){.statement = statement,
                                      .principal = identity_key(request->identity),
                                      .deadline_us = request->deadline_us,
                                      .on_done = request_on_result,
                                      .client = client,
                                      .keeps_rows = true};
  query->call.max_result_bytes =
      statement->is_read_only ? request_room(request) : request->config->max_request_memory_bytes;
  if (statement->needs_client) query->call.is_abandoned = query_is_abandoned;
  query->request = request;
  query->on_done = on_done;
  LL_PREPEND(request->queries, query);
  control_submit(request->front_end->services.control, &query->call, values);
}

void request_drop_rows(struct request *request, const PGresult *rows) {
  struct query *query;
  LL_FOREACH(request->queries, query) {
    if (query->rows == rows) query_set_rows(query, NULL);
  }
  request_measure(request);
}

/* ------------------------------------------------------------------ completion */

void request_free(struct request *request) {
  struct front_end *front_end = request->front_end;
  struct query *query;
  assert(front_end->unfinished > 0);
  front_end->protocol->free_request(request);
  LL_FOREACH(request->queries, query) PQclear(query->rows);
  request_set_charge(request, 0);
  memory_account_release(request->account, request->measured);
  buffer_release(&request->output);
  buffer_release(request->refusals);
  arena_release(&request->arena);
  memory_account_end_request(request->account);
  identity_release(request->identity);
  config_free(request->config);
  free(request);
  front_end->unfinished--;
  reservation_return(RESERVED_REQUESTS, 1);
}

void request_count(const struct request *request, struct request_kind *kind) {
  static struct metric *total, *seconds;
  static const double bounds[] = {0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05,
                                  0.1,    0.2,   0.5,   1,     2,    5,    30};
  if (total == NULL) {
    total = metric_counter("pgcursus_requests_total",
                           "Completed requests, by command and outcome: ok, the error class, or "
                           "rejected if that class is internal but the broker is not at fault.",
                           "command", "outcome");
    seconds = metric_histogram(
        "pgcursus_request_seconds",
        "Time from receiving a request to its response, excluding long-poll waits.", "command",
        NULL, bounds, sizeof bounds / sizeof *bounds);
  }
  if (request->outcome || request->refusals->length) audit_end_request(request, kind->name);
  if (kind->ok == NULL) {
    kind->ok = metric_with(total, kind->name, "ok");
    kind->seconds = metric_with(seconds, kind->name, NULL);
  }
  metric_add(request->outcome ? metric_with(total, kind->name, request->outcome) : kind->ok, 1);
  metric_observe(kind->seconds,
                 (double)(clock_monotonic_us() - request->started_us - request->waited_us) / 1e6);
}

int32_t request_charge_quota(struct request *request, enum quota_direction direction,
                             size_t bytes) {
  request->is_metered = true;
  return request->client
             ? client_charge_quota(request->client, direction, request->client_id, bytes)
             : 0;
}

int32_t request_charge_rate(struct request *request) {
  /* Logins have limits of their own. Behind a proxy, all of them would share one address. */
  bool is_exempt = request->is_rate_charged || request->client == NULL ||
                   (request->identity->principal == NULL &&
                    users_must_log_in(request->front_end->services.users));
  request->is_rate_charged = true;
  if (is_exempt) return 0;
  return client_charge_quota(request->client, QUOTA_REQUESTS, request->client_id, 1);
}

int32_t request_admit(struct request *request) {
  const char *principal = access_user(request);
  if (principal == NULL && users_must_log_in(request->front_end->services.users)) return 0;
  struct slice client = slice_text(principal ? principal : request->identity->address);
  int64_t wait_ms = quotas_admit(request->front_end->services.quotas, client);
  if (wait_ms > 0) quotas_report(QUOTA_REQUESTS, client);
  return (int32_t)wait_ms;
}

void request_finish(struct request *request) {
  request_charge_rate(request);
  if (request_is_unmetered(request, CONFIG_PERMISSION_TOPIC_WRITE)) {
    request_charge_quota(request, QUOTA_SENT, request->received);
  } else if (request_is_unmetered(request, CONFIG_PERMISSION_TOPIC_READ)) {
    request_charge_quota(request, QUOTA_FETCHED, request->output.length);
  }
  request_measure(request);
  request->is_finished = true;
  if (request->client) {
    client_resume(request->client);
  } else {
    request_free(request);
  }
}
