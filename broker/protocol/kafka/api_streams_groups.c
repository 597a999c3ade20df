/* StreamsGroupHeartbeat and StreamsGroupDescribe (KIP-1071), and
 * StreamsGroupTopologyDescriptionUpdate (KIP-1331). */
#include "admin/group_views.h"
#include "group/streams_group.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "server/rows.h"

/* Kafka's defaults. Members use them only for warm-up tasks, which are never assigned. */
#define TASK_OFFSET_INTERVAL_MS 60000
#define ACCEPTABLE_RECOVERY_LAG 10000

#define TOPOLOGY_DESCRIPTION_NOT_STORED 1

/* The messages repeat their common structs under different C types, so these are macros. A READ_
 * macro fills a list of group/streams_model.h, and a WRITE_ macro an array of a message. */
#define CONVERT(call, to, from, ...)                        \
  do {                                                      \
    STREAMS_LIST(&(call)->request.arena, to, (from).count); \
    for (int32_t i_ = 0; i_ < (to).count; i_++) {           \
      __typeof__((from).items) in = &(from).items[i_];      \
      __typeof__((to).items) out = &(to).items[i_];         \
      __VA_ARGS__;                                          \
    }                                                       \
  } while (0)

#define COPY_PAIRS(call, to, from) \
  CONVERT(call, to, from, out->key = in->key; out->value = in->value)

#define READ_TASKS(call, to, from)                                                        \
  CONVERT(call, to, from,                                                                 \
          *out = (struct streams_partition_set){in->subtopology_id, in->partitions.items, \
                                                in->partitions.count})

#define READ_OFFSETS(call, to, from) \
  CONVERT(call, to, from,            \
          *out = (struct streams_offset){in->subtopology_id, in->partition, in->offset})

#define READ_TOPICS(call, to, from)                                                 \
  do {                                                                              \
    CONVERT(call, to, from, out->name = in->name; out->partitions = in->partitions; \
            out->replication_factor = in->replication_factor);                      \
    for (int32_t t_ = 0; t_ < (to).count; t_++) {                                   \
      COPY_PAIRS(call, (to).items[t_].configs, (from).items[t_].topic_configs);     \
    }                                                                               \
  } while (0)

#define WRITE_PARTITIONS(call, to, name_field, from)                                          \
  CONVERT(call, to, from, out->name_field = in->name; out->partitions.items = in->partitions; \
          out->partitions.count = in->count)

#define WRITE_TASKS(call, to, from)                                             \
  do {                                                                          \
    WRITE_PARTITIONS(call, (to).active_tasks, subtopology_id, (from).active);   \
    WRITE_PARTITIONS(call, (to).standby_tasks, subtopology_id, (from).standby); \
    (to).warmup_tasks.count = (from).active.count < 0 ? -1 : 0;                 \
  } while (0)

#define WRITE_OFFSETS(call, to, from)                                                            \
  CONVERT(call, to, from, out->subtopology_id = in->subtopology; out->partition = in->partition; \
          out->offset = in->offset)

#define WRITE_TOPICS(call, to, from)                                                \
  do {                                                                              \
    CONVERT(call, to, from, out->name = in->name; out->partitions = in->partitions; \
            out->replication_factor = in->replication_factor);                      \
    for (int32_t t_ = 0; t_ < (to).count; t_++) {                                   \
      COPY_PAIRS(call, (to).items[t_].topic_configs, (from).items[t_].configs);     \
    }                                                                               \
  } while (0)

/* ------------------------------------------------------------------ StreamsGroupHeartbeat */

typedef struct streams_group_heartbeat_request_topology_subtopologies wire_subtopology;
typedef struct streams_group_heartbeat_request_topology_subtopologies_copartition_groups
    wire_copartition_group;

static const int8_t status_codes[STREAMS_STATUS_COUNT] = {
    [STREAMS_STALE_TOPOLOGY] = 0,
    [STREAMS_MISSING_SOURCE_TOPICS] = 1,
    [STREAMS_INCORRECTLY_PARTITIONED_TOPICS] = 2,
    [STREAMS_MISSING_INTERNAL_TOPICS] = 3,
    [STREAMS_SHUTDOWN_APPLICATION] = 4,
    [STREAMS_ASSIGNMENT_DELAYED] = 5,
    [STREAMS_MISSING_CLIENT_TAGS] = 6,
};

static void heartbeat_reject(struct kafka_call *call, enum kafka_error error, const char *reason) {
  struct streams_group_heartbeat_response *response = call->response;
  response->error_code = (int16_t)error;
  response->error_message = slice_text(reason);
  response->active_tasks.count = response->standby_tasks.count = response->warmup_tasks.count = -1;
  response->partitions_by_user_endpoint.count = -1;
  kafka_respond(call);
}

static void heartbeat_write_statuses(struct kafka_call *call, const struct streams_result *result) {
  struct streams_group_heartbeat_response *response = call->response;
  KAFKA_FIXED_ARRAY(call, response->status, streams_group_heartbeat_response_status,
                    STREAMS_STATUS_COUNT);
  response->status.count = 0;
  for (int i = 0; i < STREAMS_STATUS_COUNT; i++) {
    bool is_known = i != STREAMS_MISSING_CLIENT_TAGS || call->version >= 1;
    if (result->statuses[i].data == NULL || !is_known) continue;
    response->status.items[response->status.count++] =
        (struct streams_group_heartbeat_response_status){status_codes[i], result->statuses[i]};
  }
}

static void heartbeat_write_hosts(struct kafka_call *call, struct streams_hosts hosts) {
  struct streams_group_heartbeat_response *response = call->response;
  STREAMS_LIST(&call->request.arena, response->partitions_by_user_endpoint, hosts.count);
  for (int32_t i = 0; i < response->partitions_by_user_endpoint.count; i++) {
    struct streams_group_heartbeat_response_partitions_by_user_endpoint *row =
        &response->partitions_by_user_endpoint.items[i];
    row->user_endpoint.host = hosts.items[i].endpoint.host;
    row->user_endpoint.port = hosts.items[i].endpoint.port;
    WRITE_PARTITIONS(call, row->active_partitions, topic, hosts.items[i].active);
    WRITE_PARTITIONS(call, row->standby_partitions, topic, hosts.items[i].standby);
  }
}

static void heartbeat_on_done(struct request *base, const struct streams_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct streams_group_heartbeat_request *request = call->body;
  struct streams_group_heartbeat_response *response = call->response;
  if (result->status != CONSUMER_OK) {
    heartbeat_reject(call, kafka_membership_error(result->status), result->reason);
    return;
  }
  response->member_id = request->member_id;
  response->member_epoch = result->epoch;
  if (request->member_epoch >= 0) {
    response->heartbeat_interval_ms = result->heartbeat_interval_ms;
    response->task_offset_interval_ms = TASK_OFFSET_INTERVAL_MS;
    response->acceptable_recovery_lag = ACCEPTABLE_RECOVERY_LAG;
    response->endpoint_information_epoch = result->endpoint_epoch;
  }
  heartbeat_write_statuses(call, result);
  WRITE_TASKS(call, *response, result->assigned);
  heartbeat_write_hosts(call, result->hosts);
  kafka_respond(call);
}

/* Replaces the indexes of a co-partition group by names. False if one is out of range. */
static bool heartbeat_read_copartitioned(struct arena *arena, const wire_subtopology *subtopology,
                                         const wire_copartition_group *group,
                                         struct name_list *topics) {
  *topics =
      name_list_create(arena, group->source_topics.count + group->repartition_source_topics.count);
  for (int32_t i = 0; i < group->source_topics.count; i++) {
    int16_t index = group->source_topics.items[i];
    if (index < 0 || index >= subtopology->source_topics.count) return false;
    name_list_add(topics, subtopology->source_topics.items[index]);
  }
  for (int32_t i = 0; i < group->repartition_source_topics.count; i++) {
    int16_t index = group->repartition_source_topics.items[i];
    if (index < 0 || index >= subtopology->repartition_source_topics.count) return false;
    name_list_add(topics, subtopology->repartition_source_topics.items[index].name);
  }
  return group->source_topic_regex.count == 0;
}

/* False if a co-partition group has an index that is out of range. */
static bool heartbeat_read_topology(struct kafka_call *call, struct streams_topology *topology) {
  const struct streams_group_heartbeat_request *request = call->body;
  struct arena *arena = &call->request.arena;
  topology->epoch = request->topology->epoch;
  STREAMS_LIST(arena, *topology, request->topology->subtopologies.count);
  for (int32_t i = 0; i < topology->count; i++) {
    const wire_subtopology *wire = &request->topology->subtopologies.items[i];
    struct streams_subtopology *subtopology = &topology->items[i];
    subtopology->id = wire->subtopology_id;
    subtopology->sources = name_list_of(wire->source_topics.items, wire->source_topics.count);
    subtopology->sinks =
        name_list_of(wire->repartition_sink_topics.items, wire->repartition_sink_topics.count);
    READ_TOPICS(call, subtopology->repartitions, wire->repartition_source_topics);
    READ_TOPICS(call, subtopology->changelogs, wire->state_changelog_topics);
    STREAMS_LIST(arena, subtopology->copartitioned, wire->copartition_groups.count);
    for (int32_t g = 0; g < subtopology->copartitioned.count; g++) {
      if (!heartbeat_read_copartitioned(arena, wire, &wire->copartition_groups.items[g],
                                        &subtopology->copartitioned.items[g])) {
        return false;
      }
    }
  }
  return true;
}

static void heartbeat_read_details(struct kafka_call *call,
                                   struct streams_member_details *details) {
  const struct streams_group_heartbeat_request *request = call->body;
  details->rack_id = request->rack_id;
  details->process_id = request->process_id;
  if (request->user_endpoint) {
    details->endpoint =
        (struct streams_endpoint){request->user_endpoint->host, request->user_endpoint->port};
  }
  COPY_PAIRS(call, details->client_tags, request->client_tags);
  READ_OFFSETS(call, details->task_offsets, request->task_offsets);
  READ_OFFSETS(call, details->task_end_offsets, request->task_end_offsets);
}

/* Returns NULL, or the message for an INVALID_REQUEST error. */
static const char *heartbeat_check(const struct streams_group_heartbeat_request *request) {
  bool has_tasks = request->active_tasks.count >= 0;
  if (has_tasks != (request->standby_tasks.count >= 0) ||
      has_tasks != (request->warmup_tasks.count >= 0)) {
    return "active, standby and warm-up tasks must be all null or all present";
  }
  if (request->member_epoch != 0) {
    return request->topology ? "a topology can be sent only when joining" : NULL;
  }
  if (request->rebalance_timeout_ms < 0) return "a rebalance timeout is required when joining";
  if (request->active_tasks.count || request->standby_tasks.count || request->warmup_tasks.count) {
    return "active, standby and warm-up tasks must be empty when joining";
  }
  if (request->topology == NULL) return "a topology is required when joining";
  for (int32_t i = 0; i < request->topology->subtopologies.count; i++) {
    if (request->topology->subtopologies.items[i].source_topic_regex.count > 0) {
      return "regular expressions for source topics are not supported in streams groups";
    }
  }
  return NULL;
}

void kafka_handle_streams_group_heartbeat(struct kafka_call *call) {
  const struct streams_group_heartbeat_request *request = call->body;
  struct streams_heartbeat heartbeat = {.group = request->group_id,
                                        .member = request->member_id,
                                        .instance = request->instance_id,
                                        .epoch = request->member_epoch,
                                        .rebalance_timeout_ms = request->rebalance_timeout_ms,
                                        .shuts_down = request->shutdown_application,
                                        .may_delay = true,
                                        .wants_hosts = true,
                                        .endpoint_epoch = request->endpoint_information_epoch};
  const char *reason = heartbeat_check(request);
  if (!access_allows(&call->request, ON_GROUP, request->group_id)) {
    heartbeat_reject(call, KAFKA_GROUP_AUTHORIZATION_FAILED, "permission denied for the group");
  } else if (reason) {
    heartbeat_reject(call, KAFKA_INVALID_REQUEST, reason);
  } else if (request->topology && !heartbeat_read_topology(call, &heartbeat.topology)) {
    heartbeat_reject(call, KAFKA_STREAMS_INVALID_TOPOLOGY,
                     "a co-partition group has a topic index that is out of range");
  } else {
    heartbeat_read_details(call, &heartbeat.details);
    READ_TASKS(call, heartbeat.owned.active, request->active_tasks);
    READ_TASKS(call, heartbeat.owned.standby, request->standby_tasks);
    streams_group_heartbeat(&call->request, &heartbeat, heartbeat_on_done);
  }
}

/* ------------------------------------------------------------------ StreamsGroupDescribe */

static void describe_topology(struct kafka_call *call, const struct streams_topology *topology,
                              struct streams_group_describe_response_groups_topology *wire) {
  wire->epoch = topology->epoch;
  STREAMS_LIST(&call->request.arena, wire->subtopologies, topology->count);
  for (int32_t i = 0; i < wire->subtopologies.count; i++) {
    const struct streams_subtopology *subtopology = &topology->items[i];
    struct streams_group_describe_response_groups_topology_subtopologies *row =
        &wire->subtopologies.items[i];
    row->subtopology_id = subtopology->id;
    row->source_topics.items = subtopology->sources.items;
    row->source_topics.count = (int32_t)subtopology->sources.count;
    row->repartition_sink_topics.items = subtopology->sinks.items;
    row->repartition_sink_topics.count = (int32_t)subtopology->sinks.count;
    WRITE_TOPICS(call, row->state_changelog_topics, subtopology->changelogs);
    WRITE_TOPICS(call, row->repartition_source_topics, subtopology->repartitions);
  }
}

static void describe_member(struct kafka_call *call, const struct streams_member_view *view,
                            struct streams_group_describe_response_groups_members *member) {
  const struct streams_member_details *details = &view->details;
  member->member_id = view->id;
  member->member_epoch = view->epoch;
  member->instance_id = view->instance_id;
  member->rack_id = details->rack_id;
  member->client_id = view->client_id;
  member->client_host = view->client_host;
  member->topology_epoch = view->topology_epoch;
  member->process_id = details->process_id;
  if (details->endpoint.host.data) {
    member->user_endpoint = arena_allocate(&call->request.arena, sizeof *member->user_endpoint);
    member->user_endpoint->host = details->endpoint.host;
    member->user_endpoint->port = details->endpoint.port;
  }
  COPY_PAIRS(call, member->client_tags, details->client_tags);
  WRITE_OFFSETS(call, member->task_offsets, details->task_offsets);
  WRITE_OFFSETS(call, member->task_end_offsets, details->task_end_offsets);
  WRITE_TASKS(call, member->assignment, view->assigned);
  WRITE_TASKS(call, member->target_assignment, view->target);
}

static void describe_group(struct kafka_call *call, const struct streams_group_view *view,
                           struct streams_group_describe_response_groups *group) {
  const struct streams_group_describe_request *request = call->body;
  if (view == NULL || view->is_hidden) {
    group->error_code = view ? KAFKA_TOPIC_AUTHORIZATION_FAILED : KAFKA_GROUP_ID_NOT_FOUND;
    group->error_message = slice_text(arena_format(
        &call->request.arena, "streams group \"%.*s\" %s", SLICE_PRINT(group->group_id),
        view ? "uses a topic that the client may not describe" : "does not exist"));
    return;
  }
  group->group_state = view->state;
  group->group_epoch = view->epoch;
  group->assignment_epoch = view->assignment_epoch;
  group->assignor_name = view->assignor;
  group->topology = arena_allocate(&call->request.arena, sizeof *group->topology);
  describe_topology(call, &view->topology, group->topology);
  if (!KAFKA_ARRAY(call, group->members, streams_group_describe_response_groups_members,
                   view->members.count))
    return;
  for (int32_t i = 0; i < view->members.count; i++) {
    describe_member(call, &view->members.items[i], &group->members.items[i]);
  }
  if (request->include_authorized_operations) {
    group->authorized_operations = kafka_group_operations(call, group->group_id);
  }
  if (request->include_topology_description) {
    group->topology_description_status = TOPOLOGY_DESCRIPTION_NOT_STORED;
  }
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct streams_group_describe_response *response = call->response;
  struct streams_group_views groups = {0};
  if (result->status == CONTROL_OK) groups = streams_groups_decode(request, result);
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct streams_group_describe_response_groups *group = &response->groups.items[i];
    if (group->error_code) continue;
    if (result->status == CONTROL_OK) {
      describe_group(call, ROWS_FIND(groups, group->group_id), group);
    } else {
      group->error_code = (int16_t)kafka_group_failure(result);
    }
  }
  kafka_respond(call);
}

static void describe_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct streams_group_describe_request *request = call->body;
  struct streams_group_describe_response *response = call->response;
  struct name_list names = name_list_create(&base->arena, request->group_ids.count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, streams_group_describe_response_groups,
                           request->group_ids.count))
    return;
  for (int32_t i = 0; i < request->group_ids.count; i++) {
    struct streams_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->error_code = (int16_t)kafka_authorize_group(call, group->group_id);
    if (group->error_code) continue;
    if (group->group_id.length == 0 || !kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      name_list_add(&names, group->group_id);
    }
  }
  streams_groups_describe(base, names, describe_on_rows);
}

void kafka_handle_streams_group_describe(struct kafka_call *call) {
  const struct streams_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}

/* ------------------------------------------------------------------ topology descriptions */

/* Kafka stores descriptions only through a plugin, and responds like this without one. Clients do
 * not send the request, because no heartbeat response sets topology_description_required. */
void kafka_handle_streams_group_topology_description_update(struct kafka_call *call) {
  const struct streams_group_topology_description_update_request *request = call->body;
  struct streams_group_topology_description_update_response *response = call->response;
  if (access_allows(&call->request, ON_GROUP, request->group_id)) {
    response->error_code = KAFKA_UNSUPPORTED_VERSION;
    response->error_message = slice_text("this broker does not store topology descriptions");
  } else {
    response->error_code = KAFKA_GROUP_AUTHORIZATION_FAILED;
  }
  kafka_respond(call);
}
