/* StreamsGroupHeartbeat and StreamsGroupDescribe (docs/guides/experimental.md#streams-groups). */
#include <ctype.h>
#include <stdlib.h>

#include "admin/group_views.h"
#include "base/hex.h"
#include "group/streams_group.h"
#include "protocol/srwv/groups.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "server/rows.h"

/* The request has no such field. This is the default of Kafka's clients. */
#define REBALANCE_TIMEOUT_MS 300000

/* These convert between struct streams_partitions and a message's array of tasks. */
#define READ_TASKS(call, sets, tasks)                                                     \
  do {                                                                                    \
    STREAMS_LIST(&(call)->request.arena, sets, (tasks).count > 0 ? (tasks).count : 0);    \
    for (int32_t i_ = 0; i_ < (sets).count; i_++) {                                       \
      (sets).items[i_] = (struct streams_partition_set){(tasks).items[i_].subtopology_id, \
                                                        &(tasks).items[i_].partition, 1}; \
    }                                                                                     \
  } while (0)

#define WRITE_TASKS(call, tasks, sets)                                       \
  do {                                                                       \
    STREAMS_LIST(&(call)->request.arena, tasks, count_tasks(sets));          \
    for (int32_t i_ = 0, n_ = 0; i_ < (sets).count && (tasks).items; i_++) { \
      for (int32_t p_ = 0; p_ < (sets).items[i_].count; p_++, n_++) {        \
        (tasks).items[n_].subtopology_id = (sets).items[i_].name;            \
        (tasks).items[n_].partition = (sets).items[i_].partitions[p_];       \
      }                                                                      \
    }                                                                        \
  } while (0)

static int32_t count_tasks(struct streams_partitions sets) {
  int32_t count = 0;
  for (int32_t i = 0; i < sets.count; i++) count += sets.items[i].count;
  return count;
}

/* ------------------------------------------------------------------ process IDs */

/* Formats a UUID as Kafka Streams does for its process IDs. */
static struct slice process_id_format(struct arena *arena, const struct message_uuid *id) {
  return slice_text(hex_format_uuid(arena_allocate(arena, HEX_UUID_SIZE), id->bytes));
}

/* Returns zeros for the process ID of a Kafka client that is not a UUID. */
static struct message_uuid process_id_parse(struct slice text) {
  struct message_uuid id = {0};
  size_t digits = 0;
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] == '-') continue;
    if (digits == 32 || !isxdigit(text.data[i])) return (struct message_uuid){0};
    int value = isdigit(text.data[i]) ? text.data[i] - '0' : tolower(text.data[i]) - 'a' + 10;
    id.bytes[digits / 2] = (uint8_t)(id.bytes[digits / 2] << 4 | value);
    digits++;
  }
  return digits == 32 ? id : (struct message_uuid){0};
}

/* ------------------------------------------------------------------ StreamsGroupHeartbeat */

/* The response has no statuses, so the error message of a successful one carries the first. */
static void heartbeat_on_done(struct request *request, const struct streams_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_streams_group_heartbeat_response *response = call->response;
  call->error = srwv_membership_error(result->status);
  response->error_code = (int16_t)call->error;
  response->error_message = slice_text(result->reason);
  response->member_epoch = result->epoch;
  response->heartbeat_interval_ms = result->heartbeat_interval_ms;
  for (int i = 0; i < STREAMS_STATUS_COUNT && !response->error_message.data; i++) {
    response->error_message = result->statuses[i];
  }
  /* Tasks are absent if the member has reported exactly its assignment. */
  struct streams_tasks tasks = result->assigned;
  if (tasks.active.count < 0 && result->epoch > 0 && !call->error) {
    const struct srwv_streams_group_heartbeat_request *body = call->body;
    READ_TASKS(call, tasks.active, body->active_tasks);
    READ_TASKS(call, tasks.standby, body->standby_tasks);
  }
  WRITE_TASKS(call, response->active_tasks, tasks.active);
  WRITE_TASKS(call, response->standby_tasks, tasks.standby);
  srwv_respond(call);
}

/* Returns the repartition sink topics of all subtopologies, sorted. */
static struct name_list heartbeat_list_sinks(struct arena *arena,
                                             const struct streams_topology *topology) {
  size_t count = 0;
  for (int32_t i = 0; i < topology->count; i++) count += topology->items[i].sinks.count;
  struct name_list sinks = name_list_create(arena, (int32_t)count);
  for (int32_t i = 0; i < topology->count; i++) {
    const struct name_list own = topology->items[i].sinks;
    for (size_t s = 0; s < own.count; s++) name_list_add(&sinks, own.items[s]);
  }
  if (sinks.count > 0) qsort(sinks.items, sinks.count, sizeof *sinks.items, slice_compare_items);
  return sinks;
}

/* A source topic that a subtopology writes to is a repartition topic. */
static void heartbeat_read_topology(struct srwv_call *call, struct streams_topology *topology) {
  const struct srwv_streams_group_heartbeat_request *request = call->body;
  const struct srwv_streams_group_heartbeat_request_subtopologies *wire =
      request->subtopologies.items;
  struct arena *arena = &call->request.arena;
  topology->epoch = request->topology_epoch;
  STREAMS_LIST(arena, *topology, request->subtopologies.count);
  for (int32_t i = 0; i < topology->count; i++) {
    topology->items[i].id = wire[i].subtopology_id;
    topology->items[i].sinks =
        name_list_of(wire[i].repartition_sink_topics.items, wire[i].repartition_sink_topics.count);
  }
  const struct name_list sinks = heartbeat_list_sinks(arena, topology);
  for (int32_t i = 0; i < topology->count; i++) {
    struct streams_subtopology *subtopology = &topology->items[i];
    subtopology->sources = name_list_create(arena, wire[i].source_topics.count);
    STREAMS_LIST(arena, subtopology->repartitions, wire[i].source_topics.count);
    subtopology->repartitions.count = 0;
    if (subtopology->repartitions.items == NULL) return;
    for (int32_t t = 0; t < wire[i].source_topics.count; t++) {
      struct slice name = wire[i].source_topics.items[t];
      if (ROWS_FIND(sinks, name)) {
        subtopology->repartitions.items[subtopology->repartitions.count++].name = name;
      } else {
        name_list_add(&subtopology->sources, name);
      }
    }
  }
}

void srwv_handle_streams_group_heartbeat(struct srwv_call *call) {
  const struct srwv_streams_group_heartbeat_request *request = call->body;
  struct srwv_streams_group_heartbeat_response *response = call->response;
  if (!srwv_check_group(call, request->group_id, request->member_id)) return;
  bool is_joining = request->member_epoch == 0;
  response->member_id = is_joining && request->member_id.length == 0
                            ? classic_new_member_id(&call->request, slice_text("streams"))
                            : request->member_id;
  struct streams_heartbeat heartbeat = {
      .group = request->group_id,
      .member = response->member_id,
      .instance = request->instance_id,
      .epoch = request->member_epoch,
      .rebalance_timeout_ms = is_joining ? REBALANCE_TIMEOUT_MS : -1,
      .details = {.rack_id = request->rack_id,
                  .client_tags.count = -1,
                  .task_offsets.count = -1,
                  .task_end_offsets.count = -1},
      .shuts_down = request->shutdown_application};
  if (is_joining) {
    heartbeat.details.process_id = process_id_format(&call->request.arena, &request->process_id);
    heartbeat_read_topology(call, &heartbeat.topology);
  } else {
    READ_TASKS(call, heartbeat.owned.active, request->active_tasks);
    READ_TASKS(call, heartbeat.owned.standby, request->standby_tasks);
  }
  streams_group_heartbeat(&call->request, &heartbeat, heartbeat_on_done);
}

/* ------------------------------------------------------------------ StreamsGroupDescribe */

static void describe_group(struct srwv_call *call, const struct streams_group_view *view,
                           struct srwv_streams_group_describe_response_groups *group) {
  if (view == NULL || view->is_hidden) {
    group->error_code = view ? SRWV_AUTHORIZATION_FAILED : SRWV_GROUP_NOT_FOUND;
    return;
  }
  group->group_state = view->state;
  group->group_epoch = view->epoch;
  group->topology_epoch = view->topology.epoch;
  group->assignment_epoch = view->assignment_epoch;
  if (!SRWV_ARRAY(call, group->members, streams_group_describe_response_groups_members,
                  view->members.count))
    return;
  for (int32_t i = 0; i < view->members.count; i++) {
    const struct streams_member_view *member = &view->members.items[i];
    struct srwv_streams_group_describe_response_groups_members *row = &group->members.items[i];
    row->member_id = member->id;
    row->instance_id = member->instance_id;
    row->rack_id = member->details.rack_id;
    row->client_id = member->client_id;
    row->client_host = member->client_host;
    row->process_id = process_id_parse(member->details.process_id);
    row->topology_epoch = member->topology_epoch;
    WRITE_TASKS(call, row->active_tasks, member->assigned.active);
    WRITE_TASKS(call, row->standby_tasks, member->assigned.standby);
  }
}

static void describe_on_rows(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_streams_group_describe_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct streams_group_views groups = streams_groups_decode(request, result);
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct srwv_streams_group_describe_response_groups *group = &response->groups.items[i];
    if (!group->error_code) describe_group(call, ROWS_FIND(groups, group->group_id), group);
  }
  srwv_respond(call);
}

static void describe_on_loaded(struct request *base) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_streams_group_describe_request *request = call->body;
  struct srwv_streams_group_describe_response *response = call->response;
  struct name_list names = name_list_create(&base->arena, request->group_ids.count);
  if (!SRWV_ARRAY_OR_FAIL(call, response->groups, streams_group_describe_response_groups,
                          request->group_ids.count))
    return;
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct srwv_streams_group_describe_response_groups *group = &response->groups.items[i];
    group->group_id = request->group_ids.items[i];
    group->error_code = (int16_t)srwv_group_access_error(call, group->group_id);
    if (!group->error_code && classic_name_is_valid(group->group_id)) {
      name_list_add(&names, group->group_id);
    }
  }
  streams_groups_describe(base, names, describe_on_rows);
}

void srwv_handle_streams_group_describe(struct srwv_call *call) {
  const struct srwv_streams_group_describe_request *request = call->body;
  const struct name_list groups = name_list_of(request->group_ids.items, request->group_ids.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
