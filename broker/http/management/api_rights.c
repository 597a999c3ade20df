/* GET /rights: which operations of the API a client may perform on some objects. It makes the
 * checks that the requests themselves would make, so that a page shows only what would succeed. */
#include "base/text.h"
#include "db/health.h"
#include "http/management/management.h"
#include "http/management/routes.h"
#include "server/access.h"
#include "server/rows.h"
#include "topic/topics.h"

static CONTROL_STATEMENT(existing_acl_names,
                         .base.sql = "SELECT * FROM pgcursus_internal.existing_acl_names()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

/* Each is a parameter under the name that resource_namings has for it. */
static const enum resource resources[] = {ON_TOPIC, ON_GROUP, ON_BUCKET, ON_STORE, ON_SUBJECT};

struct survey {
  struct topic_load load;
  struct api_call *call;
  struct slice topic;
  struct name_list existing; /* empty unless the client's right to create depends on it */
  bool is_undecided[OPERATIONS];
  unsigned allowed_count;
};

/* An entry for the name of an existing object lets a client create nothing. */
static bool allows_some(const struct survey *survey, enum resource resource) {
  const struct request *request = &survey->call->request;
  bool creates = operations[request->operation].on[resource].acl == ACL_CREATE;
  return creates ? access_allows_other(request, resource, survey->existing)
                 : access_allows_some(request, resource);
}

/* Decides what access_check() leaves to a handler. */
static bool allows_objects(const struct survey *survey) {
  const struct api_call *call = survey->call;
  const struct request *request = &call->request;
  for (size_t i = 0; i < sizeof resources / sizeof *resources; i++) {
    enum resource resource = resources[i];
    if (!operation_concerns(request->operation, resource)) continue;
    struct slice name = api_text(call, resource_namings[resource].name);
    bool is_allowed = name.length == 0 ? allows_some(survey, resource)
                      : resource == ON_TOPIC && call->topic
                          ? access_allows_topic(request, call->topic)
                          : access_allows(request, resource, name);
    if (!is_allowed) return false;
  }
  return true;
}

static void check_next(struct survey *survey);

/* NOLINTNEXTLINE(misc-no-recursion): once for each operation */
static void on_checked(struct request *request, const struct access_result *result) {
  struct survey *survey = request->state;
  struct api_call *call = survey->call;
  if (result->outcome == ACCESS_UNDECIDED) {
    api_reject_result(call,
                      &(struct control_result){.status = result->status, .code = result->reason});
    return;
  }
  if (result->outcome == ACCESS_GRANTED && allows_objects(survey)) {
    buffer_append_format(&call->reply.body, "%s\"%s\"", survey->allowed_count++ ? "," : "",
                         operations[request->operation].name);
  }
  check_next(survey);
}

static void check_next(struct survey *survey) {
  struct api_call *call = survey->call;
  for (enum operation each = 0; each < OPERATIONS; each++) {
    if (!survey->is_undecided[each]) continue;
    survey->is_undecided[each] = false;
    call->request.operation = each;
    const struct access_claim claim = {.topics = &survey->topic,
                                       .topic_count = survey->topic.length > 0,
                                       .group = api_text(call, "group")};
    access_check(&call->request, &claim, on_checked);
    return;
  }
  buffer_append_text(&call->reply.body, "]}");
  api_respond(call);
}

static void on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                     const char *reason) {
  struct survey *survey = container_of(load, struct survey, load);
  if (status != CONTROL_OK) {
    api_reject_result(survey->call, &(struct control_result){.status = status, .code = reason});
    return;
  }
  survey->call->topic = topic ? topic_retain(topic) : NULL;
  check_next(survey);
}

static void load_topic(struct survey *survey) {
  if (survey->topic.length) {
    topics_load(survey->call->request.front_end->services.topics, &survey->load, survey->topic);
  } else {
    check_next(survey);
  }
}

/* Without these names, the entries alone decide, so that the menu works during an outage. */
static void on_existing(struct request *request, const struct control_result *result) {
  struct survey *survey = request->state;
  if (result->status == CONTROL_OK) survey->existing = rows_to_names(request, result);
  load_topic(survey);
}

static void show_rights(struct api_call *call) {
  struct request *request = &call->request;
  struct survey *survey = arena_allocate_zeroed(&request->arena, sizeof *survey);
  survey->load = (struct topic_load){.on_done = on_topic, .deadline_us = request->deadline_us};
  survey->call = call;
  survey->topic = api_text(call, "topic");
  struct api_cursor cursor = {.api = &management_api};
  for (const struct api_route *route; (route = api_next_route(&cursor)) != NULL;) {
    for (size_t i = 0; i <= MAX_OTHER_OPERATIONS; i++)
      survey->is_undecided[route->operations[i]] = true;
  }
  survey->is_undecided[OPERATION_UNSET] = false;
  request->state = survey;
  buffer_append_text(&call->reply.body, "{\"operations\":[");
  if (access_permissions(request) & CONFIG_PERMISSION_ADMIN ||
      !db_health_is_ready(request->front_end->services.health)) {
    load_topic(survey);
  } else {
    request_query(request, &existing_acl_names, NULL, on_existing);
  }
}

const struct api_route right_routes[] = {
    {"GET",
     "/rights",
     {OPERATION_CONNECT},
     "Tells which operations of this API the client may perform on the given objects. Without an "
     "object of some kind, one of that kind must be allowed, and for a creation one that does not "
     "exist.",
     {OPTIONAL("topic", "Topic name"), OPTIONAL("group", "Group or queue name"),
      OPTIONAL("bucket", "Bucket name"), OPTIONAL("store", "Store name"),
      OPTIONAL("subject", "Subject name")},
     .handle = show_rights,
     .response = "`operations`, an array of their names."},
    {0},
};
