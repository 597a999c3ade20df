/* A request queue in front of one or more PostgreSQL connections.
 *
 * Items that arrive in the same loop iteration, or while the connections are busy, can be batched:
 * whenever a connection is free, the owner's `send` callback builds a batch from the queue. Retries
 * back off exponentially. A queued item fails when its deadline passes, PostgreSQL is unavailable
 * or the broker shuts down. The owner is responsible for the contents and the outcome of each
 * batch.
 *
 * Every item belongs to a principal. The principals are served in turn, and the items of each keep
 * their arrival order, even when retried. A principal occupies at most `connections` connections,
 * so the reserve is left for the others however slow its statements are.
 *
 * The broker's own work counts as one principal, and includes the queries that several principals
 * share. */
#ifndef PGCURSUS_DB_QUEUE_H
#define PGCURSUS_DB_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/container_of.h"
#include "db/connection.h"

/* The reason with which the queued items fail during an outage. */
#define DB_QUEUE_OUTAGE "PostgreSQL is not available"

struct database;
struct db_queue;
struct db_queue_lane;

/* The principal of the broker's own work. A client's is identity_key(). */
#define DB_PRINCIPAL_BROKER 0

/* Embedded in every queued struct. */
struct db_queue_item {
  int64_t deadline_us; /* monotonic */
  uint64_t principal;
  /* private to db/queue.c */
  struct db_queue_lane *lane; /* NULL: not queued */
  struct db_queue_item *prev, *next;
  uint64_t arrival;
  int64_t not_before_us;
  unsigned attempts;
};

enum db_queue_end {
  DB_QUEUE_TIMED_OUT,   /* the item's deadline passed */
  DB_QUEUE_UNAVAILABLE, /* PostgreSQL is unavailable, or the broker is shutting down */
};

struct db_queue_options {
  const struct database *database;
  /* `statements` and `setup` must outlive the queue; see struct db_connection_options. */
  const struct db_statement *statements;
  unsigned statement_count;
  const char *const *setup;
  enum db_workload workload;
  unsigned connections; /* maximum for one principal */
  bool has_reserve;     /* one more connection opens when several principals need them */
  unsigned depth;       /* maximum batches in flight per connection */
  /* Called when items are queued and `connection` can accept a batch. Takes items off the queue and
   * sends them. Returns false if nothing can be sent now. The batch counts against the principal of
   * the last item. If `depth` exceeds 1, it must consist of the first item. */
  bool (*send)(void *owner, struct db_connection *connection);
  /* Called when an item fails without being sent (again). */
  void (*end)(void *owner, struct db_queue_item *item, enum db_queue_end end, const char *reason);
  /* Optional. Called before items are sent, when db_queue_connection() is most likely to succeed.
   */
  void (*on_dispatch)(void *owner);
  /* Optional. Called when items are left that no connection accepts. It may take them. */
  void (*on_backlog)(void *owner);
  void *owner;
};

struct db_queue *db_queue_open(const struct db_queue_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Enqueues an item. The queue is dispatched at the end of this loop iteration. */
void db_queue_submit(struct db_queue *queue, struct db_queue_item *item, uint64_t principal,
                     int64_t deadline_us);

/* Notes that `principal` waits for the item too. An item of several principals becomes the broker's
 * own work, so that one of them cannot delay it for the others. */
void db_queue_share(struct db_queue_item *item, uint64_t principal);

/* For `send`: returns the first item that is ready, or the first one after `after`, or NULL. The
 * item stays queued until db_queue_take(). Principals at their limit are skipped, except in
 * `on_backlog`. */
struct db_queue_item *db_queue_next(const struct db_queue *queue,
                                    const struct db_queue_item *after);
void db_queue_take(struct db_queue *queue, struct db_queue_item *item);

/* These put a taken item back at its original position: db_queue_requeue() for the next batch,
 * db_queue_retry() after a backoff. If the queue is closing, the item fails instead.
 * db_queue_requeue() also fails an item whose deadline has passed. */
void db_queue_requeue(struct db_queue *queue, struct db_queue_item *item);
void db_queue_retry(struct db_queue *queue, struct db_queue_item *item);

/* Sends as many batches as possible. The owner calls it after handling a batch's response. */
void db_queue_dispatch(struct db_queue *queue);

/* True if blocked transactions of the queue's workload may keep it from getting a session. */
bool db_queue_is_limited(const struct db_queue *queue);

/* Acquires a connection for a batch of the broker's own that is not queued. Returns NULL if none is
 * available. */
struct db_connection *db_queue_connection(struct db_queue *queue);

/* Closes the connections, reporting batches in flight as DB_UNKNOWN, then fails all queued
 * items. */
void db_queue_close(struct db_queue *queue);

#endif
