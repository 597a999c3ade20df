/* Authentication and authorization of CRS2 commands
 * (docs/reference/crs2.md#authentication-and-authorization), on top of server/access.h. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AUTH_H
#define PGCURSUS_PROTOCOL_CRS2_AUTH_H

#include "base/slice.h"

struct call;

/* Authenticates and authorizes the call, then calls `proceed`, possibly asynchronously. On failure,
 * responds with an error instead. */
void auth_check(struct call *call, void (*proceed)(struct call *call));

/* Verifies a user name and password. On success, sets the connection's principal and calls
 * `proceed`, possibly before returning. On failure, responds with an error. */
void auth_login(struct call *call, struct slice principal, struct slice token,
                void (*proceed)(struct call *call));

#endif
