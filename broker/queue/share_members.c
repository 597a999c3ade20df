#include "queue/share_members.h"

#include "db/array.h"
#include "server/client.h"
#include "server/rows.h"
#include "topic/topics.h"

/* ------------------------------------------------------------------ heartbeats */

static CONTROL_STATEMENT(
    heartbeat_statement,
    .base.sql =
        "SELECT status, epoch, topics, heartbeat_ms FROM "
        "pgcursus_internal.share_member_heartbeat($1, $2, $3, $4, $5, $6, $7, $8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT_ARRAY, DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true,
    .skips_standby = true);
enum heartbeat_column { HEARTBEAT_STATUS, HEARTBEAT_EPOCH, HEARTBEAT_TOPICS, HEARTBEAT_INTERVAL };

void share_heartbeat(struct request *request, const struct share_heartbeat *heartbeat,
                     request_callback on_done) {
  const char *host = arena_format(&request->arena, "/%s", request->identity->address);
  const struct name_list topics = {heartbeat->topics, (size_t)heartbeat->topic_count};
  request_query(
      request, &heartbeat_statement,
      DB_VALUES(db_text(heartbeat->group), db_text(heartbeat->member), db_number(heartbeat->epoch),
                rows_text_array(request, heartbeat->topic_count < 0 ? NULL : &topics,
                                classic_name_is_valid),
                db_text(heartbeat->rack_id), db_text(heartbeat->client_id),
                db_text(slice_text(host)), db_number(!heartbeat->has_share_session)),
      on_done);
}

static const struct heartbeat_outcome {
  const char *word; /* the status in SQL; NULL: any other */
  enum classic_status status;
  const char *reason;
} heartbeat_outcomes[] = {
    {"", CLASSIC_OK, ""},
    {"unknown_group", CLASSIC_UNKNOWN_GROUP, "the group does not exist"},
    {"unknown_member", CLASSIC_UNKNOWN_MEMBER, "the group has no such member"},
    {"wrong_epoch", CLASSIC_ILLEGAL_GENERATION, "the member epoch is ahead of the group epoch"},
    {"inconsistent", CLASSIC_INCONSISTENT_PROTOCOL,
     "the group is not a share group; delete it or use another group ID"},
    {NULL, CLASSIC_FAILED, "unknown status"},
};

struct share_membership share_heartbeat_decode(struct request *request,
                                               const struct control_result *result) {
  struct slice word = db_get_bytes(result->rows, 0, HEARTBEAT_STATUS);
  const struct heartbeat_outcome *outcome = heartbeat_outcomes;
  while (outcome->word && !slice_equals_text(word, outcome->word)) outcome++;
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, db_get_bytes(result->rows, 0, HEARTBEAT_TOPICS));
  struct slice *topics = arena_try_allocate(&request->arena, array_bytes(count, sizeof *topics));
  if (topics == NULL) count = 0;
  for (uint32_t i = 0; i < count; i++) topics[i] = db_array_next(&cursor);
  return (struct share_membership){
      .status = outcome->status,
      .reason = outcome->reason,
      .epoch = db_get_int8(result->rows, 0, HEARTBEAT_EPOCH),
      .heartbeat_interval_ms = db_is_null(result->rows, 0, HEARTBEAT_INTERVAL)
                                   ? 0
                                   : db_get_int4(result->rows, 0, HEARTBEAT_INTERVAL),
      .topics = topics,
      .topic_count = (int32_t)count};
}

int32_t share_assign_partitions(struct request *request, const struct topic *topic,
                                int32_t **partitions) {
  *partitions = arena_try_allocate(
      &request->arena, array_bytes((size_t)topic->partition_count, sizeof **partitions));
  if (*partitions == NULL) return 0;
  for (int32_t i = 0; i < topic->partition_count; i++) (*partitions)[i] = i;
  return topic->partition_count;
}

/* ------------------------------------------------------------------ descriptions */

/* One row per member, or one row without a member ID for an empty group. */
static CONTROL_STATEMENT(
    describe_share_groups,
    .base.sql =
        "SELECT name, member_id, rack_id, client_id, client_host, topics, epoch "
        "FROM pgcursus_internal.describe_share_groups($1)",
    .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum member_column {
  MEMBER_GROUP,
  MEMBER_ID,
  MEMBER_RACK_ID,
  MEMBER_CLIENT_ID,
  MEMBER_CLIENT_HOST,
  MEMBER_TOPICS,
  MEMBER_EPOCH,
};

void share_groups_describe(struct request *request, struct name_list names,
                           request_callback on_done) {
  request_query(request, &describe_share_groups, DB_VALUES(rows_text_array(request, &names, NULL)),
                on_done);
}

/* Decodes one member per row, and collects their topics in `groups`. */
static struct share_member_view *members_decode(struct arena *arena, const PGresult *rows,
                                                struct share_group_views *groups) {
  struct cursor cursor;
  size_t topic_count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    topic_count += db_array_open(&cursor, db_get_bytes(rows, row, MEMBER_TOPICS));
  }
  groups->topics = arena_try_allocate(arena, array_bytes(topic_count, sizeof *groups->topics));
  struct share_member_view *members =
      arena_try_allocate(arena, array_bytes((size_t)PQntuples(rows), sizeof *members));
  if (members == NULL) return NULL;
  for (int row = 0; row < PQntuples(rows); row++) {
    uint32_t count = db_array_open(&cursor, db_get_bytes(rows, row, MEMBER_TOPICS));
    members[row] =
        (struct share_member_view){.id = db_get_bytes(rows, row, MEMBER_ID),
                                   .rack_id = db_get_bytes(rows, row, MEMBER_RACK_ID),
                                   .client_id = db_get_bytes(rows, row, MEMBER_CLIENT_ID),
                                   .client_host = db_get_bytes(rows, row, MEMBER_CLIENT_HOST),
                                   .first_topic = groups->topic_count,
                                   .topic_count = (int32_t)count};
    for (; count > 0; count--) groups->topics[groups->topic_count++] = db_array_next(&cursor);
  }
  return members;
}

struct share_group_views *share_groups_decode(struct request *request,
                                              const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct share_group_views *groups = arena_allocate_zeroed(&request->arena, sizeof *groups);
  struct share_member_view *members = members_decode(&request->arena, rows, groups);
  groups->count = db_count_runs(rows, MEMBER_GROUP);
  groups->items = arena_try_allocate(&request->arena,
                                     array_bytes((size_t)groups->count, sizeof *groups->items));
  if (groups->items == NULL) groups->count = 0;
  for (int i = 0, row = 0, end; i < groups->count; i++, row = end) {
    end = db_run_end(rows, row, MEMBER_GROUP);
    bool is_empty = db_is_null(rows, row, MEMBER_ID);
    groups->items[i] = (struct share_group_view){.name = db_get_bytes(rows, row, MEMBER_GROUP),
                                                 .state = slice_text(is_empty ? "Empty" : "Stable"),
                                                 .epoch = db_get_int8(rows, row, MEMBER_EPOCH),
                                                 .members = &members[row],
                                                 .member_count = is_empty ? 0 : end - row};
  }
  return groups;
}

bool share_groups_take(struct share_group_views *groups, struct slice name,
                       struct share_group_view *group) {
  struct share_group_view *found =
      rows_find(groups->items, (size_t)groups->count, sizeof *found, name);
  if (found == NULL) return false;
  *group = *found;
  found->member_count = 0;
  return true;
}
