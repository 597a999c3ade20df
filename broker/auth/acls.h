/* What acl_entries say: who may, or may not, do what with a resource, beside permissions and the
 * policies of topics. All of it is in memory, as it is asked for every request.
 *
 * A resource about which there is no entry is left to permissions and policies. One entry closes it
 * to everybody whom none lets in. */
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
  ACL_ALL, /* of an entry: whatever is asked */
  ACL_READ,
  ACL_WRITE,
  ACL_CREATE,
  ACL_DELETE,
  ACL_ALTER,
  ACL_DESCRIBE, /* whoever is let in by an entry above may do it too */
  ACL_CLUSTER_ACTION,
  ACL_DESCRIBE_CONFIGS,
  ACL_ALTER_CONFIGS,
  ACL_IDEMPOTENT_WRITE,
  ACL_OPERATIONS
};

/* The words of the table, in the order of the enumerations. */
extern const char *const acl_resource_words[ACL_RESOURCES];
extern const char *const acl_operation_words[ACL_OPERATIONS];

enum acl_verdict { ACL_SILENT, ACL_ALLOWS, ACL_DENIES };

struct acls_options {
  struct ev_loop *loop;
  struct control *control;
  void (*on_change)(void *owner); /* they have been read */
  void *owner;
};

struct acls *acls_open(const struct acls_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Reads the entries (again). */
void acls_read(struct acls *acls);
/* True once they have been read; also without any (NULL). */
bool acls_are_read(const struct acls *acls);
void acls_set_listening(struct acls *acls, bool listening);

/* See table_copy_wait(). */
void acls_wait_until_read(struct acls *acls, struct table_wait *wait);

/* What is said of a principal (NULL: nobody) at an address. Without an address, entries for a
 * single one count when they let in. No entries (NULL) say nothing. */
enum acl_verdict acls_judge(const struct acls *acls, enum acl_resource resource, struct slice name,
                            enum acl_operation operation, const char *principal,
                            struct slice address);

/* acls_stop() before `control` is closed, acls_close() after; NULL is fine. */
void acls_stop(struct acls *acls);
void acls_close(struct acls *acls);

#endif
