/* Topic definitions as this node knows them.
 *
 * A cached definition is advice: the append function refuses a stale one, a reader finds the log
 * gone. It is dropped on a notification; while the node does not listen, it is trusted for a
 * second. */
#ifndef PGCURSUS_TOPIC_TOPICS_H
#define PGCURSUS_TOPIC_TOPICS_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "db/control.h"

struct ev_loop;
struct topics;

/* Topics in SQL (sql/functions/topic). All but the last three return the columns of enum
 * topic_column.
 */
extern const struct control_statement topic_create, topic_alter, topic_truncate, topic_describe,
    topic_list, topic_delete, topic_add_partitions;

#define TOPIC_BASE_COLUMNS                                                                     \
  "topic, log_id, partition_count, replication_factor, idempotent, event_sourcing, "           \
  "aggregate_replay, min_in_sync_replicas, cleanup_policy, retention_hours, retention_bytes, " \
  "partitioner, auth_policy, read_acl, write_acl, revision, lifecycle_epoch, "
#define TOPIC_COLUMNS                                                 \
  TOPIC_BASE_COLUMNS                                                  \
  "pgcursus.record_rules(log_id), pgcursus.preferred_nodes(log_id), " \
  "pgcursus.leader_epochs(log_id)"
/* Without the arrays, which would be repeated for every partition. Such a topic must not be cached.
 */
#define TOPIC_DESCRIBE_COLUMNS                                               \
  TOPIC_BASE_COLUMNS                                                         \
  "NULL, NULL, NULL, partition, leader_epoch, earliest_offset, end_offset, " \
  "preferred_node, high_watermark"

enum topic_column {
  TOPIC_NAME,
  TOPIC_LOG_ID,
  TOPIC_PARTITION_COUNT,
  TOPIC_REPLICATION_FACTOR,
  TOPIC_IDEMPOTENT,
  TOPIC_EVENT_SOURCING,
  TOPIC_AGGREGATE_REPLAY,
  TOPIC_MIN_IN_SYNC_REPLICAS,
  TOPIC_CLEANUP_POLICY,
  TOPIC_RETENTION_HOURS,
  TOPIC_RETENTION_BYTES,
  TOPIC_PARTITIONER,
  TOPIC_AUTH_POLICY,
  TOPIC_READ_ACL,
  TOPIC_WRITE_ACL,
  TOPIC_REVISION,
  TOPIC_LIFECYCLE_EPOCH,
  TOPIC_RULES, /* see record_rules.sql */
  TOPIC_PREFERRED_NODES,
  TOPIC_LEADER_EPOCHS,
  TOPIC_PARTITION, /* topic_describe has these too, and a row a partition; no row: no topic */
  TOPIC_LEADER_EPOCH,
  TOPIC_EARLIEST_OFFSET,
  TOPIC_END_OFFSET,
  TOPIC_PREFERRED_NODE,
  TOPIC_HIGH_WATERMARK,
};

enum topic_list_column {
  TOPIC_LIST_NAME,
  TOPIC_LIST_AUTH_POLICY,
  TOPIC_LIST_READ_ACL,
  TOPIC_LIST_LOG_ID,
  TOPIC_LIST_PARTITION_COUNT,
  TOPIC_LIST_REVISION,
  TOPIC_LIST_LEADER_EPOCHS,
};

enum topic_operation { TOPIC_READ_ACCESS, TOPIC_WRITE_ACCESS };

struct topic {
  unsigned references;
  char *name;
  int64_t log_id;
  int32_t partition_count;
  int32_t replication_factor;
  bool idempotent;
  bool event_sourcing;
  bool aggregate_replay;
  int32_t min_in_sync_replicas; /* 0: unset */
  char *cleanup_policy;
  int64_t retention_hours;
  int64_t retention_bytes;
  char *partitioner;
  char *auth_policy;
  char *read_acl; /* comma separated */
  char *write_acl;
  int64_t revision;
  int64_t lifecycle_epoch;
  int32_t max_batch_bytes;  /* what one request may bring for a partition; -1: unset */
  int32_t max_record_bytes; /* of one record of a compressed batch, after decompression */
  int64_t max_behind_ms;   /* a record's timestamp may be this much older than the broker's clock */
  int64_t max_ahead_ms;    /* a record's own time may be so far ahead of ours */
  bool stamps_on_append;   /* ... and does not count at all */
  struct buffer preferred; /* an array of text, see preferred_nodes.sql; empty: none */
  struct buffer leader_epochs; /* an int4 array, by partition */
  bool places_by_key;          /* partitioner hash_key or murmur2 */
  bool places_by_murmur2;      /* the latter */
};

/* Reads a row that has the columns of enum topic_column. One reference, the caller's. */
struct topic *topic_from_row(const PGresult *rows, int row)
    __attribute__((returns_nonnull, warn_unused_result));
/* The few columns of enum topic_list_column; everything else is empty. */
struct topic *topic_from_list_row(const PGresult *rows, int row)
    __attribute__((returns_nonnull, warn_unused_result));
struct topic *topic_retain(struct topic *topic);
void topic_release(struct topic *topic);

/* The node that was elected for a partition; empty: none was. */
struct slice topic_preferred_node(const struct topic *topic, int32_t partition);

/* The partition's leader epoch (KIP-101); 0 for a partition that the topic does not have. */
int32_t topic_leader_epoch(const struct topic *topic, int32_t partition);

/* May `principal` (NULL: nobody) read or write under this policy? */
bool topic_policy_allows(const char *auth_policy, const char *acl, enum topic_operation operation,
                         const char *principal);
bool topic_allows(const struct topic *topic, enum topic_operation operation, const char *principal);

/* The in-sync replicas that acks=all needs: the topic's own minimum or the broker's, at least 1. */
int64_t topic_effective_min_in_sync(const struct topic *topic, int64_t broker_minimum);

struct topics_options {
  struct ev_loop *loop;
  struct control *control;
};

struct topics *topics_create(const struct topics_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void topics_free(struct topics *topics);

/* The cached definition when it can be trusted, else NULL. Borrowed until the next turn of the
 * loop. */
struct topic *topics_find(struct topics *topics, struct slice name);

/* The same by the number of its log. */
struct topic *topics_find_log(struct topics *topics, int64_t log_id);

/* Reads a definition from the database: as it is now or later, never as it was before the call. All
 * who ask for one topic share the question, so that a change of which a thousand readers hear costs
 * one or two.
 *
 * Embedded in the caller's struct, which keeps it and the name until `on_done`: called exactly
 * once, never before topics_load() has returned. `topic` is borrowed, and NULL when `status` is
 * CONTROL_OK and there is none. */
struct topic_load {
  int64_t deadline_us; /* monotonic */
  void (*on_done)(struct topic_load *load, enum control_status status, struct topic *topic,
                  const char *reason);
  struct topic_load *prev, *next; /* private */
};
void topics_load(struct topics *topics, struct topic_load *load, struct slice name);
void topics_load_log(struct topics *topics, struct topic_load *load, int64_t log_id);

/* The next partition in turn for a topic; counts from 0 since this node first met it. */
int32_t topics_next_partition(struct topics *topics, const struct topic *topic);

/* Puts a definition that was just read into the cache. */
void topics_put(struct topics *topics, struct topic *topic);
/* Returns the log that the topic had when it was last read, also if it is forgotten already; 0 when
 * that is not known. */
int64_t topics_forget(struct topics *topics, struct slice name);
void topics_forget_all(struct topics *topics);

/* Whether changes are announced to this node at the moment. */
void topics_set_listening(struct topics *topics, bool listening);

#endif
