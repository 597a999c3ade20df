/* Describes groups that use the consumer protocol (KIP-848). Decoded data lives as long as the
 * request. */
#ifndef PGCURSUS_ADMIN_CONSUMER_GROUP_VIEWS_H
#define PGCURSUS_ADMIN_CONSUMER_GROUP_VIEWS_H

#include "group/consumer_group.h"

struct consumer_member_view {
  struct slice id, instance_id, rack_id, client_id, client_host;
  int64_t epoch;
  bool is_classic; /* it uses JoinGroup and SyncGroup */
  struct name_list topics;
  struct slice regex; /* null: none */
  struct consumer_assignment assignment, target;
};

struct consumer_group_view {
  bool is_consumer_group; /* false: a group of another type, and nothing else is set */
  struct slice state;     /* Kafka's name for it, such as "Reconciling" */
  int64_t epoch, assignment_epoch;
  struct slice assignor;
  struct consumer_member_view *members;
  int32_t member_count;
};

void consumer_group_views_describe(struct request *request, struct name_list names,
                                   request_callback on_done);

/* Decodes one group of a CONTROL_OK result. Returns false if it does not exist. */
bool consumer_group_views_find(struct request *request, const struct control_result *result,
                               struct slice name, struct consumer_group_view *group);

/* Whether the request may see every topic in the group's assignments. */
bool consumer_group_view_is_visible(const struct request *request,
                                    const struct consumer_group_view *group);

#endif
