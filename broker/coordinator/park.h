/* Requests that wait for their group: for others to join, for its leader, or for work. They may
 * wait for minutes, longer than any request to PostgreSQL, and on whatever node; so they ask again
 * whenever the group has changed, and now and then. */
#ifndef PGCURSUS_COORDINATOR_PARK_H
#define PGCURSUS_COORDINATOR_PARK_H

#include <ev.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct request;

struct parked {
  struct request *request;
  struct slice group;
  /* Asks PostgreSQL how things stand, and then calls parked_wait() or answers. */
  void (*ask)(struct request *request);
  /* The node stops, or the client has gone: answers now. */
  void (*give_up)(struct request *request);
  /* private to park.c */
  ev_timer timer;
  bool is_asking;
  bool has_news; /* the group has changed since PostgreSQL was asked */
  bool is_given_up;
  struct parked *prev, *next;
};

/* Asks for the first time. Set the first part, and leave the rest zero. The request's `state` is
 * this struct. */
void parked_begin(struct parked *parked);

/* PostgreSQL says that there is nothing to tell yet. */
void parked_wait(struct parked *parked, int64_t wait_ms);

/* Something has happened that it waits for: asks again. */
void parked_wake(struct parked *parked);

/* To be called before the request is answered. */
void parked_end(struct parked *parked);

/* News of a group, for the table of those who want to hear them. */
void parked_on_news(void *front_end, const char *group);

#endif
