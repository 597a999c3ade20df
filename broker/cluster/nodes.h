/* The registry of nodes as this one sees it, and this node's own place in it.
 *
 * A node is registered while a session of its own holds an advisory lock, so one that is killed is
 * gone at once and nothing is written to stay alive. The list is read again every REFRESH (nodes.c)
 * and whenever a node says that it has come or gone. */
#ifndef PGCURSUS_CLUSTER_NODES_H
#define PGCURSUS_CLUSTER_NODES_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/placement.h"

struct arena;
struct control_statement;
struct database;
struct nodes;

struct nodes_options {
  const struct database *database;
  const char *node_id;
  const char *address; /* "host:port" that clients are told */
  unsigned sessions;   /* with PostgreSQL that a node has */
};

/* Starts connecting and registers when connected. The session does not count for the node's
 * readiness. */
struct nodes *nodes_open(const struct nodes_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

struct node_list {
  size_t count;
  struct node_entry *entries; /* ordered by id */
};

/* The registered nodes as last read: a copy, which another thread may look at. */
struct node_list nodes_list(const struct nodes *nodes, struct arena *arena);

/* True once the broker has its number, which Kafka's protocol needs, or has failed to register. */
bool nodes_is_settled(const struct nodes *nodes);

/* The number of this node's address; 0 until it is known. */
int32_t nodes_own_number(const struct nodes *nodes);

/* Who the cluster is, for ever: a random number, and the same as a text for URLs. */
struct cluster_identity {
  uint8_t bytes[16];
  char text[23];
};
const struct cluster_identity *nodes_cluster(const struct nodes *nodes);

/* True when another node is alive, and also when that is not known. */
bool nodes_has_others(const struct nodes *nodes);

/* A node has come or gone: reads the list soon. */
void nodes_refresh(struct nodes *nodes);

/* Gives up this node's registration, for good: clients are sent elsewhere. */
void nodes_leave(struct nodes *nodes);

/* After nodes_leave(): nothing is left to wait for. Also when PostgreSQL cannot be reached: the
 * registration then ends with the session. */
bool nodes_has_left(const struct nodes *nodes);

void nodes_close(struct nodes *nodes);

/* The nodes as they are now, for node_list_read(), whose texts are the rows'. */
extern const struct control_statement nodes_registered;
struct node_list node_list_read(const PGresult *rows, struct arena *arena);

#endif
