/* Runs the queries and caches their results. These may be stale, so correctness must never depend
 * on them.
 *
 * A query about all groups can take many seconds, and a full disk must be reported meanwhile. Each
 * statistic therefore has its own age and pause. The vital ones are cheap at any size, and run in a
 * lane and on connections of their own, so they never wait for the others. */
#include "cluster/stats.h"

#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "db/control.h"

#define VITAL_TIMEOUT_US 10000000
/* The lag of 2.5 million pairs of a group and a partition has taken 17 s of CPU time. */
#define TIMEOUT_US 120000000
/* Minimum refresh interval for metrics, whatever the scrape rate. */
#define METRICS_AGE_US 5000000
/* Older results are not shown. PgcursusStatisticsStale fires well before. */
#define MAX_AGE_US 900000000
/* The pause after a query, as a multiple of its duration, and its limit. */
#define PAUSE_FACTOR 20
#define MAX_PAUSE_US 120000000
#define MAX_VITAL_PAUSE_US 10000000

static CONTROL_STATEMENT(
    stats_groups,
    .base.sql =
        "SELECT \"group\", topic, partition, lag, waits_seconds, total, "
        "held_seconds, is_unattended,"
        " is_detail, is_lag_uncertain FROM pgcursus_internal.group_lag_stats($1)",
    .base.types = {DB_INT4}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(stats_summaries,
                         .base.sql =
                             "SELECT \"group\", type, state, members, assigned, waiting,"
                             " in_flight, delayed, dead_letters, has_more_dead_letters, total,"
                             " dead_letter_age_seconds, held_bytes"
                             " FROM pgcursus_internal.group_stats($1)",
                         .base.types = {DB_INT4}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum summary_column {
  SUMMARY_GROUP,
  SUMMARY_TYPE,
  SUMMARY_STATE,
  SUMMARY_MEMBERS,
  SUMMARY_ASSIGNED,
  SUMMARY_WAITING,
  SUMMARY_IN_FLIGHT,
  SUMMARY_DELAYED,
  SUMMARY_DEAD_LETTERS,
  SUMMARY_HAS_MORE_DEAD_LETTERS,
  SUMMARY_TOTAL,
  SUMMARY_DEAD_LETTER_AGE,
  SUMMARY_HELD_BYTES,
};
static CONTROL_STATEMENT(
    stats_topics,
    .base.sql =
        "SELECT topic, partitions, records, bytes, appended, appended_bytes,"
        " cleanup_policy, auth_policy, read_acl, retention_ms, retention_bytes,"
        " remote_bytes, upload_lag_bytes, upload_lag_seconds, compaction_backlog_bytes"
        " FROM pgcursus_internal.topic_size_stats()",
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    stats_server,
    .base.sql =
        "SELECT connections, connections_maximum, database_bytes,"
        " standby_delay_seconds, slot_bytes, snapshot_transactions,"
        " old_snapshot_kind, old_snapshot_name, " STORAGE_STATUS_COLUMNS
        " FROM pgcursus_internal.postgresql_stats(), pgcursus_internal.storage_status()",
    .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);
static CONTROL_STATEMENT(
    stats_remote,
    .base.sql =
        "SELECT overdue_deletions, foreign_reason, broker_stores, holder, held_topic"
        " FROM pgcursus_internal.remote_storage_stats()",
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    stats_brokers,
    .base.sql =
        "SELECT broker_id, version, clients, valid_at, records_appended,"
        " records_delivered, bytes_delivered FROM pgcursus_internal.broker_stats()",
    .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);
static CONTROL_STATEMENT(stats_schedules,
                         .base.sql =
                             "SELECT total, failing, missed_runs, delay_seconds"
                             " FROM pgcursus_internal.schedule_stats()",
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

enum stats_query { SERVER, BROKERS, SCHEDULES, GROUPS, SUMMARIES, REMOTE, TOPICS, QUERY_COUNT };
enum lane { LANE_VITAL, LANE_OTHER, LANE_COUNT };

static const struct {
  const char *name; /* a label of the metrics */
  const struct control_statement *statement;
  enum lane lane;
} queries[QUERY_COUNT] = {
    [SERVER] = {"server", &stats_server, LANE_VITAL},
    [BROKERS] = {"brokers", &stats_brokers, LANE_VITAL},
    [SCHEDULES] = {"schedules", &stats_schedules, LANE_VITAL},
    [GROUPS] = {"lag", &stats_groups, LANE_OTHER},
    [SUMMARIES] = {"groups", &stats_summaries, LANE_OTHER},
    [REMOTE] = {"remote_storage", &stats_remote, LANE_OTHER},
    [TOPICS] = {"topics", &stats_topics, LANE_OTHER},
};

/* All times are monotonic. */
struct statistic {
  int64_t wanted_us; /* since when it has been waiting for its lane; 0: it is not wanted */
  int64_t pause_until_us;
  PGresult *rows;             /* owns the strings in the results; NULL: none, or expired */
  struct arena arena;         /* of its part of the results */
  int64_t began_us, taken_us; /* of the query that has returned `rows` */
  int64_t missed_since_us;    /* without `rows`: when they were first wanted, or last taken */
};

/* Runs one query at a time. */
struct stats_lane {
  struct control_call call;
  struct stats *stats;
  bool is_busy;
  enum stats_query query;
  int64_t began_us;
};

struct stats {
  struct control *control;
  int64_t limit;
  struct statistic statistics[QUERY_COUNT];
  struct stats_lane lanes[LANE_COUNT];
  bool is_stopped;
  struct stats_wait *waits;
  struct stats_results results;
};

/* ------------------------------------------------------------------ results */

static void read_groups(struct stats *stats, const PGresult *rows) {
  int count = PQntuples(rows);
  struct stats_group *groups = arena_try_allocate(&stats->statistics[GROUPS].arena,
                                                  array_bytes((size_t)count, sizeof *groups));
  for (int row = 0; row < count; row++) {
    groups[row] = (struct stats_group){.group = PQgetvalue(rows, row, 0),
                                       .topic = PQgetvalue(rows, row, 1),
                                       .partition = db_get_int4(rows, row, 2),
                                       .lag = db_get_int8(rows, row, 3),
                                       .waits_seconds = db_get_float8(rows, row, 4),
                                       .held_seconds = db_get_float8(rows, row, 6),
                                       .is_unattended = db_get_bool(rows, row, 7),
                                       .is_detail = db_get_bool(rows, row, 8),
                                       .is_lag_uncertain = db_get_bool(rows, row, 9)};
  }
  stats->results.groups = groups;
  stats->results.group_count = (size_t)count;
  stats->results.group_total = count ? (size_t)db_get_int8(rows, 0, 5) : 0;
}

static void read_dead_letters(struct stats *stats, const PGresult *rows) {
  struct stats_dead_letters *queues = arena_try_allocate(
      &stats->statistics[SUMMARIES].arena, array_bytes((size_t)PQntuples(rows), sizeof *queues));
  size_t count = 0;
  for (int row = 0; queues && row < PQntuples(rows); row++) {
    if (db_get_int8(rows, row, SUMMARY_DEAD_LETTERS) == 0) continue;
    queues[count++] = (struct stats_dead_letters){
        .group = PQgetvalue(rows, row, SUMMARY_GROUP),
        .count = db_get_int8(rows, row, SUMMARY_DEAD_LETTERS),
        .has_more = db_get_bool(rows, row, SUMMARY_HAS_MORE_DEAD_LETTERS)};
  }
  stats->results.dead_letters = queues;
  stats->results.dead_letter_queue_count = count;
}

static double limit_or_nan(const PGresult *rows, int row, int column) {
  return db_is_null(rows, row, column) ? NAN : (double)db_get_int8(rows, row, column);
}

/* The topic at the previous collection, or an empty one if it is new or was truncated. Both lists
 * are sorted by name. */
static const struct stats_topic *topic_before(const struct stats_results *before, size_t *position,
                                              const struct stats_topic *topic) {
  static const struct stats_topic empty;
  while (*position < before->topic_count &&
         strcmp(before->topics[*position].topic, topic->topic) < 0) {
    ++*position;
  }
  if (*position == before->topic_count) return &empty;
  const struct stats_topic *known = &before->topics[*position];
  bool is_same = strcmp(known->topic, topic->topic) == 0 && known->appended <= topic->appended &&
                 known->appended_bytes <= topic->appended_bytes;
  return is_same ? known : &empty;
}

static void read_topics(struct stats *stats, const PGresult *rows,
                        const struct stats_results *before) {
  int count = PQntuples(rows);
  double seconds = before->taken_us ? (double)(clock_monotonic_us() - before->taken_us) / 1e6 : NAN;
  struct stats_topic *topics = arena_try_allocate(&stats->statistics[TOPICS].arena,
                                                  array_bytes((size_t)count, sizeof *topics));
  size_t position = 0;
  for (int row = 0; row < count; row++) {
    topics[row] = (struct stats_topic){.topic = PQgetvalue(rows, row, 0),
                                       .partitions = db_get_int4(rows, row, 1),
                                       .records = db_get_int8(rows, row, 2),
                                       .bytes = db_get_int8(rows, row, 3),
                                       .appended = db_get_int8(rows, row, 4),
                                       .appended_bytes = db_get_int8(rows, row, 5),
                                       .cleanup_policy = PQgetvalue(rows, row, 6),
                                       .auth_policy = PQgetvalue(rows, row, 7),
                                       .read_acl = PQgetvalue(rows, row, 8),
                                       .retention_ms = limit_or_nan(rows, row, 9),
                                       .retention_bytes = limit_or_nan(rows, row, 10),
                                       .is_tiered = !db_is_null(rows, row, 11),
                                       .upload_lag_bytes = db_get_int8(rows, row, 12),
                                       .upload_lag_seconds = db_get_float8(rows, row, 13),
                                       .is_compacted = !db_is_null(rows, row, 14)};
    if (topics[row].is_tiered) topics[row].remote_bytes = db_get_int8(rows, row, 11);
    if (topics[row].is_compacted) topics[row].compaction_backlog_bytes = db_get_int8(rows, row, 14);
    const struct stats_topic *known = topic_before(before, &position, &topics[row]);
    topics[row].records_per_second = (double)(topics[row].appended - known->appended) / seconds;
    topics[row].bytes_per_second =
        (double)(topics[row].appended_bytes - known->appended_bytes) / seconds;
  }
  stats->results.topics = topics;
  stats->results.topic_count = (size_t)count;
}

static const char *text_or_null(const PGresult *rows, int column) {
  return db_is_null(rows, 0, column) ? NULL : PQgetvalue(rows, 0, column);
}

static void read_server(struct stats *stats, const PGresult *rows) {
  stats->results.server = (struct stats_server){.connections = db_get_int4(rows, 0, 0),
                                                .connections_maximum = db_get_int4(rows, 0, 1),
                                                .database_bytes = db_get_int8(rows, 0, 2),
                                                .standby_delay_seconds = db_get_float8(rows, 0, 3),
                                                .slot_bytes = db_get_int8(rows, 0, 4),
                                                .snapshot_transactions = db_get_int4(rows, 0, 5),
                                                .old_snapshot_kind = text_or_null(rows, 6),
                                                .old_snapshot_name = text_or_null(rows, 7)};
  stats->results.storage = storage_status_read(rows, 8);
}

static void read_remote(struct stats *stats, const PGresult *rows) {
  stats->results.remote = (struct stats_remote){.overdue_deletions = db_get_int8(rows, 0, 0),
                                                .foreign_reason = text_or_null(rows, 1),
                                                .broker_stores = text_or_null(rows, 2),
                                                .holder = text_or_null(rows, 3),
                                                .held_topic = text_or_null(rows, 4)};
}

const struct stats_broker *stats_find_broker(const struct stats_results *results, const char *id) {
  for (size_t i = 0; i < results->broker_count; i++) {
    if (strcmp(results->brokers[i].id, id) == 0) return &results->brokers[i];
  }
  return NULL;
}

static double traffic_rate(const struct stats_broker *broker, const struct stats_broker *known,
                           enum stats_traffic kind) {
  if (known == NULL || broker->totals[kind] < known->totals[kind]) return NAN; /* restarted */
  if (broker->valid_at <= known->valid_at) return known->per_second[kind];     /* the same report */
  return (double)(broker->totals[kind] - known->totals[kind]) /
         (broker->valid_at - known->valid_at);
}

static void read_brokers(struct stats *stats, const PGresult *rows,
                         const struct stats_results *before) {
  int count = PQntuples(rows);
  struct stats_broker *brokers = arena_try_allocate(&stats->statistics[BROKERS].arena,
                                                    array_bytes((size_t)count, sizeof *brokers));
  for (int row = 0; row < count; row++) {
    struct stats_broker *broker = &brokers[row];
    *broker = (struct stats_broker){.id = PQgetvalue(rows, row, 0),
                                    .version = PQgetvalue(rows, row, 1),
                                    .clients = db_get_int4(rows, row, 2),
                                    .valid_at = db_get_float8(rows, row, 3)};
    const struct stats_broker *known = stats_find_broker(before, broker->id);
    for (enum stats_traffic kind = 0; kind < TRAFFIC_COUNT; kind++) {
      broker->totals[kind] = db_get_int8(rows, row, 4 + (int)kind);
      broker->per_second[kind] = traffic_rate(broker, known, kind);
    }
  }
  stats->results.brokers = brokers;
  stats->results.broker_count = (size_t)count;
}

/* Shows new rows. The previous ones are freed last, because rates depend on them. */
static void show_rows(struct stats *stats, enum stats_query query, PGresult *rows,
                      int64_t began_us) {
  struct statistic *statistic = &stats->statistics[query];
  struct statistic old = *statistic;
  const struct stats_results before = stats->results;
  statistic->rows = rows;
  statistic->arena = (struct arena){0};
  statistic->began_us = began_us;
  statistic->taken_us = statistic->missed_since_us = clock_monotonic_us();
  switch (query) {
    case SERVER:
      read_server(stats, rows);
      stats->results.server_taken_us = statistic->taken_us;
      break;
    case BROKERS:
      read_brokers(stats, rows, &before);
      break;
    case GROUPS:
      read_groups(stats, rows);
      break;
    case SUMMARIES:
      read_dead_letters(stats, rows);
      break;
    case REMOTE:
      read_remote(stats, rows);
      break;
    case TOPICS:
      read_topics(stats, rows, &before);
      stats->results.taken_us = statistic->taken_us;
      break;
    default: /* the metrics read the rows */
      break;
  }
  PQclear(old.rows);
  arena_release(&old.arena);
}

static bool is_shown(const struct stats *stats, enum stats_query query) {
  const struct statistic *statistic = &stats->statistics[query];
  return statistic->rows && clock_monotonic_us() - statistic->taken_us < MAX_AGE_US;
}

/* Whether all statistics are shown, and their queries began at or after `since_us`. */
static bool are_all_shown(const struct stats *stats, int64_t since_us) {
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    if (!is_shown(stats, query) || stats->statistics[query].began_us < since_us) return false;
  }
  return true;
}

/* ------------------------------------------------------------------ queries */

static void stats_on_result(struct control_call *call, const struct control_result *result);

/* Sends the query that has been wanted for longest, if its lane is free. */
static void run_lane(struct stats *stats, enum lane index) {
  struct stats_lane *lane = &stats->lanes[index];
  if (lane->is_busy || stats->is_stopped) return;
  struct statistic *first = NULL;
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    struct statistic *statistic = &stats->statistics[query];
    if (queries[query].lane != index || statistic->wanted_us == 0) continue;
    if (first && first->wanted_us <= statistic->wanted_us) continue;
    first = statistic;
    lane->query = query;
  }
  if (first == NULL) return;
  first->wanted_us = 0;
  lane->is_busy = true;
  lane->began_us = clock_monotonic_us();
  int64_t timeout_us = index == LANE_VITAL ? VITAL_TIMEOUT_US : TIMEOUT_US;
  lane->call = (struct control_call){.statement = queries[lane->query].statement,
                                     .deadline_us = lane->began_us + timeout_us,
                                     .on_done = stats_on_result,
                                     .keeps_rows = true};
  control_submit(stats->control, &lane->call, DB_VALUES(db_number(stats->limit)));
}

static void want(struct stats *stats, enum stats_query query) {
  struct statistic *statistic = &stats->statistics[query];
  int64_t now = clock_monotonic_us();
  if (statistic->wanted_us == 0) statistic->wanted_us = now;
  if (statistic->missed_since_us == 0) statistic->missed_since_us = now;
  run_lane(stats, queries[query].lane);
}

/* When the query in flight for a statistic began, or -1. */
static int64_t running_since(const struct stats *stats, enum stats_query query) {
  const struct stats_lane *lane = &stats->lanes[queries[query].lane];
  return lane->is_busy && lane->query == query ? lane->began_us : -1;
}

static void refresh(struct stats *stats, enum lane lane, int64_t age_us) {
  int64_t now = clock_monotonic_us();
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    const struct statistic *statistic = &stats->statistics[query];
    if (queries[query].lane != lane || running_since(stats, query) >= 0) continue;
    bool is_old = !is_shown(stats, query) || now - statistic->taken_us > age_us;
    if (is_old && now >= statistic->pause_until_us) want(stats, query);
  }
}

/* A failure ends all waits. */
static void end_waits(struct stats *stats, bool has_failed) {
  struct stats_wait *waits = stats->waits, *wait, *next;
  stats->waits = NULL;
  LL_FOREACH_SAFE(waits, wait, next) {
    if (has_failed || are_all_shown(stats, wait->since_us)) {
      wait->on_done(wait, has_failed ? NULL : &stats->results);
    } else {
      LL_PREPEND(stats->waits, wait);
    }
  }
}

void stats_wait(struct stats *stats, struct stats_wait *wait, int64_t since_us) {
  wait->since_us = since_us;
  if (are_all_shown(stats, since_us)) {
    wait->on_done(wait, &stats->results);
    return;
  }
  LL_PREPEND(stats->waits, wait);
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    bool is_recent = is_shown(stats, query) && stats->statistics[query].began_us >= since_us;
    if (!is_recent && running_since(stats, query) < since_us) want(stats, query);
  }
}

static void stats_on_result(struct control_call *call, const struct control_result *result) {
  struct stats_lane *lane = container_of(call, struct stats_lane, call);
  struct stats *stats = lane->stats;
  enum lane index = queries[lane->query].lane;
  bool has_failed = result->status != CONTROL_OK;
  if (!has_failed) show_rows(stats, lane->query, result->rows, lane->began_us);
  int64_t now = clock_monotonic_us();
  int64_t pause_us = (now - lane->began_us) * PAUSE_FACTOR;
  int64_t max_pause_us = index == LANE_VITAL ? MAX_VITAL_PAUSE_US : MAX_PAUSE_US;
  stats->statistics[lane->query].pause_until_us =
      now + (pause_us < max_pause_us ? pause_us : max_pause_us);
  lane->is_busy = false;
  end_waits(stats, has_failed);
  run_lane(stats, index);
}

const struct stats_results *stats_vital(struct stats *stats, int64_t age_us) {
  refresh(stats, LANE_VITAL, age_us);
  return is_shown(stats, SERVER) ? &stats->results : NULL;
}

bool stats_are_settled(struct stats *stats) {
  return stats_vital(stats, INT64_MAX) != NULL || stats->statistics[SERVER].pause_until_us != 0;
}

const struct stats_results *stats_latest(struct stats *stats, int64_t age_us) {
  refresh(stats, LANE_VITAL, age_us);
  refresh(stats, LANE_OTHER, age_us);
  return are_all_shown(stats, 0) ? &stats->results : NULL;
}

/* ------------------------------------------------------------------ metrics */

static void write_groups(const struct stats_results *results, struct buffer *out) {
  static const char lag[] = "pgcursus_group_lag_records";
  static const char waits[] = "pgcursus_group_lag_seconds";
  char partition[12];
  metrics_append_gauge(out, lag, "Consumer lag in records, by group and partition.");
  for (size_t i = 0; i < results->group_count; i++) {
    const struct stats_group *row = &results->groups[i];
    if (!row->is_detail) continue;
    snprintf(partition, sizeof partition, "%d", row->partition);
    metrics_append_sample(out, lag, (double)row->lag, "group", row->group, "topic", row->topic,
                          "partition", partition, NULL);
  }
  metrics_append_gauge(
      out, waits,
      "Age of the oldest record that a group has not consumed, across the topic's partitions.");
  double longest = 0;
  for (size_t i = 0; i < results->group_count; i++) {
    const struct stats_group *row = &results->groups[i], *next = row + 1;
    if (row->waits_seconds > longest) longest = row->waits_seconds;
    if (i + 1 < results->group_count && strcmp(row->group, next->group) == 0 &&
        strcmp(row->topic, next->topic) == 0) {
      continue;
    }
    metrics_append_sample(out, waits, longest, "group", row->group, "topic", row->topic, NULL);
    longest = 0;
  }
}

static void write_holds(const struct stats_results *results, struct buffer *out) {
  static const char held[] = "pgcursus_queue_hold_seconds";
  char partition[12];
  metrics_append_gauge(out, held,
                       "How long a queue's unsettled jobs have held back retention or compaction.");
  for (size_t i = 0; i < results->group_count; i++) {
    const struct stats_group *row = &results->groups[i];
    if (row->held_seconds <= 0) continue;
    snprintf(partition, sizeof partition, "%d", row->partition);
    metrics_append_sample(out, held, row->held_seconds, "group", row->group, "topic", row->topic,
                          "partition", partition, NULL);
  }
}

/* Writes a gauge for the groups that have a value in `column`. */
static void write_summary_gauge(struct buffer *out, const char *name, const PGresult *rows,
                                enum summary_column column, const char *help, const char *label) {
  metrics_append_gauge(out, name, help);
  for (int row = 0; row < PQntuples(rows); row++) {
    if (db_is_null(rows, row, (int)column)) continue;
    metrics_append_sample(out, name, (double)db_get_int8(rows, row, (int)column), label,
                          PQgetvalue(rows, row, SUMMARY_GROUP), NULL);
  }
}

/* Returns the number of groups that the limit has omitted. */
static size_t write_summaries(const PGresult *rows, struct buffer *out) {
  static const char info[] = "pgcursus_group_info";
  int count = PQntuples(rows);
  metrics_append_gauge(out, info, "1 for each group, with its type and state as labels.");
  for (int row = 0; row < count; row++) {
    metrics_append_sample(out, info, 1, "group", PQgetvalue(rows, row, SUMMARY_GROUP), "type",
                          PQgetvalue(rows, row, SUMMARY_TYPE), "state",
                          PQgetvalue(rows, row, SUMMARY_STATE), NULL);
  }
  write_summary_gauge(out, "pgcursus_group_members", rows, SUMMARY_MEMBERS, "Members of a group.",
                      "group");
  write_summary_gauge(out, "pgcursus_group_assigned_partitions", rows, SUMMARY_ASSIGNED,
                      "Partitions that are assigned to a member of a group.", "group");
  write_summary_gauge(out, "pgcursus_queue_waiting_jobs", rows, SUMMARY_WAITING,
                      "Jobs that are available to a queue's workers.", "group");
  write_summary_gauge(out, "pgcursus_queue_in_flight_jobs", rows, SUMMARY_IN_FLIGHT,
                      "Jobs that a queue's workers have leased.", "group");
  write_summary_gauge(out, "pgcursus_queue_delayed_jobs", rows, SUMMARY_DELAYED,
                      "Jobs that have failed and wait for their next attempt.", "group");
  write_summary_gauge(
      out, "pgcursus_queue_dead_letters", rows, SUMMARY_DEAD_LETTERS,
      "A queue's dead letters that have not been redriven or discarded, up to 10,000 per topic.",
      "group");
  write_summary_gauge(out, "pgcursus_queue_dead_letter_age_seconds", rows, SUMMARY_DEAD_LETTER_AGE,
                      "Age of a queue's newest dead letter.", "group");
  write_summary_gauge(
      out, "pgcursus_queue_held_bytes", rows, SUMMARY_HELD_BYTES,
      "Space that a queue's unsettled and dead jobs keep from retention or compaction.", "group");
  return count ? (size_t)(db_get_int8(rows, 0, SUMMARY_TOTAL) - count) : 0;
}

static int compare_sizes(const void *a, const void *b) {
  int64_t size = (*(const struct stats_topic *const *)a)->bytes;
  int64_t other = (*(const struct stats_topic *const *)b)->bytes;
  return (size < other) - (size > other);
}

static void write_tiered_topics(const struct stats_topic **topics, size_t count,
                                struct buffer *out) {
  static const char remote[] = "pgcursus_topic_remote_bytes";
  static const char lag_bytes[] = "pgcursus_remote_upload_lag_bytes";
  static const char lag_seconds[] = "pgcursus_remote_upload_lag_seconds";
  metrics_append_gauge(out, remote, "Size of a tiered topic's files in remote storage.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, remote, (double)topics[i]->remote_bytes, "topic", topics[i]->topic,
                          NULL);
  }
  metrics_append_gauge(
      out, lag_bytes,
      "Payload and key bytes in a tiered topic's closed segments that are not uploaded.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, lag_bytes, (double)topics[i]->upload_lag_bytes, "topic",
                          topics[i]->topic, NULL);
  }
  metrics_append_gauge(out, lag_seconds,
                       "Age of a tiered topic's oldest closed segment that is due for upload, "
                       "beyond remote.copy.lag.ms.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, lag_seconds, topics[i]->upload_lag_seconds, "topic",
                          topics[i]->topic, NULL);
  }
}

/* Writes the first `limit` of the topics that are compacted, and all that have a backlog. */
static void write_compacted_topics(const struct stats_topic **topics, size_t count, size_t limit,
                                   struct buffer *out) {
  static const char backlog[] = "pgcursus_compaction_backlog_bytes";
  metrics_append_gauge(
      out, backlog,
      "Bytes of a compacted topic that are due for compaction. It excludes the "
      "active segment, and records that wait for the dirty ratio or the minimum lag.");
  size_t written = 0;
  for (size_t i = 0; i < count; i++) {
    if (!topics[i]->is_compacted) continue;
    if (written >= limit && topics[i]->compaction_backlog_bytes == 0) continue;
    metrics_append_sample(out, backlog, (double)topics[i]->compaction_backlog_bytes, "topic",
                          topics[i]->topic, NULL);
    written++;
  }
}

/* Writes the `limit` largest topics, and as many compacted and tiered ones. The limit omits no
 * topic for which an alert could fire. */
static void write_topics(const struct stats_results *results, size_t limit, struct buffer *out) {
  static const char records[] = "pgcursus_topic_records", bytes[] = "pgcursus_topic_bytes";
  size_t count = results->topic_count;
  const struct stats_topic **topics = memory_allocate(array_bytes(count + 1, sizeof *topics));
  for (size_t i = 0; i < count; i++) topics[i] = &results->topics[i];
  qsort(topics, count, sizeof *topics, compare_sizes);
  if (count > limit) count = limit;
  metrics_append_gauge(out, records, "Records stored in a topic (upper bound).");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, records, (double)topics[i]->records, "topic", topics[i]->topic,
                          NULL);
  }
  metrics_append_gauge(out, bytes, "Payload and key bytes of a topic in PostgreSQL.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, bytes, (double)topics[i]->bytes, "topic", topics[i]->topic, NULL);
  }
  write_compacted_topics(topics, results->topic_count, limit, out);
  size_t tiered = 0;
  for (size_t i = 0; i < results->topic_count; i++) {
    bool is_shown = tiered < limit || topics[i]->upload_lag_seconds > 0;
    if (topics[i]->is_tiered && is_shown) topics[tiered++] = topics[i];
  }
  write_tiered_topics(topics, tiered, out);
  free(topics);
}

static void write_gauge(struct buffer *out, const char *name, double value, const char *help) {
  metrics_append_gauge(out, name, help);
  metrics_append_sample(out, name, value, NULL);
}

static void write_storage(const struct storage_status *storage, struct buffer *out) {
  write_gauge(out, "pgcursus_storage_bytes", (double)storage->used_bytes,
              "Space that counts against max_storage_bytes.");
  write_gauge(out, "pgcursus_storage_file_bytes", (double)storage->file_bytes,
              "Size of the installation's tables on disk, including reusable space.");
  write_gauge(out, "pgcursus_storage_max_bytes", (double)storage->limit_bytes,
              "The max_storage_bytes that applies to the cluster. 0 means no limit.");
  write_gauge(out, "pgcursus_disk_full", storage->state == STORAGE_DISK_FULL,
              "1 while the disk of the database is full.");
}

static void write_schedules(const PGresult *rows, struct buffer *out) {
  write_gauge(out, "pgcursus_schedules", db_get_int4(rows, 0, 0), "Schedules of recurring jobs.");
  write_gauge(out, "pgcursus_schedules_failing", db_get_int4(rows, 0, 1),
              "Schedules whose next run could not be published.");
  write_gauge(out, "pgcursus_schedule_missed_runs", (double)db_get_int8(rows, 0, 2),
              "Runs that the existing schedules have skipped because a later one was due.");
  write_gauge(out, "pgcursus_schedule_delay_seconds", db_get_float8(rows, 0, 3),
              "Age of the oldest run of a schedule that is due and not published yet.");
}

static void write_oldest_snapshot(const struct stats_server *server, struct buffer *out) {
  static const char old[] = "pgcursus_old_snapshot";
  write_gauge(
      out, "pgcursus_oldest_snapshot_transactions", server->snapshot_transactions,
      "Age of the oldest snapshot or open transaction that keeps dead rows, in transactions.");
  metrics_append_gauge(out, old,
                       "1 while a snapshot is old, with the kind of its holder and the name of the "
                       "role or slot. Only the oldest has a series.");
  if (server->old_snapshot_kind) {
    metrics_append_sample(out, old, 1, "kind", server->old_snapshot_kind, "name",
                          server->old_snapshot_name, NULL);
  }
}

static void write_server(const struct stats_server *server, struct buffer *out) {
  write_gauge(out, "pgcursus_postgresql_connections", server->connections,
              "Open PostgreSQL connections, from all clients.");
  write_gauge(out, "pgcursus_postgresql_connections_max", server->connections_maximum,
              "PostgreSQL's connection limit for non-superusers.");
  if (server->database_bytes) {
    write_gauge(out, "pgcursus_database_bytes", (double)server->database_bytes,
                "Size of the database on disk, excluding WAL.");
  }
  write_gauge(out, "pgcursus_standby_delay_seconds", server->standby_delay_seconds,
              "Replication lag of the slowest connected standby.");
  write_gauge(out, "pgcursus_replication_slot_bytes", (double)server->slot_bytes,
              "WAL retained by the replication slot that is furthest behind.");
  write_oldest_snapshot(server, out);
}

static void write_ages(const struct stats *stats, struct buffer *out) {
  static const char age[] = "pgcursus_statistics_age_seconds";
  metrics_append_gauge(out, age,
                       "Time since a cluster-wide statistic was last collected, or first wanted.");
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    int64_t age_us = clock_monotonic_us() - stats->statistics[query].missed_since_us;
    metrics_append_sample(out, age, (double)age_us / 1e6, "statistic", queries[query].name, NULL);
  }
}

void stats_write_metrics(struct stats *stats, struct buffer *out) {
  const struct stats_results *results = &stats->results;
  size_t limit = (size_t)stats->limit, omitted = 0;
  bool is_complete = stats_latest(stats, METRICS_AGE_US) != NULL;
  write_ages(stats, out);
  if (is_shown(stats, SERVER)) {
    write_storage(&results->storage, out);
    write_server(&results->server, out);
  }
  if (is_shown(stats, SCHEDULES)) write_schedules(stats->statistics[SCHEDULES].rows, out);
  if (is_shown(stats, GROUPS)) {
    write_groups(results, out);
    write_holds(results, out);
    omitted += results->group_total - (results->group_count < limit ? results->group_count : limit);
  }
  if (is_shown(stats, SUMMARIES))
    omitted += write_summaries(stats->statistics[SUMMARIES].rows, out);
  if (is_shown(stats, REMOTE)) {
    write_gauge(out, "pgcursus_remote_overdue_deletions", (double)results->remote.overdue_deletions,
                "Retired objects that remain in remote storage after remote_delete_delay_ms.");
  }
  if (is_shown(stats, TOPICS)) {
    write_topics(results, limit, out);
    omitted += results->topic_count > limit ? results->topic_count - limit : 0;
  }
  if (!is_complete) return;
  write_gauge(out, "pgcursus_metrics_omitted_series", (double)omitted,
              "Groups, group partitions and topics omitted because of metrics_max_series.");
}

/* ------------------------------------------------------------------ lifecycle */

struct stats *stats_open(struct control *control, int64_t limit) {
  struct stats *stats = memory_allocate_zeroed(1, sizeof *stats);
  stats->control = control;
  stats->limit = limit;
  for (enum lane lane = 0; lane < LANE_COUNT; lane++) stats->lanes[lane].stats = stats;
  return stats;
}

void stats_stop(struct stats *stats) {
  if (stats) stats->is_stopped = true;
}

void stats_close(struct stats *stats) {
  if (stats == NULL) return;
  for (enum stats_query query = 0; query < QUERY_COUNT; query++) {
    PQclear(stats->statistics[query].rows);
    arena_release(&stats->statistics[query].arena);
  }
  free(stats);
}
