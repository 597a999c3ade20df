/* GET /schedules: the recurring jobs of the topics that the client may describe. */
#include <json-c/json.h>

#include "http/json.h"
#include "http/management/api_group.h"
#include "http/management/routes.h"
#include "server/access.h"
#include "server/rows.h"

static CONTROL_STATEMENT(scheduled_topics,
                         .base.sql = "SELECT * FROM pgcursus_internal.scheduled_topics($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(show_schedules,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_schedules($1,$2,$3)",
                         .base.types = {DB_TEXT_ARRAY, DB_INT4, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

static void hide_queues(const struct request *request, struct json_object *schedule) {
  struct json_object *queues = json_object_object_get(schedule, "queues");
  for (size_t i = json_object_array_length(queues); i-- > 0;) {
    if (!api_shows_group(request, json_object_get_string(json_object_array_get_idx(queues, i))))
      json_object_array_del_idx(queues, i, 1);
  }
}

static void on_schedules(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct json_object *page = api_parse_row(call, result, "topic");
  if (page == nullptr) return;
  struct json_object *schedules = json_object_object_get(page, "schedules");
  for (size_t i = 0; i < json_object_array_length(schedules); i++)
    hide_queues(request, json_object_array_get_idx(schedules, i));
  json_append_value(&call->reply.body, page);
  api_respond(call);
}

static void on_topics_filtered(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  request_query(
      request, &show_schedules,
      DB_VALUES(rows_text_array(request, request->state, NULL),
                db_number(api_number(call, "limit")), db_number(api_number(call, "skip"))),
      on_schedules);
}

/* The topics are filtered before paging, so that `total` does not count hidden schedules. */
static void on_topics(struct request *request, const struct control_result *result) {
  if (api_query_failed(api_call_of(request), result)) return;
  struct name_list *topics = arena_allocate(&request->arena, sizeof *topics);
  *topics = rows_to_names(request, result);
  request->state = topics;
  access_filter_topics(request, topics, on_topics_filtered);
}

static void list_schedules(struct api_call *call) {
  request_query(&call->request, &scheduled_topics, call->values, on_topics);
}

const struct api_route schedule_routes[] = {
    {"GET",
     "/schedules",
     {OPERATION_DESCRIBE_TOPIC},
     "Lists the [recurring jobs](../guides/queues.md#recurring-jobs-create-a-cron-job) of the "
     "topics that the client may "
     "describe, by name.",
     {OPTIONAL("topic", "Only the schedules of this topic"), PAGE_PARAMETERS},
     .handle = list_schedules,
     .response = "`schedules`, each with its `name`, `topic`, `cron`, `time_zone`, `next_run_at`, "
                 "`last_run_at`, `last_id`, `missed_runs`, `error` and `role`, as in the view of "
                 "that name, and the `queues` of its topic that the client may list; and `total`, "
                 "their number before paging."},
    {0},
};
