/* Cache of the topics that each group consumes.
 *
 * Deleting or truncating one of a group's topics deletes the group. A cache entry is therefore
 * valid as long as each topic still has the recorded log id. The caller must check that. */
#ifndef PGCURSUS_AUTH_GROUP_TOPICS_H
#define PGCURSUS_AUTH_GROUP_TOPICS_H

#include <libpq-fe.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct control_statement;
struct group_topics;

/* Returns the topics of the named group. */
extern const struct control_statement group_topics_statement;
enum group_topics_column { GROUP_TOPICS_NAME, GROUP_TOPICS_LOG_ID };

struct group_topic {
  char *name;
  int64_t log_id;
};

struct group_topics *group_topics_create(void) __attribute__((returns_nonnull, warn_unused_result));
void group_topics_free(struct group_topics *groups);

/* The group's topics, or NULL if not cached. Borrowed until the cache is next modified. */
const struct group_topic *group_topics_find(const struct group_topics *groups, struct slice group,
                                            size_t *count);

/* Caches the result of group_topics_statement. An empty result (no such group) is not cached. */
void group_topics_put(struct group_topics *groups, struct slice group, const PGresult *rows);

#endif
