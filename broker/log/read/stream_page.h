/* Decodes the result of read_stream_page(): a snapshot and events of one stream. */
#ifndef PGCURSUS_LOG_READ_STREAM_PAGE_H
#define PGCURSUS_LOG_READ_STREAM_PAGE_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "log/batch.h"

struct control_statement;

/* Parameters: log, key, first version, last version (may be NULL), whether to start at a snapshot,
 * maximum events, maximum bytes, the overhead in bytes counted per event, the append ID of
 * the event before the first (may be NULL), and the anchor's version (may be NULL). */
extern const struct control_statement stream_page_statement;

/* A run of events, all with the stream's key. Without COLUMN_AGGREGATE_VERSIONS their versions
 * count up from first_version. */
struct stream_row {
  int64_t first_version;
  struct log_batch events; /* points into the result */
};

struct stream_page {
  int64_t head_version; /* 0: unknown key */
  int32_t partition;    /* -1: unknown key */
  bool has_snapshot;
  int64_t snapshot_version;
  struct slice snapshot_payload;
  int64_t first_version;
  int64_t last_version; /* first_version - 1: no event */
  int64_t append_id;    /* of event last_version, if one was passed; 0: there is no such event */
  int64_t anchor_id;    /* the anchor's append ID; 0: there is no such event */
  int64_t next_bytes;   /* size of event first_version if it alone exceeds the limit; else 0 */
  int64_t next_offset;  /* its offset */
  uint32_t event_count;
  size_t size;             /* bytes of all events */
  struct stream_row *rows; /* non-empty rows, in order */
  unsigned row_count;
};

/* Decodes a result, which the page points into. False if it is malformed. */
bool stream_page_read(const PGresult *result, struct arena *arena, struct stream_page *page)
    __attribute__((warn_unused_result));

/* Walks the events of a page, each with its version, in order. */
struct stream_page_iterator {
  const struct stream_page *page;
  unsigned next_row;
  int64_t next_version;
  struct batch_iterator events;
};

void stream_page_begin(struct stream_page_iterator *iterator, const struct stream_page *page);

/* Returns the next event, which points into the page. False at the end. */
bool stream_page_next(struct stream_page_iterator *iterator, struct log_record *record);

#endif
