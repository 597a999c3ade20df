/* Reads and deletes a group's committed offsets. For commits, see group/offset_commit.h.
 *
 * Each decoder takes the CONTROL_OK result of its query. Decoded data lives as long as the
 * request. */
#ifndef PGCURSUS_GROUP_COMMITTED_OFFSETS_H
#define PGCURSUS_GROUP_COMMITTED_OFFSETS_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "group/partition_list.h"
#include "server/request.h"

struct committed_offset {
  int32_t partition;
  int32_t leader_epoch;  /* -1: none */
  int64_t next_offset;   /* as committed, so possibly negative; -1 if there is none */
  struct slice metadata; /* null slice if there is none */
  bool is_committed;
  bool is_pending; /* an open transaction has an offset for the partition (KIP-447) */
};

struct committed_topic {
  struct slice name; /* first */
  int64_t salted_log_id;
  struct committed_offset *partitions; /* sorted by partition */
  int32_t partition_count;
};

struct committed_offsets {
  struct committed_topic *topics; /* sorted by name */
  int32_t topic_count;
};

/* Queries the given partitions, or all if `wanted` is NULL. Partitions without a committed or
 * pending offset are omitted, and an unknown group has none. */
void committed_offsets_fetch(struct request *request, struct slice group,
                             struct partition_list *wanted, request_callback on_done);
struct committed_offsets committed_offsets_decode(struct request *request,
                                                  const struct control_result *result);

/* NULL if the partition was omitted. */
const struct committed_offset *committed_offsets_find(struct committed_offsets offsets,
                                                      struct slice topic, int32_t partition);

/* Deletes committed offsets, even if the group has members. */
void committed_offsets_delete(struct request *request, struct slice group,
                              struct partition_list *partitions, request_callback on_done);

/* False if the group was changed concurrently. The deletion can then be retried. */
bool committed_offsets_were_deleted(const struct control_result *result);

#endif
