/* Lists topics and assigns replicas. For other changes, see server/save_topic.h.
 * Rejections carry a code from db/error_code.h. */
#ifndef PGCURSUS_ADMIN_TOPIC_ADMIN_H
#define PGCURSUS_ADMIN_TOPIC_ADMIN_H

#include "server/brokers.h"
#include "server/request.h"
#include "topic/topics.h"

/* Lists all topics. Decode the result with topic_definitions_listed(). */
void topic_admin_list(struct request *request, request_callback on_done);

/* Decodes the result of save_topic(). The caller owns one reference. Returns NULL if the call
 * failed or returned no topic. */
struct topic *topic_admin_created(const struct control_result *result);

/* Adds a partition to a JSON object of assignments. topic_config_end() completes the object. */
void topic_admin_append_assignment(struct buffer *members, int32_t partition,
                                   struct broker_ids replicas);

/* Stores assignments that have passed brokers_check_replicas() (KIP-455). */
void topic_admin_assign_replicas(struct request *request, struct slice topic,
                                 struct slice assignments, request_callback on_done);

#endif
