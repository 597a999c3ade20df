/* Broker settings for DescribeConfigs (KIP-133), under Kafka's names where an equivalent exists. */
#ifndef PGCURSUS_ADMIN_BROKER_SETTINGS_H
#define PGCURSUS_ADMIN_BROKER_SETTINGS_H

#include <stdbool.h>

#include "topic/topic_configs.h"

struct request;

struct broker_setting {
  const char *name;
  const char *value; /* NULL: sensitive */
  enum topic_config_type type;
  bool is_default;
};

/* Lists all settings in the request's arena and returns their number. */
unsigned broker_settings_list(struct request *request, struct broker_setting **settings);

/* The value of a config for a topic that does not set it: this broker's setting, or Kafka's
 * default. */
const char *broker_settings_topic_default(struct request *request,
                                          const struct topic_config *config);

#endif
