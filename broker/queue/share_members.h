/* Membership of share groups (KIP-932). Every member is assigned all partitions of its topics, so
 * there are no rebalances.
 *
 * Each decoder takes the CONTROL_OK result of its query. Decoded data lives as long as the
 * request. */
#ifndef PGCURSUS_QUEUE_SHARE_MEMBERS_H
#define PGCURSUS_QUEUE_SHARE_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "group/classic_group.h"
#include "server/name_list.h"
#include "server/request.h"

struct topic;

#define SHARE_LEAVE_EPOCH (-1)

/* A heartbeat, which also joins or leaves the group. Strings must be valid PostgreSQL text. */
struct share_heartbeat {
  struct slice group, member;
  int64_t epoch;        /* member epoch; 0 joins, SHARE_LEAVE_EPOCH leaves */
  struct slice *topics; /* the subscription */
  int32_t topic_count;  /* negative: unchanged */
  struct slice rack_id, client_id;
  bool has_share_session; /* that session holds the acquired records, so leaving keeps them */
};

struct share_membership {
  enum classic_status status; /* CLASSIC_ILLEGAL_GENERATION: wrong member epoch */
  const char *reason;         /* a static description of the status */
  int64_t epoch;
  int32_t heartbeat_interval_ms;
  struct slice *topics; /* the subscription, without duplicates */
  int32_t topic_count;
};

void share_heartbeat(struct request *request, const struct share_heartbeat *heartbeat,
                     request_callback on_done);
struct share_membership share_heartbeat_decode(struct request *request,
                                               const struct control_result *result);

/* Returns the number of partitions assigned to a subscriber of the topic, and stores them in
 * `*partitions`. */
int32_t share_assign_partitions(struct request *request, const struct topic *topic,
                                int32_t **partitions);

struct share_member_view {
  struct slice id, rack_id, client_id, client_host;
  int32_t first_topic, topic_count; /* its subscription, as a range of share_group_views.topics */
};

struct share_group_view {
  struct slice name;  /* first */
  struct slice state; /* "Empty" or "Stable" */
  int64_t epoch;      /* of the group and of all its members */
  struct share_member_view *members;
  int32_t member_count;
};

struct share_group_views {
  struct share_group_view *items; /* sorted by name */
  int32_t count;
  struct slice *topics; /* the subscriptions of all members, concatenated */
  int32_t topic_count;
};

/* Queries the named share groups with their members. Unknown groups are omitted. */
void share_groups_describe(struct request *request, struct name_list names,
                           request_callback on_done);
struct share_group_views *share_groups_decode(struct request *request,
                                              const struct control_result *result);

/* Copies the named group to `*group`, or returns false if it does not exist. Only the first copy
 * has members, which bounds the response to a request that names a group many times. */
bool share_groups_take(struct share_group_views *groups, struct slice name,
                       struct share_group_view *group);

#endif
