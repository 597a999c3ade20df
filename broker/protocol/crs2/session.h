/* A CRS2 client connection: negotiation and framing. Request ordering is in server/client.c. */
#ifndef PGCURSUS_PROTOCOL_CRS2_SESSION_H
#define PGCURSUS_PROTOCOL_CRS2_SESSION_H

#include "server/client.h"

struct positions;
struct session;

/* Returns the connection's principal, or NULL. */
const char *session_principal(const struct session *session);

/* Returns the connection's consumer positions. */
struct positions *session_positions(struct session *session);

#endif
