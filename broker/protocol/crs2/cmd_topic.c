/* LIST, DESCRIBE, METADATA and LIST_OFFSETS (CRS2 command specification, part 1, sections 2.5 to
 * 2.9). Each queries PostgreSQL, so responses are never stale. */
#include <string.h>

#include "base/text.h"
#include "cluster/broker_registry.h"
#include "cluster/placement.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "protocol/crs2/session.h"
#include "server/access.h"
#include "topic/topics.h"

/* Estimated cost of one partition in a response, in bytes. */
#define PARTITION_BYTES 100

/* Sends a response with one entry per partition, built on a worker thread if there are many. The
 * broker list is copied first for that reason. */
static void reply_partitions(struct call *call, const PGresult *rows,
                             void (*build)(struct call *call, struct buffer *out)) {
  if (PQntuples(rows) == 0) {
    call_fail(call, "topic_not_found", FIELD_SLICE("topic", call->arguments.topic));
    return;
  }
  struct registration_list *registrations =
      arena_allocate_zeroed(&call->arena, sizeof *registrations);
  if (call->config->enabled_distribution)
    *registrations = broker_registry_list(call->crs2->broker_registry, &call->arena);
  call->state = registrations;
  size_t expected = (size_t)PQntuples(rows) * PARTITION_BYTES;
  call_set_charge(call, call->charged + 2 * expected);
  call_reply_built(call, expected, build, NULL);
}

/* ------------------------------------------------------------------ LIST */

static void respond_list(struct call *call, const PGresult *rows) {
  struct buffer names = {0};
  unsigned count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct topic *topic = topic_from_list_row(rows, row);
    bool is_shown = access_allows(&call->request, TOPIC_READ_ACCESS, topic);
    topic_release(topic);
    if (!is_shown) continue;
    if (count++) buffer_append_u8(&names, ',');
    buffer_append_slice(&names, db_get_bytes(rows, row, TOPIC_LIST_NAME));
  }
  call_reply_format(call, "OK count=%u topics=%.*s", count, (int)names.length,
                    names.length ? (const char *)names.data : "");
  buffer_release(&names);
}

void handle_list(struct call *call) {
  call_query(call, &topic_list, respond_list);
}

/* ------------------------------------------------------------------ DESCRIBE */

static void add_flag(struct json_object *object, const char *name, bool flag) {
  json_object_object_add(object, name, json_object_new_boolean(flag));
}

/* Keys that are zero, empty, unset or false are omitted. */
static struct json_object *policy_json(const struct topic *topic) {
  struct json_object *policy = json_object_new_object();
  if (topic->retention_hours) json_add_number(policy, "retention_hours", topic->retention_hours);
  if (topic->retention_bytes) json_add_number(policy, "retention_bytes", topic->retention_bytes);
  json_add_text(policy, "cleanup_policy", topic->cleanup_policy);
  json_add_text(policy, "partitioner", topic->partitioner);
  json_add_text(policy, "auth_policy", topic->auth_policy);
  if (*topic->read_acl)
    json_object_object_add(policy, "read_acl", json_list_of_csv(slice_text(topic->read_acl)));
  if (*topic->write_acl)
    json_object_object_add(policy, "write_acl", json_list_of_csv(slice_text(topic->write_acl)));
  if (topic->min_in_sync_replicas) {
    json_add_number(policy, "min_in_sync_replicas", topic->min_in_sync_replicas);
  }
  if (topic->aggregate_replay) add_flag(policy, "aggregate_replay", true);
  return policy;
}

static struct json_object *definition_json(const struct topic *topic) {
  struct json_object *definition = json_object_new_object();
  json_add_text(definition, "name", topic->name);
  json_add_number(definition, "revision", topic->revision);
  json_add_number(definition, "partitions", topic->partition_count);
  json_add_number(definition, "replication_factor", topic->replication_factor);
  add_flag(definition, "idempotent", topic->idempotent);
  add_flag(definition, "event_sourcing", topic->event_sourcing);
  json_object_object_add(definition, "policy", policy_json(topic));
  return definition;
}

/* This broker is the leader if it knows of no others. */
static const char *leader_address(const struct call *call, int row) {
  const struct registration_list *registrations = call->state;
  const struct broker_registration *leader = placement_leader(
      registrations->entries, registrations->count, db_get_bytes(call->rows, row, TOPIC_NAME),
      db_get_int4(call->rows, row, TOPIC_PARTITION),
      db_get_bytes(call->rows, row, TOPIC_PREFERRED_NODE));
  return leader ? leader->address : call->crs2->advertised;
}

static void build_describe(struct call *call, struct buffer *out) {
  const PGresult *rows = call->rows;
  struct topic *topic = topic_from_row(rows, 0);
  struct json_object *response = json_object_new_object();
  json_add_text(response, "status", "OK");
  json_add_text(response, "topic", topic->name);
  json_object_object_add(response, "definition", definition_json(topic));
  topic_release(topic);
  struct buffer replicas = {0};
  const struct registration_list alone = {
      1, &(struct broker_registration){.id = call->crs2->broker_id, .is_alive = true}};
  const struct registration_list *registrations = call->state;
  append_replicas(&replicas, registrations->count ? registrations : &alone);
  json_append_open(out, response);
  buffer_append_text(out, ",\"partitions\":[");
  for (int row = 0; row < PQntuples(rows); row++) {
    long long end = (long long)db_get_int8(rows, row, TOPIC_END_OFFSET);
    buffer_append_format(out, "%s{\"id\":%d,\"leader\":", row ? "," : "",
                         db_get_int4(rows, row, TOPIC_PARTITION));
    text_append_json_string(out, slice_text(leader_address(call, row)));
    buffer_append_slice(out, buffer_slice(&replicas));
    buffer_append_format(out, ",\"leo\":%lld,\"hwm\":%lld}", end,
                         (long long)db_get_int8(rows, row, TOPIC_HIGH_WATERMARK));
  }
  buffer_append_text(out, "]}");
  buffer_release(&replicas);
}

static void respond_describe(struct call *call, const PGresult *rows) {
  reply_partitions(call, rows, build_describe);
}

void handle_describe(struct call *call) {
  call_query(call, &topic_describe, respond_describe, db_text(call->arguments.topic), DB_NULL);
}

/* ------------------------------------------------------------------ METADATA */

static const char *flag_text(bool flag) {
  return flag ? "true" : "false";
}

static void build_metadata(struct call *call, struct buffer *out) {
  const PGresult *rows = call->rows;
  struct topic *topic = topic_from_row(rows, 0);
  bool has_epochs = call->config->enabled_distribution;
  buffer_append_format(out, "OK topic=%s partitions=%d leaders=", topic->name,
                       topic->partition_count);
  for (int row = 0; row < PQntuples(rows); row++) {
    buffer_append_format(out, "%s%s", row ? "," : "", leader_address(call, row));
  }
  buffer_append_text(out, " epochs=");
  for (int row = 0; row < PQntuples(rows); row++) {
    int64_t epoch = has_epochs ? db_get_int8(rows, row, TOPIC_LEADER_EPOCH) : 0;
    buffer_append_format(out, "%s%lld", row ? "," : "", (long long)epoch);
  }
  buffer_append_format(
      out,
      " revision=%lld replication_factor=%d idempotent=%s event_sourcing=%s cleanup_policy=%s "
      "partitioner=%s auth_policy=%s read_acl=%s write_acl=%s retention_hours=%lld "
      "retention_bytes=%lld lifecycle_epoch=%lld",
      (long long)topic->revision, topic->replication_factor, flag_text(topic->idempotent),
      flag_text(topic->event_sourcing), topic->cleanup_policy, topic->partitioner,
      topic->auth_policy, topic->read_acl, topic->write_acl, (long long)topic->retention_hours,
      (long long)topic->retention_bytes, (long long)topic->lifecycle_epoch);
  topic_release(topic);
}

static void respond_metadata(struct call *call, const PGresult *rows) {
  reply_partitions(call, rows, build_metadata);
}

void handle_metadata(struct call *call) {
  call_query(call, &topic_describe, respond_metadata, db_text(call->arguments.topic), DB_NULL);
}

/* ------------------------------------------------------------------ LIST_OFFSETS */

/* Also returns the first offset appended at or after the time `since`. */
static CONTROL_STATEMENT(topic_describe_since,
                         .sql = "SELECT " TOPIC_DESCRIBE_COLUMNS
                                ", pgcursus_internal.offset_appended_at(log_id, partition,"
                                " earliest_offset, high_watermark, to_timestamp($3 / 1000.0))"
                                " FROM pgcursus_internal.describe_topic($1,$2)",
                         .types = {DB_TEXT, DB_INT4, DB_INT8}, .is_read_only = true);
enum { DESCRIBE_SINCE_OFFSET = TOPIC_HIGH_WATERMARK + 1 };

static void build_offsets(struct call *call, struct buffer *out) {
  const PGresult *rows = call->rows;
  buffer_append_format(out,
                       "OK topic=%.*s partitions=%d offsets=", SLICE_PRINT(call->arguments.topic),
                       PQntuples(rows));
  for (int row = 0; row < PQntuples(rows); row++) {
    long long end = db_get_int8(rows, row, TOPIC_END_OFFSET);
    long long hwm = db_get_int8(rows, row, TOPIC_HIGH_WATERMARK);
    buffer_append_format(out, "%sP%d:earliest=%lld:latest=%lld:leo=%lld:hwm=%lld", row ? "," : "",
                         db_get_int4(rows, row, TOPIC_PARTITION),
                         (long long)db_get_int8(rows, row, TOPIC_EARLIEST_OFFSET), hwm, end, hwm);
    if (call->arguments.since == ABSENT) continue;
    buffer_append_format(out, ":since=%lld",
                         (long long)db_get_int8(rows, row, DESCRIBE_SINCE_OFFSET));
  }
}

/* Topic and authorization errors take precedence over partition errors. */
static void respond_list_offsets(struct call *call, const PGresult *rows) {
  if (PQntuples(rows) > 0) {
    struct topic *topic = topic_from_row(rows, 0);
    bool allowed = access_allows(&call->request, TOPIC_READ_ACCESS, topic);
    int32_t partition_count = topic->partition_count;
    topic_release(topic);
    if (!allowed) {
      call_fail(call, "NOT_AUTHORIZED_FOR_TOPIC", FIELD_TEXT("operation", "read"),
                FIELD_SLICE("topic", call->arguments.topic));
      return;
    }
    if (!command_check_deferred(call, AFTER_TOPIC)) return;
    int64_t partition = call->arguments.partition;
    if (partition != ABSENT && (partition < 0 || partition >= partition_count)) {
      call_fail(call, "partition_not_found", FIELD_NUMBER(call, "partition", partition));
      return;
    }
  }
  reply_partitions(call, rows, build_offsets);
}

void handle_list_offsets(struct call *call) {
  int64_t partition = call->arguments.partition, since = call->arguments.since;
  if (since != ABSENT) {
    call_query(call, &topic_describe_since, respond_list_offsets, db_text(call->arguments.topic),
               db_number_if(partition >= 0, partition), db_number(since));
    return;
  }
  call_query(call, &topic_describe, respond_list_offsets, db_text(call->arguments.topic),
             db_number_if(partition >= 0, partition));
}
