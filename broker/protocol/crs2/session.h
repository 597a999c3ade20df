/* One client connection speaking CRS2: negotiation, then frames in and frames out. Their order is
 * front/client's business. */
#ifndef PGCURSUS_PROTOCOL_CRS2_SESSION_H
#define PGCURSUS_PROTOCOL_CRS2_SESSION_H

#include "server/client.h"

struct positions;
struct session;

/* The principal that the connection acts as, or NULL. */
const char *session_principal(const struct session *session);

/* How far this connection has delivered to consumers. */
struct positions *session_positions(struct session *session);

#endif
