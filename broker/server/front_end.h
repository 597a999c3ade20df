/* A front end: a protocol as one node speaks it. What a protocol has to say about itself is its
 * `struct protocol`; what its clients share is its `struct front_end`, which begins with the parts
 * of the node that a protocol may use.
 *
 * A protocol's own structs begin with those declared in front/ (C with anonymous members, see the
 * Makefile): its front end with `struct front_end`, its sessions with `struct client`, its requests
 * with `struct request`. */
#ifndef PGCURSUS_SERVER_FRONT_END_H
#define PGCURSUS_SERVER_FRONT_END_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "server/sniff.h"

struct acls;
struct announce;
struct append;
struct bucket_changes;
struct bucket_lookups;
struct bucket_news;
struct client;
struct connection;
struct control;
struct ev_loop;
struct follow_node;
struct group_topics;
struct heartbeats;
struct memory_budget;
struct nodes;
struct offset_commits;
struct offset_lookups;
struct parked;
struct quotas;
struct request;
struct survey;
struct tail_cache;
struct topics;
struct users;
struct wake;
struct worker_pool;

/* Of a node, for its front ends. */
struct parts {
  struct ev_loop *loop;
  struct config *config; /* the one in force; replaced on reload */
  struct acls *acls;
  struct announce *announce;
  struct append *append;
  struct bucket_changes *bucket_changes; /* writes what key-value buckets have */
  struct bucket_lookups *bucket_lookups; /* ... and reads it */
  struct bucket_news *bucket_news;       /* ... and what has changed */
  struct control *control;
  struct group_topics *group_topics;
  struct heartbeats *heartbeats;
  struct nodes *nodes;
  struct offset_commits *offset_commits; /* writes where groups stand */
  struct offset_lookups *offset_lookups; /* ... and reads it */
  const struct follow_node *follow;
  struct quotas *quotas;
  struct survey *survey;
  struct tail_cache *cache;
  struct topics *topics;
  struct users *users;
  struct wake *wake;
  struct worker_pool *workers;
  struct worker_pool *schema_workers; /* for parsing and comparing schemas */
  struct memory_budget *budget;
  const char *advertised; /* "host:port" told to clients */
  const char *node_id;
};

struct front_end {
  struct parts; /* first */
  const struct protocol *protocol;
  /* Requests in progress, also of clients that have gone. A protocol counts here what else must
   * have ended before the node may stop. */
  unsigned unfinished;
  /* private to front/ */
  struct client *clients;
  struct parked *parked; /* requests that wait for their group, see park.h */
  bool is_draining;
  struct front_end *next;
};

/* How requests of one client share its connection. */
enum request_order {
  REQUEST_ALONE,    /* begins when those before it are answered; the next one waits for it */
  REQUEST_IN_ORDER, /* in progress beside its like; answers leave in the order of the requests */
  REQUEST_AS_READY, /* likewise; each answer leaves when it is there */
};

/* The next request of a client, as far as its first bytes tell. */
struct next_request {
  const char *refusal; /* static text: this is no request, and nothing can be that follows */
  size_t length;       /* unread bytes that it takes to know it or, once it is known, to begin it */
  size_t memory;       /* bytes that it will hold, about */
  enum request_order order;
  bool begins_last; /* when those before it are answered, but for such as only wait */
  bool is_known;
};

/* What a node announces, or PostgreSQL in its name: a word, and the rest of the text. A table of
 * these ends with a row without a word. */
struct news {
  const char *word;
  void (*on_news)(void *owner, const char *rest);
};

/* Those without a comment that says so may not be NULL. */
struct protocol {
  /* A connection's first bytes: these, or the length of the first request, up to a limit. */
  char magic[SNIFF_LENGTH + 1];
  uint32_t longest_first;
  size_t front_end_size, client_size;

  /* For the front end. May be NULL. */
  const struct news *news;

  /* Looks at the unread input. It may take what it has understood, a header perhaps, and keep that
   * until the request begins: then a large body lies alone and is handed over without a copy. */
  void (*look)(struct client *client, struct next_request *next);
  /* The request that was last looked at is there: takes it off the input and begins it
   * (server/request.h), or answers at once (server/client.h). */
  void (*begin)(struct client *client);
  /* Frees what the protocol holds beside the struct. May be NULL. */
  void (*free_client)(struct client *client);
  void (*free_request)(struct request *request);
};

/* Of one node. Zeroed until it is open. */
struct front_ends {
  struct sniff sniff; /* the context of sniff_accept(), for the listener */
  struct front_end *first;
  struct sniff_protocol *doors; /* one for each */
};

/* One for each protocol; their list ends with NULL. */
void front_ends_open(struct front_ends *front_ends, const struct protocol *const protocols[],
                     const struct parts *parts);
/* Every connection must be closed. */
void front_ends_close(struct front_ends *front_ends);

void front_ends_set_config(struct front_ends *front_ends, struct config *config);

/* Tells those whose table has the word that `text` begins with. */
void news_tell(const struct news *news, void *owner, const char *text);
void front_ends_tell(struct front_ends *front_ends, const char *text);

/* Users have changed: ends the waits of those who may not do any more what they wait for. Their
 * next requests are refused. */
void front_ends_check_users(struct front_ends *front_ends);

/* Lets requests in progress finish, ends waits, and closes each connection as soon as it has
 * nothing left to answer. */
void front_ends_drain(struct front_ends *front_ends);

/* True when nothing is in progress and nobody is connected. */
bool front_ends_are_idle(const struct front_ends *front_ends);

#endif
