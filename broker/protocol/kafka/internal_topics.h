/* Kafka's internal topics. PostgreSQL stores offsets and transactions in tables, so none of them
 * has records. __consumer_offsets is still listed, because tools expect it. Consumers whose pattern
 * matches it see an empty log. Changing it fails with INVALID_TOPIC_EXCEPTION. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_INTERNAL_TOPICS_H
#define PGCURSUS_PROTOCOL_KAFKA_INTERNAL_TOPICS_H

#include "admin/config_overrides.h"
#include "protocol/kafka/kafka.h"
#include "server/topic_set.h"

#define KAFKA_OFFSETS_TOPIC "__consumer_offsets"

/* Whether Kafka reserves the name. Clients cannot create such a topic. */
bool kafka_topic_is_reserved(struct slice name);

/* The definition of __consumer_offsets, whose log ID is that of no log. The view assignable_topics
 * repeats it. */
extern struct topic kafka_offsets_topic;
const struct topic_overrides *kafka_offsets_topic_configs(void);

/* Sets the members of `set` that decide how the call's API sees the internal topics. */
void kafka_internal_topics_begin(struct topic_set *set, const struct kafka_call *call);

#endif
