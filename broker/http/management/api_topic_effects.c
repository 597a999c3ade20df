/* The route that tells which records a change of a topic would delete. */
#include <json-c/json.h>

#include "http/management/routes.h"
#include "server/save_topic.h"

/* It makes the change and rolls it back, so it is not read-only. */
static CONTROL_STATEMENT(
    topic_change_effects,
    .base.sql =
        "SELECT * FROM pgcursus_internal.topic_change_effects($1, $2::jsonb, $3::jsonb, NULL)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT}, .is_repeatable = true,
    .audit = {.object_type = "topic"});

static void show_change_effects(struct api_call *call) {
  const char *settings = call->body ? json_object_to_json_string(call->body) : "{}";
  request_query(&call->request, &topic_change_effects,
                DB_VALUES(db_text(api_text(call, "topic")), db_text(slice_text(settings)),
                          save_topic_defaults(&call->request, &(struct topic_change){})),
                api_respond_row);
}

const struct api_route topic_effect_routes[] = {
    {"POST",
     "/topics/{topic}/effects/alter",
     {OPERATION_ALTER_TOPIC_CONFIGS},
     "Tells how many records retention and compaction would delete with new settings. The body "
     "has the settings, as for `PATCH /topics/{topic}`.",
     {REQUIRED("topic", "Topic name")},
     .has_open_body = true,
     .handle = show_change_effects,
     .response = EFFECTS " Their counts apply to the time `as_of`, in Unix milliseconds."},
    {0},
};
