/* Cache of topic definitions. A stale definition is harmless: the SQL append function rejects it,
 * and a reader finds that the log no longer exists. Entries are invalidated by notifications. While
 * the broker is not listening, they expire after a second. */
#ifndef PGCURSUS_TOPIC_TOPICS_H
#define PGCURSUS_TOPIC_TOPICS_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/compress.h"
#include "base/slice.h"
#include "db/control.h"

struct ev_loop;
struct topics;

/* Topic statements. The first returns the columns of enum topic_column. */
extern const struct control_statement topic_describe, topic_list, topic_delete;

#define TOPIC_BASE_COLUMNS                                                                     \
  "topic, log_id, partition_count, replication_factor, idempotent, event_sourcing, "           \
  "aggregate_replay, min_in_sync_replicas, cleanup_policy, retention_hours, retention_bytes, " \
  "partitioner, auth_policy, read_acl, write_acl, revision, lifecycle_epoch, instance_id, "    \
  "pgcursus_internal.salted_log_id(log_id), pgcursus_internal.source_policy(topic)"
/* Selects a definition from `source`, which has the columns of topic_definition(). The columns
 * after `more_columns` are read by name. */
#define TOPIC_SELECT(more_columns, source)                                                  \
  "SELECT " TOPIC_BASE_COLUMNS more_columns                                                 \
  ", rules.*, pgcursus_internal.preferred_leaders(log_id), "                                \
  "pgcursus_internal.leader_epochs(log_id), pgcursus_internal.replica_assignments(log_id) " \
  "FROM " source ", pgcursus_internal.record_rules(log_id) rules"
/* Omits the rules and the arrays, which would be repeated for every partition. Such a topic must
 * not be cached. */
#define TOPIC_DESCRIBE_COLUMNS \
  TOPIC_BASE_COLUMNS           \
  ", partition, leader_epoch, earliest_offset, end_offset, preferred_broker, high_watermark"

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
  TOPIC_INSTANCE_ID,
  TOPIC_SALTED_LOG_ID,
  TOPIC_SOURCE_POLICY,
  TOPIC_MORE_COLUMNS,
  TOPIC_PARTITION = TOPIC_MORE_COLUMNS, /* from here: topic_describe only, one row per partition */
  TOPIC_LEADER_EPOCH,
  TOPIC_EARLIEST_OFFSET,
  TOPIC_END_OFFSET,
  TOPIC_PREFERRED_BROKER,
  TOPIC_HIGH_WATERMARK,
};

enum topic_list_column {
  TOPIC_LIST_NAME,
  TOPIC_LIST_AUTH_POLICY,
  TOPIC_LIST_READ_ACL,
  TOPIC_LIST_LOG_ID,
  TOPIC_LIST_PARTITION_COUNT,
  TOPIC_LIST_REVISION,
  TOPIC_LIST_WRITE_ACL,
  TOPIC_LIST_LEADER_EPOCHS,
  TOPIC_LIST_REPLICATION_FACTOR,
  TOPIC_LIST_PREFERRED_BROKERS,
  TOPIC_LIST_ASSIGNMENTS,
  TOPIC_LIST_SALTED_LOG_ID,
  TOPIC_LIST_SOURCE_POLICY,
  TOPIC_LIST_MIN_IN_SYNC_REPLICAS,
};

enum topic_operation { TOPIC_READ_ACCESS, TOPIC_WRITE_ACCESS };

struct topic {
  unsigned references;
  char *name;
  int64_t log_id;
  int64_t salted_log_id; /* for the topic ID; see salted_log_id() */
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
  /* Of a dead-letter topic: the name, auth_policy and read_acl of its source, or NULL. */
  struct topic *source;
  int64_t revision;
  int64_t lifecycle_epoch;
  char *instance_id;
  int32_t max_batch_bytes;  /* max.message.bytes; -1: unset */
  int32_t max_record_bytes; /* of one record of a compressed batch, after decompression */
  int64_t max_behind_ms;    /* maximum age of a record timestamp */
  int64_t max_ahead_ms;     /* maximum lead of a record timestamp */
  bool stamps_on_append;    /* LogAppendTime (KIP-32) */
  bool is_packed;           /* pgcursus.storage.format */
  bool is_tiered;           /* remote.storage.enable */
  bool sets_compression;    /* compression.type is not "producer" */
  struct compression_choice compression; /* no codec unless `sets_compression` */
  struct buffer preferred;               /* text array, see preferred_leaders(); empty: none */
  struct buffer leader_epochs;           /* an int4 array, by partition */
  struct buffer assignments;             /* int4 array, see replica_assignments(); empty: none */
  bool partitions_by_key;                /* partitioner hash_key or murmur2 */
  bool partitions_by_murmur2;
};

/* Decodes a row with the columns of enum topic_column. The caller owns one reference. */
struct topic *topic_from_row(const PGresult *rows, int row)
    __attribute__((returns_nonnull, warn_unused_result));
/* Decodes a row with the columns of enum topic_list_column. The other members are empty. */
struct topic *topic_from_list_row(const PGresult *rows, int row)
    __attribute__((returns_nonnull, warn_unused_result));
struct topic *topic_retain(struct topic *topic);
void topic_release(struct topic *topic);

/* The elected leader of a partition; empty if there is none. */
struct slice topic_preferred_broker(const struct topic *topic, int32_t partition);

/* The partition's leader epoch (KIP-101); 0 for a partition that the topic does not have. */
int32_t topic_leader_epoch(const struct topic *topic, int32_t partition);

/* The longest replica list that clients can assign, and that they are shown. */
#define TOPIC_MAX_REPLICAS 32

struct replica_list {
  int32_t count;
  int32_t ids[TOPIC_MAX_REPLICAS]; /* numeric broker ids, the preferred leader first */
};

/* The replicas that a client has assigned to the partition; empty if there is no assignment. */
struct replica_list topic_assigned_replicas(const struct topic *topic, int32_t partition);

/* Whether the policy lets `principal` (NULL: anonymous) read or write. */
bool topic_policy_allows(const char *auth_policy, const char *acl, enum topic_operation operation,
                         const char *principal);
bool topic_allows(const struct topic *topic, enum topic_operation operation, const char *principal);

/* The minimum number of in-sync replicas for acks=all: the topic's setting or the broker's, at
 * least 1. */
int64_t topic_effective_min_in_sync(const struct topic *topic, int64_t broker_minimum);

struct topics_options {
  struct ev_loop *loop;
  struct control *control;
};

struct topics *topics_create(const struct topics_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void topics_free(struct topics *topics);

/* The cached definition, or NULL if it is missing or expired. Borrowed until the next loop
 * iteration. */
struct topic *topics_find(struct topics *topics, struct slice name);

/* Likewise by log id. */
struct topic *topics_find_log(struct topics *topics, int64_t log_id);

/* The same two functions, except that they also return an expired definition. It was valid when the
 * broker stopped listening, and may have changed since. */
struct topic *topics_find_last_known(struct topics *topics, struct slice name);
struct topic *topics_find_last_known_log(struct topics *topics, int64_t log_id);

/* Loads a definition that is at least as recent as the call. Concurrent loads of one topic share a
 * query, so a change that wakes a thousand readers costs one or two queries.
 *
 * Embedded in the caller's struct. It and the name must stay valid until `on_done`, which is called
 * exactly once and never from within topics_load(). `topic` is borrowed; NULL with CONTROL_OK means
 * that it does not exist. */
struct topic_load {
  int64_t deadline_us; /* monotonic */
  void (*on_done)(struct topic_load *load, enum control_status status, struct topic *topic,
                  const char *reason);
  struct topic_load *prev, *next; /* private */
};
void topics_load(struct topics *topics, struct topic_load *load, struct slice name);
void topics_load_log(struct topics *topics, struct topic_load *load, int64_t log_id);

/* The partition that the topic's partitioner selects for a key, as in choose_partition(); -1 if
 * it leaves the choice to the caller. */
int32_t topic_partition_of_key(const struct topic *topic, struct slice key);

/* The topic's next round-robin partition on this broker, starting at 0. */
int32_t topics_next_partition(struct topics *topics, const struct topic *topic);

/* Caches a freshly loaded definition. */
void topics_put(struct topics *topics, struct topic *topic);
/* A number that increases whenever a cached definition is invalidated or replaced. */
uint64_t topics_generation(const struct topics *topics);
/* Invalidates a topic. Returns its last known log id, even if it was already invalidated, or 0. */
int64_t topics_forget(struct topics *topics, struct slice name);
void topics_forget_all(struct topics *topics);

/* Tells the cache whether the broker currently receives change notifications. All definitions
 * expire when it stops listening, and are invalidated when it listens again. */
void topics_set_listening(struct topics *topics, bool listening);

#endif
