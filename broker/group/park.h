/* Delayed ("parked") requests that wait on a group: for members to join, for the leader's
 * assignment, or for records to acquire. The wait can take minutes, and the awaited event can
 * happen on any broker. The request therefore repeats its query on each group notification and on a
 * timer. */
#ifndef PGCURSUS_GROUP_PARK_H
#define PGCURSUS_GROUP_PARK_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct request;

struct parked {
  struct request *request;
  struct slice group;
  /* Queries the group's state, then responds or calls parked_wait(). It must not respond before it
   * returns. */
  void (*query)(struct request *request);
  /* Responds immediately, on shutdown or client disconnect. */
  void (*cancel)(struct request *request);
  /* private to park.c */
  ev_timer timer;
  bool is_querying;
  bool is_notified; /* the group changed since the query was sent */
  bool is_cancelled;
  struct parked *prev, *next;
};

/* Runs the first query. The private members must be zero, and the request's `state` must already
 * point to this struct. */
void parked_begin(struct parked *parked);

/* Waits for a notification, or at most `wait_ms`, before the next query. The request does not end
 * before this returns, even if it has been cancelled. */
void parked_wait(struct parked *parked, int64_t wait_ms);

/* Repeats the query now, unless the request has been cancelled. */
void parked_wake(struct parked *parked);

/* Ends the wait. Must be called before responding. */
void parked_end(struct parked *parked);

/* The notification_handler for group changes. An empty name stands for all groups. */
void parked_on_notification(void *front_end, const char *group);

#endif
