/* Authorization of Kafka requests, by user permissions, ACLs and topic policies. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_RIGHTS_H
#define PGCURSUS_PROTOCOL_KAFKA_RIGHTS_H

#include <stdbool.h>
#include <stdint.h>

#include "protocol/kafka/kafka.h"
#include "server/access.h"

static inline bool kafka_may(const struct kafka_call *call, enum topic_use use,
                             const struct topic *topic) {
  return access_may(&call->request, use, topic);
}

static inline bool kafka_permits(const struct kafka_call *call, unsigned permissions) {
  return access_has(&call->request, permissions);
}

static inline bool kafka_may_use_group(const struct kafka_call *call, struct slice group,
                                       enum acl_operation operation) {
  return kafka_permits(call, CONFIG_PERMISSION_GROUP) &&
         access_allows_use(&call->request, ACL_GROUP, group, operation);
}

static inline bool kafka_may_use_transaction(const struct kafka_call *call, struct slice id,
                                             enum acl_operation operation) {
  return kafka_permits(call, CONFIG_PERMISSION_TRANSACTION) &&
         access_allows_use(&call->request, ACL_TRANSACTIONAL_ID, id, operation);
}

/* The authorized_operations bit fields (KIP-430). */
int32_t kafka_topic_operations(const struct kafka_call *call, const struct topic *topic);
int32_t kafka_group_operations(const struct kafka_call *call);
int32_t kafka_cluster_operations(const struct kafka_call *call);

#endif
