/* Endpoints that describe one group. Describe on a group does not cover its topics, so those that
 * the client may not describe are omitted, as in Kafka's OffsetFetch. */
#include <json-c/json.h>

#include "http/console/api.h"
#include "http/console/console_private.h"
#include "http/console/handlers.h"
#include "http/console/history.h"
#include "http/json.h"
#include "server/access.h"

static CONTROL_STATEMENT(show_group, .base.sql = "SELECT * FROM pgcursus_internal.show_group($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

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

static void on_group_shown(struct request *request, const struct control_result *result) {
  struct api_call *call = (struct api_call *)request;
  struct json_object *group = api_parse_row(call, result, "group");
  if (group == NULL) return;
  hide_topics(request, group, "partition_details");
  if (hide_topics(request, group, "topics")) json_object_object_add(group, "selector_text", NULL);
  json_append_value(&call->reply.body, group);
  api_respond(call);
}

void api_show_group(struct api_call *call) {
  request_query(&call->request, &show_group, DB_VALUES(db_text(api_text(call, "group"))),
                on_group_shown);
}

void api_show_history(struct api_call *call) {
  history_watch(call->console->history);
  history_append_group(call->console->history, &call->reply.body, api_text(call, "group"),
                       shows_topic, &call->request);
  api_respond(call);
}
