#include "protocol/kafka/rights.h"

#include "protocol/kafka/kafka.h"

enum kafka_error kafka_authorize_group(const struct kafka_call *call, struct slice group) {
  switch (access_check_group(&call->request, group)) {
    case ACCESS_GRANTED:
      return KAFKA_NONE;
    case ACCESS_UNDECIDED:
      return KAFKA_COORDINATOR_NOT_AVAILABLE;
    default:
      return KAFKA_GROUP_AUTHORIZATION_FAILED;
  }
}

/* The bit position is Kafka's AclOperation code, which starts with All at 2. */
static int32_t bit_of(enum acl_operation operation) {
  return 1 << (operation + 2);
}

/* An ACL operation is reported if an operation that needs it is allowed. */
static int32_t list_operations(const struct kafka_call *call, enum resource resource,
                               struct slice name, const struct topic *topic,
                               const enum operation *candidates) {
  int32_t bits = 0;
  for (; *candidates != OPERATION_UNSET; candidates++) {
    bool is_allowed = topic ? access_may_on_topic(&call->request, *candidates, topic)
                            : access_may_on(&call->request, *candidates, resource, name);
    if (is_allowed) bits |= bit_of(operations[*candidates].on[resource].acl);
  }
  return bits;
}

int32_t kafka_topic_operations(const struct kafka_call *call, struct slice name,
                               const struct topic *topic) {
  static const enum operation candidates[] = {OPERATION_FETCH,
                                              OPERATION_PRODUCE,
                                              OPERATION_CREATE_TOPIC,
                                              OPERATION_DELETE_TOPIC,
                                              OPERATION_ADD_PARTITIONS,
                                              OPERATION_DESCRIBE_TOPIC,
                                              OPERATION_DESCRIBE_TOPIC_CONFIGS,
                                              OPERATION_ALTER_TOPIC_CONFIGS,
                                              OPERATION_UNSET};
  return list_operations(call, ON_TOPIC, name, topic, candidates);
}

int32_t kafka_group_operations(const struct kafka_call *call, struct slice group) {
  static const enum operation candidates[] = {
      OPERATION_JOIN_GROUP,          OPERATION_DELETE_GROUP,
      OPERATION_DESCRIBE_GROUP,      OPERATION_DESCRIBE_GROUP_CONFIGS,
      OPERATION_ALTER_GROUP_CONFIGS, OPERATION_UNSET};
  return list_operations(call, ON_GROUP, group, NULL, candidates);
}

int32_t kafka_cluster_operations(const struct kafka_call *call) {
  static const enum operation candidates[] = {
      OPERATION_INIT_PRODUCER,         OPERATION_DESCRIBE_CLUSTER,
      OPERATION_ALTER_CLUSTER,         OPERATION_DESCRIBE_CLUSTER_CONFIGS,
      OPERATION_ALTER_CLUSTER_CONFIGS, OPERATION_UNSET};
  const struct slice none = slice_of(NULL, 0);
  int32_t bits = list_operations(call, ON_CLUSTER, none, NULL, candidates);
  if (access_may_on(&call->request, OPERATION_CREATE_TOPIC, ON_TOPIC, none))
    bits |= bit_of(ACL_CREATE);
  if (access_may(&call->request, OPERATION_ADMINISTER)) bits |= bit_of(ACL_CLUSTER_ACTION);
  return bits;
}
