/* Who gains and who loses what through a change of users or ACL entries.
 *
 * It asks auth/authorizer.h about each principal and probe, with the state before and after the
 * change. The SQL function rights_snapshot() supplies both states, the probes, and the answers for
 * database roles. Nothing here uses a cache, so it can run on a worker thread. */
#ifndef PGCURSUS_AUTH_RIGHTS_DIFF_H
#define PGCURSUS_AUTH_RIGHTS_DIFF_H

#include "auth/operations.h"
#include "base/arena.h"
#include "base/cancellation.h"

struct config;
struct json_object;
struct topic;

/* Resources that the authorizer cannot tell apart. */
struct rights_probe {
  enum resource resource;
  enum probe_kind { PROBE_EXISTING, PROBE_FUTURE_NAME, PROBE_FUTURE_PREFIX } stands_for;
  struct json_object *names; /* an array; one prefix for PROBE_FUTURE_PREFIX */
  /* private */
  const char *name;
  struct topic *topics;
  size_t topic_count;
  struct json_object *roles;
};

/* One of the distinct rights on a kind of resource. */
struct rights_check {
  enum operation operation; /* the first that needs it */
  enum acl_operation acl;
  /* The first right with an ACL operation is the main one: fetch for Read on a topic. It has that
   * name as its label. Any other has its operation's name, and is listed only without the main. */
  bool is_main;
  const char *label;
};

enum { RIGHTS_MAX_CHECKS = 32 };

/* Fills `checks` for a kind of resource, and returns their number. */
size_t rights_list_checks(enum resource resource, struct rights_check checks[RIGHTS_MAX_CHECKS]);

/* A principal gains or loses each of some rights on each of some probes of one kind. */
struct rights_difference {
  const char *principal; /* without "User:"; "*": any other name in a token or certificate */
  const char *host;      /* it differs like this only from this address or range; or NULL */
  bool is_gain;
  enum resource resource;
  const struct rights_check *checks[RIGHTS_MAX_CHECKS];
  size_t check_count;
  const struct rights_probe **probes;
  size_t probe_count;
  struct rights_difference *prev, *next;
};

/* Starts zeroed. */
struct rights_diff {
  struct rights_difference *differences; /* by principal, host and kind of resource */
  /* private */
  struct arena arena;
  struct json_object *snapshot;
  struct rights_check checks[RESOURCE_KINDS][RIGHTS_MAX_CHECKS];
  size_t check_counts[RESOURCE_KINDS];
};

/* Returns false if it was cancelled. */
bool rights_diff_compute(struct rights_diff *diff, struct slice snapshot,
                         const struct config *config, const struct cancellation *cancellation)
    __attribute__((warn_unused_result));

/* Leaves it zeroed. */
void rights_diff_release(struct rights_diff *diff);

/* Whether a client can have this name although no user has it: from a token, a certificate, or a
 * listener without authentication. */
bool rights_need_no_user(const struct config *config, const char *principal);

/* An address that matches the host of an ACL entry. For "*" and NULL, it matches no other host. */
void rights_sample_address(const char *host, char *address, size_t size);

#endif
