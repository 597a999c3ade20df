/* Samples the stats and converts counters to rates between consecutive points. */
#include "http/management/history.h"

#include <ev.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/text_json.h"
#include "cluster/stats.h"
#include "db/health.h"
#include "http/json.h"
#include "http/management/management.h"
#include "http/management/topic_history.h"
#include "server/front_end.h"

#define uthash_malloc(size) memory_allocate(size)
#include <uthash.h>

#define TICK_SECONDS 1.0
#define WATCHED_AGE_US 5000000 /* max stats age while a page is open */
#define IDLE_AGE_US 60000000
#define WATCH_US 15000000 /* a page counts as open this long after a request */

enum series { RECORDS_IN, BYTES_IN, RECORDS_OUT, BYTES_OUT, LAG, SERIES_COUNT };

static const char *const series_names[SERIES_COUNT] = {
    [RECORDS_IN] = "records_in", [BYTES_IN] = "bytes_in", [RECORDS_OUT] = "records_out",
    [BYTES_OUT] = "bytes_out",   [LAG] = "lag",
};

/* The lag of a group in a partition. */
struct track {
  char *key; /* group, topic and partition, NUL-separated */
  size_t key_length;
  const char *group, *topic;
  int32_t partition;
  uint64_t seen; /* last point that included it */
  float lag[HISTORY_POINTS];
  UT_hash_handle hh;
};

struct history {
  const struct services *parts;
  const struct db_health *health;
  bool ends_with_gap;
  ev_timer timer;
  int64_t watched_us;
  double out_of_space_count; /* appends rejected for lack of space, at the last point */
  int64_t taken_us;          /* stats time of the last point */
  uint64_t count;            /* total points added */
  int64_t times_ms[HISTORY_POINTS];
  double values[SERIES_COUNT][HISTORY_POINTS];
  struct track *tracks;
  struct topic_history *topics;
};

static bool is_watched(const struct history *history) {
  return clock_monotonic_us() - history->watched_us < WATCH_US;
}

/* ------------------------------------------------------------------ points */

static struct track *find_track(struct history *history, const struct stats_group *row) {
  char number[12];
  struct buffer key = {0};
  int digits = snprintf(number, sizeof number, "%d", row->partition);
  buffer_append(&key, row->group, strlen(row->group) + 1);
  buffer_append(&key, row->topic, strlen(row->topic) + 1);
  buffer_append(&key, number, (size_t)digits + 1);
  struct track *track;
  HASH_FIND(hh, history->tracks, key.data, key.length, track);
  if (track) {
    buffer_release(&key);
    return track;
  }
  track = memory_allocate_zeroed(1, sizeof *track);
  track->key = (char *)key.data;
  track->key_length = key.length;
  track->group = track->key;
  track->topic = track->key + strlen(track->group) + 1;
  track->partition = row->partition;
  for (unsigned i = 0; i < HISTORY_POINTS; i++) track->lag[i] = NAN;
  HASH_ADD_KEYPTR(hh, history->tracks, track->key, track->key_length, track);
  return track;
}

static void free_track(struct history *history, struct track *track) {
  HASH_DEL(history->tracks, track);
  free(track->key);
  free(track);
}

/* The stats include only the partitions with the highest lag. Others are recorded as unknown, and
 * dropped once they have no point left in the ring. */
static void add_lags(struct history *history, const struct stats_results *results) {
  uint64_t slot = history->count % HISTORY_POINTS;
  for (size_t i = 0; i < results->group_count; i++) {
    if (!results->groups[i].is_detail) continue;
    struct track *track = find_track(history, &results->groups[i]);
    track->seen = history->count;
    track->lag[slot] = (float)results->groups[i].lag;
  }
  struct track *track, *next;
  HASH_ITER(hh, history->tracks, track, next) {
    if (track->seen == history->count) continue;
    track->lag[slot] = NAN;
    if (history->count - track->seen >= HISTORY_POINTS) free_track(history, track);
  }
}

/* Omits the brokers that have just started. NAN if there are no others. */
static double sum_traffic(const struct stats_results *results, enum stats_traffic kind) {
  double sum = NAN;
  for (size_t i = 0; i < results->broker_count; i++) {
    double rate = results->brokers[i].per_second[kind];
    if (!isnan(rate)) sum = isnan(sum) ? rate : sum + rate;
  }
  return sum;
}

static void add_point(struct history *history, const struct stats_results *results) {
  uint64_t slot = history->count % HISTORY_POINTS;
  double records = 0, bytes = 0, lag = 0;
  for (size_t i = 0; i < results->topic_count; i++) {
    const struct stats_topic *topic = &results->topics[i];
    records += topic->records_per_second;
    bytes += topic->bytes_per_second;
  }
  for (size_t i = 0; i < results->group_count; i++) lag += (double)results->groups[i].lag;
  history->values[RECORDS_IN][slot] = records;
  history->values[BYTES_IN][slot] = bytes;
  history->values[LAG][slot] = lag;
  history->values[RECORDS_OUT][slot] = sum_traffic(results, TRAFFIC_RECORDS_OUT);
  history->values[BYTES_OUT][slot] = sum_traffic(results, TRAFFIC_BYTES_OUT);
  history->times_ms[slot] = clock_wall_us() / 1000;
  add_lags(history, results);
  topic_history_add(history->topics, results);
  history->ends_with_gap = false;
  history->count++;
}

/* A point without values, so that no chart draws a line through an outage. */
static void add_gap(struct history *history) {
  uint64_t slot = history->count % HISTORY_POINTS;
  for (unsigned series = 0; series < SERIES_COUNT; series++) history->values[series][slot] = NAN;
  history->times_ms[slot] = clock_wall_us() / 1000;
  add_lags(history, &(struct stats_results){0});
  topic_history_add_gap(history->topics);
  history->ends_with_gap = true;
  history->count++;
}

/* Requests fresh stats if they are stale, and adds a point if they have changed. */
static void sample(struct history *history) {
  bool is_down = db_health_is_down(history->health);
  if (is_down && history->count > 0 && !history->ends_with_gap) add_gap(history);
  /* The storage warnings must be current by the time that a rejected user opens the console. */
  double out_of_space_count = metrics_sum("pgcursus_appends_out_of_space_total");
  bool is_wanted = is_watched(history) || out_of_space_count > history->out_of_space_count;
  /* One broker collects what is true of the whole cluster. */
  if (!is_wanted && metrics_sum("pgcursus_housekeeping_active") == 0) return;
  const struct stats_results *results =
      stats_latest(history->parts->stats, is_wanted ? WATCHED_AGE_US : IDLE_AGE_US);
  if (results == NULL || results->taken_us == history->taken_us) return;
  history->taken_us = results->taken_us;
  if (is_down) return; /* they are from before the gap */
  add_point(history, results);
  history->out_of_space_count = out_of_space_count;
}

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  sample(timer->data);
}

void history_watch(struct history *history) {
  history->watched_us = clock_monotonic_us();
  sample(history); /* keep the charts consistent with the totals */
}

/* ------------------------------------------------------------------ JSON */

static uint64_t first_point(const struct history *history) {
  return history->count > HISTORY_POINTS ? history->count - HISTORY_POINTS : 0;
}

void history_append(const struct history *history, struct buffer *out, int64_t after_ms) {
  uint64_t first = first_point(history);
  while (first < history->count && history->times_ms[first % HISTORY_POINTS] <= after_ms) first++;
  buffer_append_text(out, "{\"times\":[");
  for (uint64_t i = first; i < history->count; i++) {
    buffer_append_format(out, "%s%lld", i > first ? "," : "",
                         (long long)history->times_ms[i % HISTORY_POINTS]);
  }
  for (unsigned series = 0; series < SERIES_COUNT; series++) {
    buffer_append_format(out, "],\"%s\":[", series_names[series]);
    for (uint64_t i = first; i < history->count; i++) {
      if (i > first) buffer_append_u8(out, ',');
      json_append_number(out, history->values[series][i % HISTORY_POINTS]);
    }
  }
  buffer_append_text(out, "]}");
}

void history_append_group(const struct history *history, struct buffer *out, struct slice group,
                          bool (*shows)(const void *context, const char *topic),
                          const void *context) {
  uint64_t first = first_point(history);
  buffer_append_text(out, "{\"times\":[");
  for (uint64_t i = first; i < history->count; i++) {
    buffer_append_format(out, "%s%lld", i > first ? "," : "",
                         (long long)history->times_ms[i % HISTORY_POINTS]);
  }
  buffer_append_text(out, "],\"partitions\":[");
  const char *separator = "";
  for (const struct track *track = history->tracks; track; track = track->hh.next) {
    if (!slice_equals_text(group, track->group) || !shows(context, track->topic)) continue;
    buffer_append_format(out, "%s{\"topic\":", separator);
    text_append_json_string(out, slice_text(track->topic));
    buffer_append_format(out, ",\"partition\":%d,\"lag\":[", track->partition);
    for (uint64_t i = first; i < history->count; i++) {
      if (i > first) buffer_append_u8(out, ',');
      json_append_number(out, (double)track->lag[i % HISTORY_POINTS]);
    }
    buffer_append_text(out, "]}");
    separator = ",";
  }
  buffer_append_text(out, "]}");
}

void history_append_topic(struct history *history, struct buffer *out, struct slice topic,
                          bool (*shows)(const void *context, const char *group),
                          const void *context) {
  topic_history_append(history->topics, out, topic, shows, context);
}

/* ------------------------------------------------------------------ lifecycle */

struct history *history_open(const struct management_options *options) {
  struct history *history = memory_allocate_zeroed(1, sizeof *history);
  history->parts = options->parts;
  history->health = options->health;
  history->watched_us = -WATCH_US;
  history->topics = topic_history_open();
  ev_timer_init(&history->timer, on_tick, TICK_SECONDS, TICK_SECONDS);
  history->timer.data = history;
  ev_timer_start(options->parts->loop, &history->timer);
  return history;
}

void history_close(struct history *history) {
  ev_timer_stop(history->parts->loop, &history->timer);
  struct track *track, *next;
  HASH_ITER(hh, history->tracks, track, next) free_track(history, track);
  topic_history_close(history->topics);
  free(history);
}
