/* Creates and changes topics, for all protocols. The SQL function save_topic() validates the
 * request and lists the rejections. After a change, the caller must invalidate the cached topic. */
#ifndef PGCURSUS_SERVER_SAVE_TOPIC_H
#define PGCURSUS_SERVER_SAVE_TOPIC_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "server/request.h"

enum topic_mode {
  TOPIC_CREATE,  /* the topic must not exist */
  TOPIC_ALTER,   /* it must exist */
  TOPIC_REPLACE, /* likewise, and omitted configs are removed */
  TOPIC_UPSERT,
  TOPIC_ENSURE, /* it must not exist, or already have the given settings */
};

struct topic_change {
  struct slice name;
  enum topic_mode mode;
  int32_t partitions, replication_factor; /* below 1: the default, or unchanged */
  /* JSON objects, or null slices. `settings` can change the access policy, so a client's configs
   * belong in `configs`. See topic/topic_configs.h and admin/topic_admin.h. */
  struct slice settings, configs, assignments;
  /* For a new topic. 0 and NULL: the broker's. */
  int32_t default_partitions;
  const char *default_partitioner;
  bool keeps_unknown; /* store configs that Kafka does not define */
  bool validate_only;
  /* Reject a new min.insync.replicas that is not met, because the client cannot be warned. */
  bool needs_copies;
  /* Moving the keys of a compacted topic that has records fails with DB_ERROR_NEEDS_FORCE, except
   * with the first of these in save_topic(), or the second in add_partitions(). */
  bool force, forces_unless_mirrored;
};

/* The result has the columns of enum topic_column. */
void save_topic(struct request *request, const struct topic_change *change,
                request_callback on_done);

/* The argument _defaults of the SQL function, in the request's arena. */
struct db_value save_topic_defaults(struct request *request, const struct topic_change *change);

/* Raises the partition count to `change->partitions` (KIP-195). Its assignments, if any, cover the
 * new partitions. */
void add_partitions(struct request *request, const struct topic_change *change,
                    request_callback on_done);

#endif
