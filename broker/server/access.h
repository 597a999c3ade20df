/* Protocol-independent authentication and authorization. The protocol determines the resources of a
 * request and formats the error.
 *
 * Cached definitions suffice to grant access. Access is denied only after querying PostgreSQL,
 * because another broker may just have changed the definition. Long-running requests are rechecked
 * when users or topics change. */
#ifndef PGCURSUS_SERVER_ACCESS_H
#define PGCURSUS_SERVER_ACCESS_H

#include <stdbool.h>
#include <stddef.h>

#include "auth/acls.h"
#include "base/slice.h"
#include "config/config.h"
#include "db/control.h"
#include "topic/topics.h"

struct client;
struct front_end;
struct identity;
struct services;
struct request;
struct user_proof;
struct users;

/* The access that a request needs. Zero fields need nothing. The strings must stay valid until
 * `on_done`. */
struct access_claim {
  unsigned permissions; /* set of enum config_permission; 0 skips all checks */
  bool is_any;          /* any one of them suffices */
  /* The access needed to the topics. Managing a group's members or offsets counts as reading,
   * because it controls which records the group's consumers receive. */
  enum topic_operation operation;
  const struct slice *topics; /* valid names; the topics need not exist */
  size_t topic_count;
  struct slice group;
  bool concerns_consumed; /* also check all topics that the group consumes */
  struct slice transactional_id;
  /* Also check every topic whose name matches. */
  struct slice pattern;
  bool (*matches)(struct slice pattern, struct slice topic);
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
  ACCESS_SELECTION_DENIED, /* for a topic that matches; it is not named */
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

/* Checks a claim: authentication, permissions, then topics. `on_done` is called once, synchronously
 * if no query is needed, with the request's `state` restored. */
void access_check(struct request *request, const struct access_claim *claim, access_done *on_done);

/* Whether an identity currently has these permissions. */
bool access_permits(const struct services *services, const struct identity *identity,
                    unsigned permissions);

/* The effective user of a request's client; NULL if anonymous. */
const char *access_user(const struct request *request);

/* The kind of access to a topic. */
enum topic_use {
  USE_SEE, /* describe; implied by read or write access */
  USE_READ,
  USE_WRITE,
  USE_CHANGE, /* alter or delete */
};

/* These authorize a request's client. access_has() checks only its permissions. access_may() also
 * checks the topic's ACLs and policy. */
bool access_has(const struct request *request, unsigned permissions);
bool access_may(const struct request *request, enum topic_use use, const struct topic *topic);

/* Whether a request's client may use a topic or another named resource. ACL entries decide
 * (auth/acls.h); for a topic without entries, its policy does. Permissions must be checked
 * separately. */
bool access_allows(const struct request *request, enum topic_operation operation,
                   const struct topic *topic);
bool access_allows_use(const struct request *request, enum acl_resource resource, struct slice name,
                       enum acl_operation operation);

/* Likewise for a client without a request in progress. */
bool access_allows_client(const struct client *client, enum acl_resource resource,
                          struct slice name, enum acl_operation operation);

/* Like access_allows() for reading, outside a request. */
bool access_may_read(const struct services *services, const char *principal, const char *address,
                     const struct topic *topic);

#endif
