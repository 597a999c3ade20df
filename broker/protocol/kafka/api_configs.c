/* DescribeConfigs and AlterConfigs (KIP-133), and IncrementalAlterConfigs (KIP-339). Topic and
 * group configs can be altered; of a broker's configs, only the replication throttles can. */
#include <stdlib.h>

#include "admin/broker_settings.h"
#include "admin/config_overrides.h"
#include "admin/metrics_subscriptions.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/broker_configs.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/configs.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/metrics_configs.h"
#include "protocol/kafka/topics.h"
#include "server/save_topic.h"
#include "topic/topic_configs.h"

/* An empty key list selects all configs. */
static bool is_wanted(const struct describe_configs_request_resources *resource, const char *name) {
  int32_t i = 0;
  while (i < resource->configuration_keys.count &&
         !slice_equals_text(resource->configuration_keys.items[i], name)) {
    i++;
  }
  return resource->configuration_keys.count <= 0 || i < resource->configuration_keys.count;
}

static void add_config(struct kafka_call *call, struct describe_configs_response_results *result,
                       const char *name, struct slice value, enum topic_config_type type,
                       enum kafka_config_source source, const char *documentation) {
  const struct describe_configs_request *request = call->body;
  static const int8_t types[] = {
      [TOPIC_CONFIG_BOOLEAN] = 1, [TOPIC_CONFIG_STRING] = 2, [TOPIC_CONFIG_INT] = 3,
      [TOPIC_CONFIG_LONG] = 5,    [TOPIC_CONFIG_DOUBLE] = 6, [TOPIC_CONFIG_LIST] = 7};
  struct describe_configs_response_results_configs *row =
      &result->configs.items[result->configs.count++];
  row->name = slice_text(name);
  row->value = value;
  row->config_source = (int8_t)source;
  row->config_type = types[type];
  row->documentation = slice_text(request->include_documentation ? documentation : NULL);
  if (!request->include_synonyms) return;
  KAFKA_FIXED_ARRAY(call, row->synonyms, describe_configs_response_results_configs_synonyms, 1);
  row->synonyms.items->name = row->name;
  row->synonyms.items->value = value;
  row->synonyms.items->source = (int8_t)source;
}

/* ------------------------------------------------------------------ topics */

/* Lists the config's values in order of precedence (KIP-226). */
static void list_synonyms(struct kafka_call *call, const struct topic_config *config,
                          const struct topic_overrides *set,
                          struct describe_configs_response_results_configs *row) {
  KAFKA_FIXED_ARRAY(call, row->synonyms, describe_configs_response_results_configs_synonyms, 3);
  struct describe_configs_response_results_configs_synonyms *next = row->synonyms.items;
  bool is_set = row->config_source == KAFKA_SOURCE_TOPIC;
  if (is_set) {
    *next++ = (struct describe_configs_response_results_configs_synonyms){
        .name = row->name, .value = row->value, .source = KAFKA_SOURCE_TOPIC};
  }
  const struct kafka_config_value inherited = kafka_topic_config(call, config, is_set ? NULL : set);
  const char *synonym = config->effect == TOPIC_CONFIG_DEFAULT_ONLY ? NULL : config->remark;
  if (synonym && inherited.source == KAFKA_SOURCE_BROKER) {
    *next++ = (struct describe_configs_response_results_configs_synonyms){
        .name = slice_text(synonym), .value = inherited.value, .source = KAFKA_SOURCE_BROKER};
  }
  /* In Kafka, the defaults of these two come from further synonyms, in hours. */
  if (synonym && strcmp(synonym, "log.retention.ms") != 0 && strcmp(synonym, "log.roll.ms") != 0) {
    *next++ = (struct describe_configs_response_results_configs_synonyms){
        .name = slice_text(synonym),
        .value = slice_text(config->initial),
        .source = KAFKA_SOURCE_DEFAULT};
  }
  row->synonyms.count = (int32_t)(next - row->synonyms.items);
}

static const char *document_effect(struct kafka_call *call, const struct topic_config *config) {
  switch (config->effect) {
    case TOPIC_CONFIG_ENFORCED:
      return "Enforced. The guide to Kafka clients has the details.";
    case TOPIC_CONFIG_DEFAULT_ONLY:
      return arena_format(&call->request.arena, "Only the default is accepted: %s.",
                          config->remark);
    default:
      return "Stored without effect, because PostgreSQL stores and replicates the records.";
  }
}

/* Appends the overrides that Kafka does not define. Other protocols can set configs of any name. */
static void describe_unknown(struct kafka_call *call, const struct topic_overrides *set,
                             const struct describe_configs_request_resources *resource,
                             struct describe_configs_response_results *result) {
  for (size_t i = 0; i < set->count; i++) {
    struct slice name = set->items[i].name;
    if (name.length == 0 || topic_config_find(name)) continue;
    const char *text = arena_copy_text(&call->request.arena, name);
    if (!is_wanted(resource, text)) continue;
    add_config(call, result, text, set->items[i].value, TOPIC_CONFIG_STRING, KAFKA_SOURCE_TOPIC,
               "Not a config of Kafka. It was set through another protocol.");
  }
}

static void describe_topic(struct kafka_call *call, struct config_overrides overrides,
                           const struct describe_configs_request_resources *resource,
                           struct describe_configs_response_results *result) {
  const struct describe_configs_request *request = call->body;
  const struct topic_overrides *set = config_overrides_find(overrides, resource->resource_name);
  if (slice_equals_text(resource->resource_name, KAFKA_OFFSETS_TOPIC))
    set = kafka_offsets_topic_configs();
  if (set == NULL) {
    result->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    return;
  }
  if (!KAFKA_ARRAY(call, result->configs, describe_configs_response_results_configs,
                   topic_config_count + set->count))
    return;
  result->configs.count = 0;
  for (unsigned i = 0; i < topic_config_count; i++) {
    const struct topic_config *config = &topic_configs[i];
    if (!is_wanted(resource, config->name)) continue;
    const struct kafka_config_value found = kafka_topic_config(call, config, set);
    if (found.value.data == NULL) continue;
    add_config(call, result, config->name, found.value, config->type, found.source,
               document_effect(call, config));
    struct describe_configs_response_results_configs *row =
        &result->configs.items[result->configs.count - 1];
    if (request->include_synonyms) list_synonyms(call, config, set, row);
  }
  describe_unknown(call, set, resource, result);
}

/* ------------------------------------------------------------------ brokers */

/* Lists the throttles that are set. The unnamed resource has only the cluster-wide defaults. */
static void describe_throttles(struct kafka_call *call, const struct control_result *throttles,
                               const struct describe_configs_request_resources *resource,
                               struct describe_configs_response_results *result) {
  for (int i = 0; i < BROKER_THROTTLES; i++) {
    const char *name = broker_throttles[i].name;
    const struct broker_throttle set = broker_throttles_get(throttles, name);
    bool is_own = set.own.data && resource->resource_name.length > 0;
    if (!is_wanted(resource, name) || !(is_own || set.cluster_default.data)) continue;
    add_config(call, result, name, is_own ? set.own : set.cluster_default, TOPIC_CONFIG_LONG,
               is_own ? KAFKA_SOURCE_DYNAMIC_BROKER : KAFKA_SOURCE_DYNAMIC_DEFAULT,
               "Stored without effect, because no records move between brokers.");
  }
}

static bool wants_throttle(const struct describe_configs_request_resources *resource) {
  for (int i = 0; i < BROKER_THROTTLES; i++) {
    if (is_wanted(resource, broker_throttles[i].name)) return true;
  }
  return false;
}

/* Only the throttles are stored in PostgreSQL. */
static void describe_broker(struct kafka_call *call, const struct control_result *throttles,
                            const struct describe_configs_request_resources *resource,
                            struct describe_configs_response_results *result) {
  const char *reason = kafka_check_broker_name(call, resource->resource_name);
  if (reason) {
    result->error_code = KAFKA_INVALID_REQUEST;
    result->error_message = slice_text(reason);
    return;
  }
  if (throttles->status != CONTROL_OK && wants_throttle(resource)) {
    result->error_code = (int16_t)kafka_topic_failure(call, throttles, &reason);
    return;
  }
  struct broker_setting *settings = NULL;
  unsigned count =
      resource->resource_name.length ? broker_settings_list(&call->request, &settings) : 0;
  if (!KAFKA_ARRAY(call, result->configs, describe_configs_response_results_configs,
                   count + BROKER_THROTTLES))
    return;
  result->configs.count = 0;
  if (throttles->status == CONTROL_OK) describe_throttles(call, throttles, resource, result);
  for (unsigned i = 0; i < count; i++) {
    if (!is_wanted(resource, settings[i].name)) continue;
    add_config(call, result, settings[i].name, slice_text(settings[i].value), settings[i].type,
               settings[i].is_default ? KAFKA_SOURCE_DEFAULT : KAFKA_SOURCE_BROKER,
               settings[i].documentation);
    struct describe_configs_response_results_configs *row =
        &result->configs.items[result->configs.count - 1];
    row->read_only = true;
    row->is_sensitive = settings[i].value == NULL;
  }
}

/* ------------------------------------------------------------------ groups */

static enum kafka_error check_group(const struct kafka_call *call, enum operation operation,
                                    struct slice group) {
  if (!access_may_on(&call->request, operation, ON_GROUP, group))
    return KAFKA_GROUP_AUTHORIZATION_FAILED;
  return group.length > 0 && kafka_text_is_valid(group) ? KAFKA_NONE : KAFKA_INVALID_GROUP_ID;
}

static void describe_group(struct kafka_call *call, const struct control_result *settings,
                           const struct describe_configs_request_resources *resource,
                           struct describe_configs_response_results *result) {
  const char *reason;
  result->error_code =
      (int16_t)check_group(call, OPERATION_DESCRIBE_GROUP_CONFIGS, resource->resource_name);
  if (!result->error_code && settings->status != CONTROL_OK) {
    result->error_code = (int16_t)kafka_topic_failure(call, settings, &reason);
  }
  if (result->error_code) return;
  struct group_configs configs =
      config_overrides_of_group(&call->request, settings, resource->resource_name);
  if (!KAFKA_ARRAY(call, result->configs, describe_configs_response_results_configs, configs.count))
    return;
  result->configs.count = 0;
  for (size_t i = 0; i < configs.count; i++) {
    const struct group_config *config = &configs.items[i];
    if (!is_wanted(resource, config->name)) continue;
    add_config(call, result, config->name, config->value, config->type,
               config->is_default ? KAFKA_SOURCE_DEFAULT : KAFKA_SOURCE_GROUP,
               "Enforced. The guides to consumer groups and queues have the details.");
  }
}

/* ------------------------------------------------------------------ client metrics */

static void describe_subscription(struct kafka_call *call,
                                  const struct describe_configs_request_resources *resource,
                                  struct describe_configs_response_results *result) {
  if (!access_may(&call->request, OPERATION_DESCRIBE_CLUSTER_CONFIGS)) {
    result->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  } else if (resource->resource_name.length == 0) {
    result->error_code = KAFKA_INVALID_REQUEST;
  }
  if (result->error_code) return;
  const struct metrics_subscription found =
      metrics_subscriptions_find(&call->request, resource->resource_name);
  KAFKA_FIXED_ARRAY(call, result->configs, describe_configs_response_results_configs,
                    SUBSCRIPTION_CONFIGS);
  result->configs.count = 0;
  for (int i = 0; i < SUBSCRIPTION_CONFIGS; i++) {
    if (!is_wanted(resource, subscription_config_names[i])) continue;
    bool is_interval = i == SUBSCRIPTION_INTERVAL, is_set = found.configs[i].data != NULL;
    const char *initial =
        is_interval ? arena_format(&call->request.arena, "%d", SUBSCRIPTION_DEFAULT_INTERVAL_MS)
                    : "";
    add_config(call, result, subscription_config_names[i],
               is_set ? found.configs[i] : slice_text(initial),
               is_interval ? TOPIC_CONFIG_INT : TOPIC_CONFIG_LIST,
               is_set ? KAFKA_SOURCE_CLIENT_METRICS : KAFKA_SOURCE_DEFAULT,
               "Enforced as KIP-714 specifies.");
  }
}

/* ------------------------------------------------------------------ DescribeConfigs */

/* Config overrides, queried in turn for topics, brokers and groups. */
struct describe_call {
  struct control_result topics, throttles, groups;
  struct config_overrides overrides; /* decoded from `topics` */
};

static void describe_resource(struct kafka_call *call,
                              const struct describe_configs_request_resources *resource,
                              struct describe_configs_response_results *result) {
  const struct describe_call *set = call->request.state;
  const char *reason;
  switch (resource->resource_type) {
    case RESOURCE_TOPIC:
      if (!access_allows(&call->request, ON_TOPIC, resource->resource_name)) {
        result->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
      } else if (!topic_name_is_valid(resource->resource_name)) {
        result->error_code = KAFKA_INVALID_TOPIC;
      } else if (set->topics.status != CONTROL_OK) {
        result->error_code = (int16_t)kafka_topic_failure(call, &set->topics, &reason);
      } else {
        describe_topic(call, set->overrides, resource, result);
      }
      break;
    case RESOURCE_BROKER:
      if (access_may(&call->request, OPERATION_DESCRIBE_CLUSTER_CONFIGS)) {
        describe_broker(call, &set->throttles, resource, result);
      } else {
        result->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
      }
      break;
    case RESOURCE_CLIENT_METRICS:
      describe_subscription(call, resource, result);
      break;
    case RESOURCE_LOGGERS:
      break; /* these have no configs */
    case RESOURCE_GROUP:
      describe_group(call, &set->groups, resource, result);
      break;
    default:
      result->error_code = KAFKA_INVALID_REQUEST;
  }
}

static void describe_on_groups(struct request *base, const struct control_result *settings) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_configs_request *request = call->body;
  struct describe_configs_response *response = call->response;
  ((struct describe_call *)call->request.state)->groups = *settings;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, describe_configs_response_results,
                           request->resources.count))
    return;
  for (int32_t i = 0; i < request->resources.count; i++) {
    const struct describe_configs_request_resources *resource = &request->resources.items[i];
    struct describe_configs_response_results *result = &response->results.items[i];
    result->resource_type = resource->resource_type;
    result->resource_name = resource->resource_name;
    describe_resource(call, resource, result);
  }
  kafka_respond(call);
}

static struct name_list describe_names(struct kafka_call *call, enum resource_type type) {
  const struct describe_configs_request *request = call->body;
  struct name_list names = name_list_create(&call->request.arena, request->resources.count);
  for (int32_t i = 0; i < request->resources.count; i++) {
    const struct describe_configs_request_resources *resource = &request->resources.items[i];
    if (resource->resource_type == (int8_t)type) name_list_add(&names, resource->resource_name);
  }
  return names;
}

static void describe_on_throttles(struct request *base, const struct control_result *settings) {
  struct kafka_call *call = kafka_call_of(base);
  ((struct describe_call *)base->state)->throttles = *settings;
  const struct name_list groups = describe_names(call, RESOURCE_GROUP);
  if (groups.count > 0) {
    config_overrides_list_groups(base, groups, describe_on_groups);
  } else {
    describe_on_groups(base, settings);
  }
}

static void describe_on_topics(struct request *base, const struct control_result *settings) {
  struct describe_call *describe = base->state;
  describe->topics = *settings;
  if (settings->status == CONTROL_OK) describe->overrides = config_overrides_listed(base, settings);
  if (describe_names(kafka_call_of(base), RESOURCE_BROKER).count > 0) {
    broker_throttles_list(base, describe_on_throttles);
  } else {
    describe_on_throttles(base, settings);
  }
}

void kafka_handle_describe_configs(struct kafka_call *call) {
  call->request.state = arena_allocate_zeroed(&call->request.arena, sizeof(struct describe_call));
  config_overrides_list(&call->request, describe_names(call, RESOURCE_TOPIC), describe_on_topics);
}

/* ------------------------------------------------------------------ altering configs */

/* AlterConfigs is converted to IncrementalAlterConfigs with `replaces` set. */
struct alter_call {
  struct changes base; /* first */
  const struct incremental_alter_configs_request *request;
  struct incremental_alter_configs_response *response;
  bool replaces;                    /* omitted configs revert to their defaults */
  struct config_overrides settings; /* current values, for APPEND and SUBTRACT */
};

static void alter_respond(struct kafka_call *call) {
  const struct alter_call *alter = call->request.state;
  if (alter->replaces) {
    struct alter_configs_response *response = call->response;
    if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, alter_configs_response_responses,
                             alter->response->responses.count))
      return;
    for (int32_t i = 0; i < response->responses.count; i++) {
      const struct incremental_alter_configs_response_responses *row =
          &alter->response->responses.items[i];
      response->responses.items[i] =
          (struct alter_configs_response_responses){.error_code = row->error_code,
                                                    .error_message = row->error_message,
                                                    .resource_type = row->resource_type,
                                                    .resource_name = row->resource_name};
    }
  }
  kafka_respond(call);
}

/* Returns the new value of a list config after APPEND or SUBTRACT. */
static struct slice alter_edit(struct kafka_call *call, struct slice topic,
                               const struct topic_config *config, struct slice items,
                               bool removes) {
  const struct alter_call *alter = call->request.state;
  struct slice list =
      kafka_topic_config(call, config, config_overrides_find(alter->settings, topic)).value;
  return topic_config_edit_list(list, items, removes, &call->request.arena);
}

/* Adds a change to the members of a JSON object. Returns NULL, or the reason for INVALID_CONFIG. */
static const char *alter_add(
    struct kafka_call *call, struct slice topic,
    const struct incremental_alter_configs_request_resources_configs *change,
    struct buffer *members) {
  const struct topic_config *config = topic_config_find(change->name);
  struct slice value = change->config_operation == ALTER_RESET ? slice_of(NULL, 0) : change->value;
  if (config && change->config_operation > ALTER_RESET) {
    if (config->type != TOPIC_CONFIG_LIST)
      return arena_format(&call->request.arena, "topic config \"%s\" is not a list", config->name);
    value = alter_edit(call, topic, config, value, change->config_operation == ALTER_SUBTRACT);
  }
  return topic_config_append(members, change->name, value, &call->request.arena);
}

/* Checks the form of the changes. Returns NULL, or the reason for INVALID_REQUEST. */
static const char *alter_check_changes(
    struct kafka_call *call, const struct incremental_alter_configs_request_resources *resource) {
  for (int32_t i = 0; i < resource->configs.count; i++) {
    const struct incremental_alter_configs_request_resources_configs *change =
        &resource->configs.items[i];
    if (change->config_operation < ALTER_SET || change->config_operation > ALTER_SUBTRACT) {
      return arena_format(&call->request.arena, "invalid operation %d for config \"%.*s\"",
                          change->config_operation, SLICE_PRINT(change->name));
    }
    if (change->config_operation != ALTER_RESET && change->value.data == NULL) {
      return arena_format(&call->request.arena, "missing value for config \"%.*s\"",
                          SLICE_PRINT(change->name));
    }
  }
  return NULL;
}

static enum kafka_error alter_check(
    struct kafka_call *call, const struct incremental_alter_configs_request_resources *resource,
    const char **reason) {
  bool is_topic = resource->resource_type == RESOURCE_TOPIC;
  *reason =
      "permission denied: altering configs requires the admin permission or an AlterConfigs ACL";
  if (is_topic ? !access_allows(&call->request, ON_TOPIC, resource->resource_name)
               : !access_may(&call->request, OPERATION_ALTER_CLUSTER_CONFIGS)) {
    return is_topic ? KAFKA_TOPIC_AUTHORIZATION_FAILED : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  }
  *reason = alter_check_changes(call, resource);
  if (!is_topic && resource->resource_type != RESOURCE_BROKER &&
      resource->resource_type != RESOURCE_CLIENT_METRICS) {
    *reason = arena_format(&call->request.arena, "configs of resource type %d cannot be altered",
                           resource->resource_type);
  }
  if (*reason) return KAFKA_INVALID_REQUEST;
  if (!is_topic) return KAFKA_NONE;
  if (!topic_name_is_valid(resource->resource_name)) {
    *reason = kafka_invalid_topic_name(call, resource->resource_name);
    return resource->resource_name.length ? KAFKA_INVALID_TOPIC : KAFKA_INVALID_REQUEST;
  }
  if (slice_equals_text(resource->resource_name, KAFKA_OFFSETS_TOPIC)) {
    *reason = "cannot alter the internal topic \"" KAFKA_OFFSETS_TOPIC "\"";
    return KAFKA_INVALID_TOPIC;
  }
  bool *is_named = arena_try_allocate_zeroed(&call->request.arena, topic_config_count);
  if (is_named == NULL) return KAFKA_UNKNOWN_SERVER_ERROR;
  for (int32_t i = 0; i < resource->configs.count; i++) {
    const struct topic_config *config = topic_config_find(resource->configs.items[i].name);
    if (config == NULL) continue;
    if (is_named[config - topic_configs]) {
      *reason = arena_format(&call->request.arena, "duplicate topic config \"%s\"", config->name);
      return KAFKA_INVALID_REQUEST;
    }
    is_named[config - topic_configs] = true;
  }
  return KAFKA_NONE;
}

static void alter_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct alter_call *alter = call->request.state;
  struct incremental_alter_configs_response_responses *row =
      &alter->response->responses.items[alter->base.next++];
  if (row->resource_type == RESOURCE_TOPIC)
    topics_forget(call->request.front_end->services.topics, row->resource_name);
  if (result->status != CONTROL_OK) {
    const char *reason;
    row->error_code = (int16_t)kafka_topic_failure(call, result, &reason);
    row->error_message = slice_text(reason);
  }
  changes_continue(&call->request);
}

static void alter_on_group_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct alter_call *alter = call->request.state;
  struct incremental_alter_configs_response_responses *row =
      &alter->response->responses.items[alter->base.next++];
  const char *reason;
  if (result->status != CONTROL_OK) {
    row->error_code = (int16_t)kafka_topic_failure(call, result, &reason);
  } else {
    reason = config_overrides_group_error(request, result);
    if (reason) row->error_code = KAFKA_INVALID_CONFIG;
  }
  if (row->error_code) row->error_message = slice_text(reason);
  changes_continue(&call->request);
}

/* Adds a change to the members of a JSON object. set_group_configs() checks the name and value. */
static enum kafka_error alter_add_group_config(
    struct kafka_call *call,
    const struct incremental_alter_configs_request_resources_configs *change,
    struct buffer *members, const char **reason) {
  bool resets = change->config_operation == ALTER_RESET;
  if (!resets && (change->config_operation != ALTER_SET || change->value.data == NULL)) {
    *reason = arena_format(
        &call->request.arena,
        "invalid change of group config \"%.*s\": expected SET with a value, or DELETE",
        SLICE_PRINT(change->name));
    return KAFKA_INVALID_CONFIG;
  }
  *reason = topic_config_append(members, change->name, resets ? slice_of(NULL, 0) : change->value,
                                &call->request.arena);
  return *reason ? KAFKA_INVALID_CONFIG : KAFKA_NONE;
}

static bool alter_begin_group(struct kafka_call *call,
                              const struct incremental_alter_configs_request_resources *resource,
                              struct incremental_alter_configs_response_responses *row) {
  const struct alter_call *alter = call->request.state;
  enum kafka_error error =
      check_group(call, OPERATION_ALTER_GROUP_CONFIGS, resource->resource_name);
  const char *reason = error == KAFKA_INVALID_GROUP_ID
                           ? "invalid group ID"
                           : "permission denied: altering configs requires "
                             "the admin permission or an AlterConfigs ACL";
  struct buffer members = {0};
  for (int32_t i = 0; i < resource->configs.count && !error; i++) {
    error = alter_add_group_config(call, &resource->configs.items[i], &members, &reason);
  }
  struct slice configs = topic_config_end(&members, &call->request.arena);
  if (error) {
    row->error_code = (int16_t)error;
    row->error_message = slice_text(reason);
    return false;
  }
  if (resource->configs.count == 0 && !alter->replaces) return false;
  config_overrides_set_group(&call->request, resource->resource_name, configs, alter->replaces,
                             alter->request->validate_only, alter_on_group_done);
  return true;
}

static bool alter_begin_broker(struct kafka_call *call,
                               const struct incremental_alter_configs_request_resources *resource,
                               struct incremental_alter_configs_response_responses *row) {
  const struct alter_call *alter = call->request.state;
  struct slice configs;
  const char *reason = kafka_read_broker_changes(call, resource, &configs);
  if (reason) {
    row->error_code = KAFKA_INVALID_REQUEST;
    row->error_message = slice_text(reason);
  }
  if (reason || alter->request->validate_only) return false;
  broker_throttles_set(&call->request, resource->resource_name, configs, alter->replaces,
                       alter_on_done);
  return true;
}

/* Applies the changes to one resource atomically. */
static bool alter_begin(struct kafka_call *call, int32_t index) {
  const struct alter_call *alter = call->request.state;
  const struct incremental_alter_configs_request_resources *resource =
      &alter->request->resources.items[index];
  struct incremental_alter_configs_response_responses *row =
      &alter->response->responses.items[index];
  const char *reason;
  if (row->error_code) return false;
  if (resource->resource_type == RESOURCE_GROUP) return alter_begin_group(call, resource, row);
  enum kafka_error error = alter_check(call, resource, &reason);
  if (!error && resource->resource_type == RESOURCE_CLIENT_METRICS) {
    return kafka_alter_subscription(call, resource, row, alter->replaces,
                                    alter->request->validate_only);
  }
  if (!error && resource->resource_type == RESOURCE_BROKER)
    return alter_begin_broker(call, resource, row);
  struct buffer members = {0};
  for (int32_t i = 0; error == KAFKA_NONE && i < resource->configs.count; i++) {
    reason = alter_add(call, resource->resource_name, &resource->configs.items[i], &members);
    if (reason) error = KAFKA_INVALID_CONFIG;
  }
  const struct topic_change change = {.name = resource->resource_name,
                                      .mode = alter->replaces ? TOPIC_REPLACE : TOPIC_ALTER,
                                      .configs = topic_config_end(&members, &call->request.arena),
                                      .validate_only = alter->request->validate_only,
                                      .needs_copies = true};
  if (error) {
    row->error_code = (int16_t)error;
    row->error_message = slice_text(reason);
    return false;
  }
  save_topic(&call->request, &change, alter_on_done);
  return true;
}

static void alter_on_settings(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct alter_call *alter = call->request.state;
  const char *reason;
  if (result->status == CONTROL_OK) {
    alter->settings = config_overrides_listed(request, result);
    changes_continue(&call->request);
    return;
  }
  enum kafka_error error = kafka_topic_failure(call, result, &reason);
  for (int32_t i = 0; i < alter->base.count; i++) {
    alter->response->responses.items[i].error_code = (int16_t)error;
    alter->response->responses.items[i].error_message = slice_text(reason);
  }
  alter_respond(call);
}

static int compare_resources(const void *a, const void *b) {
  const struct incremental_alter_configs_response_responses *left = *(void *const *)a,
                                                            *right = *(void *const *)b;
  int order = left->resource_type - right->resource_type;
  return order ? order : slice_compare(left->resource_name, right->resource_name);
}

/* Names the resource of each result, and rejects those that occur more than once. */
static void alter_name_results(struct kafka_call *call, const struct alter_call *alter) {
  if (alter->base.count <= 0) return;
  size_t count = (size_t)alter->base.count;
  struct incremental_alter_configs_response_responses **rows =
      arena_try_allocate(&call->request.arena, array_bytes(count, sizeof(void *)));
  if (rows == NULL) return;
  for (size_t i = 0; i < count; i++) {
    rows[i] = &alter->response->responses.items[i];
    rows[i]->resource_type = alter->request->resources.items[i].resource_type;
    rows[i]->resource_name = alter->request->resources.items[i].resource_name;
  }
  qsort(rows, count, sizeof(void *), compare_resources);
  for (size_t i = 1; i < count; i++) {
    if (compare_resources(&rows[i - 1], &rows[i]) != 0) continue;
    rows[i - 1]->error_code = rows[i]->error_code = KAFKA_INVALID_REQUEST;
    rows[i - 1]->error_message = rows[i]->error_message =
        slice_text("the request names this resource more than once");
  }
}

/* Returns NULL if it has ended the call. */
static struct alter_call *alter_create(struct kafka_call *call,
                                       const struct incremental_alter_configs_request *request,
                                       struct incremental_alter_configs_response *response) {
  struct alter_call *alter =
      changes_create(call, sizeof *alter, request->resources.count, alter_begin);
  alter->base.on_done = alter_respond;
  alter->request = request;
  alter->response = response;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, incremental_alter_configs_response_responses,
                           request->resources.count))
    return NULL;
  alter_name_results(call, alter);
  return alter;
}

void kafka_handle_incremental_alter_configs(struct kafka_call *call) {
  const struct incremental_alter_configs_request *request = call->body;
  if (alter_create(call, request, call->response) == NULL) return;
  struct name_list edited = name_list_create(&call->request.arena, request->resources.count);
  for (int32_t r = 0; r < request->resources.count; r++) {
    const struct incremental_alter_configs_request_resources *resource =
        &request->resources.items[r];
    bool edits = false;
    for (int32_t i = 0; i < resource->configs.count; i++) {
      edits = edits || resource->configs.items[i].config_operation > ALTER_RESET;
    }
    if (edits && topic_name_is_valid(resource->resource_name)) {
      name_list_add(&edited, resource->resource_name);
    }
  }
  if (edited.count > 0) {
    config_overrides_list(&call->request, edited, alter_on_settings);
  } else {
    changes_continue(&call->request);
  }
}

void kafka_handle_alter_configs(struct kafka_call *call) {
  const struct alter_configs_request *request = call->body;
  struct incremental_alter_configs_request *later =
      message_allocate(&call->request.arena, &incremental_alter_configs_request_layout);
  later->validate_only = request->validate_only;
  if (!KAFKA_ARRAY_OR_FAIL(call, later->resources, incremental_alter_configs_request_resources,
                           request->resources.count))
    return;
  for (int32_t r = 0; r < request->resources.count; r++) {
    const struct alter_configs_request_resources *from = &request->resources.items[r];
    struct incremental_alter_configs_request_resources *resource = &later->resources.items[r];
    resource->resource_type = from->resource_type;
    resource->resource_name = from->resource_name;
    if (!KAFKA_ARRAY_OR_FAIL(call, resource->configs,
                             incremental_alter_configs_request_resources_configs,
                             from->configs.count))
      return;
    for (int32_t i = 0; i < from->configs.count; i++) {
      resource->configs.items[i].name = from->configs.items[i].name;
      resource->configs.items[i].value = from->configs.items[i].value;
    }
  }
  struct alter_call *alter = alter_create(
      call, later,
      message_allocate(&call->request.arena, &incremental_alter_configs_response_layout));
  if (alter == NULL) return;
  alter->replaces = true;
  changes_continue(&call->request);
}
