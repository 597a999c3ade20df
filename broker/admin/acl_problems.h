/* Tells why an ACL entry has no effect on the user that it names. */
#ifndef PGCURSUS_ADMIN_ACL_PROBLEMS_H
#define PGCURSUS_ADMIN_ACL_PROBLEMS_H

#include "auth/acls.h"
#include "server/request.h"

/* Returns the reason, in the request's arena, or NULL. The entry need not be stored. The SQL
 * function entry_problem() has the reasons that concern database roles or every principal. */
const char *acl_find_problem(struct request *request, const struct acl_entry *entry);

#endif
