#include "protocol/kafka/broker_configs.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/broker_settings.h"
#include "base/text.h"
#include "protocol/kafka/configs.h"
#include "server/brokers.h"

const char *kafka_check_broker_name(struct kafka_call *call, struct slice name) {
  char own[16];
  snprintf(own, sizeof own, "%d", (int)brokers_own_number(&call->request));
  if (name.length == 0 || slice_equals_text(name, own)) return NULL;
  return arena_format(&call->request.arena, "cannot access configs of broker \"%.*s\" on broker %s",
                      SLICE_PRINT(name), own);
}

static const struct topic_config *find_throttle(struct slice name) {
  for (int i = 0; i < BROKER_THROTTLES; i++) {
    if (slice_equals_text(name, broker_throttles[i].name)) return &broker_throttles[i];
  }
  return NULL;
}

static bool is_rate(struct slice value, struct arena *arena) {
  const char *text = arena_copy_text(arena, text_trim(value));
  char *end;
  errno = 0;
  long long rate = strtoll(text, &end, 10);
  return end > text && end == text + text_trim(value).length && errno == 0 && rate >= 0;
}

/* As in Kafka, deleting a config that is not dynamic succeeds, since it is not overridden. */
static const char *add_change(
    struct arena *arena, const struct incremental_alter_configs_request_resources_configs *change,
    struct buffer *members) {
  const struct topic_config *config = find_throttle(change->name);
  struct slice value = slice_of(NULL, 0);
  if (change->config_operation != ALTER_RESET) {
    if (config == NULL) {
      return arena_format(arena,
                          "cannot update broker config \"%.*s\" dynamically: it is set at startup",
                          SLICE_PRINT(change->name));
    }
    if (change->config_operation != ALTER_SET || !is_rate(change->value, arena)) {
      return arena_format(arena,
                          "invalid value \"%.*s\" for broker config \"%s\": expected SET with an "
                          "integer of at least 0",
                          SLICE_PRINT(change->value), config->name);
    }
    value = topic_config_normalize(config, change->value, arena);
  }
  return config ? topic_config_append(members, change->name, value, arena) : NULL;
}

const char *kafka_read_broker_changes(
    struct kafka_call *call, const struct incremental_alter_configs_request_resources *resource,
    struct slice *configs) {
  const char *reason = kafka_check_broker_name(call, resource->resource_name);
  struct buffer members = {0};
  for (int32_t i = 0; i < resource->configs.count && !reason; i++) {
    reason = add_change(&call->request.arena, &resource->configs.items[i], &members);
  }
  *configs = topic_config_end(&members, &call->request.arena);
  return reason;
}
