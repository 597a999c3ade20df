/* GET /checks, for `pgcursus doctor`: the findings of the SQL function check_installation(),
 * the result of a probe of remote storage, and the broker's warnings (warnings.h) on the basis of
 * fresh statistics. */
#include <stdlib.h>

#include "base/memory.h"
#include "base/text_json.h"
#include "cluster/broker_registry.h"
#include "cluster/stats.h"
#include "db/health.h"
#include "http/json.h"
#include "http/management/management_private.h"
#include "http/management/routes.h"
#include "http/management/warnings.h"
#include "log/remote/remote_storage.h"

static CONTROL_STATEMENT(check_installation,
                         .base.sql = "SELECT * FROM pgcursus_internal.check_installation($1, $2)",
                         .base.types = {DB_INT4, DB_BOOL}, .isolation = CONTROL_READ_COMMITTED,
                         .is_read_only = true);

struct checks {
  struct stats_wait wait;
  struct remote_probe_wait probe;
  struct api_call *call;
};

/* Each finding in the body is followed by a comma until the response is complete. */
static void respond(struct api_call *call) {
  struct buffer *body = &call->reply.body;
  warnings_append(management_of(call), SEVERITY_NOTICE, body);
  if (body->data[body->length - 1] == ',') buffer_cut(body, body->length - 1);
  buffer_append_text(body, "]}");
  api_respond(call);
}

/* Frees `message`. */
static void append_finding(struct api_call *call, const char *check, const char *severity,
                           char *message, const char *advice) {
  struct buffer *body = &call->reply.body;
  buffer_append_format(body, "{\"check\":\"%s\",\"severity\":\"%s\",\"message\":", check, severity);
  text_append_json_string(body, slice_text(message));
  buffer_append_format(body, ",\"advice\":\"%s\"},", advice);
  free(message);
}

/* A failed check must not pass for a healthy installation. */
static void append_failure(struct api_call *call, const char *reason) {
  append_finding(call, "incomplete", "error",
                 memory_format("Some checks could not run: %s.", reason),
                 "Check the broker's log, and lock waits in pg_stat_activity.");
}

static void on_probed(struct remote_probe_wait *wait, const char *problem, bool has_written) {
  struct api_call *call = container_of(wait, struct checks, probe)->call;
  const char *url = remote_storage_url(call->request.front_end->services.remote);
  if (problem) {
    /* Check remote_storage_access (error): This broker could not write, read back and delete an
     * object. */
    append_finding(call, "remote_storage_access", "error",
                   memory_format("Remote storage %s does not work: %s.", url, problem),
                   "Check that the store is running, and this broker's remote_storage_endpoint, "
                   "remote_storage_url and AWS_* variables. Status 403 means wrong credentials or "
                   "a missing permission, NoSuchBucket a wrong bucket name, and status 301 or "
                   "AuthorizationHeaderMalformed a wrong AWS_REGION.");
  } else if (!has_written) {
    /* Check remote_storage_read_only (notice): The store was only read, because this database is
     * not its confirmed owner. */
    append_finding(
        call, "remote_storage_read_only", "notice",
        memory_format(
            "Remote storage %s was only read, because this database is not its confirmed owner.",
            url),
        "After a restart or a failover of PostgreSQL, run the command again in a minute.");
  }
  respond(call);
}

static void on_stats(struct stats_wait *wait, const struct stats_results *results) {
  struct checks *checks = container_of(wait, struct checks, wait);
  struct remote_storage *remote = checks->call->request.front_end->services.remote;
  if (results == NULL) append_failure(checks->call, "the statistics could not be collected");
  if (results && remote_storage_s3(remote)) {
    remote_storage_probe(remote, &checks->probe);
  } else {
    respond(checks->call);
  }
}

static void wait_for_stats(struct api_call *call) {
  struct request *request = &call->request;
  struct checks *checks = arena_allocate(&request->arena, sizeof *checks);
  *checks = (struct checks){.wait.on_done = on_stats, .probe.on_done = on_probed, .call = call};
  stats_wait(request->front_end->services.stats, &checks->wait, request->started_us);
}

static void on_findings(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->status != CONTROL_OK) {
    append_failure(call, result->code);
    respond(call);
    return;
  }
  for (int row = 0; row < PQntuples(result->rows); row++) {
    json_append_row(&call->reply.body, result->rows, row);
    buffer_append_u8(&call->reply.body, ',');
  }
  wait_for_stats(call);
}

/* The addresses to which clients of the caller's listener are directed. */
static void append_brokers(struct api_call *call) {
  struct buffer *body = &call->reply.body;
  struct request *request = &call->request;
  struct registration_list list = broker_registry_list(request->front_end->services.broker_registry,
                                                       request->endpoint, &request->arena);
  const char *separator = "";
  buffer_append_text(body, "\"brokers\":[");
  for (size_t i = 0; i < list.count; i++) {
    if (!list.entries[i].is_alive) continue;
    buffer_append_format(body, "%s{\"id\":", separator);
    text_append_json_string(body, slice_text(list.entries[i].id));
    buffer_append_text(body, ",\"address\":");
    text_append_json_string(body, slice_text(list.entries[i].address));
    buffer_append_u8(body, '}');
    separator = ",";
  }
  buffer_append_u8(body, ']');
}

static void run_checks(struct api_call *call) {
  const struct services *services = &call->request.front_end->services;
  struct buffer *body = &call->reply.body;
  buffer_append_text(body, "{\"broker\":");
  text_append_json_string(body, slice_text(services->broker_id));
  buffer_append_u8(body, ',');
  append_brokers(call);
  buffer_append_text(body, ",\"findings\":[");
  if (!db_health_is_ready(management_of(call)->options.health)) {
    respond(call); /* a warning says so */
    return;
  }
  if (!api_allows_sensitive(call)) { /* the findings name PostgreSQL's roles and sessions */
    /* Check local_only (notice): PostgreSQL was not checked, because the command runs on another
     * machine and authentication is disabled. */
    append_finding(call, "local_only", "notice",
                   memory_copy_text("PostgreSQL's settings and sessions were not checked, because "
                                    "authentication is disabled and this client is remote."),
                   "Run the command on the broker's host, or set enable_sasl.");
    wait_for_stats(call);
    return;
  }
  unsigned sessions = broker_registry_max_sessions(services->broker_registry);
  request_query(&call->request, &check_installation,
                DB_VALUES(db_number(sessions), db_number(api_number(call, "invariants"))),
                on_findings);
}

const struct api_route check_routes[] = {
    {"GET",
     "/checks",
     {OPERATION_ADMINISTER},
     "Runs the checks of [`pgcursus "
     "doctor`](../operations/monitoring.md#check-an-installation-with-doctor).",
     {OPTIONAL("invariants", "Also verify the invariants, which reads whole tables",
               .type = DB_BOOL, .has_default = true)},
     .handle = run_checks,
     .response = "`findings`, each with `check`, `severity`, `message` and `advice`; `broker`, the "
                 "ID of this broker; and the live `brokers`, each with `id` and its `address` on "
                 "the client's listener."},
    {0},
};
