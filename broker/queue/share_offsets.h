/* Describes, alters and deletes the start offsets of share groups (KIP-932).
 *
 * Each decoder takes the CONTROL_OK result of its query. Decoded data lives as long as the
 * request. */
#ifndef PGCURSUS_QUEUE_SHARE_OFFSETS_H
#define PGCURSUS_QUEUE_SHARE_OFFSETS_H

#include <stdbool.h>
#include <stdint.h>

#include "db/array.h"
#include "db/control.h"
#include "server/request.h"

/* Start offset of a partition from which no record has been acquired yet. */
#define SHARE_NO_START (-1)

enum share_offset_status {
  SHARE_OFFSET_OK,
  SHARE_OFFSET_UNKNOWN_TOPIC,
  SHARE_OFFSET_UNKNOWN_PARTITION,
  SHARE_OFFSET_OUT_OF_RANGE,
  SHARE_OFFSET_FAILED,
};

struct share_partition_offset {
  int32_t partition;
  enum share_offset_status status;
  int64_t start_offset; /* or SHARE_NO_START */
  int32_t leader_epoch; /* valid for SHARE_OFFSET_OK */
  int64_t lag;          /* in records; valid with a start offset */
};

struct share_topic_offsets {
  struct slice name;     /* first */
  bool is_known;         /* the topic exists and belongs to the group */
  int64_t salted_log_id; /* if it is known */
  struct share_partition_offset *partitions;
  int32_t partition_count;
};

struct share_offsets {
  struct share_topic_offsets *topics; /* sorted by name; each has all its partitions, in order */
  int32_t topic_count;
};

/* Queries all partitions of the group's topics. Errors: group_not_found. */
void share_offsets_describe(struct request *request, struct slice group, request_callback on_done);
struct share_offsets share_offsets_decode(struct request *request,
                                          const struct control_result *result);

/* Selects partitions of one topic, in the given order. Unknown ones get an error status. */
struct share_topic_offsets share_offsets_select(struct request *request,
                                                struct share_offsets offsets, struct slice topic,
                                                const int32_t *partitions, int32_t count);

/* Zero the struct, add each change, then call share_offsets_alter(). Topic names must be valid
 * PostgreSQL text. A change with an empty name has no effect and just occupies an index. */
struct share_offset_changes {
  struct db_array topics, partitions, offsets;
  bool creates_group; /* if it does not exist */
};

/* Sets a start offset, and adds the topic to the group if necessary. */
void share_offset_changes_set(struct share_offset_changes *changes, struct slice topic,
                              int32_t partition, int64_t start_offset);

/* Removes a topic and its start offsets from the group. */
void share_offset_changes_remove(struct share_offset_changes *changes, struct slice topic);

/* Sends and clears the changes. Errors: group_not_found, group_in_use if it has members. */
void share_offsets_alter(struct request *request, struct slice group,
                         struct share_offset_changes *changes, request_callback on_done);

/* The outcome of a change, by its 0-based index. */
enum share_offset_status share_offsets_altered(const struct control_result *result, int32_t index);

#endif
