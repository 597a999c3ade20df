/* Queries about one event stream: the records with one key in an event sourcing topic.
 *
 * Rejections carry a code from db/error_code.h. After DB_ERROR_STALE_LOG, reload the topic and
 * retry. The decoders take a successful result. Their slices and arrays are valid as long as the
 * request. */
#ifndef PGCURSUS_EVENT_STREAM_EVENT_STREAM_H
#define PGCURSUS_EVENT_STREAM_EVENT_STREAM_H

#include "base/slice.h"
#include "log/read/stream_page.h"
#include "server/request.h"

/* The value of an omitted optional number. */
#define EVENT_STREAM_UNSET INT64_MIN

struct event_stream {
  int64_t log_id;
  int32_t partition; /* the key's partition under the current partition count */
  struct slice key;
};

/* The version of the last event; 0 for an unknown key. */
void event_stream_read_version(struct request *request, const struct event_stream *stream,
                               request_callback on_done);
int64_t event_stream_version(const struct control_result *result);

struct event_page_limits {
  int64_t first_version;
  int64_t last_version;   /* optional */
  bool from_snapshot;     /* start at the snapshot, if there is one */
  int64_t follows;        /* optional: the append ID of the event before `first_version`; 0: any */
  int64_t anchor_version; /* optional: the anchor is this event, or else the last requested one */
  int64_t max_events, max_bytes;
  int32_t event_overhead; /* bytes counted per event in addition to its data */
};

/* Reads consecutive events. The decoder returns false if the stored events are malformed. */
void event_stream_read_page(struct request *request, const struct event_stream *stream,
                            const struct event_page_limits *limits, request_callback on_done);
bool event_stream_page(struct request *request, const struct control_result *result,
                       struct stream_page *page) __attribute__((warn_unused_result));

/* ---- snapshots ---- */

struct event_snapshot {
  int64_t version;
  struct slice payload;
};

/* The result is the partition that holds the stream. `follows` is optional, and is the append ID of
 * the last event in the snapshot. */
void event_stream_save_snapshot(struct request *request, const struct event_stream *stream,
                                struct event_snapshot snapshot, int64_t follows,
                                request_callback on_done);
int32_t event_stream_saved_partition(const struct event_stream *stream,
                                     const struct control_result *result);

/* The decoder returns false if the stream has no snapshot. */
void event_stream_read_snapshot(struct request *request, const struct event_stream *stream,
                                request_callback on_done);
bool event_stream_snapshot(const struct control_result *result, struct event_snapshot *snapshot)
    __attribute__((warn_unused_result));

/* ---- replay, for topics with aggregate_replay ---- */

/* Describes the retained events (aggregate_proof()). Without events, the sequences are 0. */
struct replay_proof {
  int64_t earliest_sequence, latest_sequence, first_offset, last_offset, event_count;
  int64_t hwm; /* last stable offset, up to which the log was checked */
  struct slice first_event_id, last_event_id;
  bool is_complete;
  struct slice status, diagnostic; /* see aggregate_proof() */
};

/* `expected_sequence` is optional. */
void event_stream_read_proof(struct request *request, const struct event_stream *stream,
                             int64_t expected_sequence, request_callback on_done);
struct replay_proof event_stream_proof(const struct control_result *result);

struct range_event {
  int64_t sequence, offset;
  struct slice id, type, payload;
};

struct event_range {
  struct range_event *events;
  int32_t count;
};

/* Reads the events with the sequences `from` to `to`, inclusive, but at most `max_events`. The
 * range is empty if the proof is incomplete or the events exceed `max_bytes` as stored.
 * event_stream_proof() decodes the proof from the same result. */
void event_stream_read_range(struct request *request, const struct event_stream *stream,
                             int64_t from, int64_t to, int64_t max_events, int64_t max_bytes,
                             request_callback on_done);
struct event_range event_stream_range(struct request *request, const struct control_result *result);

#endif
