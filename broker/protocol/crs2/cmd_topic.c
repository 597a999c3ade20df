/* LIST, DESCRIBE, METADATA and LIST_OFFSETS (docs/reference/crs2.md#topic-metadata). Each queries
 * PostgreSQL, so responses are never stale. */

#include <string.h>

#include "admin/topic_admin.h"
#include "admin/topic_definitions.h"
#include "base/text_json.h"
#include "cluster/broker_registry.h"
#include "cluster/placement.h"
#include "net/endpoint.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "server/access.h"
#include "topic/topics.h"

/* Estimated cost of one partition in a response, in bytes. */
#define PARTITION_BYTES 100

/* The state of a command whose response has one entry per partition. It holds everything that a
 * worker thread needs to build the response. */
struct description {
  struct topic *topic;
  struct partition_states partitions;
  struct registration_list registrations;
  bool shows_configs;
};

static void release_description(struct call *call) {
  topic_release(((struct description *)call->request.state)->topic);
}

/* Decodes the result into the call's state. For an unknown topic, fails the call and returns NULL.
 */
static struct description *take_description(struct call *call,
                                            const struct control_result *result) {
  struct topic *topic = topic_definitions_topic(result);
  if (topic == NULL) {
    call_fail(call, "topic_not_found", FIELD_SLICE("topic", call->arguments.topic));
    return NULL;
  }
  struct description *description = arena_allocate(&call->request.arena, sizeof *description);
  *description = (struct description){
      .topic = topic,
      .partitions = topic_definitions_partitions(&call->request, result),
      .shows_configs = access_shows_configs(&call->request, call->arguments.topic)};
  if (call->request.config->enabled_distribution) {
    description->registrations =
        broker_registry_list(call_crs2(call)->base.services.broker_registry, call->request.endpoint,
                             &call->request.arena);
  }
  call->request.state = description;
  call->on_free = release_description;
  return description;
}

static void reply_partitions(struct call *call,
                             void (*build)(struct call *call, struct buffer *out)) {
  const struct description *description = call->request.state;
  size_t expected = description->partitions.count * PARTITION_BYTES;
  /* Quotes can double the size of a list. */
  expected += 2 * (strlen(description->topic->read_acl) + strlen(description->topic->write_acl));
  call_set_charge(call, call->request.charged + 2 * expected);
  call_reply_built(call, expected, build, NULL);
}

/* ------------------------------------------------------------------ LIST */

static void respond_list(struct call *call, const struct control_result *result) {
  struct buffer names = {0};
  unsigned count = 0;
  struct listed_topics topics =
      topic_definitions_listed(&call->request, result, NULL, slice_of(NULL, 0));
  for (unsigned i = 0; i < topics.count; i++) {
    if (!access_allows_topic(&call->request, topics.items[i])) continue;
    if (count++) buffer_append_u8(&names, ',');
    buffer_append_text(&names, topics.items[i]->name);
  }
  listed_topics_release(topics);
  call_reply_format(call, "OK count=%u topics=%.*s", count, (int)names.length,
                    names.length ? (const char *)names.data : "");
  buffer_release(&names);
}

void handle_list(struct call *call) {
  topic_admin_list(&call->request, call_then(call, respond_list));
}

/* ------------------------------------------------------------------ DESCRIBE */

static void add_flag(struct json_object *object, const char *name, bool flag) {
  json_object_object_add(object, name, json_object_new_boolean(flag));
}

/* Keys that are zero, empty, unset or false are omitted. */
static struct json_object *policy_json(const struct topic *topic, bool shows_configs) {
  struct json_object *policy = json_object_new_object();
  if (!shows_configs) { /* a producer needs the partitioner */
    json_add_text(policy, "partitioner", topic->partitioner);
    return policy;
  }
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

static struct json_object *definition_json(const struct topic *topic, bool shows_configs) {
  struct json_object *definition = json_object_new_object();
  json_add_text(definition, "name", topic->name);
  json_add_number(definition, "revision", topic->revision);
  json_add_text(definition, "instance_id", topic->instance_id);
  json_add_number(definition, "partitions", topic->partition_count);
  json_add_number(definition, "replication_factor", topic->replication_factor);
  add_flag(definition, "idempotent", topic->idempotent);
  add_flag(definition, "event_sourcing", topic->event_sourcing);
  json_object_object_add(definition, "policy", policy_json(topic, shows_configs));
  return definition;
}

/* A broker that knows of no other brokers reports itself as the leader. */
static const char *leader_address(const struct call *call, const struct partition_state *state) {
  const struct description *description = call->request.state;
  const struct broker_registration *leader = placement_leader(
      description->registrations.entries, description->registrations.count,
      slice_text(description->topic->name), state->partition, state->preferred_broker);
  return leader ? leader->address : call->request.endpoint->advertised;
}

static void build_describe(struct call *call, struct buffer *out) {
  const struct description *description = call->request.state;
  const struct topic *topic = description->topic;
  struct json_object *response = json_object_new_object();
  json_add_text(response, "status", "OK");
  json_add_text(response, "topic", topic->name);
  json_object_object_add(response, "definition",
                         definition_json(topic, description->shows_configs));
  struct buffer replicas = {0};
  const struct registration_list alone = {
      1, &(struct broker_registration){.id = call_crs2(call)->base.services.broker_id,
                                       .is_alive = true}};
  const struct registration_list *registrations = &description->registrations;
  append_replicas(&replicas, registrations->count ? registrations : &alone);
  json_append_open(out, response);
  buffer_append_text(out, ",\"partitions\":[");
  for (size_t i = 0; i < description->partitions.count; i++) {
    const struct partition_state *state = &description->partitions.items[i];
    long long end = (long long)state->end_offset;
    buffer_append_format(out, "%s{\"id\":%d,\"leader\":", i ? "," : "", state->partition);
    text_append_json_string(out, slice_text(leader_address(call, state)));
    buffer_append_slice(out, buffer_slice(&replicas));
    buffer_append_format(out, ",\"leo\":%lld,\"hwm\":%lld}", end, (long long)state->high_watermark);
  }
  buffer_append_text(out, "]}");
  buffer_release(&replicas);
}

static void respond_describe(struct call *call, const struct control_result *result) {
  if (take_description(call, result)) reply_partitions(call, build_describe);
}

void handle_describe(struct call *call) {
  topic_definitions_describe(&call->request, call->arguments.topic, TOPIC_UNSET, TOPIC_UNSET,
                             call_then(call, respond_describe));
}

/* ------------------------------------------------------------------ METADATA */

static const char *flag_text(bool flag) {
  return flag ? "true" : "false";
}

static void build_metadata(struct call *call, struct buffer *out) {
  const struct description *description = call->request.state;
  const struct topic *topic = description->topic;
  bool has_epochs = call->request.config->enabled_distribution;
  buffer_append_format(out, "OK topic=%s partitions=%d leaders=", topic->name,
                       topic->partition_count);
  for (size_t i = 0; i < description->partitions.count; i++) {
    const struct partition_state *state = &description->partitions.items[i];
    buffer_append_format(out, "%s%s", i ? "," : "", leader_address(call, state));
  }
  buffer_append_text(out, " epochs=");
  for (size_t i = 0; i < description->partitions.count; i++) {
    const struct partition_state *state = &description->partitions.items[i];
    int64_t epoch = has_epochs ? state->leader_epoch : 0;
    buffer_append_format(out, "%s%lld", i ? "," : "", (long long)epoch);
  }
  buffer_append_format(out, " revision=%lld replication_factor=%d idempotent=%s event_sourcing=%s",
                       (long long)topic->revision, topic->replication_factor,
                       flag_text(topic->idempotent), flag_text(topic->event_sourcing));
  if (description->shows_configs) {
    buffer_append_format(
        out,
        " cleanup_policy=%s partitioner=%s auth_policy=%s read_acl=%s write_acl=%s "
        "retention_hours=%lld retention_bytes=%lld",
        topic->cleanup_policy, topic->partitioner, topic->auth_policy, topic->read_acl,
        topic->write_acl, (long long)topic->retention_hours, (long long)topic->retention_bytes);
  } else {
    buffer_append_format(out, " partitioner=%s", topic->partitioner);
  }
  buffer_append_format(out, " lifecycle_epoch=%lld", (long long)topic->lifecycle_epoch);
}

static void respond_metadata(struct call *call, const struct control_result *result) {
  if (take_description(call, result)) reply_partitions(call, build_metadata);
}

void handle_metadata(struct call *call) {
  topic_definitions_describe(&call->request, call->arguments.topic, TOPIC_UNSET, TOPIC_UNSET,
                             call_then(call, respond_metadata));
}

/* ------------------------------------------------------------------ LIST_OFFSETS */

static void build_offsets(struct call *call, struct buffer *out) {
  const struct description *description = call->request.state;
  buffer_append_format(out,
                       "OK topic=%.*s partitions=%zu offsets=", SLICE_PRINT(call->arguments.topic),
                       description->partitions.count);
  for (size_t i = 0; i < description->partitions.count; i++) {
    const struct partition_state *state = &description->partitions.items[i];
    long long end = state->end_offset;
    long long hwm = state->high_watermark;
    buffer_append_format(out, "%sP%d:earliest=%lld:latest=%lld:leo=%lld:hwm=%lld", i ? "," : "",
                         state->partition, (long long)state->earliest_offset, hwm, end, hwm);
    if (call->arguments.since == ABSENT) continue;
    buffer_append_format(out, ":since=%lld", (long long)state->since_offset);
  }
}

/* Topic and authorization errors take precedence over partition errors. */
static void respond_list_offsets(struct call *call, const struct control_result *result) {
  const struct description *description = take_description(call, result);
  if (description == NULL) return;
  if (!access_allows_topic(&call->request, description->topic)) {
    call_fail(call, "NOT_AUTHORIZED_FOR_TOPIC", FIELD_TEXT("operation", "read"),
              FIELD_SLICE("topic", call->arguments.topic));
    return;
  }
  if (!command_check_deferred(call, AFTER_TOPIC)) return;
  int64_t partition = call->arguments.partition;
  if (partition != ABSENT && (partition < 0 || partition >= description->topic->partition_count)) {
    call_fail(call, "partition_not_found", FIELD_NUMBER(call, "partition", partition));
    return;
  }
  reply_partitions(call, build_offsets);
}

void handle_list_offsets(struct call *call) {
  const struct arguments *given = &call->arguments;
  topic_definitions_describe(&call->request, given->topic,
                             given->partition >= 0 ? given->partition : TOPIC_UNSET, given->since,
                             call_then(call, respond_list_offsets));
}
