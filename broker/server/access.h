/* Protocol-independent authentication and authorization of requests. A protocol names the operation
 * (auth/operations.h) and the resources of a request, and formats the error.
 *
 * Cached topic definitions suffice to grant access. A policy denies access only after querying
 * PostgreSQL, because another broker may just have changed it. Long-running requests are rechecked
 * when users, ACLs or topics change. */
#ifndef PGCURSUS_SERVER_ACCESS_H
#define PGCURSUS_SERVER_ACCESS_H

#include <stdbool.h>
#include <stddef.h>

#include "auth/authorizer.h"
#include "base/slice.h"
#include "config/config.h"
#include "db/control.h"
#include "server/name_list.h"
#include "topic/topics.h"

struct front_end;
struct identity;
struct services;
struct request;
struct user_proof;

/* The resources that a request names. Those that its operation does not concern are ignored, and
 * so are empty ones. The strings must stay valid until `on_done`. */
struct access_claim {
  const struct slice *topics; /* valid names; the topics need not exist */
  size_t topic_count;
  struct slice group, transactional_id;
  /* ACLs must allow the pattern as if it were a name, so that the outcome does not reveal which
   * topics exist. The handler must check the topics that match. */
  struct slice pattern;
  bool omits_subjects; /* a later check loads the policies that govern subjects */
};

enum access_outcome {
  ACCESS_GRANTED,
  ACCESS_LOGIN_FAILED,     /* wrong password, or authentication is disabled */
  ACCESS_LOGIN_TIMED_OUT,  /* the deadline passed in the login queue */
  ACCESS_UNAUTHENTICATED,  /* the client must authenticate first */
  ACCESS_UNKNOWN_USER,     /* the user was deleted */
  ACCESS_NOT_PERMITTED,    /* `permission` is missing */
  ACCESS_TOPIC_DENIED,     /* by the ACLs or the policy of `topic` */
  ACCESS_GROUP_DENIED,     /* by the group's ACLs, or for one of its topics */
  ACCESS_SELECTION_DENIED, /* for the pattern */
  ACCESS_UNDECIDED,        /* the query failed: see `status` and `reason` */
};

/* Valid during the callback. */
struct access_result {
  enum access_outcome outcome;
  const char *permission;
  struct slice topic;
  enum control_status status;
  const char *reason;
};

typedef void access_done(struct request *request, const struct access_result *result);

/* Verifies a password and, on success, sets the client's principal. `on_done` is called once,
 * possibly before this returns. */
void access_login(struct request *request, struct slice principal, struct slice password,
                  access_done *on_done);

/* Likewise for a SCRAM proof (auth/users.h). */
void access_prove(struct request *request, struct slice principal, struct user_proof *proof,
                  access_done *on_done);

/* True once users and ACLs are loaded. No request may be served before that. */
bool access_is_known(const struct front_end *front_end);

/* Checks authentication, the permissions of the request's operation, its rights on the cluster, and
 * then the claim. `on_done` is called once, synchronously if no query is needed, with the request's
 * `state` restored. The handler must check resources outside the claim with the functions below. */
void access_check(struct request *request, const struct access_claim *claim, access_done *on_done);

/* Whether an identity may perform an operation on at least some resources. For an operation on the
 * cluster, this is the whole check. */
bool access_permits(const struct services *services, const struct identity *identity,
                    enum operation operation);

/* Likewise for a request's client. */
bool access_may(const struct request *request, enum operation operation);

/* The effective user of a request's client; NULL if anonymous. */
const char *access_user(const struct request *request);

/* True while authentication is disabled and there is no ACL entry. */
bool access_is_open(const struct request *request);

/* Whether no ACL entry can deny a request's client anything. */
bool access_bypasses_acls(const struct request *request);

/* The permissions in effect for a request's client, as a set of enum config_permission. */
unsigned access_permissions(const struct request *request);

/* Writes the client's permissions as the SQL function set_client() takes them. */
enum { ACCESS_PERMISSIONS_SIZE = 64 };
void access_list_permissions(const struct request *request, char list[ACCESS_PERMISSIONS_SIZE]);

/* Whether a request may perform its operation on a resource. A topic is judged as if it did not
 * exist, and a group without its topics. A subject needs an earlier access_check(). */
bool access_allows(const struct request *request, enum resource resource, struct slice name);

/* Whether it may do so on at least one resource of this kind. */
bool access_allows_some(const struct request *request, enum resource resource);

/* The same, apart from the resources that ACL entries know by one of these names. */
bool access_allows_other(const struct request *request, enum resource resource,
                         struct name_list excluded);

/* Like access_allows() for an existing topic, including its policy. */
bool access_allows_topic(const struct request *request, const struct topic *topic);

/* The same for an operation that a request performs besides its main one. */
bool access_may_on(const struct request *request, enum operation operation, enum resource resource,
                   struct slice name);
bool access_may_on_topic(const struct request *request, enum operation operation,
                         const struct topic *topic);

/* Whether a description of the topic may include its configs and its policy. CRS2's topic.read
 * covers them, but a restricted principal needs DescribeConfigs, as in Kafka. */
bool access_shows_configs(const struct request *request, struct slice topic);

/* Removes the topics on which the request may not perform its operation, whether or not they are
 * cached. `on_done` is called once, possibly before this returns, with the request's `state`
 * restored. The list is unchanged unless the result is CONTROL_OK. */
void access_filter_topics(struct request *request, struct name_list *topics,
                          void (*on_done)(struct request *request,
                                          const struct control_result *result));

/* Whether a request's client may describe a group only if it may read the group's topics. */
bool access_describes_groups_by_topics(const struct request *request);

/* Loads what access_check_group() needs for these groups (NULL: all), if anything. `on_done` is
 * called once, possibly before this returns. */
void access_load_groups(struct request *request, const struct name_list *groups,
                        void (*on_done)(struct request *request));

/* Decides the request's operation on a group, including its topics. Returns ACCESS_GRANTED,
 * ACCESS_GROUP_DENIED, or ACCESS_UNDECIDED if they are needed and have not been loaded. */
enum access_outcome access_check_group(const struct request *request, struct slice group);

/* For pushes and fetchers, which outlive their request. */
bool access_may_read(const struct services *services, const struct identity *identity,
                     const struct topic *topic);
bool access_may_watch(const struct services *services, const struct identity *identity,
                      struct slice bucket);

#endif
