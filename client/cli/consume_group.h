/* `consume -g`: consumer group membership, over the shared connection.
 *
 * Joins, sends heartbeats, commits, handles rebalances and leaves. When a call sets `*changed`, the
 * caller must read `partitions` again. Calls block for up to --retry-ms while the broker is
 * unavailable. */
#ifndef PGCURSUS_CLI_CONSUME_GROUP_H
#define PGCURSUS_CLI_CONSUME_GROUP_H

#include "cli.h"

struct assigned_partition {
  const char *topic; /* one of the member's `topics` */
  int32_t partition;
};

struct group_member {
  struct cli *cli;
  const char *group;
  char *const *topics;
  size_t topic_count;
  char id[256];
  char generation[24];
  struct assigned_partition *partitions;
  size_t partition_count;
  int64_t heartbeat_at; /* next heartbeat, monotonic microseconds */
  bool has_joined;
  bool is_new; /* joined or rejoined: the caller must discard its positions */
};

/* Joins for distinct topics, which must outlive the member. Returns the exit status. */
int group_member_join(struct group_member *member, struct cli *cli, const char *group,
                      char *const *topics, size_t topic_count) __attribute__((warn_unused_result));

/* Sends a heartbeat if one is due. Sets `*changed` if the assignment has changed, and never clears
 * it. */
int group_member_heartbeat(struct group_member *member, bool *changed)
    __attribute__((warn_unused_result));

/* Commits a topic's offsets, such as "P0:5,P3:17". If a rebalance intervened, commits nothing, sets
 * `*changed` and succeeds. */
int group_member_commit(struct group_member *member, const char *topic, const char *offsets,
                        bool *is_committed, bool *changed) __attribute__((warn_unused_result));

/* Leaves the group if joined. */
void group_member_end(struct group_member *member);

#endif
