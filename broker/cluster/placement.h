/* Assigns partitions and groups to brokers by rendezvous hashing, so that a broker joining or
 * leaving moves little more than its own share. This only improves locality: any broker can serve
 * any request. Pure functions. */
#ifndef PGCURSUS_CLUSTER_PLACEMENT_H
#define PGCURSUS_CLUSTER_PLACEMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct broker_registration {
  const char *id;
  const char *address;  /* advertised "host:port" */
  const char *listener; /* the name of the listener with that address; may be NULL */
  int64_t started_at;   /* Unix microseconds */
  int64_t last_seen;    /* likewise */
  int32_t number;       /* permanent numeric id for this address, starting at 1 */
  bool is_alive;
};

/* Chooses a live broker for a key; NULL if there is none. The result depends only on the set of
 * live brokers, so all brokers agree on it. */
const struct broker_registration *placement_choose(const struct broker_registration *brokers,
                                                   size_t count, struct slice key);

/* Chooses a partition's leader. The elected broker `preferred` (may be empty) wins while it is
 * alive. With N live brokers, the first N partitions of a topic have different leaders. */
const struct broker_registration *placement_leader(const struct broker_registration *brokers,
                                                   size_t count, struct slice topic,
                                                   int32_t partition, struct slice preferred);

const struct broker_registration *placement_find(const struct broker_registration *brokers,
                                                 size_t count, struct slice id);

#endif
