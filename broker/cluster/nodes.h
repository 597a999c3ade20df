/* The broker registry: this broker's registration and its view of the others.
 *
 * A broker is registered while a dedicated connection holds an advisory lock. A killed broker
 * therefore disappears immediately, and no heartbeat is written. The list is reloaded periodically
 * and whenever a broker notifies that it has joined or left. */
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
  const char *address; /* advertised "host:port" */
  unsigned sessions;   /* PostgreSQL connections per broker */
};

/* Connects and registers. The connection does not affect the broker's readiness. */
struct nodes *nodes_open(const struct nodes_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

struct node_list {
  size_t count;
  struct node_entry *entries; /* ordered by id */
};

/* A copy of the last loaded list, which may be passed to another thread. */
struct node_list nodes_list(const struct nodes *nodes, struct arena *arena);

/* True once the broker has its numeric Kafka id, or has failed to register. */
bool nodes_is_settled(const struct nodes *nodes);

/* The numeric id of this broker's advertised address; 0 until it is known. */
int32_t nodes_own_number(const struct nodes *nodes);

/* The permanent, random cluster id (KIP-78), as bytes and as URL-safe text. */
struct cluster_identity {
  uint8_t bytes[16];
  char text[23];
};
const struct cluster_identity *nodes_cluster(const struct nodes *nodes);

/* True if another broker is alive, or if that is unknown. */
bool nodes_has_others(const struct nodes *nodes);

/* Schedules a reload of the list after a broker has joined or left. */
void nodes_refresh(struct nodes *nodes);

/* Deregisters this broker permanently, so that clients are directed to the others. */
void nodes_leave(struct nodes *nodes);

/* True once nodes_leave() has completed. Also true if PostgreSQL is unreachable, since the
 * registration ends with the connection. */
bool nodes_has_left(const struct nodes *nodes);

void nodes_close(struct nodes *nodes);

/* Lists the registered brokers. node_list_read() decodes the result; its strings point into the
 * rows. */
extern const struct control_statement nodes_registered;
struct node_list node_list_read(const PGresult *rows, struct arena *arena);

#endif
