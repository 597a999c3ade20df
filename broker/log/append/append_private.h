/* Declarations shared by the files in log/append/. */
#ifndef PGCURSUS_LOG_APPEND_APPEND_PRIVATE_H
#define PGCURSUS_LOG_APPEND_APPEND_PRIVATE_H

#include <ev.h>

#include "base/deferred.h"
#include "db/connection.h"
#include "log/append/append.h"
#include "log/append/append_batch.h"
#include "log/append/gather.h"
#include "log/append/order.h"

struct append_busy;
struct renewal;

enum append_connection_kind {
  APPEND_CONNECTION_LOCAL,
  APPEND_CONNECTION_REPLICATED,
  APPEND_CONNECTION_LOCK_WAIT,
  APPEND_CONNECTION_KINDS
};

/* A PostgreSQL connection that sends batches, and the queues that feed it. */
struct append_connection {
  struct db_batch transaction;
  struct append *append;
  struct db_connection *connection;
  bool in_flight;
  bool is_shared;          /* the transaction is small; see share_transaction() */
  bool is_express;         /* serves only small items; see divert_small_queues() */
  bool is_bulk;            /* had large items queued when it was last free */
  bool waits_for_replicas; /* acks=all; the others are durable on the primary only */
  int64_t not_before_us;   /* retry time for the whole connection; 0: none */
  int64_t sent_at_us;      /* of a shared transaction in flight */
  struct order_list queues;
  struct append_batch batch;
  uint64_t batch_number; /* unique among all connections */
  /* Called when nothing is in flight. */
  void (*resume)(struct append_connection *conn);
};

struct append {
  struct append_options options;
  struct order order;
  /* The local ones, as many replicated ones, and an express connection of each kind. */
  struct append_connection *connections;
  unsigned connection_count;
  struct append_busy *busy;
  struct renewal *renewals; /* utlist: topics being reloaded */
  unsigned pending;
  int64_t transaction_us[2]; /* how long a shared transaction takes, by `waits_for_replicas` */
  struct gather gather;
  uint64_t arrivals;
  uint64_t batch_count;
  struct deferred deferred; /* batches the items of one loop iteration */
  ev_timer sweep_timer;
  int32_t log_epoch; /* from append_set_log_epoch() */
  bool standby_is_missing;
  bool closing;
  char lock_timeout[2][48];                      /* for normal and lock-wait connections */
  const char *setup[APPEND_CONNECTION_KINDS][4]; /* SQL run on connect */
  struct metric_series *batch_records;
  struct metric_series *batch_items;
  struct metric_series *records_total, *bytes_total;
  struct metric_series *out_of_space_total, *retries_total;
};

/* ---- append.c ---- */

/* Opens an append connection of the given kind. */
void append_open_connection(struct append *append, struct append_connection *conn,
                            enum append_connection_kind kind, enum db_workload workload);

/* The connection that normally serves a queue. */
struct append_connection *append_home(struct append *append, const struct order_key *key);

/* Returns an item to its position in its queue. */
void append_requeue(struct append *append, struct append_item *item);

/* Moves the items that can be sent together from the connection's queues to its batch. */
void append_fill_batch(struct append_connection *conn);

/* Updates `transaction_us` and `gather` after a shared transaction has committed. */
void append_note_commit(struct append_connection *conn);

void append_complete(struct append *append, struct append_item *item,
                     const struct append_result *result);
/* Fails an item. The status becomes APPEND_UNKNOWN if an earlier attempt may have committed. */
void append_complete_failed(struct append *append, struct append_item *item,
                            enum append_status status, const char *reason);
void append_fail_queue(struct append *append, struct order_queue *queue, enum append_status status,
                       const char *reason);

/* ---- append_outcome.c: db_batch callbacks ---- */

void append_on_batch_result(struct db_batch *transaction, unsigned call, const PGresult *result);
void append_on_batch_done(struct db_batch *transaction, enum db_outcome outcome,
                          const struct db_failure *failure);

/* ---- append_busy.c: partitions that another transaction has locked ---- */

struct append_busy *append_busy_open(struct append *append)
    __attribute__((returns_nonnull, warn_unused_result));
void append_busy_close(struct append_busy *busy);

/* Takes over a queue until its partition is unlocked. */
void append_busy_add(struct append_busy *busy, struct order_queue *queue);

/* Whether the queues on this list are waiting for a partition lock. */
bool append_busy_has(const struct append_busy *busy, const struct order_list *list);

/* ---- append_renew.c: topics that have changed ---- */

/* Takes over a queue until its topic has been reloaded. */
void append_renew(struct append *append, struct order_queue *queue);
void append_renew_close(struct append *append);

#endif
