#include "protocol/kafka/metrics_configs.h"

#include "admin/metrics_subscriptions.h"
#include "admin/telemetry.h"
#include "base/text.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/configs.h"
#include "protocol/kafka/topics.h"
#include "topic/topic_configs.h"

/* The call's state while one subscription is being changed. */
struct subscription_change {
  struct changes *changes; /* the state before and after */
  struct metrics_subscription subscription;
  struct incremental_alter_configs_response_responses *row;
};

static void change_end(struct kafka_call *call) {
  struct changes *changes = ((struct subscription_change *)call->request.state)->changes;
  call->request.state = changes;
  changes->next++;
  changes_continue(&call->request);
}

static void change_fail(struct kafka_call *call, enum kafka_error error, const char *reason) {
  const struct subscription_change *change = call->request.state;
  change->row->error_code = (int16_t)error;
  change->row->error_message = slice_text(reason);
  change_end(call);
}

static void change_on_stored(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  if (result->status == CONTROL_OK) {
    table_cache_wait(&request->front_end->services.metrics_subscriptions->table,
                     kafka_resume_later(call, change_end));
    return;
  }
  const char *reason;
  enum kafka_error error = kafka_topic_failure(call, result, &reason);
  change_fail(call, error, reason);
}

static void change_on_topic(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  const struct subscription_change *change = request->state;
  const char *reason = NULL;
  enum kafka_error error =
      result->status == CONTROL_OK ? KAFKA_NONE : kafka_topic_failure(call, result, &reason);
  if (error == KAFKA_NONE || error == KAFKA_TOPIC_ALREADY_EXISTS) {
    metrics_subscriptions_store(request, &change->subscription, change_on_stored);
  } else {
    change_fail(call, error, reason);
  }
}

/* Returns NULL or an error message. */
static const char *apply_change(
    struct arena *arena, struct metrics_subscription *subscription,
    const struct incremental_alter_configs_request_resources_configs *change) {
  int config = 0;
  while (config < SUBSCRIPTION_CONFIGS &&
         !slice_equals_text(change->name, subscription_config_names[config]))
    config++;
  if (config == SUBSCRIPTION_CONFIGS)
    return arena_format(arena, "unrecognized client metrics config \"%.*s\"",
                        SLICE_PRINT(change->name));
  if (!text_is_storable(change->value)) return "the value is not UTF-8 without NUL";
  struct slice *value = &subscription->configs[config];
  if (change->config_operation == ALTER_SET) {
    *value = change->value;
  } else if (change->config_operation == ALTER_RESET) {
    *value = slice_of(NULL, 0);
  } else if (config == SUBSCRIPTION_INTERVAL) {
    return "client metrics config \"interval.ms\" is not a list";
  } else {
    *value = topic_config_edit_list(value->data ? *value : slice_text(""), change->value,
                                    change->config_operation == ALTER_SUBTRACT, arena);
  }
  return NULL;
}

static const char *apply_changes(
    struct arena *arena, struct metrics_subscription *subscription,
    const struct incremental_alter_configs_request_resources *resource) {
  if (subscription->name.length == 0 || !kafka_text_is_valid(subscription->name))
    return "a subscription name must be 1 to 1000 bytes of UTF-8";
  if (resource->configs.count > SUBSCRIPTION_CONFIGS)
    return "a subscription has only the configs metrics, interval.ms and match";
  for (int32_t i = 0; i < resource->configs.count; i++) {
    const char *reason = apply_change(arena, subscription, &resource->configs.items[i]);
    if (reason) return reason;
  }
  return metrics_subscription_parse(subscription, arena);
}

bool kafka_alter_subscription(struct kafka_call *call,
                              const struct incremental_alter_configs_request_resources *resource,
                              struct incremental_alter_configs_response_responses *row,
                              bool replaces, bool validate_only) {
  struct subscription_change *change = arena_allocate(&call->request.arena, sizeof *change);
  *change =
      (struct subscription_change){call->request.state, {.name = resource->resource_name}, row};
  if (!replaces)
    change->subscription = metrics_subscriptions_find(&call->request, resource->resource_name);
  const char *reason = apply_changes(&call->request.arena, &change->subscription, resource);
  if (reason) {
    row->error_code = KAFKA_INVALID_REQUEST;
    row->error_message = slice_text(reason);
  }
  if (reason || validate_only) return false;
  call->request.state = change;
  if (change->subscription.configs[SUBSCRIPTION_METRICS].length) {
    telemetry_create_topic(&call->request, change_on_topic);
  } else {
    metrics_subscriptions_store(&call->request, &change->subscription, change_on_stored);
  }
  return true;
}
