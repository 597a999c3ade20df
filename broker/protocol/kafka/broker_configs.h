/* Brokers as config resources (KIP-226), for api_configs.c. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_BROKER_CONFIGS_H
#define PGCURSUS_PROTOCOL_KAFKA_BROKER_CONFIGS_H

#include "protocol/kafka/kafka.h"

/* A broker resource is named by this broker's id, or is unnamed for the cluster-wide defaults.
 * Returns NULL, or the reason for INVALID_REQUEST. */
const char *kafka_check_broker_name(struct kafka_call *call, struct slice name);

/* Converts well-formed changes to the JSON object that broker_throttles_set() takes. Returns NULL,
 * or the reason for INVALID_REQUEST. */
const char *kafka_read_broker_changes(
    struct kafka_call *call, const struct incremental_alter_configs_request_resources *resource,
    struct slice *configs);

#endif
