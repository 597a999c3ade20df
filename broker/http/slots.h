/* The connections of an HTTP port, and the choice of which one gives way at a limit.
 *
 * Each activity has its own limit, so unauthenticated clients never occupy the slots of users. The
 * limits add up to less than the connection limit, which leaves connections for health checks.
 * Long polls do not count towards that limit. */
#ifndef PGCURSUS_HTTP_SLOTS_H
#define PGCURSUS_HTTP_SLOTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

struct exchange;

enum slot_activity {
  SLOT_IDLE,    /* waits for its client, and holds no request body beyond that of a login */
  SLOT_LOGIN,   /* an unauthenticated request waits for the broker */
  SLOT_UPLOAD,  /* the body of an authorized request is arriving */
  SLOT_WORKING, /* a user's request is being processed */
  SLOT_POLLING, /* a user's request waits for records; limited by http/api/long_poll.c */
};

/* The limit for each activity except SLOT_IDLE and SLOT_POLLING. */
enum { SLOTS_PER_ACTIVITY = 32 };

/* Embedded in the connection. */
struct slot {
  enum slot_activity activity;
  bool is_trusted;           /* has carried a user's request */
  bool is_pinned;            /* its request could not be cancelled */
  uint64_t network;          /* slot_network() of the client */
  uint64_t login;            /* hash of the user name, in SLOT_LOGIN and SLOT_WORKING */
  size_t unsent;             /* bytes of the response that is being sent */
  struct exchange *exchange; /* the current request, or NULL */
  struct slot *prev, *next;  /* utlist; least recently used first */
};

/* Identifies a client by its IPv4 address or its IPv6 /64. */
uint64_t slot_network(const struct sockaddr_storage *address);

unsigned slots_count(const struct slot *slots, enum slot_activity activity);

/* Chooses the request that gives way: the oldest one of the network that has most slots of this
 * activity, and within it of the user name that has most. Skips pinned slots. Returns NULL if there
 * is none. */
struct slot *slots_choose_request(struct slot *slots, enum slot_activity activity);

/* Chooses an idle connection to close in the same way. Trusted connections are chosen only if they
 * leave too few for new clients. Returns NULL if no connection is idle. */
struct slot *slots_choose_connection(struct slot *slots);

/* If untrusted connections hold more than `limit` bytes of responses, returns the least recently
 * used one that holds any and is not `spared`. Otherwise returns NULL. */
struct slot *slots_choose_slow_reader(struct slot *slots, size_t limit, const struct slot *spared);

#endif
