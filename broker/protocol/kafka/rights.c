#include "protocol/kafka/rights.h"

#include "protocol/kafka/kafka.h"

/* Bit positions are Kafka's AclOperation codes. */
enum operation {
  CAN_READ = 1 << 3,
  CAN_WRITE = 1 << 4,
  CAN_CREATE = 1 << 5,
  CAN_DELETE = 1 << 6,
  CAN_ALTER = 1 << 7,
  CAN_DESCRIBE = 1 << 8,
  CAN_ACT_FOR_THE_CLUSTER = 1 << 9,
  CAN_DESCRIBE_CONFIGS = 1 << 10,
  CAN_ALTER_CONFIGS = 1 << 11,
  CAN_WRITE_IDEMPOTENTLY = 1 << 12,
};

int32_t kafka_topic_operations(const struct kafka_call *call, const struct topic *topic) {
  int32_t operations = 0;
  size_t refusals = call->request.refusals->length;
  if (kafka_may(call, USE_READ, topic)) operations |= CAN_READ | CAN_DESCRIBE;
  if (kafka_may(call, USE_WRITE, topic)) operations |= CAN_WRITE | CAN_DESCRIBE;
  if (kafka_may(call, USE_CHANGE, topic)) {
    operations |= CAN_CREATE | CAN_DELETE | CAN_ALTER | CAN_DESCRIBE | CAN_DESCRIBE_CONFIGS |
                  CAN_ALTER_CONFIGS;
  }
  buffer_cut(call->request.refusals, refusals); /* the client has attempted none of these */
  return operations;
}

int32_t kafka_group_operations(const struct kafka_call *call) {
  int32_t operations = 0;
  if (kafka_permits(call, CONFIG_PERMISSION_GROUP)) operations |= CAN_READ | CAN_DESCRIBE;
  if (kafka_permits(call, CONFIG_PERMISSION_ADMIN)) {
    operations |= CAN_DELETE | CAN_DESCRIBE | CAN_DESCRIBE_CONFIGS | CAN_ALTER_CONFIGS;
  }
  return operations;
}

int32_t kafka_cluster_operations(const struct kafka_call *call) {
  int32_t operations = CAN_DESCRIBE;
  if (kafka_permits(call, CONFIG_PERMISSION_TOPIC_WRITE)) operations |= CAN_WRITE_IDEMPOTENTLY;
  if (kafka_permits(call, CONFIG_PERMISSION_ADMIN)) {
    operations |=
        CAN_CREATE | CAN_ALTER | CAN_ACT_FOR_THE_CLUSTER | CAN_DESCRIBE_CONFIGS | CAN_ALTER_CONFIGS;
  }
  return operations;
}
