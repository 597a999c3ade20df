/* Logins with a bearer token, for all protocols. auth/oauth.h verifies the token. */
#ifndef PGCURSUS_SERVER_BEARER_H
#define PGCURSUS_SERVER_BEARER_H

#include "server/access.h"

/* Like access_login(). On success the request has an IDENTITY_OAUTH identity that expires with the
 * token. ACCESS_LOGIN_FAILED has a static `reason` that the client may see. `authorization_id` is
 * that of SASL, or empty. The slices must stay valid until `on_done`. */
void bearer_login(struct request *request, struct slice token, struct slice authorization_id,
                  access_done *on_done);

#endif
