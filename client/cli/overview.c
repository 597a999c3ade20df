/* See overview.h. */
#include "overview.h"

#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/clock.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "groups.h"

/* ---- brokers and topics ---------------------------------------------------------------------- */

static void take_brokers(struct overview *overview, struct json_object *list) {
  size_t count = api_length(list);
  overview->brokers = memory_allocate_zeroed(count + 1, sizeof *overview->brokers);
  for (size_t i = 0; i < count; i++) {
    struct json_object *broker = json_object_array_get_idx(list, i);
    overview->brokers[overview->broker_count++] =
        (struct overview_broker){.id = memory_copy_text(group_text(broker, "id")),
                                 .address = memory_copy_text(group_text(broker, "client_addr")),
                                 .is_alive = strcmp(group_text(broker, "status"), "active") == 0,
                                 .connections = -1};
  }
}

/* Partitions come sorted by topic. */
static void take_topics(struct overview *overview, struct json_object *list) {
  size_t count = api_length(list);
  overview->topics = memory_allocate_zeroed(count + 1, sizeof *overview->topics);
  for (size_t i = 0; i < count; i++) {
    struct json_object *partition = json_object_array_get_idx(list, i);
    const char *name = group_text(partition, "topic"), *leader = group_text(partition, "leader");
    struct overview_topic *topic = overview->topics + overview->topic_count;
    if (overview->topic_count == 0 || strcmp(topic[-1].name, name) != 0) {
      topic->name = memory_copy_text(name);
      overview->topic_count++;
    } else {
      topic--;
    }
    topic->partitions++;
    topic->end += strtoll(group_text(partition, "committed_hwm"), NULL, 10);
    for (size_t n = 0; n < overview->broker_count; n++) {
      if (strcmp(overview->brokers[n].id, leader) == 0) overview->brokers[n].leader_count++;
    }
  }
}

static int query_brokers(struct cli *cli, struct overview *overview) {
  struct pgcursus_reply reply;
  int status = cli_request(cli, "CLUSTER_STATUS", NULL, 0, &reply);
  if (status != EXIT_DONE) return status;
  char *text = memory_copy_slice(slice_of(reply.payload.data, reply.payload.length));
  const char *document = strchr(text, '=');
  struct json_object *cluster = document ? json_scan_parse_own(slice_text(document + 1)) : NULL;
  free(text);
  if (!cluster) return cli_error("CLUSTER_STATUS response is not valid JSON");
  overview->taken_at = clock_monotonic_us();
  take_brokers(overview, api_member(cluster, "brokers"));
  take_topics(overview, api_member(cluster, "partitions"));
  if (json_object_object_get_ex(cluster, "storage", NULL)) {
    overview->storage = memory_copy_text(group_text(cluster, "storage"));
    overview->has_storage_problem = strcmp(group_text(cluster, "storage_state"), "ok") != 0;
  }
  json_object_put(cluster);
  return EXIT_DONE;
}

/* ---- groups ---------------------------------------------------------------------------------- */

static int query_groups(struct cli *cli, struct overview *overview) {
  struct json_object *response, *parameters = json_object_new_object();
  json_object_object_add(parameters, "limit", json_object_new_int(OVERVIEW_GROUPS));
  int status = api_request(cli, "GET /groups", parameters, &response);
  if (status != EXIT_DONE) return status;
  struct json_object *groups = api_member(response, "groups");
  size_t count = api_length(groups);
  overview->groups = memory_allocate_zeroed(count + 1, sizeof *overview->groups);
  for (size_t i = 0; i < count; i++) {
    struct json_object *group = json_object_array_get_idx(groups, i);
    overview->groups[overview->group_count++] =
        (struct overview_group){.name = memory_copy_text(api_string(group, "group")),
                                .state = memory_copy_text(api_string(group, "state")),
                                .members = api_integer(group, "members"),
                                .lag = api_integer(group, "lag"),
                                .is_lag_uncertain = api_flag(group, "is_lag_uncertain"),
                                .committed = api_integer(group, "committed")};
    size_t total = (size_t)api_integer(group, "total");
    overview->more_groups = total > OVERVIEW_GROUPS ? total - OVERVIEW_GROUPS : 0;
  }
  json_object_put(response);
  return EXIT_DONE;
}

/* ---- PostgreSQL ------------------------------------------------------------------------------ */

static void take_connections(struct overview *overview, struct json_object *connections) {
  overview->connections = api_integer(connections, "used");
  overview->max_connections = api_integer(connections, "max");
  for (size_t i = 0; i < overview->broker_count; i++) {
    struct overview_broker *broker = &overview->brokers[i];
    struct json_object *count =
        json_object_object_get(api_member(connections, "brokers"), broker->id);
    if (count) broker->connections = json_object_get_int64(count);
  }
}

static void take_holders(struct overview *overview, struct json_object *holders) {
  static const char *const names[] = {"topic", "partition", "group",  "application",
                                      "state", "seconds",   "waiting"};
  overview->holders = memory_allocate_zeroed(OVERVIEW_HOLDERS, sizeof *overview->holders);
  for (size_t row = 0; row < api_length(holders) && row < OVERVIEW_HOLDERS; row++) {
    char *values[7];
    for (int i = 0; i < 7; i++) {
      const char *value = api_string(json_object_array_get_idx(holders, row), names[i]);
      values[i] = memory_copy_text(value ? value : "");
    }
    overview->holders[overview->holder_count++] = (struct overview_holder){
        values[0], values[1], values[2], values[3], values[4], values[5], values[6]};
  }
}

/* Loads connection counts and lock holders, unless the client may not see them. */
static int query_database(struct cli *cli, struct overview *overview) {
  struct json_object *response;
  int http_status;
  int status = api_try(cli, "GET /blockers", NULL, &response, &http_status);
  if (status == EXIT_DONE && http_status == 200) {
    take_connections(overview, api_member(response, "connections"));
    take_holders(overview, api_member(response, "holders"));
  } else if (status == EXIT_DONE) {
    const char *reason = api_string(response, "message");
    overview->database_problem = memory_copy_text(reason ? reason : "");
  }
  json_object_put(response);
  return status;
}

/* ---- interface ------------------------------------------------------------------------------- */

int overview_take(struct cli *cli, bool with_groups, struct overview *overview) {
  *overview = (struct overview){0};
  int status = query_brokers(cli, overview);
  if (status == EXIT_DONE && with_groups) status = query_groups(cli, overview);
  if (status == EXIT_DONE) status = query_database(cli, overview);
  return status;
}

void overview_release(struct overview *overview) {
  for (size_t i = 0; i < overview->broker_count; i++) {
    free(overview->brokers[i].id);
    free(overview->brokers[i].address);
  }
  for (size_t i = 0; i < overview->topic_count; i++) free(overview->topics[i].name);
  for (size_t i = 0; i < overview->group_count; i++) {
    free(overview->groups[i].name);
    free(overview->groups[i].state);
  }
  for (size_t i = 0; i < overview->holder_count; i++) {
    const struct overview_holder *holder = &overview->holders[i];
    char *const values[] = {holder->topic, holder->partition, holder->group,  holder->application,
                            holder->state, holder->seconds,   holder->waiting};
    for (size_t k = 0; k < sizeof values / sizeof *values; k++) free(values[k]);
  }
  free(overview->brokers);
  free(overview->topics);
  free(overview->groups);
  free(overview->holders);
  free(overview->storage);
  free(overview->database_problem);
  *overview = (struct overview){0};
}

const struct table_column overview_broker_columns[] = {{"BROKER", TABLE_TEXT},
                                                       {"ADDRESS", TABLE_TEXT},
                                                       {"ALIVE", TABLE_FLAG},
                                                       {"LEADER PARTITIONS", TABLE_NUMBER},
                                                       {"DB CONNECTIONS", TABLE_NUMBER}};

void overview_add_brokers(const struct overview *overview, struct table *table) {
  for (size_t i = 0; i < overview->broker_count; i++) {
    const struct overview_broker *broker = &overview->brokers[i];
    table_add(table, broker->id);
    table_add(table, broker->address);
    table_add(table, broker->is_alive ? "true" : "false");
    table_add_number(table, broker->leader_count);
    if (broker->connections < 0)
      table_add(table, "");
    else
      table_add_number(table, broker->connections);
  }
}
