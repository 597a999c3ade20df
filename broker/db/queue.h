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
struct lane;

/* First in whatever queues. */
struct lane_item {
  int64_t deadline_us; /* monotonic */
  /* private to db/queue.c */
  struct lane_item *prev, *next;
  uint64_t arrival;
  int64_t not_before_us;
  unsigned attempts;
};

enum lane_end {
  LANE_OVERDUE,     /* the item's time ran out */
  LANE_UNAVAILABLE, /* nobody can be asked: PostgreSQL is away, or the node stops */
};

struct lane_options {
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
  void (*end)(void *owner, struct lane_item *item, enum lane_end end, const char *reason);
  void *owner;
};

/* Starts connecting. The node is ready only while all the sessions are. */
struct lane *lane_open(const struct lane_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Puts an item into the queue, which leaves at the end of this turn of the loop. */
void lane_submit(struct lane *lane, struct lane_item *item, int64_t deadline_us);

/* For `send`: the first item that may leave now, or the first behind `after`; NULL: there is none.
 * It stays in the queue until it is taken. */
struct lane_item *lane_next(const struct lane *lane, const struct lane_item *after);
void lane_take(struct lane *lane, struct lane_item *item);

/* Puts an item that was taken back to its place: to leave with the next batch, or after a pause
 * that grows with each time. Once the lane closes it ends instead, and lane_put_back() also
 * ends an item that is overdue. */
void lane_put_back(struct lane *lane, struct lane_item *item);
void lane_retry(struct lane *lane, struct lane_item *item);

/* Sends what can be sent. The owner calls it when it is done with the answer to a batch. */
void lane_proceed(struct lane *lane);

/* The session with the fewest batches in flight; NULL when none can take one. */
struct db_connection *lane_session(const struct lane *lane);

/* Ends what queues and closes the sessions; batches in flight are reported as unknown first. */
void lane_close(struct lane *lane);

#endif
