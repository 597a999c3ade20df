#include "auth/authorizer.h"

#include <string.h>

#include "auth/identity.h"
#include "auth/users.h"
#include "config/config.h"
#include "topic/topics.h"

/* ------------------------------------------------------------------ actors */

struct actor authorizer_make_actor(const struct acls *acls, const struct identity *identity,
                                   const char *user, const struct user_rights *rights) {
  struct actor actor = {.kind = ACTOR_ANONYMOUS,
                        .user = user,
                        .identity = identity,
                        .permissions = CONFIG_PERMISSION_ALL,
                        .acls = acls};
  if (rights == NULL) return actor;
  bool is_admin = rights->permissions & CONFIG_PERMISSION_ADMIN;
  actor.permissions = acls_are_required(acls) && !is_admin ? 0 : rights->permissions;
  actor.entries_suffice = rights->is_acl_user || acls_are_required(acls);
  actor.kind = actor.entries_suffice && !actor.permissions ? ACTOR_RESTRICTED : ACTOR_USER;
  if (!actor.entries_suffice && !actor.permissions) actor.acls = NULL;
  return actor;
}

struct actor authorizer_find_actor(const struct users *users, const struct acls *acls,
                                   const struct identity *identity) {
  struct actor unauthenticated = {
      .kind = ACTOR_UNAUTHENTICATED, .identity = identity, .acls = acls};
  if (identity == NULL) return unauthenticated;
  const char *user =
      users_is_revoked(users, identity) ? NULL : users_acting_for(users, identity->principal);
  if (!users_must_log_in(users)) return authorizer_make_actor(acls, identity, user, NULL);
  if (identity->principal == NULL) return unauthenticated;
  struct user_rights rights;
  bool is_user = user && users_find(users, slice_text(user), &rights);
  if (user && identity_is_external(identity)) {
    /* Only the token's secret gives its owner's rights, not a subject with the token's ID. */
    if (!is_user || strcmp(user, identity->principal) != 0) {
      rights = (struct user_rights){.is_acl_user = true};
    }
    user = identity->principal;
  } else if (!is_user) {
    return (struct actor){.kind = ACTOR_DELETED, .acls = acls};
  }
  return authorizer_make_actor(acls, identity, user, &rights);
}

static bool is_admin(const struct actor *actor) {
  return actor->permissions & CONFIG_PERMISSION_ADMIN;
}

bool authorizer_bypasses_acls(const struct actor *actor) {
  return actor->kind == ACTOR_ANONYMOUS ? acls_are_empty(actor->acls) : is_admin(actor);
}

static bool is_administrative(const struct right *right) {
  return right->permissions == CONFIG_PERMISSION_ADMIN;
}

/* ------------------------------------------------------------------ names */

static bool ends_with(struct slice name, const char *suffix) {
  size_t length = strlen(suffix);
  return name.length > length && memcmp(name.data + name.length - length, suffix, length) == 0;
}

/* Only such a topic can be a dead-letter topic. Its definition tells whether it is one. */
static bool has_dead_letter_suffix(struct slice name) {
  return ends_with(name, ".dlq") || ends_with(name, ".DLQ");
}

struct slice authorizer_subject_topic(struct slice subject) {
  if (ends_with(subject, "-key")) return slice_of(subject.data, subject.length - strlen("-key"));
  if (ends_with(subject, "-value"))
    return slice_of(subject.data, subject.length - strlen("-value"));
  return slice_of(NULL, 0);
}

/* A longer name is cut off. It still matches the same prefixes, and no literal entry. */
struct acl_name {
  uint8_t bytes[ACL_MAX_NAME_LENGTH + 1];
};

static struct slice write_acl_name(enum resource resource, struct slice name,
                                   struct acl_name *storage) {
  size_t prefix_length = strlen(resource_namings[resource].prefix);
  if (prefix_length == 0) return name;
  size_t room = sizeof storage->bytes - prefix_length;
  size_t length = name.length < room ? name.length : room;
  memcpy(storage->bytes, resource_namings[resource].prefix, prefix_length);
  if (length) memcpy(storage->bytes + prefix_length, name.data, length);
  return slice_of(storage->bytes, prefix_length + length);
}

/* ------------------------------------------------------------------ ACL entries */

static struct acl_client acl_client_of(const struct actor *actor) {
  if (actor->kind == ACTOR_ANONYMOUS) {
    return (struct acl_client){.principal = "ANONYMOUS",
                               .address = slice_text(actor->identity->address)};
  }
  if (actor->user == NULL) return (struct acl_client){0};
  return (struct acl_client){.principal = actor->user,
                             .subject = actor->identity->subject,
                             .common_name = actor->identity->common_name,
                             .address = slice_text(actor->identity->address),
                             .is_user = true,
                             .is_admin = is_admin(actor)};
}

struct acl_findings authorizer_find_entries(const struct actor *actor, enum acl_resource resource,
                                            struct slice name, enum acl_operation operation) {
  struct acl_client client = acl_client_of(actor);
  return acls_examine(actor->acls, resource, name, operation, &client, ACL_WITH_WILDCARD);
}

static enum acl_verdict evaluate(const struct actor *actor, enum acl_resource resource,
                                 struct slice name, enum acl_operation operation) {
  struct acl_client client = acl_client_of(actor);
  return acls_evaluate(actor->acls, resource, name, operation, &client);
}

static bool cluster_allows(const struct actor *actor, enum acl_operation operation) {
  return evaluate(actor, ACL_CLUSTER, slice_text(ACL_CLUSTER_NAME), operation) == ACL_ALLOWS;
}

/* A subject can follow the entries of any topic. */
static bool allows_some(const struct actor *actor, enum resource resource,
                        enum acl_operation operation, const struct slice *excluded,
                        size_t excluded_count) {
  const struct resource_naming *naming = &resource_namings[resource];
  struct acl_client client = acl_client_of(actor);
  return acls_allow_some(actor->acls, naming->acl_resource,
                         resource == ON_SUBJECT ? "" : naming->prefix, operation, &client, excluded,
                         excluded_count);
}

static enum acl_verdict evaluate_right(const struct actor *actor, const struct right *right,
                                       enum acl_resource resource, struct slice name) {
  if (right->acl == ACL_NONE) return ACL_NO_ENTRY;
  if (right->or_cluster && cluster_allows(actor, right->acl)) return ACL_ALLOWS;
  if (right->or_any_topic && allows_some(actor, ON_TOPIC, ACL_WRITE, NULL, 0)) return ACL_ALLOWS;
  return evaluate(actor, resource, name, right->acl);
}

/* ------------------------------------------------------------------ decisions */

static enum verdict verdict_of(bool is_allowed) {
  return is_allowed ? VERDICT_ALLOW : VERDICT_DENY;
}

static enum verdict decide_by_policy(const struct actor *actor, enum policy policy,
                                     const struct topic *topic) {
  if (policy == POLICY_NONE || policy == POLICY_GROUP_TOPICS) return VERDICT_ALLOW;
  if (topic == NULL) return VERDICT_ASK_TOPIC;
  bool is_either = policy == POLICY_EITHER;
  bool reads =
      is_either ? actor->permissions & CONFIG_PERMISSION_TOPIC_READ : policy == POLICY_READ;
  bool writes =
      is_either ? actor->permissions & CONFIG_PERMISSION_TOPIC_WRITE : policy == POLICY_WRITE;
  return verdict_of((reads && topic_allows(topic, TOPIC_READ_ACCESS, actor->user)) ||
                    (writes && topic_allows(topic, TOPIC_WRITE_ACCESS, actor->user)));
}

/* For an actor whose access to a resource, which entries know by `name`, depends on them alone. */
static enum verdict decide_by_entries(const struct actor *actor, const struct right *right,
                                      enum acl_resource resource, struct slice name,
                                      const struct topic *topic) {
  if (evaluate_right(actor, right, resource, name) != ACL_ALLOWS) return VERDICT_DENY;
  if (!right->alters_existing ||
      (evaluate(actor, resource, name, ACL_ALTER) == ACL_ALLOWS &&
       evaluate(actor, resource, name, ACL_ALTER_CONFIGS) == ACL_ALLOWS)) {
    return VERDICT_ALLOW;
  }
  return topic ? VERDICT_DENY : VERDICT_ASK_TOPIC;
}

bool authorizer_heeds_entries(const struct actor *actor, const struct right *right) {
  return actor->entries_suffice || (actor->permissions & right->permissions) ||
         (actor->permissions && is_administrative(right));
}

static enum verdict decide_for_user(const struct actor *actor, const struct right *right,
                                    enum acl_resource resource, struct slice name,
                                    enum policy policy, const struct topic *topic) {
  enum verdict by_permission = VERDICT_DENY;
  /* An entry that grants one principal a cluster operation must not lock out all others. */
  if ((actor->permissions & right->permissions) &&
      (is_admin(actor) || resource == ACL_CLUSTER ||
       evaluate_right(actor, right, resource, name) == ACL_NO_ENTRY)) {
    by_permission = decide_by_policy(actor, policy, topic);
  }
  if (by_permission == VERDICT_ALLOW || !authorizer_heeds_entries(actor, right)) {
    return by_permission;
  }
  enum verdict by_entries = decide_by_entries(actor, right, resource, name, topic);
  return by_entries == VERDICT_DENY ? by_permission : by_entries;
}

/* Whether the subject TOPIC-key or TOPIC-value is decided as its topic is. It is, unless its own
 * entries allow the operation or close it. An entry that closes it must not lift a DENY on the
 * topic, which an ALLOW on "*" would then replace. */
static bool follows_topic(const struct actor *actor, const struct right *right,
                          struct slice acl_name, struct slice topic) {
  if (topic.length == 0) return false;
  struct acl_client client = acl_client_of(actor);
  struct acl_findings own =
      acls_examine(actor->acls, ACL_TOPIC, acl_name, right->acl, &client, ACL_WITHOUT_WILDCARD);
  if (own.allows || own.has_legacy) return false;
  return !own.closes || authorizer_find_entries(actor, ACL_TOPIC, topic, right->acl).denies;
}

/* What the entries of a resource leave of the rights of a client without a login. A right that no
 * entry grants to a user needs an entry for all operations. */
static enum verdict restrict_anonymous(const struct actor *actor, const struct right *right,
                                       enum acl_resource resource, struct slice name,
                                       const struct topic *topic) {
  if (evaluate(actor, resource, name, ACL_ALL) == ACL_NO_ENTRY ||
      (resource == ACL_CLUSTER && !is_administrative(right))) {
    return VERDICT_ALLOW;
  }
  if (right->acl != ACL_NONE) return decide_by_entries(actor, right, resource, name, topic);
  for (enum acl_operation each = ACL_ALL; each < ACL_OPERATIONS; each++) {
    if (evaluate(actor, resource, name, each) != ACL_ALLOWS) return VERDICT_DENY;
  }
  return VERDICT_ALLOW;
}

static enum verdict decide(const struct actor *actor, const struct right *right,
                           enum resource resource, struct slice name, const struct topic *topic) {
  if (actor->kind == ACTOR_UNAUTHENTICATED || actor->kind == ACTOR_DELETED) return VERDICT_DENY;
  enum policy policy = resource == ON_TOPIC ? right->policy : POLICY_NONE;
  if (actor->kind == ACTOR_ANONYMOUS && acls_are_empty(actor->acls)) {
    return decide_by_policy(actor, policy, topic);
  }
  struct acl_name storage;
  struct slice acl_name = write_acl_name(resource, name, &storage);
  enum acl_resource acl_resource = resource_namings[resource].acl_resource;
  if (resource == ON_SUBJECT &&
      follows_topic(actor, right, acl_name, authorizer_subject_topic(name))) {
    acl_name = authorizer_subject_topic(name);
    if (!is_admin(actor)) policy = right->policy;
  }
  if (actor->kind == ACTOR_ANONYMOUS) {
    enum verdict verdict = restrict_anonymous(actor, right, acl_resource, acl_name, topic);
    return verdict == VERDICT_ALLOW ? decide_by_policy(actor, policy, topic) : verdict;
  }
  return decide_for_user(actor, right, acl_resource, acl_name, policy, topic);
}

enum verdict authorizer_decide(const struct actor *actor, enum operation operation,
                               enum resource resource, struct slice name,
                               const struct topic *topic) {
  if (!operation_concerns(operation, resource)) resource = ON_CLUSTER;
  if (!operation_concerns(operation, resource)) return VERDICT_DENY;
  if (resource == ON_CLUSTER) name = slice_of(NULL, 0);
  const struct right *right = &operations[operation].on[resource];
  enum verdict verdict = decide(actor, right, resource, name, topic);
  if (verdict != VERDICT_ALLOW || resource != ON_TOPIC || right->acl != ACL_READ ||
      right->policy != POLICY_READ || !has_dead_letter_suffix(name)) {
    return verdict;
  }
  /* Dead letters are copies of their source's records, so its current rules apply too. */
  if (topic == NULL) return VERDICT_ASK_TOPIC;
  if (topic->source == NULL) return VERDICT_ALLOW;
  return decide(actor, right, ON_TOPIC, slice_text(topic->source->name), topic->source);
}

bool authorizer_allows_some(const struct actor *actor, enum operation operation,
                            enum resource resource) {
  return authorizer_allows_other(actor, operation, resource, NULL, 0);
}

bool authorizer_allows_other(const struct actor *actor, enum operation operation,
                             enum resource resource, const struct slice *excluded,
                             size_t excluded_count) {
  const struct right *right = &operations[operation].on[resource];
  if (resource == ON_CLUSTER) {
    return decide(actor, right, resource, slice_of(NULL, 0), NULL) == VERDICT_ALLOW;
  }
  if (actor->permissions & right->permissions) return true;
  return right->acl != ACL_NONE &&
         (allows_some(actor, resource, right->acl, excluded, excluded_count) ||
          (right->or_cluster && cluster_allows(actor, right->acl)));
}

/* An ACL user without `admin` is denied by the entries of a resource, and not for a permission. */
static bool may_hold(const struct actor *actor, enum operation operation, enum resource resource) {
  const struct right *right = &operations[operation].on[resource];
  if (resource == ON_CLUSTER || is_administrative(right)) {
    return authorizer_allows_some(actor, operation, resource);
  }
  return (actor->permissions & right->permissions) ||
         (actor->entries_suffice &&
          (!is_admin(actor) || authorizer_allows_some(actor, operation, resource)));
}

unsigned authorizer_missing_permissions(const struct actor *actor, enum operation operation) {
  if (operation == OPERATION_PUBLIC) return 0;
  if (operation == OPERATION_UNSET || actor->kind == ACTOR_UNAUTHENTICATED ||
      actor->kind == ACTOR_DELETED) {
    return CONFIG_PERMISSION_ALL;
  }
  unsigned missing = 0;
  for (enum resource resource = 0; resource < RESOURCE_KINDS; resource++) {
    const struct right *right = &operations[operation].on[resource];
    if (right->permissions == 0 || may_hold(actor, operation, resource)) continue;
    /* `admin` is reported only if no lesser permission would do. */
    missing |= is_administrative(right) ? right->permissions
                                        : right->permissions & ~(unsigned)CONFIG_PERMISSION_ADMIN;
  }
  return missing;
}

/* ------------------------------------------------------------------ related topics */

bool authorizer_needs_subject_topics(const struct actor *actor, enum operation operation) {
  return actor->kind == ACTOR_USER && !is_admin(actor) &&
         operations[operation].on[ON_SUBJECT].policy != POLICY_NONE;
}

/* As in Kafka, the group's own entries suffice for an ACL user. */
bool authorizer_needs_group_topics(const struct actor *actor, enum operation operation,
                                   struct slice group) {
  const struct right *right = &operations[operation].on[ON_GROUP];
  if (right->policy != POLICY_GROUP_TOPICS) return false;
  if (actor->kind == ACTOR_ANONYMOUS) return !authorizer_bypasses_acls(actor);
  if (actor->entries_suffice && group.length &&
      evaluate_right(actor, right, ACL_GROUP, group) == ACL_ALLOWS) {
    return false;
  }
  return actor->kind == ACTOR_USER &&
         !(is_admin(actor) && (right->permissions & CONFIG_PERMISSION_ADMIN));
}

bool authorizer_allows_group_topic(const struct actor *actor, const struct topic *topic) {
  static const struct right read = {
      .permissions = CONFIG_PERMISSION_GROUP, .acl = ACL_READ, .policy = POLICY_READ};
  return decide(actor, &read, ON_TOPIC, slice_text(topic->name), topic) == VERDICT_ALLOW;
}
