/* In-memory copy of the acl_entries table. ACLs apply in addition to user permissions and topic
 * policies, and are evaluated for every request.
 *
 * A resource without entries is governed by permissions and policies alone. Once it has an entry,
 * only principals with a matching ALLOW entry have access. */
#ifndef PGCURSUS_AUTH_ACLS_H
#define PGCURSUS_AUTH_ACLS_H

#include <stdbool.h>

#include "auth/table_cache.h"
#include "base/slice.h"

struct acls;

enum acl_resource {
  ACL_TOPIC,
  ACL_GROUP,
  ACL_CLUSTER,
  ACL_TRANSACTIONAL_ID,
  ACL_DELEGATION_TOKEN,
  ACL_RESOURCES
};

enum acl_operation {
  ACL_ALL, /* in an entry: matches every operation */
  ACL_READ,
  ACL_WRITE,
  ACL_CREATE,
  ACL_DELETE,
  ACL_ALTER,
  ACL_DESCRIBE, /* implied by an ALLOW of any operation above */
  ACL_CLUSTER_ACTION,
  ACL_DESCRIBE_CONFIGS,
  ACL_ALTER_CONFIGS,
  ACL_IDEMPOTENT_WRITE,
  ACL_OPERATIONS
};

/* The names stored in the table, indexed by the enums. */
extern const char *const acl_resource_words[ACL_RESOURCES];
extern const char *const acl_operation_words[ACL_OPERATIONS];

enum acl_verdict { ACL_NO_ENTRY, ACL_ALLOWS, ACL_DENIES };

struct acls_options {
  struct ev_loop *loop;
  struct control *control;
  void (*on_change)(void *owner); /* called after each reload */
  void *owner;
};

struct acls *acls_open(const struct acls_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Loads or reloads the entries. */
void acls_read(struct acls *acls);
/* True once the entries are loaded, or if `acls` is NULL. */
bool acls_are_read(const struct acls *acls);
void acls_set_listening(struct acls *acls, bool listening);

/* See table_cache_wait(). */
void acls_wait_until_read(struct acls *acls, struct table_wait *wait);

/* Evaluates the entries for a principal (NULL: anonymous) at an address. If the address is empty,
 * host-specific entries apply only if they allow. Returns ACL_NO_ENTRY if `acls` is NULL. */
enum acl_verdict acls_evaluate(const struct acls *acls, enum acl_resource resource,
                               struct slice name, enum acl_operation operation,
                               const char *principal, struct slice address);

/* Call acls_stop() before closing `control` and acls_close() after. Both accept NULL. */
void acls_stop(struct acls *acls);
void acls_close(struct acls *acls);

#endif
