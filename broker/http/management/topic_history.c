#include "http/management/topic_history.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "cluster/stats.h"
#include "http/json.h"
#include "http/management/history.h"

#define uthash_malloc(size) memory_allocate(size)
#include <uthash.h>

#define MAX_TRACKS 256u /* about 2 MiB, and 2 KiB for each of their groups */

enum series { RECORDS_IN, BYTES_IN, BYTES, LAG, SERIES_COUNT };

static const char *const series_names[SERIES_COUNT] = {
    [RECORDS_IN] = "records_in", [BYTES_IN] = "bytes_in", [BYTES] = "bytes", [LAG] = "lag"};

/* The lag of one group in a topic. It is kept by group, because a client may see only some. */
struct reader {
  char *group;
  uint64_t seen; /* last point that included it */
  double lag[HISTORY_POINTS];
  UT_hash_handle hh;
};

struct track {
  char *topic;
  uint64_t first, end;                         /* it has the points [first, end) */
  int64_t appended;                            /* at the last point */
  int64_t requested_us;                        /* monotonic; 0: never */
  double values[HISTORY_POINTS][SERIES_COUNT]; /* LAG is that without any reader: 0, or NAN */
  struct reader *readers;
  UT_hash_handle hh;
};

struct topic_history {
  uint64_t count; /* total points added */
  int64_t times_ms[HISTORY_POINTS];
  struct track *tracks;
};

static struct track *find_track(const struct topic_history *history, struct slice topic) {
  struct track *track;
  HASH_FIND(hh, history->tracks, topic.data, topic.length, track);
  return track;
}

static struct track *add_track(struct topic_history *history, struct slice topic) {
  struct track *track = memory_allocate_zeroed(1, sizeof *track);
  track->topic = memory_copy_slice(topic);
  track->first = track->end = history->count;
  HASH_ADD_KEYPTR(hh, history->tracks, track->topic, topic.length, track);
  return track;
}

static struct reader *find_or_add_reader(struct track *track, const char *group) {
  struct reader *reader;
  HASH_FIND_STR(track->readers, group, reader);
  if (reader) return reader;
  reader = memory_allocate_zeroed(1, sizeof *reader);
  reader->group = memory_copy_slice(slice_text(group));
  HASH_ADD_KEYPTR(hh, track->readers, reader->group, strlen(group), reader);
  return reader;
}

static void free_reader(struct track *track, struct reader *reader) {
  HASH_DEL(track->readers, reader);
  free(reader->group);
  free(reader);
}

static void free_track(struct topic_history *history, struct track *track) {
  struct reader *reader, *next;
  HASH_ITER(hh, track->readers, reader, next) free_reader(track, reader);
  HASH_DEL(history->tracks, track);
  free(track->topic);
  free(track);
}

static void add_topic(struct topic_history *history, const struct stats_topic *topic) {
  struct track *track = find_track(history, slice_text(topic->topic));
  if (track == NULL && HASH_COUNT(history->tracks) == MAX_TRACKS) return;
  if (track == NULL) track = add_track(history, slice_text(topic->topic));
  if (topic->appended < track->appended) track->first = history->count; /* re-created */
  track->appended = topic->appended;
  track->end = history->count + 1;
  double *values = track->values[history->count % HISTORY_POINTS];
  values[RECORDS_IN] = topic->records_per_second;
  values[BYTES_IN] = topic->bytes_per_second;
  values[BYTES] = (double)topic->bytes;
  values[LAG] = 0;
  struct reader *reader, *next;
  HASH_ITER(hh, track->readers, reader, next) {
    reader->lag[history->count % HISTORY_POINTS] = 0;
    if (history->count - reader->seen >= HISTORY_POINTS) free_reader(track, reader);
  }
}

static void add_lags(struct topic_history *history, const struct stats_results *results) {
  for (size_t i = 0; i < results->group_count; i++) {
    const struct stats_group *row = &results->groups[i];
    struct track *track = find_track(history, slice_text(row->topic));
    if (track == NULL) continue;
    struct reader *reader = find_or_add_reader(track, row->group);
    reader->seen = history->count;
    reader->lag[history->count % HISTORY_POINTS] += (double)row->lag;
  }
}

void topic_history_add(struct topic_history *history, const struct stats_results *results) {
  for (size_t i = 0; i < results->topic_count; i++) add_topic(history, &results->topics[i]);
  add_lags(history, results);
  history->times_ms[history->count++ % HISTORY_POINTS] = clock_wall_us() / 1000;
  struct track *track, *next;
  HASH_ITER(hh, history->tracks, track, next) {
    if (track->end < history->count) free_track(history, track);
  }
}

void topic_history_add_gap(struct topic_history *history) {
  uint64_t slot = history->count++ % HISTORY_POINTS;
  history->times_ms[slot] = clock_wall_us() / 1000;
  for (struct track *track = history->tracks; track; track = track->hh.next) {
    for (unsigned series = 0; series < SERIES_COUNT; series++) track->values[slot][series] = NAN;
    track->end = history->count;
  }
}

static struct track *request_track(struct topic_history *history, struct slice topic) {
  struct track *track = find_track(history, topic);
  if (track == NULL && HASH_COUNT(history->tracks) == MAX_TRACKS) {
    struct track *oldest = history->tracks;
    for (struct track *other = oldest; other; other = other->hh.next) {
      if (other->requested_us < oldest->requested_us) oldest = other;
    }
    free_track(history, oldest);
  }
  if (track == NULL) track = add_track(history, topic);
  track->requested_us = clock_monotonic_us();
  return track;
}

static void find_highest_lags(const struct track *track, double lags[HISTORY_POINTS],
                              bool (*shows)(const void *context, const char *group),
                              const void *context) {
  for (unsigned slot = 0; slot < HISTORY_POINTS; slot++) lags[slot] = track->values[slot][LAG];
  for (const struct reader *reader = track->readers; reader; reader = reader->hh.next) {
    if (!shows(context, reader->group)) continue;
    for (unsigned slot = 0; slot < HISTORY_POINTS; slot++) {
      if (reader->lag[slot] > lags[slot]) lags[slot] = reader->lag[slot]; /* a gap stays NAN */
    }
  }
}

void topic_history_append(struct topic_history *history, struct buffer *out, struct slice topic,
                          bool (*shows)(const void *context, const char *group),
                          const void *context) {
  const struct track *track = request_track(history, topic);
  double lags[HISTORY_POINTS];
  find_highest_lags(track, lags, shows, context);
  uint64_t first =
      track->end - track->first > HISTORY_POINTS ? track->end - HISTORY_POINTS : track->first;
  buffer_append_text(out, "{\"times\":[");
  for (uint64_t i = first; i < track->end; i++) {
    buffer_append_format(out, "%s%lld", i > first ? "," : "",
                         (long long)history->times_ms[i % HISTORY_POINTS]);
  }
  for (unsigned series = 0; series < SERIES_COUNT; series++) {
    buffer_append_format(out, "],\"%s\":[", series_names[series]);
    for (uint64_t i = first; i < track->end; i++) {
      if (i > first) buffer_append_u8(out, ',');
      uint64_t slot = i % HISTORY_POINTS;
      json_append_number(out, series == LAG ? lags[slot] : track->values[slot][series]);
    }
  }
  buffer_append_text(out, "]}");
}

struct topic_history *topic_history_open(void) {
  return memory_allocate_zeroed(1, sizeof(struct topic_history));
}

void topic_history_close(struct topic_history *history) {
  struct track *track, *next;
  HASH_ITER(hh, history->tracks, track, next) free_track(history, track);
  free(history);
}
