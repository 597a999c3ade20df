/* Lists topics and adds partitions. For creation, see server/create_topic.h. Rejections carry a
 * code from db/error_code.h. */
#ifndef PGCURSUS_ADMIN_TOPIC_ADMIN_H
#define PGCURSUS_ADMIN_TOPIC_ADMIN_H

#include "server/request.h"
#include "topic/topics.h"

/* Lists all topics. Decode the result with topic_definitions_listed(). */
void topic_admin_list(struct request *request, request_callback on_done);

/* Decodes the result of create_topic(). The caller owns one reference. Returns NULL if the call
 * failed or returned no topic. */
struct topic *topic_admin_created(const struct control_result *result);

/* Raises the partition count to `total`, within the broker's limits (KIP-195). */
void topic_admin_add_partitions(struct request *request, struct slice topic, int32_t total,
                                bool validate_only, request_callback on_done);

#endif
