/* A CRS2 client connection: negotiation and framing. Request ordering is in server/client.c. */
#ifndef PGCURSUS_PROTOCOL_CRS2_SESSION_H
#define PGCURSUS_PROTOCOL_CRS2_SESSION_H

#include "protocol/crs2/trailing_login.h"
#include "server/client.h"

struct positions;
struct session;

/* Returns the connection's principal, or NULL. */
const char *session_principal(const struct session *session);

/* Returns the connection's consumer positions. */
struct positions *session_positions(struct session *session);

/* Remembers a successful AUTH for the connection's later calls, unless `session` is NULL. */
void session_set_login(struct session *session, struct trailing_login login);

#endif
