#include "group/consumer_group.h"

#include "base/hash.h"
#include "base/regex.h"
#include "base/text.h"
#include "db/error_code.h"
#include "group/classic_group.h"
#include "group/heartbeats.h"
#include "server/access.h"
#include "server/client.h"
#include "server/request_audit.h"
#include "server/rows.h"

#define MAX_REGEX_BYTES 32767u
/* The work that matching all topic names may take. */
#define REGEX_STEPS 1000000
#define REGEX_STEPS_PER_TOPIC 2000

static CONTROL_STATEMENT(
    heartbeat_statement,
    .base.sql =
        "SELECT status, group_id, epoch, interval_ms, pgcursus_internal.salted_log_ids(log_ids), "
        "partitions, has_changed, differs, is_reconciled, regex, all_topics FROM "
        "pgcursus_internal.consumer_group_heartbeat("
        "$1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4,
                   DB_TEXT_ARRAY, DB_TEXT, DB_TEXT, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8,
                   DB_TEXT_ARRAY},
    /* It is not repeatable: a retry would not know that the first attempt changed the assignment.
     * After an error, a client asks for its assignment again. A late heartbeat would release the
     * partitions that the member has received since. */
    .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_exclusive = true);
enum heartbeat_column {
  HEARTBEAT_STATUS,
  HEARTBEAT_GROUP_ID,
  HEARTBEAT_EPOCH,
  HEARTBEAT_INTERVAL_MS,
  HEARTBEAT_LOG_IDS,
  HEARTBEAT_PARTITIONS,
  HEARTBEAT_HAS_CHANGED,
  HEARTBEAT_DIFFERS,
  HEARTBEAT_IS_RECONCILED,
  HEARTBEAT_REGEX,
  HEARTBEAT_ALL_TOPICS,
};

struct heartbeat_call {
  struct consumer_heartbeat given;
  consumer_done *on_done;
  struct slice owned_log_ids, owned_partitions; /* PostgreSQL arrays; null: not reported */
  struct slice fingerprint;                     /* of the optional fields */
  uint64_t changes;                             /* heartbeats_changes() before the query */
  int64_t catalog_version;                      /* likewise */
  struct name_list allowed;                     /* the subscribed topics that it may use */
  /* While a regular expression is resolved: */
  const struct regex *regex;
  struct name_list matches; /* `items` is NULL until then */
  bool has_given_up;
};

static struct heartbeats *heartbeats_of(const struct request *request) {
  return request->front_end->services.heartbeats;
}

static void heartbeat_fail(struct request *request, enum consumer_status status,
                           const char *reason) {
  const struct heartbeat_call *call = request->state;
  call->on_done(request, &(struct consumer_membership){.status = status, .reason = reason});
}

struct consumer_membership consumer_failure(struct arena *arena,
                                            const struct control_result *result) {
  enum classic_status status = classic_status_of_failure(result);
  if (status == CLASSIC_UNAVAILABLE) {
    return (struct consumer_membership){.status = CONSUMER_UNAVAILABLE,
                                        .reason = "the database is temporarily unavailable"};
  }
  const struct db_error error = db_error_parse(result->code, result->detail, arena);
  const char *reason = (const char *)db_error_field(&error, "reason").data;
  return (struct consumer_membership){
      .status = status == CLASSIC_GROUP_FULL       ? CONSUMER_GROUP_FULL
                : status == CLASSIC_LIMIT_EXCEEDED ? CONSUMER_LIMIT_EXCEEDED
                                                   : CONSUMER_FAILED,
      .reason = reason ? reason : "the group coordinator failed: see the broker's log"};
}

static void heartbeat_fail_query(struct request *request, const struct control_result *result) {
  const struct consumer_membership failure = consumer_failure(&request->arena, result);
  heartbeat_fail(request, failure.status, failure.reason);
}

/* ------------------------------------------------------------------ regular expressions */

static void heartbeat_query(struct request *request);

/* Runs on a worker thread. */
static void regex_run(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct heartbeat_call *call = request->state;
  struct name_list *names = &call->matches;
  struct regex_budget budget = {.steps = REGEX_STEPS + REGEX_STEPS_PER_TOPIC * names->count,
                                .cancellation = &request->cancellation};
  size_t kept = 0;
  for (size_t i = 0; i < names->count && !call->has_given_up; i++) {
    enum regex_result result = regex_match(call->regex, names->items[i], &budget);
    if (result == REGEX_MATCH) names->items[kept++] = names->items[i];
    call->has_given_up = result == REGEX_GAVE_UP;
  }
  names->count = kept;
}

static void regex_on_matched(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct heartbeat_call *call = request->state;
  if (!call->has_given_up) {
    heartbeat_query(request);
  } else if (cancellation_is_due(&request->cancellation)) {
    heartbeat_fail(request, CONSUMER_UNAVAILABLE, "matching the topic names was cancelled");
  } else {
    heartbeat_fail(request, CONSUMER_INVALID_REGEX,
                   "the regular expression takes too many steps to match the topic names");
  }
}

static void regex_on_filtered(struct request *request, const struct control_result *result) {
  audit_forget_refusals(request);
  if (result->status != CONTROL_OK) {
    heartbeat_fail_query(request, result);
    return;
  }
  request->job = (struct worker_job){.run = regex_run, .done = regex_on_matched};
  worker_pool_submit(request->front_end->services.schema_workers, &request->job);
}

/* Finds the topics that the member may subscribe to and that match, and repeats the query. Other
 * topics are not matched, because running out of steps would reveal their names. */
static void regex_resolve(struct request *request, struct slice pattern, struct slice all_topics) {
  struct heartbeat_call *call = request->state;
  call->regex = regex_compile(&request->arena, pattern, REGEX_KAFKA);
  if (call->regex == NULL) {
    heartbeat_fail(
        request, CONSUMER_INVALID_REGEX,
        arena_format(&request->arena, "invalid regular expression \"%.*s\"", SLICE_PRINT(pattern)));
    return;
  }
  call->matches = rows_array_to_names(&request->arena, all_topics);
  access_filter_topics(request, &call->matches, regex_on_filtered);
}

/* ------------------------------------------------------------------ the query */

struct consumer_assignment consumer_assignment_decode(struct arena *arena, struct slice log_ids,
                                                      struct slice partitions, struct slice names) {
  struct cursor log_cursor, partition_cursor, name_cursor;
  uint32_t count = db_array_open(&log_cursor, log_ids);
  db_array_open(&partition_cursor, partitions);
  bool has_names = db_array_open(&name_cursor, names) > 0;
  int32_t *numbers = arena_try_allocate(arena, array_bytes(count, sizeof *numbers));
  struct consumer_assignment assignment = {
      .topics = arena_try_allocate(arena, array_bytes(count, sizeof *assignment.topics))};
  if (assignment.topics == NULL) return assignment;
  struct assigned_topic *topic = NULL;
  for (uint32_t i = 0; i < count; i++) {
    int64_t log_id = db_array_next_int8(&log_cursor);
    struct slice name = has_names ? db_array_next(&name_cursor) : slice_of(NULL, 0);
    if (topic == NULL || topic->salted_log_id != log_id) {
      topic = &assignment.topics[assignment.topic_count++];
      *topic =
          (struct assigned_topic){.salted_log_id = log_id, .name = name, .partitions = &numbers[i]};
    }
    topic->partitions[topic->partition_count++] = db_array_next_int4(&partition_cursor);
  }
  return assignment;
}

struct consumer_membership consumer_rejection(struct arena *arena, struct slice word,
                                              struct slice group, struct slice member,
                                              int64_t epoch) {
  static const struct {
    const char *word;
    enum consumer_status status;
    const char *reason;
  } rejections[] = {
      {"unknown_group", CONSUMER_UNKNOWN_GROUP, "the group does not exist"},
      {"wrong_type", CONSUMER_WRONG_GROUP_TYPE,
       "the group is of another type, and cannot be converted"},
      {"unknown_member", CONSUMER_UNKNOWN_MEMBER, "the group has no such member"},
      {"fenced_epoch", CONSUMER_FENCED_EPOCH,
       "the epoch is not current; the member must abandon its partitions and rejoin"},
      {"fenced_instance", CONSUMER_FENCED_INSTANCE, "its instance ID belongs to another member"},
      {"unreleased_instance", CONSUMER_UNRELEASED_INSTANCE,
       "another member has the same instance ID and has not left"},
      {NULL, CONSUMER_FAILED, "unknown status"},
  };
  size_t i = 0;
  while (rejections[i].word && !slice_equals_text(word, rejections[i].word)) i++;
  return (struct consumer_membership){
      .status = rejections[i].status,
      .reason = arena_format(
          arena, "heartbeat of member \"%.*s\" with epoch %lld in group \"%.*s\" rejected: %s",
          SLICE_PRINT(member), (long long)epoch, SLICE_PRINT(group), rejections[i].reason)};
}

static void heartbeat_on_result(struct request *request, const struct control_result *result) {
  const struct heartbeat_call *call = request->state;
  const struct consumer_heartbeat *given = &call->given;
  if (result->status != CONTROL_OK) {
    heartbeat_fail_query(request, result);
    return;
  }
  const PGresult *rows = result->rows;
  struct slice status = db_get_bytes(rows, 0, HEARTBEAT_STATUS);
  if (slice_equals_text(status, "regex_needed")) {
    regex_resolve(request, db_get_bytes(rows, 0, HEARTBEAT_REGEX),
                  db_get_bytes(rows, 0, HEARTBEAT_ALL_TOPICS));
    return;
  }
  if (status.data) {
    const struct consumer_membership rejection =
        consumer_rejection(&request->arena, status, given->group, given->member, given->epoch);
    call->on_done(request, &rejection);
    return;
  }
  struct consumer_membership member = {.epoch = db_get_int8(rows, 0, HEARTBEAT_EPOCH)};
  /* After a join or a leave, the next heartbeat of another member may overtake the notification. */
  if (given->epoch <= 0) heartbeats_forget_group(heartbeats_of(request), given->group);
  if (given->epoch < 0) {
    call->on_done(request, &member);
    return;
  }
  member.heartbeat_interval_ms = db_get_int4(rows, 0, HEARTBEAT_INTERVAL_MS);
  member.has_assignment = given->epoch == CONSUMER_JOIN_EPOCH || given->wants_assignment ||
                          db_get_bool(rows, 0, HEARTBEAT_HAS_CHANGED) ||
                          (given->wants_it_if_unowned && db_get_bool(rows, 0, HEARTBEAT_DIFFERS));
  if (member.has_assignment) {
    member.assignment =
        consumer_assignment_decode(&request->arena, db_get_bytes(rows, 0, HEARTBEAT_LOG_IDS),
                                   db_get_bytes(rows, 0, HEARTBEAT_PARTITIONS), slice_of(NULL, 0));
  } else if (db_get_bool(rows, 0, HEARTBEAT_IS_RECONCILED)) {
    heartbeats_learn_reconciled(heartbeats_of(request), call->changes, given->group, given->member,
                                call->fingerprint, db_get_int8(rows, 0, HEARTBEAT_GROUP_ID),
                                member.epoch, member.heartbeat_interval_ms);
  }
  call->on_done(request, &member);
}

static void heartbeat_query(struct request *request) {
  const struct heartbeat_call *call = request->state;
  const struct consumer_heartbeat *given = &call->given;
  const char *host = arena_format(&request->arena, "/%s", request->identity->address);
  request_query(
      request, &heartbeat_statement,
      DB_VALUES(db_text(given->group), db_text(given->member), db_number(given->epoch),
                db_text(given->instance_id), db_text(given->rack_id),
                db_text(request->client_id.data ? request->client_id : slice_text("")),
                db_text(slice_text(host)),
                db_number_if(given->rebalance_timeout_ms >= 0, given->rebalance_timeout_ms),
                rows_text_array(request, given->topic_count >= 0 ? &call->allowed : NULL, NULL),
                db_text(given->regex), db_text(given->assignor), db_text(call->owned_log_ids),
                db_text(call->owned_partitions), db_number(call->catalog_version),
                rows_text_array(request, call->matches.items ? &call->matches : NULL, NULL)),
      heartbeat_on_result);
}

/* The filter keeps the order, so the first difference is a denied topic. */
static void heartbeat_on_filtered(struct request *request, const struct control_result *result) {
  const struct heartbeat_call *call = request->state;
  if (result->status != CONTROL_OK) {
    heartbeat_fail_query(request, result);
    return;
  }
  for (int32_t i = 0; i < call->given.topic_count; i++) {
    struct slice name = call->given.topics[i];
    if ((size_t)i < call->allowed.count && slice_equals(call->allowed.items[i], name)) continue;
    heartbeat_fail(request, CONSUMER_TOPIC_DENIED,
                   arena_format(&request->arena, "permission denied to subscribe to topic \"%.*s\"",
                                SLICE_PRINT(name)));
    return;
  }
  heartbeat_query(request);
}

/* ------------------------------------------------------------------ validation */

/* Returns NULL, or the error message for a name that is present but empty or invalid. */
static const char *check_name(struct arena *arena, const char *field, struct slice name) {
  if (name.data && name.length == 0) return arena_format(arena, "%s must not be empty", field);
  if (classic_name_is_valid(name)) return NULL;
  return arena_format(arena, "invalid %s: expected at most 1000 bytes of UTF-8 without NUL", field);
}

static const char *check_names(struct request *request, const struct consumer_heartbeat *given) {
  struct arena *arena = &request->arena;
  if (given->group.length == 0) return "group ID must not be empty";
  if (given->member.length == 0) return "member ID must not be empty";
  const char *reason = check_name(arena, "group ID", given->group);
  if (!reason) reason = check_name(arena, "member ID", given->member);
  if (!reason) reason = check_name(arena, "instance ID", given->instance_id);
  if (!reason) reason = check_name(arena, "rack ID", given->rack_id);
  if (!reason && request->client_id.length)
    reason = check_name(arena, "client ID", request->client_id);
  if (given->topic_count > request->config->max_topics) {
    return arena_format(arena, "subscription to %d topics exceeds max_topics (%lld)",
                        given->topic_count, (long long)request->config->max_topics);
  }
  for (int32_t i = 0; i < given->topic_count && !reason; i++) {
    if (given->topics[i].length) reason = check_name(arena, "topic name", given->topics[i]);
  }
  return reason;
}

static const char *check_epoch(struct arena *arena, const struct consumer_heartbeat *given) {
  if (given->epoch < CONSUMER_STATIC_LEAVE_EPOCH) {
    return arena_format(arena, "invalid member epoch %lld: expected at least %d",
                        (long long)given->epoch, CONSUMER_STATIC_LEAVE_EPOCH);
  }
  if (given->epoch == CONSUMER_STATIC_LEAVE_EPOCH && given->instance_id.data == NULL) {
    return "an instance ID is required with member epoch -2";
  }
  if (given->epoch != CONSUMER_JOIN_EPOCH) return NULL;
  if (given->rebalance_timeout_ms < 0) return "a rebalance timeout is required when joining";
  if (!given->reports_owned || !partition_list_is_empty(&given->owned)) {
    return "the list of owned partitions must be present and empty when joining";
  }
  if (given->topic_count < 0 && given->regex.data == NULL) {
    return "topic names or a regular expression are required when joining";
  }
  return NULL;
}

static struct consumer_membership heartbeat_check(struct request *request,
                                                  const struct consumer_heartbeat *given) {
  struct consumer_membership result = {.status = CONSUMER_INVALID_REQUEST,
                                       .reason = check_names(request, given)};
  if (!result.reason) result.reason = check_epoch(&request->arena, given);
  if (result.reason) return result;
  if (given->assignor.data && !slice_equals_text(given->assignor, "uniform") &&
      !slice_equals_text(given->assignor, "range")) {
    result.status = CONSUMER_UNSUPPORTED_ASSIGNOR;
    result.reason = arena_format(
        &request->arena, "unsupported assignor \"%.*s\": expected uniform or range",
        SLICE_PRINT(classic_name_is_valid(given->assignor) ? given->assignor : slice_text("?")));
  } else if (given->regex.length > MAX_REGEX_BYTES || !text_is_utf8(given->regex) ||
             (given->regex.length && memchr(given->regex.data, 0, given->regex.length))) {
    result.status = CONSUMER_INVALID_REGEX;
    result.reason = "invalid regular expression: expected at most 32767 bytes of UTF-8 without NUL";
  } else {
    result.status = CONSUMER_OK;
  }
  return result;
}

/* ------------------------------------------------------------------ heartbeats */

static uint64_t mix(uint64_t hash, struct slice field) {
  return hash * 1099511628211u + (field.data ? hash_fnv1a64(field) : 0);
}

/* Only a repetition of the heartbeat that PostgreSQL has seen can be accepted from memory. */
static struct slice heartbeat_fingerprint(struct arena *arena, const struct heartbeat_call *call) {
  const struct consumer_heartbeat *given = &call->given;
  const struct slice fields[] = {given->instance_id, given->rack_id,      given->regex,
                                 given->assignor,    call->owned_log_ids, call->owned_partitions};
  uint64_t hash = 0;
  for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) hash = mix(hash, fields[i]);
  for (int32_t i = 0; i < given->topic_count; i++) hash = mix(hash, given->topics[i]);
  return slice_text(arena_format(arena, "%llx %d %d", (unsigned long long)hash, given->topic_count,
                                 given->rebalance_timeout_ms));
}

void consumer_group_heartbeat(struct request *request, struct consumer_heartbeat *heartbeat,
                              consumer_done *on_done) {
  struct consumer_membership member = heartbeat_check(request, heartbeat);
  struct heartbeat_call *call = arena_allocate_zeroed(&request->arena, sizeof *call);
  if (heartbeat->reports_owned) {
    partition_list_keep(&heartbeat->owned, &request->arena, &call->owned_log_ids,
                        &call->owned_partitions);
  }
  if (member.status != CONSUMER_OK) {
    on_done(request, &member);
    return;
  }
  call->given = *heartbeat;
  call->on_done = on_done;
  call->fingerprint = heartbeat_fingerprint(&request->arena, call);
  struct heartbeats *heartbeats = heartbeats_of(request);
  if (heartbeats_accept_reconciled(heartbeats, heartbeat->group, heartbeat->member,
                                   call->fingerprint, heartbeat->epoch,
                                   &member.heartbeat_interval_ms)) {
    member.epoch = heartbeat->epoch;
    on_done(request, &member);
    return;
  }
  call->catalog_version = heartbeats_catalog_version(heartbeats);
  call->changes = heartbeats_changes(heartbeats);
  if (heartbeat->epoch < 0) call->given.topic_count = -1; /* leaving needs no access to topics */
  call->allowed = name_list_create(&request->arena, call->given.topic_count);
  for (int32_t i = 0; i < call->given.topic_count; i++) {
    name_list_add(&call->allowed, heartbeat->topics[i]);
  }
  request->state = call;
  access_filter_topics(request, &call->allowed, heartbeat_on_filtered);
}
