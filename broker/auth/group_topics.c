#include "auth/group_topics.h"

#include <stdlib.h>
#include <uthash.h>

#include "base/memory.h"
#include "db/control.h"

/* The cache is cleared when it reaches this size. */
#define MAX_GROUPS 10000u

CONTROL_STATEMENT(group_topics_statement,
                  .base.sql = "SELECT topic, log_id FROM pgcursus_internal.group_topics($1)",
                  .base.types = {DB_TEXT}, .is_read_only = true);

struct known_group {
  char *name;
  struct group_topic *topics;
  size_t count;
  UT_hash_handle hh;
};

struct group_topics {
  struct known_group *known;
};

static struct known_group *find(const struct group_topics *groups, struct slice name) {
  struct known_group *group = NULL;
  if (name.length) HASH_FIND(hh, groups->known, name.data, name.length, group);
  return group;
}

static void forget(struct group_topics *groups, struct known_group *group) {
  HASH_DEL(groups->known, group);
  for (size_t i = 0; i < group->count; i++) free(group->topics[i].name);
  free(group->topics);
  free(group->name);
  free(group);
}

static void forget_all(struct group_topics *groups) {
  struct known_group *group, *next;
  HASH_ITER(hh, groups->known, group, next) {
    forget(groups, group);
  }
}

const struct group_topic *group_topics_find(const struct group_topics *groups, struct slice name,
                                            size_t *count) {
  const struct known_group *group = find(groups, name);
  *count = group ? group->count : 0;
  return group ? group->topics : NULL;
}

void group_topics_put(struct group_topics *groups, struct slice name, const PGresult *rows) {
  struct known_group *group = find(groups, name);
  if (group) forget(groups, group);
  int count = PQntuples(rows);
  if (count == 0) return;
  if (HASH_COUNT(groups->known) >= MAX_GROUPS) forget_all(groups);
  group = memory_allocate_zeroed(1, sizeof *group);
  group->name = memory_copy_slice(name);
  group->topics = memory_allocate(array_bytes((size_t)count, sizeof *group->topics));
  for (int row = 0; row < count; row++) {
    group->topics[group->count++] =
        (struct group_topic){.name = memory_copy_slice(db_get_bytes(rows, row, GROUP_TOPICS_NAME)),
                             .log_id = db_get_int8(rows, row, GROUP_TOPICS_LOG_ID)};
  }
  HASH_ADD_KEYPTR(hh, groups->known, group->name, name.length, group);
}

struct group_topics *group_topics_create(void) {
  return memory_allocate_zeroed(1, sizeof(struct group_topics));
}

void group_topics_free(struct group_topics *groups) {
  if (groups == NULL) return;
  forget_all(groups);
  free(groups);
}
