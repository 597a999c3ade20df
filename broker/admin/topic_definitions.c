#include "admin/topic_definitions.h"

#include <stdlib.h>

#include "base/memory.h"
#include "server/rows.h"

static struct db_value optional(int64_t number) {
  return db_number_if(number != TOPIC_UNSET, number);
}

/* ------------------------------------------------------------------ changes */

static CONTROL_STATEMENT(topic_truncate,
                         .base.sql =
                             "SELECT revision, lifecycle_epoch, is_repeated"
                             " FROM pgcursus_internal.truncate_topic($1,$2::numeric,$3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"truncate_topic", "topic", 1});
enum truncation_column : int { TRUNCATION_REVISION, TRUNCATION_EPOCH, TRUNCATION_IS_REPEATED };

void topic_definitions_truncate(struct request *request, struct slice name,
                                uint64_t expected_revision, struct slice expected_instance,
                                request_callback on_done) {
  /* Passed as text, because it may exceed a bigint. */
  const char *revision =
      arena_format(&request->arena, "%llu", (unsigned long long)expected_revision);
  request_query(request, &topic_truncate,
                DB_VALUES(db_text(name), db_text(slice_text(revision)),
                          expected_instance.data ? db_text(expected_instance) : DB_NULL),
                on_done);
}

struct topic_truncation topic_definitions_truncation(const struct control_result *result) {
  return (struct topic_truncation){
      .revision = db_get_int8(result->rows, 0, TRUNCATION_REVISION),
      .lifecycle_epoch = db_get_int8(result->rows, 0, TRUNCATION_EPOCH),
      .is_repeated = db_get_bool(result->rows, 0, TRUNCATION_IS_REPEATED)};
}

void topic_definitions_delete(struct request *request, struct slice name, bool if_exists,
                              request_callback on_done) {
  request_query(request, &topic_delete, DB_VALUES(db_text(name), db_number(if_exists)), on_done);
}

bool topic_definitions_deleted(const struct control_result *result) {
  return db_get_bool(result->rows, 0, ONLY_COLUMN);
}

/* ------------------------------------------------------------------ describing and listing */

/* Like topic_describe, but also returns the first offset appended at or after the time $3. */
static CONTROL_STATEMENT(topic_describe_since,
                         .base.sql = "SELECT " TOPIC_DESCRIBE_COLUMNS
                                     ", pgcursus_internal.offset_appended_at(log_id, partition,"
                                     " earliest_offset, high_watermark, to_timestamp($3 / 1000.0))"
                                     " FROM pgcursus_internal.describe_topic($1,$2)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT8}, .is_read_only = true);
enum { DESCRIBE_SINCE_OFFSET = TOPIC_HIGH_WATERMARK + 1 };

void topic_definitions_describe(struct request *request, struct slice name, int64_t partition,
                                int64_t since_ms, request_callback on_done) {
  request_query(request, since_ms == TOPIC_UNSET ? &topic_describe : &topic_describe_since,
                DB_VALUES(db_text(name), optional(partition), db_number(since_ms)), on_done);
}

struct topic *topic_definitions_topic(const struct control_result *result) {
  return PQntuples(result->rows) ? topic_from_row(result->rows, 0) : NULL;
}

struct partition_states topic_definitions_partitions(struct request *request,
                                                     const struct control_result *result) {
  const PGresult *rows = result->rows;
  int count = PQntuples(rows);
  if (count == 0 || db_is_null(rows, 0, TOPIC_PARTITION)) return (struct partition_states){0};
  bool has_since = PQnfields(rows) > DESCRIBE_SINCE_OFFSET;
  struct partition_state *items =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *items));
  if (items == NULL) count = 0;
  for (int row = 0; row < count; row++) {
    items[row] = (struct partition_state){
        .partition = db_get_int4(rows, row, TOPIC_PARTITION),
        .leader_epoch = db_get_int8(rows, row, TOPIC_LEADER_EPOCH),
        .earliest_offset = db_get_int8(rows, row, TOPIC_EARLIEST_OFFSET),
        .end_offset = db_get_int8(rows, row, TOPIC_END_OFFSET),
        .high_watermark = db_get_int8(rows, row, TOPIC_HIGH_WATERMARK),
        .since_offset = has_since ? db_get_int8(rows, row, DESCRIBE_SINCE_OFFSET) : 0,
        .preferred_broker = db_get_bytes(rows, row, TOPIC_PREFERRED_BROKER)};
  }
  return (struct partition_states){items, (size_t)count};
}

struct listed_topics topic_definitions_listed(
    struct request *request, const struct control_result *result,
    bool (*matches)(struct slice pattern, struct slice name), struct slice pattern) {
  int count = PQntuples(result->rows);
  struct listed_topics topics = {
      .items = memory_allocate_zeroed((size_t)count + 1, sizeof(struct topic *))};
  for (int row = 0; row < count; row++) {
    if (matches && !matches(pattern, db_get_bytes(result->rows, row, TOPIC_LIST_NAME))) continue;
    topics.items[topics.count++] = topic_from_list_row(result->rows, row);
  }
  request_drop_rows(request, result->rows); /* the request may wait in a long poll */
  return topics;
}

void listed_topics_release(struct listed_topics topics) {
  for (unsigned i = 0; i < topics.count; i++) topic_release(topics.items[i]);
  free(topics.items);
}
