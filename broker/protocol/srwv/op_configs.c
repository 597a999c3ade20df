/* AlterConfig and DescribeConfig (docs/reference/srwv-protocol.md#administration). Unrecognized
 * configs are stored and returned, but have no effect. */
#include "admin/config_overrides.h"
#include "protocol/srwv/configs.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/save_topic.h"
#include "topic/topic_configs.h"

void srwv_configs_add(struct srwv_call *call, struct srwv_configs *configs, struct slice name,
                      struct slice value) {
  if (name.length == 0 || configs->error) return;
  if (value.data == NULL) value = slice_text("");
  configs->error = topic_config_append(&configs->members, name, value, &call->request.arena);
  if (slice_equals_text(name, "storage.mode") && !slice_equals_text(value, "replicated")) {
    configs->is_unreplicated = true;
  }
}

bool srwv_configs_end(struct srwv_call *call, struct srwv_configs *configs) {
  configs->object = topic_config_end(&configs->members, &call->request.arena);
  if (configs->error) {
    srwv_fail(call, SRWV_INVALID_CONFIG, "%s", configs->error);
  } else if (configs->is_unreplicated) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "unsupported storage.mode: expected replicated");
  }
  return !configs->error && !configs->is_unreplicated;
}

/* ------------------------------------------------------------------ AlterConfig */

static void alter_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_alter_config_request *request = call->body;
  struct srwv_configs configs = {0};
  for (int32_t i = 0; i < request->configs.count; i++) {
    srwv_configs_add(call, &configs, request->configs.items[i].key,
                     request->configs.items[i].value);
  }
  if (!srwv_configs_end(call, &configs)) return;
  const struct topic_change change = {.name = slice_text(topic->name),
                                      .mode = TOPIC_ALTER,
                                      .configs = configs.object,
                                      .keeps_unknown = true};
  save_topic(&call->request, &change, srwv_respond_topic_change);
}

void srwv_handle_alter_config(struct srwv_call *call) {
  const struct srwv_alter_config_request *request = call->body;
  srwv_find_topic(call, request->topic, false, alter_on_topic);
}

/* ------------------------------------------------------------------ DescribeConfig */

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  struct srwv_describe_config_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct config_overrides topics = config_overrides_listed(base, result);
  size_t count = topics.count ? topics.items->count : 0;
  response->topic = call->topics.items->name;
  if (!SRWV_ARRAY_OR_FAIL(call, response->configs, describe_config_response_configs, count)) return;
  for (size_t i = 0; i < count; i++) {
    response->configs.items[i].key = topics.items->items[i].name;
    response->configs.items[i].value = topics.items->items[i].value;
  }
  srwv_respond(call);
}

static void describe_on_topic(struct srwv_call *call, struct topic *topic) {
  struct slice name = slice_text(topic->name);
  config_overrides_list(&call->request, (struct name_list){&name, 1}, describe_on_rows);
}

void srwv_handle_describe_config(struct srwv_call *call) {
  const struct srwv_describe_config_request *request = call->body;
  srwv_find_topic(call, request->topic, false, describe_on_topic);
}
