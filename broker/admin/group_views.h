/* Lists, describes and deletes the groups of all protocols, and reports their consumer lag.
 *
 * Each decoder takes the CONTROL_OK result of its query. Decoded data lives as long as the
 * request. */
#ifndef PGCURSUS_ADMIN_GROUP_VIEWS_H
#define PGCURSUS_ADMIN_GROUP_VIEWS_H

#include <stdint.h>

#include "db/control.h"
#include "server/name_list.h"
#include "server/request.h"

struct group_member_view {
  struct slice id, instance_id, client_id, client_host;
  struct slice metadata, assignment; /* encoded in the group's member_format */
  struct name_list subscription;     /* its topics, if known */
  /* The assignment, if the broker computed it: parallel arrays, sorted by topic and partition. */
  struct slice *topics;
  int32_t *partitions;
  uint32_t partition_count;
};

struct group_view {
  struct slice name;  /* first */
  struct slice state; /* Kafka's name for it, such as "PreparingRebalance" */
  struct slice protocol_type, protocol;
  struct slice member_format; /* null: the broker assigns the partitions */
  struct slice group_type;    /* "consumer" (KIP-848), "streams", "share", or null: classic */
  int64_t generation;
  struct group_member_view *members;
  int32_t member_count;
};

struct group_views {
  struct group_view *items; /* sorted by name */
  int32_t count;
};

/* Queries all groups, without their members. */
void group_views_list(struct request *request, request_callback on_done);

/* Queries the named groups with their members. Unknown groups are omitted. */
void group_views_describe(struct request *request, struct name_list names,
                          request_callback on_done);

/* Decodes the result of either query. */
struct group_views group_views_decode(struct request *request, const struct control_result *result);

/* NULL if the group does not exist. */
const struct group_view *group_views_find(struct group_views groups, struct slice name);

/* Deletes a group without members, workers or a sink. Errors: group_not_found, group_in_use. */
void group_views_delete(struct request *request, struct slice name, request_callback on_done);

/* Lag is the number of offsets from the committed offset to the last stable offset, at least 0. It
 * covers only partitions with a committed offset. */
struct partition_lag {
  int32_t partition;
  int64_t committed_offset, log_start_offset, stable_offset, lag;
};

struct topic_lag {
  struct slice name;
  int64_t lag;
  struct partition_lag *partitions;
  int32_t partition_count;
};

struct group_lag {
  struct slice name, state; /* as in struct group_view */
  int64_t lag;
  struct topic_lag *topics;
  int32_t topic_count, partition_count, member_count;
};

struct group_lags {
  struct group_lag *items; /* sorted by name */
  int32_t count;
};

/* Queries the lag of the named groups, or of all if `names` is NULL. Unknown groups are omitted. */
void group_lags_query(struct request *request, const struct name_list *names,
                      request_callback on_done);
struct group_lags group_lags_decode(struct request *request, const struct control_result *result);

#endif
