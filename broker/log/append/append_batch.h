/* One group of appends on its way to PostgreSQL: sorted, merged and encoded. Private to
 * log/append*.c. */
#ifndef PGCURSUS_LOG_APPEND_APPEND_BATCH_H
#define PGCURSUS_LOG_APPEND_APPEND_BATCH_H

#include <stdbool.h>
#include <stddef.h>

#include "db/array.h"
#include "db/connection.h"
#include "db/values.h"
#include "log/append/append.h"

#define APPEND_PARAMETERS 30

enum append_statement {
  STATEMENT_APPEND,
  STATEMENT_NOTE_STANDBYS,
  STATEMENT_APPEND_TRANSACTIONAL,
  STATEMENT_APPEND_IN_TRANSACTION,
  STATEMENT_APPEND_EVENTS,
  /* of sessions that wait for partitions */
  STATEMENT_AWAIT_PARTITION,
  STATEMENT_KEEP_PARTITION,
  STATEMENT_RELEASE_PARTITIONS,
  STATEMENT_FREE_PARTITIONS,
  APPEND_STATEMENT_COUNT
};
extern const struct db_statement append_statements[APPEND_STATEMENT_COUNT];

/* What append_events() said of one event. */
struct event_answer {
  int status;
  int64_t value;
};

/* One row to insert: one call of the append function, for one item or for several merged ones. */
struct append_row {
  struct columns *columns;
  bool owns_columns;   /* merged for this group */
  unsigned first_item; /* index into the group's items */
  unsigned item_count; /* 0 for the second and later rows of an item */
  union db_scalar scalars[15];
  struct db_parameter parameters[APPEND_PARAMETERS];
  /* the function's answer */
  bool answered;
  int status;
  int64_t base_offset;
  int64_t last_offset;
  int32_t appended_count;
  int64_t appended_at;
  int64_t current;
  int64_t expected;
  struct event_answer *event_answers; /* one an item; NULL: the row's status is that of each */
};

/* A partition that a session has locked before it sends a group. */
struct append_lock {
  int64_t log_id;
  int32_t partition;
};

struct append_group {
  struct append_item **items;
  unsigned item_count;
  unsigned item_capacity;
  struct append_row *rows;
  unsigned row_count;
  unsigned row_capacity;
  /* First what the rows need: the session's lock and a look at the standbys, if need be; then a
   * call a row. */
  struct db_call *calls;
  unsigned call_count;
  unsigned first_row_call;
  bool standby_is_missing; /* so the commit of a group with acks=all has not waited for it */
  struct db_parameter lock_parameters[3];
  union db_scalar lock_scalars[3];
};

/* Sorts the items, merges what may be merged and encodes the calls. `wait_for_replicas`: the commit
 * will wait for the synchronous standbys, so it has to be known whether they are there. `lock`:
 * what the session has locked, which the commit releases; without it (NULL) the group must hold at
 * least one item. */
void append_group_encode(struct append_group *group, const struct append_lock *lock,
                         bool wait_for_replicas, int min_insync_replicas);

/* Reads the answer of call `call`. */
void append_group_take_result(struct append_group *group, unsigned call, const PGresult *result);

void append_group_add(struct append_group *group, struct append_item *item);

/* Its records are not to be read before a transaction has ended. */
static inline bool append_item_is_undecided(const struct append_item *item) {
  return item->transaction || item->session.length > 0;
}

/* ---- events (append_event.c) ---- */

static inline bool append_item_is_event(const struct append_item *item) {
  return item->stream_key.length > 0;
}

/* May an event share a row with these `count`, which have `bytes` together? */
bool append_event_may_merge(struct append_item *const *row, unsigned count,
                            const struct append_item *item, size_t bytes);

void append_event_encode(struct append_row *row, const struct append_item *item,
                         int min_insync_replicas);

/* Reads what append_events() returns beyond append(). False: it makes no sense. */
bool append_event_take_answers(struct append_row *row, const PGresult *result)
    __attribute__((warn_unused_result));

/* What one of them means; an event that was appended still needs its offset. */
struct append_result append_event_result(const struct event_answer *event);

/* Forgets items and rows; keeps the memory for the next group. */
void append_group_reset(struct append_group *group);
void append_group_release(struct append_group *group);

#endif
