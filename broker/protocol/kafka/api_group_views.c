/* ListGroups (with the filters of KIP-518 and KIP-848) and DescribeGroups. Both cover the groups of
 * all protocols. */

#include "admin/group_views.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "server/brokers.h"

/* ------------------------------------------------------------------ ListGroups */

/* Each filter is compared with each group. */
#define MAX_FILTERS 100

/* An empty filter matches everything. */
static bool list_passes(const struct slice *filters, int32_t count, struct slice value) {
  for (int32_t i = 0; i < count; i++) {
    if (slice_equals_ignoring_case(filters[i], value)) return true;
  }
  return count <= 0;
}

/* Clients ask every broker and add up the lists, so each lists only the groups it coordinates. */
static void list_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct list_groups_request *request = call->body;
  struct list_groups_response *response = call->response;
  if (result->status != CONTROL_OK) {
    response->error_code = (int16_t)kafka_group_failure(result);
    kafka_respond(call);
    return;
  }
  struct group_views groups = group_views_decode(base, result);
  const struct broker_list *brokers = brokers_list(base);
  int32_t count = 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, list_groups_response_groups, groups.count))
    return;
  for (int32_t i = 0; i < groups.count; i++) {
    const struct group_view *view = &groups.items[i];
    struct slice type = view->group_type.data ? view->group_type : slice_text("classic");
    if (!list_passes(request->states_filter.items, request->states_filter.count, view->state) ||
        !list_passes(request->types_filter.items, request->types_filter.count, type) ||
        !brokers_own_coordinates(brokers, view->name) ||
        !access_allows(&call->request, ON_GROUP, view->name)) {
      continue;
    }
    struct list_groups_response_groups *group = &response->groups.items[count++];
    group->group_id = view->name;
    group->protocol_type = view->protocol_type;
    group->group_state = view->state;
    group->group_type = type;
  }
  response->groups.count = count;
  kafka_respond(call);
}

void kafka_handle_list_groups(struct kafka_call *call) {
  struct list_groups_response *response = call->response;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  const struct list_groups_request *request = call->body;
  if (request->states_filter.count > MAX_FILTERS || request->types_filter.count > MAX_FILTERS) {
    response->error_code = KAFKA_INVALID_REQUEST;
    kafka_respond(call);
    return;
  }
  group_views_list(&call->request, list_on_rows);
}

/* ------------------------------------------------------------------ DescribeGroups */

/* Encodes an assignment computed by the broker as a ConsumerProtocolAssignment. */
static struct slice describe_assignment(struct kafka_call *call,
                                        const struct group_member_view *member) {
  struct consumer_protocol_assignment assignment = {0};
  if (!KAFKA_ARRAY(call, assignment.assigned_partitions,
                   consumer_protocol_assignment_assigned_partitions, member->partition_count))
    return slice_text("");
  int32_t topic_count = 0;
  struct consumer_protocol_assignment_assigned_partitions *topic = NULL;
  for (uint32_t i = 0; i < member->partition_count; i++) {
    if (topic == NULL || !slice_equals(topic->topic, member->topics[i])) {
      topic = &assignment.assigned_partitions.items[topic_count++];
      topic->topic = member->topics[i];
      topic->partitions.items = &member->partitions[i];
    }
    topic->partitions.count++;
  }
  assignment.assigned_partitions.count = topic_count;
  struct buffer out = {0};
  buffer_append_u16(&out, 0); /* version */
  message_encode(&consumer_protocol_assignment_layout, 0, &assignment, &out);
  struct slice bytes = arena_copy(&call->request.arena, buffer_slice(&out));
  buffer_release(&out);
  return bytes;
}

static void describe_group(struct kafka_call *call, const struct group_view *view,
                           struct describe_groups_response_groups *group) {
  if (view == NULL || view->group_type.data) {
    group->group_state = slice_text("Dead");
    if (call->version >= 6) {
      group->error_code = KAFKA_GROUP_ID_NOT_FOUND;
      group->error_message = slice_text(
          arena_format(&call->request.arena, "group \"%.*s\" %s", SLICE_PRINT(group->group_id),
                       view ? "is not a classic group" : "does not exist"));
    }
    return;
  }
  bool is_stable = slice_equals_text(view->state, "Stable");
  group->group_state = view->state;
  group->protocol_type = view->protocol_type;
  if (is_stable) group->protocol_data = view->protocol;
  if (!KAFKA_ARRAY(call, group->members, describe_groups_response_groups_members,
                   view->member_count))
    return;
  for (int32_t i = 0; i < view->member_count; i++) {
    const struct group_member_view *member = &view->members[i];
    struct describe_groups_response_groups_members *out = &group->members.items[i];
    out->member_id = member->id;
    out->group_instance_id = member->instance_id;
    out->client_id = member->client_id;
    out->client_host = member->client_host;
    if (view->member_format.data == NULL) {
      if (is_stable) out->member_assignment = describe_assignment(call, member);
    } else if (slice_equals_text(view->member_format, "classic")) { /* skip non-Kafka formats */
      if (is_stable) out->member_metadata = member->metadata;
      out->member_assignment = member->assignment;
    }
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_groups_request *request = call->body;
  struct describe_groups_response *response = call->response;
  struct group_views groups = {0};
  if (result->status == CONTROL_OK) groups = group_views_decode(base, result);
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct describe_groups_response_groups *group = &response->groups.items[i];
    if (group->error_code) continue;
    if (result->status == CONTROL_OK) {
      describe_group(call, group_views_find(groups, group->group_id), group);
    } else {
      group->error_code = (int16_t)kafka_group_failure(result);
    }
    if (request->include_authorized_operations) {
      group->authorized_operations = kafka_group_operations(call, group->group_id);
    }
  }
  kafka_respond(call);
}

static void describe_on_loaded(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_groups_request *request = call->body;
  struct describe_groups_response *response = call->response;
  struct name_list names = name_list_create(&call->request.arena, request->groups.count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->groups, describe_groups_response_groups,
                           request->groups.count))
    return;
  for (int32_t i = 0; i < request->groups.count; i++) {
    struct describe_groups_response_groups *group = &response->groups.items[i];
    group->group_id = request->groups.items[i];
    group->error_code = (int16_t)kafka_authorize_group(call, group->group_id);
    if (group->error_code) continue;
    if (!kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      name_list_add(&names, group->group_id);
    }
  }
  group_views_describe(&call->request, names, describe_on_rows);
}

void kafka_handle_describe_groups(struct kafka_call *call) {
  const struct describe_groups_request *request = call->body;
  const struct name_list groups = name_list_of(request->groups.items, request->groups.count);
  access_load_groups(&call->request, &groups, describe_on_loaded);
}
