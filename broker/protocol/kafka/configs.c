#include "protocol/kafka/configs.h"

#include <string.h>

#include "admin/broker_settings.h"

struct kafka_config_value kafka_topic_config(struct kafka_call *call,
                                             const struct topic_config *config,
                                             const struct topic_overrides *set) {
  struct slice value = topic_overrides_get(set, config->name);
  if (value.data) {
    return (struct kafka_config_value){topic_config_normalize(config, value, &call->request.arena),
                                       KAFKA_SOURCE_TOPIC};
  }
  if (config->is_unlisted) return (struct kafka_config_value){0};
  bool is_stored = set && set->cleanup_policy.data && strcmp(config->name, "cleanup.policy") == 0;
  value = is_stored ? set->cleanup_policy
                    : slice_text(broker_settings_topic_default(&call->request, config));
  return (struct kafka_config_value){value, slice_equals_text(value, config->initial)
                                                ? KAFKA_SOURCE_DEFAULT
                                                : KAFKA_SOURCE_BROKER};
}
