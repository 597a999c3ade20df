/* A queue before one or more PostgreSQL sessions.
 *
 * What arrives in one turn of the loop, and what arrives while the sessions are busy, can leave
 * together: whenever a session is free the owner is asked to send a batch of what it finds in the
 * queue. The lane does the waiting: items keep the order in which they arrived, also those that go
 * again; a pause between attempts grows; an item ends when its time runs out, when PostgreSQL
 * cannot be reached, or when the node stops. What a batch means, and what becomes of its items, is
 * the owner's business. */
#ifndef PGCURSUS_DB_QUEUE_H
#define PGCURSUS_DB_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "db/connection.h"

struct database;
struct db_queue;

/* First in whatever queues. */
struct db_queue_item {
  int64_t deadline_us; /* monotonic */
  /* private to db/queue.c */
  struct db_queue_item *prev, *next;
  uint64_t arrival;
  int64_t not_before_us;
  unsigned attempts;
};

enum db_queue_end {
  DB_QUEUE_TIMED_OUT,   /* the item's time ran out */
  DB_QUEUE_UNAVAILABLE, /* nobody can be asked: PostgreSQL is away, or the node stops */
};

struct db_queue_options {
  const struct database *database;
  const struct db_statement *statements;
  unsigned statement_count;
  const char *const *setup; /* see struct db_connection_options */
  unsigned sessions;
  unsigned depth; /* batches in flight on each */
  /* Something queues and the session can take a batch: takes items off the queue and sends them.
   * False when nothing can leave now. */
  bool (*send)(void *owner, struct db_connection *session);
  /* An item that is in the queue ends there. */
  void (*end)(void *owner, struct db_queue_item *item, enum db_queue_end end, const char *reason);
  void *owner;
};

/* Starts connecting. The node is ready only while all the sessions are. */
struct db_queue *db_queue_open(const struct db_queue_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Puts an item into the queue, which leaves at the end of this turn of the loop. */
void db_queue_submit(struct db_queue *lane, struct db_queue_item *item, int64_t deadline_us);

/* For `send`: the first item that may leave now, or the first behind `after`; NULL: there is none.
 * It stays in the queue until it is taken. */
struct db_queue_item *db_queue_next(const struct db_queue *lane, const struct db_queue_item *after);
void db_queue_take(struct db_queue *lane, struct db_queue_item *item);

/* Puts an item that was taken back to its place: to leave with the next batch, or after a pause
 * that grows with each time. Once the lane closes it ends instead, and db_queue_requeue() also
 * ends an item that is overdue. */
void db_queue_requeue(struct db_queue *lane, struct db_queue_item *item);
void db_queue_retry(struct db_queue *lane, struct db_queue_item *item);

/* Sends what can be sent. The owner calls it when it is done with the answer to a batch. */
void db_queue_dispatch(struct db_queue *lane);

/* The session with the fewest batches in flight; NULL when none can take one. */
struct db_connection *db_queue_connection(const struct db_queue *lane);

/* Ends what queues and closes the sessions; batches in flight are reported as unknown first. */
void db_queue_close(struct db_queue *lane);

#endif
