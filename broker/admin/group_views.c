#include "admin/group_views.h"

#include "db/array.h"
#include "server/rows.h"

/* ------------------------------------------------------------------ groups and members */

/* One row per member, or one row without a member ID for an empty group. */
static CONTROL_STATEMENT(
    describe_group_views,
    .base.sql =
        "SELECT name, state, protocol_type, protocol, member_format, member_id, "
        "instance_id, client_id, client_host, metadata, assignment, topics, "
        "partitions, pgcursus_internal.group_generation(name), group_type, subscription FROM "
        "pgcursus_internal.describe_groups_with_members($1) "
        "ORDER BY name COLLATE \"C\", member_id",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum view_column {
  VIEW_NAME,
  VIEW_STATE,
  VIEW_PROTOCOL_TYPE,
  VIEW_PROTOCOL,
  VIEW_FORMAT,
  VIEW_MEMBER_ID,
  VIEW_INSTANCE_ID,
  VIEW_CLIENT_ID,
  VIEW_CLIENT_HOST,
  VIEW_METADATA,
  VIEW_ASSIGNMENT,
  VIEW_TOPICS,
  VIEW_PARTITIONS,
  VIEW_GENERATION,
  VIEW_GROUP_TYPE,
  VIEW_SUBSCRIPTION,
};

static CONTROL_STATEMENT(delete_empty_group,
                         .base.sql = "SELECT pgcursus_internal.remove_group($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_exclusive = true, .audit = {"delete_group", "group", 1});

void group_views_list(struct request *request, request_callback on_done) {
  request_query(request, &describe_group_views, DB_VALUES(DB_NULL), on_done);
}

void group_views_describe(struct request *request, struct name_list names,
                          request_callback on_done) {
  request_query(request, &describe_group_views, DB_VALUES(rows_text_array(request, &names, NULL)),
                on_done);
}

static struct group_member_view member_decode(struct arena *arena, const PGresult *rows, int row) {
  struct cursor topics, partitions;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, VIEW_TOPICS));
  db_array_open(&partitions, db_get_bytes(rows, row, VIEW_PARTITIONS));
  struct group_member_view member = {
      .id = db_get_bytes(rows, row, VIEW_MEMBER_ID),
      .instance_id = db_get_bytes(rows, row, VIEW_INSTANCE_ID),
      .client_id = db_get_bytes(rows, row, VIEW_CLIENT_ID),
      .client_host = db_get_bytes(rows, row, VIEW_CLIENT_HOST),
      .metadata = db_get_bytes(rows, row, VIEW_METADATA),
      .assignment = db_get_bytes(rows, row, VIEW_ASSIGNMENT),
      .subscription = rows_array_to_names(arena, db_get_bytes(rows, row, VIEW_SUBSCRIPTION)),
      .topics = arena_try_allocate(arena, array_bytes(count, sizeof *member.topics)),
      .partitions = arena_try_allocate(arena, array_bytes(count, sizeof *member.partitions)),
      .partition_count = count};
  if (member.partitions == NULL) return (struct group_member_view){0};
  for (uint32_t i = 0; i < count; i++) {
    member.topics[i] = db_array_next(&topics);
    member.partitions[i] = db_array_next_int4(&partitions);
  }
  return member;
}

/* A queue is a share group. A classic group may use any protocol type, even "share", but its
 * members have a format. */
static struct slice group_type_decode(const PGresult *rows, int row) {
  bool is_queue = db_is_null(rows, row, VIEW_FORMAT) &&
                  slice_equals_text(db_get_bytes(rows, row, VIEW_PROTOCOL_TYPE), "share");
  return is_queue ? slice_text("share") : db_get_bytes(rows, row, VIEW_GROUP_TYPE);
}

struct group_views group_views_decode(struct request *request,
                                      const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct group_views groups = {.count = db_count_runs(rows, VIEW_NAME)};
  groups.items =
      arena_try_allocate(&request->arena, array_bytes((size_t)groups.count, sizeof *groups.items));
  if (groups.items == NULL) return (struct group_views){0};
  for (int i = 0, row = 0, end; i < groups.count; i++, row = end) {
    end = db_run_end(rows, row, VIEW_NAME);
    int32_t count = db_is_null(rows, row, VIEW_MEMBER_ID) ? 0 : end - row;
    struct group_member_view *members =
        arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *members));
    if (members == NULL) return (struct group_views){0};
    for (int32_t m = 0; m < count; m++) members[m] = member_decode(&request->arena, rows, row + m);
    groups.items[i] =
        (struct group_view){.name = db_get_bytes(rows, row, VIEW_NAME),
                            .state = db_get_bytes(rows, row, VIEW_STATE),
                            .protocol_type = db_get_bytes(rows, row, VIEW_PROTOCOL_TYPE),
                            .protocol = db_get_bytes(rows, row, VIEW_PROTOCOL),
                            .member_format = db_get_bytes(rows, row, VIEW_FORMAT),
                            .group_type = group_type_decode(rows, row),
                            .generation = db_get_int8(rows, row, VIEW_GENERATION),
                            .members = members,
                            .member_count = count};
  }
  return groups;
}

const struct group_view *group_views_find(struct group_views groups, struct slice name) {
  return rows_find(groups.items, (size_t)groups.count, sizeof *groups.items, name);
}

void group_views_delete(struct request *request, struct slice name, request_callback on_done) {
  request_query(request, &delete_empty_group, DB_VALUES(db_text(name)), on_done);
}

/* ------------------------------------------------------------------ consumer lag */

/* One row per committed offset, or one row without a topic for a group that has none. */
static CONTROL_STATEMENT(
    list_group_offsets,
    .base.sql =
        "SELECT name, state, member_count, topic, partition, committed, "
        "earliest_offset, stable_offset FROM pgcursus_internal.list_group_offsets($1)",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum lag_column {
  LAG_GROUP,
  LAG_STATE,
  LAG_MEMBERS,
  LAG_TOPIC,
  LAG_PARTITION,
  LAG_COMMITTED,
  LAG_LOG_START,
  LAG_STABLE,
};

void group_lags_query(struct request *request, const struct name_list *names,
                      request_callback on_done) {
  request_query(request, &list_group_offsets, DB_VALUES(rows_text_array(request, names, NULL)),
                on_done);
}

static struct group_lag lag_decode(struct arena *arena, const PGresult *rows, int first, int end) {
  int32_t count = db_is_null(rows, first, LAG_TOPIC) ? 0 : end - first;
  struct partition_lag *partitions =
      arena_try_allocate(arena, array_bytes((size_t)count, sizeof *partitions));
  struct group_lag group = {
      .name = db_get_bytes(rows, first, LAG_GROUP),
      .state = db_get_bytes(rows, first, LAG_STATE),
      .topics = arena_try_allocate(arena, array_bytes((size_t)count, sizeof *group.topics)),
      .partition_count = count,
      .member_count = db_get_int4(rows, first, LAG_MEMBERS)};
  if (group.topics == NULL) return (struct group_lag){0};
  struct topic_lag *topic = NULL;
  for (int32_t i = 0; i < count; i++) {
    int row = first + i;
    struct slice name = db_get_bytes(rows, row, LAG_TOPIC);
    if (topic == NULL || !slice_equals(topic->name, name)) {
      topic = &group.topics[group.topic_count++];
      *topic = (struct topic_lag){.name = name, .partitions = &partitions[i]};
    }
    int64_t committed = db_get_int8(rows, row, LAG_COMMITTED);
    int64_t stable = db_get_int8(rows, row, LAG_STABLE);
    partitions[i] =
        (struct partition_lag){.partition = db_get_int4(rows, row, LAG_PARTITION),
                               .committed_offset = committed,
                               .log_start_offset = db_get_int8(rows, row, LAG_LOG_START),
                               .stable_offset = stable,
                               .lag = stable > committed ? stable - committed : 0};
    topic->partition_count++;
    topic->lag += partitions[i].lag;
    group.lag += partitions[i].lag;
  }
  return group;
}

struct group_lags group_lags_decode(struct request *request, const struct control_result *result) {
  struct group_lags groups = {.count = db_count_runs(result->rows, LAG_GROUP)};
  groups.items =
      arena_try_allocate(&request->arena, array_bytes((size_t)groups.count, sizeof *groups.items));
  if (groups.items == NULL) return (struct group_lags){0};
  for (int i = 0, row = 0, end; i < groups.count; i++, row = end) {
    end = db_run_end(result->rows, row, LAG_GROUP);
    groups.items[i] = lag_decode(&request->arena, result->rows, row, end);
  }
  return groups;
}
