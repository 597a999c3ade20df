/* Endpoints that inspect work queues and redrive their dead letters. Workers use rest/ instead. */
#include <json-c/json.h>

#include "http/console/api_group.h"
#include "http/json.h"
#include "server/access.h"
#include "topic/topics.h"

enum { PREVIEW_CHARACTERS = 4096 };

static CONTROL_STATEMENT(
    show_queues, .base.sql = "SELECT * FROM pgcursus_internal.show_queues($1,$2,$3,$4,$5,$6)",
    .base.types = {DB_TEXT_ARRAY, DB_TEXT, DB_TEXT, DB_BOOL, DB_INT4, DB_INT4},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(show_queue, .base.sql = "SELECT * FROM pgcursus_internal.show_queue($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(show_jobs,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_jobs($1,$2,$3)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(find_dead_letter_topic,
                         .base.sql = "SELECT pgcursus_internal.find_dead_letter_topic($1,$2)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(
    show_dead_letters,
    .base.sql = "SELECT * FROM pgcursus_internal.show_dead_letters($1,$2,$3,$4,$5)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_INT4, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
static CONTROL_STATEMENT(
    redrive_dead_letters,
    .base.sql = "SELECT * FROM pgcursus_internal.redrive_dead_letters($1,$2,$3,$4)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"redrive", "group", 1});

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

/* ------------------------------------------------------------------ dead letters */

/* The parameters that both routes for dead letters start with. */
enum { PARAMETER_GROUP, PARAMETER_TOPIC, PARAMETER_BEFORE };

/* As in SQL, the client must also be allowed to read the dead-letter topic. */
struct dead_letter_check {
  struct topic_load load;
  struct api_call *call;
  struct slice name; /* without data: the topic does not exist */
  void (*proceed)(struct api_call *call, struct db_value dead_letter_topic);
};

static void on_dead_letter_topic(struct topic_load *load, enum control_status status,
                                 struct topic *topic, const char *reason) {
  const struct dead_letter_check *check = container_of(load, struct dead_letter_check, load);
  struct api_call *call = check->call;
  if (status != CONTROL_OK) {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  } else if (topic && !access_allows_topic(&call->request, topic)) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
               "Read access to the dead-letter topic \"%s\" is denied.", topic->name);
  } else {
    check->proceed(call, topic ? db_text(check->name) : DB_NULL);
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

static void check_dead_letter_topic(struct api_call *call,
                                    void (*proceed)(struct api_call *call, struct db_value name)) {
  struct dead_letter_check *check = arena_allocate(&call->request.arena, sizeof *check);
  *check = (struct dead_letter_check){
      .load = {.on_done = on_dead_letter_topic, .deadline_us = call->request.deadline_us},
      .call = call,
      .proceed = proceed};
  call->request.state = check;
  request_query(&call->request, &find_dead_letter_topic, call->values, on_dead_letter_name);
}

static void respond_row(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->status != CONTROL_OK) {
    api_reject_result(call, result);
    return;
  }
  json_append_row(&call->reply.body, result->rows, 0);
  api_respond(call);
}

static void query_dead_letters(struct api_call *call, struct db_value dead_letter_topic) {
  request_query(
      &call->request, &show_dead_letters,
      DB_VALUES(call->values[PARAMETER_GROUP], dead_letter_topic, call->values[PARAMETER_BEFORE],
                db_number(api_number(call, "limit")), db_number(PREVIEW_CHARACTERS)),
      respond_row);
}

static void list_dead_letters(struct api_call *call) {
  check_dead_letter_topic(call, query_dead_letters);
}

static void query_redrive(struct api_call *call, struct db_value dead_letter_topic) {
  request_query(&call->request, &redrive_dead_letters,
                DB_VALUES(call->values[PARAMETER_GROUP], call->values[PARAMETER_TOPIC],
                          dead_letter_topic, call->values[PARAMETER_BEFORE]),
                respond_row);
}

static void redrive(struct api_call *call) {
  check_dead_letter_topic(call, query_redrive);
}

#define QUEUE_AND_TOPIC \
  REQUIRED("group", "Queue name"), REQUIRED("topic", "A topic that the queue consumes")

const struct api_route queue_routes[] = {
    {"GET",
     "/queues",
     {OPERATION_LIST_GROUPS},
     "Lists work queues, longest backlog first.",
     {GROUP_LIST_PARAMETERS},
     .handle = list_queues,
     .list = "queues",
     .response =
         "`queues`, each with the number of jobs that are `waiting`, `in_flight`, `delayed` "
         "until their next attempt, `scheduled` for a later delivery, and `dead_letters`, which "
         "is a lower bound if `has_more_dead_letters`; and `is_end`, as for groups."},
    {"GET",
     "/queues/{group}",
     {OPERATION_DESCRIBE_GROUP, OPERATION_DESCRIBE_GROUP_CONFIGS},
     "Describes a work queue.",
     {REQUIRED("group", "Queue name")},
     .handle = describe_queue,
     .response = "`topic_details` with the same counts for each topic, `member_list`, and with "
                 "DescribeConfigs the retry `policy`."},
    {"GET",
     "/queues/{group}/topics/{topic}/jobs",
     {OPERATION_CONSUME},
     "Lists the jobs that have been delivered but not settled, by partition and offset.",
     {QUEUE_AND_TOPIC, OPTIONAL("limit", "Maximum number of results", .minimum = 1, .maximum = 1000,
                                .otherwise = 100, .has_default = true)},
     .reads_records = true,
     .statement = &show_jobs,
     .list = "jobs",
     .response = "`jobs`, each with its `state` (`in_flight`, `delayed` or `waiting`), `attempts`, "
                 "last `error`, and `until`, the end of its lease or backoff."},
    {"GET",
     "/queues/{group}/topics/{topic}/dead-letters",
     {OPERATION_CONSUME},
     "Lists the dead letters that have not been redriven, newest first. The client must also be "
     "allowed to read the dead-letter topic.",
     {QUEUE_AND_TOPIC, OPTIONAL("before", "`older` from the previous response", .type = DB_INT8),
      OPTIONAL("limit", "Maximum number of results", .type = DB_INT4, .minimum = 1, .maximum = 200,
               .otherwise = 50, .has_default = true)},
     .reads_records = true,
     .is_audited = true,
     .is_metered = true,
     .handle = list_dead_letters,
     .response =
         "`dead_letters`, each with its `error`, `attempts`, source `partition` and `offset`, "
         "and the first 4,096 characters of its `key` and `payload`; `dead_letter_topic`; and "
         "`older`, which is `null` on the last page. An earlier page may be empty."},
    {"POST",
     "/queues/{group}/topics/{topic}/redrive",
     {OPERATION_CONSUME},
     "Returns about 1,000 dead letters to the queue, and to no other group. The client must also "
     "be "
     "allowed to read the dead-letter topic.",
     {QUEUE_AND_TOPIC, OPTIONAL("before", "`continue_before` from the previous response",
                                .type = DB_INT8, .maximum = INT64_MAX)},
     .reads_records = true,
     .handle = redrive,
     .response = "`redriven`; `skipped`, the number that [cannot be returned](../guides/queues.md) "
                 "so far; and `continue_before`. Repeat the request until that is `null`."},
    {0},
};
