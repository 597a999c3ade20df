/* Questions about partitions, and changes to them, that every protocol asks PostgreSQL in the same
 * way. The answers have a row for each partition, in their order. */
#ifndef PGCURSUS_TOPIC_PARTITIONS_H
#define PGCURSUS_TOPIC_PARTITIONS_H

#include "base/arena.h"
#include "db/control.h"

/* Where partitions begin and end, and where in them a time begins: see find_offsets.sql. */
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

/* Where leader epochs ended: see offsets_for_leader_epochs.sql. */
extern const struct control_statement partition_epoch_ends;
enum partition_epoch_column { EPOCH_END_CURRENT, EPOCH_END_LEADER_EPOCH, EPOCH_END_OFFSET };

/* Gives up their beginnings: see trim_partitions.sql. */
extern const struct control_statement partition_trim;
enum partition_trim_column { TRIM_EARLIEST, TRIM_IS_BEYOND };

/* A partition that is asked about, with a time, an offset or an epoch, or NO_NUMBER. */
#define NO_NUMBER INT64_MIN
struct partition_question {
  int64_t log_id;
  int32_t partition;
  int64_t number;
};

#define PARTITION_QUESTION_VALUES 3

/* The values for these statements' parameters, in the arena. */
void partition_questions_encode(const struct partition_question *questions, size_t count,
                                struct arena *arena,
                                struct db_value values[static PARTITION_QUESTION_VALUES]);

#endif
