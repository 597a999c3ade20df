/* The plugin marketplace (docs/reference/srwv-protocol.md#administration). Its catalogue consists
 * of the built-in connector classes, which are always installed. The broker loads no other code. */
#include <ctype.h>

#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define PLUGIN_VERSION "1.0.0" /* of the connectors' configs and behaviour, not of the broker */
#define DEFAULT_PAGE_SIZE 20

static const struct plugin {
  const char *class_name, *type, *description;
} plugins[] = {
    {"pgcursus.FunctionSink", "sink", "Passes records to an SQL function, exactly once."},
    {"pgcursus.OutboxSource", "source", "Moves the rows of a table into a topic, exactly once."},
};
enum { PLUGIN_COUNT = sizeof plugins / sizeof *plugins };

static struct slice *single_name(struct srwv_call *call, const char *text) {
  struct slice *name = arena_allocate(&call->request.arena, sizeof *name);
  *name = slice_text(text);
  return name;
}

/* Three responses have this structure, each with a generated type of its own. */
#define PLUGIN_DESCRIBE(call, info, plugin)                                       \
  do {                                                                            \
    (info)->package_id = (info)->name = slice_text((plugin)->class_name);         \
    (info)->version = (info)->installed_version = slice_text(PLUGIN_VERSION);     \
    (info)->description = slice_text((plugin)->description);                      \
    (info)->author = slice_text("pgcursus");                                      \
    (info)->license = (info)->project_url = (info)->icon_url = slice_of(NULL, 0); \
    (info)->signer_identity = (info)->signer_provider = slice_of(NULL, 0);        \
    (info)->is_installed = true;                                                  \
    (info)->connector_types.items = single_name(call, (plugin)->type);            \
    (info)->available_versions.items = single_name(call, PLUGIN_VERSION);         \
    (info)->connector_types.count = (info)->available_versions.count = 1;         \
    (info)->tags.count = (info)->dependencies.count = 0;                          \
  } while (0)

static bool contains_ignoring_case(const char *text, struct slice part) {
  for (;; text++) {
    size_t i = 0;
    while (i < part.length && text[i] && tolower((uint8_t)text[i]) == tolower(part.data[i])) i++;
    if (i == part.length) return true;
    if (text[i] == '\0') return false;
  }
}

void srwv_handle_list_connector_plugins(struct srwv_call *call) {
  struct srwv_list_connector_plugins_response *response = call->response;
  SRWV_FIXED_ARRAY(call, response->plugins, list_connector_plugins_response_plugins, PLUGIN_COUNT);
  for (int i = 0; i < PLUGIN_COUNT; i++) {
    response->plugins.items[i].class_name = slice_text(plugins[i].class_name);
    response->plugins.items[i].type = slice_text(plugins[i].type);
    response->plugins.items[i].version = slice_text(PLUGIN_VERSION);
  }
  srwv_respond(call);
}

void srwv_handle_search_plugins(struct srwv_call *call) {
  const struct srwv_search_plugins_request *request = call->body;
  struct srwv_search_plugins_response *response = call->response;
  int32_t page_size = request->take > 0 ? request->take : DEFAULT_PAGE_SIZE;
  SRWV_FIXED_ARRAY(call, response->plugins, search_plugins_response_plugins, PLUGIN_COUNT);
  response->plugins.count = 0;
  for (const struct plugin *plugin = plugins; plugin < plugins + PLUGIN_COUNT; plugin++) {
    if (!contains_ignoring_case(plugin->class_name, request->query) &&
        !contains_ignoring_case(plugin->description, request->query)) {
      continue;
    }
    if (response->total_count++ < request->skip || response->plugins.count == page_size) continue;
    PLUGIN_DESCRIBE(call, &response->plugins.items[response->plugins.count], plugin);
    response->plugins.count++;
  }
  srwv_respond(call);
}

void srwv_handle_list_installed_plugins(struct srwv_call *call) {
  struct srwv_list_installed_plugins_response *response = call->response;
  SRWV_FIXED_ARRAY(call, response->plugins, list_installed_plugins_response_plugins, PLUGIN_COUNT);
  for (int i = 0; i < PLUGIN_COUNT; i++) {
    PLUGIN_DESCRIBE(call, &response->plugins.items[i], &plugins[i]);
  }
  srwv_respond(call);
}

static void build_not_found(struct srwv_call *call, struct buffer *out) {
  (void)call;
  buffer_append_u8(out, false);
}

/* Returns the requested plugin. Otherwise responds and returns NULL. */
static const struct plugin *find_plugin(struct srwv_call *call) {
  const struct srwv_get_plugin_request *request = call->body;
  if (request->package_id.length == 0) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "the package ID must not be empty");
    return NULL;
  }
  bool has_version =
      request->version.length == 0 || slice_equals_text(request->version, PLUGIN_VERSION);
  for (int i = 0; has_version && i < PLUGIN_COUNT; i++) {
    if (slice_equals_text(request->package_id, plugins[i].class_name)) return &plugins[i];
  }
  srwv_respond_built(call, 1, build_not_found);
  return NULL;
}

void srwv_handle_get_plugin(struct srwv_call *call) {
  struct srwv_get_plugin_response *response = call->response;
  const struct plugin *plugin = find_plugin(call);
  if (plugin == NULL) return;
  response->found = true;
  PLUGIN_DESCRIBE(call, &response->plugin, plugin);
  srwv_respond(call);
}

void srwv_handle_get_plugin_dependencies(struct srwv_call *call) {
  struct srwv_get_plugin_dependencies_response *response = call->response;
  const struct plugin *plugin = find_plugin(call);
  if (plugin == NULL) return;
  response->found = true;
  response->root.package_id = slice_text(plugin->class_name);
  response->root.version = slice_text(PLUGIN_VERSION);
  response->root.is_installed = true;
  srwv_respond(call);
}

void srwv_handle_plugins(struct srwv_call *call) {
  srwv_fail(call, SRWV_PLUGIN_MANAGER_DISABLED,
            "this broker loads no plugins; extend it with SQL functions");
}
