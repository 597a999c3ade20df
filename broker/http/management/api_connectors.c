/* Endpoints that list and change connectors. */
#include <json-c/json.h>

#include "admin/connectors.h"
#include "base/text.h"
#include "base/text_json.h"
#include "http/json.h"
#include "http/management/routes.h"

/* A null slice becomes null. */
static void append_text(struct buffer *out, const char *name, struct slice text) {
  buffer_append_format(out, "\"%s\":", name);
  if (text.data) {
    text_append_json_string(out, text);
  } else {
    buffer_append_text(out, "null");
  }
  buffer_append_u8(out, ',');
}

static void append_connector(struct buffer *out, const struct connector *connector) {
  buffer_append_u8(out, '{');
  append_text(out, "connector", connector->name);
  append_text(out, "type", connector->type);
  append_text(out, "state", connector->state);
  append_text(out, "error", connector->error);
  append_text(out, "broker", connector->broker);
  buffer_append_format(out, "\"records\":%lld,\"skipped\":%lld,\"failures\":%d,\"last_step_at\":",
                       (long long)connector->records, (long long)connector->skipped,
                       connector->failures);
  if (connector->last_step_us) {
    json_append_time(out, connector->last_step_us);
  } else {
    buffer_append_text(out, "null");
  }
  buffer_append_text(out, ",\"config\":{");
  for (size_t i = 0; i < connector->config.names.count; i++) {
    if (i > 0) buffer_append_u8(out, ',');
    text_append_json_string(out, connector->config.names.items[i]);
    buffer_append_u8(out, ':');
    text_append_json_string(out, connector->config.values.items[i]);
  }
  buffer_append_text(out, "}}");
}

static void on_listed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  const struct connectors connectors = connectors_listed(request, result);
  buffer_append_text(body, "{\"connectors\":[");
  for (size_t i = 0; i < connectors.count; i++) {
    if (i > 0) buffer_append_u8(body, ',');
    append_connector(body, &connectors.items[i]);
  }
  buffer_append_text(body, "]}");
  api_respond(call);
}

static void list_connectors(struct api_call *call) {
  connectors_list(&call->request, slice_of(NULL, 0), on_listed);
}

/* Fills the lists, which have room for CONNECTOR_MAX_CONFIGS. False if the object is invalid. */
static bool read_config(struct json_object *object, bool allows_null,
                        struct connector_config *config) {
  if (!json_object_is_type(object, json_type_object) ||
      json_object_object_length(object) > CONNECTOR_MAX_CONFIGS) {
    return false;
  }
  json_object_object_foreach(object, name, value) {
    struct slice text = slice_text(json_object_get_string(value));
    if (!(text.data ? text_is_utf8(text) : allows_null) || !text_is_utf8(slice_text(name)))
      return false;
    name_list_add(&config->names, slice_text(name));
    name_list_add(&config->values, text);
  }
  return true;
}

/* Reads the parameter `config` into the lists. If it is invalid, responds and returns false. */
static bool accept_config(struct api_call *call, bool allows_null,
                          struct connector_config *config) {
  if (read_config(json_object_object_get(call->body, "config"), allows_null, config)) return true;
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
             "config must be an object with at most %d strings.", CONNECTOR_MAX_CONFIGS);
  return false;
}

static void on_previewed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  buffer_append_text(body, "{\"effects\":[");
  for (int row = 0; row < PQntuples(result->rows); row++) {
    if (row > 0) buffer_append_u8(body, ',');
    json_append_row(body, result->rows, row);
  }
  buffer_append_text(body, "]}");
  api_respond(call);
}

static void preview_change(struct api_call *call) {
  struct slice names[CONNECTOR_MAX_CONFIGS], values[CONNECTOR_MAX_CONFIGS];
  struct connector_config config = {.names.items = names, .values.items = values};
  struct slice action = api_text(call, "action");
  bool amends = slice_equals(action, slice_text("amend"));
  if (!amends && !slice_equals(action, slice_text("create")) &&
      !slice_equals(action, slice_text("alter"))) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "action must be create, alter or amend.");
  } else if (accept_config(call, amends, &config)) {
    connectors_preview(&call->request, action, api_text(call, "connector"), &config, on_previewed);
  }
}

static void change(struct api_call *call, enum connector_action action) {
  struct slice names[CONNECTOR_MAX_CONFIGS], values[CONNECTOR_MAX_CONFIGS];
  struct connector_config config = {.names.items = names, .values.items = values};
  if (connector_action_has_config(action)) {
    if (!accept_config(call, action == CONNECTOR_AMEND, &config)) return;
    config.shown = api_text(call, "shown");
  }
  connectors_change(&call->request, action, api_text(call, "connector"), &config,
                    api_respond_empty);
}

static void create_connector(struct api_call *call) {
  change(call, CONNECTOR_CREATE);
}

static void alter_connector(struct api_call *call) {
  change(call, CONNECTOR_ALTER);
}

static void amend_connector(struct api_call *call) {
  change(call, CONNECTOR_AMEND);
}

static void delete_connector(struct api_call *call) {
  change(call, CONNECTOR_DELETE);
}

static void pause_connector(struct api_call *call) {
  change(call, CONNECTOR_PAUSE);
}

static void resume_connector(struct api_call *call) {
  change(call, CONNECTOR_RESUME);
}

static void restart_connector(struct api_call *call) {
  change(call, CONNECTOR_RESTART);
}

#define CONNECTOR REQUIRED("connector", "Connector name")
#define CONFIG \
  REQUIRED("config", "An object with all [configs](../guides/experimental.md#connector-configs)")

const struct api_route connector_routes[] = {
    {"GET",
     "/connectors",
     {OPERATION_DESCRIBE_CONNECTORS},
     "Lists the connectors.",
     .handle = list_connectors,
     .response = "`connectors`, each with its name as `connector` and the other columns of the "
                 "view `connectors`. Only a client that may alter connectors sees their errors."},
    {"POST",
     "/connectors",
     {OPERATION_ALTER_CONNECTORS},
     "Creates a connector.",
     {CONNECTOR, CONFIG, SHOWN},
     .handle = create_connector},
    {"POST",
     "/connector-effects",
     {OPERATION_ALTER_CONNECTORS},
     "Tells which rows and columns a new or changed source would delete.",
     {CONNECTOR, REQUIRED("action", "`create` for POST, `alter` for PUT, or `amend` for PATCH"),
      REQUIRED("config", "As in that request")},
     .handle = preview_change,
     .response = EFFECTS},
    {"PUT",
     "/connectors/{connector}",
     {OPERATION_ALTER_CONNECTORS},
     "Replaces the configs of a connector, and restarts it if it has failed.",
     {CONNECTOR, CONFIG, SHOWN},
     .handle = alter_connector},
    {"PATCH",
     "/connectors/{connector}",
     {OPERATION_ALTER_CONNECTORS},
     "Changes some configs of a connector, and restarts it if it has failed.",
     {CONNECTOR, REQUIRED("config", "An object with the configs to change; `null` removes one"),
      SHOWN},
     .handle = amend_connector},
    {"DELETE",
     "/connectors/{connector}",
     {OPERATION_ALTER_CONNECTORS},
     "Deletes a connector. The consumer group of a sink keeps its offsets.",
     {CONNECTOR},
     .handle = delete_connector},
    {"POST",
     "/connectors/{connector}/pause",
     {OPERATION_ALTER_CONNECTORS},
     "Pauses a connector.",
     {CONNECTOR},
     .handle = pause_connector},
    {"POST",
     "/connectors/{connector}/resume",
     {OPERATION_ALTER_CONNECTORS},
     "Resumes a paused or failed connector.",
     {CONNECTOR},
     .handle = resume_connector},
    {"POST",
     "/connectors/{connector}/restart",
     {OPERATION_ALTER_CONNECTORS},
     "Restarts a failed connector.",
     {CONNECTOR},
     .handle = restart_connector},
    {0},
};
