/* `consume -g`: consumer group membership, over the shared connection.
 *
 * Joins, sends heartbeats, commits, handles rebalances and leaves. When a call sets `*changed`, the
 * caller must read `partitions` again. Calls block for up to --retry-ms while the broker is
 * unavailable. */
#ifndef PGCURSUS_CLI_CONSUME_GROUP_H
#define PGCURSUS_CLI_CONSUME_GROUP_H

#include "cli.h"

struct group_member {
  struct cli *cli;
  const char *group, *topic;
  char id[256];
  char generation[24];
  int32_t *partitions;
  size_t partition_count;
  int64_t heartbeat_at; /* next heartbeat, monotonic microseconds */
  bool has_joined;
  bool is_new; /* joined or rejoined: the caller must discard its positions */
};

/* Joins. Returns the exit status. */
int group_member_join(struct group_member *member, struct cli *cli, const char *group,
                      const char *topic) __attribute__((warn_unused_result));

/* Sends a heartbeat if one is due. Sets `*changed` if the assignment has changed, and never clears
 * it. */
int group_member_heartbeat(struct group_member *member, bool *changed)
    __attribute__((warn_unused_result));

/* Commits offsets such as "P0:5,P3:17". If a rebalance intervened, commits nothing, sets `*changed`
 * and succeeds. */
int group_member_commit(struct group_member *member, const char *offsets, bool *is_committed,
                        bool *changed) __attribute__((warn_unused_result));

/* Leaves the group if joined. */
void group_member_end(struct group_member *member);

#endif
