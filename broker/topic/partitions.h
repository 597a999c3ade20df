/* Partition statements shared by all protocols. Each returns one row per requested partition, in
 * request order. */
#ifndef PGCURSUS_TOPIC_PARTITIONS_H
#define PGCURSUS_TOPIC_PARTITIONS_H

#include "base/arena.h"
#include "db/control.h"

/* Start and end offsets, and offsets by timestamp (ListOffsets). See find_offsets.sql. */
extern const struct control_statement partition_bounds;
enum partition_bounds_column {
  BOUNDS_EARLIEST,
  BOUNDS_END, /* the high watermark */
  BOUNDS_STABLE,
  BOUNDS_OFFSET,
  BOUNDS_TIME,
  BOUNDS_LEADER_EPOCH,
  BOUNDS_OFFSET_EPOCH,
  BOUNDS_IS_CATCHING_UP,
};

/* End offsets of leader epochs (KIP-101). See offsets_for_leader_epochs.sql. */
extern const struct control_statement partition_epoch_ends;
enum partition_epoch_column { EPOCH_END_CURRENT, EPOCH_END_LEADER_EPOCH, EPOCH_END_OFFSET };

/* Advances log start offsets (DeleteRecords, KIP-107). See trim_partitions.sql. */
extern const struct control_statement partition_trim;
enum partition_trim_column { TRIM_EARLIEST, TRIM_IS_BEYOND };

/* A partition with a timestamp, an offset, an epoch or NO_NUMBER. */
#define NO_NUMBER INT64_MIN
struct partition_query {
  int64_t log_id;
  int32_t partition;
  int64_t number;
};

#define PARTITION_QUERY_VALUES 3

/* Encodes the parameters of these statements in the arena. */
void partition_queries_encode(const struct partition_query *queries, size_t count,
                              struct arena *arena,
                              struct db_value values[static PARTITION_QUERY_VALUES]);

#endif
