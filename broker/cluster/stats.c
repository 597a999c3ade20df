/* Asks PostgreSQL three questions, one after another, and keeps the answers. Must never decide
 * anything: what it knows is old. */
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

#define TIMEOUT_US 10000000
/* Of metrics, however often somebody comes for them. */
#define METRICS_AGE_US 5000000
/* Then the results say nothing about now, and are not shown. */
#define USELESS_AGE_US 300000000
/* PostgreSQL has this much rest for the time that a survey took. */
#define REST_FACTOR 20

static CONTROL_STATEMENT(survey_groups,
                         .sql =
                             "SELECT \"group\", topic, partition, lag, waits_seconds, total"
                             " FROM pgcursus.survey_groups($1)",
                         .types = {DB_INT4}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(survey_topics,
                         .sql =
                             "SELECT topic, partitions, records, bytes, appended, record_bytes,"
                             " cleanup_policy, auth_policy, read_acl, retention_ms, retention_bytes"
                             " FROM pgcursus.survey_topics()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(survey_server,
                         .sql =
                             "SELECT connections, connections_maximum, database_bytes,"
                             " standby_delay_seconds, slot_bytes FROM pgcursus.survey_server()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);

enum question { GROUPS, TOPICS, SERVER, QUESTIONS };

static const struct control_statement *const statements[QUESTIONS] = {
    [GROUPS] = &survey_groups, [TOPICS] = &survey_topics, [SERVER] = &survey_server};

struct survey {
  struct control_call call; /* first: callbacks get it */
  struct control *control;
  int64_t most;
  bool is_asking;
  enum question asked;
  int64_t began_us, rest_until_us;
  int64_t shown_since_us; /* when that of the results began */
  struct survey_wait *waits;
  PGresult *answers[QUESTIONS]; /* so far */
  struct survey_results results;
  PGresult *shown[QUESTIONS]; /* the results' texts are theirs */
  struct arena arena;         /* of the results */
};

/* ------------------------------------------------------------------ answers */

static void read_groups(struct survey *survey, const PGresult *rows) {
  int count = PQntuples(rows);
  struct survey_group *groups = arena_allocate(&survey->arena, (size_t)count * sizeof *groups);
  for (int row = 0; row < count; row++) {
    groups[row] = (struct survey_group){.group = PQgetvalue(rows, row, 0),
                                        .topic = PQgetvalue(rows, row, 1),
                                        .partition = db_get_int4(rows, row, 2),
                                        .lag = db_get_int8(rows, row, 3),
                                        .waits_seconds = db_get_float8(rows, row, 4)};
  }
  survey->results.groups = groups;
  survey->results.group_count = (size_t)count;
  survey->results.group_total = count ? (size_t)db_get_int8(rows, 0, 5) : 0;
}

static double limit_or_nan(const PGresult *rows, int row, int column) {
  return db_is_null(rows, row, column) ? NAN : (double)db_get_int8(rows, row, column);
}

/* What was appended to the topic by the time of the survey before. Both are in the order of names.
 * A topic that was not there yet, or was emptied, has begun with nothing. */
static int64_t appended_before(const struct survey_results *before, size_t *position,
                               const struct survey_topic *topic) {
  while (*position < before->topic_count &&
         strcmp(before->topics[*position].topic, topic->topic) < 0) {
    ++*position;
  }
  if (*position == before->topic_count) return 0;
  const struct survey_topic *known = &before->topics[*position];
  bool is_same = strcmp(known->topic, topic->topic) == 0 && known->appended <= topic->appended;
  return is_same ? known->appended : 0;
}

static void read_topics(struct survey *survey, const PGresult *rows,
                        const struct survey_results *before) {
  int count = PQntuples(rows);
  double seconds = (double)(clock_monotonic_us() - before->taken_us) / 1e6;
  struct survey_topic *topics = arena_allocate(&survey->arena, (size_t)count * sizeof *topics);
  size_t position = 0;
  for (int row = 0; row < count; row++) {
    topics[row] = (struct survey_topic){.topic = PQgetvalue(rows, row, 0),
                                        .partitions = db_get_int4(rows, row, 1),
                                        .records = db_get_int8(rows, row, 2),
                                        .bytes = db_get_int8(rows, row, 3),
                                        .appended = db_get_int8(rows, row, 4),
                                        .record_bytes = db_get_float8(rows, row, 5),
                                        .cleanup_policy = PQgetvalue(rows, row, 6),
                                        .auth_policy = PQgetvalue(rows, row, 7),
                                        .read_acl = PQgetvalue(rows, row, 8),
                                        .retention_ms = limit_or_nan(rows, row, 9),
                                        .retention_bytes = limit_or_nan(rows, row, 10)};
    int64_t news = topics[row].appended - appended_before(before, &position, &topics[row]);
    topics[row].records_per_second = before->taken_us ? (double)news / seconds : NAN;
  }
  survey->results.topics = topics;
  survey->results.topic_count = (size_t)count;
}

static void read_server(struct survey *survey, const PGresult *rows) {
  survey->results.server =
      (struct survey_server){.connections = db_get_int4(rows, 0, 0),
                             .connections_maximum = db_get_int4(rows, 0, 1),
                             .database_bytes = db_get_int8(rows, 0, 2),
                             .standby_delay_seconds = db_get_float8(rows, 0, 3),
                             .slot_bytes = db_get_int8(rows, 0, 4)};
}

static void drop_answers(PGresult *answers[static QUESTIONS]) {
  for (unsigned i = 0; i < QUESTIONS; i++) {
    PQclear(answers[i]);
    answers[i] = NULL;
  }
}

/* The results before are needed until the new ones are there. */
static void show_answers(struct survey *survey) {
  struct arena arena = survey->arena;
  const struct survey_results before = survey->results;
  PGresult *shown[QUESTIONS];
  memcpy(shown, survey->shown, sizeof shown);
  memcpy(survey->shown, survey->answers, sizeof survey->shown);
  memset(survey->answers, 0, sizeof survey->answers);
  survey->arena = (struct arena){0};
  read_groups(survey, survey->shown[GROUPS]);
  read_topics(survey, survey->shown[TOPICS], &before);
  read_server(survey, survey->shown[SERVER]);
  survey->results.taken_us = clock_monotonic_us();
  drop_answers(shown);
  arena_release(&arena);
}

/* ------------------------------------------------------------------ questions */

static void survey_on_answer(struct control_call *call, const struct control_result *result);

static void ask(struct survey *survey, enum question question) {
  survey->asked = question;
  survey->call = (struct control_call){.statement = statements[question],
                                       .deadline_us = clock_monotonic_us() + TIMEOUT_US,
                                       .on_done = survey_on_answer,
                                       .keeps_rows = true};
  control_submit(survey->control, &survey->call, DB_VALUES(db_number(survey->most)));
}

static void begin(struct survey *survey) {
  survey->is_asking = true;
  survey->began_us = clock_monotonic_us();
  ask(survey, GROUPS);
}

/* Those who want to see what they have done since it began wait for the next one. */
static void end_waits(struct survey *survey, bool is_taken) {
  struct survey_wait *waits = survey->waits, *wait, *next;
  survey->waits = NULL;
  LL_FOREACH_SAFE(waits, wait, next) {
    if (is_taken && wait->since_us > survey->began_us) {
      LL_PREPEND(survey->waits, wait);
    } else {
      wait->on_done(wait, is_taken ? &survey->results : NULL);
    }
  }
  if (survey->waits && !survey->is_asking) begin(survey);
}

void survey_wait(struct survey *survey, struct survey_wait *wait, int64_t since_us) {
  const struct survey_results *results = survey_latest(survey, INT64_MAX);
  wait->since_us = since_us;
  if (results && survey->shown_since_us >= since_us) {
    wait->on_done(wait, results);
    return;
  }
  LL_PREPEND(survey->waits, wait);
  if (!survey->is_asking) begin(survey);
}

static void survey_on_answer(struct control_call *call, const struct control_result *result) {
  struct survey *survey = (struct survey *)call;
  bool is_answered = result->status == CONTROL_OK;
  if (is_answered) survey->answers[survey->asked] = result->rows;
  if (is_answered && survey->asked + 1 < QUESTIONS) {
    ask(survey, survey->asked + 1);
    return;
  }
  if (is_answered) {
    show_answers(survey);
    survey->shown_since_us = survey->began_us;
  }
  drop_answers(survey->answers);
  int64_t now = clock_monotonic_us();
  survey->rest_until_us = now + (now - survey->began_us) * REST_FACTOR;
  survey->is_asking = false;
  end_waits(survey, is_answered);
}

const struct survey_results *survey_latest(struct survey *survey, int64_t age_us) {
  int64_t now = clock_monotonic_us();
  int64_t taken_us = survey->results.taken_us;
  bool is_old = taken_us == 0 || now - taken_us > age_us;
  if (is_old && !survey->is_asking && now >= survey->rest_until_us) {
    begin(survey);
  }
  return taken_us && now - taken_us < USELESS_AGE_US ? &survey->results : NULL;
}

/* ------------------------------------------------------------------ metrics */

static void write_groups(const struct survey_results *results, struct buffer *out) {
  static const char lag[] = "pgcursus_group_lag_records";
  static const char waits[] = "pgcursus_group_lag_seconds";
  char partition[12];
  metrics_append_gauge(out, lag, "Records that a consumer group has not read yet.");
  for (size_t i = 0; i < results->group_count; i++) {
    const struct survey_group *row = &results->groups[i];
    snprintf(partition, sizeof partition, "%d", row->partition);
    metrics_append_sample(out, lag, (double)row->lag, "group", row->group, "topic", row->topic,
                          "partition", partition, NULL);
  }
  metrics_append_gauge(out, waits,
                       "For how long the first record that a consumer group has not read is there, "
                       "in the partition where it is longest.");
  double longest = 0;
  for (size_t i = 0; i < results->group_count; i++) {
    const struct survey_group *row = &results->groups[i], *next = row + 1;
    if (row->waits_seconds > longest) longest = row->waits_seconds;
    if (i + 1 < results->group_count && strcmp(row->group, next->group) == 0 &&
        strcmp(row->topic, next->topic) == 0) {
      continue;
    }
    metrics_append_sample(out, waits, longest, "group", row->group, "topic", row->topic, NULL);
    longest = 0;
  }
}

static int compare_sizes(const void *a, const void *b) {
  int64_t size = (*(const struct survey_topic *const *)a)->bytes;
  int64_t other = (*(const struct survey_topic *const *)b)->bytes;
  return (size < other) - (size > other);
}

/* The largest ones. */
static void write_topics(const struct survey_results *results, size_t most, struct buffer *out) {
  static const char records[] = "pgcursus_topic_records", bytes[] = "pgcursus_topic_bytes";
  size_t count = results->topic_count;
  const struct survey_topic **topics = memory_allocate((count + 1) * sizeof *topics);
  for (size_t i = 0; i < count; i++) topics[i] = &results->topics[i];
  qsort(topics, count, sizeof *topics, compare_sizes);
  if (count > most) count = most;
  metrics_append_gauge(out, records, "Records that a topic holds, at most.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, records, (double)topics[i]->records, "topic", topics[i]->topic,
                          NULL);
  }
  metrics_append_gauge(out, bytes, "Payloads and keys that a topic holds, about.");
  for (size_t i = 0; i < count; i++) {
    metrics_append_sample(out, bytes, (double)topics[i]->bytes, "topic", topics[i]->topic, NULL);
  }
  free(topics);
}

static void write_gauge(struct buffer *out, const char *name, double value, const char *help) {
  metrics_append_gauge(out, name, help);
  metrics_append_sample(out, name, value, NULL);
}

void survey_write_metrics(struct survey *survey, struct buffer *out) {
  const struct survey_results *results = survey_latest(survey, METRICS_AGE_US);
  if (results == NULL) return;
  const struct survey_server *server = &results->server;
  write_groups(results, out);
  size_t most = (size_t)survey->most;
  write_topics(results, most, out);
  size_t topics_left_out = results->topic_count > most ? results->topic_count - most : 0;
  write_gauge(out, "pgcursus_metrics_omitted_series",
              (double)(results->group_total - results->group_count + topics_left_out),
              "Partitions of groups, and topics, beyond metrics_max_series.");
  write_gauge(out, "pgcursus_postgresql_connections", server->connections,
              "Connections that PostgreSQL has, from whomever.");
  write_gauge(out, "pgcursus_postgresql_connections_max", server->connections_maximum,
              "Connections that PostgreSQL takes from others than superusers.");
  if (server->database_bytes) {
    write_gauge(out, "pgcursus_database_bytes", (double)server->database_bytes,
                "The database on disk, without the write-ahead log.");
  }
  write_gauge(out, "pgcursus_standby_delay_seconds", server->standby_delay_seconds,
              "How far the slowest connected standby is behind.");
  write_gauge(out, "pgcursus_replication_slot_bytes", (double)server->slot_bytes,
              "Write-ahead log kept for the replication slot that is furthest behind.");
}

/* ------------------------------------------------------------------ life */

struct survey *survey_open(struct control *control, int64_t most) {
  struct survey *survey = memory_allocate_zeroed(1, sizeof *survey);
  survey->control = control;
  survey->most = most;
  return survey;
}

void survey_close(struct survey *survey) {
  if (survey == NULL) return;
  drop_answers(survey->answers);
  drop_answers(survey->shown);
  arena_release(&survey->arena);
  free(survey);
}
