/* GET /schedules: the recurring jobs of the topics that the client may describe. */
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

static void on_topics_filtered(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  request_query(
      request, &show_schedules,
      DB_VALUES(rows_text_array(request, request->state, NULL),
                db_number(api_number(call, "limit")), db_number(api_number(call, "skip"))),
      api_respond_row);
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
                 "that name; and `total`, their number before paging."},
    {0},
};
