#include "protocol/kafka/internal_topics.h"

#include "protocol/kafka/apis.h"

bool kafka_topic_is_reserved(struct slice name) {
  return slice_equals_text(name, KAFKA_OFFSETS_TOPIC) ||
         slice_equals_text(name, "__transaction_state") ||
         slice_equals_text(name, "__share_group_state");
}

static char offsets_name[] = KAFKA_OFFSETS_TOPIC, open_policy[] = "open";

/* The first reference is never released. */
struct topic kafka_offsets_topic = {.references = 1,
                                    .name = offsets_name,
                                    .log_id = UINT32_MAX,
                                    .salted_log_id = UINT32_MAX,
                                    .partition_count = 1,
                                    .replication_factor = 1,
                                    .auth_policy = open_policy};

const struct topic_overrides *kafka_offsets_topic_configs(void) {
  static struct config_override policy;
  static const struct topic_overrides overrides = {.items = &policy, .count = 1};
  policy = (struct config_override){slice_text("cleanup.policy"), slice_text("compact")};
  return &overrides;
}

/* The APIs that know __consumer_offsets. For all others it does not exist. */
static const struct {
  void (*handle)(struct kafka_call *call);
  enum kafka_error error;
} apis[] = {
    {kafka_handle_metadata, KAFKA_NONE},
    {kafka_handle_describe_topic_partitions, KAFKA_NONE},
    {kafka_handle_list_config_resources, KAFKA_NONE},
    {kafka_handle_list_offsets, KAFKA_NONE},
    {kafka_handle_describe_producers, KAFKA_NONE},
    {kafka_handle_fetch, KAFKA_NONE},
    {kafka_handle_offset_for_leader_epoch, KAFKA_NONE},
    {kafka_handle_offset_commit, KAFKA_NONE},
    {kafka_handle_txn_offset_commit, KAFKA_NONE},
    {kafka_handle_offset_fetch, KAFKA_NONE},
    {kafka_handle_offset_delete, KAFKA_NONE},
    {kafka_handle_elect_leaders, KAFKA_NONE},
    {kafka_handle_alter_replica_log_dirs, KAFKA_NONE},
    {kafka_handle_produce, KAFKA_INVALID_TOPIC},
    {kafka_handle_alter_partition_reassignments, KAFKA_INVALID_TOPIC},
    {kafka_handle_delete_topics, KAFKA_INVALID_TOPIC},
    {kafka_handle_delete_records, KAFKA_INVALID_TOPIC},
    {kafka_handle_create_partitions, KAFKA_INVALID_TOPIC},
};

void kafka_internal_topics_begin(struct topic_set *set, const struct kafka_call *call) {
  set->is_reserved = kafka_topic_is_reserved;
  for (size_t i = 0; i < sizeof apis / sizeof *apis; i++) {
    if (apis[i].handle != call->api->handle) continue;
    set->built_in = &kafka_offsets_topic;
    set->built_in_error = apis[i].error;
  }
}
