/* Connect: managing connectors (docs/reference/srwv-protocol.md#administration). A connector has
 * one task, number 0, whose state is the connector's. */

#include "admin/connectors.h"
#include "base/text.h"
#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

static bool is_text(struct slice text) {
  return text.data && text_is_storable(text);
}

/* Every request that names a connector starts with the name. */
static struct slice connector_name(const struct srwv_call *call) {
  return *(const struct slice *)call->body;
}

static bool connector_name_is_text(struct srwv_call *call, enum srwv_error error) {
  if (is_text(connector_name(call))) return true;
  srwv_fail(call, error, "invalid connector name: expected UTF-8 text");
  return false;
}

/* ------------------------------------------------------------------ changing */

/* Every response starts with the name too. */
static void change(struct srwv_call *call, enum connector_action action,
                   const struct connector_config *config) {
  enum srwv_error error =
      action == CONNECTOR_CREATE ? SRWV_INVALID_CONNECTOR_CONFIG : SRWV_CONNECTOR_NOT_FOUND;
  if (!connector_name_is_text(call, error)) return;
  *(struct slice *)call->response = connector_name(call);
  connectors_change(&call->request, action, connector_name(call), config, srwv_respond_result);
}

static void change_config(struct srwv_call *call, enum connector_action action) {
  const struct srwv_create_connector_request *request = call->body;
  if (request->config.count > CONNECTOR_MAX_CONFIGS) {
    srwv_fail(call, SRWV_INVALID_CONNECTOR_CONFIG, "a connector has at most %d configs, not %d",
              CONNECTOR_MAX_CONFIGS, request->config.count);
    return;
  }
  struct connector_config config = {
      .names = name_list_create(&call->request.arena, request->config.count),
      .values = name_list_create(&call->request.arena, request->config.count)};
  for (int32_t i = 0; i < request->config.count; i++) {
    const struct srwv_create_connector_request_config *pair = &request->config.items[i];
    if (!is_text(pair->key) || !is_text(pair->value)) {
      srwv_fail(call, SRWV_INVALID_CONNECTOR_CONFIG,
                "invalid connector config at index %d: expected UTF-8 text", i);
      return;
    }
    name_list_add(&config.names, pair->key);
    name_list_add(&config.values, pair->value);
  }
  change(call, action, &config);
}

void srwv_handle_create_connector(struct srwv_call *call) {
  ((struct srwv_create_connector_response *)call->response)->task_count = 1;
  change_config(call, CONNECTOR_CREATE);
}

void srwv_handle_update_connector_config(struct srwv_call *call) {
  change_config(call, CONNECTOR_ALTER);
}

void srwv_handle_delete_connector(struct srwv_call *call) {
  change(call, CONNECTOR_DELETE, NULL);
}

void srwv_handle_pause_connector(struct srwv_call *call) {
  change(call, CONNECTOR_PAUSE, NULL);
}

void srwv_handle_resume_connector(struct srwv_call *call) {
  change(call, CONNECTOR_RESUME, NULL);
}

void srwv_handle_restart_connector(struct srwv_call *call) {
  change(call, CONNECTOR_RESTART, NULL);
}

/* ------------------------------------------------------------------ reading */

struct reading {
  void (*on_found)(struct srwv_call *call, const struct connector *connector);
};

static void read_on_row(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  const struct reading *reading = request->state;
  if (srwv_query_failed(call, result)) return;
  const struct connectors found = connectors_listed(request, result);
  if (srwv_check_allocation(call, !request->exceeded)) reading->on_found(call, found.items);
}

static void read_connector(struct srwv_call *call,
                           void (*on_found)(struct srwv_call *, const struct connector *)) {
  if (!connector_name_is_text(call, SRWV_CONNECTOR_NOT_FOUND)) return;
  struct reading *reading = call->request.state =
      arena_allocate(&call->request.arena, sizeof *reading);
  reading->on_found = on_found;
  connectors_list(&call->request, connector_name(call), read_on_row);
}

static struct slice state_of(const struct connector *connector) {
  if (slice_equals_text(connector->state, "running")) return slice_text("Running");
  return slice_text(slice_equals_text(connector->state, "paused") ? "Paused" : "Failed");
}

static struct slice worker_of(const struct connector *connector) {
  return connector->broker.data ? connector->broker : slice_text("");
}

static void get_on_found(struct srwv_call *call, const struct connector *connector) {
  struct srwv_get_connector_response *response = call->response;
  response->name = connector->name;
  response->type = connector->type;
  if (!SRWV_ARRAY_OR_FAIL(call, response->config, get_connector_response_config,
                          connector->config.names.count))
    return;
  for (int32_t i = 0; i < response->config.count; i++) {
    response->config.items[i].key = connector->config.names.items[i];
    response->config.items[i].value = connector->config.values.items[i];
  }
  SRWV_FIXED_ARRAY(call, response->tasks, get_connector_response_tasks, 1);
  response->state = response->tasks.items->state = state_of(connector);
  response->worker_id = response->tasks.items->worker_id = worker_of(connector);
  srwv_respond(call);
}

void srwv_handle_get_connector(struct srwv_call *call) {
  read_connector(call, get_on_found);
}

static void config_on_found(struct srwv_call *call, const struct connector *connector) {
  struct srwv_get_connector_config_response *response = call->response;
  if (!SRWV_ARRAY_OR_FAIL(call, response->config, get_connector_config_response_config,
                          connector->config.names.count))
    return;
  for (int32_t i = 0; i < response->config.count; i++) {
    response->config.items[i].key = connector->config.names.items[i];
    response->config.items[i].value = connector->config.values.items[i];
  }
  srwv_respond(call);
}

void srwv_handle_get_connector_config(struct srwv_call *call) {
  read_connector(call, config_on_found);
}

static void status_on_found(struct srwv_call *call, const struct connector *connector) {
  struct srwv_get_connector_status_response *response = call->response;
  response->name = connector->name;
  response->type = connector->type;
  SRWV_FIXED_ARRAY(call, response->tasks, get_connector_status_response_tasks, 1);
  response->state = response->tasks.items->state = state_of(connector);
  response->worker_id = response->tasks.items->worker_id = worker_of(connector);
  response->tasks.items->trace = connector->error;
  srwv_respond(call);
}

void srwv_handle_get_connector_status(struct srwv_call *call) {
  read_connector(call, status_on_found);
}

static void tasks_on_found(struct srwv_call *call, const struct connector *connector) {
  struct srwv_get_connector_tasks_response *response = call->response;
  SRWV_FIXED_ARRAY(call, response->tasks, get_connector_tasks_response_tasks, 1);
  response->tasks.items->name = connector->name;
  srwv_respond(call);
}

void srwv_handle_get_connector_tasks(struct srwv_call *call) {
  read_connector(call, tasks_on_found);
}

static void fail_unknown_task(struct srwv_call *call, const struct connector *connector) {
  const struct srwv_restart_connector_task_request *request = call->body;
  srwv_fail(call, SRWV_TASK_NOT_FOUND, "connector \"%.*s\" has no task %d",
            SLICE_PRINT(connector->name), request->task_id);
}

void srwv_handle_restart_connector_task(struct srwv_call *call) {
  const struct srwv_restart_connector_task_request *request = call->body;
  if (request->task_id == 0) {
    change(call, CONNECTOR_RESTART, NULL);
  } else {
    read_connector(call, fail_unknown_task);
  }
}

static void list_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_list_connectors_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct connectors connectors = connectors_listed(request, result);
  struct name_list names = name_list_create(&request->arena, (int32_t)connectors.count);
  for (size_t i = 0; i < connectors.count; i++) name_list_add(&names, connectors.items[i].name);
  response->names.items = names.items;
  response->names.count = (int32_t)names.count;
  srwv_respond(call);
}

void srwv_handle_list_connectors(struct srwv_call *call) {
  connectors_list(&call->request, slice_of(NULL, 0), list_on_rows);
}
