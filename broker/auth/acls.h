/* In-memory copy of the acl_entries table, and Kafka's rules for matching entries.
 * auth/authorizer.h combines the result with permissions and topic policies. */
#ifndef PGCURSUS_AUTH_ACLS_H
#define PGCURSUS_AUTH_ACLS_H

#include <stdbool.h>

#include "auth/table_cache.h"
#include "base/slice.h"

struct acls;

/* The only resource of type ACL_CLUSTER. */
#define ACL_CLUSTER_NAME "kafka-cluster"
/* In bytes; the table enforces it. */
#define ACL_MAX_NAME_LENGTH 1000

enum acl_resource {
  ACL_TOPIC,
  ACL_GROUP,
  ACL_CLUSTER,
  ACL_TRANSACTIONAL_ID,
  ACL_DELEGATION_TOKEN,
  ACL_USER, /* named User:NAME (KIP-373) */
  ACL_RESOURCES
};

enum acl_operation {
  ACL_ALL, /* in an entry: matches every operation */
  ACL_READ,
  ACL_WRITE,
  ACL_CREATE,
  ACL_DELETE,
  ACL_ALTER,
  ACL_DESCRIBE, /* implied by an ALLOW of Read, Write, Delete or Alter */
  ACL_CLUSTER_ACTION,
  ACL_DESCRIBE_CONFIGS, /* implied by an ALLOW of AlterConfigs */
  ACL_ALTER_CONFIGS,
  ACL_IDEMPOTENT_WRITE,
  ACL_CREATE_TOKENS,
  ACL_DESCRIBE_TOKENS,
  ACL_OPERATIONS,
  ACL_NONE /* for a right that no entry can grant */
};

/* The names stored in the table, indexed by the enums. */
extern const char *const acl_resource_words[ACL_RESOURCES];
extern const char *const acl_operation_words[ACL_OPERATIONS];

/* The fields of an ACL entry, in the column order of the table acl_entries. */
enum acl_part {
  ACL_PART_RESOURCE,
  ACL_PART_NAME,
  ACL_PART_PATTERN,
  ACL_PART_PRINCIPAL,
  ACL_PART_HOST,
  ACL_PART_OPERATION,
  ACL_PART_PERMISSION,
  ACL_PARTS
};

extern const char *const acl_part_names[ACL_PARTS]; /* those of the columns */

/* A stored entry. The enumerated parts hold their SQL names, such as "literal". */
struct acl_entry {
  struct slice parts[ACL_PARTS];
};

/* ACL_NO_ENTRY: no entry allows the operation, and none closes the resource to the client. */
enum acl_verdict { ACL_NO_ENTRY, ACL_ALLOWS, ACL_DENIES };

struct acls_options {
  struct ev_loop *loop;
  struct control *control;
  bool are_required;              /* allow_everyone_if_no_acl_found is false */
  void (*on_change)(void *owner); /* called after each reload */
  void *owner;
};

struct acls *acls_open(const struct acls_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* An empty set that is not tied to the table, and that any one thread may use. */
struct acls *acls_create(bool are_required) __attribute__((returns_nonnull, warn_unused_result));
/* `is_legacy` is the column of acl_entries. */
void acls_add(struct acls *acls, const struct acl_entry *entry, bool is_legacy);

/* Loads or reloads the entries. */
void acls_read(struct acls *acls);
/* True once the entries are loaded, or if `acls` is NULL. */
bool acls_are_read(const struct acls *acls);
void acls_set_listening(struct acls *acls, bool listening);

/* See table_cache_wait(). */
void acls_wait_until_read(struct acls *acls, struct table_wait *wait);

/* Whether this broker, or any other on the database, has allow_everyone_if_no_acl_found: false. */
bool acls_are_required(const struct acls *acls);

/* The client for which entries are evaluated. */
struct acl_client {
  const char *principal; /* NULL matches no entry */
  /* Further names, which only deny entries match, or NULL; see struct identity. */
  const char *subject, *common_name;
  /* If it is empty, a host-specific entry never allows, and always denies. */
  struct slice address;
  bool is_user;  /* false while authentication is disabled */
  bool is_admin; /* legacy allow entries do not match it */
};

/* What some entries of a resource say about one operation of one client. */
struct acl_findings {
  bool allows, denies;
  /* The client needs an allow entry. Every entry has that effect, except a user's own allow entry
   * that is not a legacy one. An entry for User:* is no user's own. */
  bool closes;
  bool has_legacy;
};

enum acl_scope { ACL_WITH_WILDCARD, ACL_WITHOUT_WILDCARD }; /* the entries for the name "*" */

/* This function and those below treat a NULL `acls` as empty. */
struct acl_findings acls_examine(const struct acls *acls, enum acl_resource resource,
                                 struct slice name, enum acl_operation operation,
                                 const struct acl_client *client, enum acl_scope scope);

enum acl_verdict acls_evaluate(const struct acls *acls, enum acl_resource resource,
                               struct slice name, enum acl_operation operation,
                               const struct acl_client *client);

bool acls_are_empty(const struct acls *acls);

/* Whether the client is allowed the operation on at least one name (KIP-679) that begins with
 * `start`, other than the `excluded_count` names in `excluded`. */
bool acls_allow_some(const struct acls *acls, enum acl_resource resource, const char *start,
                     enum acl_operation operation, const struct acl_client *client,
                     const struct slice *excluded, size_t excluded_count);

/* Call acls_stop() before closing `control` and acls_close() after. Both accept NULL. */
void acls_stop(struct acls *acls);
void acls_close(struct acls *acls);

#endif
