/* Endpoints for the effective configs of a topic and for its charts. */
#include "admin/config_overrides.h"
#include "base/text_json.h"
#include "http/management/api_group.h"
#include "http/management/history.h"
#include "http/management/management_private.h"
#include "http/management/routes.h"
#include "http/rest/rest.h"

static const char *const source_names[] = {[CONFIG_FROM_TOPIC] = "topic",
                                           [CONFIG_FROM_BROKER] = "broker",
                                           [CONFIG_FROM_DEFAULT] = "default"};

static const char *const effect_names[] = {[TOPIC_CONFIG_ENFORCED] = "enforced",
                                           [TOPIC_CONFIG_DEFAULT_ONLY] = "default only",
                                           [TOPIC_CONFIG_STORAGE_ONLY] = "none"};

/* Without max.message.bytes or message_max_bytes, only Kafka producers have that limit. */
static const char *effect_name(struct slice name, struct effective_config config,
                               enum topic_config_effect effect) {
  bool is_kafka_only =
      config.source == CONFIG_FROM_DEFAULT && slice_equals_text(name, "max.message.bytes");
  return is_kafka_only ? "Kafka only" : effect_names[effect];
}

static void append_config(struct buffer *out, struct slice name, struct effective_config config,
                          enum topic_config_effect effect) {
  buffer_append_text(out, "{\"name\":");
  text_append_json_string(out, name);
  buffer_append_text(out, ",\"value\":");
  text_append_json_string(out, config.value);
  buffer_append_format(out, ",\"source\":\"%s\",\"effect\":\"%s\"}", source_names[config.source],
                       effect_name(name, config, effect));
}

static void on_overrides(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  struct slice topic = api_text(call, "topic");
  const struct topic_overrides *set =
      config_overrides_find(config_overrides_listed(request, result), topic);
  if (set == NULL) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "not_found", "The topic \"%.*s\" does not exist.",
               SLICE_PRINT(topic));
    return;
  }
  buffer_append_text(body, "{\"configs\":[");
  for (unsigned i = 0; i < topic_config_count; i++) {
    const struct topic_config *config = &topic_configs[i];
    struct effective_config found = topic_overrides_resolve(request, set, config);
    if (found.value.data == NULL) continue;
    if (i > 0) buffer_append_u8(body, ',');
    append_config(body, slice_text(config->name), found, config->effect);
  }
  for (size_t i = 0; i < set->count; i++) { /* other protocols can set configs of any name */
    const struct config_override *other = &set->items[i];
    if (other->name.length == 0 || topic_config_find(other->name)) continue;
    buffer_append_u8(body, ',');
    append_config(body, other->name, (struct effective_config){other->value, CONFIG_FROM_TOPIC},
                  TOPIC_CONFIG_STORAGE_ONLY);
  }
  buffer_append_text(body, "]}");
  api_respond(call);
}

static void show_configs(struct api_call *call) {
  struct slice topic = api_text(call, "topic");
  config_overrides_list(&call->request, (struct name_list){&topic, 1}, on_overrides);
}

static CONTROL_STATEMENT(check_topic_exists,
                         .base.sql = "SELECT pgcursus_internal.check_names_exist($1, NULL)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_read_only = true);

static void respond_history(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  history_watch(management_of(call)->history);
  history_append_topic(management_of(call)->history, &call->reply.body, api_text(call, "topic"),
                       api_shows_group, request);
  api_respond(call);
}

static void show_history(struct api_call *call) {
  if (!rest_check_topic_name(call)) return;
  request_query(&call->request, &check_topic_exists, call->values, respond_history);
}

const struct api_route topic_detail_routes[] = {
    {"GET",
     "/topics/{topic}/configs",
     {OPERATION_DESCRIBE_TOPIC_CONFIGS},
     "Lists the effective configs of a topic under Kafka's names, as DescribeConfigs does.",
     {REQUIRED("topic", "Topic name")},
     .handle = show_configs,
     .response = "`configs`, each with `name`, `value`, `source` (`topic`, `broker` or `default`) "
                 "and `effect` (`enforced`, `Kafka only`, `default only` or `none`)."},
    {"GET",
     "/topics/{topic}/history",
     {OPERATION_INSPECT_TOPIC},
     "Returns the recent size, write rate and consumer lag of a topic.",
     {REQUIRED("topic", "Topic name")},
     .handle = show_history,
     .response = "The arrays `times` (Unix milliseconds), `records_in` and `bytes_in` (per "
                 "second), `bytes` (stored) and `lag` (of the slowest group that the client may "
                 "list), with `null` where "
                 "unknown. They are empty until the topic has been sampled."},
    {0},
};
