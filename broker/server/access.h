/* Who a client is, what it may do, and which topics it may do it with, whatever the protocol: that
 * finds out what a request concerns and says in its own words why it is refused.
 *
 * What is cached is enough for a permission. A refusal must not rest on it, since another node may
 * just have changed the definition: it is made after PostgreSQL has been asked. Who goes on for
 * long asks again when users or topics change. */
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
struct parts;
struct request;
struct user_proof;
struct users;

/* What a request needs. Zero fields ask for nothing; the texts stay valid until the answer. */
struct access_claim {
  unsigned permissions; /* set of enum config_permission; with none nothing else is looked at */
  bool is_any;          /* one of them is enough */
  /* Whoever handles a group's members and offsets decides what its readers get, which takes the
   * right to read. */
  enum topic_operation operation;
  const struct slice *topics; /* valid names; there may be no such topic */
  size_t topic_count;
  struct slice group;
  bool concerns_consumed; /* and all topics that the group consumes */
  struct slice transactional_id;
  /* And every topic whose name matches. */
  struct slice pattern;
  bool (*matches)(struct slice pattern, struct slice topic);
};

enum access_outcome {
  ACCESS_GRANTED,
  ACCESS_LOGIN_REFUSED,    /* the token is wrong, or nobody can log in here */
  ACCESS_LOGIN_LATE,       /* its turn did not come before the request's deadline */
  ACCESS_NOBODY,           /* the client must log in first */
  ACCESS_UNKNOWN_USER,     /* there is no such user any more */
  ACCESS_NOT_PERMITTED,    /* `permission` is missing */
  ACCESS_TOPIC_DENIED,     /* by the policy of `topic` */
  ACCESS_GROUP_DENIED,     /* ... of a topic that the group consumes, which is not named */
  ACCESS_SELECTION_DENIED, /* ... of a topic that matches, likewise */
  ACCESS_UNDECIDED,        /* PostgreSQL could not be asked: `status` and `reason` */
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

/* Compares a principal's token. When it is right the client acts as that principal from then on.
 * `on_done` is called once, perhaps before this returns. */
void access_login(struct request *request, struct slice principal, struct slice token,
                  access_done *on_done);

/* The same for a client that has shown that it knows the token (auth/users.h). */
void access_prove(struct request *request, struct slice principal, struct user_proof *proof,
                  access_done *on_done);

/* Whether this node knows who may do what: until then nothing must be served. */
bool access_is_known(const struct front_end *front_end);

/* Checks a claim: who, which permissions, which topics. `on_done` is called once, before this
 * returns when all is known. The request's `state` is then what it was. */
void access_check(struct request *request, const struct access_claim *claim, access_done *on_done);

/* Whether a principal (NULL: nobody) may do what takes these permissions, as far as the users say
 * now. */
bool access_permits(const struct users *users, const char *principal, unsigned permissions);

/* The user for whom a request's client acts; NULL: nobody. */
const char *access_user(const struct request *request);

/* What somebody wants of a topic. */
enum topic_use {
  USE_SEE, /* that it exists: whoever may read or write */
  USE_READ,
  USE_WRITE,
  USE_CHANGE, /* its definition, or delete it */
};

/* The same for a request's client: the permissions alone, and with the policy of a topic. */
bool access_has(const struct request *request, unsigned permissions);
bool access_may(const struct request *request, enum topic_use use, const struct topic *topic);

/* Whether a request's client may read or write a topic, or do something with whatever else has a
 * name: the entries about it decide (auth/acls.h), and for a topic without any its policy. What
 * takes a permission takes that too. */
bool access_allows(const struct request *request, enum topic_operation operation,
                   const struct topic *topic);
bool access_allows_use(const struct request *request, enum acl_resource resource, struct slice name,
                       enum acl_operation operation);

/* The same for a client that has no request in progress. */
bool access_allows_client(const struct client *client, enum acl_resource resource,
                          struct slice name, enum acl_operation operation);

/* access_allows() where there is no request. */
bool access_may_read(const struct parts *parts, const char *principal, const char *peer,
                     const struct topic *topic);

#endif
