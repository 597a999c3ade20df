/* Group coordinator for the consumer rebalance protocol (KIP-848), in which the broker assigns the
 * partitions and members only send heartbeats. The state machine is in SQL; see
 * docs/internals/groups.md. Results live as long as the request. */
#ifndef PGCURSUS_GROUP_CONSUMER_GROUP_H
#define PGCURSUS_GROUP_CONSUMER_GROUP_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "group/partition_list.h"
#include "server/name_list.h"
#include "server/request.h"

/* Member epochs with a special meaning. */
#define CONSUMER_JOIN_EPOCH 0
#define CONSUMER_LEAVE_EPOCH (-1)
#define CONSUMER_STATIC_LEAVE_EPOCH (-2) /* the member keeps its partitions until it returns */

enum consumer_status {
  CONSUMER_OK,
  CONSUMER_INVALID_REQUEST,
  CONSUMER_UNSUPPORTED_ASSIGNOR,
  CONSUMER_INVALID_REGEX,
  CONSUMER_INVALID_TOPOLOGY, /* streams groups only */
  CONSUMER_GROUP_DENIED,
  CONSUMER_TOPIC_DENIED,
  CONSUMER_UNKNOWN_GROUP,
  CONSUMER_WRONG_GROUP_TYPE, /* and it cannot be converted */
  CONSUMER_UNKNOWN_MEMBER,
  CONSUMER_FENCED_EPOCH,        /* the member must abandon its partitions and rejoin */
  CONSUMER_FENCED_INSTANCE,     /* another member has taken its instance ID */
  CONSUMER_UNRELEASED_INSTANCE, /* a live member has the instance ID */
  CONSUMER_GROUP_FULL,          /* max_group_members */
  CONSUMER_LIMIT_EXCEEDED,      /* the principal may create no more groups */
  CONSUMER_UNAVAILABLE,         /* retriable */
  CONSUMER_FAILED,
};

struct assigned_topic {
  int64_t salted_log_id;
  struct slice name; /* only in descriptions */
  int32_t *partitions;
  int32_t partition_count;
};

struct consumer_assignment {
  struct assigned_topic *topics;
  int32_t topic_count;
};

/* A heartbeat, which also joins or leaves the group. Null slices and negative numbers mean that a
 * field is unchanged. */
struct consumer_heartbeat {
  struct slice group, member;
  int64_t epoch; /* the member epoch, or one of the values above */
  struct slice instance_id, rack_id;
  int32_t rebalance_timeout_ms;
  struct slice *topics;
  int32_t topic_count;
  struct slice regex;    /* RE2 syntax; empty: none */
  struct slice assignor; /* "uniform" or "range" */
  bool reports_owned;
  struct partition_list owned; /* consumer_group_heartbeat() frees it */
  /* The assignment is returned on a join and when it changes, and also: */
  bool wants_assignment;    /* always */
  bool wants_it_if_unowned; /* when it differs from `owned` */
};

struct consumer_membership {
  enum consumer_status status;
  const char *reason; /* an error message, unless CONSUMER_OK */
  int64_t epoch;
  int32_t heartbeat_interval_ms;
  bool has_assignment;
  struct consumer_assignment assignment;
};

typedef void consumer_done(struct request *request, const struct consumer_membership *result);

/* Validates and handles a heartbeat, usually without a query. The caller has authorized the use of
 * the group; this function authorizes the topics. It uses the request's `state` until `on_done`,
 * which is called once, possibly before this returns. */
void consumer_group_heartbeat(struct request *request, struct consumer_heartbeat *heartbeat,
                              consumer_done *on_done);

/* The error for a heartbeat whose query has failed. Streams groups share this and the next. */
struct consumer_membership consumer_failure(struct arena *arena,
                                            const struct control_result *result);

/* The error for a status that the SQL function of a heartbeat has returned. */
struct consumer_membership consumer_rejection(struct arena *arena, struct slice word,
                                              struct slice group, struct slice member,
                                              int64_t epoch);

/* Decodes parallel arrays of salted log IDs, partitions and (unless null) topic names, sorted by
 * log. */
struct consumer_assignment consumer_assignment_decode(struct arena *arena, struct slice log_ids,
                                                      struct slice partitions, struct slice names);

#endif
