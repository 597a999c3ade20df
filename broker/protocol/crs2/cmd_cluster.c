/* CLUSTER_STATUS, LIST_CLUSTER, ELECT_LEADER and FIND_COORDINATOR
 * (docs/reference/crs2.md#cluster-commands). The first three query the broker list each time, so a
 * crashed broker shows immediately. */
#include <string.h>

#include "admin/cluster_status.h"
#include "admin/topic_definitions.h"
#include "base/text_json.h"
#include "base/timestamp.h"
#include "cluster/broker_registry.h"
#include "cluster/placement.h"
#include "net/endpoint.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"

/* Estimated size of a partition, and of a replica ID, in the CLUSTER_STATUS response. */
#define STATUS_PARTITION_BYTES 240
#define STATUS_REPLICA_BYTES 20

/* The results of the three queries of CLUSTER_STATUS. */
struct cluster {
  struct cluster_progress progress;
  struct registration_list registrations;
  struct cluster_partition_list partitions;
};

/* ------------------------------------------------------------------ LIST_CLUSTER */

static const char *status_of(const struct broker_registration *registration) {
  return registration->is_alive ? "active" : "inactive";
}

static struct json_object *utc_json(int64_t microseconds) {
  char text[TIMESTAMP_SIZE];
  return json_object_new_string(timestamp_format(text, microseconds / 1000000, TIMESTAMP_SECONDS));
}

static void respond_list(struct call *call, const struct control_result *result) {
  struct registration_list registrations = cluster_status_brokers(&call->request, result);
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
  cluster_status_read_brokers(&call->request, call_then(call, respond_list));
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
  const struct cluster *cluster = call->request.state;
  const struct broker_registration *leader = placement_find(
      cluster->registrations.entries, cluster->registrations.count, cluster->progress.leader);
  bool is_self =
      slice_equals_text(cluster->progress.leader, call_crs2(call)->base.services.broker_id);
  json_add_text(status, "raft_leader", leader ? leader->address : "");
  json_add_text(status, "raft_state", is_self ? "Leader" : "Follower");
  json_add_number(status, "raft_applied_index", cluster->progress.wal_position);
  json_add_number(status, "raft_commit_index", cluster->progress.wal_position);
  json_add_number(status, "raft_last_log_index", cluster->progress.wal_position);
  json_add_number(status, "raft_last_snapshot_index", 0);
  json_add_number(status, "raft_last_snapshot_term", 0);
}

/* Builds everything except the partitions. */
static struct json_object *summary_json(const struct call *call) {
  const struct cluster *cluster = call->request.state;
  int64_t partitions = (int64_t)cluster->partitions.count;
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
  const struct storage_status *storage = &cluster->progress.storage;
  if (storage->limit_bytes > 0 || storage->state != STORAGE_OK) { /* an extension */
    json_add_text(status, "storage_state", storage->state_name);
    json_add_text(status, "storage", storage->summary);
  }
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
static void append_partition(struct buffer *out, const struct cluster *cluster, size_t index,
                             struct slice replicas, struct slice status) {
  const struct cluster_partition *item = &cluster->partitions.items[index];
  struct slice topic = item->topic;
  int32_t partition = item->partition;
  const struct broker_registration *leader =
      placement_leader(cluster->registrations.entries, cluster->registrations.count, topic,
                       partition, item->preferred_broker);
  int length = (int)topic.length;
  const char *name = (const char *)topic.data;
  buffer_append_format(out,
                       "%s{\"key\":\"%.*s-%d\",\"topic\":\"%.*s\",\"partition\":%d,\"leader\":",
                       index ? "," : "", length, name, partition, length, name, partition);
  text_append_json_string(out, slice_text(leader ? leader->id : ""));
  buffer_append_format(out, ",\"leader_epoch\":%lld", (long long)item->leader_epoch);
  buffer_append_slice(out, replicas);
  buffer_append_format(out, ",\"committed_hwm\":%lld", (long long)item->end_offset);
  buffer_append_slice(out, status);
}

/* Runs on a worker thread for many partitions, so it reads only the call's own data. */
static void build_status(struct call *call, struct buffer *out) {
  const struct cluster *cluster = call->request.state;
  size_t alive = count_alive(cluster);
  struct buffer replicas = {0}, status = {0};
  append_replicas(&replicas, &cluster->registrations);
  buffer_append_format(&status, ",\"leader_available\":%s,\"under_replicated\":%s}",
                       alive ? "true" : "false",
                       alive < cluster->registrations.count ? "true" : "false");

  buffer_append_text(out, "OK cluster=");
  json_append_open(out, summary_json(call));
  buffer_append_text(out, ",\"partitions\":[");
  for (size_t i = 0; i < cluster->partitions.count; i++) {
    append_partition(out, cluster, i, buffer_slice(&replicas), buffer_slice(&status));
  }
  buffer_append_text(out, "]}");
  buffer_release(&replicas);
  buffer_release(&status);
}

static void respond_status(struct call *call, const struct control_result *result) {
  struct cluster *cluster = call->request.state;
  cluster->partitions = cluster_status_partitions(&call->request, result);
  size_t size_of_each =
      STATUS_PARTITION_BYTES + 2 * STATUS_REPLICA_BYTES * cluster->registrations.count;
  size_t expected = cluster->partitions.count * size_of_each;
  call_set_charge(call, call->request.charged + 2 * expected);
  call_reply_built(call, expected, build_status, NULL);
}

static void status_brokers_read(struct call *call, const struct control_result *result) {
  struct cluster *cluster = call->request.state;
  cluster->registrations = cluster_status_brokers(&call->request, result);
  cluster_status_read_partitions(&call->request, call_then(call, respond_status));
}

static void status_progress_read(struct call *call, const struct control_result *result) {
  struct cluster *cluster = call->request.state =
      arena_allocate_zeroed(&call->request.arena, sizeof *cluster);
  cluster->progress = cluster_status_progress(result);
  cluster_status_read_brokers(&call->request, call_then(call, status_brokers_read));
}

void handle_cluster_status(struct call *call) {
  cluster_status_read_progress(&call->request, call_then(call, status_progress_read));
}

/* ------------------------------------------------------------------ ELECT_LEADER */

static void respond_election(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  struct partition_election election = cluster_status_election(result);
  call_reply_format(call,
                    "OK topic=%.*s partition=%lld previous_leader=%.*s leader=%.*s "
                    "leader_epoch=%lld changed=%s",
                    SLICE_PRINT(given->topic), (long long)given->partition,
                    SLICE_PRINT(election.previous_leader), SLICE_PRINT(election.leader),
                    (long long)election.leader_epoch, election.changed ? "true" : "false");
}

/* The update compares the leader epoch, so one of two concurrent elections is rejected. */
static void election_partition_read(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  const struct registration_list *registrations = call->request.state;
  struct partition_states found = topic_definitions_partitions(&call->request, result);
  if (found.count == 0) {
    call_fail(call, "partition_not_found", FIELD_SLICE("topic", given->topic),
              FIELD_NUMBER(call, "partition", given->partition));
    return;
  }
  const struct broker_registration *leader =
      placement_leader(registrations->entries, registrations->count, given->topic,
                       (int32_t)given->partition, found.items->preferred_broker);
  cluster_status_elect_leader(&call->request, given->topic, given->partition, given->broker,
                              leader ? leader->id : NULL, found.items->leader_epoch,
                              call_then(call, respond_election));
}

static void election_brokers_read(struct call *call, const struct control_result *result) {
  struct registration_list *registrations = call->request.state =
      arena_allocate(&call->request.arena, sizeof *registrations);
  *registrations = cluster_status_brokers(&call->request, result);
  topic_definitions_describe(&call->request, call->arguments.topic, call->arguments.partition,
                             TOPIC_UNSET, call_then(call, election_partition_read));
}

void handle_elect_leader(struct call *call) {
  cluster_status_read_brokers(&call->request, call_then(call, election_brokers_read));
}

/* ------------------------------------------------------------------ FIND_COORDINATOR */

/* Any broker can serve any group or transaction. Choosing one by key spreads the load. */
void handle_find_coordinator(struct call *call) {
  const struct arguments *given = &call->arguments;
  const struct crs2 *crs2 = call_crs2(call);
  const char *id = "standalone", *address = call->request.endpoint->advertised;
  if (call->request.config->enabled_distribution) {
    struct registration_list registrations = broker_registry_list(
        crs2->base.services.broker_registry, call->request.endpoint, &call->request.arena);
    const struct broker_registration *registration =
        placement_choose(registrations.entries, registrations.count,
                         given->group.length ? given->group : given->transactional_id);
    id = registration ? registration->id : crs2->base.services.broker_id;
    if (registration) address = registration->address;
  }
  const char *colon = strrchr(address, ':');
  size_t host = colon ? (size_t)(colon - address) : strlen(address);
  call_reply_format(call, "OK coordinator_id=%s host=%.*s port=%s", id, (int)host, address,
                    colon ? colon + 1 : "");
}
