/* What becomes of topics, in Kafka's errors. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_TOPICS_H
#define PGCURSUS_PROTOCOL_KAFKA_TOPICS_H

#include "protocol/kafka/wire/error.h"
#include "server/topic_set.h"

struct control_result;
struct kafka_call;

/* topic_set_begin() with Kafka's errors. */
void kafka_topics_begin(struct topic_set *set, struct kafka_call *call, enum topic_use use,
                        int32_t count);

/* What a refusal, or a failure, of changes to topics means. `*reason` is a text for the client, in
 * the call's arena. */
enum kafka_error kafka_topic_failure(struct kafka_call *call, const struct control_result *result,
                                     const char **reason);

/* Compares the current_leader_epoch of a request, which is negative when the client names none,
 * with the partition's leader epoch (KIP-320). */
static inline enum kafka_error kafka_check_leader_epoch(int32_t requested, int32_t current) {
  if (requested < 0 || requested == current) return KAFKA_NONE;
  return requested < current ? KAFKA_FENCED_LEADER_EPOCH : KAFKA_UNKNOWN_LEADER_EPOCH;
}

#endif
