#include "group/classic_group.h"

#include <sys/random.h>

#include "base/hex.h"
#include "base/text.h"
#include "db/control.h"
#include "db/error_code.h"
#include "group/heartbeats.h"
#include "server/access.h"
#include "server/client.h"
#include "server/rows.h"

#define CLASSIC_COLUMNS                                                          \
  "status, wait_ms, member_id, generation, protocol_type, protocol, leader_id, " \
  "skips_assignment, members, instances, metadata, assignment"
enum classic_column {
  CLASSIC_COLUMN_STATUS,
  CLASSIC_COLUMN_WAIT_MS,
  CLASSIC_COLUMN_MEMBER_ID,
  CLASSIC_COLUMN_GENERATION,
  CLASSIC_COLUMN_PROTOCOL_TYPE,
  CLASSIC_COLUMN_PROTOCOL,
  CLASSIC_COLUMN_LEADER_ID,
  CLASSIC_COLUMN_SKIPS_ASSIGNMENT,
  CLASSIC_COLUMN_MEMBERS,
  CLASSIC_COLUMN_INSTANCES,
  CLASSIC_COLUMN_METADATA,
  CLASSIC_COLUMN_ASSIGNMENT,
};

static CONTROL_STATEMENT(
    classic_join,
    .base.sql = "SELECT " CLASSIC_COLUMNS
                " FROM pgcursus_internal.classic_group_join_member($1, $2, $3, $4, $5, $6, "
                "$7, $8, $9, $10, $11, $12, $13, $14, "
                "$15, $16)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4, DB_INT4, DB_TEXT,
                   DB_TEXT, DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_TEXT_ARRAY, DB_BOOL, DB_BOOL,
                   DB_INT4},
    /* A late join would start a generation without the member, or fence its own instance. */
    .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_repeatable = true,
    .is_exclusive = true);
static CONTROL_STATEMENT(
    classic_sync,
    .base.sql = "SELECT " CLASSIC_COLUMNS
                " FROM pgcursus_internal.classic_group_sync_member($1, $2, $3, $4, $5, $6, $7, $8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY,
                   DB_BYTEA_ARRAY},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true);
static CONTROL_STATEMENT(
    classic_sync_late,
    .base.sql = "SELECT " CLASSIC_COLUMNS
                " FROM pgcursus_internal.classic_group_sync_late($1, $2, $3, $4, $5, $6, $7, $8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY,
                   DB_BYTEA_ARRAY},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .is_exclusive = true);
static CONTROL_STATEMENT(classic_heartbeat,
                         .base.sql =
                             "SELECT status, group_id, generation FROM "
                             "pgcursus_internal.classic_group_record_heartbeat($1, $2, $3, $4)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true,
                         .skips_standby = true, .is_urgent = true);
enum heartbeat_column { HEARTBEAT_STATUS, HEARTBEAT_GROUP_ID, HEARTBEAT_GENERATION };
static CONTROL_STATEMENT(
    classic_leave, .base.sql = "SELECT pgcursus_internal.classic_group_remove_members($1, $2, $3)",
    .base.types = {DB_TEXT, DB_TEXT_ARRAY, DB_TEXT_ARRAY}, .isolation = CONTROL_READ_COMMITTED,
    .is_exclusive = true);

/* ------------------------------------------------------------------ results */

static enum classic_status classic_status_of(struct slice word) {
  static const struct {
    const char *word;
    enum classic_status status;
  } words[] = {
      {"done", CLASSIC_OK},
      {"id_needed", CLASSIC_MEMBER_ID_REQUIRED},
      {"unknown_group", CLASSIC_UNKNOWN_GROUP},
      {"unknown_member", CLASSIC_UNKNOWN_MEMBER},
      {"fenced_instance", CLASSIC_FENCED},
      {"wrong_generation", CLASSIC_ILLEGAL_GENERATION},
      {"inconsistent", CLASSIC_INCONSISTENT_PROTOCOL},
      {"rebalancing", CLASSIC_REBALANCING},
  };
  if (word.data == NULL) return CLASSIC_OK;
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (slice_equals_text(word, words[i].word)) return words[i].status;
  }
  return CLASSIC_FAILED;
}

enum classic_status classic_status_of_failure(const struct control_result *result) {
  if (result->status == CONTROL_REJECTED) {
    enum db_error_code code = db_error_code_of(slice_text(result->code));
    if (code == DB_ERROR_GROUP_FULL) return CLASSIC_GROUP_FULL;
    if (code == DB_ERROR_LIMIT_EXCEEDED) return CLASSIC_LIMIT_EXCEEDED;
  }
  return result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED
             ? CLASSIC_FAILED
             : CLASSIC_UNAVAILABLE;
}

static struct slice not_null(struct slice text) {
  return text.data ? text : slice_text("");
}

static void classic_read_members(struct request *request, const PGresult *rows,
                                 struct classic_result *outcome) {
  struct cursor members, instances, metadata;
  outcome->member_count = db_array_open(&members, db_get_bytes(rows, 0, CLASSIC_COLUMN_MEMBERS));
  db_array_open(&instances, db_get_bytes(rows, 0, CLASSIC_COLUMN_INSTANCES));
  db_array_open(&metadata, db_get_bytes(rows, 0, CLASSIC_COLUMN_METADATA));
  outcome->members = arena_try_allocate(
      &request->arena, array_bytes(outcome->member_count, sizeof *outcome->members));
  if (outcome->members == NULL) outcome->member_count = 0;
  for (uint32_t i = 0; i < outcome->member_count; i++) {
    outcome->members[i] = (struct classic_member){.id = db_array_next(&members),
                                                  .instance = db_array_next(&instances),
                                                  .metadata = db_array_next(&metadata)};
  }
}

static struct classic_result classic_read_result(struct request *request, const PGresult *rows) {
  struct classic_result outcome = {
      .status = classic_status_of(db_get_bytes(rows, 0, CLASSIC_COLUMN_STATUS)),
      .member_id = not_null(db_get_bytes(rows, 0, CLASSIC_COLUMN_MEMBER_ID)),
      .generation = db_get_int8(rows, 0, CLASSIC_COLUMN_GENERATION),
      .protocol_type = db_get_bytes(rows, 0, CLASSIC_COLUMN_PROTOCOL_TYPE),
      .protocol = db_get_bytes(rows, 0, CLASSIC_COLUMN_PROTOCOL),
      .leader_id = db_get_bytes(rows, 0, CLASSIC_COLUMN_LEADER_ID),
      .skips_assignment = db_get_bool(rows, 0, CLASSIC_COLUMN_SKIPS_ASSIGNMENT),
      .assignment = not_null(db_get_bytes(rows, 0, CLASSIC_COLUMN_ASSIGNMENT)),
  };
  if (!PQgetisnull(rows, 0, CLASSIC_COLUMN_MEMBERS)) classic_read_members(request, rows, &outcome);
  return outcome;
}

/* Parks the request and returns true if the result says to wait. */
static bool classic_must_wait(struct parked *parked, const struct control_result *result) {
  if (result->status != CONTROL_OK ||
      !slice_equals_text(db_get_bytes(result->rows, 0, CLASSIC_COLUMN_STATUS), "wait")) {
    return false;
  }
  parked_wait(parked, db_get_int4(result->rows, 0, CLASSIC_COLUMN_WAIT_MS));
  return true;
}

/* ------------------------------------------------------------------ JoinGroup */

static void join_end(struct request *request, enum classic_status status) {
  const struct classic_join *join = request->state;
  join->on_done(request, &(struct classic_result){.status = status,
                                                  .member_id = not_null(join->member),
                                                  .assignment = slice_text("")});
}

static void join_on_left(struct request *request, enum classic_status status,
                         const enum classic_status *of_members) {
  (void)status;
  (void)of_members;
  join_end(request, CLASSIC_CANCELLED);
}

/* Removes a member that will never learn its id, since it would stall the rebalance. */
static void join_cancel(struct request *request) {
  const struct classic_join *join = request->state;
  if (!join->leaves_if_disconnected || join->member.length == 0) {
    join_end(request, CLASSIC_CANCELLED);
    return;
  }
  struct classic_member *member = arena_allocate_zeroed(&request->arena, sizeof *member);
  member->id = join->member;
  classic_group_leave(request, join->base.group, member, 1, join_on_left);
}

static void join_on_result(struct request *request, const struct control_result *result) {
  struct classic_join *join = request->state;
  if (result->status == CONTROL_OK) {
    join->member = not_null(db_get_bytes(result->rows, 0, CLASSIC_COLUMN_MEMBER_ID));
  }
  if (classic_must_wait(&join->base, result)) return;
  parked_end(&join->base);
  if (join->leaves_if_disconnected && (join->base.is_cancelled || request_is_abandoned(request))) {
    join_cancel(request);
    return;
  }
  if (result->status != CONTROL_OK) {
    join_end(request, classic_status_of_failure(result));
    return;
  }
  const struct classic_result outcome = classic_read_result(request, result->rows);
  join->on_done(request, &outcome);
}

static void join_query(struct request *request) {
  const struct classic_join *join = request->state;
  const char *host = arena_format(&request->arena, "/%s", request->identity->address);
  request_query(
      request, &classic_join,
      DB_VALUES(db_text(join->base.group), db_text(not_null(join->member)), db_text(join->new_id),
                db_text(join->instance), db_text(not_null(join->client_id)),
                db_text(slice_text(host)), db_number(join->session_ms),
                db_number(join->rebalance_ms), db_text(slice_text(join->format)),
                db_text(join->type), db_text(join->names), db_text(join->metadata),
                db_text(join->topics), db_number(join->needs_id), db_number(join->may_skip),
                db_number(join->initial_delay_ms)),
      join_on_result);
}

static void add_pair(struct db_array *texts, struct db_array *bytes, struct slice text,
                     struct slice value) {
  if (texts->bytes.length == 0) {
    db_array_begin(texts, DB_TEXT);
    db_array_begin(bytes, DB_BYTEA);
  }
  if (text.data == NULL) return;
  db_array_add_bytes(texts, text);
  db_array_add_bytes(bytes, value);
}

void classic_join_add_protocol(struct classic_join *join, struct slice protocol,
                               struct slice metadata) {
  add_pair(&join->protocol_names, &join->protocol_metadata, protocol, metadata);
}

void classic_join_set_topics(struct request *request, struct classic_join *join,
                             struct name_list topics, bool (*is_valid)(struct slice name)) {
  join->subscription = name_list_create(&request->arena, (int32_t)topics.count);
  for (size_t i = 0; i < topics.count; i++) {
    if (is_valid(topics.items[i])) name_list_add(&join->subscription, topics.items[i]);
  }
  join->has_subscription = true;
}

static void join_on_filtered(struct request *request, const struct control_result *result) {
  struct classic_join *join = request->state;
  if (result->status != CONTROL_OK) {
    join_end(request, classic_status_of_failure(result));
    return;
  }
  if (request->client == NULL) { /* it has disconnected */
    join_end(request, CLASSIC_CANCELLED);
    return;
  }
  if (join->has_subscription)
    join->topics = rows_text_array(request, &join->subscription, NULL).bytes;
  join->base.request = request;
  join->base.query = join_query;
  join->base.cancel = join_cancel;
  parked_begin(&join->base);
}

void classic_group_join(struct request *request, struct classic_join *join) {
  classic_join_add_protocol(join, slice_of(NULL, 0),
                            slice_of(NULL, 0)); /* initializes empty arrays */
  join->names = db_array_keep(&join->protocol_names, &request->arena);
  join->metadata = db_array_keep(&join->protocol_metadata, &request->arena);
  request->state = join;
  /* Adding a topic that the member may not read would lock the other members out of the group. */
  access_filter_topics(request, &join->subscription, join_on_filtered);
}

/* ------------------------------------------------------------------ SyncGroup */

static void sync_end(struct request *request, enum classic_status status) {
  const struct classic_sync *sync = request->state;
  sync->on_done(request, &(struct classic_result){.status = status, .assignment = slice_text("")});
}

static void sync_cancel(struct request *request) {
  sync_end(request, CLASSIC_CANCELLED);
}

static void sync_on_result(struct request *request, const struct control_result *result) {
  struct classic_sync *sync = request->state;
  if (classic_must_wait(&sync->base, result)) {
    sync->has_waited = true;
    return;
  }
  parked_end(&sync->base);
  if (result->status != CONTROL_OK) {
    sync_end(request, classic_status_of_failure(result));
    return;
  }
  struct classic_result outcome = classic_read_result(request, result->rows);
  if (sync->is_lenient && sync->has_waited && outcome.status != CLASSIC_OK) {
    sync_end(request, CLASSIC_OK);
  } else {
    sync->on_done(request, &outcome);
  }
}

static void sync_query(struct request *request) {
  const struct classic_sync *sync = request->state;
  request_query(request, sync->is_lenient ? &classic_sync_late : &classic_sync,
                DB_VALUES(db_text(sync->base.group), db_text(sync->member), db_text(sync->instance),
                          db_number(sync->generation), db_text(sync->type), db_text(sync->protocol),
                          db_text(sync->members), db_text(sync->assignments)),
                sync_on_result);
}

void classic_sync_add_assignment(struct classic_sync *sync, struct slice member,
                                 struct slice assignment) {
  add_pair(&sync->assignment_members, &sync->assignment_data, member, assignment);
}

void classic_group_sync(struct request *request, struct classic_sync *sync) {
  classic_sync_add_assignment(sync, slice_of(NULL, 0), slice_of(NULL, 0));
  sync->members = db_array_keep(&sync->assignment_members, &request->arena);
  sync->assignments = db_array_keep(&sync->assignment_data, &request->arena);
  sync->base.request = request;
  sync->base.query = sync_query;
  sync->base.cancel = sync_cancel;
  request->state = sync;
  parked_begin(&sync->base);
}

/* ------------------------------------------------------------------ Heartbeat */

struct classic_heartbeat {
  uint64_t changes; /* heartbeats_changes() before the query */
  struct slice group, member, instance;
  void (*on_done)(struct request *request, enum classic_status status);
};

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  const struct classic_heartbeat *heartbeat = request->state;
  if (result->status != CONTROL_OK) {
    heartbeat->on_done(request, classic_status_of_failure(result));
    return;
  }
  enum classic_status status = classic_status_of(db_get_bytes(result->rows, 0, HEARTBEAT_STATUS));
  if (status == CLASSIC_OK && !db_is_null(result->rows, 0, HEARTBEAT_GENERATION)) {
    heartbeats_learn(request->front_end->services.heartbeats, heartbeat->changes, heartbeat->group,
                     heartbeat->member, heartbeat->instance,
                     db_get_int8(result->rows, 0, HEARTBEAT_GROUP_ID),
                     db_get_int8(result->rows, 0, HEARTBEAT_GENERATION));
  }
  heartbeat->on_done(request, status);
}

void classic_group_heartbeat(struct request *request, struct slice group, struct slice member,
                             struct slice instance, int64_t generation,
                             void (*on_done)(struct request *request, enum classic_status status)) {
  struct heartbeats *heartbeats = request->front_end->services.heartbeats;
  int64_t current;
  if (heartbeats_accept(heartbeats, group, member, instance, &generation, &current)) {
    on_done(request, CLASSIC_OK);
    return;
  }
  struct classic_heartbeat *heartbeat = arena_allocate(&request->arena, sizeof *heartbeat);
  *heartbeat =
      (struct classic_heartbeat){heartbeats_changes(heartbeats), group, member, instance, on_done};
  request->state = heartbeat;
  request_query(
      request, &classic_heartbeat,
      DB_VALUES(db_text(group), db_text(member), db_text(instance), db_number(generation)),
      heartbeat_on_result);
}

/* ------------------------------------------------------------------ LeaveGroup */

struct classic_leave {
  void *state; /* the request's previous state */
  uint32_t count;
  void (*on_done)(struct request *request, enum classic_status status,
                  const enum classic_status *of_members);
};

static void leave_on_result(struct request *request, const struct control_result *result) {
  const struct classic_leave *leave = request->state;
  request->state = leave->state;
  if (result->status != CONTROL_OK) {
    leave->on_done(request, classic_status_of_failure(result), NULL);
    return;
  }
  enum classic_status *statuses =
      arena_try_allocate(&request->arena, array_bytes(leave->count + 1, sizeof *statuses));
  if (statuses == NULL) {
    const struct control_result failure = request_limit_result(request);
    leave->on_done(request, classic_status_of_failure(&failure), NULL);
    return;
  }
  struct cursor words;
  db_array_open(&words, db_get_bytes(result->rows, 0, ONLY_COLUMN));
  for (uint32_t i = 0; i < leave->count; i++)
    statuses[i] = classic_status_of(db_array_next(&words));
  leave->on_done(request, CLASSIC_OK, statuses);
}

void classic_group_leave(struct request *request, struct slice group,
                         const struct classic_member *members, uint32_t count,
                         void (*on_done)(struct request *request, enum classic_status status,
                                         const enum classic_status *of_members)) {
  struct db_array ids = {0}, instances = {0};
  db_array_begin(&ids, DB_TEXT);
  db_array_begin(&instances, DB_TEXT);
  for (uint32_t i = 0; i < count; i++) {
    db_array_add_bytes(&ids, members[i].id);
    if (members[i].instance.data) {
      db_array_add_bytes(&instances, members[i].instance);
    } else {
      db_array_add_null(&instances);
    }
  }
  struct classic_leave *leave = arena_allocate(&request->arena, sizeof *leave);
  *leave = (struct classic_leave){.state = request->state, .count = count, .on_done = on_done};
  request->state = leave;
  request_query(request, &classic_leave,
                DB_VALUES(db_text(group), db_text(db_array_keep(&ids, &request->arena)),
                          db_text(db_array_keep(&instances, &request->arena))),
                leave_on_result);
}

/* ------------------------------------------------------------------ names */

#define NAME_LENGTH 1000u

bool classic_name_is_valid(struct slice name) {
  return name.length <= NAME_LENGTH && text_is_storable(name);
}

bool classic_new_uuid(struct message_uuid *uuid) {
  uint8_t *bytes = uuid->bytes;
  if (getrandom(bytes, sizeof uuid->bytes, 0) != sizeof uuid->bytes) return false;
  bytes[6] = (uint8_t)((bytes[6] & 0x0F) | 0x40);
  bytes[8] = (uint8_t)((bytes[8] & 0x3F) | 0x80);
  return true;
}

struct slice classic_new_member_id(struct request *request, struct slice name) {
  struct message_uuid generated;
  if (!classic_new_uuid(&generated)) return slice_of(NULL, 0);
  char uuid[HEX_UUID_SIZE];
  hex_format_uuid(uuid, generated.bytes);
  if (name.length + sizeof uuid > NAME_LENGTH) name = slice_text("member");
  return slice_text(arena_format(&request->arena, "%.*s-%s", SLICE_PRINT(name), uuid));
}
