/* Lists and deletes topics, and adds partitions. For creation, see server/create_topic.h.
 * Rejections carry a code from db/error_code.h. */
#ifndef PGCURSUS_ADMIN_TOPIC_ADMIN_H
#define PGCURSUS_ADMIN_TOPIC_ADMIN_H

#include "server/request.h"
#include "topic/topics.h"

struct topic_refs {
  struct topic **items;
  size_t count;
};

/* Lists all topics. The definitions are partial (see topic_from_list_row()), and the caller owns
 * one reference to each. */
void topic_admin_list(struct request *request, request_callback on_done);
struct topic_refs topic_admin_listed(struct request *request, const struct control_result *result);

/* Decodes the result of create_topic(). The caller owns one reference. Returns NULL if the call
 * failed or returned no topic. */
struct topic *topic_admin_created(const struct control_result *result);

/* Deletes a topic. A missing topic is rejected. */
void topic_admin_delete(struct request *request, struct slice topic, request_callback on_done);

/* Raises the partition count to `total`, within the broker's limits (KIP-195). */
void topic_admin_add_partitions(struct request *request, struct slice topic, int32_t total,
                                bool validate_only, request_callback on_done);

#endif
