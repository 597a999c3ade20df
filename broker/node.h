/* A running broker: all components, opened in dependency order. */
#ifndef PGCURSUS_NODE_H
#define PGCURSUS_NODE_H

#include "config/config.h"

struct ev_loop;
struct node;
struct protocol;

/* The supported protocols (server/front_end.h), NULL-terminated. Defined in protocols.c. */
extern const struct protocol *const node_protocols[];

/* Opens all components and takes ownership of `config`. On failure logs the reason and returns
 * NULL. */
struct node *node_open(struct ev_loop *loop, struct config *config)
    __attribute__((warn_unused_result));

/* Stops accepting and lets requests in progress finish, within the drain timeout; then breaks the
 * loop. */
void node_drain(struct node *node);

/* Reloads the configuration. */
void node_reload(struct node *node);

/* Closes and frees everything. The event loop must have stopped. */
void node_close(struct node *node);

#endif
