/* An append batch: the items of one transaction, sorted, merged and encoded. Private to
 * log/append/. */
#ifndef PGCURSUS_LOG_APPEND_APPEND_BATCH_H
#define PGCURSUS_LOG_APPEND_APPEND_BATCH_H

#include <stdbool.h>
#include <stddef.h>

#include "db/array.h"
#include "db/connection.h"
#include "db/values.h"
#include "log/append/append.h"

#define APPEND_PARAMETERS 42 /* the attributes of the SQL type append_request */

enum append_statement {
  STATEMENT_APPEND,
  STATEMENT_APPEND_MANY,
  STATEMENT_APPEND_IN_TRANSACTIONS,
  STATEMENT_NOTE_STANDBYS,
  STATEMENT_APPEND_TRANSACTIONAL,
  STATEMENT_APPEND_EVENTS,
  /* for connections that wait for partition locks */
  STATEMENT_AWAIT_PARTITION,
  STATEMENT_KEEP_PARTITION,
  STATEMENT_RELEASE_PARTITIONS,
  STATEMENT_FREE_PARTITIONS,
  APPEND_STATEMENT_COUNT
};
extern const struct db_statement append_statements[APPEND_STATEMENT_COUNT];

/* The result of append_events() for one event. */
struct event_result {
  enum append_status status;
  int64_t value;
};

/* The place of a row in its run: the last attributes of the SQL type append_request. */
struct run_place {
  int32_t run_number; /* from 1; 0: the row is in no run */
  int32_t offset_delta;
  int64_t bytes, timestamp;
  bool has_append_time;
};

/* One row to insert, for one item or for several merged ones. */
struct append_row {
  struct columns *columns;
  bool owns_columns;   /* merged for this batch */
  unsigned first_item; /* index into the batch's items */
  unsigned item_count; /* 0 for the second and later rows of an item */
  unsigned call;       /* index into the batch's calls; consecutive rows may share one */
  struct run_place place;
  union db_scalar scalars[23];
  struct db_parameter parameters[APPEND_PARAMETERS];
  struct db_array requests, runs; /* in the first row of a call that takes an array of rows */
  struct db_array client_sequences, append_ids, follows; /* one element for each item */
  /* result of the call */
  bool has_result;
  enum append_status status;
  int64_t base_offset;
  int64_t last_offset;
  int32_t appended_count;
  int64_t appended_at;
  int64_t earliest_offset; /* -1: unknown */
  int64_t current;
  int64_t expected;
  char *reason; /* owned; NULL unless the status is APPEND_READ_ONLY */
  int32_t log_epoch;
  bool is_above_watermark;
  struct event_result *event_results; /* one per item; NULL: `status` applies to all */
};

/* A partition that the connection locked before sending the batch. */
struct append_lock {
  int64_t log_id;
  int32_t partition;
};

struct append_batch {
  struct append_item **items;
  unsigned item_count;
  unsigned item_capacity;
  struct append_row *rows;
  unsigned row_count;
  unsigned row_capacity;
  /* The optional lock and standby-check calls, followed by those of the rows. */
  struct db_call *calls;
  unsigned call_count;
  unsigned first_row_call;
  bool standby_is_missing; /* if so, an acks=all commit did not wait for the standby */
  struct db_parameter lock_parameters[3];
  union db_scalar lock_scalars[3];
};

/* Sorts and merges the items and encodes the calls. With `wait_for_replicas` the commit waits for
 * the synchronous standbys, so the batch also checks that they are connected. `lock` is a partition
 * lock that the connection already holds at session level; the transaction adopts it and so
 * releases it at commit. Without a lock, the batch must not be empty. */
void append_batch_encode(struct append_batch *batch, const struct append_lock *lock,
                         bool wait_for_replicas, int min_insync_replicas);

/* Converts a label of the SQL type append_status. An unknown label yields APPEND_FAILED. */
enum append_status append_status_of_label(struct slice label);

/* Decodes the result of call number `call`. */
void append_batch_read_result(struct append_batch *batch, unsigned call, const PGresult *result);

void append_batch_add(struct append_batch *batch, struct append_item *item);

/* True if the item's records belong to a transaction, whose outcome is not yet known. */
static inline bool append_item_is_undecided(const struct append_item *item) {
  return item->transaction || item->transactional_id.length > 0;
}

/* Whether `other` can follow `one` in a row, if their sizes allow it. For events, see the function
 * below. */
bool append_items_may_share_row(const struct append_item *one, const struct append_item *other);

/* ---- calls (append_call.c) ---- */

/* The size of a row as it is sent to PostgreSQL. */
static inline size_t append_row_bytes(const struct columns *columns) {
  return columns->is_packed ? columns->packed.length : columns->byte_count;
}

/* The last step of append_batch_encode(): fills `calls` from the rows. */
void append_call_encode(struct append_batch *batch, const struct append_lock *lock,
                        bool wait_for_replicas, int min_insync_replicas);

struct append_rows {
  unsigned first, count;
};

/* Returns the rows of a call. The count is 0 if there is no such call. */
struct append_rows append_call_rows(const struct append_batch *batch, unsigned call);

/* ---- runs (append_runs.c) ---- */

static inline const struct append_item *append_row_item(const struct append_batch *batch,
                                                        unsigned row) {
  return batch->items[batch->rows[row].first_item];
}

/* Groups the rows from `first` on into the runs of one call of append_many(). It sets their places,
 * and encodes the runs in the first row. Returns the number of rows, which is 0 if the first cannot
 * be part of a run. */
unsigned append_runs_encode(struct append_batch *batch, unsigned first, int min_insync_replicas);

/* ---- events (append_event.c) ---- */

static inline bool append_item_is_event(const struct append_item *item) {
  return item->stream_key.length > 0;
}

/* Whether an event can be merged into a row of `count` events that total `bytes`. */
bool append_event_may_merge(struct append_item *const *row, unsigned count,
                            const struct append_item *item, size_t bytes);

void append_event_encode(struct append_row *row, struct append_item *const *items,
                         int min_insync_replicas);

/* Decodes the per-event columns of append_events(). False if they are malformed. */
bool append_event_read_results(struct append_row *row, const PGresult *result)
    __attribute__((warn_unused_result));

/* Converts an event's result. The caller still has to set the offset of an appended event. */
struct append_result append_event_result(const struct event_result *event);

/* Clears the items and rows, and keeps the memory for the next batch. */
void append_batch_reset(struct append_batch *batch);
void append_batch_release(struct append_batch *batch);

#endif
