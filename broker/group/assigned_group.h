/* Consumer groups whose partitions the broker assigns, as in CRS2. The state is kept in SQL.
 *
 * Rejections carry a code from db/error_code.h. The decoders take a successful result. Their slices
 * and arrays are valid as long as the request. */
#ifndef PGCURSUS_GROUP_ASSIGNED_GROUP_H
#define PGCURSUS_GROUP_ASSIGNED_GROUP_H

#include "base/slice.h"
#include "server/name_list.h"
#include "server/request.h"

/* The identity that a member presents. */
struct assigned_member {
  struct slice group, id;
  struct slice topic; /* empty: not specified */
  int64_t generation; /* negative: not specified */
};

struct assigned_partition {
  struct slice topic;
  int32_t partition;
};

/* ---- membership ---- */

struct assigned_subscription {
  struct slice group;
  const char *selector; /* the kind of `text`: "topic", "topics" (comma-separated) or "pattern" */
  struct slice text;
  /* The matches of a pattern that the client may and may not read; otherwise NULL. */
  const struct name_list *allowed, *forbidden;
  enum {
    SUBSCRIPTION_REGISTER, /* a group with another subscription rejects it */
    SUBSCRIPTION_REPLACE,  /* only if that group has members */
    SUBSCRIPTION_REPEAT,   /* it has no effect unless the group has this pattern */
  } mode;
};

/* Registers a group. The result is the group's topics, comma-separated. It is empty if
 * SUBSCRIPTION_REPEAT had no effect. */
void assigned_group_register(struct request *request, const struct assigned_subscription *wanted,
                             request_callback on_done);
struct slice assigned_group_registered_topics(const struct control_result *result);

/* Rejects an unknown group, or a topic that the group does not consume. `topic` may be empty. */
void assigned_group_check_topic(struct request *request, struct slice group, struct slice topic,
                                request_callback on_done);

struct member_assignment {
  int64_t group_id, generation;
  struct slice member;
  bool is_subscription; /* the group was registered with a topic list or a pattern */
  struct assigned_partition *partitions;
  size_t count;
};

/* Joining adds a member, whose ID is `member.id` plus a suffix. With `is_unique_name`, it resumes
 * the member that has joined under that name. Syncing confirms an existing member and counts as a
 * heartbeat. Both return the member's assignment. */
void assigned_group_join(struct request *request, struct assigned_member member,
                         bool is_unique_name, request_callback on_done);
void assigned_group_sync(struct request *request, struct assigned_member member,
                         request_callback on_done);
struct member_assignment assigned_group_assignment(struct request *request,
                                                   const struct control_result *result);

void assigned_group_leave(struct request *request, struct assigned_member member,
                          request_callback on_done);

/* Looks up whether the group has a member; assigned_group_is_member() reads the result. */
void assigned_group_find_member(struct request *request, struct slice group, struct slice member,
                                request_callback on_done);
bool assigned_group_is_member(const struct control_result *result);

/* Fails if the member is fenced, and so must not take over the push of the partition's owner. */
void assigned_group_check_push(struct request *request, struct assigned_member member,
                               int32_t partition, request_callback on_done);

/* ---- describing and listing ---- */

/* Times are in microseconds since 1970. */
struct assigned_member_status {
  struct slice id;
  int64_t last_heartbeat_us;
  struct assigned_partition *partitions;
  size_t count;
};

struct assigned_group_status {
  bool is_single_topic, is_pattern; /* neither: a topic list */
  struct slice selector_text;       /* as registered */
  struct slice topics;              /* comma-separated */
  int64_t generation, partition_count;
  bool has_rebalanced;
  int64_t last_rebalance_us;
  struct assigned_member_status *members; /* ordered by ID */
  size_t member_count;
};

void assigned_group_describe(struct request *request, struct slice group, request_callback on_done);
struct assigned_group_status assigned_group_described(struct request *request,
                                                      const struct control_result *result);

void assigned_group_list(struct request *request, request_callback on_done);
struct name_list assigned_group_listed(struct request *request,
                                       const struct control_result *result);

/* ---- committed offsets ---- */

struct assigned_offset {
  bool is_found;
  int64_t next_offset; /* 0 if not found */
  int64_t registration_epoch;
  /* The history to which the offset belongs. */
  int64_t salted_log_id; /* 0 if the partition does not exist */
  int32_t leader_epoch, log_epoch;
  bool is_added; /* the group gained the partition after it had subscribed */
};

void assigned_group_fetch_offset(struct request *request, struct slice group, struct slice topic,
                                 int64_t partition, request_callback on_done);
struct assigned_offset assigned_group_fetched_offset(const struct control_result *result);

/* Runs the checks of an offset commit without storing it. `member` must specify its topic and
 * generation. A `registration_epoch` of 0 is not checked. If `offset` is NULL, only the ownership
 * of the partition is checked. */
void assigned_group_validate_commit(struct request *request, struct assigned_member member,
                                    int64_t registration_epoch, int64_t partition,
                                    const int64_t *offset, request_callback on_done);

#endif
