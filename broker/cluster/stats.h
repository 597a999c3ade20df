/* What the cluster holds, for metrics and for people: how far consumer groups are behind, how large
 * topics are, how much of PostgreSQL is in use.
 *
 * Whoever asks gets what was found last, at once, and has the next survey taken when that is old.
 * So nobody waits for PostgreSQL, and it is asked only while somebody wants to know. */
#ifndef PGCURSUS_CLUSTER_STATS_H
#define PGCURSUS_CLUSTER_STATS_H

#include <stddef.h>
#include <stdint.h>

struct buffer;
struct control;
struct survey;

/* A partition as a consumer group sees it. */
struct survey_group {
  const char *group, *topic;
  int32_t partition;
  int64_t lag;          /* records that are still to be read, at most */
  double waits_seconds; /* since the first of them was appended; 0: there is none */
};

struct survey_topic {
  const char *topic;
  int64_t records; /* at most */
  int64_t bytes;   /* payloads and keys, about */
  int32_t partitions;
  int64_t appended;          /* ever, to its present log */
  double records_per_second; /* appended since the survey before; NAN: not known */
  double record_bytes;       /* of the latest records, on the average */
  const char *cleanup_policy, *auth_policy, *read_acl; /* as struct topic has them */
  double retention_ms, retention_bytes; /* NAN: the broker's own; below 0: no limit */
};

struct survey_server {
  int32_t connections, connections_maximum;
  int64_t database_bytes;       /* 0: not known */
  double standby_delay_seconds; /* the slowest standby's */
  int64_t slot_bytes;           /* write-ahead log kept for a replication slot, at most */
};

/* Valid until the loop goes on. */
struct survey_results {
  int64_t taken_us; /* monotonic */
  /* Ordered by the bytes of their names. `group_total` counts also those that were one too many. */
  const struct survey_group *groups;
  size_t group_count, group_total;
  const struct survey_topic *topics;
  size_t topic_count;
  struct survey_server server;
};

/* At most `most` partitions of groups are looked at, those that lag most. As many topics, the
 * largest, have metrics. */
struct survey *survey_open(struct control *control, int64_t most)
    __attribute__((returns_nonnull, warn_unused_result));

/* NULL: nothing is known, or only what is of no use any more. Asks for new results when these are
 * older than `age_us`, but never so often that it would be a burden on PostgreSQL. */
const struct survey_results *survey_latest(struct survey *survey, int64_t age_us);

/* Calls back with results of a survey that began at `since_us` (monotonic) or later, or with NULL
 * when it cannot be taken; before this returns when there are such results. For who has just
 * changed something and wants to see it. Embedded in the caller's struct. */
struct survey_wait {
  void (*on_done)(struct survey_wait *wait, const struct survey_results *results);
  int64_t since_us; /* private to stats.c, and the next */
  struct survey_wait *next;
};
void survey_wait(struct survey *survey, struct survey_wait *wait, int64_t since_us);

/* The latest results as metrics in the format of Prometheus. */
void survey_write_metrics(struct survey *survey, struct buffer *out);

/* The control-plane caller must be closed. */
void survey_close(struct survey *survey); /* NULL is fine */

#endif
