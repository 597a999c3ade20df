#include "queue/share_offsets.h"

#include "db/error_code.h"
#include "server/rows.h"

/* ------------------------------------------------------------------ describing */

static CONTROL_STATEMENT(describe_share_offsets,
                         .base.sql =
                             "SELECT topic, partition, start_offset, leader_epoch, "
                             "pgcursus_internal.salted_log_id(log_id), lag FROM "
                             "pgcursus_internal.queue_offsets($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum offset_column {
  OFFSET_TOPIC,
  OFFSET_PARTITION,
  OFFSET_START,
  OFFSET_LEADER_EPOCH,
  OFFSET_LOG_ID,
  OFFSET_LAG,
};

void share_offsets_describe(struct request *request, struct slice group, request_callback on_done) {
  request_query(request, &describe_share_offsets, DB_VALUES(db_text(group)), on_done);
}

struct share_offsets share_offsets_decode(struct request *request,
                                          const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct share_partition_offset *partitions =
      arena_try_allocate(&request->arena, array_bytes((size_t)PQntuples(rows), sizeof *partitions));
  if (partitions == NULL) return (struct share_offsets){0};
  for (int row = 0; row < PQntuples(rows); row++) {
    bool has_start = !db_is_null(rows, row, OFFSET_START);
    partitions[row] = (struct share_partition_offset){
        .partition = db_get_int4(rows, row, OFFSET_PARTITION),
        .start_offset = has_start ? db_get_int8(rows, row, OFFSET_START) : SHARE_NO_START,
        .leader_epoch = (int32_t)db_get_int8(rows, row, OFFSET_LEADER_EPOCH),
        .lag = db_get_int8(rows, row, OFFSET_LAG)};
  }
  int32_t count = db_count_runs(rows, OFFSET_TOPIC);
  struct share_topic_offsets *topics =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *topics));
  if (topics == NULL) count = 0;
  for (int i = 0, row = 0, end; i < count; i++, row = end) {
    end = db_run_end(rows, row, OFFSET_TOPIC);
    topics[i] = (struct share_topic_offsets){.name = db_get_bytes(rows, row, OFFSET_TOPIC),
                                             .is_known = true,
                                             .salted_log_id = db_get_int8(rows, row, OFFSET_LOG_ID),
                                             .partitions = &partitions[row],
                                             .partition_count = end - row};
  }
  return (struct share_offsets){topics, count};
}

struct share_topic_offsets share_offsets_select(struct request *request,
                                                struct share_offsets offsets, struct slice topic,
                                                const int32_t *partitions, int32_t count) {
  const struct share_topic_offsets *found =
      rows_find(offsets.topics, (size_t)offsets.topic_count, sizeof *found, topic);
  struct share_topic_offsets selected =
      found ? *found : (struct share_topic_offsets){.name = topic};
  selected.partition_count = count > 0 ? count : 0;
  selected.partitions = arena_try_allocate(
      &request->arena, array_bytes((size_t)selected.partition_count, sizeof *selected.partitions));
  if (selected.partitions == NULL) return (struct share_topic_offsets){0};
  for (int32_t i = 0; i < count; i++) {
    if (found && partitions[i] >= 0 && partitions[i] < found->partition_count) {
      selected.partitions[i] = found->partitions[partitions[i]];
    } else {
      selected.partitions[i] = (struct share_partition_offset){
          .partition = partitions[i],
          .status = found ? SHARE_OFFSET_UNKNOWN_PARTITION : SHARE_OFFSET_UNKNOWN_TOPIC,
          .start_offset = SHARE_NO_START};
    }
  }
  return selected;
}

/* ------------------------------------------------------------------ altering */

/* One row per failed change, sorted by its 1-based index. */
static CONTROL_STATEMENT(
    alter_share_offsets,
    .base.sql =
        "SELECT ordinal, error_code FROM pgcursus_internal.alter_queue_offsets($1, $2, $3, $4, $5)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY, DB_BOOL},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .audit = {"reset_offset", "group", 1});
enum alter_column { ALTER_INDEX, ALTER_ERROR };

static void changes_open(struct share_offset_changes *changes) {
  if (changes->topics.count > 0) return;
  db_array_begin(&changes->topics, DB_TEXT);
  db_array_begin(&changes->partitions, DB_INT4);
  db_array_begin(&changes->offsets, DB_INT8);
}

void share_offset_changes_set(struct share_offset_changes *changes, struct slice topic,
                              int32_t partition, int64_t start_offset) {
  changes_open(changes);
  db_array_add_bytes(&changes->topics, topic);
  db_array_add_int4(&changes->partitions, partition);
  db_array_add_int8(&changes->offsets, start_offset);
}

void share_offset_changes_remove(struct share_offset_changes *changes, struct slice topic) {
  changes_open(changes);
  db_array_add_bytes(&changes->topics, topic);
  db_array_add_null(&changes->partitions);
  db_array_add_null(&changes->offsets);
}

void share_offsets_alter(struct request *request, struct slice group,
                         struct share_offset_changes *changes, request_callback on_done) {
  struct arena *arena = &request->arena;
  changes_open(changes); /* there may be none */
  request_query(request, &alter_share_offsets,
                DB_VALUES(db_text(group), db_text(db_array_keep(&changes->topics, arena)),
                          db_text(db_array_keep(&changes->partitions, arena)),
                          db_text(db_array_keep(&changes->offsets, arena)),
                          db_number(changes->creates_group)),
                on_done);
}

static enum share_offset_status alter_status(struct slice code) {
  switch (db_error_code_of(code)) {
    case DB_ERROR_TOPIC_NOT_FOUND:
      return SHARE_OFFSET_UNKNOWN_TOPIC;
    case DB_ERROR_PARTITION_NOT_FOUND:
      return SHARE_OFFSET_UNKNOWN_PARTITION;
    case DB_ERROR_OFFSET_OUT_OF_RANGE:
      return SHARE_OFFSET_OUT_OF_RANGE;
    default:
      return SHARE_OFFSET_FAILED;
  }
}

enum share_offset_status share_offsets_altered(const struct control_result *result, int32_t index) {
  int first = 0, end = PQntuples(result->rows);
  while (first < end) {
    int middle = first + (end - first) / 2;
    int32_t found = db_get_int4(result->rows, middle, ALTER_INDEX) - 1;
    if (found == index) return alter_status(db_get_bytes(result->rows, middle, ALTER_ERROR));
    if (found < index) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return SHARE_OFFSET_OK;
}
