/* The broker registry: this broker's registration and its view of the others.
 *
 * A broker is registered while a dedicated connection holds an advisory lock. A killed broker
 * therefore disappears immediately, and no heartbeat is needed. It writes its traffic counters only
 * when they change. The list is reloaded periodically and whenever a broker notifies that it has
 * joined or left. */
#ifndef PGCURSUS_CLUSTER_BROKER_REGISTRY_H
#define PGCURSUS_CLUSTER_BROKER_REGISTRY_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/placement.h"

struct arena;
struct control_statement;
struct database;
struct endpoint;
struct listener;
struct broker_registry;

struct broker_registry_options {
  const struct database *database;
  const char *broker_id;
  const struct endpoint *endpoints; /* a non-empty list that outlives the registry */
  const char *remote_storage_url;   /* likewise; NULL: none */
  struct listener *const *listener; /* points to NULL until clients are accepted */
  unsigned sessions;                /* PostgreSQL connections per broker */
};

/* Connects and registers. The connection does not affect the broker's readiness. */
struct broker_registry *broker_registry_open(const struct broker_registry_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

struct registration_list {
  size_t count;
  struct broker_registration *entries; /* ordered by id */
};

/* The brokers that have a listener with the name of `endpoint`, with that listener's address and
 * number. For NULL, all brokers with their first listener's. The result is a copy from the last
 * loaded list, and may be passed to another thread. */
struct registration_list broker_registry_list(const struct broker_registry *registry,
                                              const struct endpoint *endpoint, struct arena *arena);

/* True once the broker has its numeric Kafka id, or has failed to register. */
bool broker_registry_is_settled(const struct broker_registry *registry);

/* The numeric id of the advertised address of one of this broker's endpoints; 0 until it is known.
 */
int32_t broker_registry_own_number(const struct broker_registry *registry,
                                   const struct endpoint *endpoint);

/* The permanent, random cluster id (KIP-78), as bytes and as URL-safe text. */
struct cluster_identity {
  uint8_t bytes[16];
  char text[23];
};
const struct cluster_identity *broker_registry_cluster(const struct broker_registry *registry);

/* The copies that count for min.insync.replicas, as of the last loaded list; 0 until it is known.
 */
int32_t broker_registry_durable_copies(const struct broker_registry *registry);

/* True if another broker is alive, or if that is unknown. */
bool broker_registry_has_others(const struct broker_registry *registry);

/* True if this broker has the lowest ID of the live brokers in the cached list. */
bool broker_registry_is_first(const struct broker_registry *registry);

/* The most PostgreSQL connections that the live brokers may open, if all have this broker's limit.
 */
unsigned broker_registry_max_sessions(const struct broker_registry *registry);

/* True if these would take most of the `connections` that PostgreSQL allows. */
bool broker_registry_lacks_headroom(const struct broker_registry *registry, int connections);

/* Schedules a reload of the list after a broker has joined or left. */
void broker_registry_refresh(struct broker_registry *registry);

/* Deregisters this broker permanently, so that clients are directed to the others. */
void broker_registry_leave(struct broker_registry *registry);

/* True once broker_registry_leave() has completed. Also true if PostgreSQL is unreachable, since
 * the registration ends with the connection. */
bool broker_registry_has_left(const struct broker_registry *registry);

void broker_registry_close(struct broker_registry *registry);

/* Lists all registered brokers, with the address of the listener named $1 or, if a broker has no
 * such listener, of its first. registration_list_read() decodes the result; its strings point into
 * the rows. */
extern const struct control_statement broker_registry_query;
struct registration_list registration_list_read(const PGresult *rows, struct arena *arena);

#endif
