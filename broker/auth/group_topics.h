/* Which topics groups consume, as this node has read it.
 *
 * A group keeps its topics for as long as each of them keeps its log: deleting or truncating one
 * ends the group. So what stands here holds while every topic named still has the log that is noted
 * with it; whoever uses an entry compares. */
#ifndef PGCURSUS_AUTH_GROUP_TOPICS_H
#define PGCURSUS_AUTH_GROUP_TOPICS_H

#include <libpq-fe.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct control_statement;
struct group_topics;

/* The topics of a group, by its name. */
extern const struct control_statement group_topics_statement;
enum group_topics_column { GROUP_TOPICS_NAME, GROUP_TOPICS_LOG_ID };

struct group_topic {
  char *name;
  int64_t log_id;
};

struct group_topics *group_topics_create(void) __attribute__((returns_nonnull, warn_unused_result));
void group_topics_free(struct group_topics *groups);

/* The group's topics; NULL when it is not known. Borrowed until the next change. */
const struct group_topic *group_topics_find(const struct group_topics *groups, struct slice group,
                                            size_t *count);

/* Keeps the rows of group_topics_statement. No rows: there is no such group, which is not kept. */
void group_topics_put(struct group_topics *groups, struct slice group, const PGresult *rows);

#endif
