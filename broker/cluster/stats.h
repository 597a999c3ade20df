/* Cached cluster statistics for metrics and the console: consumer lag, topic sizes and PostgreSQL
 * usage.
 *
 * Callers get the latest results immediately and trigger a refresh if these are stale. No caller
 * waits for PostgreSQL, and it is queried only while the results are in use. */
#ifndef PGCURSUS_CLUSTER_STATS_H
#define PGCURSUS_CLUSTER_STATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/storage_status.h"

struct buffer;
struct control;
struct stats;

/* A consumer group's lag on one partition. */
struct stats_group {
  const char *group, *topic;
  int32_t partition;
  int64_t lag;          /* records, upper bound */
  double waits_seconds; /* age of the oldest unconsumed record; 0: none */
  double held_seconds;  /* how long a queue has held back retention or compaction; 0: it does not */
  bool is_unattended;   /* the group has no active consumer; see group_lag_stats() */
  bool is_detail;       /* false: it is beyond the limit, but an alert could look for it */
  bool is_lag_uncertain; /* the group has no committed offset here */
};

enum stats_traffic { TRAFFIC_RECORDS_IN, TRAFFIC_RECORDS_OUT, TRAFFIC_BYTES_OUT, TRAFFIC_COUNT };

/* A live broker, as it last reported itself. */
struct stats_broker {
  const char *id, *version;
  int32_t clients;
  double valid_at; /* of the totals, in Unix seconds */
  int64_t totals[TRAFFIC_COUNT];
  double per_second[TRAFFIC_COUNT]; /* since the previous collection; NAN: unknown */
};

/* A work queue that has dead letters. */
struct stats_dead_letters {
  const char *group;
  int64_t count;
  bool has_more; /* `count` is a lower bound */
};

struct stats_topic {
  const char *topic;
  int64_t records; /* upper bound */
  int64_t bytes;   /* of the records */
  int32_t partitions;
  int64_t appended, appended_bytes;            /* totals for the current log */
  double records_per_second, bytes_per_second; /* since the previous collection; NAN: unknown */
  const char *cleanup_policy, *auth_policy, *read_acl; /* as in struct topic */
  double retention_ms, retention_bytes; /* NAN: broker default; negative: unlimited */
  bool is_tiered;
  int64_t remote_bytes;
  int64_t upload_lag_bytes;  /* of the closed segments that are not uploaded */
  double upload_lag_seconds; /* how long the oldest of them has been due */
  bool is_compacted;
  int64_t compaction_backlog_bytes;
};

/* Tiered storage. A text is NULL unless there is such a problem; see remote_storage_stats(). */
struct stats_remote {
  int64_t overdue_deletions;
  const char *foreign_reason;
  const char *broker_stores;       /* each live broker's store, if they differ or lack one */
  const char *holder, *held_topic; /* a group or queue that holds back offloading */
};

struct stats_server {
  int32_t connections, connections_maximum;
  int64_t database_bytes;        /* 0: unknown */
  double standby_delay_seconds;  /* of the slowest standby */
  int64_t slot_bytes;            /* maximum WAL retained by a replication slot */
  int32_t snapshot_transactions; /* the age of the oldest snapshot */
  /* Its holder, or NULL unless it is old; see snapshot_holders(). */
  const char *old_snapshot_kind, *old_snapshot_name;
};

/* Valid until control returns to the event loop. */
struct stats_results {
  int64_t taken_us, server_taken_us; /* of `topics`, and of `server` and `storage`; monotonic */
  /* Sorted bytewise by name. `group_total` includes the rows omitted by the limit. */
  const struct stats_group *groups;
  size_t group_count, group_total;
  const struct stats_topic *topics;
  size_t topic_count;
  const struct stats_dead_letters *dead_letters;
  size_t dead_letter_queue_count;
  const struct stats_broker *brokers;
  size_t broker_count;
  struct stats_server server;
  struct storage_status storage;
  struct stats_remote remote;
};

/* `limit` bounds the group partitions collected (highest lag first) and the topics that get metrics
 * (largest first). */
struct stats *stats_open(struct control *control, int64_t limit)
    __attribute__((returns_nonnull, warn_unused_result));

/* The latest results, or NULL if a statistic is missing or has expired. Starts a rate-limited
 * refresh of those that are older than `age_us`. */
const struct stats_results *stats_latest(struct stats *stats, int64_t age_us);

/* Likewise, but it needs and refreshes only `server`, `storage` and `brokers`, which are cheap. The
 * other members may be empty or old. */
const struct stats_results *stats_vital(struct stats *stats, int64_t age_us);

/* Whether the first query of `server` and `storage` has ended, even with an error. Starts it. */
bool stats_are_settled(struct stats *stats);

/* Calls back with results whose queries started at or after `since_us` (monotonic), or with NULL
 * on failure; synchronously if such results exist. For callers that must see their own change.
 * Embedded in the caller's struct. */
struct stats_wait {
  void (*on_done)(struct stats_wait *wait, const struct stats_results *results);
  int64_t since_us; /* private to stats.c, as is `next` */
  struct stats_wait *next;
};
void stats_wait(struct stats *stats, struct stats_wait *wait, int64_t since_us);

/* NULL if the broker is down or has not reported yet. */
const struct stats_broker *stats_find_broker(const struct stats_results *results, const char *id);

/* Writes the latest results in the Prometheus text format. */
void stats_write_metrics(struct stats *stats, struct buffer *out);

/* Call stats_stop() before closing `control` and stats_close() after. Both accept NULL. */
void stats_stop(struct stats *stats);
void stats_close(struct stats *stats);

#endif
