/* Authentication and authorization of CRS2 commands
 * (docs/reference/crs2.md#authentication-and-authorization), on top of server/access.h. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AUTH_H
#define PGCURSUS_PROTOCOL_CRS2_AUTH_H

#include "admin/topic_definitions.h"
#include "base/slice.h"

struct call;

/* Authenticates and authorizes the call, then calls `proceed`, possibly asynchronously. On failure,
 * responds with an error instead. */
void auth_check(struct call *call, void (*proceed)(struct call *call));

/* Verifies a user name and password. On success, sets the connection's principal and calls
 * `proceed`, possibly before returning. On failure, responds with an error. */
void auth_login(struct call *call, struct slice principal, struct slice token,
                void (*proceed)(struct call *call));

/* Returns the topics in the result of topic_admin_list() that match a pattern. It omits those that
 * ACLs hide from the client, because an error would reveal their names one character at a time. The
 * caller checks their policies. */
struct listed_topics auth_match_topics(struct call *call, const struct control_result *result,
                                       struct slice pattern) __attribute__((warn_unused_result));

/* Fails a call with NOT_AUTHORIZED_FOR_TOPIC. `group` may be empty. */
void auth_fail_topic(struct call *call, struct slice topic, struct slice group);

#endif
