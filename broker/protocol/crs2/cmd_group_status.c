/* GROUP_STATUS and LIST_GROUPS (CRS2 command specification, part 2, sections 2.11 and 2.12). Each
 * response is built from one snapshot. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "protocol/crs2/call.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/json.h"
#include "server/access.h"

#define NEVER "0001-01-01T00:00:00Z"

static CONTROL_STATEMENT(
    describe_group,
    .sql =
        "SELECT selector, selector_text, topics, generation, member_count, partition_count,"
        " last_rebalance, member_id, last_heartbeat, topic, partition"
        " FROM pgcursus_internal.describe_group($1)",
    .types = {DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(list_groups, .sql = "SELECT name FROM pgcursus_internal.list_groups()",
                         .is_read_only = true);

/* describe_group() returns one row per member and partition. */
enum group_status_column {
  GROUP_SELECTOR,
  GROUP_SELECTOR_TEXT,
  GROUP_TOPICS,
  GROUP_GENERATION,
  GROUP_MEMBER_COUNT,
  GROUP_PARTITION_COUNT,
  GROUP_LAST_REBALANCE,
  GROUP_MEMBER,
  GROUP_LAST_HEARTBEAT,
  GROUP_TOPIC,
  GROUP_PARTITION,
};

static void add_column(struct json_object *object, const char *name, const PGresult *rows, int row,
                       int column) {
  json_add_slice(object, name, db_get_bytes(rows, row, column));
}

/* In UTC, with microseconds. */
static void add_time(struct json_object *object, const char *name, int64_t database_us) {
  int64_t since_1970_us = database_us + DB_EPOCH_US;
  time_t seconds = (time_t)(since_1970_us / 1000000);
  struct tm parts;
  char text[40];
  gmtime_r(&seconds, &parts);
  size_t length = strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
  snprintf(text + length, sizeof text - length, ".%06dZ", (int)(since_1970_us % 1000000));
  json_add_text(object, name, text);
}

static bool is_selector(const PGresult *rows, const char *selector) {
  return slice_equals_text(db_get_bytes(rows, 0, GROUP_SELECTOR), selector);
}

/* topic_name is the pattern or the only topic, and is empty for several topics. */
static void add_topics(struct json_object *response, const PGresult *rows) {
  struct slice topics = db_get_bytes(rows, 0, GROUP_TOPICS);
  bool is_single = is_selector(rows, "topic"), is_pattern = is_selector(rows, "pattern");
  bool has_one = topics.length == 0 || memchr(topics.data, ',', topics.length) == NULL;
  if (is_pattern) {
    add_column(response, "topic_name", rows, 0, GROUP_SELECTOR_TEXT);
  } else if (has_one) {
    add_column(response, "topic_name", rows, 0, GROUP_TOPICS);
  } else {
    json_add_text(response, "topic_name", "");
  }
  if (!is_single) json_object_object_add(response, "topics", json_list_of_csv(topics));
  if (is_pattern) add_column(response, "topic_pattern", rows, 0, GROUP_SELECTOR_TEXT);
}

static bool is_same_member(const PGresult *rows, int row, int first) {
  return slice_equals(db_get_bytes(rows, row, GROUP_MEMBER),
                      db_get_bytes(rows, first, GROUP_MEMBER));
}

/* Converts the member whose rows start at `*row`, and advances `*row` past them. */
static struct json_object *member_json(const PGresult *rows, int *row, bool is_single) {
  struct json_object *member = json_object_new_object();
  struct json_object *numbers = json_object_new_array(), *pairs = json_object_new_array();
  int first = *row;
  for (; *row < PQntuples(rows) && is_same_member(rows, *row, first); ++*row) {
    if (db_is_null(rows, *row, GROUP_PARTITION)) continue;
    struct json_object *partition = json_object_new_int(db_get_int4(rows, *row, GROUP_PARTITION));
    if (is_single) {
      json_object_array_add(numbers, partition);
      continue;
    }
    struct json_object *pair = json_object_new_object();
    add_column(pair, "topic", rows, *row, GROUP_TOPIC);
    json_object_object_add(pair, "partition", partition);
    json_object_array_add(pairs, pair);
  }
  add_column(member, "member_id", rows, first, GROUP_MEMBER);
  add_time(member, "last_heartbeat", db_get_int8(rows, first, GROUP_LAST_HEARTBEAT));
  json_object_object_add(member, "assignments", numbers);
  if (json_object_array_length(pairs) > 0) {
    json_object_object_add(member, "topic_assignments", pairs);
  } else {
    json_object_put(pairs);
  }
  return member;
}

static struct json_object *members_json(const PGresult *rows) {
  struct json_object *members = json_object_new_array();
  bool is_single = is_selector(rows, "topic");
  for (int row = 0; row < PQntuples(rows) && !db_is_null(rows, row, GROUP_MEMBER);) {
    json_object_array_add(members, member_json(rows, &row, is_single));
  }
  return members;
}

static void respond_status(struct call *call, const PGresult *rows) {
  struct json_object *response = json_object_new_object();
  int64_t member_count = db_get_int8(rows, 0, GROUP_MEMBER_COUNT);
  json_add_text(response, "status", "OK");
  json_add_slice(response, "group_name", call->arguments.group);
  add_topics(response, rows);
  json_add_text(response, "state", member_count ? "Stable" : "Dead");
  json_add_number(response, "generation", db_get_int8(rows, 0, GROUP_GENERATION));
  json_add_number(response, "member_count", member_count);
  json_add_number(response, "partition_count", db_get_int8(rows, 0, GROUP_PARTITION_COUNT));
  json_object_object_add(response, "members", members_json(rows));
  if (db_is_null(rows, 0, GROUP_LAST_REBALANCE)) {
    json_add_text(response, "last_rebalance", NEVER);
  } else {
    add_time(response, "last_rebalance", db_get_int8(rows, 0, GROUP_LAST_REBALANCE));
  }
  json_reply(call, response);
}

void handle_group_status(struct call *call) {
  call_query(call, &describe_group, respond_status, db_text(call->arguments.group));
}

static void respond_list(struct call *call, const PGresult *rows) {
  struct buffer names = {0}, out = {0};
  unsigned count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct slice name = db_get_bytes(rows, row, 0);
    if (!access_allows_use(&call->request, ACL_GROUP, name, ACL_DESCRIBE)) continue;
    if (count++) buffer_append_u8(&names, ',');
    buffer_append_slice(&names, name);
  }
  buffer_append_format(&out, "OK count=%u groups=", count);
  buffer_append_slice(&out, buffer_slice(&names));
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&names);
  buffer_release(&out);
}

void handle_list_groups(struct call *call) {
  call_query(call, &list_groups, respond_list);
}
