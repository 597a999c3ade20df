/* Lets the brokers of one installation share a listening address, and no others.
 *
 * SO_REUSEPORT alone admits every process of the same user, so a broker of another database would
 * silently get half of the clients. Asking the listener for its cluster ID does not help: it may
 * require TLS, a login or a PROXY header, and a restored copy has the ID of its original.
 *
 * Instead, each broker claims its addresses on its host, under the random incarnation that it also
 * registers in its database. An address in use is shared only if a live broker of this database has
 * claimed it. */
#ifndef PGCURSUS_CLUSTER_PORT_SHARING_H
#define PGCURSUS_CLUSTER_PORT_SHARING_H

#include <stdbool.h>
#include <stdint.h>

#include "net/acceptor.h"

/* Claims the acceptor's addresses until the process ends. */
void port_sharing_claim(const struct acceptor *acceptor, uint64_t incarnation);

/* The rule for listening sockets. It blocks on the database, so use it before the event loop runs.
 * `conninfo` must outlive it. */
struct socket_sharing port_sharing_rule(const char *conninfo);

#endif
