/* Lists topics, adds partitions and assigns replicas. For creation, see server/create_topic.h.
 * Rejections carry a code from db/error_code.h. */
#ifndef PGCURSUS_ADMIN_TOPIC_ADMIN_H
#define PGCURSUS_ADMIN_TOPIC_ADMIN_H

#include "server/brokers.h"
#include "server/request.h"
#include "topic/topics.h"

/* Lists all topics. Decode the result with topic_definitions_listed(). */
void topic_admin_list(struct request *request, request_callback on_done);

/* Decodes the result of create_topic(). The caller owns one reference. Returns NULL if the call
 * failed or returned no topic. */
struct topic *topic_admin_created(const struct control_result *result);

/* Raises the partition count to `total`, within the broker's limits (KIP-195). `assignments` is a
 * null slice, or covers the new partitions. */
void topic_admin_add_partitions(struct request *request, struct slice topic, int32_t total,
                                struct slice assignments, bool validate_only,
                                request_callback on_done);

/* Adds a partition to a JSON object of assignments. topic_config_end() completes the object. */
void topic_admin_append_assignment(struct buffer *members, int32_t partition,
                                   struct broker_ids replicas);

/* Stores assignments that have passed brokers_check_replicas() (KIP-455). */
void topic_admin_assign_replicas(struct request *request, struct slice topic,
                                 struct slice assignments, request_callback on_done);

#endif
