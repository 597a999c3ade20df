/* Evaluates the rights of auth/operations.h for one client, from the cached users and ACLs.
 *
 * A user may do what its permissions allow, and what entries allow:
 *
 * - A permission covers the resources that no entry closes to the user (auth/acls.h), subject to
 *   the topic's policy. With `admin`, it covers the closed ones too.
 * - An ALLOW entry counts if the user also has the permission, or if that would be `admin`. An ACL
 *   user needs none, and a user of the other kind that has no permissions may do nothing.
 * - A restricted principal is an ACL user without permissions, as in Kafka. So is an external
 *   identity without a user, and every user without `admin` if the cluster requires ACLs.
 * - While authentication is disabled, a client has all permissions. On a resource that has entries,
 *   it also needs an ALLOW entry for User:ANONYMOUS. Topic policies apply in addition.
 *
 * Both parts only grow with the user's permissions and ALLOW entries, and only shrink with its DENY
 * entries. A new rule must keep that true; tests/e2e/security/test_rights_model.py checks it.
 *
 * These functions never query PostgreSQL; server/access.h loads the topics that they ask for. */
#ifndef PGCURSUS_AUTH_AUTHORIZER_H
#define PGCURSUS_AUTH_AUTHORIZER_H

#include <stdbool.h>

#include "auth/operations.h"
#include "base/slice.h"

struct identity;
struct topic;
struct user_rights;
struct users;

/* A client's standing at one moment. It borrows from the caches, so it must not be kept. */
struct actor {
  enum actor_kind {
    ACTOR_UNAUTHENTICATED, /* denied everything */
    ACTOR_DELETED,         /* likewise; its user no longer exists */
    ACTOR_ANONYMOUS,       /* authentication is disabled */
    ACTOR_RESTRICTED,
    ACTOR_USER,
  } kind;
  const char *user; /* the owner, for a delegation token; NULL: anonymous */
  const struct identity *identity;
  unsigned permissions; /* set of enum config_permission */
  bool entries_suffice; /* an ALLOW entry needs no permission */
  const struct acls *acls;
};

/* A NULL `identity` is unauthenticated. */
struct actor authorizer_find_actor(const struct users *users, const struct acls *acls,
                                   const struct identity *identity);

/* The actor that `user` would be with these rights. NULL `rights`: authentication is disabled. */
struct actor authorizer_make_actor(const struct acls *acls, const struct identity *identity,
                                   const char *user, const struct user_rights *rights);

/* What the actor's entries say about an ACL operation on a name as entries know it. */
struct acl_findings authorizer_find_entries(const struct actor *actor, enum acl_resource resource,
                                            struct slice name, enum acl_operation operation);

/* Whether an ALLOW entry can give the actor this right. */
bool authorizer_heeds_entries(const struct actor *actor, const struct right *right);

/* Whether no ACL entry can deny the actor anything. */
bool authorizer_bypasses_acls(const struct actor *actor);

/* The check that needs no resource name. Returns the permissions that the actor lacks for the
 * operation, or 0 if it may perform it on some resource. Rights on the cluster are decided here. */
unsigned authorizer_missing_permissions(const struct actor *actor, enum operation operation);

/* Whether the actor may perform the operation on at least one resource of this kind. */
bool authorizer_allows_some(const struct actor *actor, enum operation operation,
                            enum resource resource);

/* The same, apart from the resources that ACL entries know by one of the `excluded` names. */
bool authorizer_allows_other(const struct actor *actor, enum operation operation,
                             enum resource resource, const struct slice *excluded,
                             size_t excluded_count);

enum verdict {
  VERDICT_DENY,
  VERDICT_ALLOW,
  VERDICT_ASK_TOPIC, /* allowed if the topic does not exist; otherwise ask again with it */
};

/* Decides an operation on one resource. `topic` may be NULL; for a subject, it is the topic that
 * authorizer_subject_topic() names. A kind of resource that the operation does not concern is
 * covered by its right on the cluster, and denied if it has none. */
enum verdict authorizer_decide(const struct actor *actor, enum operation operation,
                               enum resource resource, struct slice name,
                               const struct topic *topic);

/* TOPIC for the subjects TOPIC-key and TOPIC-value, otherwise empty. */
struct slice authorizer_subject_topic(struct slice subject);

/* Whether decisions on subjects can return VERDICT_ASK_TOPIC. */
bool authorizer_needs_subject_topics(const struct actor *actor, enum operation operation);

/* Whether a decision on a group holds only if authorizer_allows_group_topic() is true for each of
 * its topics. An empty `group` stands for any. */
bool authorizer_needs_group_topics(const struct actor *actor, enum operation operation,
                                   struct slice group);
bool authorizer_allows_group_topic(const struct actor *actor, const struct topic *topic);

#endif
