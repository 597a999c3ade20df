/* Kafka's representation of the decisions of server/access.h. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_RIGHTS_H
#define PGCURSUS_PROTOCOL_KAFKA_RIGHTS_H

#include <stdbool.h>
#include <stdint.h>

#include "protocol/kafka/kafka.h"
#include "server/access.h"

/* access_may() for the API's operation. */
static inline bool kafka_permits(const struct kafka_call *call) {
  return access_may(&call->request, call->request.operation);
}

/* access_check_group() as an error code. */
enum kafka_error kafka_authorize_group(const struct kafka_call *call, struct slice group);

/* The authorized_operations bit fields (KIP-430). */
int32_t kafka_topic_operations(const struct kafka_call *call, struct slice name,
                               const struct topic *topic /* NULL: it does not exist */);
int32_t kafka_group_operations(const struct kafka_call *call, struct slice group);
int32_t kafka_cluster_operations(const struct kafka_call *call);

#endif
