/* ListGroups (with the filters of KIP-518 and KIP-848) and DescribeGroups. Both cover the groups of
 * all protocols. */
#include <strings.h>

#include "coordinator/classic_group.h"
#include "db/array.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/group_error.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"

/* ------------------------------------------------------------------ ListGroups */

/* An empty filter matches everything. */
static bool list_passes(const struct slice *filters, int32_t count, const char *value) {
  for (int32_t i = 0; i < count; i++) {
    if (filters[i].length == strlen(value) &&
        strncasecmp((const char *)filters[i].data, value, filters[i].length) == 0) {
      return true;
    }
  }
  return count <= 0;
}

static void list_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct list_groups_request *request = call->body;
  struct list_groups_response *response = call->response;
  if (result->status != CONTROL_OK) {
    response->error_code = (int16_t)kafka_group_failure(result);
    kafka_respond(call);
    return;
  }
  int rows = PQntuples(result->rows);
  int32_t count = 0;
  KAFKA_ARRAY(call, response->groups, list_groups_response_groups, rows);
  for (int row = 0; row < rows; row++) {
    const char *state = classic_group_state_name(db_get_bytes(result->rows, row, VIEW_STATE));
    struct slice protocol_type = db_get_bytes(result->rows, row, VIEW_PROTOCOL_TYPE);
    /* A classic group may use any protocol type, even "share". */
    bool is_queue =
        db_is_null(result->rows, row, VIEW_FORMAT) && slice_equals_text(protocol_type, "share");
    const char *type = is_queue ? "share" : "classic";
    if (!list_passes(request->states_filter.items, request->states_filter.count, state) ||
        !list_passes(request->types_filter.items, request->types_filter.count, type)) {
      continue;
    }
    struct slice name = db_get_bytes(result->rows, row, VIEW_NAME);
    if (!kafka_may_use_group(call, name, ACL_DESCRIBE)) continue;
    struct list_groups_response_groups *group = &response->groups.items[count++];
    group->group_id = name;
    group->protocol_type = protocol_type;
    group->group_state = slice_text(state);
    group->group_type = slice_text(type);
  }
  response->groups.count = count;
  kafka_respond(call);
}

void kafka_handle_list_groups(struct kafka_call *call) {
  struct list_groups_response *response = call->response;
  if (!kafka_permits(call, CONFIG_PERMISSION_GROUP)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  request_query(&call->request, &classic_groups_describe, DB_VALUES(DB_NULL), list_on_rows);
}

/* ------------------------------------------------------------------ DescribeGroups */

/* Encodes an assignment computed by the broker as a ConsumerProtocolAssignment. */
static struct slice describe_assignment(struct kafka_call *call, const PGresult *rows, int row) {
  struct consumer_protocol_assignment assignment = {0};
  struct cursor topics, partitions;
  uint32_t count = db_array_open(&topics, db_get_bytes(rows, row, VIEW_TOPICS));
  db_array_open(&partitions, db_get_bytes(rows, row, VIEW_PARTITIONS));
  KAFKA_ARRAY(call, assignment.assigned_partitions,
              consumer_protocol_assignment_assigned_partitions, count);
  int32_t *numbers = arena_allocate(&call->arena, count * sizeof *numbers);
  int32_t topic_count = 0;
  struct consumer_protocol_assignment_assigned_partitions *topic = NULL;
  for (uint32_t i = 0; i < count; i++) {
    struct slice name = db_array_next(&topics);
    if (topic == NULL || !slice_equals(topic->topic, name)) {
      topic = &assignment.assigned_partitions.items[topic_count++];
      topic->topic = name;
      topic->partitions.items = &numbers[i];
    }
    numbers[i] = db_array_next_int4(&partitions);
    topic->partitions.count++;
  }
  assignment.assigned_partitions.count = topic_count;
  struct buffer out = {0};
  buffer_append_u16(&out, 0); /* version */
  message_encode(&consumer_protocol_assignment_layout, 0, &assignment, &out);
  uint8_t *copy = arena_allocate(&call->arena, out.length);
  memcpy(copy, out.data, out.length);
  struct slice bytes = slice_of(copy, out.length);
  buffer_release(&out);
  return bytes;
}

static void describe_member(struct kafka_call *call, const PGresult *rows, int row, bool is_stable,
                            struct describe_groups_response_groups_members *member) {
  struct slice format = db_get_bytes(rows, row, VIEW_FORMAT);
  member->member_id = db_get_bytes(rows, row, VIEW_MEMBER_ID);
  member->group_instance_id = db_get_bytes(rows, row, VIEW_INSTANCE_ID);
  member->client_id = db_get_bytes(rows, row, VIEW_CLIENT_ID);
  member->client_host = db_get_bytes(rows, row, VIEW_CLIENT_HOST);
  if (!is_stable) return;
  if (format.data == NULL) {
    member->member_assignment = describe_assignment(call, rows, row);
  } else if (slice_equals_text(format, "classic")) { /* other formats are not Kafka's */
    member->member_metadata = db_get_bytes(rows, row, VIEW_METADATA);
    member->member_assignment = db_get_bytes(rows, row, VIEW_ASSIGNMENT);
  }
}

static void describe_group(struct kafka_call *call, const PGresult *rows,
                           struct describe_groups_response_groups *group) {
  struct db_rows found = db_find_rows(rows, VIEW_NAME, group->group_id);
  if (found.first == found.end) {
    group->group_state = slice_text("Dead");
    if (call->version >= 6) {
      group->error_code = KAFKA_GROUP_ID_NOT_FOUND;
      group->error_message = slice_text(arena_format(&call->arena, "group \"%.*s\" does not exist",
                                                     SLICE_PRINT(group->group_id)));
    }
    return;
  }
  const char *state = classic_group_state_name(db_get_bytes(rows, found.first, VIEW_STATE));
  bool is_stable = strcmp(state, "Stable") == 0;
  group->group_state = slice_text(state);
  group->protocol_type = db_get_bytes(rows, found.first, VIEW_PROTOCOL_TYPE);
  if (is_stable) group->protocol_data = db_get_bytes(rows, found.first, VIEW_PROTOCOL);
  if (PQgetisnull(rows, found.first, VIEW_MEMBER_ID)) return;
  KAFKA_ARRAY(call, group->members, describe_groups_response_groups_members,
              found.end - found.first);
  for (int row = found.first; row < found.end; row++) {
    describe_member(call, rows, row, is_stable, &group->members.items[row - found.first]);
  }
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct describe_groups_request *request = call->body;
  struct describe_groups_response *response = call->response;
  for (int32_t i = 0; i < response->groups.count; i++) {
    struct describe_groups_response_groups *group = &response->groups.items[i];
    if (group->error_code) continue;
    if (result->status == CONTROL_OK) {
      describe_group(call, result->rows, group);
    } else {
      group->error_code = (int16_t)kafka_group_failure(result);
    }
    if (request->include_authorized_operations) {
      group->authorized_operations = kafka_group_operations(call);
    }
  }
  kafka_respond(call);
}

void kafka_handle_describe_groups(struct kafka_call *call) {
  const struct describe_groups_request *request = call->body;
  struct describe_groups_response *response = call->response;
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  KAFKA_ARRAY(call, response->groups, describe_groups_response_groups, request->groups.count);
  for (int32_t i = 0; i < request->groups.count; i++) {
    struct describe_groups_response_groups *group = &response->groups.items[i];
    group->group_id = request->groups.items[i];
    if (!kafka_may_use_group(call, group->group_id, ACL_DESCRIBE)) {
      group->error_code = KAFKA_GROUP_AUTHORIZATION_FAILED;
    } else if (!kafka_text_is_valid(group->group_id)) {
      group->error_code = KAFKA_INVALID_GROUP_ID;
    } else {
      db_array_add_bytes(&names, group->group_id);
    }
  }
  request_query(&call->request, &classic_groups_describe,
                DB_VALUES(db_text(db_array_keep(&names, &call->arena))), describe_on_rows);
}
