/* A connection's requests: when the next one begins, when its answer leaves, and what ends the
 * connection. Knows requests, not bytes: those are the protocol's.
 *
 * In the way of a request stand, in this order: output that the client does not take, a node that
 * stops, requests before it that it may not overlap, bytes that have not arrived, and memory. */
#ifndef PGCURSUS_SERVER_CLIENT_H
#define PGCURSUS_SERVER_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <ev.h>

#include "auth/quotas.h"
#include "base/buffer.h"
#include "server/front_end.h"

struct connection;
struct request;

enum client_state {
  CLIENT_GREETING, /* the protocol has not agreed with it yet, see client_greeted() */
  CLIENT_OPEN,     /* between requests, or with some in progress */
  CLIENT_PUSHED,   /* a push has the connection */
  CLIENT_ENDING,   /* what has been written still leaves */
};

struct client {
  struct front_end *front_end;
  struct connection *connection; /* NULL: closed, or it never had one */
  const char *peer; /* "address:port" of a client that comes without a connection, as by HTTP */
  enum client_state state;
  char *principal;              /* whom it acts as, or NULL: nobody */
  bool has_lost_user;           /* who is called so by now is somebody else */
  struct next_request expected; /* as the protocol has last seen it */
  /* private to client.c */
  struct request *requests; /* in progress, or answered and behind one that is not; in order */
  unsigned request_count;
  struct client_push *pushes; /* one that has taken over, or those beside requests */
  bool is_processing;         /* what comes to an end meanwhile is looked after there */
  bool has_ended;             /* it sends no more */
  bool is_receiving;          /* the deadline in force is that of a request's arrival */
  bool is_held_back;          /* by a quota, until the timer ends */
  bool owes_drained;          /* pushes are told after that */
  ev_timer release;
  struct client *prev, *next;
};

enum push_event {
  PUSH_DRAINED, /* what has been written has left the node: more may be */
  PUSH_STOP,    /* the node stops: end the push */
  PUSH_DENIED,  /* users have changed, and the client may not have this any more: end the push */
  PUSH_CLOSED,  /* the connection is gone; the client must not be used any more */
};

/* Something that writes to the client by itself: beside its requests or, once it has taken the
 * connection over, in their place. What comes in is then dropped. Its owner embeds this. */
struct client_push {
  unsigned permissions; /* that it takes */
  void (*on_event)(struct client_push *push, enum push_event event);
  struct client_push *prev, *next; /* private to client.c */
};

/* The protocol has agreed with the client on how to speak: the time of the handshake is over.
 * Called from the protocol's begin(), or when it takes a first request without a greeting. */
void client_greeted(struct client *client);

/* Closes, with a line that says why; what has been answered already still reaches the client.
 * `reason` is static text. */
void client_cut_off(struct client *client, const char *reason);

/* From now on the client acts as this principal. A client that has gone (NULL) is ignored. */
void client_set_principal(struct client *client, const char *principal);

/* "address:port" of the client; "gone" for NULL. */
const char *client_peer(const struct client *client);

/* Begins a push beside the client's requests, and ends one. A client that has any is not idle. */
void client_add_push(struct client *client, struct client_push *push);
void client_remove_push(struct client *client, struct client_push *push);

/* Ends the request without an answer and gives its connection to the push. The client must be there
 * and have no other push. A peer that takes nothing for `write_timeout_ms` is cut off. The push may
 * be told of its end before this returns. */
void client_take_over(struct request *request, struct client_push *push, int64_t write_timeout_ms);

/* Takes the bytes of a push; PUSH_DRAINED follows once they are written. */
void client_write(struct client *client, struct buffer *bytes);
size_t client_pending(const struct client *client);

/* Ends the push that has taken over: writes the last bytes and closes the connection within
 * `grace_ms`. It is told nothing any more. */
void client_end_take_over(struct client *client, struct buffer *bytes, int64_t grace_ms,
                          const char *reason);

/* Counts bytes against the client's quota. While it has to wait, none of its requests begins and no
 * push is told to go on. Returns for how many milliseconds. */
int32_t client_meter(struct client *client, enum quota_direction direction, struct slice client_id,
                     size_t bytes);

/* private to front/ */

/* Takes a connection that begins with the protocol's bytes; the context is its front end. */
void client_accept(struct connection *connection, void *front_end);
/* A request's answer is there, or it only waits from now on. */
void client_go_on(struct client *client);
/* The node stops. */
void client_stop(struct client *client);
/* Users have changed: ends its waits when it may not do any more what it waits for. */
void client_check_rights(struct client *client);

#endif
