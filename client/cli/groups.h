/* Consumer group queries shared by several commands. */
#ifndef PGCURSUS_CLI_GROUPS_H
#define PGCURSUS_CLI_GROUPS_H

#include <json-c/json.h>

#include "cli.h"

/* Lists all group names. The caller frees each name and the array. Returns the exit status. */
int groups_list(struct cli *cli, char ***names, size_t *count) __attribute__((warn_unused_result));

struct group_partition {
  char *topic;
  int32_t partition;
  int64_t committed; /* next offset to read; -1: none committed */
  uint64_t end, lag; /* lag counts only retained records */
  char *member;      /* NULL: unassigned */
};

struct group {
  struct json_object *status; /* the GROUP_STATUS response */
  struct group_partition *partitions;
  size_t partition_count;
  uint64_t lag; /* sum over partitions */
};

/* Loads a group's status. group_release() is safe after a failure. Returns the exit status. */
int group_load(struct cli *cli, const char *name, struct group *group)
    __attribute__((warn_unused_result));

/* Loads offsets and lag after group_load(), for one topic or (NULL) for all. */
int group_load_partitions(struct cli *cli, struct group *group, const char *only_topic)
    __attribute__((warn_unused_result));

void group_release(struct group *group);

/* Fetches the committed offset of one partition, or -1 if there is none. */
int group_committed(struct cli *cli, const char *group, const char *topic, int32_t partition,
                    int64_t *committed) __attribute__((warn_unused_result));

/* Accessors for the broker's JSON. A missing member yields "" or NULL. */
const char *group_text(struct json_object *object, const char *name);
struct json_object *group_array(struct json_object *object, const char *name);
size_t group_length(struct json_object *array);

/* The state and last rebalance time, for display. CRS2 calls an empty group "Dead", which is shown
 * as "Empty". It reports the year 1 for a group that has never rebalanced, which is shown as "". */
const char *group_state(const struct group *group);
const char *group_last_rebalance(const struct group *group);

/* The group's topics, comma-separated. The caller frees the result. */
char *group_topics(const struct group *group);

#endif
