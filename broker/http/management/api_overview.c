/* GET /overview. Built from cached state, so it is cheap and works while PostgreSQL is unavailable.
 * Only the server status is queried, at most once per SERVER_AGE_US. */
#include <string.h>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/text_json.h"
#include "cluster/broker_registry.h"
#include "cluster/stats.h"
#include "db/health.h"
#include "db/standbys.h"
#include "http/api/api.h"
#include "http/json.h"
#include "http/management/handlers.h"
#include "http/management/history.h"
#include "http/management/management_private.h"
#include "http/management/warnings.h"
#include "server/access.h"

#define SERVER_AGE_US 10000000
#define SERVER_TIMEOUT_US 1000000
#define LIST_LENGTH 5u

static CONTROL_STATEMENT(
    show_server,
    .base.sql =
        "SELECT version, address, database, started_at, synchronous_standbys, standbys"
        " FROM pgcursus_internal.show_server()",
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

/* ------------------------------------------------------------------ response sections */

static void append_activity(struct buffer *out, const struct stats_broker *broker) {
  static const char *const names[TRAFFIC_COUNT] = {[TRAFFIC_RECORDS_IN] = "records_in",
                                                   [TRAFFIC_RECORDS_OUT] = "records_out",
                                                   [TRAFFIC_BYTES_OUT] = "bytes_out"};
  if (broker == NULL) return;
  buffer_append_format(out, ",\"clients\":%d,\"version\":", broker->clients);
  text_append_json_string(out, slice_text(broker->version));
  for (enum stats_traffic kind = 0; kind < TRAFFIC_COUNT; kind++) {
    buffer_append_format(out, ",\"%s\":", names[kind]);
    json_append_number(out, broker->per_second[kind]);
  }
}

static void append_brokers(struct api_call *call, const struct stats_results *stats,
                           struct buffer *out) {
  struct registration_list registrations = broker_registry_list(
      call->request.front_end->services.broker_registry, NULL, &call->request.arena);
  buffer_append_text(out, "\"brokers\":[");
  for (size_t i = 0; i < registrations.count; i++) {
    const struct broker_registration *registration = &registrations.entries[i];
    buffer_append_format(out, "%s{\"id\":", i ? "," : "");
    text_append_json_string(out, slice_text(registration->id));
    buffer_append_text(out, ",\"address\":");
    text_append_json_string(out, slice_text(registration->address));
    if (stats) append_activity(out, stats_find_broker(stats, registration->id));
    buffer_append_format(
        out, ",\"started_at\":%lld,\"last_seen\":%lld,\"is_alive\":%s,\"is_self\":%s}",
        (long long)registration->started_at / 1000, (long long)registration->last_seen / 1000,
        registration->is_alive ? "true" : "false",
        strcmp(registration->id, call->request.front_end->services.broker_id) == 0 ? "true"
                                                                                   : "false");
  }
  buffer_append_text(out, "],");
}

static void append_database(const struct api_call *call, struct buffer *out) {
  const struct db_health *health = management_of(call)->options.health;
  buffer_append_format(out, "\"postgresql\":{\"is_ready\":%s,\"state\":",
                       db_health_is_ready(health) ? "true" : "false");
  text_append_json_string(out, slice_text(db_health_text(health)));
  buffer_append_text(out, ",\"server\":");
  if (management_of(call)->server.length) {
    buffer_append_slice(out, buffer_slice(&management_of(call)->server));
  } else {
    buffer_append_text(out, "null");
  }
  buffer_append_text(out, "},");
}

/* This broker's use of the standbys since it started; null unless read_from_standbys is set. */
static void append_standby_reads(const struct standbys *standbys, struct buffer *out) {
  if (standbys == NULL) {
    buffer_append_text(out, "\"standby_reads\":null,");
    return;
  }
  buffer_append_text(out, "\"standby_reads\":{\"hosts\":[");
  struct standby_status status;
  for (unsigned i = 0; standbys_describe(standbys, i, &status); i++) {
    buffer_append_format(out, "%s{\"address\":", i ? "," : "");
    text_append_json_string(out, slice_text(status.address));
    buffer_append_format(out, ",\"state\":\"%s\",\"reason\":", status.state);
    text_append_json_string(out, slice_text(status.reason));
    buffer_append_format(
        out, ",\"connections\":%u,\"lag_records\":%lld,\"served\":%lld,\"failed\":%lld}",
        status.connections, (long long)status.lag_records, (long long)status.served,
        (long long)status.failed);
  }
  buffer_append_text(out, "],\"results\":{");
  for (enum standby_result result = 0; result < STANDBY_RESULT_COUNT; result++) {
    buffer_append_format(out, "%s\"%s\":%lld", result ? "," : "", standby_result_names[result],
                         (long long)standbys_total(standbys, result));
  }
  buffer_append_format(out, "},\"primary_queries\":%.0f},",
                       metrics_sum("pgcursus_read_queries_total"));
}

/* Rows of the same group are adjacent. */
static size_t count_groups(const struct stats_results *stats) {
  size_t count = 0;
  for (size_t i = 0; i < stats->group_count; i++) {
    count += i == 0 || strcmp(stats->groups[i].group, stats->groups[i - 1].group) != 0;
  }
  return count;
}

static bool has_uncertain_lag(const struct stats_results *stats) {
  for (size_t i = 0; i < stats->group_count; i++) {
    if (stats->groups[i].is_lag_uncertain) return true;
  }
  return false;
}

static void append_totals(struct buffer *out, const struct stats_results *stats) {
  if (stats == NULL) {
    buffer_append_text(out, "\"totals\":null,");
    return;
  }
  int64_t partitions = 0, records = 0, bytes = 0;
  for (size_t i = 0; i < stats->topic_count; i++) {
    partitions += stats->topics[i].partitions;
    records += stats->topics[i].records;
    bytes += stats->topics[i].bytes;
  }
  buffer_append_format(
      out,
      "\"totals\":{\"topics\":%zu,\"partitions\":%lld,\"records\":%lld,\"bytes\":%lld,"
      "\"groups\":%zu,\"database_bytes\":%lld,\"connections\":%d,\"max_connections\":%d,"
      "\"age_seconds\":%.1f,\"is_lag_uncertain\":%s},",
      stats->topic_count, (long long)partitions, (long long)records, (long long)bytes,
      count_groups(stats), (long long)stats->server.database_bytes, stats->server.connections,
      stats->server.connections_maximum, (double)(clock_monotonic_us() - stats->taken_us) / 1e6,
      has_uncertain_lag(stats) ? "true" : "false");
}

/* A top-N list in descending order. */
struct top {
  struct top_row {
    double size;
    const struct stats_topic *topic;
    const struct stats_group *group;
    double waits_seconds;
    bool is_lag_uncertain;
    const struct stats_dead_letters *queue;
  } rows[LIST_LENGTH];
  unsigned count;
};

static void top_add(struct top *top, struct top_row row) {
  unsigned slot = top->count < LIST_LENGTH ? top->count++ : LIST_LENGTH;
  for (; slot > 0 && top->rows[slot - 1].size < row.size; slot--) {
    if (slot < LIST_LENGTH) top->rows[slot] = top->rows[slot - 1];
  }
  if (slot < LIST_LENGTH) top->rows[slot] = row;
}

static void append_largest(struct buffer *out, const struct stats_results *stats) {
  struct top top = {.count = 0};
  for (size_t i = 0; i < stats->topic_count; i++) {
    top_add(&top,
            (struct top_row){.size = (double)stats->topics[i].bytes, .topic = &stats->topics[i]});
  }
  buffer_append_text(out, "\"largest\":[");
  for (unsigned i = 0; i < top.count; i++) {
    const struct stats_topic *topic = top.rows[i].topic;
    buffer_append_format(out, "%s{\"topic\":", i ? "," : "");
    text_append_json_string(out, slice_text(topic->topic));
    buffer_append_format(out, ",\"records\":%lld,\"bytes\":%lld,\"records_per_second\":",
                         (long long)topic->records, (long long)topic->bytes);
    json_append_number(out, topic->records_per_second);
    buffer_append_u8(out, '}');
  }
  buffer_append_text(out, "],");
}

/* Sums lag per group and topic. Their rows are adjacent. */
static void append_behind(struct buffer *out, const struct stats_results *stats) {
  struct top top = {.count = 0};
  for (size_t i = 0; i < stats->group_count;) {
    const struct stats_group *first = &stats->groups[i], *row = first;
    double lag = 0, waits = 0;
    bool is_uncertain = false;
    for (; i < stats->group_count && strcmp(row->group, first->group) == 0 &&
           strcmp(row->topic, first->topic) == 0;
         row = &stats->groups[++i]) {
      lag += (double)row->lag;
      is_uncertain |= row->is_lag_uncertain;
      if (row->waits_seconds > waits) waits = row->waits_seconds;
    }
    if (lag > 0)
      top_add(&top, (struct top_row){.size = lag,
                                     .group = first,
                                     .waits_seconds = waits,
                                     .is_lag_uncertain = is_uncertain});
  }
  buffer_append_text(out, "\"lagging_groups\":[");
  for (unsigned i = 0; i < top.count; i++) {
    const struct stats_group *group = top.rows[i].group;
    buffer_append_format(out, "%s{\"group\":", i ? "," : "");
    text_append_json_string(out, slice_text(group->group));
    buffer_append_text(out, ",\"topic\":");
    text_append_json_string(out, slice_text(group->topic));
    buffer_append_format(out, ",\"lag\":%.0f,\"lag_seconds\":%.0f,\"is_lag_uncertain\":%s}",
                         top.rows[i].size, top.rows[i].waits_seconds,
                         top.rows[i].is_lag_uncertain ? "true" : "false");
  }
  buffer_append_text(out, "],");
}

static void append_dead_letters(struct buffer *out, const struct stats_results *stats) {
  struct top top = {.count = 0};
  for (size_t i = 0; i < stats->dead_letter_queue_count; i++) {
    const struct stats_dead_letters *queue = &stats->dead_letters[i];
    top_add(&top, (struct top_row){.size = (double)queue->count, .queue = queue});
  }
  buffer_append_format(out, "\"dead_letters\":{\"total_queues\":%zu,\"queues\":[",
                       stats->dead_letter_queue_count);
  for (unsigned i = 0; i < top.count; i++) {
    const struct stats_dead_letters *queue = top.rows[i].queue;
    buffer_append_format(out, "%s{\"group\":", i ? "," : "");
    text_append_json_string(out, slice_text(queue->group));
    buffer_append_format(out, ",\"dead_letters\":%lld,\"has_more_dead_letters\":%s}",
                         (long long)queue->count, queue->has_more ? "true" : "false");
  }
  buffer_append_text(out, "]},");
}

static void respond_overview(struct api_call *call) {
  const struct management *management = management_of(call);
  struct buffer *body = &call->reply.body;
  buffer_append_u8(body, '{');
  append_database(call, body);
  append_standby_reads(call->request.front_end->services.standbys, body);
  const struct stats_results *stats =
      stats_latest(call->request.front_end->services.stats, INT64_MAX);
  append_brokers(call, stats, body);
  append_totals(body, stats);
  if (stats && access_may(&call->request, OPERATION_ADMINISTER)) {
    append_largest(body, stats);
    append_behind(body, stats);
    append_dead_letters(body, stats);
  }
  buffer_append_text(body, "\"warnings\":");
  if (access_may(&call->request, OPERATION_ADMINISTER)) {
    buffer_append_u8(body, '[');
    warnings_append(management, SEVERITY_WARNING, body);
    buffer_append_u8(body, ']');
  } else {
    buffer_append_text(body, "null");
  }
  buffer_append_text(body, ",\"history\":");
  history_append(management->history, body, api_number(call, "after"));
  buffer_append_u8(body, '}');
  api_respond(call);
}

/* ------------------------------------------------------------------ handlers */

static void on_server(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct management *management = management_of(call);
  management->is_querying_server = false;
  if (result->status == CONTROL_OK) {
    buffer_cut(&management->server, 0);
    json_append_row(&management->server, result->rows, 0);
    management->server_us = clock_monotonic_us();
  }
  respond_overview(call);
}

/* Only one request at a time refreshes the server status; the others use the cached copy. */
void api_show_overview(struct api_call *call) {
  struct management *management = management_of(call);
  bool is_old =
      !management->server_us || clock_monotonic_us() - management->server_us > SERVER_AGE_US;
  history_watch(management->history);
  if (is_old && !management->is_querying_server && db_health_is_ready(management->options.health)) {
    management->is_querying_server = true;
    call->request.deadline_us = call->request.started_us + SERVER_TIMEOUT_US;
    request_query(&call->request, &show_server, NULL, on_server);
  } else {
    respond_overview(call);
  }
}
