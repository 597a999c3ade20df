/* Broker settings for DescribeConfigs (KIP-133), under Kafka's names where an equivalent exists. */
#ifndef PGCURSUS_ADMIN_BROKER_SETTINGS_H
#define PGCURSUS_ADMIN_BROKER_SETTINGS_H

#include <stdbool.h>

#include "server/request.h"
#include "topic/topic_configs.h"

struct broker_setting {
  const char *name;
  const char *value; /* NULL: sensitive */
  enum topic_config_type type;
  bool is_default;
  const char *documentation;
};

/* Lists all settings in the request's arena and returns their number. */
unsigned broker_settings_list(struct request *request, struct broker_setting **settings);

/* The value of a config for a topic that does not set it: this broker's setting, or Kafka's
 * default. */
const char *broker_settings_topic_default(struct request *request,
                                          const struct topic_config *config);

/* The dynamic configs: the replication throttles of KIP-73 and KIP-113. No records move between
 * brokers, so every value is satisfied. */
#define BROKER_THROTTLES 3
extern const struct topic_config broker_throttles[BROKER_THROTTLES];

/* The values of one of broker_throttles. A null slice: not set. */
struct broker_throttle {
  struct slice own, cluster_default;
};

/* Reads this broker's throttles. The second function decodes a CONTROL_OK result. */
void broker_throttles_list(struct request *request, request_callback on_done);
struct broker_throttle broker_throttles_get(const struct control_result *result, const char *name);

/* `broker` is an ID, or empty for the default of all brokers. `configs` is a JSON object, in which
 * null removes a value. With `replaces`, omitted values are removed. */
void broker_throttles_set(struct request *request, struct slice broker, struct slice configs,
                          bool replaces, request_callback on_done);

#endif
