/* Endpoints that inspect and administer work queues and their jobs. Workers use rest/ instead. */
#include <errno.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "http/json.h"
#include "http/management/api_group.h"
#include "server/access.h"
#include "topic/topics.h"

/* The lengths to which keys and payloads are truncated. */
enum { LISTED_JOB_CHARACTERS = 256, DEAD_LETTER_CHARACTERS = 4096, JOB_CHARACTERS = 65536 };
enum { MAX_IDS = 100 };                   /* an audit event has room for as many */
constexpr int MAX_RUNNING_PER_KEY = 1000; /* as in group_config_rules() */

static CONTROL_STATEMENT(
    show_queues, .base.sql = "SELECT * FROM pgcursus_internal.show_queues($1,$2,$4,$5,$6,$7,$3)",
    .base.types = {DB_TEXT_ARRAY, DB_TEXT, DB_BOOL, DB_TEXT, DB_BOOL, DB_INT4, DB_INT4},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, .skips_standby = true);
static CONTROL_STATEMENT(show_queue, .base.sql = "SELECT * FROM pgcursus_internal.show_queue($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(pause_queue, .base.sql = "SELECT pgcursus_internal.pause_queue($1,true)",
                         .base.types = {DB_TEXT}, .is_repeatable = true, .is_exclusive = true,
                         .audit = {"alter_group_configs", "group", 1});
static CONTROL_STATEMENT(resume_queue, .base.sql = "SELECT pgcursus_internal.pause_queue($1,false)",
                         .base.types = {DB_TEXT}, .is_repeatable = true, .is_exclusive = true,
                         .audit = {"alter_group_configs", "group", 1});
static CONTROL_STATEMENT(limit_queue, .base.sql = "SELECT pgcursus_internal.limit_queue($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_BOOL}, .is_repeatable = true,
                         .is_exclusive = true, .audit = {"alter_group_configs", "group", 1});
static CONTROL_STATEMENT(unlimit_queue,
                         .base.sql = "SELECT pgcursus_internal.limit_queue($1,NULL,$2)",
                         .base.types = {DB_TEXT, DB_BOOL}, .is_repeatable = true,
                         .is_exclusive = true, .audit = {"alter_group_configs", "group", 1});
static CONTROL_STATEMENT(
    show_jobs, .base.sql = "SELECT * FROM pgcursus_internal.show_jobs($1,$2,$3,$4,$5,$6,$7,$8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4, DB_INT4, DB_BYTEA},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    show_attempts,
    .base.sql = "SELECT * FROM pgcursus_internal.show_attempts($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BYTEA, DB_TEXT, DB_TEXT, DB_INT4, DB_INT4},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_job,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_job($1,$2,$3,$4,$5)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_INT4},
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
/* The first parameters are those of SELECTION. */
#define CHANGE_JOBS(name, action, audited_as)                                                     \
  CONTROL_STATEMENT(name,                                                                         \
                    .base.sql =                                                                   \
                        "SELECT * FROM pgcursus_internal.change_client_jobs($1,$2,$8,'" action    \
                        "',$3::bigint[],$4,$6,$7,$9,$10)",                                        \
                    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL, DB_TEXT, DB_TEXT, \
                                   DB_TEXT, DB_BOOL, DB_BOOL},                                    \
                    .isolation = CONTROL_READ_COMMITTED, .audit = {audited_as, "group", 1})
static CHANGE_JOBS(retry_jobs, "retry", "redrive");
static CHANGE_JOBS(cancel_jobs, "cancel", "cancel_job");
static CHANGE_JOBS(discard_jobs, "discard", "discard");
static CONTROL_STATEMENT(find_dead_letter_topic,
                         .base.sql = "SELECT pgcursus_internal.find_dead_letter_topic($1,$2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(
    show_dead_letters,
    .base.sql = "SELECT * FROM pgcursus_internal.show_dead_letters($1,$2,$3,$4,$5,$6,$7)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8, DB_INT4, DB_INT4, DB_BYTEA},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

/* ------------------------------------------------------------------ queues */

static void list_queues(struct api_call *call) {
  api_list_groups(call, &show_queues);
}

/* The retry policy consists of group configs, which need a right of their own. */
static void on_queue_shown(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct json_object *queue = api_parse_group(call, result);
  if (queue == NULL) return;
  if (!access_may_on(request, OPERATION_DESCRIBE_GROUP_CONFIGS, ON_GROUP,
                     api_text(call, "group"))) {
    json_object_object_del(queue, "policy");
  }
  json_append_value(&call->reply.body, queue);
  api_respond(call);
}

static void describe_queue(struct api_call *call) {
  request_query(&call->request, &show_queue, call->values, on_queue_shown);
}

static void set_limit(struct api_call *call) {
  int64_t limit = api_number(call, "max_running");
  if (api_number(call, "per_key") && limit > MAX_RUNNING_PER_KEY) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "The limit per key is out of range: %lld is not between 1 and %d.", (long long)limit,
               MAX_RUNNING_PER_KEY);
  } else {
    api_run_statement(call);
  }
}

/* ------------------------------------------------------------------ parameters and responses */

/* The positions of the parameters in the routes for a topic's jobs. */
enum { PARAMETER_GROUP, PARAMETER_TOPIC, PARAMETER_BEFORE };

/* A string is accepted too, because JavaScript's numbers have only 53 bits. */
static bool parse_id(struct json_object *item, long long *id) {
  if (!json_object_is_type(item, json_type_int) && !json_object_is_type(item, json_type_string))
    return false;
  const char *text = json_object_get_string(item);
  char *end;
  errno = 0;
  *id = strtoll(text, &end, 10);
  return errno == 0 && end != text && *end == '\0';
}

/* Converts the parameter `ids` to an array literal, or to NULL if it is omitted. An explicit null
 * or an empty array must not select all jobs. Responds and returns false if it is invalid. */
static bool read_ids(struct api_call *call, struct db_value *ids) {
  struct json_object *items = NULL;
  *ids = DB_NULL;
  if (!json_object_object_get_ex(call->body, "ids", &items) && !api_text(call, "ids").data)
    return true;
  size_t count = json_object_is_type(items, json_type_array) ? json_object_array_length(items) : 0;
  bool is_valid = count >= 1 && count <= MAX_IDS;
  struct buffer text = {0};
  for (size_t i = 0; is_valid && i < count; i++) {
    long long id = 0;
    is_valid = parse_id(json_object_array_get_idx(items, i), &id);
    buffer_append_format(&text, "%s%lld%s", i ? "," : "{", id, i + 1 == count ? "}" : "");
  }
  *ids = db_text(slice_text(arena_copy_text(&call->request.arena, buffer_slice(&text))));
  buffer_release(&text);
  if (!is_valid) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "ids must be an array of 1 to %d job IDs, which are 64-bit integers.", MAX_IDS);
  }
  return is_valid;
}

/* Only a writer of the topic releases the idempotency key of a job that it cancels or discards. */
static struct db_value may_write(const struct api_call *call) {
  return db_number(call->topic &&
                   access_may_on_topic(&call->request, OPERATION_PRODUCE, call->topic));
}

/* Responds and returns false if the parameter `state` is invalid. */
static bool check_state(struct api_call *call, bool allows_dead) {
  static const char *const states[] = {"scheduled", "waiting", "running", "retrying"};
  struct slice state = api_text(call, "state");
  bool is_valid = state.data == NULL || (allows_dead && slice_equals_text(state, "dead"));
  for (size_t i = 0; !is_valid && i < sizeof states / sizeof *states; i++) {
    is_valid = slice_equals_text(state, states[i]);
  }
  if (!is_valid) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "Invalid job state \"%.*s\": expected %sscheduled, waiting, running or retrying.",
               SLICE_PRINT(state), allows_dead ? "dead, " : "");
  }
  return is_valid;
}

/* ------------------------------------------------------------------ dead letters */

/* As in SQL, the client must also be allowed to read the dead-letter topic. */
struct dead_letter_check {
  struct topic_load load;
  struct api_call *call;
  struct slice name; /* without data: the topic does not exist */
  bool is_optional;  /* after a denial, proceed as if the topic did not exist */
  bool is_denied;
  void (*proceed)(struct api_call *call, struct db_value dead_letter_topic);
};

static void deny_dead_letters(const struct dead_letter_check *check) {
  api_reject(check->call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
             "Read access to the dead-letter topic \"%.*s\" is denied.", SLICE_PRINT(check->name));
}

static void on_dead_letter_topic(struct topic_load *load, enum control_status status,
                                 struct topic *topic, const char *reason) {
  struct dead_letter_check *check = container_of(load, struct dead_letter_check, load);
  struct api_call *call = check->call;
  if (status != CONTROL_OK) {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  } else if (topic && access_allows_topic(&call->request, topic)) {
    check->proceed(call, db_text(check->name));
  } else if (topic == NULL || check->is_optional) {
    check->is_denied = topic != NULL;
    check->proceed(call, DB_NULL);
  } else {
    deny_dead_letters(check);
  }
}

static void on_dead_letter_name(struct request *request, const struct control_result *result) {
  struct dead_letter_check *check = request->state;
  if (result->status != CONTROL_OK) {
    api_reject_result(check->call, result);
  } else if (db_is_null(result->rows, 0, 0)) {
    check->proceed(check->call, DB_NULL);
  } else {
    check->name = slice_text(arena_copy_text(&request->arena, db_get_bytes(result->rows, 0, 0)));
    topics_load(request->front_end->services.topics, &check->load, check->name);
  }
}

static void check_dead_letter_topic(struct api_call *call, bool is_optional,
                                    void (*proceed)(struct api_call *call, struct db_value name)) {
  struct dead_letter_check *check = arena_allocate(&call->request.arena, sizeof *check);
  *check = (struct dead_letter_check){
      .load = {.on_done = on_dead_letter_topic, .deadline_us = call->request.deadline_us},
      .call = call,
      .is_optional = is_optional,
      .proceed = proceed};
  call->request.state = check;
  request_query(&call->request, &find_dead_letter_topic, call->values, on_dead_letter_name);
}

static void query_dead_letters(struct api_call *call, struct db_value dead_letter_topic) {
  request_query(
      &call->request, &show_dead_letters,
      DB_VALUES(call->values[PARAMETER_GROUP], dead_letter_topic, db_text(api_text(call, "task")),
                call->values[PARAMETER_BEFORE], db_number(api_number(call, "limit")),
                db_number(DEAD_LETTER_CHARACTERS), db_text(api_text(call, "key"))),
      api_respond_row);
}

static void list_dead_letters(struct api_call *call) {
  check_dead_letter_topic(call, false, query_dead_letters);
}

/* ------------------------------------------------------------------ jobs */

static void list_jobs(struct api_call *call) {
  if (!check_state(call, false)) return;
  request_query(&call->request, &show_jobs,
                DB_VALUES(call->values[PARAMETER_GROUP], call->values[PARAMETER_TOPIC],
                          db_text(api_text(call, "state")), db_text(api_text(call, "task")),
                          db_text(api_text(call, "page")), db_number(api_number(call, "limit")),
                          db_number(LISTED_JOB_CHARACTERS), db_text(api_text(call, "key"))),
                api_respond_row);
}

static void list_attempts(struct api_call *call) {
  request_query(&call->request, &show_attempts,
                DB_VALUES(call->values[PARAMETER_GROUP], call->values[PARAMETER_TOPIC],
                          db_text(api_text(call, "key")), db_text(api_text(call, "task")),
                          db_text(api_text(call, "page")), db_number(api_number(call, "limit")),
                          db_number(LISTED_JOB_CHARACTERS)),
                api_respond_row);
}

static void on_job(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->status == CONTROL_OK && PQntuples(result->rows) == 0) {
    struct slice topic = api_text(call, "topic");
    api_reject(call, MHD_HTTP_NOT_FOUND, "job_not_found", "Topic \"%.*s\" has no job %lld.",
               SLICE_PRINT(topic), (long long)api_number(call, "id"));
  } else {
    api_respond_row(request, result);
  }
}

static void query_job(struct api_call *call, struct db_value dead_letter_topic) {
  request_query(
      &call->request, &show_job,
      DB_VALUES(call->values[PARAMETER_GROUP], call->values[PARAMETER_TOPIC],
                db_number(api_number(call, "id")), dead_letter_topic, db_number(JOB_CHARACTERS)),
      on_job);
}

static void describe_job(struct api_call *call) {
  check_dead_letter_topic(call, true, query_job);
}

static void on_jobs_changed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  const char *problem = PQgetvalue(result->rows, 0, PQfnumber(result->rows, "problem"));
  if (strcmp(problem, "denied") == 0) {
    deny_dead_letters(request->state);
  } else if (strcmp(problem, "invalid_page") == 0) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "page must be the next_page of a request with the same parameters.");
  } else {
    api_respond_row(request, result);
  }
}

static void query_change(struct api_call *call, struct db_value dead_letter_topic) {
  const struct dead_letter_check *check = call->request.state;
  struct db_value ids;
  if (!read_ids(call, &ids)) return;
  request_query(&call->request, call->route->statement,
                DB_VALUES(call->values[PARAMETER_GROUP], call->values[PARAMETER_TOPIC], ids,
                          db_text(api_text(call, "task")), DB_NULL,
                          db_text(api_text(call, "state")), db_text(api_text(call, "page")),
                          dead_letter_topic, may_write(call), db_number(!check->is_denied)),
                on_jobs_changed);
}

/* Unknown parameters are ignored, so a misspelled `ids` must not mean all jobs. */
static void change_jobs(struct api_call *call) {
  bool has_ids = json_object_object_get_ex(call->body, "ids", NULL) || api_text(call, "ids").data;
  if (has_ids + (api_text(call, "task").data != NULL) + (api_number(call, "all") != 0) != 1) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "Specify either ids, task or all.");
  } else if (check_state(call, true)) {
    check_dead_letter_topic(call, true, query_change);
  }
}

/* ------------------------------------------------------------------ routes */

#define MAX_POSITION INT64_C(999999999999999999) /* see page_of_jobs() */
#define FILTERS OPTIONAL("task", "Only this event type"), OPTIONAL("key", "Only this key")
#define PAGE                                                                        \
  OPTIONAL("page", "The previous `next_page`"),                                     \
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1, \
               .maximum = 1000, .otherwise = 100, .has_default = true)
#define PER_KEY OPTIONAL("per_key", "`true`: for each key", .has_default = true)
#define QUEUE_AND_TOPIC REQUIRED("group", "Queue name"), REQUIRED("topic", "One of its topics")
#define SELECTION                                                                           \
  QUEUE_AND_TOPIC, OPTIONAL("ids", "An array of up to 100 job IDs, as numbers or strings"), \
      OPTIONAL("task", "Instead of `ids`: the jobs with this event type"),                  \
      OPTIONAL("all", "`true` instead of `ids`: the jobs of all tasks", .type = DB_BOOL),   \
      OPTIONAL("state", "Only the jobs in this state"),                                     \
      OPTIONAL("page",                                                                      \
               "The previous `next_page`. With `ids` or `all`, `letters:OFFSET` "           \
               "selects only the dead jobs before an offset of the dead-letter topic")
#define CHANGES                                                                             \
  "`changed` and `skipped`, the numbers of jobs; `jobs`, with `id`, `is_done` and the new " \
  "`state` for each of `ids`; and `next_page`. Repeat the request until that is `null`."

const struct api_route queue_routes[] = {
    {"GET",
     "/queues",
     {OPERATION_LIST_GROUPS},
     "Lists work queues, longest backlog first. In a large installation, the counts are up to two "
     "minutes old, unless the list is sorted by name.",
     {GROUP_LIST_PARAMETERS},
     .handle = list_queues,
     .list = "queues",
     .response =
         "`queues`, each with `is_paused`, `is_ordered`, `max_running`, `max_running_per_key`, "
         "`history_ms`, and `states`, the number of jobs that are `scheduled`, `waiting`, "
         "`running` and `retrying`. As in the metrics, `waiting` is the "
         "number available to workers, including retries that are due, `in_flight` the number "
         "leased, and `delayed` the number in a backoff. `dead_letters` is a lower bound if "
         "`has_more_dead_letters`. `oldest_waiting_at` is as in the view `queues`. `is_end` is as "
         "for groups."},
    {"GET",
     "/queues/{group}",
     {OPERATION_DESCRIBE_GROUP, OPERATION_DESCRIBE_GROUP_CONFIGS},
     "Describes a work queue.",
     {REQUIRED("group", "Queue name")},
     .handle = describe_queue,
     .response = "The settings in the list, the number of `python_workers`, "
                 "`topic_details` with each topic's counts and `partitions`, "
                 "`member_list`, and with DescribeConfigs the `policy`, which has the retry "
                 "settings and limits."},
    {"POST",
     "/queues/{group}/pause",
     {OPERATION_ALTER_GROUP_CONFIGS},
     "Stops the deliveries of a work queue. Running jobs can still be settled.",
     {REQUIRED("group", "Queue name")},
     .statement = &pause_queue,
     .is_silent = true},
    {"POST",
     "/queues/{group}/resume",
     {OPERATION_ALTER_GROUP_CONFIGS},
     "Resumes the deliveries of a paused work queue.",
     {REQUIRED("group", "Queue name")},
     .statement = &resume_queue,
     .is_silent = true},
    {"PUT",
     "/queues/{group}/limit",
     {OPERATION_ALTER_GROUP_CONFIGS},
     "Limits the jobs of a work queue that run at once, across all workers.",
     {REQUIRED("group", "Queue name"),
      REQUIRED("max_running", "Maximum number of leased jobs", .type = DB_INT4, .minimum = 1,
               .maximum = 999999),
      PER_KEY},
     .statement = &limit_queue,
     .handle = set_limit,
     .is_silent = true},
    {"DELETE",
     "/queues/{group}/limit",
     {OPERATION_ALTER_GROUP_CONFIGS},
     "Removes the limit on the running jobs of a work queue.",
     {REQUIRED("group", "Queue name"), PER_KEY},
     .statement = &unlimit_queue,
     .is_silent = true},
    {"GET",
     "/queues/{group}/topics/{topic}/jobs",
     {OPERATION_CONSUME},
     "Lists unsettled jobs. Delivered jobs come first, and delayed ones last.",
     {QUEUE_AND_TOPIC, OPTIONAL("state", "`scheduled`, `waiting`, `running` or `retrying`"),
      FILTERS, PAGE},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = list_jobs,
     .response =
         "`jobs`, each with its `id`, `state`, `attempts`, last `error`, `until` (the end of its "
         "delay, "
         "lease or backoff), `partition`, `offset`, the `member` that holds it, `is_redriven`, "
         "`timestamp`, "
         "`event_type`, `payload_bytes`, and the first 256 characters of its `key` and `payload`; "
         "and `next_page`, which is `null` on the last page. An earlier page may be empty."},
    {"GET",
     "/queues/{group}/topics/{topic}/jobs/{id}",
     {OPERATION_CONSUME},
     "Describes a job, which may also be `completed`, `dead` or `cancelled`.",
     {QUEUE_AND_TOPIC, REQUIRED("id", "Job ID", .type = DB_INT8)},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = describe_job,
     .response =
         "The same members as in the list, `metadata`, `headers`, `failed_at`, "
         "`dead_letter_offset`, "
         "`is_discarded`, the last 100 of `history_count` attempts as `history`, "
         "`result_bytes`, and 65,536 characters of the `key`, `payload` and `result`. `timestamp` "
         "and `payload` are `null` without the record or a readable dead letter."},
    {"GET",
     "/queues/{group}/topics/{topic}/history",
     {OPERATION_CONSUME},
     "Lists ended attempts, newest first.",
     {QUEUE_AND_TOPIC, FILTERS, PAGE},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = list_attempts,
     .response =
         "`attempts` (`null` without a history), each with `id`, `attempt`, `outcome`, `error`, "
         "`started_at`, `ended_at`, `event_type` and `key`; and `next_page`, as for jobs."},
    {"POST",
     "/queues/{group}/topics/{topic}/cancel",
     {OPERATION_CONSUME, OPERATION_PRODUCE},
     "Cancels jobs that are scheduled, waiting or retrying. Other groups still receive them. With "
     "write access to the topic, it also releases their idempotency keys.",
     {SELECTION},
     .reads_records = true,
     .statement = &cancel_jobs,
     .handle = change_jobs,
     .response = CHANGES},
    {"POST",
     "/queues/{group}/topics/{topic}/retry",
     {OPERATION_CONSUME},
     "Ends the backoff of retrying jobs, and returns dead jobs to this queue alone. For dead jobs, "
     "the client must also be allowed to read the dead-letter topic.",
     {SELECTION},
     .reads_records = true,
     .statement = &retry_jobs,
     .handle = change_jobs,
     .response = CHANGES},
    {"GET",
     "/queues/{group}/topics/{topic}/dead-letters",
     {OPERATION_CONSUME},
     "Lists the dead letters that have not been redriven or discarded, newest first. The client "
     "must also be allowed to read the dead-letter topic.",
     {QUEUE_AND_TOPIC,
      OPTIONAL("before", "The previous `older`", .type = DB_INT8, .minimum = -MAX_POSITION,
               .maximum = MAX_POSITION),
      FILTERS,
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1, .maximum = 200,
               .otherwise = 50, .has_default = true)},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = list_dead_letters,
     .response = "`dead_letters`, each with its job's `id`, `error`, `attempts`, `event_type`, "
                 "source `partition` and `offset`, "
                 "and the first 4,096 characters of its `key` and `payload`; `dead_letter_topic`; "
                 "and `older`, which is `null` on the last page. An earlier page may be empty."},
    {"POST",
     "/queues/{group}/topics/{topic}/discard",
     {OPERATION_CONSUME, OPERATION_PRODUCE},
     "Discards dead jobs, which then cannot be retried. The client must also be "
     "allowed to read the dead-letter topic. With write access to the topic, it also releases "
     "their idempotency keys.",
     {SELECTION},
     .reads_records = true,
     .statement = &discard_jobs,
     .handle = change_jobs,
     .response = CHANGES},
    {0},
};
