/* What the parts of appending share. Private to log/append*.c. */
#ifndef PGCURSUS_LOG_APPEND_APPEND_PRIVATE_H
#define PGCURSUS_LOG_APPEND_APPEND_PRIVATE_H

#include <ev.h>

#include "base/deferred.h"
#include "db/connection.h"
#include "log/append/append.h"
#include "log/append/append_batch.h"
#include "log/append/order.h"

struct append_busy;
struct renewal;

enum lane_kind { LANE_LOCAL, LANE_REPLICATED, LANE_WAITING, LANE_KINDS };

/* A PostgreSQL session that sends groups, and the queues that it sends from. */
struct append_lane {
  struct db_batch batch; /* first: callbacks get it */
  struct append *append;
  struct db_connection *connection;
  bool in_flight;
  bool is_shared;          /* its transaction is a small one: others may join the next */
  bool waits_for_replicas; /* acks=all; the others are durable on the primary only */
  int64_t not_before_us;   /* 0, or when to try again what concerns all that it sends */
  struct order_list queues;
  struct append_group group;
  /* What it does when it has nothing in flight. */
  void (*go_on)(struct append_lane *lane);
};

struct append {
  struct append_options options;
  struct order order;
  struct append_lane *lanes; /* the plain ones, then as many that wait for replicas */
  unsigned lane_count;
  struct append_busy *busy;
  struct renewal *renewals; /* utlist: topics that are being read again */
  unsigned pending;
  uint64_t arrivals;
  struct deferred turn; /* groups what arrived in this turn of the loop */
  ev_timer sweep_timer;
  int32_t log_epoch; /* of append_set_log_epoch() */
  bool standby_is_missing;
  bool closing;
  char lock_timeout[2][48];         /* of lanes, and of those that wait */
  const char *setup[LANE_KINDS][4]; /* SQL for a new session */
  struct metric_series *group_records;
  struct metric_series *group_items;
  struct metric_series *records_total, *bytes_total;
  struct metric_series *retries_total;
};

/* ---- append.c ---- */

/* Opens the session of a lane, which is local to the primary, waits for replicas, or waits for
 * partitions. */
void append_open_lane(struct append *append, struct append_lane *lane, enum lane_kind kind);

/* The lane that a queue belongs to while nothing is the matter. */
struct append_lane *append_home(struct append *append, const struct order_key *key);

/* Puts an item back to its place. */
void append_put_back(struct append *append, struct append_item *item);

/* Moves what may leave together from the lane's queues to its group. */
void append_choose_group(struct append_lane *lane);

void append_answer(struct append *append, struct append_item *item,
                   const struct append_result *result);
/* The same for a failure; after an attempt whose outcome is unknown it is APPEND_UNKNOWN. */
void append_answer_failure(struct append *append, struct append_item *item,
                           enum append_status status, const char *reason);
void append_fail_queue(struct append *append, struct order_queue *queue, enum append_status status,
                       const char *reason);

/* ---- append_outcome.c: callbacks of a lane's batch ---- */

void append_on_group_result(struct db_batch *batch, unsigned call, const PGresult *result);
void append_on_group_done(struct db_batch *batch, enum db_outcome outcome,
                          const struct db_failure *failure);

/* ---- append_busy.c: partitions that another transaction has locked ---- */

struct append_busy *append_busy_open(struct append *append)
    __attribute__((returns_nonnull, warn_unused_result));
void append_busy_close(struct append_busy *busy);

/* Takes over a queue until its partition is free. */
void append_busy_add(struct append_busy *busy, struct order_queue *queue);

/* Is a queue on this list waiting for its partition? */
bool append_busy_has(const struct append_busy *busy, const struct order_list *list);

/* ---- append_renew.c: topics that have changed ---- */

/* Takes over a queue until the topic's definition has been read. */
void append_renew(struct append *append, struct order_queue *queue);
void append_renew_close(struct append *append);

#endif
