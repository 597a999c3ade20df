/* Endpoints that list and alter topics. The topic list comes from the cluster
 * stats. Both lists are filtered by topic policies. */
#include <json-c/json.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "admin/partition_logs.h"
#include "admin/topic_definitions.h"
#include "base/clock.h"
#include "base/text_json.h"
#include "cluster/stats.h"
#include "http/api/api.h"
#include "http/json.h"
#include "http/management/api_group.h"
#include "http/management/handlers.h"
#include "http/management/history.h"
#include "http/management/management_private.h"
#include "server/access.h"
#include "server/save_topic.h"
#include "topic/topics.h"

static CONTROL_STATEMENT(
    topic_ages,
    .base.sql = "SELECT topic, oldest_at, newest_at FROM pgcursus_internal.topic_ages($1)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

static CONTROL_STATEMENT(show_topic, .base.sql = "SELECT * FROM pgcursus_internal.show_topic($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

/* ------------------------------------------------------------------ topic list */

struct listed {
  const struct stats_topic *topic;
  int64_t lag;           /* maximum over its groups */
  bool is_lag_uncertain; /* of that group */
  unsigned readers;
};

struct topic_list {
  struct stats_wait wait;
  struct api_call *call;
  struct listed *rows;
  size_t count, from, to; /* the page is [from, to) */
  int64_t taken_us;       /* time of the stats, monotonic */
};

/* Case-insensitive. */
static bool contains(const char *name, struct slice search) {
  return search.length == 0 || strcasestr(name, (const char *)search.data);
}

static bool may_see(const struct api_call *call, const struct stats_topic *topic) {
  const struct topic definition = {.name = (char *)topic->topic,
                                   .auth_policy = (char *)topic->auth_policy,
                                   .read_acl = (char *)topic->read_acl};
  return api_sees_all(call) || access_allows_topic(&call->request, &definition);
}

/* Keeps the order of the stats, which are sorted by name. */
static void choose_topics(struct topic_list *list, const struct stats_results *results) {
  struct api_call *call = list->call;
  list->rows = arena_try_allocate(&call->request.arena,
                                  array_bytes(results->topic_count + 1, sizeof *list->rows));
  if (list->rows == NULL) return;
  for (size_t i = 0; i < results->topic_count; i++) {
    const struct stats_topic *topic = &results->topics[i];
    if (!may_see(call, topic) || !contains(topic->topic, api_text(call, "search"))) continue;
    list->rows[list->count++] = (struct listed){.topic = topic};
  }
}

static int compare_names(const void *a, const void *b) {
  return strcmp(((const struct listed *)a)->topic->topic, ((const struct listed *)b)->topic->topic);
}

/* Rows of the same group and topic are adjacent. */
static void add_readers(struct topic_list *list, const struct stats_results *results) {
  for (size_t i = 0; i < results->group_count;) {
    const struct stats_group *first = &results->groups[i];
    int64_t lag = 0;
    bool is_uncertain = false;
    for (; i < results->group_count && strcmp(results->groups[i].group, first->group) == 0 &&
           strcmp(results->groups[i].topic, first->topic) == 0;
         i++) {
      lag += results->groups[i].lag;
      is_uncertain |= results->groups[i].is_lag_uncertain;
    }
    struct listed *row =
        bsearch(&(struct listed){.topic = &(struct stats_topic){.topic = first->topic}}, list->rows,
                list->count, sizeof *list->rows, compare_names);
    if (row == NULL || !api_shows_group(&list->call->request, first->group)) continue;
    row->readers++;
    if (lag <= row->lag) continue;
    row->lag = lag;
    row->is_lag_uncertain = is_uncertain;
  }
}

#define ORDER(name, expression)                                                  \
  static int compare_##name(const void *a, const void *b) {                      \
    const struct listed *row = a, *other = b;                                    \
    double difference = (double)(other->expression) - (double)(row->expression); \
    if (difference == 0 || isnan(difference)) return compare_names(a, b);        \
    return difference > 0 ? 1 : -1;                                              \
  }
ORDER(records, topic->records)
ORDER(bytes, topic->bytes)
ORDER(rate, topic->records_per_second)
ORDER(lag, lag)

static void sort_topics(struct topic_list *list) {
  static const struct {
    const char *name;
    int (*compare)(const void *a, const void *b);
  } orders[] = {{"records", compare_records},
                {"bytes", compare_bytes},
                {"rate", compare_rate},
                {"lag", compare_lag}};
  for (size_t i = 0; i < sizeof orders / sizeof *orders; i++) {
    if (slice_equals_text(api_text(list->call, "sort"), orders[i].name)) {
      qsort(list->rows, list->count, sizeof *list->rows, orders[i].compare);
    }
  }
}

static void append_time(struct buffer *out, const char *name, const PGresult *ages, int row,
                        int column) {
  buffer_append_format(out, ",\"%s\":", name);
  if (row < PQntuples(ages)) {
    json_append_column(out, ages, row, column);
  } else {
    buffer_append_text(out, "null");
  }
}

/* The broker's retention, which applies where a topic's is null. */
static struct json_object *describe_defaults(const struct config *config) {
  struct json_object *defaults = json_object_new_object();
  json_object_object_add(defaults, "retention_ms",
                         json_object_new_int64(config_retention_ms(config)));
  json_object_object_add(defaults, "retention_bytes",
                         json_object_new_int64(config->log_retention_bytes));
  return defaults;
}

static void append_topic(struct buffer *out, const struct listed *row, const PGresult *ages,
                         bool shows_configs) {
  const struct stats_topic *topic = row->topic;
  int age = 0;
  while (age < PQntuples(ages) && !slice_equals_text(db_get_bytes(ages, age, 0), topic->topic))
    age++;
  buffer_append_text(out, "{\"topic\":");
  text_append_json_string(out, slice_text(topic->topic));
  buffer_append_format(out, ",\"partitions\":%d,\"records\":%lld,\"bytes\":%lld,",
                       topic->partitions, (long long)topic->records, (long long)topic->bytes);
  if (topic->is_tiered) {
    buffer_append_format(out, "\"remote_bytes\":%lld,", (long long)topic->remote_bytes);
  }
  buffer_append_text(out, "\"records_per_second\":");
  json_append_number(out, topic->records_per_second);
  buffer_append_format(out, ",\"groups\":%u,\"lag\":%lld,\"is_lag_uncertain\":%s", row->readers,
                       (long long)row->lag, row->is_lag_uncertain ? "true" : "false");
  if (shows_configs) {
    buffer_append_text(out, ",\"cleanup_policy\":");
    text_append_json_string(out, slice_text(topic->cleanup_policy));
    buffer_append_text(out, ",\"retention_ms\":");
    json_append_number(out, topic->retention_ms);
    buffer_append_text(out, ",\"retention_bytes\":");
    json_append_number(out, topic->retention_bytes);
  }
  append_time(out, "oldest_at", ages, age, 1);
  append_time(out, "newest_at", ages, age, 2);
  buffer_append_u8(out, '}');
}

/* If the query failed, the record ages are null. */
static void respond_list(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  const struct topic_list *list = call->request.state;
  struct buffer *body = &call->reply.body;
  buffer_append_text(body, "{\"topics\":[");
  for (size_t i = list->from; i < list->to; i++) {
    if (i > list->from) buffer_append_u8(body, ',');
    append_topic(body, &list->rows[i], result->rows,
                 access_shows_configs(request, slice_text(list->rows[i].topic->topic)));
  }
  buffer_append_text(body, "],\"defaults\":");
  json_append_value(body, describe_defaults(request->config));
  buffer_append_format(body, ",\"total\":%zu,\"age_seconds\":%.0f,\"is_current\":%s}", list->count,
                       (double)(clock_monotonic_us() - list->taken_us) / 1e6,
                       result->status == CONTROL_OK ? "true" : "false");
  api_respond(call);
}

/* Copies the page's strings, because the stats may be replaced during the query. */
static void keep_texts(struct topic_list *list) {
  struct arena *arena = &list->call->request.arena;
  for (size_t i = list->from; i < list->to; i++) {
    struct stats_topic *copy = arena_allocate(arena, sizeof *copy);
    *copy = *list->rows[i].topic;
    copy->topic = arena_copy_text(arena, slice_text(copy->topic));
    copy->cleanup_policy = arena_copy_text(arena, slice_text(copy->cleanup_policy));
    list->rows[i].topic = copy;
  }
}

static void on_stats(struct stats_wait *wait, const struct stats_results *results) {
  struct topic_list *list = container_of(wait, struct topic_list, wait);
  struct api_call *call = list->call;
  if (results == NULL) {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "postgresql_unavailable",
               "PostgreSQL is unavailable.");
    return;
  }
  list->taken_us = results->taken_us;
  choose_topics(list, results);
  if (list->count > 0) { /* otherwise the rows may be NULL */
    add_readers(list, results);
    sort_topics(list);
  }
  size_t skipped = (size_t)api_number(call, "skip"), max = (size_t)api_number(call, "limit");
  list->from = skipped < list->count ? skipped : list->count;
  list->to = list->count - list->from > max ? list->from + max : list->count;
  keep_texts(list);
  struct buffer names = {0};
  for (size_t i = list->from; i < list->to; i++) {
    if (i > list->from) buffer_append_u8(&names, ',');
    buffer_append_text(&names, list->rows[i].topic->topic);
  }
  const char *copy = arena_copy_text(&call->request.arena, buffer_slice(&names));
  buffer_release(&names);
  request_query(&call->request, &topic_ages, DB_VALUES(db_text(slice_text(copy))), respond_list);
}

void api_list_topics(struct api_call *call) {
  struct topic_list *list = arena_allocate_zeroed(&call->request.arena, sizeof *list);
  list->call = call;
  list->wait.on_done = on_stats;
  call->request.state = list;
  history_watch(management_of(call)->history);
  stats_wait(call->request.front_end->services.stats, &list->wait, management_of(call)->changed_us);
}

/* ------------------------------------------------------------------ one topic */

static void hide_groups(const struct request *request, struct json_object *topic) {
  struct json_object *groups = json_object_object_get(topic, "groups");
  struct json_object *visible = json_object_new_array();
  for (size_t i = 0; i < json_object_array_length(groups); i++) {
    struct json_object *group = json_object_array_get_idx(groups, i);
    const char *name = json_object_get_string(json_object_object_get(group, "group"));
    if (api_shows_group(request, name)) {
      json_object_array_add(visible, json_object_get(group));
    }
  }
  json_object_object_add(topic, "groups", visible);
}

static void hide_configs(struct json_object *topic) {
  static const char *const configs[] = {
      "aggregate_replay", "min_in_sync_replicas", "cleanup_policy", "retention_ms",
      "retention_bytes",  "auth_policy",          "read_acl",       "write_acl"};
  for (size_t i = 0; i < sizeof configs / sizeof *configs; i++)
    json_object_object_del(topic, configs[i]);
}

static void on_topic_shown(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct json_object *topic = api_parse_row(call, result, "topic");
  if (topic == NULL) return;
  hide_groups(request, topic);
  if (!access_shows_configs(request, api_text(call, "topic"))) hide_configs(topic);
  json_object_object_add(topic, "defaults", describe_defaults(request->config));
  json_append_value(&call->reply.body, topic);
  api_respond(call);
}

void api_show_topic(struct api_call *call) {
  request_query(&call->request, &show_topic, DB_VALUES(db_text(api_text(call, "topic"))),
                on_topic_shown);
}

/* ------------------------------------------------------------------ changes */

static CONTROL_STATEMENT(topic_warning,
                         .base.sql = "SELECT pgcursus_internal.topic_warning($1) AS warning",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_read_only = true);

/* The change has been made, so a failure of this query is not reported. */
static void on_topic_warning(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (result->status == CONTROL_OK && !PQgetisnull(result->rows, 0, 0))
    json_append_row(&call->reply.body, result->rows, 0);
  api_respond(call);
}

static bool sets_minimum(struct json_object *body) {
  return json_object_object_get(body, "min.insync.replicas") ||
         json_object_object_get(body, "min_in_sync_replicas");
}

static void on_topic_changed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  topics_forget(call->request.front_end->services.topics, api_text(call, "topic"));
  management_of(call)->changed_us = clock_monotonic_us();
  if (result->status == CONTROL_OK && sets_minimum(call->body)) {
    request_query(request, &topic_warning, DB_VALUES(db_text(api_text(call, "topic"))),
                  on_topic_warning);
  } else {
    api_respond_empty(request, result);
  }
}

/* Settings that need more than the route's main operation. */
static const struct {
  const char *name;
  enum operation operation;
  bool is_part_of_creation;
} guarded_settings[] = {
    {"partitions", OPERATION_ADD_PARTITIONS, true},
    {"auth_policy", OPERATION_SET_TOPIC_POLICY, false},
    {"read_acl", OPERATION_SET_TOPIC_POLICY, false},
    {"write_acl", OPERATION_SET_TOPIC_POLICY, false},
};

/* On denial, responds and returns false. */
static bool authorize_settings(struct api_call *call, bool is_new) {
  for (size_t i = 0; i < sizeof guarded_settings / sizeof *guarded_settings; i++) {
    const char *name = guarded_settings[i].name;
    if ((is_new && guarded_settings[i].is_part_of_creation) ||
        !json_object_object_get_ex(call->body, name, NULL) ||
        access_may_on(&call->request, guarded_settings[i].operation, ON_TOPIC,
                      api_text(call, "topic"))) {
      continue;
    }
    api_reject(call, MHD_HTTP_FORBIDDEN, "not_permitted", "Not authorized to set \"%s\".", name);
    return false;
  }
  return true;
}

static CONTROL_STATEMENT(
    alter_topic_as_shown,
    .base.sql =
        "SELECT pgcursus_internal.alter_topic_as_shown($1, $2::jsonb, $3::jsonb, $4, "
        "$5::jsonb, $6)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL, DB_TEXT, DB_INT8},
    .audit = {"alter_topic", "topic", 1});

/* Passes the body, without the topic name, to save_topic() as its settings. */
static void save(struct api_call *call, enum topic_mode mode, bool force, struct slice shown) {
  if (!authorize_settings(call, mode != TOPIC_ALTER)) return;
  if (call->body) json_object_object_del(call->body, "topic");
  struct slice settings = slice_text(call->body ? json_object_to_json_string(call->body) : "{}");
  const struct topic_change change = {
      .name = api_text(call, "topic"), .mode = mode, .settings = settings, .force = force};
  if (shown.data == nullptr) {
    save_topic(&call->request, &change, on_topic_changed);
    return;
  }
  int64_t as_of = api_number(call, "as_of");
  request_query(&call->request, &alter_topic_as_shown,
                DB_VALUES(db_text(change.name), db_text(settings),
                          save_topic_defaults(&call->request, &change), db_number(force),
                          db_text(shown), db_number_if(as_of > 0, as_of)),
                on_topic_changed);
}

void api_create_topic(struct api_call *call) {
  /* Copy the name, because save() deletes the JSON member that owns it. */
  struct slice *name = &call->values[0].bytes;
  *name = slice_text(arena_copy_text(&call->request.arena, *name));
  /* The result of a comparison reveals the topic's configs. */
  bool may_exist = api_number(call, "may_exist") && access_shows_configs(&call->request, *name);
  if (call->body) json_object_object_del(call->body, "may_exist");
  save(call, may_exist ? TOPIC_ENSURE : TOPIC_CREATE, false, slice_of(nullptr, 0));
}

void api_change_topic(struct api_call *call) {
  struct slice shown = api_text(call, "shown");
  if (call->body) {
    json_object_object_del(call->body, "force");
    json_object_object_del(call->body, "shown");
    json_object_object_del(call->body, "as_of");
  }
  save(call, TOPIC_ALTER, api_number(call, "force"), shown);
}

static CONTROL_STATEMENT(delete_topic,
                         .base.sql = "SELECT pgcursus_internal.delete_shown_topic($1,$2::jsonb)",
                         .base.types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .audit = {"delete_topic", "topic", 1});
static CONTROL_STATEMENT(
    truncate_topic, .base.sql = "SELECT pgcursus_internal.truncate_shown_topic($1,$2,$3,$4::jsonb)",
    .base.types = {DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
    .audit = {"truncate_topic", "topic", 1});

void api_delete_topic(struct api_call *call) {
  request_query(&call->request, &delete_topic, call->values, on_topic_changed);
}

void api_truncate_topic(struct api_call *call) {
  request_query(&call->request, &truncate_topic, call->values, on_topic_changed);
}

struct trim {
  struct topic_load load;
  struct api_call *call;
};

static void on_trimmed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  const struct log_trim trimmed = partition_logs_trimmed(request, result, 0);
  long long partition = api_number(call, "partition"), before = api_number(call, "before");
  struct slice topic = api_text(call, "topic");
  if (!trimmed.exists) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "partition_not_found",
               "Partition %lld of topic \"%.*s\" does not exist.", partition, SLICE_PRINT(topic));
  } else if (trimmed.is_beyond) {
    api_reject(call, MHD_HTTP_CONFLICT, "offset_out_of_range",
               "Offset %lld is beyond the end of partition %lld of topic \"%.*s\".", before,
               partition, SLICE_PRINT(topic));
  } else {
    management_of(call)->changed_us = clock_monotonic_us();
    buffer_append_format(&call->reply.body, "{\"earliest_offset\":%lld}",
                         (long long)trimmed.log_start_offset);
    api_respond(call);
  }
}

static void on_topic_to_trim(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct api_call *call = container_of(load, struct trim, load)->call;
  if (status != CONTROL_OK) {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  } else if (topic == NULL) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "topic_not_found", "Topic \"%.*s\" does not exist.",
               SLICE_PRINT(api_text(call, "topic")));
  } else if (strcmp(topic->cleanup_policy, "compact") == 0) {
    api_reject(call, MHD_HTTP_CONFLICT, "topic_is_compacted",
               "Topic \"%s\" cannot be trimmed, because its cleanup.policy is compact.",
               topic->name);
  } else if (topic->event_sourcing && !api_number(call, "force")) {
    api_reject(call, MHD_HTTP_CONFLICT, "needs_force",
               "Trimming topic \"%s\" can break its aggregates. Nothing was deleted.", topic->name);
  } else {
    const struct partition_query query = {topic->log_id, (int32_t)api_number(call, "partition"),
                                          api_number(call, "before")};
    partition_logs_trim(&call->request, &query, 1, on_trimmed);
  }
}

void api_trim_topic(struct api_call *call) {
  struct trim *trim = arena_allocate(&call->request.arena, sizeof *trim);
  *trim =
      (struct trim){.load = {.on_done = on_topic_to_trim, .deadline_us = call->request.deadline_us},
                    .call = call};
  topics_load(call->request.front_end->services.topics, &trim->load, api_text(call, "topic"));
}
