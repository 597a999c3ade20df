/* A front end is one broker's instance of a protocol. `struct protocol` describes the protocol.
 * `struct front_end` holds the state that its clients share, starting with the broker's services.
 *
 * A protocol extends `struct front_end`, `struct client` and `struct request` by embedding each as
 * the first member of its own struct. */
#ifndef PGCURSUS_SERVER_FRONT_END_H
#define PGCURSUS_SERVER_FRONT_END_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "server/sniff.h"

struct acls;
struct api_relay;
struct notifier;
struct append;
struct bucket_changes;
struct bucket_watch;
struct client;
struct control;
struct endpoint;
struct ev_loop;
struct fetcher_services;
struct group_topics;
struct heartbeats;
struct memory_budget;
struct broker_registry;
struct oauth;
struct offset_commits;
struct repeated_commits;
struct db_health;
struct db_lookups;
struct parked;
struct quotas;
struct request;
struct stats;
struct tail_cache;
struct telemetry;
struct topics;
struct users;
struct wake;
struct worker_pool;

/* The broker's services, as available to front ends. */
struct services {
  struct ev_loop *loop;
  struct config *config; /* current; replaced on reload */
  struct acls *acls;
  const struct api_relay *api_relay;
  struct notifier *notifier;
  struct append *append;
  struct bucket_changes *bucket_changes;
  struct db_lookups *bucket_lookups;
  struct bucket_watch *bucket_watch;
  struct control *control;
  struct group_topics *group_topics;
  const struct db_health *health;
  struct heartbeats *heartbeats;
  struct broker_registry *broker_registry;
  struct oauth *oauth; /* NULL: bearer tokens are not accepted */
  struct offset_commits *offset_commits;
  struct repeated_commits *repeated_commits;
  struct db_lookups *offset_lookups;
  const struct fetcher_services *fetcher;
  struct metrics_subscriptions *metrics_subscriptions;
  struct quotas *quotas;
  struct remote_storage *remote;
  struct standbys *standbys; /* NULL unless read_from_standbys is set */
  struct stats *stats;
  struct tail_cache *cache;
  struct telemetry *telemetry;
  struct topics *topics;
  struct users *users;
  struct wake *wake;
  struct worker_pool *workers;
  struct worker_pool *schema_workers; /* for schemas and regular expressions */
  struct memory_budget *budget;
  const struct endpoint *endpoints; /* a non-empty list; see net/endpoint.h */
  const char *broker_id;
};

struct front_end {
  struct services services;
  const struct protocol *protocol;
  /* The number of requests in progress, including those of disconnected clients. A protocol also
   * counts here any other work that must finish before shutdown. */
  unsigned unfinished;
  bool is_draining;
  /* private to server/ */
  struct client *clients;
  struct parked *parked; /* see group/park.h */
  struct front_end *next;
};

/* How requests of one client share its connection. */
enum request_order {
  REQUEST_ALONE,    /* runs with no other request in progress */
  REQUEST_IN_ORDER, /* pipelined with its kind; responses are sent in request order */
  REQUEST_AS_READY, /* pipelined with its kind; responses are sent when ready */
};

/* A client's next request, as far as its first bytes describe it. */
struct next_request {
  const char *error;   /* static text; the input is invalid and the connection must close */
  size_t length;       /* input bytes needed to identify it or, if `is_known`, to start it */
  size_t plain_length; /* its declared size after decompression; 0 if it is not compressed */
  size_t memory;       /* estimated bytes that it will hold */
  enum request_order order;
  bool begins_last; /* starts after all earlier requests have finished or are waiting */
  bool is_known;
};

/* Handles the control notifications whose payload starts with `word`. A table of handlers ends with
 * a NULL word. */
struct notification_handler {
  const char *word;
  void (*on_notification)(void *owner, const char *rest);
};

/* Members are required unless stated otherwise. */
struct protocol {
  const char *name; /* for the audit log */
  /* A connection starts with this magic, or with a request length of at most max_first_length. */
  char magic[SNIFF_LENGTH + 1];
  uint32_t max_first_length;
  size_t front_end_size, client_size;

  /* Handlers, called with the front end as owner. May be NULL. */
  const struct notification_handler *notifications;

  /* Inspects the unread input. It may consume a header and keep it until begin(), so that a large
   * body is alone in the buffer and can be moved without copying. */
  void (*peek)(struct client *client, struct next_request *next);
  /* Consumes the request that peek() described, and starts it (server/request.h) or responds
   * directly (server/client.h). */
  void (*begin)(struct client *client);
  /* For a connection above a limit. Without it, such a connection is just closed. */
  sniff_explainer *explain_rejection;
  /* These free the members that the protocol has added. Only free_request is required. */
  void (*free_front_end)(struct front_end *front_end);
  void (*free_client)(struct client *client);
  void (*free_request)(struct request *request);
};

/* All front ends of a broker. Zeroed until opened. */
struct front_ends {
  struct sniff sniff; /* the context of sniff_accept(), for the listener */
  struct front_end *first;
  struct sniff_protocol *signatures; /* one per front end */
};

/* Opens a front end for each protocol in the NULL-terminated list. */
void front_ends_open(struct front_ends *front_ends, const struct protocol *const protocols[],
                     const struct services *services);
/* Every connection must be closed. */
void front_ends_close(struct front_ends *front_ends);

void front_ends_set_config(struct front_ends *front_ends, struct config *config);

/* Calls the handlers for the first word of `text`. */
void notification_dispatch(const struct notification_handler *notifications, void *owner,
                           const char *text);
void front_ends_notify(struct front_ends *front_ends, const char *text);

/* After users have changed, cancels the waits and pushes that are no longer permitted. */
void front_ends_check_users(struct front_ends *front_ends);

/* Lets running requests finish, cancels waits, and closes each connection once it has no pending
 * response. Must be repeated, for the clients that have `outlives_drain_until_us`. */
void front_ends_drain(struct front_ends *front_ends);

/* True if there are no requests in progress and no connections. */
bool front_ends_are_idle(const struct front_ends *front_ends);

#endif
