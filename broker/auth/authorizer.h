/* Evaluates the rights of auth/operations.h for one client, from the cached users and ACLs.
 *
 * - A user with `admin` bypasses ACLs. Permissions and topic policies still apply.
 * - A restricted principal may do exactly what ACL entries allow, as in Kafka. It is a user without
 *   permissions, an external identity without a user, or any user without `admin` if the cluster
 *   requires ACLs.
 * - Any other user needs the permission and, if the resource has entries, an ALLOW entry, or else
 *   the topic's policy. An ALLOW entry can also stand in for `admin`.
 * - While authentication is disabled, a client has all permissions. On a resource that has entries,
 *   it also needs an ALLOW entry for User:ANONYMOUS. Topic policies apply in addition.
 *
 * These functions never query PostgreSQL; server/access.h loads the topics that they ask for. */
#ifndef PGCURSUS_AUTH_AUTHORIZER_H
#define PGCURSUS_AUTH_AUTHORIZER_H

#include <stdbool.h>

#include "auth/operations.h"
#include "base/slice.h"

struct identity;
struct topic;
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
  const struct acls *acls;
};

/* A NULL `identity` is unauthenticated. */
struct actor authorizer_find_actor(const struct users *users, const struct acls *acls,
                                   const struct identity *identity);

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
 * its topics. */
bool authorizer_needs_group_topics(const struct actor *actor, enum operation operation);
bool authorizer_allows_group_topic(const struct actor *actor, const struct topic *topic);

#endif
