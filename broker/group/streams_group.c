#include "group/streams_group.h"

#include "base/hash.h"
#include "base/json_scan.h"
#include "group/classic_group.h"
#include "group/heartbeats.h"
#include "group/streams_json.h"
#include "group/streams_topology.h"
#include "server/access.h"
#include "server/rows.h"

/* ------------------------------------------------------------------ heartbeats */

static CONTROL_STATEMENT(
    streams_heartbeat_statement,
    .base.sql =
        "SELECT status, reason, group_id, epoch, is_settled, response::text FROM "
        "pgcursus_internal.streams_group_heartbeat($1, $2, $3, $4, $5::jsonb)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT},
    /* A retry would not know that the first attempt changed the assignment. A late heartbeat
     * would release the tasks that the member has received since. */
    .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_exclusive = true);
enum heartbeat_column {
  HEARTBEAT_STATUS,
  HEARTBEAT_REASON,
  HEARTBEAT_GROUP_ID,
  HEARTBEAT_EPOCH,
  HEARTBEAT_IS_SETTLED,
  HEARTBEAT_RESPONSE,
};

static const char *const status_names[STREAMS_STATUS_COUNT] = {
    [STREAMS_STALE_TOPOLOGY] = "stale_topology",
    [STREAMS_MISSING_SOURCE_TOPICS] = "missing_source_topics",
    [STREAMS_INCORRECTLY_PARTITIONED_TOPICS] = "incorrectly_partitioned_topics",
    [STREAMS_MISSING_INTERNAL_TOPICS] = "missing_internal_topics",
    [STREAMS_SHUTDOWN_APPLICATION] = "shutdown_application",
    [STREAMS_ASSIGNMENT_DELAYED] = "assignment_delayed",
    [STREAMS_MISSING_CLIENT_TAGS] = "missing_client_tags",
};

/* The request's state. */
struct heartbeat_call {
  struct streams_heartbeat heartbeat;
  struct slice fields;      /* JSON */
  struct slice fingerprint; /* see heartbeats_accept_reconciled() */
  uint64_t changes;         /* heartbeats_changes() before the query */
  struct streams_result result;
  streams_heartbeat_done *on_done;
};

static void heartbeat_finish(struct request *request, enum consumer_status status,
                             const char *reason) {
  struct heartbeat_call *call = request->state;
  call->result.status = status;
  call->result.reason = reason;
  call->on_done(request, &call->result);
}

static void heartbeat_on_created(struct request *request, const char *failure) {
  struct heartbeat_call *call = request->state;
  struct slice *detail = &call->result.statuses[STREAMS_MISSING_INTERNAL_TOPICS];
  if (failure) {
    *detail = slice_text(arena_format(&request->arena, "%.*s; %s", SLICE_PRINT(*detail), failure));
  }
  heartbeat_finish(request, CONSUMER_OK, NULL);
}

/* Fills in the result, and returns the internal topics to create. */
static struct streams_internal_topics heartbeat_decode(struct arena *arena, struct slice json,
                                                       struct streams_result *result) {
  struct json_object *response = json_scan_parse_own(json);
  struct json_object *statuses = json_object_object_get(response, "statuses");
  for (int i = 0; i < STREAMS_STATUS_COUNT; i++) {
    result->statuses[i] = streams_json_text(arena, statuses, status_names[i]);
  }
  result->heartbeat_interval_ms = streams_json_int(response, "heartbeat_interval_ms");
  result->endpoint_epoch = streams_json_int(response, "endpoint_epoch");
  result->assigned.active = streams_json_partitions(arena, response, "active");
  result->assigned.standby = streams_json_partitions(arena, response, "standby");
  result->hosts = streams_json_hosts(arena, response, "endpoints");
  struct streams_internal_topics missing = streams_json_topics(arena, response, "missing_topics");
  json_object_put(response);
  return missing;
}

static void heartbeat_on_applied(struct request *request, const PGresult *rows) {
  struct heartbeat_call *call = request->state;
  const struct streams_result *result = &call->result;
  const struct streams_internal_topics missing =
      heartbeat_decode(&request->arena, db_get_bytes(rows, 0, HEARTBEAT_RESPONSE), &call->result);
  if (db_get_bool(rows, 0, HEARTBEAT_IS_SETTLED) && result->assigned.active.count < 0 &&
      result->hosts.count < 0) {
    heartbeats_learn_reconciled(request->front_end->services.heartbeats, call->changes,
                                call->heartbeat.group, call->heartbeat.member, call->fingerprint,
                                db_get_int8(rows, 0, HEARTBEAT_GROUP_ID), result->epoch,
                                result->heartbeat_interval_ms);
  }
  streams_topics_create(request, missing, heartbeat_on_created);
}

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  struct heartbeat_call *call = request->state;
  const struct streams_heartbeat *heartbeat = &call->heartbeat;
  struct arena *arena = &request->arena;
  if (result->status != CONTROL_OK) {
    const struct consumer_membership failure = consumer_failure(arena, result);
    heartbeat_finish(request, failure.status, failure.reason);
    return;
  }
  struct slice status = db_get_bytes(result->rows, 0, HEARTBEAT_STATUS);
  struct slice reason = db_get_bytes(result->rows, 0, HEARTBEAT_REASON);
  call->result.epoch = (int32_t)db_get_int8(result->rows, 0, HEARTBEAT_EPOCH);
  /* After a join or a leave, the next heartbeat of another member may overtake the notification. */
  if (heartbeat->epoch <= 0) {
    heartbeats_forget_group(request->front_end->services.heartbeats, heartbeat->group);
  }
  if (reason.data) {
    bool is_topology = slice_equals_text(status, "invalid_topology");
    heartbeat_finish(request, is_topology ? CONSUMER_INVALID_TOPOLOGY : CONSUMER_INVALID_REQUEST,
                     arena_copy_text(arena, reason));
  } else if (status.data) {
    const struct consumer_membership rejection =
        consumer_rejection(arena, status, heartbeat->group, heartbeat->member, heartbeat->epoch);
    heartbeat_finish(request, rejection.status, rejection.reason);
  } else if (heartbeat->epoch < 0) {
    heartbeat_finish(request, CONSUMER_OK, NULL);
  } else {
    heartbeat_on_applied(request, result->rows);
  }
}

static void heartbeat_query(struct request *request) {
  struct heartbeat_call *call = request->state;
  const struct streams_heartbeat *heartbeat = &call->heartbeat;
  call->changes = heartbeats_changes(request->front_end->services.heartbeats);
  request_query(
      request, &streams_heartbeat_statement,
      DB_VALUES(db_text(heartbeat->group), db_text(heartbeat->member), db_text(heartbeat->instance),
                db_number(heartbeat->epoch), db_text(call->fields)),
      heartbeat_on_result);
}

static void heartbeat_on_access(struct request *request, const struct access_result *access) {
  const struct heartbeat_call *call = request->state;
  struct arena *arena = &request->arena;
  if (access->outcome == ACCESS_GRANTED) {
    heartbeat_query(request);
  } else if (access->outcome == ACCESS_UNDECIDED) {
    heartbeat_finish(request, CONSUMER_UNAVAILABLE, "authorization is temporarily unavailable");
  } else if (access->outcome == ACCESS_TOPIC_DENIED) {
    heartbeat_finish(request, CONSUMER_TOPIC_DENIED,
                     arena_format(arena, "permission denied to subscribe to topic \"%.*s\"",
                                  SLICE_PRINT(access->topic)));
  } else {
    heartbeat_finish(request, CONSUMER_GROUP_DENIED,
                     arena_format(arena, "permission denied for streams group \"%.*s\"",
                                  SLICE_PRINT(call->heartbeat.group)));
  }
}

/* A joining member subscribes to all topics of its topology. */
static void heartbeat_join(struct request *request) {
  const struct streams_heartbeat *heartbeat = &((struct heartbeat_call *)request->state)->heartbeat;
  const char *error = streams_topology_check(&request->arena, &heartbeat->topology);
  if (error) {
    heartbeat_finish(request, CONSUMER_INVALID_TOPOLOGY, error);
    return;
  }
  const struct name_list topics = streams_topology_topics(&request->arena, &heartbeat->topology);
  const struct access_claim claim = {
      .topics = topics.items, .topic_count = topics.count, .group = heartbeat->group};
  access_check(request, &claim, heartbeat_on_access);
}

/* Returns NULL or an error message. */
static const char *heartbeat_check(struct arena *arena, const struct streams_heartbeat *heartbeat) {
  const struct {
    const char *name;
    struct slice value;
    bool is_required;
  } ids[] = {{"group ID", heartbeat->group, true},
             {"member ID", heartbeat->member, true},
             {"instance ID", heartbeat->instance, heartbeat->epoch == CONSUMER_STATIC_LEAVE_EPOCH},
             {"rack ID", heartbeat->details.rack_id, false}};
  for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
    if (!ids[i].is_required && ids[i].value.data == NULL) continue;
    if (ids[i].value.length > 0 && classic_name_is_valid(ids[i].value)) continue;
    return arena_format(arena, "invalid %s: expected 1 to 1000 bytes of UTF-8 without NUL",
                        ids[i].name);
  }
  if (heartbeat->epoch >= CONSUMER_STATIC_LEAVE_EPOCH) return NULL;
  return arena_format(arena, "invalid member epoch %d: expected at least %d", heartbeat->epoch,
                      CONSUMER_STATIC_LEAVE_EPOCH);
}

/* A settled member that repeats its previous heartbeat needs no query. */
static void heartbeat_stay(struct request *request) {
  struct heartbeat_call *call = request->state;
  const struct streams_heartbeat *heartbeat = &call->heartbeat;
  call->fingerprint = slice_text(arena_format(
      &request->arena, "streams %llx %llx", (unsigned long long)hash_fnv1a64(call->fields),
      (unsigned long long)hash_fnv1a64(heartbeat->instance)));
  if (!heartbeats_accept_reconciled(request->front_end->services.heartbeats, heartbeat->group,
                                    heartbeat->member, call->fingerprint, heartbeat->epoch,
                                    &call->result.heartbeat_interval_ms)) {
    heartbeat_query(request);
    return;
  }
  call->result.epoch = heartbeat->epoch;
  call->result.endpoint_epoch = heartbeat->endpoint_epoch;
  heartbeat_finish(request, CONSUMER_OK, NULL);
}

void streams_group_heartbeat(struct request *request, const struct streams_heartbeat *heartbeat,
                             streams_heartbeat_done *on_done) {
  struct heartbeat_call *call = arena_allocate(&request->arena, sizeof *call);
  *call = (struct heartbeat_call){
      .heartbeat = *heartbeat,
      .result = {.assigned = {.active.count = -1, .standby.count = -1}, .hosts.count = -1},
      .on_done = on_done};
  request->state = call;
  const char *error = heartbeat_check(&request->arena, heartbeat);
  if (!error) error = streams_json_write_heartbeat(request, heartbeat, &call->fields);
  if (error) {
    heartbeat_finish(request, CONSUMER_INVALID_REQUEST, error);
  } else if (heartbeat->epoch == CONSUMER_JOIN_EPOCH) {
    heartbeat_join(request);
  } else {
    heartbeat_stay(request);
  }
}

/* ------------------------------------------------------------------ descriptions */

static CONTROL_STATEMENT(describe_streams_groups,
                         .base.sql =
                             "SELECT name, state, description::text "
                             "FROM pgcursus_internal.describe_streams_groups($1)",
                         .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum group_column { GROUP_NAME, GROUP_STATE, GROUP_DESCRIPTION };

void streams_groups_describe(struct request *request, struct name_list names,
                             request_callback on_done) {
  request_query(request, &describe_streams_groups,
                DB_VALUES(rows_text_array(request, &names, NULL)), on_done);
}

struct streams_group_views streams_groups_decode(struct request *request,
                                                 const struct control_result *result) {
  struct streams_group_views groups;
  if (!ROWS_ALLOCATE(request, groups, result->rows)) return groups;
  for (int row = 0; row < PQntuples(result->rows); row++) {
    struct streams_group_view *group = &groups.items[row];
    *group = (struct streams_group_view){.name = db_get_bytes(result->rows, row, GROUP_NAME),
                                         .state = db_get_bytes(result->rows, row, GROUP_STATE)};
    if (request->exceeded) continue;
    struct json_object *description =
        json_scan_parse_own(db_get_bytes(result->rows, row, GROUP_DESCRIPTION));
    streams_json_read_group(&request->arena, description, group);
    json_object_put(description);
    const struct name_list topics = streams_topology_topics(&request->arena, &group->topology);
    for (size_t i = 0; i < topics.count && !group->is_hidden; i++) {
      group->is_hidden = !access_allows(request, ON_TOPIC, topics.items[i]);
    }
  }
  return groups;
}
