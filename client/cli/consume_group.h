/* `consume -g`: membership of a consumer group, over the connection of cli_ask().
 *
 * Joins, keeps itself alive, commits, follows rebalances, leaves. What it has is `partitions`; when
 * a call sets `*changed`, the caller looks at them again. Calls wait while the broker is away, as
 * long as --retry-ms says. */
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
  int64_t heartbeat_at; /* when the next heartbeat is due; monotonic microseconds */
  bool has_joined;
  bool is_new; /* joined (again) since the caller last looked: nothing of what it read before counts
                */
};

/* Joins. Returns the exit status. */
int group_member_join(struct group_member *member, struct cli *cli, const char *group,
                      const char *topic) __attribute__((warn_unused_result));

/* Sends a heartbeat when one is due. `*changed` is set, never cleared, when the assignment has
 * changed. */
int group_member_beat(struct group_member *member, bool *changed)
    __attribute__((warn_unused_result));

/* Commits the next offsets to read: "P0:5,P3:17". When that comes too late because of a rebalance,
 * it is no failure: `*changed` is set and nothing is committed. */
int group_member_commit(struct group_member *member, const char *offsets, bool *is_committed,
                        bool *changed) __attribute__((warn_unused_result));

/* Leaves, when it has joined. */
void group_member_end(struct group_member *member);

#endif
