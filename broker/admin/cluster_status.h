/* Reads the brokers and partitions of the cluster from PostgreSQL, and elects partition leaders.
 *
 * The decoders take a successful result. Their strings and arrays are valid as long as the request.
 */
#ifndef PGCURSUS_ADMIN_CLUSTER_STATUS_H
#define PGCURSUS_ADMIN_CLUSTER_STATUS_H

#include "base/slice.h"
#include "cluster/broker_registry.h"
#include "cluster/storage_status.h"
#include "server/request.h"

struct cluster_progress {
  int64_t wal_position;
  struct slice leader; /* ID of the housekeeping leader; empty if unknown */
  struct storage_status storage;
};

void cluster_status_read_progress(struct request *request, request_callback on_done);
struct cluster_progress cluster_status_progress(const struct control_result *result);

struct cluster_position {
  int32_t epoch;     /* incremented by a failover of PostgreSQL */
  int64_t wal_bytes; /* the primary's WAL position; 0: unknown */
};

void cluster_status_read_position(struct request *request, request_callback on_done);
struct cluster_position cluster_status_position(const struct control_result *result);

/* All registered brokers. Unlike broker_registry_list(), this is never stale. */
void cluster_status_read_brokers(struct request *request, request_callback on_done);
struct registration_list cluster_status_brokers(struct request *request,
                                                const struct control_result *result);

struct cluster_partition {
  struct slice topic;
  int32_t partition;
  int64_t leader_epoch, end_offset;
  struct slice preferred_broker; /* empty: none */
};

struct cluster_partition_list {
  struct cluster_partition *items;
  size_t count;
};

/* The partitions of all topics. */
void cluster_status_read_partitions(struct request *request, request_callback on_done);
struct cluster_partition_list cluster_status_partitions(struct request *request,
                                                        const struct control_result *result);

struct partition_election {
  struct slice previous_leader, leader; /* broker IDs */
  int64_t leader_epoch;
  bool changed;
};

/* Makes `broker` the preferred leader. `current_leader` (NULL: none) and `leader_epoch` are the
 * values that the caller has read; the election is rejected if the epoch has changed since. */
void cluster_status_elect_leader(struct request *request, struct slice topic, int64_t partition,
                                 struct slice broker, const char *current_leader,
                                 int64_t leader_epoch, request_callback on_done);
struct partition_election cluster_status_election(const struct control_result *result);

#endif
