/* Consumer group queries shared by several commands. */
#ifndef PGCURSUS_CLI_GROUPS_H
#define PGCURSUS_CLI_GROUPS_H

#include <json-c/json.h>

#include "cli.h"

/* Requests all pages of "GET /groups" or "GET /queues", whose array is called `list`. `type` may be
 * NULL. On success, the caller releases `*all`, which is sorted by name. Returns the exit status.
 */
int groups_list(struct cli *cli, const char *list, const char *type, struct json_object **all)
    __attribute__((warn_unused_result));

/* Returns an array with `only_topic`, or with the group's topics if that is NULL. The caller
 * releases it. Without any topic, reports an error, sets `*status` and returns NULL. */
struct json_object *group_topics(struct cli *cli, const char *group, const char *only_topic,
                                 int *status) __attribute__((warn_unused_result));

/* Prints the `member_list` of a group or a queue, if it is not empty. Returns the exit status. */
int group_print_members(const struct cli *cli, struct json_object *group)
    __attribute__((warn_unused_result));

/* Fetches the committed offset of one partition, or -1 if there is none. */
int group_committed(struct cli *cli, const char *group, const char *topic, int32_t partition,
                    int64_t *committed) __attribute__((warn_unused_result));

/* A member of the broker's JSON as text, or "" if it is missing or null. */
const char *group_text(struct json_object *object, const char *name);

#endif
