/* Endpoints for consumer groups of all types. Describe on a group does not cover its topics, so
 * those that the client may not describe are omitted, as in Kafka's OffsetFetch. */
#include "http/management/api_group.h"

#include <json-c/json.h>
#include <string.h>

#include "admin/topic_admin.h"
#include "admin/topic_definitions.h"
#include "group/assigned_group.h"
#include "http/json.h"
#include "http/management/history.h"
#include "http/management/management_private.h"
#include "server/access.h"
#include "server/rows.h"

static CONTROL_STATEMENT(
    show_groups, .base.sql = "SELECT * FROM pgcursus_internal.show_groups($1,$2,$4,$5,$6,$7,$8,$3)",
    .base.types = {DB_TEXT_ARRAY, DB_TEXT, DB_BOOL, DB_TEXT, DB_BOOL, DB_INT4, DB_INT4, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .skips_standby = true);
static CONTROL_STATEMENT(show_group, .base.sql = "SELECT * FROM pgcursus_internal.show_group($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

static CONTROL_STATEMENT(
    reset_group_offsets,
    .base.sql =
        "SELECT * FROM pgcursus_internal.reset_group_offsets($1,$2,$3,$4,$5,$6,$7,$8::jsonb)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT4, DB_TEXT, DB_BOOL, DB_BOOL, DB_BOOL, DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .audit = {"reset_offset", "group", 1});
static CONTROL_STATEMENT(drop_group,
                         .base.sql = "SELECT pgcursus_internal.delete_group($1,$2,$3::jsonb)",
                         .base.types = {DB_TEXT, DB_BOOL, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"delete_group", "group", 1});

/* ------------------------------------------------------------------ lists */

bool api_shows_group(const void *request, const char *group) {
  return access_bypasses_acls(request) ||
         access_may_on(request, OPERATION_LIST_GROUPS, ON_GROUP, slice_text(group));
}

static void on_groups(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  buffer_append_u8(body, '{');
  json_append_rows(body, call->route->list, result->rows);
  buffer_append_format(body, ",\"is_end\":%s}",
                       PQntuples(result->rows) < api_number(call, "limit") ? "true" : "false");
  api_respond(call);
}

static void query_groups(struct api_call *call, const struct control_statement *statement,
                         struct db_value groups, struct db_value hidden_topics) {
  bool lists_partial = !access_describes_groups_by_topics(&call->request);
  struct db_value values[3 + API_MAX_PARAMETERS] = {groups, hidden_topics,
                                                    db_number(lists_partial)};
  memcpy(values + 3, call->values, sizeof call->values);
  request_query(&call->request, statement, values, on_groups);
}

struct group_listing {
  const struct control_statement *statement;
  struct db_value hidden_topics;
};

/* The groups are filtered before paging. Otherwise `total` and `is_end` would reveal whether a
 * search matches a hidden group. */
static void on_names(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  const struct group_listing *listing = request->state;
  if (api_query_failed(call, result)) return;
  struct name_list names = rows_to_names(request, result);
  size_t kept = 0;
  for (size_t i = 0; i < names.count; i++) {
    if (access_allows(request, ON_GROUP, names.items[i])) names.items[kept++] = names.items[i];
  }
  names.count = kept;
  query_groups(call, listing->statement, rows_text_array(request, &names, NULL),
               listing->hidden_topics);
}

/* Uses the current topics, because the stats lack recent topics and policy changes. */
static void on_topics(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct group_listing *listing = request->state;
  if (api_query_failed(call, result)) return;
  struct listed_topics topics = topic_definitions_listed(request, result, NULL, slice_of(NULL, 0));
  struct buffer hidden = {0};
  for (unsigned i = 0; i < topics.count; i++) {
    if (access_allows_topic(request, topics.items[i])) continue;
    if (hidden.length) buffer_append_u8(&hidden, ',');
    buffer_append_text(&hidden, topics.items[i]->name);
  }
  listed_topics_release(topics);
  listing->hidden_topics =
      db_text(slice_text(arena_copy_text(&request->arena, buffer_slice(&hidden))));
  buffer_release(&hidden);
  assigned_group_list(request, on_names);
}

void api_list_groups(struct api_call *call, const struct control_statement *statement) {
  if (api_sees_all(call)) {
    query_groups(call, statement, DB_NULL, DB_NULL);
    return;
  }
  struct group_listing *listing = arena_allocate(&call->request.arena, sizeof *listing);
  listing->statement = statement;
  call->request.state = listing;
  topic_admin_list(&call->request, on_topics);
}

static void list_groups(struct api_call *call) {
  static const char *const types[] = {"classic", "consumer", "streams", "share", "crs2", "sql"};
  struct slice type = api_text(call, "type");
  bool is_valid = type.data == NULL;
  for (size_t i = 0; !is_valid && i < sizeof types / sizeof *types; i++)
    is_valid = slice_equals_text(type, types[i]);
  if (is_valid) {
    api_list_groups(call, &show_groups);
  } else {
    api_reject(
        call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
        "Invalid group type \"%.*s\": expected classic, consumer, streams, share, crs2 or sql.",
        SLICE_PRINT(type));
  }
}

/* ------------------------------------------------------------------ one group */

static bool shows_topic(const void *request, const char *topic) {
  return access_allows(request, ON_TOPIC, slice_text(topic));
}

/* Filters the array `name`, whose items are topic names or objects with a `topic`. Returns true if
 * it has removed an item. */
static bool hide_topics(const struct request *request, struct json_object *group,
                        const char *name) {
  struct json_object *items = json_object_object_get(group, name);
  if (!json_object_is_type(items, json_type_array)) return false;
  struct json_object *visible = json_object_new_array();
  size_t count = json_object_array_length(items);
  for (size_t i = 0; i < count; i++) {
    struct json_object *item = json_object_array_get_idx(items, i), *topic = item;
    if (json_object_is_type(item, json_type_object)) topic = json_object_object_get(item, "topic");
    if (topic && shows_topic(request, json_object_get_string(topic))) {
      json_object_array_add(visible, json_object_get(item));
    }
  }
  json_object_object_add(group, name, visible);
  return json_object_array_length(visible) < count;
}

static void hide_assigned_topics(const struct request *request, struct json_object *member) {
  struct json_object *visible = json_object_new_object();
  size_t count = 0;
  json_object_object_foreach(json_object_object_get(member, "assignment"), topic, partitions) {
    if (!shows_topic(request, topic)) continue;
    json_object_object_add(visible, topic, json_object_get(partitions));
    count += json_object_array_length(partitions);
  }
  json_object_object_add(member, "assignment", visible);
  json_object_object_add(member, "partitions", json_object_new_uint64(count));
}

struct json_object *api_parse_group(struct api_call *call, const struct control_result *result) {
  struct json_object *group = api_parse_row(call, result, "group");
  if (group == NULL || !hide_topics(&call->request, group, "topics")) return group;
  hide_topics(&call->request, group, "partition_details");
  hide_topics(&call->request, group, "topic_details");
  if (json_object_object_get(group, "selector_text")) {
    json_object_object_add(group, "selector_text", NULL);
  }
  struct json_object *members = json_object_object_get(group, "member_list");
  for (size_t i = 0; i < json_object_array_length(members); i++) {
    hide_assigned_topics(&call->request, json_object_array_get_idx(members, i));
  }
  return group;
}

static void on_group_shown(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct json_object *group = api_parse_group(call, result);
  if (group == NULL) return;
  json_append_value(&call->reply.body, group);
  api_respond(call);
}

static void describe_group(struct api_call *call) {
  request_query(&call->request, &show_group, call->values, on_group_shown);
}

static CONTROL_STATEMENT(check_group_exists,
                         .base.sql = "SELECT pgcursus_internal.check_names_exist(NULL, $1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_read_only = true);

static void respond_history(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  history_watch(management_of(call)->history);
  history_append_group(management_of(call)->history, &call->reply.body, api_text(call, "group"),
                       shows_topic, &call->request);
  api_respond(call);
}

static void show_history(struct api_call *call) {
  request_query(&call->request, &check_group_exists, call->values, respond_history);
}

const struct api_route group_routes[] = {
    {"GET",
     "/groups",
     {OPERATION_LIST_GROUPS},
     "Lists consumer groups, highest lag first. Lag in partitions without a committed offset only "
     "breaks ties. In a large installation, that lag is up to two "
     "minutes old, unless the list is sorted by name.",
     {GROUP_LIST_PARAMETERS,
      OPTIONAL("type", "`classic`, `consumer`, `streams`, `share`, `crs2` or `sql`")},
     .handle = list_groups,
     .list = "groups",
     .response = "`groups`, each with `type`, `state`, `topics`, `members`, `lag`, "
                 "`oldest_unread_at`, the time of its oldest unread record or available job, and "
                 "`is_lag_uncertain`, "
                 "as in the SQL view `group_lag`; and `is_end`. Groups "
                 "and topics that the client may not describe are omitted."},
    {"GET",
     "/groups/{group}",
     {OPERATION_DESCRIBE_GROUP},
     "Describes a group, with its members and partitions.",
     {REQUIRED("group", "Group name")},
     .handle = describe_group,
     .response =
         "The group as in the SQL view `groups`, with `partition_details` as in `group_lag` "
         "and `member_list` as in `members`. A partition's `oldest_unread_age` is given as "
         "`oldest_unread_seconds`. `connector` is the sink that uses the group, or `null`. Topics "
         "that the client may not describe are "
         "omitted."},
    {"GET",
     "/groups/{group}/history",
     {OPERATION_DESCRIBE_GROUP},
     "Returns the recent lag history of each partition.",
     {REQUIRED("group", "Group name")},
     .handle = show_history,
     .response = "`times`, and `partitions`, each with a `lag` array (`null` where unknown)."},
    {"POST",
     "/groups/{group}/offsets",
     {OPERATION_RESET_OFFSETS},
     "Resets the committed offsets of a group.",
     {REQUIRED("group", "Group name"), REQUIRED("topic", "A topic that the group consumes"),
      OPTIONAL("partition", "Restrict to this partition"),
      REQUIRED(
          "target",
          "`earliest`, `latest`, an offset, a timestamp, or `+N` or `-N` to shift the offsets"),
      OPTIONAL("force",
               "Reset even if the group has members, which must rejoin, or running jobs, which are "
               "interrupted",
               .has_default = true),
      OPTIONAL("preview", "Return the new offsets without changing anything", .has_default = true),
      OPTIONAL("create", "Create the group, or add the topic to it, if necessary",
               .has_default = true),
      SHOWN},
     .statement = &reset_group_offsets,
     .response = "`partitions`, with the rows of `reset_offset()`, and their sums as " EFFECTS},
    {"DELETE",
     "/groups/{group}",
     {OPERATION_DELETE_GROUP},
     "Deletes an empty group and its committed offsets.",
     {REQUIRED("group", "Group name"),
      OPTIONAL("force", "Also delete a queue that has workers or jobs", .has_default = true),
      SHOWN},
     .statement = &drop_group,
     .is_silent = true},
    {0},
};
