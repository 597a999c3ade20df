/* Config resources and the values of topic configs as Kafka reports them (KIP-133, KIP-226). */
#ifndef PGCURSUS_PROTOCOL_KAFKA_CONFIGS_H
#define PGCURSUS_PROTOCOL_KAFKA_CONFIGS_H

#include "admin/config_overrides.h"
#include "protocol/kafka/kafka.h"

enum resource_type {
  RESOURCE_TOPIC = 2,
  RESOURCE_BROKER = 4,
  RESOURCE_LOGGERS = 8,
  RESOURCE_CLIENT_METRICS = 16,
  RESOURCE_GROUP = 32,
};

/* The operations of IncrementalAlterConfigs (KIP-339). */
enum alter_operation { ALTER_SET, ALTER_RESET, ALTER_APPEND, ALTER_SUBTRACT };

struct kafka_config_value {
  struct slice value; /* a null slice: the config is not listed */
  enum kafka_config_source source;
};

/* The value in effect for a topic with the overrides `set`, which may be NULL. */
struct kafka_config_value kafka_topic_config(struct kafka_call *call,
                                             const struct topic_config *config,
                                             const struct topic_overrides *set);

#endif
