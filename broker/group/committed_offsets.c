#include "group/committed_offsets.h"

#include <stdlib.h>

#include "server/rows.h"

static CONTROL_STATEMENT(
    fetch_group_offsets,
    .base.sql =
        "SELECT topic, pgcursus_internal.salted_log_id(log_id), "
        "partition, coalesce(next_offset, -1), "
        "coalesce(leader_epoch, -1), metadata, is_staged, next_offset IS NOT NULL "
        "FROM pgcursus_internal.fetch_group_offsets($1, $2, $3) "
        "ORDER BY topic COLLATE \"C\", partition",
    .base.types = {DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
enum fetch_column {
  FETCH_TOPIC,
  FETCH_LOG_ID,
  FETCH_PARTITION,
  FETCH_OFFSET,
  FETCH_LEADER_EPOCH,
  FETCH_METADATA,
  FETCH_IS_PENDING,
  FETCH_IS_COMMITTED,
};

static CONTROL_STATEMENT(remove_offsets,
                         .base.sql = "SELECT pgcursus_internal.remove_offsets($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true,
                         .audit = {"delete_offsets", "group", 1});
enum remove_column { REMOVE_IS_DONE };

static void offsets_query(struct request *request, const struct control_statement *statement,
                          struct slice group, struct partition_list *list,
                          request_callback on_done) {
  struct slice log_ids = {0}, partitions = {0};
  if (list) partition_list_keep(list, &request->arena, &log_ids, &partitions);
  request_query(request, statement,
                DB_VALUES(db_text(group), db_text(log_ids), db_text(partitions)), on_done);
}

void committed_offsets_fetch(struct request *request, struct slice group,
                             struct partition_list *wanted, request_callback on_done) {
  offsets_query(request, &fetch_group_offsets, group, wanted, on_done);
}

struct committed_offsets committed_offsets_decode(struct request *request,
                                                  const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct committed_offset *partitions =
      arena_try_allocate(&request->arena, array_bytes((size_t)PQntuples(rows), sizeof *partitions));
  if (partitions == NULL) return (struct committed_offsets){0};
  for (int row = 0; row < PQntuples(rows); row++) {
    partitions[row] =
        (struct committed_offset){.partition = db_get_int4(rows, row, FETCH_PARTITION),
                                  .leader_epoch = db_get_int4(rows, row, FETCH_LEADER_EPOCH),
                                  .next_offset = db_get_int8(rows, row, FETCH_OFFSET),
                                  .metadata = db_get_bytes(rows, row, FETCH_METADATA),
                                  .is_committed = db_get_bool(rows, row, FETCH_IS_COMMITTED),
                                  .is_pending = db_get_bool(rows, row, FETCH_IS_PENDING)};
  }
  int32_t count = db_count_runs(rows, FETCH_TOPIC);
  struct committed_topic *topics =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *topics));
  if (topics == NULL) count = 0;
  for (int i = 0, row = 0, end; i < count; i++, row = end) {
    end = db_run_end(rows, row, FETCH_TOPIC);
    topics[i] = (struct committed_topic){.name = db_get_bytes(rows, row, FETCH_TOPIC),
                                         .salted_log_id = db_get_int8(rows, row, FETCH_LOG_ID),
                                         .partitions = &partitions[row],
                                         .partition_count = end - row};
  }
  return (struct committed_offsets){topics, count};
}

static int compare_partition(const void *key, const void *item) {
  int32_t wanted = *(const int32_t *)key,
          found = ((const struct committed_offset *)item)->partition;
  return (wanted > found) - (wanted < found);
}

const struct committed_offset *committed_offsets_find(struct committed_offsets offsets,
                                                      struct slice topic, int32_t partition) {
  const struct committed_topic *found =
      rows_find(offsets.topics, (size_t)offsets.topic_count, sizeof *found, topic);
  if (found == NULL) return NULL;
  return bsearch(&partition, found->partitions, (size_t)found->partition_count,
                 sizeof *found->partitions, compare_partition);
}

void committed_offsets_delete(struct request *request, struct slice group,
                              struct partition_list *partitions, request_callback on_done) {
  offsets_query(request, &remove_offsets, group, partitions, on_done);
}

bool committed_offsets_were_deleted(const struct control_result *result) {
  return db_get_bool(result->rows, 0, REMOVE_IS_DONE);
}
