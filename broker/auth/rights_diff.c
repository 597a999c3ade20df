#include "auth/rights_diff.h"

#include <assert.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "auth/authorizer.h"
#include "auth/identity.h"
#include "base/json_scan.h"
#include "config/config.h"
#include "topic/topics.h"

typedef uint32_t check_set; /* bit N: the check at index N for the probe's kind of resource */

/* The sets of one principal, with an element for each probe. */
struct changes {
  check_set *gained, *lost;
};

struct comparison {
  struct rights_diff *diff;
  const struct config *config;
  struct acls *before, *after;
  struct rights_probe *probes; /* those of one kind of resource are adjacent */
  size_t probe_count;
  struct changes usual, from_host;
};

/* ------------------------------------------------------------------ checks */

static bool is_same_right(const struct right *a, const struct right *b) {
  return a->permissions == b->permissions && a->acl == b->acl && a->policy == b->policy &&
         a->or_cluster == b->or_cluster && a->alters_existing == b->alters_existing;
}

size_t rights_list_checks(enum resource resource, struct rights_check checks[RIGHTS_MAX_CHECKS]) {
  size_t count = 0;
  for (enum operation operation = 0; operation < OPERATIONS; operation++) {
    const struct right *right = &operations[operation].on[resource];
    /* Read on a topic is only half of what a reset needs, so that is reported for the group. */
    bool is_listed = operation_concerns(operation, resource) &&
                     !(operation == OPERATION_RESET_OFFSETS && resource == ON_TOPIC);
    bool is_main = resource != ON_CLUSTER && right->acl != ACL_NONE;
    for (size_t i = 0; i < count; i++) {
      is_listed &= !is_same_right(right, &operations[checks[i].operation].on[resource]);
      is_main &= checks[i].acl != right->acl;
    }
    if (!is_listed) continue;
    assert(count < RIGHTS_MAX_CHECKS);
    checks[count++] = (struct rights_check){
        .operation = operation,
        .acl = right->acl,
        .is_main = is_main,
        .label = is_main ? acl_operation_words[right->acl] : operations[operation].name};
  }
  return count;
}

/* Omits the checks whose main check is in the set too. */
static check_set without_implied(const struct rights_diff *diff, enum resource resource,
                                 check_set set) {
  const struct rights_check *checks = diff->checks[resource];
  for (size_t main = 0; set && main < diff->check_counts[resource]; main++) {
    if (!checks[main].is_main || !(set >> main & 1)) continue;
    for (size_t other = main + 1; other < diff->check_counts[resource]; other++) {
      if (checks[other].acl == checks[main].acl) set &= ~((check_set)1 << other);
    }
  }
  return set;
}

/* ------------------------------------------------------------------ reading the snapshot */

static char *text_of(struct json_object *object, const char *name) {
  return (char *)json_object_get_string(json_object_object_get(object, name));
}

static bool flag_of(struct json_object *object, const char *name) {
  return json_object_get_boolean(json_object_object_get(object, name));
}

/* PostgreSQL aggregates no rows to null. */
static size_t length_of(struct json_object *array) {
  return array ? json_object_array_length(array) : 0;
}

static void *allocate(struct comparison *comparison, size_t count, size_t size) {
  return arena_try_allocate_zeroed(&comparison->diff->arena, array_bytes(count + 1, size));
}

/* `moment` is "before" or "after". */
static struct acls *read_entries(const struct comparison *comparison, const char *moment) {
  struct json_object *snapshot = comparison->diff->snapshot;
  struct json_object *entries = json_object_object_get(snapshot, "entries");
  struct acls *acls = acls_create(flag_of(snapshot, "requires_acls"));
  for (size_t i = 0; i < length_of(entries); i++) {
    struct json_object *stored = json_object_array_get_idx(entries, i);
    if (!flag_of(stored, moment)) continue;
    struct acl_entry entry;
    for (int part = 0; part < ACL_PARTS; part++) {
      entry.parts[part] = slice_text(text_of(stored, acl_part_names[part]));
    }
    acls_add(acls, &entry, flag_of(stored, "is_legacy"));
  }
  return acls;
}

static void read_probe(struct comparison *comparison, struct json_object *object,
                       struct rights_probe *probe) {
  const char *stands_for = text_of(object, "stands_for");
  struct json_object *topics = json_object_object_get(object, "topics");
  *probe = (struct rights_probe){
      .stands_for = strcmp(stands_for, "existing") == 0      ? PROBE_EXISTING
                    : strcmp(stands_for, "future_name") == 0 ? PROBE_FUTURE_NAME
                                                             : PROBE_FUTURE_PREFIX,
      .names = json_object_object_get(object, "names"),
      .name = text_of(object, "name"),
      .topics = allocate(comparison, length_of(topics), sizeof *probe->topics),
      .topic_count = length_of(topics),
      .roles = json_object_object_get(object, "roles")};
  while (strcmp(resource_namings[probe->resource].name, text_of(object, "resource")) != 0) {
    probe->resource++;
  }
  for (size_t i = 0; i < probe->topic_count; i++) {
    struct json_object *topic = json_object_array_get_idx(topics, i);
    probe->topics[i] = (struct topic){.name = text_of(topic, "name"),
                                      .auth_policy = text_of(topic, "auth_policy"),
                                      .read_acl = text_of(topic, "read_acl"),
                                      .write_acl = text_of(topic, "write_acl")};
  }
  if (probe->resource == ON_TOPIC && probe->topic_count > 1) {
    probe->topics[0].source = &probe->topics[1];
  }
}

static void read_probes(struct comparison *comparison) {
  struct json_object *probes = json_object_object_get(comparison->diff->snapshot, "probes");
  size_t count = comparison->probe_count = length_of(probes);
  comparison->probes = allocate(comparison, count, sizeof *comparison->probes);
  for (size_t i = 0; i < count; i++) {
    read_probe(comparison, json_object_array_get_idx(probes, i), &comparison->probes[i]);
  }
  struct changes *all[] = {&comparison->usual, &comparison->from_host};
  for (size_t i = 0; i < 2; i++) {
    all[i]->gained = allocate(comparison, count, sizeof(check_set));
    all[i]->lost = allocate(comparison, count, sizeof(check_set));
  }
}

/* ------------------------------------------------------------------ differences */

static bool have_same_probes(const check_set *sets, size_t count, size_t a, size_t b) {
  for (size_t i = 0; i < count; i++) {
    if ((sets[i] >> a & 1) != (sets[i] >> b & 1)) return false;
  }
  return true;
}

/* Adds a difference for each group of checks that have changed on the same ones of `count` probes,
 * which are of one kind. `base` has the principal, the host and the direction. */
static void add_kind(struct comparison *comparison, struct rights_difference base,
                     const struct rights_probe *probes, const check_set *sets, size_t count) {
  struct rights_diff *diff = comparison->diff;
  check_set remaining = 0;
  for (size_t i = 0; i < count; i++) remaining |= sets[i];
  base.resource = probes[0].resource;
  for (size_t first = 0; first < RIGHTS_MAX_CHECKS; first++) {
    if (!(remaining >> first & 1)) continue;
    struct rights_difference *difference = arena_allocate(&diff->arena, sizeof *difference);
    *difference = base;
    for (size_t check = first; check < RIGHTS_MAX_CHECKS; check++) {
      if (!(remaining >> check & 1) || !have_same_probes(sets, count, first, check)) continue;
      difference->checks[difference->check_count++] = &diff->checks[base.resource][check];
      remaining &= ~((check_set)1 << check);
    }
    size_t changed = 0;
    for (size_t i = 0; i < count; i++) changed += sets[i] >> first & 1;
    difference->probes = allocate(comparison, changed, sizeof(void *));
    for (size_t i = 0; i < count; i++) {
      if (sets[i] >> first & 1) difference->probes[difference->probe_count++] = &probes[i];
    }
    DL_APPEND(diff->differences, difference);
  }
}

static void add_differences(struct comparison *comparison, const char *principal, const char *host,
                            const struct changes *changes) {
  const struct rights_probe *probes = comparison->probes;
  for (size_t start = 0, end; start < comparison->probe_count; start = end) {
    end = start;
    while (end < comparison->probe_count && probes[end].resource == probes[start].resource) end++;
    struct rights_difference base = {.principal = principal, .host = host};
    add_kind(comparison, base, probes + start, changes->lost + start, end - start);
    base.is_gain = true;
    add_kind(comparison, base, probes + start, changes->gained + start, end - start);
  }
}

/* ------------------------------------------------------------------ users */

bool rights_need_no_user(const struct config *config, const char *principal) {
  if (strcmp(principal, "ANONYMOUS") != 0) {
    return *config->sasl_oauthbearer_jwks_endpoint_url || *config->ssl_principal_mapping_rules;
  }
  for (unsigned i = 0; i < config->listeners.count; i++) {
    if (config->listeners.items[i].authentication == CONFIG_AUTHENTICATION_NONE) return true;
  }
  return false;
}

void rights_sample_address(const char *host, char *address, size_t size) {
  if (host == nullptr || strcmp(host, "*") == 0) host = "-";
  snprintf(address, size, "%.*s", (int)strcspn(host, "/"), host);
}

/* Users are compared as if authentication were enabled, since they exist for that time. */
static struct actor make_actor(const struct comparison *comparison, const struct acls *acls,
                               const struct identity *identity, struct json_object *stored) {
  const char *name = identity->principal;
  struct user_rights rights = {.is_acl_user = true};
  if (strcmp(name, "ANONYMOUS") == 0 &&
      !flag_of(comparison->diff->snapshot, "requires_authentication")) {
    return authorizer_make_actor(acls, identity, nullptr, nullptr);
  }
  if (stored) {
    struct json_object *names = json_object_object_get(stored, "permissions");
    for (size_t i = 0; i < length_of(names); i++) {
      rights.permissions |=
          config_permission_of(json_object_get_string(json_object_array_get_idx(names, i)));
    }
    rights.is_acl_user = strcmp(text_of(stored, "kind"), "acl") == 0;
  } else if (!rights_need_no_user(comparison->config, name)) {
    return (struct actor){.kind = ACTOR_DELETED};
  }
  return authorizer_make_actor(acls, identity, name, &rights);
}

/* As server/access.c decides once it has loaded the topics. */
static bool is_allowed(const struct actor *actor, enum operation operation,
                       const struct rights_probe *probe) {
  struct slice name = slice_text(probe->name);
  bool is_group = probe->resource == ON_GROUP;
  const struct topic *topic = probe->topic_count && !is_group ? probe->topics : nullptr;
  if (authorizer_decide(actor, operation, probe->resource, name, topic) == VERDICT_DENY) {
    return false;
  }
  if (!is_group || !authorizer_needs_group_topics(actor, operation, name)) return true;
  for (size_t i = 0; i < probe->topic_count; i++) {
    if (!authorizer_allows_group_topic(actor, &probe->topics[i])) return false;
  }
  return true;
}

static check_set allowed_checks(const struct rights_diff *diff, const struct actor *actor,
                                const struct rights_probe *probe) {
  check_set set = 0;
  for (size_t i = 0; i < diff->check_counts[probe->resource]; i++) {
    set |= (check_set)is_allowed(actor, diff->checks[probe->resource][i].operation, probe) << i;
  }
  return set;
}

static void compare_user(const struct comparison *comparison, struct json_object *user,
                         const char *host, const struct changes *changes) {
  struct identity identity = {.principal = text_of(user, "principal")};
  rights_sample_address(host, identity.address, sizeof identity.address);
  const struct actor before =
      make_actor(comparison, comparison->before, &identity, json_object_object_get(user, "before"));
  const struct actor after =
      make_actor(comparison, comparison->after, &identity, json_object_object_get(user, "after"));
  for (size_t i = 0; i < comparison->probe_count; i++) {
    const struct rights_probe *probe = &comparison->probes[i];
    check_set had = allowed_checks(comparison->diff, &before, probe);
    check_set has = allowed_checks(comparison->diff, &after, probe);
    changes->gained[i] = without_implied(comparison->diff, probe->resource, has & ~had);
    changes->lost[i] = without_implied(comparison->diff, probe->resource, had & ~has);
  }
}

/* For each host in the user's entries, it adds only what differs from other addresses. */
static void add_user(struct comparison *comparison, struct json_object *user) {
  const char *principal = text_of(user, "principal");
  const struct changes *usual = &comparison->usual, *from_host = &comparison->from_host;
  compare_user(comparison, user, nullptr, usual);
  add_differences(comparison, principal, nullptr, usual);
  struct json_object *hosts = json_object_object_get(user, "hosts");
  for (size_t n = 0; n < length_of(hosts); n++) {
    const char *host = json_object_get_string(json_object_array_get_idx(hosts, n));
    compare_user(comparison, user, host, from_host);
    for (size_t i = 0; i < comparison->probe_count; i++) {
      from_host->gained[i] &= ~usual->gained[i];
      from_host->lost[i] &= ~usual->lost[i];
    }
    add_differences(comparison, principal, host, from_host);
  }
}

/* ------------------------------------------------------------------ database roles */

static check_set check_named(const struct rights_diff *diff, enum resource resource,
                             const char *name) {
  for (size_t i = 0; i < diff->check_counts[resource]; i++) {
    if (strcmp(operations[diff->checks[resource][i].operation].name, name) == 0) {
      return (check_set)1 << i;
    }
  }
  return 0;
}

static void add_role(struct comparison *comparison, const char *principal) {
  const struct changes *changes = &comparison->usual;
  for (size_t i = 0; i < comparison->probe_count; i++) {
    const struct rights_probe *probe = &comparison->probes[i];
    struct json_object *changed = json_object_object_get(probe->roles, principal);
    check_set gained = 0, lost = 0;
    for (size_t n = 0; n < length_of(changed); n++) {
      struct json_object *change = json_object_array_get_idx(changed, n);
      *(flag_of(change, "is_gain") ? &gained : &lost) |=
          check_named(comparison->diff, probe->resource, text_of(change, "operation"));
    }
    changes->gained[i] = without_implied(comparison->diff, probe->resource, gained);
    changes->lost[i] = without_implied(comparison->diff, probe->resource, lost);
  }
  add_differences(comparison, principal, nullptr, changes);
}

/* ------------------------------------------------------------------ the comparison */

bool rights_diff_compute(struct rights_diff *diff, struct slice snapshot,
                         const struct config *config, const struct cancellation *cancellation) {
  struct comparison comparison = {.diff = diff, .config = config};
  diff->snapshot = json_scan_parse_own(snapshot);
  for (enum resource resource = 0; resource < RESOURCE_KINDS; resource++) {
    diff->check_counts[resource] = rights_list_checks(resource, diff->checks[resource]);
  }
  comparison.before = read_entries(&comparison, "before");
  comparison.after = read_entries(&comparison, "after");
  read_probes(&comparison);
  struct json_object *roles = json_object_object_get(diff->snapshot, "roles");
  for (size_t i = 0; i < length_of(roles); i++) {
    add_role(&comparison, json_object_get_string(json_object_array_get_idx(roles, i)));
  }
  struct json_object *users = json_object_object_get(diff->snapshot, "users");
  size_t done = 0;
  while (done < length_of(users) && !cancellation_is_due(cancellation)) {
    add_user(&comparison, json_object_array_get_idx(users, done++));
  }
  acls_close(comparison.before);
  acls_close(comparison.after);
  return done == length_of(users);
}

void rights_diff_release(struct rights_diff *diff) {
  arena_release(&diff->arena);
  json_object_put(diff->snapshot);
  *diff = (struct rights_diff){};
}
