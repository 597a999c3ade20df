#include "group/assigned_group.h"

#include "server/rows.h"

/* ------------------------------------------------------------------ membership */

#define ASSIGNMENT_COLUMNS "group_id, generation, member_id, is_subscription, topic, partition"

static CONTROL_STATEMENT(register_group,
                         .base.sql = "SELECT pgcursus_internal.register_group($1,$2,$3,$4,$5,$6)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY,
                                        DB_TEXT},
                         .is_exclusive = true);
static CONTROL_STATEMENT(join_group,
                         .base.sql = "SELECT " ASSIGNMENT_COLUMNS
                                     " FROM pgcursus_internal.join_group($1,$2,$3,$4,$5,$6)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_BOOL},
                         .is_exclusive = true);
static CONTROL_STATEMENT(sync_group,
                         .base.sql = "SELECT " ASSIGNMENT_COLUMNS
                                     " FROM pgcursus_internal.sync_group($1,$2,$3,$4)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .is_repeatable = true);
static CONTROL_STATEMENT(leave_group,
                         .base.sql = "SELECT pgcursus_internal.leave_group($1,$2,$3,$4)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .is_exclusive = true);
static CONTROL_STATEMENT(check_group_topic,
                         .base.sql = "SELECT pgcursus_internal.check_group_topic($1,$2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(is_group_member,
                         .base.sql = "SELECT pgcursus_internal.is_group_member($1,$2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(check_push_owner,
                         .base.sql = "SELECT pgcursus_internal.check_push_owner($1,$2,$3,$4,$5)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT4},
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

/* One row per partition. A member without partitions has one row with a NULL topic and
 * partition. */
enum assignment_column {
  ASSIGNMENT_GROUP_ID,
  ASSIGNMENT_GENERATION,
  ASSIGNMENT_MEMBER,
  ASSIGNMENT_IS_SUBSCRIPTION,
  ASSIGNMENT_TOPIC,
  ASSIGNMENT_PARTITION,
};

static struct db_value optional_topic(struct slice topic) {
  return topic.length ? db_text(topic) : DB_NULL;
}

static void query_member(struct request *request, const struct control_statement *statement,
                         struct assigned_member member, request_callback on_done) {
  request_query(request, statement,
                DB_VALUES(db_text(member.group), db_text(member.id), optional_topic(member.topic),
                          db_number_if(member.generation >= 0, member.generation)),
                on_done);
}

void assigned_group_register(struct request *request, const struct assigned_subscription *wanted,
                             request_callback on_done) {
  static const char *const modes[] = {[SUBSCRIPTION_REGISTER] = "register",
                                      [SUBSCRIPTION_REPLACE] = "replace",
                                      [SUBSCRIPTION_REPEAT] = "repeat"};
  request_query(request, &register_group,
                DB_VALUES(db_text(wanted->group), db_text(slice_text(wanted->selector)),
                          db_text(wanted->text), rows_text_array(request, wanted->allowed, NULL),
                          rows_text_array(request, wanted->forbidden, NULL),
                          db_text(slice_text(modes[wanted->mode]))),
                on_done);
}

struct slice assigned_group_registered_topics(const struct control_result *result) {
  return db_get_bytes(result->rows, 0, ONLY_COLUMN);
}

void assigned_group_check_topic(struct request *request, struct slice group, struct slice topic,
                                request_callback on_done) {
  request_query(request, &check_group_topic, DB_VALUES(db_text(group), optional_topic(topic)),
                on_done);
}

void assigned_group_join(struct request *request, struct assigned_member member,
                         bool is_unique_name, request_callback on_done) {
  const char *host = arena_format(&request->arena, "/%s", request->identity->address);
  request_query(request, &join_group,
                DB_VALUES(db_text(member.group), db_text(member.id), optional_topic(member.topic),
                          db_number(request->config->consumer_session_timeout_ms),
                          db_text(slice_text(host)), db_number(is_unique_name)),
                on_done);
}

void assigned_group_sync(struct request *request, struct assigned_member member,
                         request_callback on_done) {
  query_member(request, &sync_group, member, on_done);
}

struct member_assignment assigned_group_assignment(struct request *request,
                                                   const struct control_result *result) {
  const PGresult *rows = result->rows;
  int count = db_is_null(rows, 0, ASSIGNMENT_PARTITION) ? 0 : PQntuples(rows);
  struct assigned_partition *partitions =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *partitions));
  if (partitions == NULL) count = 0;
  for (int row = 0; row < count; row++) {
    partitions[row] = (struct assigned_partition){db_get_bytes(rows, row, ASSIGNMENT_TOPIC),
                                                  db_get_int4(rows, row, ASSIGNMENT_PARTITION)};
  }
  return (struct member_assignment){
      .group_id = db_get_int8(rows, 0, ASSIGNMENT_GROUP_ID),
      .generation = db_get_int8(rows, 0, ASSIGNMENT_GENERATION),
      .member = db_get_bytes(rows, 0, ASSIGNMENT_MEMBER),
      .is_subscription = db_get_bool(rows, 0, ASSIGNMENT_IS_SUBSCRIPTION),
      .partitions = partitions,
      .count = (size_t)count};
}

void assigned_group_find_member(struct request *request, struct slice group, struct slice member,
                                request_callback on_done) {
  request_query(request, &is_group_member, DB_VALUES(db_text(group), db_text(member)), on_done);
}

bool assigned_group_is_member(const struct control_result *result) {
  return db_get_bool(result->rows, 0, ONLY_COLUMN);
}

void assigned_group_check_push(struct request *request, struct assigned_member member,
                               int32_t partition, request_callback on_done) {
  request_query(
      request, &check_push_owner,
      DB_VALUES(db_text(member.group), db_text(member.id), db_text(member.topic),
                db_number_if(member.generation >= 0, member.generation), db_number(partition)),
      on_done);
}

void assigned_group_leave(struct request *request, struct assigned_member member,
                          request_callback on_done) {
  query_member(request, &leave_group, member, on_done);
}

/* ------------------------------------------------------------------ describing and listing */

static CONTROL_STATEMENT(describe_group,
                         .base.sql =
                             "SELECT selector, selector_text, topics, generation, partition_count,"
                             " last_rebalance, member_id, last_heartbeat, topic, partition"
                             " FROM pgcursus_internal.describe_group($1)",
                         .base.types = {DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(list_groups,
                         .base.sql = "SELECT name FROM pgcursus_internal.list_groups()",
                         .is_read_only = true);

/* describe_group() returns one row per member and partition. */
enum group_status_column {
  GROUP_SELECTOR,
  GROUP_SELECTOR_TEXT,
  GROUP_TOPICS,
  GROUP_GENERATION,
  GROUP_PARTITION_COUNT,
  GROUP_LAST_REBALANCE,
  GROUP_MEMBER,
  GROUP_LAST_HEARTBEAT,
  GROUP_TOPIC,
  GROUP_PARTITION,
};

void assigned_group_describe(struct request *request, struct slice group,
                             request_callback on_done) {
  request_query(request, &describe_group, DB_VALUES(db_text(group)), on_done);
}

struct assigned_group_status assigned_group_described(struct request *request,
                                                      const struct control_result *result) {
  const PGresult *rows = result->rows;
  int count = db_is_null(rows, 0, GROUP_MEMBER) ? 0 : PQntuples(rows);
  struct slice selector = db_get_bytes(rows, 0, GROUP_SELECTOR);
  struct assigned_group_status group = {
      .is_single_topic = slice_equals_text(selector, "topic"),
      .is_pattern = slice_equals_text(selector, "pattern"),
      .selector_text = db_get_bytes(rows, 0, GROUP_SELECTOR_TEXT),
      .topics = db_get_bytes(rows, 0, GROUP_TOPICS),
      .generation = db_get_int8(rows, 0, GROUP_GENERATION),
      .partition_count = db_get_int8(rows, 0, GROUP_PARTITION_COUNT),
      .has_rebalanced = !db_is_null(rows, 0, GROUP_LAST_REBALANCE),
      .last_rebalance_us = db_get_time(rows, 0, GROUP_LAST_REBALANCE),
      .members =
          arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *group.members))};
  struct assigned_partition *partitions =
      arena_try_allocate(&request->arena, array_bytes((size_t)count, sizeof *partitions));
  if (partitions == NULL) count = 0;
  struct assigned_member_status *member = NULL;
  for (int row = 0; row < count; row++) {
    struct slice id = db_get_bytes(rows, row, GROUP_MEMBER);
    if (member == NULL || !slice_equals(member->id, id)) {
      member = &group.members[group.member_count++];
      *member = (struct assigned_member_status){
          .id = id,
          .last_heartbeat_us = db_get_time(rows, row, GROUP_LAST_HEARTBEAT),
          .partitions = &partitions[row]};
    }
    if (db_is_null(rows, row, GROUP_PARTITION)) continue;
    member->partitions[member->count++] = (struct assigned_partition){
        db_get_bytes(rows, row, GROUP_TOPIC), db_get_int4(rows, row, GROUP_PARTITION)};
  }
  return group;
}

void assigned_group_list(struct request *request, request_callback on_done) {
  request_query(request, &list_groups, NULL, on_done);
}

struct name_list assigned_group_listed(struct request *request,
                                       const struct control_result *result) {
  return rows_to_names(request, result);
}

/* ------------------------------------------------------------------ committed offsets */

static CONTROL_STATEMENT(
    fetch_offset,
    .base.sql =
        "SELECT next_offset, registration_epoch, salted_log_id, leader_epoch, log_epoch, is_added"
        " FROM pgcursus_internal.fetch_offset($1,$2,$3)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT4}, .is_read_only = true);
enum fetch_offset_column {
  FETCH_NEXT_OFFSET,
  FETCH_REGISTRATION_EPOCH,
  FETCH_SALTED_LOG_ID,
  FETCH_LEADER_EPOCH,
  FETCH_LOG_EPOCH,
  FETCH_IS_ADDED
};

static CONTROL_STATEMENT(
    validate_commit, .base.sql = "SELECT pgcursus_internal.validate_commit($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT8, DB_INT4, DB_INT8},
    .is_repeatable = true, .skips_standby = true);

void assigned_group_fetch_offset(struct request *request, struct slice group, struct slice topic,
                                 int64_t partition, request_callback on_done) {
  request_query(request, &fetch_offset,
                DB_VALUES(db_text(group), db_text(topic), db_number(partition)), on_done);
}

struct assigned_offset assigned_group_fetched_offset(const struct control_result *result) {
  return (struct assigned_offset){
      .is_found = !db_is_null(result->rows, 0, FETCH_NEXT_OFFSET),
      .next_offset = db_get_int8(result->rows, 0, FETCH_NEXT_OFFSET),
      .registration_epoch = db_get_int8(result->rows, 0, FETCH_REGISTRATION_EPOCH),
      .salted_log_id = db_get_int8(result->rows, 0, FETCH_SALTED_LOG_ID),
      .leader_epoch = db_get_int4(result->rows, 0, FETCH_LEADER_EPOCH),
      .log_epoch = db_get_int4(result->rows, 0, FETCH_LOG_EPOCH),
      .is_added = db_get_bool(result->rows, 0, FETCH_IS_ADDED)};
}

void assigned_group_validate_commit(struct request *request, struct assigned_member member,
                                    int64_t registration_epoch, int64_t partition,
                                    const int64_t *offset, request_callback on_done) {
  request_query(request, &validate_commit,
                DB_VALUES(db_text(member.group), db_text(member.topic), db_text(member.id),
                          db_number(member.generation),
                          db_number_if(registration_epoch != 0, registration_epoch),
                          db_number(partition), offset ? db_number(*offset) : DB_NULL),
                on_done);
}
