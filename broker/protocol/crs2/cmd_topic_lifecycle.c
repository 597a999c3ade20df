/* CREATE, ALTER_TOPIC_CONFIG, DELETE, TRUNCATE and TRUNCATE_INSTANCE
 * (docs/reference/crs2.md#topic-administration). Checks beyond single fields are done by the SQL
 * functions. */
#include <json-c/json.h>

#include "admin/topic_definitions.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "server/access.h"
#include "server/save_topic.h"
#include "topic/topics.h"

/* Invalidates the cached topic whatever the outcome. The result is not cached either, since a
 * concurrent change may already have superseded it. */
static void topic_on_changed(struct request *request, const struct control_result *result) {
  struct call *call = call_of(request);
  topics_forget(request->front_end->services.topics, call->arguments.topic);
  call_on_result(request, result);
}

/* Like call_then(), for a query that changes the topic. */
static request_callback after_change(struct call *call,
                                     void (*on_success)(struct call *call,
                                                        const struct control_result *result)) {
  call->on_success = on_success;
  return topic_on_changed;
}

/* Frees the settings. */
static void save(struct call *call, struct topic_change change, struct json_object *settings,
                 void (*on_success)(struct call *call, const struct control_result *result)) {
  change.name = call->arguments.topic;
  change.settings = slice_text(
      arena_copy_text(&call->request.arena, slice_text(json_object_to_json_string(settings))));
  json_object_put(settings);
  save_topic(&call->request, &change, after_change(call, on_success));
}

/* ------------------------------------------------------------------ CREATE */

/* CRS2's default (docs/reference/crs2.md#topic-administration). */
#define SPECIFIED_PARTITIONS 4

static void respond_create(struct call *call, const struct control_result *result) {
  struct topic *topic = topic_definitions_topic(result);
  int64_t effective = topic_effective_min_in_sync(
      topic, call->request.front_end->services.config->min_insync_replicas);
  const char *own = topic->min_in_sync_replicas
                        ? arena_format(&call->request.arena, "%d", topic->min_in_sync_replicas)
                        : "default";
  call_reply_format(
      call,
      "OK topic=%s partitions=%d cleanup_policy=%s partitioner=%s auth_policy=%s read_acl=%s "
      "write_acl=%s retention_hours=%lld retention_bytes=%lld revision=%lld replication_factor=%d "
      "idempotent=%s event_sourcing=%s lifecycle_epoch=%lld min_in_sync_replicas=%s "
      "effective_min_in_sync_replicas=%lld%s instance_id=%s",
      topic->name, topic->partition_count, topic->cleanup_policy, topic->partitioner,
      topic->auth_policy, topic->read_acl, topic->write_acl, (long long)topic->retention_hours,
      (long long)topic->retention_bytes, (long long)topic->revision, topic->replication_factor,
      topic->idempotent ? "true" : "false", topic->event_sourcing ? "true" : "false",
      (long long)topic->lifecycle_epoch, own, (long long)effective,
      topic->aggregate_replay ? " aggregate_replay=true" : "", topic->instance_id);
  topic_release(topic);
}

/* The given fields. The retention limits are those of the view topics, where 0 is the default too.
 */
static struct json_object *settings_of(const struct arguments *given) {
  const struct {
    const char *name;
    int64_t value;
  } numbers[] = {{"partitions", given->partitions},
                 {"replication_factor", given->replication_factor},
                 {"retention_hours", given->retention_hours},
                 {"retention_bytes", given->retention_bytes}},
    flags[] = {{"idempotent", given->idempotent},
               {"event_sourcing", given->event_sourcing},
               {"aggregate_replay", given->aggregate_replay}};
  struct json_object *settings = json_object_new_object();
  for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
    if (numbers[i].value != ABSENT) json_add_number(settings, numbers[i].name, numbers[i].value);
  }
  for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
    if (flags[i].value != ABSENT)
      json_add_text(settings, flags[i].name, flags[i].value ? "true" : "false");
  }
  if (given->min_in_sync_replicas != ABSENT) {
    json_add_number(settings, "min_in_sync_replicas", given->min_in_sync_replicas);
  }
  if (given->cleanup_policy.data) json_add_slice(settings, "cleanup.policy", given->cleanup_policy);
  if (given->partitioner.data) json_add_slice(settings, "partitioner", given->partitioner);
  if (given->auth_policy.data) json_add_slice(settings, "auth_policy", given->auth_policy);
  if (given->read_acl.data)
    json_object_object_add(settings, "read_acl", json_list_of_csv(given->read_acl));
  if (given->write_acl.data)
    json_object_object_add(settings, "write_acl", json_list_of_csv(given->write_acl));
  return settings;
}

static bool is_negative(int64_t number) {
  return number < 0 && number != ABSENT;
}

void handle_create(struct call *call) {
  const struct arguments *given = &call->arguments;
  bool sets_policy = given->auth_policy.data || given->read_acl.data || given->write_acl.data;
  if (sets_policy &&
      !access_may_on(&call->request, OPERATION_SET_TOPIC_POLICY, ON_TOPIC, given->topic)) {
    call_fail(call, "NOT_AUTHORIZED_FOR_OPERATION", FIELD_TEXT("command", "CREATE"),
              FIELD_TEXT("permission", "admin"));
    return;
  }
  if (is_negative(given->retention_hours) || is_negative(given->retention_bytes)) {
    call_fail(call, "invalid_topic_policy",
              FIELD_TEXT("reason", is_negative(given->retention_hours)
                                       ? "retention_hours must not be negative"
                                       : "retention_bytes must not be negative"));
    return;
  }
  struct topic_change change = {.mode = TOPIC_UPSERT};
  if (!given->broker_defaults) { /* an extension: the defaults of the other protocols */
    change.default_partitions = SPECIFIED_PARTITIONS;
    change.default_partitioner = "hash_key";
  }
  save(call, change, settings_of(given), respond_create);
}

/* ------------------------------------------------------------------ ALTER_TOPIC_CONFIG */

static void respond_alter(struct call *call, const struct control_result *result) {
  struct topic *topic = topic_definitions_topic(result);
  int64_t effective = topic_effective_min_in_sync(
      topic, call->request.front_end->services.config->min_insync_replicas);
  if (topic->min_in_sync_replicas) {
    call_reply_format(call,
                      "OK topic=%s min_in_sync_replicas=%d effective_min_in_sync_replicas=%lld",
                      topic->name, topic->min_in_sync_replicas, (long long)effective);
  } else {
    call_reply_format(
        call, "OK topic=%s min_in_sync_replicas=default effective_min_in_sync_replicas=%lld",
        topic->name, (long long)effective);
  }
  topic_release(topic);
}

void handle_alter_topic_config(struct call *call) {
  struct json_object *settings = json_object_new_object();
  int64_t replicas = call->arguments.min_in_sync_replicas;
  json_object_object_add(settings, "min_in_sync_replicas",
                         replicas == ABSENT ? NULL : json_object_new_int64(replicas));
  save(call, (struct topic_change){.mode = TOPIC_ALTER}, settings, respond_alter);
}

/* ------------------------------------------------------------------ DELETE */

static void respond_delete(struct call *call, const struct control_result *result) {
  call_reply_format(call, "OK topic=%.*s deleted=%s", SLICE_PRINT(call->arguments.topic),
                    topic_definitions_deleted(result) ? "true" : "false");
}

void handle_delete(struct call *call) {
  const struct arguments *given = &call->arguments;
  topic_definitions_delete(&call->request, given->topic, given->if_exists != 0,
                           after_change(call, respond_delete));
}

/* ------------------------------------------------------------------ TRUNCATE */

static void respond_truncate(struct call *call, const struct control_result *result) {
  const struct arguments *given = &call->arguments;
  struct topic_truncation truncation = topic_definitions_truncation(result);
  const char *receipt = "";
  if (given->expected_instance.length) {
    receipt = arena_format(&call->request.arena, " instance_id=%.*s%s",
                           SLICE_PRINT(given->expected_instance),
                           truncation.is_repeated ? " replayed=true" : "");
  }
  call_reply_format(call,
                    "OK topic=%.*s truncated=true revision=%lld lifecycle_epoch=%lld leo=0 hwm=0%s",
                    SLICE_PRINT(given->topic), (long long)truncation.revision,
                    (long long)truncation.lifecycle_epoch, receipt);
}

void handle_truncate(struct call *call) {
  const struct arguments *given = &call->arguments;
  topic_definitions_truncate(&call->request, given->topic, (uint64_t)given->expected_revision,
                             given->expected_instance, after_change(call, respond_truncate));
}
