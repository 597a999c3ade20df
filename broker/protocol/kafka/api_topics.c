/* CreateTopics and DeleteTopics (KIP-4), and CreatePartitions (KIP-195). Topics are processed
 * sequentially, and each succeeds or fails independently. */

#include "admin/topic_admin.h"
#include "admin/topic_definitions.h"
#include "base/memory.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/changes.h"
#include "protocol/kafka/configs.h"
#include "protocol/kafka/internal_topics.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/repeats.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"
#include "server/save_topic.h"
#include "topic/topic_configs.h"

/* A topic of a CreateTopics request. */
struct wanted_topic {
  int32_t index; /* in the request */
  bool is_named_twice;
};

struct topic_changes {
  struct changes base;               /* first */
  const struct broker_list *brokers; /* except for DeleteTopics */
  struct topic_set set;              /* DeleteTopics only */
  struct wanted_topic *wanted;       /* except for DeleteTopics; one per result */
};

/* Records the result of a change to an existing topic, and starts the next change. */
static void changes_finish_one(struct kafka_call *call, struct slice topic,
                               const struct control_result *result, int16_t *error_code,
                               struct slice *error_message) {
  topics_forget(call->request.front_end->services.topics, topic);
  if (result->status != CONTROL_OK) {
    const char *reason;
    *error_code = (int16_t)kafka_topic_failure(call, result, &reason);
    *error_message = slice_text(reason);
  }
  changes_continue(&call->request);
}

/* ------------------------------------------------------------------ CreateTopics */

static bool create_reject(struct create_topics_response_topics *row, enum kafka_error error,
                          const char *reason) {
  row->error_code = (int16_t)error;
  row->error_message = slice_text(reason);
  row->configs.count = 0;
  row->topic_config_error_code = KAFKA_NONE;
  return false;
}

static void create_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct create_topics_response *response = call->response;
  struct topic_changes *changes = call->request.state;
  struct create_topics_response_topics *row = &response->topics.items[changes->base.next++];
  struct topic *topic = topic_admin_created(result);
  if (topic) {
    row->topic_id = brokers_topic_id(&call->request, topic->salted_log_id);
    row->num_partitions = topic->partition_count;
    row->replication_factor = (int16_t)topic->replication_factor;
    topic_release(topic);
  } else {
    const char *reason;
    enum kafka_error error = kafka_topic_failure(call, result, &reason);
    if (error == KAFKA_TOPIC_ALREADY_EXISTS) {
      reason = arena_format(&call->request.arena, "topic \"%.*s\" already exists",
                            SLICE_PRINT(row->name));
    }
    create_reject(row, error, reason);
  }
  changes_continue(&call->request);
}

/* Returns NULL, or the reason for INVALID_REPLICA_ASSIGNMENT. */
static const char *create_check_assignments(struct kafka_call *call,
                                            const struct create_topics_request_topics *topic) {
  const struct topic_changes *changes = call->request.state;
  int32_t count = topic->assignments.count;
  if (count <= 0) return NULL;
  bool *is_named = arena_try_allocate_zeroed(&call->request.arena, (size_t)count);
  if (is_named == NULL) return memory_is_exhausted;
  for (int32_t i = 0; i < count; i++) {
    const struct create_topics_request_topics_assignments *item = &topic->assignments.items[i];
    int32_t partition = item->partition_index;
    if (partition < 0 || partition >= count || is_named[partition])
      return "assignments must number the partitions consecutively from 0";
    is_named[partition] = true;
    const char *reason = brokers_check_replicas(
        &call->request, changes->brokers,
        (struct broker_ids){item->broker_ids.items, item->broker_ids.count}, NULL);
    if (reason) return reason;
    if (item->broker_ids.count != topic->assignments.items->broker_ids.count)
      return "all partitions must have the same number of replicas";
  }
  return NULL;
}

/* Converts the configs to a JSON object. Returns NULL, or the reason for INVALID_CONFIG. */
static const char *create_read_configs(struct kafka_call *call,
                                       const struct create_topics_request_topics *topic,
                                       struct slice *configs) {
  struct arena *arena = &call->request.arena;
  struct buffer members = {0};
  const char *reason = NULL;
  for (int32_t i = 0; i < topic->configs.count && !reason; i++) {
    struct slice name = topic->configs.items[i].name, value = topic->configs.items[i].value;
    reason = value.data ? topic_config_append(&members, name, value, arena)
                        : arena_format(arena, "missing value for topic config \"%.*s\"",
                                       SLICE_PRINT(name));
  }
  *configs = topic_config_end(&members, arena);
  return reason;
}

/* Lists the request's topics in order, without duplicates. Each starts with its name. */
static void changes_list_wanted(struct kafka_call *call, struct topic_changes *changes,
                                const void *topics, int32_t count, size_t size) {
  struct arena *arena = &call->request.arena;
  const enum repeat *repeats =
      kafka_find_repeats(arena, topics, (size_t)count, size, slice_compare_items);
  changes->wanted = arena_try_allocate(arena, array_bytes((size_t)count, sizeof *changes->wanted));
  if (changes->wanted == NULL) return;
  for (int32_t i = 0; i < count; i++) {
    if (repeats[i] == REPEAT_LATER) continue;
    changes->wanted[changes->base.count++] =
        (struct wanted_topic){.index = i, .is_named_twice = repeats[i] == REPEAT_FIRST};
  }
}

static enum kafka_error create_check(struct kafka_call *call, const struct wanted_topic *wanted,
                                     const char **reason) {
  const struct create_topics_request *request = call->body;
  const struct create_topics_request_topics *topic = &request->topics.items[wanted->index];
  bool is_assigned = topic->assignments.count > 0;
  *reason = "permission denied: creating topics requires the admin permission or a Create ACL";
  if (!access_allows(&call->request, ON_TOPIC, topic->name))
    return KAFKA_TOPIC_AUTHORIZATION_FAILED;
  if (wanted->is_named_twice) {
    *reason = arena_format(&call->request.arena, "duplicate topic \"%.*s\" in request",
                           SLICE_PRINT(topic->name));
    return KAFKA_INVALID_REQUEST;
  }
  if (!topic_name_is_valid(topic->name) || memchr(topic->name.data, '=', topic->name.length)) {
    *reason = kafka_invalid_topic_name(call, topic->name);
    return KAFKA_INVALID_TOPIC;
  }
  if (slice_equals_text(topic->name, "__cluster_metadata")) {
    *reason = "cannot create the internal topic \"__cluster_metadata\"";
    return KAFKA_INVALID_REQUEST;
  }
  if (kafka_topic_is_reserved(topic->name)) {
    *reason = arena_format(&call->request.arena, "cannot create the internal topic \"%.*s\"",
                           SLICE_PRINT(topic->name));
    return slice_equals_text(topic->name, KAFKA_OFFSETS_TOPIC) ? KAFKA_TOPIC_ALREADY_EXISTS
                                                               : KAFKA_INVALID_TOPIC;
  }
  *reason = "num_partitions and replication_factor must be -1 when assignments are given";
  if (is_assigned && (topic->num_partitions != -1 || topic->replication_factor != -1)) {
    return KAFKA_INVALID_REQUEST;
  }
  *reason = create_check_assignments(call, topic);
  if (*reason) return KAFKA_INVALID_REPLICA_ASSIGNMENT;
  if (topic->num_partitions == 0 || topic->num_partitions < -1) {
    *reason = arena_format(&call->request.arena,
                           "invalid number of partitions %d: expected a positive number or -1",
                           topic->num_partitions);
    return KAFKA_INVALID_PARTITIONS;
  }
  if (topic->replication_factor == 0 || topic->replication_factor < -1 ||
      topic->replication_factor > TOPIC_MAX_REPLICAS) {
    *reason =
        arena_format(&call->request.arena, "invalid replication factor %d: expected 1 to %d, or -1",
                     topic->replication_factor, TOPIC_MAX_REPLICAS);
    return KAFKA_INVALID_REPLICATION_FACTOR;
  }
  return KAFKA_NONE;
}

/* Reports all configs that the topic will have (KIP-525). */
static void create_list_configs(struct kafka_call *call,
                                const struct create_topics_request_topics *topic,
                                struct create_topics_response_topics *row) {
  if (!access_may_on(&call->request, OPERATION_DESCRIBE_TOPIC_CONFIGS, ON_TOPIC, topic->name)) {
    row->topic_config_error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    return;
  }
  struct topic_overrides set = {.count =
                                    topic->configs.count > 0 ? (size_t)topic->configs.count : 0};
  set.items = arena_try_allocate(&call->request.arena, array_bytes(set.count, sizeof *set.items));
  if (set.items == NULL) return;
  for (size_t i = 0; i < set.count; i++) { /* reversed, because the last value of a name wins */
    set.items[set.count - 1 - i] =
        (struct config_override){topic->configs.items[i].name, topic->configs.items[i].value};
  }
  if (!KAFKA_ARRAY(call, row->configs, create_topics_response_topics_configs, topic_config_count))
    return;
  row->configs.count = 0;
  for (unsigned i = 0; i < topic_config_count; i++) {
    const struct kafka_config_value found = kafka_topic_config(call, &topic_configs[i], &set);
    if (found.value.data == NULL) continue;
    row->configs.items[row->configs.count++] =
        (struct create_topics_response_topics_configs){.name = slice_text(topic_configs[i].name),
                                                       .value = found.value,
                                                       .config_source = (int8_t)found.source};
  }
}

static struct topic_change create_define(struct kafka_call *call,
                                         const struct create_topics_request_topics *topic) {
  struct arena *arena = &call->request.arena;
  struct buffer assignments = {0};
  struct topic_change definition = {.name = topic->name,
                                    .partitions = topic->num_partitions,
                                    .replication_factor = topic->replication_factor,
                                    .needs_copies = true};
  if (topic->assignments.count <= 0) return definition;
  for (int32_t i = 0; i < topic->assignments.count; i++) {
    const struct create_topics_request_topics_assignments *item = &topic->assignments.items[i];
    topic_admin_append_assignment(
        &assignments, item->partition_index,
        (struct broker_ids){item->broker_ids.items, item->broker_ids.count});
  }
  definition.partitions = topic->assignments.count;
  definition.replication_factor = topic->assignments.items->broker_ids.count;
  definition.assignments = topic_config_end(&assignments, arena);
  return definition;
}

static bool create_begin(struct kafka_call *call, int32_t index) {
  const struct create_topics_request *request = call->body;
  struct create_topics_response *response = call->response;
  const struct wanted_topic *wanted = &((struct topic_changes *)call->request.state)->wanted[index];
  const struct create_topics_request_topics *topic = &request->topics.items[wanted->index];
  struct create_topics_response_topics *row = &response->topics.items[index];
  const char *reason;
  enum kafka_error error = create_check(call, wanted, &reason);
  row->name = topic->name;
  if (error) return create_reject(row, error, reason);
  struct topic_change definition = create_define(call, topic);
  reason = create_read_configs(call, topic, &definition.configs);
  if (reason) return create_reject(row, KAFKA_INVALID_CONFIG, reason);
  if (call->version >= 5) create_list_configs(call, topic, row);
  definition.validate_only = request->validate_only;
  save_topic(&call->request, &definition, create_on_done);
  return true;
}

void kafka_handle_create_topics(struct kafka_call *call) {
  const struct create_topics_request *request = call->body;
  struct create_topics_response *response = call->response;
  struct topic_changes *changes = changes_create(call, sizeof *changes, 0, create_begin);
  changes->brokers = brokers_list(&call->request);
  changes_list_wanted(call, changes, request->topics.items, request->topics.count,
                      sizeof *request->topics.items);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, create_topics_response_topics,
                           changes->base.count))
    return;
  changes_continue(&call->request);
}

/* ------------------------------------------------------------------ DeleteTopics */

static void delete_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct delete_topics_response *response = call->response;
  struct topic_changes *changes = call->request.state;
  struct delete_topics_response_responses *row = &response->responses.items[changes->base.next++];
  changes_finish_one(call, row->name, result, &row->error_code, &row->error_message);
}

static bool delete_begin(struct kafka_call *call, int32_t index) {
  struct delete_topics_response *response = call->response;
  struct delete_topics_response_responses *row = &response->responses.items[index];
  const struct topic_set_item *item =
      &((struct topic_changes *)call->request.state)->set.items[index];
  row->name = item->name;
  if (item->id) row->topic_id = *item->id;
  row->error_code = (int16_t)item->error;
  if (item->error) return false;
  if (!item->id) row->topic_id = brokers_topic_id(&call->request, item->topic->salted_log_id);
  topic_definitions_delete(&call->request, item->name, false, delete_on_done);
  return true;
}

static void changes_free(struct kafka_call *call) {
  topic_set_release(&((struct topic_changes *)call->request.state)->set);
}

static int delete_compare(const void *left, const void *right) {
  const struct topic_set_item *one = left, *other = right;
  if (one->id && other->id) return memcmp(one->id, other->id, sizeof *one->id);
  return one->id || other->id ? (one->id ? 1 : -1) : slice_compare(one->name, other->name);
}

/* A topic that is named twice is not deleted, and has one result. */
static void delete_reject_repeated(struct topic_set *set, struct arena *arena) {
  const enum repeat *repeats =
      kafka_find_repeats(arena, set->items, set->count, sizeof *set->items, delete_compare);
  if (repeats == NULL) return;
  unsigned count = 0;
  for (unsigned i = 0; i < set->count; i++) {
    if (repeats[i] == REPEAT_FIRST) set->items[i].error = KAFKA_INVALID_REQUEST;
    if (repeats[i] != REPEAT_LATER) set->items[count++] = set->items[i];
  }
  set->count = count;
}

/* Topic IDs are accepted since v6 (KIP-516). */
void kafka_handle_delete_topics(struct kafka_call *call) {
  const struct delete_topics_request *request = call->body;
  struct delete_topics_response *response = call->response;
  bool has_ids = call->version >= 6;
  int32_t count = has_ids ? request->topics.count : request->topic_names.count;
  struct topic_changes *changes = changes_create(call, sizeof *changes, count, delete_begin);
  call->on_free = changes_free;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->responses, delete_topics_response_responses, count))
    return;
  if (!kafka_topics_begin(&changes->set, call, count)) return;
  changes->set.on_done = changes_continue;
  changes->set.error_if_unavailable = KAFKA_REQUEST_TIMED_OUT;
  static const struct message_uuid none;
  for (int32_t i = 0; i < count; i++) {
    struct topic_set_item *item = &changes->set.items[i];
    item->name = has_ids ? request->topics.items[i].name : request->topic_names.items[i];
    if (!has_ids) continue;
    const struct message_uuid *id = &request->topics.items[i].topic_id;
    bool has_id = memcmp(id, &none, sizeof none) != 0;
    if (has_id) item->id = id;
    if (has_id == (item->name.data != NULL)) item->error = KAFKA_INVALID_REQUEST;
  }
  delete_reject_repeated(&changes->set, &call->request.arena);
  response->responses.count = changes->base.count = (int32_t)changes->set.count;
  topic_set_find(&changes->set);
}

/* ------------------------------------------------------------------ CreatePartitions */

static void partitions_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct create_partitions_response *response = call->response;
  struct topic_changes *changes = call->request.state;
  struct create_partitions_response_results *row = &response->results.items[changes->base.next++];
  changes_finish_one(call, row->name, result, &row->error_code, &row->error_message);
}

/* Validates the replicas of the new partitions and encodes them. add_partitions() checks their
 * numbers. Returns NULL, or the reason for INVALID_REPLICA_ASSIGNMENT. */
static const char *partitions_assign(struct kafka_call *call,
                                     const struct create_partitions_request_topics *topic,
                                     struct slice *assignments) {
  const struct topic_changes *changes = call->request.state;
  struct buffer members = {0};
  const char *reason = NULL;
  int32_t first =
      topic->count > topic->assignments.count ? topic->count - topic->assignments.count : 0;
  for (int32_t i = 0; i < topic->assignments.count && !reason; i++) {
    const struct broker_ids replicas = {topic->assignments.items[i].broker_ids.items,
                                        topic->assignments.items[i].broker_ids.count};
    reason = brokers_check_replicas(&call->request, changes->brokers, replicas, NULL);
    topic_admin_append_assignment(&members, first + i, replicas);
  }
  *assignments = topic_config_end(&members, &call->request.arena);
  return reason;
}

static bool partitions_begin(struct kafka_call *call, int32_t index) {
  const struct create_partitions_request *request = call->body;
  struct create_partitions_response *response = call->response;
  const struct wanted_topic *wanted = &((struct topic_changes *)call->request.state)->wanted[index];
  const struct create_partitions_request_topics *topic = &request->topics.items[wanted->index];
  struct create_partitions_response_results *row = &response->results.items[index];
  row->name = topic->name;
  if (!access_allows(&call->request, ON_TOPIC, topic->name)) {
    row->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
  } else if (wanted->is_named_twice) {
    row->error_code = KAFKA_INVALID_REQUEST;
    row->error_message = slice_text("the request names this topic more than once");
  } else if (!topic_name_is_valid(topic->name)) {
    row->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
  }
  if (row->error_code) return false;
  struct slice assignments = slice_of(NULL, 0);
  const char *reason =
      topic->assignments.count > 0 ? partitions_assign(call, topic, &assignments) : NULL;
  if (reason) {
    row->error_code = KAFKA_INVALID_REPLICA_ASSIGNMENT;
    row->error_message = slice_text(reason);
    return false;
  }
  /* Kafka adds partitions to any compacted topic, and the request has no field to insist. */
  const struct topic_change change = {.name = topic->name,
                                      .partitions = topic->count,
                                      .forces_unless_mirrored = true,
                                      .assignments = assignments,
                                      .validate_only = request->validate_only};
  add_partitions(&call->request, &change, partitions_on_done);
  return true;
}

void kafka_handle_create_partitions(struct kafka_call *call) {
  const struct create_partitions_request *request = call->body;
  struct create_partitions_response *response = call->response;
  struct topic_changes *changes = changes_create(call, sizeof *changes, 0, partitions_begin);
  changes_list_wanted(call, changes, request->topics.items, request->topics.count,
                      sizeof *request->topics.items);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, create_partitions_response_results,
                           changes->base.count))
    return;
  changes->brokers = brokers_list(&call->request);
  changes_continue(&call->request);
}
