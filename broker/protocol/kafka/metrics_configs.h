/* Subscriptions to client metrics as config resources (KIP-714), for api_configs.c. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_METRICS_CONFIGS_H
#define PGCURSUS_PROTOCOL_KAFKA_METRICS_CONFIGS_H

#include "protocol/kafka/kafka.h"

/* Starts an authorized, well-formed change, as `begin` of struct changes does. The call's state
 * must be a struct changes. With `replaces`, omitted configs revert to their defaults. */
bool kafka_alter_subscription(struct kafka_call *call,
                              const struct incremental_alter_configs_request_resources *resource,
                              struct incremental_alter_configs_response_responses *row,
                              bool replaces, bool validate_only);

#endif
