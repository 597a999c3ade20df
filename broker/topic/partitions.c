#include "topic/partitions.h"

#include "db/array.h"

CONTROL_STATEMENT(partition_bounds,
                  .sql =
                      "SELECT earliest_offset, end_offset, stable_offset, found_offset, "
                      "found_time, leader_epoch, offset_epoch, is_catching_up FROM "
                      "pgcursus_internal.find_offsets($1, $2, $3)",
                  .types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                  .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(partition_epoch_ends,
                  .sql =
                      "SELECT current_epoch, leader_epoch, end_offset"
                      " FROM pgcursus_internal.offsets_for_leader_epochs($1, $2, $3)",
                  .types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                  .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
CONTROL_STATEMENT(partition_trim,
                  .sql =
                      "SELECT earliest_offset, is_beyond FROM "
                      "pgcursus_internal.trim_partitions($1, $2, $3) ORDER BY place",
                  .types = {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY},
                  .isolation = CONTROL_READ_COMMITTED);

void partition_queries_encode(const struct partition_query *queries, size_t count,
                              struct arena *arena,
                              struct db_value values[static PARTITION_QUERY_VALUES]) {
  struct db_array log_ids = {0}, partitions = {0}, numbers = {0};
  db_array_begin(&log_ids, DB_INT8);
  db_array_begin(&partitions, DB_INT4);
  db_array_begin(&numbers, DB_INT8);
  for (size_t i = 0; i < count; i++) {
    db_array_add_int8(&log_ids, queries[i].log_id);
    db_array_add_int4(&partitions, queries[i].partition);
    if (queries[i].number == NO_NUMBER) {
      db_array_add_null(&numbers);
    } else {
      db_array_add_int8(&numbers, queries[i].number);
    }
  }
  values[0] = db_text(db_array_keep(&log_ids, arena));
  values[1] = db_text(db_array_keep(&partitions, arena));
  values[2] = db_text(db_array_keep(&numbers, arena));
}
