/* What requests about key-value buckets and object stores share: names and rights. */
#ifndef PGCURSUS_PROTOCOL_SRWV_STORES_H
#define PGCURSUS_PROTOCOL_SRWV_STORES_H

#include "auth/acls.h"
#include "protocol/srwv/srwv.h"

/* Text that PostgreSQL takes, and not empty. */
bool srwv_is_text(struct slice name);

/* Whether the client may do this with what has such a name: ACLs know it as a topic with `prefix`
 * before that. */
bool srwv_may_use(struct srwv_call *call, const char *prefix, struct slice name,
                  enum acl_operation operation);

/* The same for a bucket that a request names, and whether a key can be one (a key without data: the
 * request names none). False: the request has been refused. */
bool srwv_kv_check(struct srwv_call *call, struct slice bucket, struct slice key,
                   enum acl_operation operation);

#endif
