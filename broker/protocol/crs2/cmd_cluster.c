/* CLUSTER_STATUS, LIST_CLUSTER, ELECT_LEADER and FIND_COORDINATOR (CRS2 command specification, part
 * 1, sections 2.10 and 2.11). The first three query the broker list each time, so a crashed broker
 * shows immediately. */
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "cluster/broker_registry.h"
#include "cluster/placement.h"
#include "db/control.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "topic/topics.h"

/* Estimated size of a partition, and of a replica ID, in the CLUSTER_STATUS response. */
#define STATUS_PARTITION_BYTES 240
#define STATUS_REPLICA_BYTES 20

static CONTROL_STATEMENT(
    cluster_state, .sql = "SELECT wal_position, leader FROM pgcursus_internal.cluster_state()",
    .is_read_only = true);
static CONTROL_STATEMENT(cluster_partitions,
                         .sql =
                             "SELECT topic, partition, leader_epoch, preferred_broker, end_offset"
                             " FROM pgcursus_internal.cluster_partitions()",
                         .is_read_only = true);
enum cluster_partition_column {
  CLUSTER_PARTITION_TOPIC,
  CLUSTER_PARTITION_NUMBER,
  CLUSTER_PARTITION_LEADER_EPOCH,
  CLUSTER_PARTITION_PREFERRED_NODE,
  CLUSTER_PARTITION_END_OFFSET,
};
static CONTROL_STATEMENT(elect_leader,
                         .sql =
                             "SELECT previous_leader, leader, leader_epoch, changed"
                             " FROM pgcursus_internal.elect_leader($1,$2,$3,$4,$5)",
                         .types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_INT8});

/* Results of the earlier queries of CLUSTER_STATUS. */
struct cluster {
  struct registration_list registrations;
  int64_t wal_position;
  struct slice leader; /* ID of the housekeeping leader; empty if unknown */
};

/* ------------------------------------------------------------------ LIST_CLUSTER */

static const char *status_of(const struct broker_registration *registration) {
  return registration->is_alive ? "active" : "inactive";
}

static struct json_object *utc_json(int64_t microseconds) {
  char text[40];
  time_t seconds = (time_t)(microseconds / 1000000);
  struct tm parts;
  gmtime_r(&seconds, &parts);
  strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);
  return json_object_new_string(text);
}

static void respond_list(struct call *call, const PGresult *rows) {
  struct registration_list registrations = registration_list_read(rows, &call->arena);
  struct json_object *list = json_object_new_array();
  struct buffer out = {0};
  for (size_t i = 0; i < registrations.count; i++) {
    const struct broker_registration *registration = &registrations.entries[i];
    struct json_object *item = json_object_new_object();
    json_add_text(item, "id", registration->id);
    json_add_text(item, "addr", registration->address);
    json_add_text(item, "client_addr", registration->address);
    json_add_text(item, "status", status_of(registration));
    json_object_object_add(item, "last_seen", utc_json(registration->last_seen));
    json_object_array_add(list, item);
  }
  buffer_append_text(&out, "OK brokers=");
  json_append(&out, list);
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}

void handle_list_cluster(struct call *call) {
  call_query(call, &broker_registry_query, respond_list);
}

/* ------------------------------------------------------------------ CLUSTER_STATUS */

static struct json_object *broker_json(const struct broker_registration *registration) {
  struct json_object *item = json_object_new_object();
  json_add_text(item, "id", registration->id);
  json_add_text(item, "status", status_of(registration));
  json_add_text(item, "addr", registration->address);
  json_add_text(item, "client_addr", registration->address);
  return item;
}

static size_t count_alive(const struct cluster *cluster) {
  size_t alive = 0;
  for (size_t i = 0; i < cluster->registrations.count; i++)
    alive += cluster->registrations.entries[i].is_alive;
  return alive;
}

/* There is no Raft, so the housekeeping leader and the WAL position are reported instead. */
static void add_raft(struct json_object *status, const struct call *call) {
  const struct cluster *cluster = call->state;
  const struct broker_registration *leader =
      placement_find(cluster->registrations.entries, cluster->registrations.count, cluster->leader);
  bool is_self = slice_equals_text(cluster->leader, call->crs2->broker_id);
  json_add_text(status, "raft_leader", leader ? leader->address : "");
  json_add_text(status, "raft_state", is_self ? "Leader" : "Follower");
  json_add_number(status, "raft_applied_index", cluster->wal_position);
  json_add_number(status, "raft_commit_index", cluster->wal_position);
  json_add_number(status, "raft_last_log_index", cluster->wal_position);
  json_add_number(status, "raft_last_snapshot_index", 0);
  json_add_number(status, "raft_last_snapshot_term", 0);
}

/* Builds everything except the partitions. */
static struct json_object *summary_json(const struct call *call) {
  const struct cluster *cluster = call->state;
  int partitions = PQntuples(call->rows);
  size_t alive = count_alive(cluster);
  struct json_object *status = json_object_new_object();
  add_raft(status, call);
  json_add_number(status, "broker_count", (int64_t)cluster->registrations.count);
  json_add_number(status, "active_brokers", (int64_t)alive);
  json_add_number(status, "inactive_brokers", (int64_t)(cluster->registrations.count - alive));
  json_add_number(status, "partition_count", partitions);
  json_add_number(status, "leaderless_partitions", alive ? 0 : partitions);
  json_add_number(status, "under_replicated_partitions",
                  alive < cluster->registrations.count ? partitions : 0);
  struct json_object *brokers = json_object_new_array();
  for (size_t i = 0; i < cluster->registrations.count; i++) {
    json_object_array_add(brokers, broker_json(&cluster->registrations.entries[i]));
  }
  json_object_object_add(status, "brokers", brokers);
  return status;
}

/* Every registered broker is a replica of every partition, and live brokers are in sync. */
void append_replicas(struct buffer *out, const struct registration_list *registrations) {
  struct json_object *all = json_object_new_array(), *alive = json_object_new_array();
  for (size_t i = 0; i < registrations->count; i++) {
    const struct broker_registration *registration = &registrations->entries[i];
    json_object_array_add(all, json_object_new_string(registration->id));
    if (registration->is_alive)
      json_object_array_add(alive, json_object_new_string(registration->id));
  }
  buffer_append_text(out, ",\"replicas\":");
  json_append(out, all);
  buffer_append_text(out, ",\"isr\":");
  json_append(out, alive);
}

/* There may be 100,000 partitions, so they are written directly as text. Topic names need no
 * escaping. */
static void append_partition(struct buffer *out, const struct call *call, int row,
                             struct slice replicas, struct slice status) {
  const struct cluster *cluster = call->state;
  const PGresult *rows = call->rows;
  struct slice topic = db_get_bytes(rows, row, CLUSTER_PARTITION_TOPIC);
  int32_t partition = db_get_int4(rows, row, CLUSTER_PARTITION_NUMBER);
  const struct broker_registration *leader =
      placement_leader(cluster->registrations.entries, cluster->registrations.count, topic,
                       partition, db_get_bytes(rows, row, CLUSTER_PARTITION_PREFERRED_NODE));
  int length = (int)topic.length;
  const char *name = (const char *)topic.data;
  buffer_append_format(
      out, "%s{\"key\":\"%.*s-%d\",\"topic\":\"%.*s\",\"partition\":%d,\"leader\":", row ? "," : "",
      length, name, partition, length, name, partition);
  text_append_json_string(out, slice_text(leader ? leader->id : ""));
  buffer_append_format(out, ",\"leader_epoch\":%lld",
                       (long long)db_get_int8(rows, row, CLUSTER_PARTITION_LEADER_EPOCH));
  buffer_append_slice(out, replicas);
  buffer_append_format(out, ",\"committed_hwm\":%lld",
                       (long long)db_get_int8(rows, row, CLUSTER_PARTITION_END_OFFSET));
  buffer_append_slice(out, status);
}

/* Runs on a worker thread for many partitions, so it reads only the call's own data. */
static void build_status(struct call *call, struct buffer *out) {
  const struct cluster *cluster = call->state;
  size_t alive = count_alive(cluster);
  struct buffer replicas = {0}, status = {0};
  append_replicas(&replicas, &cluster->registrations);
  buffer_append_format(&status, ",\"leader_available\":%s,\"under_replicated\":%s}",
                       alive ? "true" : "false",
                       alive < cluster->registrations.count ? "true" : "false");

  buffer_append_text(out, "OK cluster=");
  json_append_open(out, summary_json(call));
  buffer_append_text(out, ",\"partitions\":[");
  for (int row = 0; row < PQntuples(call->rows); row++) {
    append_partition(out, call, row, buffer_slice(&replicas), buffer_slice(&status));
  }
  buffer_append_text(out, "]}");
  buffer_release(&replicas);
  buffer_release(&status);
}

static void respond_status(struct call *call, const PGresult *rows) {
  const struct cluster *cluster = call->state;
  size_t size_of_each =
      STATUS_PARTITION_BYTES + 2 * STATUS_REPLICA_BYTES * cluster->registrations.count;
  size_t expected = (size_t)PQntuples(rows) * size_of_each;
  call_set_charge(call, call->charged + 2 * expected);
  call_reply_built(call, expected, build_status, NULL);
}

static void status_nodes_read(struct call *call, const PGresult *rows) {
  struct cluster *cluster = call->state;
  cluster->registrations = registration_list_read(rows, &call->arena);
  call_query(call, &cluster_partitions, respond_status);
}

static void status_state_read(struct call *call, const PGresult *rows) {
  struct cluster *cluster = call->state = arena_allocate_zeroed(&call->arena, sizeof *cluster);
  cluster->wal_position = db_get_int8(rows, 0, 0);
  cluster->leader = db_get_bytes(rows, 0, 1);
  call_query(call, &broker_registry_query, status_nodes_read);
}

void handle_cluster_status(struct call *call) {
  call_query(call, &cluster_state, status_state_read);
}

/* ------------------------------------------------------------------ ELECT_LEADER */

static void respond_election(struct call *call, const PGresult *rows) {
  const struct arguments *given = &call->arguments;
  call_reply_format(call,
                    "OK topic=%.*s partition=%lld previous_leader=%.*s leader=%.*s "
                    "leader_epoch=%lld changed=%s",
                    SLICE_PRINT(given->topic), (long long)given->partition,
                    SLICE_PRINT(db_get_bytes(rows, 0, 0)), SLICE_PRINT(db_get_bytes(rows, 0, 1)),
                    (long long)db_get_int8(rows, 0, 2), db_get_bool(rows, 0, 3) ? "true" : "false");
}

/* The update compares the leader epoch, so one of two concurrent elections is rejected. */
static void election_partition_read(struct call *call, const PGresult *rows) {
  const struct arguments *given = &call->arguments;
  const struct registration_list *registrations = call->state;
  if (PQntuples(rows) == 0 || db_is_null(rows, 0, TOPIC_PARTITION)) {
    call_fail(call, "partition_not_found", FIELD_SLICE("topic", given->topic),
              FIELD_NUMBER(call, "partition", given->partition));
    return;
  }
  const struct broker_registration *leader =
      placement_leader(registrations->entries, registrations->count, given->topic,
                       (int32_t)given->partition, db_get_bytes(rows, 0, TOPIC_PREFERRED_NODE));
  call_query(call, &elect_leader, respond_election, db_text(given->topic),
             db_number(given->partition), db_text(given->broker),
             db_text(slice_text(leader ? leader->id : NULL)),
             db_number(db_get_int8(rows, 0, TOPIC_LEADER_EPOCH)));
}

static void election_nodes_read(struct call *call, const PGresult *rows) {
  struct registration_list *registrations = call->state =
      arena_allocate(&call->arena, sizeof *registrations);
  *registrations = registration_list_read(rows, &call->arena);
  call_query(call, &topic_describe, election_partition_read, db_text(call->arguments.topic),
             db_number(call->arguments.partition));
}

void handle_elect_leader(struct call *call) {
  call_query(call, &broker_registry_query, election_nodes_read);
}

/* ------------------------------------------------------------------ FIND_COORDINATOR */

/* Any broker can serve any group or transaction. Choosing one by key spreads the load. */
void handle_find_coordinator(struct call *call) {
  const struct arguments *given = &call->arguments;
  const struct crs2 *crs2 = call->crs2;
  const char *id = "standalone", *address = crs2->advertised;
  if (call->config->enabled_distribution) {
    struct registration_list registrations =
        broker_registry_list(crs2->broker_registry, &call->arena);
    const struct broker_registration *registration =
        placement_choose(registrations.entries, registrations.count,
                         given->group.length ? given->group : given->transactional_id);
    id = registration ? registration->id : crs2->broker_id;
    if (registration) address = registration->address;
  }
  const char *colon = strrchr(address, ':');
  size_t host = colon ? (size_t)(colon - address) : strlen(address);
  call_reply_format(call, "OK coordinator_id=%s host=%.*s port=%s", id, (int)host, address,
                    colon ? colon + 1 : "");
}
