/* Mapping of topic lookups and changes to Kafka error codes. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_TOPICS_H
#define PGCURSUS_PROTOCOL_KAFKA_TOPICS_H

#include "protocol/kafka/wire/error.h"
#include "server/topic_set.h"

struct control_result;
struct kafka_call;

/* Calls topic_set_begin() with Kafka's error codes. */
void kafka_topics_begin(struct topic_set *set, struct kafka_call *call, int32_t count);

/* Maps a rejected or failed topic change to an error code. `*reason` receives a message for the
 * client, valid for the lifetime of the call. */
enum kafka_error kafka_topic_failure(struct kafka_call *call, const struct control_result *result,
                                     const char **reason);

/* Formats the message for INVALID_TOPIC in the call's arena. */
const char *kafka_invalid_topic_name(struct kafka_call *call, struct slice name);

/* Compares a request's current_leader_epoch with the partition's leader epoch (KIP-320). A negative
 * value skips the check. */
static inline enum kafka_error kafka_check_leader_epoch(int32_t requested, int32_t current) {
  if (requested < 0 || requested == current) return KAFKA_NONE;
  return requested < current ? KAFKA_FENCED_LEADER_EPOCH : KAFKA_UNKNOWN_LEADER_EPOCH;
}

#endif
