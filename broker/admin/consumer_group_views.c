#include "admin/consumer_group_views.h"

#include "server/access.h"
#include "server/rows.h"

static CONTROL_STATEMENT(
    describe_consumer_groups,
    .base.sql =
        "SELECT name, is_consumer_group, state, group_epoch, assignment_epoch, assignor, "
        "member_id, instance_id, rack_id, member_epoch, client_id, client_host, is_classic, "
        "topics, regex, pgcursus_internal.salted_log_ids(log_ids), partitions, log_names, "
        "pgcursus_internal.salted_log_ids(target_log_ids), target_partitions, "
        "target_log_names FROM pgcursus_internal.describe_consumer_groups($1)",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum view_column {
  VIEW_NAME,
  VIEW_IS_CONSUMER_GROUP,
  VIEW_STATE,
  VIEW_GROUP_EPOCH,
  VIEW_ASSIGNMENT_EPOCH,
  VIEW_ASSIGNOR,
  VIEW_MEMBER_ID,
  VIEW_INSTANCE_ID,
  VIEW_RACK_ID,
  VIEW_MEMBER_EPOCH,
  VIEW_CLIENT_ID,
  VIEW_CLIENT_HOST,
  VIEW_IS_CLASSIC,
  VIEW_TOPICS,
  VIEW_REGEX,
  VIEW_ASSIGNMENT, /* three columns: log IDs, partitions and topic names */
  VIEW_TARGET = VIEW_ASSIGNMENT + 3,
};

void consumer_group_views_describe(struct request *request, struct name_list names,
                                   request_callback on_done) {
  request_query(request, &describe_consumer_groups,
                DB_VALUES(rows_text_array(request, &names, NULL)), on_done);
}

static struct consumer_assignment assignment_decode(struct arena *arena, const PGresult *rows,
                                                    int row, int column) {
  return consumer_assignment_decode(arena, db_get_bytes(rows, row, column),
                                    db_get_bytes(rows, row, column + 1),
                                    db_get_bytes(rows, row, column + 2));
}

static struct consumer_member_view member_decode(struct arena *arena, const PGresult *rows,
                                                 int row) {
  return (struct consumer_member_view){
      .id = db_get_bytes(rows, row, VIEW_MEMBER_ID),
      .instance_id = db_get_bytes(rows, row, VIEW_INSTANCE_ID),
      .rack_id = db_get_bytes(rows, row, VIEW_RACK_ID),
      .client_id = db_get_bytes(rows, row, VIEW_CLIENT_ID),
      .client_host = db_get_bytes(rows, row, VIEW_CLIENT_HOST),
      .epoch = db_get_int8(rows, row, VIEW_MEMBER_EPOCH),
      .is_classic = db_get_bool(rows, row, VIEW_IS_CLASSIC),
      .topics = rows_array_to_names(arena, db_get_bytes(rows, row, VIEW_TOPICS)),
      .regex = db_get_bytes(rows, row, VIEW_REGEX),
      .assignment = assignment_decode(arena, rows, row, VIEW_ASSIGNMENT),
      .target = assignment_decode(arena, rows, row, VIEW_TARGET)};
}

bool consumer_group_views_find(struct request *request, const struct control_result *result,
                               struct slice name, struct consumer_group_view *group) {
  const PGresult *rows = result->rows;
  struct db_rows found = db_find_rows(rows, VIEW_NAME, name);
  *group = (struct consumer_group_view){0};
  if (found.first == found.end) return false;
  if (!db_get_bool(rows, found.first, VIEW_IS_CONSUMER_GROUP)) return true;
  int32_t count = db_is_null(rows, found.first, VIEW_MEMBER_ID) ? 0 : found.end - found.first;
  *group = (struct consumer_group_view){
      .is_consumer_group = true,
      .state = db_get_bytes(rows, found.first, VIEW_STATE),
      .epoch = db_get_int8(rows, found.first, VIEW_GROUP_EPOCH),
      .assignment_epoch = db_get_int8(rows, found.first, VIEW_ASSIGNMENT_EPOCH),
      .assignor = db_get_bytes(rows, found.first, VIEW_ASSIGNOR),
      .members =
          arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *group->members)),
      .member_count = count};
  if (group->members == NULL) group->member_count = 0;
  for (int32_t i = 0; i < group->member_count; i++) {
    group->members[i] = member_decode(&request->arena, rows, found.first + i);
  }
  return true;
}

static bool assignment_is_visible(const struct request *request,
                                  struct consumer_assignment assignment) {
  for (int32_t i = 0; i < assignment.topic_count; i++) {
    if (!access_allows(request, ON_TOPIC, assignment.topics[i].name)) return false;
  }
  return true;
}

bool consumer_group_view_is_visible(const struct request *request,
                                    const struct consumer_group_view *group) {
  for (int32_t i = 0; i < group->member_count; i++) {
    const struct consumer_member_view *member = &group->members[i];
    if (!assignment_is_visible(request, member->assignment) ||
        !assignment_is_visible(request, member->target)) {
      return false;
    }
  }
  return true;
}
