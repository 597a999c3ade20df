/* GROUP_STATUS and LIST_GROUPS (docs/reference/crs2.md#groups-and-offsets). Each response is built
 * from one snapshot. */
#include <string.h>

#include "base/timestamp.h"
#include "group/assigned_group.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "server/access.h"

#define NEVER "0001-01-01T00:00:00Z"

/* In UTC, with microseconds. */
static void add_time(struct json_object *object, const char *name, int64_t since_1970_us) {
  char text[TIMESTAMP_SIZE];
  json_add_text(object, name, timestamp_format(text, since_1970_us, TIMESTAMP_US));
}

/* topic_name is the pattern or the only topic, and is empty for several topics. */
static void add_topics(struct json_object *response, const struct assigned_group_status *group) {
  struct slice topics = group->topics;
  bool has_one = topics.length == 0 || memchr(topics.data, ',', topics.length) == NULL;
  json_add_slice(response, "topic_name",
                 group->is_pattern ? group->selector_text
                 : has_one         ? topics
                                   : slice_text(""));
  if (!group->is_single_topic) json_object_object_add(response, "topics", json_list_of_csv(topics));
  if (group->is_pattern) json_add_slice(response, "topic_pattern", group->selector_text);
}

static struct json_object *member_json(const struct assigned_member_status *member,
                                       bool is_single_topic) {
  struct json_object *object = json_object_new_object();
  struct json_object *numbers = json_object_new_array(), *pairs = json_object_new_array();
  for (size_t i = 0; i < member->count; i++) {
    struct json_object *partition = json_object_new_int(member->partitions[i].partition);
    if (is_single_topic) {
      json_object_array_add(numbers, partition);
      continue;
    }
    struct json_object *pair = json_object_new_object();
    json_add_slice(pair, "topic", member->partitions[i].topic);
    json_object_object_add(pair, "partition", partition);
    json_object_array_add(pairs, pair);
  }
  json_add_slice(object, "member_id", member->id);
  add_time(object, "last_heartbeat", member->last_heartbeat_us);
  json_object_object_add(object, "assignments", numbers);
  if (json_object_array_length(pairs) > 0) {
    json_object_object_add(object, "topic_assignments", pairs);
  } else {
    json_object_put(pairs);
  }
  return object;
}

static void respond_status(struct call *call, const struct control_result *result) {
  struct assigned_group_status group = assigned_group_described(&call->request, result);
  struct json_object *response = json_object_new_object(), *members = json_object_new_array();
  for (size_t i = 0; i < group.member_count; i++) {
    json_object_array_add(members, member_json(&group.members[i], group.is_single_topic));
  }
  json_add_text(response, "status", "OK");
  json_add_slice(response, "group_name", call->arguments.group);
  add_topics(response, &group);
  json_add_text(response, "state", group.member_count ? "Stable" : "Dead");
  json_add_number(response, "generation", group.generation);
  json_add_number(response, "member_count", (int64_t)group.member_count);
  json_add_number(response, "partition_count", group.partition_count);
  json_object_object_add(response, "members", members);
  if (group.has_rebalanced) {
    add_time(response, "last_rebalance", group.last_rebalance_us);
  } else {
    json_add_text(response, "last_rebalance", NEVER);
  }
  json_reply(call, response);
}

void handle_group_status(struct call *call) {
  assigned_group_describe(&call->request, call->arguments.group, call_then(call, respond_status));
}

/* Encodes the separator, and a "%" that would otherwise be read as an encoding. */
static void append_list_item(struct buffer *list, struct slice name) {
  for (size_t i = 0; i < name.length; i++) {
    struct slice next = slice_of(name.data + i, name.length - i < 3 ? 1 : 3);
    if (name.data[i] == ',' || slice_equals_text(next, "%2C") || slice_equals_text(next, "%25")) {
      buffer_append_format(list, "%%%02X", name.data[i]);
    } else {
      buffer_append_u8(list, name.data[i]);
    }
  }
}

static void respond_list(struct call *call, const struct control_result *result) {
  struct name_list groups = assigned_group_listed(&call->request, result);
  struct buffer names = {0}, out = {0};
  unsigned count = 0;
  for (size_t i = 0; i < groups.count; i++) {
    if (!access_allows(&call->request, ON_GROUP, groups.items[i])) continue;
    if (count++) buffer_append_u8(&names, ',');
    append_list_item(&names, groups.items[i]);
  }
  buffer_append_format(&out, "OK count=%u groups=", count);
  buffer_append_slice(&out, buffer_slice(&names));
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&names);
  buffer_release(&out);
}

void handle_list_groups(struct call *call) {
  assigned_group_list(&call->request, call_then(call, respond_list));
}
