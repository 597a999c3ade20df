/* REGISTER_GROUP, JOIN_GROUP, SYNC_GROUP, LEAVE_GROUP and HEARTBEAT (CRS2 command specification,
 * part 2, section 2). Group state is in PostgreSQL; the broker caches only the generation, for
 * heartbeats. */
#include "config/config.h"
#include "coordinator/heartbeats.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"

#define ID_SUFFIX_LENGTH 5u /* appended to the member name on joining */
#define MAX_ID_LENGTH 249u

#define ASSIGNMENT_COLUMNS "group_id, generation, member_id, is_subscription, topic, partition"

static CONTROL_STATEMENT(register_group, .sql = "SELECT pgcursus_internal.register_group($1,$2,$3)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT}, .is_exclusive = true);
static CONTROL_STATEMENT(join_group,
                         .sql = "SELECT " ASSIGNMENT_COLUMNS
                                " FROM pgcursus_internal.join_group($1,$2,$3,$4)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .is_exclusive = true);
static CONTROL_STATEMENT(sync_group,
                         .sql = "SELECT " ASSIGNMENT_COLUMNS
                                " FROM pgcursus_internal.sync_group($1,$2,$3,$4)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .is_repeatable = true);
static CONTROL_STATEMENT(leave_group, .sql = "SELECT pgcursus_internal.leave_group($1,$2,$3,$4)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .is_exclusive = true);
static CONTROL_STATEMENT(check_group_topic,
                         .sql = "SELECT pgcursus_internal.check_group_topic($1,$2)",
                         .types = {DB_TEXT, DB_TEXT}, .is_read_only = true);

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

/* Optional parameters: NULL if the request omits them. */
static struct db_value topic_value(const struct arguments *given) {
  return given->topic.length ? db_text(given->topic) : DB_NULL;
}

static struct db_value generation_value(const struct arguments *given) {
  return db_number_if(given->generation >= 0, given->generation);
}

/* ------------------------------------------------------------------ deferred field errors */

static void reject_field(struct call *call, const PGresult *rows) {
  (void)rows;
  command_reject(call, call->state);
}

void group_reject_after_topic(struct call *call, const struct field_error *failure) {
  struct field_error *late = arena_allocate(&call->arena, sizeof *late);
  *late = *failure;
  call->state = late;
  call_query(call, &check_group_topic, reject_field, db_text(call->arguments.group),
             topic_value(&call->arguments));
}

/* ------------------------------------------------------------------ REGISTER_GROUP */

static void respond_register(struct call *call, const PGresult *rows) {
  const struct arguments *given = &call->arguments;
  struct buffer out = {0};
  buffer_append_text(&out, "OK group=");
  buffer_append_slice(&out, given->group);
  if (given->topic.length) {
    buffer_append_text(&out, " topic=");
    buffer_append_slice(&out, given->topic);
  } else {
    buffer_append_text(&out, " topics=");
    buffer_append_slice(&out, given->topics.length ? given->topics : db_get_bytes(rows, 0, 0));
    buffer_append_text(&out, " pattern=");
    buffer_append_slice(&out, given->pattern);
  }
  buffer_append_text(&out, " registered=true");
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_register_group(struct call *call) {
  const struct arguments *given = &call->arguments;
  const char *selector = given->topic.length    ? "topic"
                         : given->topics.length ? "topics"
                                                : "pattern";
  struct slice text = given->topic.length    ? given->topic
                      : given->topics.length ? given->topics
                                             : given->pattern;
  call_query(call, &register_group, respond_register, db_text(given->group),
             db_text(slice_text(selector)), db_text(text));
}

/* ------------------------------------------------------------------ assignments */

/* Appends `assignments=[0,1]`, or `topic_assignments=a:P0,b:P1` for a subscription group if the
 * request has no topic (section 2.3). */
static void append_assignment(struct buffer *out, const struct call *call, const PGresult *rows) {
  bool with_topics =
      call->arguments.topic.length == 0 && db_get_bool(rows, 0, ASSIGNMENT_IS_SUBSCRIPTION);
  buffer_append_text(out, with_topics ? "topic_assignments=" : "assignments=[");
  for (int row = 0; row < PQntuples(rows); row++) {
    if (db_is_null(rows, row, ASSIGNMENT_PARTITION)) break;
    if (row) buffer_append_u8(out, ',');
    if (with_topics) {
      buffer_append_slice(out, db_get_bytes(rows, row, ASSIGNMENT_TOPIC));
      buffer_append_text(out, ":P");
    }
    buffer_append_format(out, "%d", db_get_int4(rows, row, ASSIGNMENT_PARTITION));
  }
  if (!with_topics) buffer_append_u8(out, ']');
}

/* ------------------------------------------------------------------ JOIN_GROUP */

/* The query shared by SYNC_GROUP, HEARTBEAT and a resuming JOIN_GROUP. */
static void query_sync(struct call *call,
                       void (*on_rows)(struct call *call, const PGresult *rows)) {
  const struct arguments *given = &call->arguments;
  call_query(call, &sync_group, on_rows, db_text(given->group), db_text(given->member),
             topic_value(given), generation_value(given));
}

/* A request with a generation resumes an existing membership. */
static void respond_join(struct call *call, const PGresult *rows) {
  bool is_resume = call->arguments.generation >= 0;
  struct buffer out = {0};
  if (!is_resume) heartbeats_forget_group(call->crs2->heartbeats, call->arguments.group);
  buffer_append_format(
      &out, "OK generation=%lld member=", (long long)db_get_int8(rows, 0, ASSIGNMENT_GENERATION));
  buffer_append_slice(&out, db_get_bytes(rows, 0, ASSIGNMENT_MEMBER));
  buffer_append_u8(&out, ' ');
  append_assignment(&out, call, rows);
  if (is_resume) buffer_append_text(&out, " resumed=true");
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_join_group(struct call *call) {
  const struct arguments *given = &call->arguments;
  if (given->generation >= 0) {
    query_sync(call, respond_join);
  } else if (given->member.length > MAX_ID_LENGTH - ID_SUFFIX_LENGTH) {
    call_fail_command(call, "invalid_member");
  } else {
    call_query(call, &join_group, respond_join, db_text(given->group), db_text(given->member),
               topic_value(given), db_number(call->config->consumer_session_timeout_ms));
  }
}

/* ------------------------------------------------------------------ SYNC_GROUP */

static void respond_sync(struct call *call, const PGresult *rows) {
  struct buffer out = {0};
  buffer_append_text(&out, "OK ");
  append_assignment(&out, call, rows);
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_sync_group(struct call *call) {
  query_sync(call, respond_sync);
}

/* ------------------------------------------------------------------ LEAVE_GROUP and HEARTBEAT */

static void respond_leave(struct call *call, const PGresult *rows) {
  const struct arguments *given = &call->arguments;
  (void)rows;
  heartbeats_forget_group(call->crs2->heartbeats, given->group);
  call_reply_format(call, "OK group=%.*s member=%.*s left=true", SLICE_PRINT(given->group),
                    SLICE_PRINT(given->member));
}

void handle_leave_group(struct call *call) {
  const struct arguments *given = &call->arguments;
  call_query(call, &leave_group, respond_leave, db_text(given->group), db_text(given->member),
             topic_value(given), generation_value(given));
}

static void reply_heartbeat(struct call *call, int64_t generation) {
  call_reply_format(call, "OK member=%.*s generation=%lld", SLICE_PRINT(call->arguments.member),
                    (long long)generation);
}

static void respond_heartbeat(struct call *call, const PGresult *rows) {
  const struct arguments *given = &call->arguments;
  const uint64_t *changes = call->state;
  int64_t generation = db_get_int8(rows, 0, ASSIGNMENT_GENERATION);
  heartbeats_learn(call->crs2->heartbeats, *changes, given->group, given->member, given->topic,
                   db_get_int8(rows, 0, ASSIGNMENT_GROUP_ID), generation);
  reply_heartbeat(call, generation);
}

void handle_heartbeat(struct call *call) {
  const struct arguments *given = &call->arguments;
  struct heartbeats *heartbeats = call->crs2->heartbeats;
  int64_t current;
  const int64_t *claimed = given->generation >= 0 ? &given->generation : NULL;
  if (heartbeats_accept(heartbeats, given->group, given->member, given->topic, claimed, &current)) {
    reply_heartbeat(call, current);
    return;
  }
  uint64_t *changes = call->state = arena_allocate(&call->arena, sizeof *changes);
  *changes = heartbeats_changes(heartbeats);
  query_sync(call, respond_heartbeat);
}
