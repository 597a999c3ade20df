/* Mapping of topic lookups and changes to Kafka error codes. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_TOPICS_H
#define PGCURSUS_PROTOCOL_KAFKA_TOPICS_H

#include "protocol/kafka/wire/error.h"
#include "server/topic_set.h"

struct control_result;
struct kafka_call;

/* Allocates the call's state: `size` zeroed bytes that start with a struct topic_set, which is
 * released with the call. */
void *kafka_topics_create(struct kafka_call *call, size_t size) __attribute__((returns_nonnull));

/* Calls topic_set_begin() with Kafka's error codes. An invalid name counts as an unknown topic. On
 * failure, it ends the call and returns false. */
bool kafka_topics_begin(struct topic_set *set, struct kafka_call *call, int32_t count)
    __attribute__((warn_unused_result));

/* Makes the set report an invalid name as INVALID_TOPIC, which only a few of Kafka's APIs do. A set
 * that creates missing topics needs this. */
void kafka_topics_validate_names(struct topic_set *set);

/* Fills the set from a successful result of topic_admin_list(), sorted by name. A topic on which
 * the request may not perform its operation has an error. */
void kafka_topics_from_list(struct topic_set *set, struct kafka_call *call,
                            const struct control_result *result);

/* The error of the topic, or that of an unknown partition. */
enum kafka_error kafka_partition_error(const struct topic_set_item *item, int32_t partition);

/* Maps a rejected or failed topic change to an error code. `*reason` receives a message for the
 * client, valid for the lifetime of the call. */
enum kafka_error kafka_topic_failure(struct kafka_call *call, const struct control_result *result,
                                     const char **reason);

/* Formats the message for INVALID_TOPIC in the call's arena. */
const char *kafka_invalid_topic_name(struct kafka_call *call, struct slice name);

/* Compares a request's current_leader_epoch with the partition's leader epoch (KIP-320). The value
 * -1 skips the check. */
static inline enum kafka_error kafka_check_leader_epoch(int32_t requested, int32_t current) {
  if (requested == -1 || requested == current) return KAFKA_NONE;
  return requested < current ? KAFKA_FENCED_LEADER_EPOCH : KAFKA_UNKNOWN_LEADER_EPOCH;
}

#endif
