/* Who may do what, in CRS2's words: inline authentication, permissions, topic policy. The rules are
 * front/access's. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AUTH_H
#define PGCURSUS_PROTOCOL_CRS2_AUTH_H

#include "base/slice.h"

struct call;

/* Makes the checks in order and then calls `proceed`, at once or, when a topic's policy must be
 * read first, later. A refused call is answered here. */
void auth_check(struct call *call, void (*proceed)(struct call *call));

/* Checks a principal and token against the users. On success the connection acts as that principal
 * and `proceed` is called, perhaps before this returns; a refused call is answered here. */
void auth_login(struct call *call, struct slice principal, struct slice token,
                void (*proceed)(struct call *call));

#endif
