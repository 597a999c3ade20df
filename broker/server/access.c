/* Coordinates logins and access checks. Passwords are verified in auth/users.c, and rights are
 * evaluated in auth/authorizer.c. */
#include "server/access.h"

#include <stddef.h>
#include <string.h>

#include "auth/group_topics.h"
#include "auth/users.h"
#include "base/text.h"
#include "db/health.h"
#include "server/client.h"
#include "server/request.h"
#include "server/request_audit.h"
#include "server/rows.h"

static void access_complete(struct request *request, access_done *on_done,
                            enum access_outcome outcome) {
  on_done(request, &(struct access_result){.outcome = outcome});
}

static void access_complete_undecided(struct request *request, access_done *on_done,
                                      enum control_status status, const char *reason) {
  on_done(request,
          &(struct access_result){.outcome = ACCESS_UNDECIDED, .status = status, .reason = reason});
}

/* ------------------------------------------------------------------ waiting for users and ACLs */

struct access_wait {
  struct users_wait wait;
  struct table_wait acls;
  struct request *request;
  access_done *on_done;
  void (*proceed)(struct access_wait *wait);
  struct access_claim claim;
  struct slice principal, password;
  struct user_proof *proof;
};

static void access_wait_is_over(struct access_wait *wait, bool is_known) {
  if (is_known) {
    wait->proceed(wait);
  } else {
    access_complete_undecided(wait->request, wait->on_done, CONTROL_UNAVAILABLE,
                              "users and ACLs are not loaded yet");
  }
}

static void access_on_users_read(struct users_wait *users_wait) {
  struct access_wait *wait = container_of(users_wait, struct access_wait, wait);
  access_wait_is_over(wait, users_are_read(wait->request->front_end->services.users));
}

static void access_on_acls_read(struct table_wait *acls_wait) {
  struct access_wait *wait = container_of(acls_wait, struct access_wait, acls);
  access_wait_is_over(wait, acls_are_read(wait->request->front_end->services.acls));
}

/* False just after startup, until the broker knows whether authentication is required. */
static bool access_knows_users(const struct users *users) {
  return users_are_read(users) || users_must_log_in(users);
}

bool access_is_known(const struct front_end *front_end) {
  return access_knows_users(front_end->services.users) && acls_are_read(front_end->services.acls);
}

/* Waits until the users are loaded or, if they already are, the ACLs. */
static void access_wait(const struct access_wait *wait) {
  const struct front_end *front_end = wait->request->front_end;
  struct access_wait *copy = arena_allocate(&wait->request->arena, sizeof *copy);
  *copy = *wait;
  copy->wait.on_done = access_on_users_read;
  copy->acls.on_done = access_on_acls_read;
  if (access_knows_users(front_end->services.users)) {
    acls_wait_until_read(front_end->services.acls, &copy->acls);
  } else {
    users_wait_until_read(front_end->services.users, &copy->wait);
  }
}

/* ------------------------------------------------------------------ logins */

struct access_login {
  struct user_login login;
  struct request *request;
  access_done *on_done;
};

/* A broker without PostgreSQL does not know of a user or a password that was added since, and
 * clients do not retry a rejected login. */
static void access_reject_login(struct request *request, access_done *on_done) {
  if (db_health_is_down(request->front_end->services.health)) {
    access_complete_undecided(request, on_done, CONTROL_UNAVAILABLE,
                              "the credentials cannot be looked up without PostgreSQL");
  } else {
    access_complete(request, on_done, ACCESS_LOGIN_FAILED);
  }
}

static void access_on_login(struct user_login *user_login, enum login_outcome outcome) {
  struct access_login *login = container_of(user_login, struct access_login, login);
  struct request *request = login->request;
  request->on_cancel = NULL;
  switch (outcome) {
    case LOGIN_ACCEPTED:
      request_authenticate(request, arena_copy_text(&request->arena, login->login.principal),
                           IDENTITY_PASSWORD);
      access_complete(request, login->on_done, ACCESS_GRANTED);
      break;
    case LOGIN_REJECTED:
      audit_login(request->front_end, request->identity, login->login.principal, IDENTITY_PASSWORD,
                  false);
      access_reject_login(request, login->on_done);
      break;
    case LOGIN_TIMED_OUT: /* recorded too, or a client could hide a guess by disconnecting */
      audit_login(request->front_end, request->identity, login->login.principal, IDENTITY_PASSWORD,
                  false);
      access_complete(request, login->on_done, ACCESS_LOGIN_TIMED_OUT);
      break;
    case LOGIN_UNKNOWN:
      access_complete_undecided(request, login->on_done, CONTROL_UNAVAILABLE,
                                "users are not loaded yet");
  }
}

/* Removes a disconnected client from the login queue. */
static void access_cancel_login(struct request *request) {
  struct access_login *login = request->state;
  if (request->client == NULL)
    users_cancel_login(request->front_end->services.users, &login->login);
}

static void access_begin_login(struct request *request, struct slice principal,
                               struct slice password, struct user_proof *proof,
                               access_done *on_done);

static void access_proceed_login(struct access_wait *wait) {
  access_begin_login(wait->request, wait->principal, wait->password, wait->proof, wait->on_done);
}

static void access_begin_login(struct request *request, struct slice principal,
                               struct slice password, struct user_proof *proof,
                               access_done *on_done) {
  struct users *users = request->front_end->services.users;
  if (!access_knows_users(users)) {
    access_wait(&(struct access_wait){.request = request,
                                      .on_done = on_done,
                                      .proceed = access_proceed_login,
                                      .principal = principal,
                                      .password = password,
                                      .proof = proof});
    return;
  }
  if (!users_must_log_in(users)) {
    access_complete(request, on_done, ACCESS_LOGIN_FAILED);
    return;
  }
  struct access_login *login = arena_allocate_zeroed(&request->arena, sizeof *login);
  login->login = (struct user_login){.principal = principal,
                                     .password = password,
                                     .proof = proof,
                                     .identity = request->identity,
                                     .deadline_us = request->deadline_us,
                                     .on_done = access_on_login};
  login->request = request;
  login->on_done = on_done;
  request->state = login;
  request->on_cancel = access_cancel_login;
  users_login(users, &login->login);
}

void access_login(struct request *request, struct slice principal, struct slice password,
                  access_done *on_done) {
  access_begin_login(request, principal, password, NULL, on_done);
}

void access_prove(struct request *request, struct slice principal, struct user_proof *proof,
                  access_done *on_done) {
  access_begin_login(request, principal, slice_of(NULL, 0), proof, on_done);
}

/* ------------------------------------------------------------------ related topics */

/* The policies that govern groups and subjects. Both statements return the columns below. */
static CONTROL_STATEMENT(group_policies,
                         .base.sql = "SELECT * FROM pgcursus_internal.group_topic_policies($1)",
                         .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(closed_topics,
                         .base.sql = "SELECT * FROM pgcursus_internal.closed_topic_policies()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum policy_column {
  POLICY_COLUMN_KEY, /* the group or the topic; rows are sorted by it, bytewise */
  POLICY_COLUMN_TOPIC,
  POLICY_COLUMN_AUTH_POLICY,
  POLICY_COLUMN_READ_ACL,
  POLICY_COLUMN_WRITE_ACL,
};

struct access_policies {
  const PGresult *rows; /* NULL: not loaded */
  void (*on_done)(struct request *request);
};

static const PGresult *access_policy_rows(const struct request *request) {
  return request->policies ? request->policies->rows : NULL;
}

/* The first row whose key is not less than `key`. */
static int access_seek_policy(const PGresult *rows, struct slice key) {
  return db_find_row(rows, POLICY_COLUMN_KEY, key, false);
}

/* Returns false unless the row exists and has this key. `topic` borrows from `rows`. */
static bool access_read_policy(const PGresult *rows, int row, struct slice key,
                               struct topic *topic) {
  if (row >= PQntuples(rows) || !slice_equals(db_get_bytes(rows, row, POLICY_COLUMN_KEY), key)) {
    return false;
  }
  *topic = (struct topic){.name = PQgetvalue(rows, row, POLICY_COLUMN_TOPIC),
                          .auth_policy = PQgetvalue(rows, row, POLICY_COLUMN_AUTH_POLICY),
                          .read_acl = PQgetvalue(rows, row, POLICY_COLUMN_READ_ACL),
                          .write_acl = PQgetvalue(rows, row, POLICY_COLUMN_WRITE_ACL)};
  return true;
}

/* ------------------------------------------------------------------ decisions */

static struct actor access_actor(const struct request *request) {
  const struct services *services = &request->front_end->services;
  return authorizer_find_actor(services->users, services->acls, request->identity);
}

bool access_permits(const struct services *services, const struct identity *identity,
                    enum operation operation) {
  const struct actor actor = authorizer_find_actor(services->users, services->acls, identity);
  return authorizer_missing_permissions(&actor, operation) == 0;
}

bool access_may(const struct request *request, enum operation operation) {
  return access_permits(&request->front_end->services, request->identity, operation);
}

bool access_is_open(const struct request *request) {
  const struct services *services = &request->front_end->services;
  return !users_must_log_in(services->users) && acls_are_empty(services->acls);
}

bool access_bypasses_acls(const struct request *request) {
  const struct actor actor = access_actor(request);
  return authorizer_bypasses_acls(&actor);
}

unsigned access_permissions(const struct request *request) {
  return access_actor(request).permissions;
}

void access_list_permissions(const struct request *request, char list[ACCESS_PERMISSIONS_SIZE]) {
  const struct actor actor = access_actor(request);
  char *end = list;
  *end = '\0';
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (!(actor.permissions & row->permission)) continue;
    if (end != list) *end++ = ',';
    end = stpcpy(end, row->name);
  }
  if (actor.permissions && actor.entries_suffice) stpcpy(end, ",acl");
}

/* A deleted user becomes the empty name, which matches no user. */
const char *access_user(const struct request *request) {
  const struct users *users = request->front_end->services.users;
  if (users_is_revoked(users, request->identity)) return "";
  return users_acting_for(users, request->identity->principal);
}

static enum verdict access_decide(const struct request *request, enum operation operation,
                                  enum resource resource, struct slice name,
                                  const struct topic *topic) {
  const struct actor actor = access_actor(request);
  enum verdict verdict = authorizer_decide(&actor, operation, resource, name, topic);
  if (verdict == VERDICT_DENY)
    audit_note_refusal(request, resource_namings[resource].name, name, false);
  return verdict;
}

bool access_may_on(const struct request *request, enum operation operation, enum resource resource,
                   struct slice name) {
  enum verdict verdict = access_decide(request, operation, resource, name, NULL);
  if (verdict != VERDICT_ASK_TOPIC || resource != ON_SUBJECT) return verdict != VERDICT_DENY;
  const PGresult *rows = access_policy_rows(request);
  struct slice key = authorizer_subject_topic(name);
  struct topic topic;
  return rows && (!access_read_policy(rows, access_seek_policy(rows, key), key, &topic) ||
                  access_decide(request, operation, resource, name, &topic) == VERDICT_ALLOW);
}

bool access_may_on_topic(const struct request *request, enum operation operation,
                         const struct topic *topic) {
  return access_decide(request, operation, ON_TOPIC, slice_text(topic->name), topic) ==
         VERDICT_ALLOW;
}

bool access_allows(const struct request *request, enum resource resource, struct slice name) {
  return access_may_on(request, request->operation, resource, name);
}

bool access_allows_some(const struct request *request, enum resource resource) {
  const struct actor actor = access_actor(request);
  return authorizer_allows_some(&actor, request->operation, resource);
}

bool access_allows_other(const struct request *request, enum resource resource,
                         struct name_list excluded) {
  const struct actor actor = access_actor(request);
  return authorizer_allows_other(&actor, request->operation, resource, excluded.items,
                                 excluded.count);
}

bool access_allows_topic(const struct request *request, const struct topic *topic) {
  return access_may_on_topic(request, request->operation, topic);
}

bool access_shows_configs(const struct request *request, struct slice topic) {
  const struct actor actor = access_actor(request);
  return actor.kind != ACTOR_RESTRICTED ||
         authorizer_decide(&actor, OPERATION_DESCRIBE_TOPIC_CONFIGS, ON_TOPIC, topic, NULL) ==
             VERDICT_ALLOW;
}

bool access_may_read(const struct services *services, const struct identity *identity,
                     const struct topic *topic) {
  const struct actor actor = authorizer_find_actor(services->users, services->acls, identity);
  return authorizer_decide(&actor, OPERATION_FETCH, ON_TOPIC, slice_text(topic->name), topic) ==
         VERDICT_ALLOW;
}

bool access_may_watch(const struct services *services, const struct identity *identity,
                      struct slice bucket) {
  const struct actor actor = authorizer_find_actor(services->users, services->acls, identity);
  return authorizer_decide(&actor, OPERATION_READ_BUCKET, ON_BUCKET, bucket, NULL) == VERDICT_ALLOW;
}

/* ------------------------------------------------------------------ groups */

static void access_on_groups_loaded(struct request *request, const struct control_result *result) {
  if (result->status == CONTROL_OK) request->policies->rows = result->rows;
  request->policies->on_done(request);
}

void access_load_groups(struct request *request, const struct name_list *groups,
                        void (*on_done)(struct request *request)) {
  const struct actor actor = access_actor(request);
  if (!authorizer_needs_group_topics(&actor, request->operation, slice_of(NULL, 0))) {
    on_done(request);
    return;
  }
  struct db_value names = DB_NULL;
  if (groups) {
    struct name_list valid = name_list_create(&request->arena, (int32_t)groups->count);
    for (size_t i = 0; i < groups->count; i++) {
      struct slice name = groups->items[i];
      if (name.length && text_is_storable(name)) {
        name_list_add(&valid, name);
      }
    }
    names = rows_text_array(request, &valid, NULL);
  }
  request->policies = arena_allocate_zeroed(&request->arena, sizeof *request->policies);
  request->policies->on_done = on_done;
  request_query(request, &group_policies, &names, access_on_groups_loaded);
}

bool access_describes_groups_by_topics(const struct request *request) {
  const struct actor actor = access_actor(request);
  return !actor.entries_suffice &&
         authorizer_needs_group_topics(&actor, OPERATION_DESCRIBE_GROUP, slice_of(NULL, 0));
}

enum access_outcome access_check_group(const struct request *request, struct slice group) {
  const struct actor actor = access_actor(request);
  if (!access_allows(request, ON_GROUP, group)) return ACCESS_GROUP_DENIED;
  if (!authorizer_needs_group_topics(&actor, request->operation, group)) return ACCESS_GRANTED;
  const PGresult *rows = access_policy_rows(request);
  if (rows == NULL) return ACCESS_UNDECIDED;
  struct topic topic;
  for (int row = access_seek_policy(rows, group); access_read_policy(rows, row, group, &topic);
       row++) {
    if (authorizer_allows_group_topic(&actor, &topic)) continue;
    audit_note_refusal(request, "group", group, false);
    return ACCESS_GROUP_DENIED;
  }
  return ACCESS_GRANTED;
}

/* ------------------------------------------------------------------ subscriptions */

struct access_filter {
  struct name_list *topics;
  request_callback on_done;
  void *state; /* the request's previous state */
};

/* Judges a topic by its ACLs and by the cached definition. */
static enum verdict access_decide_by_name(const struct request *request, struct slice name) {
  const struct topic *topic = topics_find(request->front_end->services.topics, name);
  return access_decide(request, request->operation, ON_TOPIC, name, topic);
}

/* `closed` holds the rows of `closed_topics`, and may be NULL if no topic needs them. */
static void access_keep_allowed(const struct request *request, struct name_list *topics,
                                const PGresult *closed) {
  size_t kept = 0;
  for (size_t i = 0; i < topics->count; i++) {
    struct slice name = topics->items[i];
    struct topic topic;
    enum verdict verdict = access_decide_by_name(request, name);
    if (verdict == VERDICT_ASK_TOPIC && closed &&
        access_read_policy(closed, access_seek_policy(closed, name), name, &topic)) {
      verdict = access_decide(request, request->operation, ON_TOPIC, name, &topic);
    }
    if (verdict != VERDICT_DENY) topics->items[kept++] = name;
  }
  topics->count = kept;
}

static void access_on_filter_loaded(struct request *request, const struct control_result *result) {
  const struct access_filter *filter = request->state;
  request->state = filter->state;
  if (result->status == CONTROL_OK) access_keep_allowed(request, filter->topics, result->rows);
  filter->on_done(request, result);
}

void access_filter_topics(struct request *request, struct name_list *topics,
                          request_callback on_done) {
  bool needs_policies = false;
  if (access_actor(request).kind == ACTOR_USER) {
    for (size_t i = 0; i < topics->count && !needs_policies; i++) {
      needs_policies = access_decide_by_name(request, topics->items[i]) == VERDICT_ASK_TOPIC;
    }
  }
  if (!needs_policies) {
    access_keep_allowed(request, topics, NULL);
    on_done(request, &(struct control_result){.status = CONTROL_OK, .code = "", .detail = ""});
    return;
  }
  struct access_filter *filter = arena_allocate(&request->arena, sizeof *filter);
  *filter = (struct access_filter){.topics = topics, .on_done = on_done, .state = request->state};
  request->state = filter;
  request_query(request, &closed_topics, NULL, access_on_filter_loaded);
}

/* ------------------------------------------------------------------ names of a claim */

/* Names the first of the missing permissions. */
static struct access_result access_lacks(unsigned missing) {
  const struct config_permission_name *row = config_permission_names;
  while (row->name && !(missing & row->permission)) row++;
  return (struct access_result){.outcome = ACCESS_NOT_PERMITTED, .permission = row->name};
}

/* A denial is reported as a missing `admin` if only that permission would have avoided it. */
static struct access_result access_denies(const struct request *request, enum resource resource,
                                          struct access_result denial) {
  unsigned permissions = operations[request->operation].on[resource].permissions;
  bool needs_admin =
      permissions == CONFIG_PERMISSION_ADMIN && !(access_permissions(request) & permissions);
  return needs_admin ? access_lacks(permissions) : denial;
}

static bool access_denies_name(const struct request *request, enum resource resource,
                               struct slice name) {
  return name.length && operation_concerns(request->operation, resource) &&
         !access_allows(request, resource, name);
}

/* Decides everything that does not depend on a topic's definition. */
static struct access_result access_check_names(const struct request *request,
                                               const struct access_claim *claim) {
  const struct actor actor = access_actor(request);
  if (actor.kind == ACTOR_UNAUTHENTICATED)
    return (struct access_result){.outcome = ACCESS_UNAUTHENTICATED};
  if (actor.kind == ACTOR_DELETED) return (struct access_result){.outcome = ACCESS_UNKNOWN_USER};
  unsigned missing = authorizer_missing_permissions(&actor, request->operation);
  if (missing) {
    if (claim->group.length) audit_note_refusal(request, "group", claim->group, false);
    if (claim->topic_count) audit_note_refusal(request, "topic", claim->topics[0], false);
    return access_lacks(missing);
  }
  if (access_denies_name(request, ON_GROUP, claim->group)) {
    return access_denies(request, ON_GROUP, (struct access_result){.outcome = ACCESS_GROUP_DENIED});
  }
  if (access_denies_name(request, ON_TRANSACTIONAL_ID, claim->transactional_id)) {
    return access_lacks(CONFIG_PERMISSION_TRANSACTION);
  }
  for (size_t i = 0; i < claim->topic_count; i++) {
    if (!access_denies_name(request, ON_TOPIC, claim->topics[i])) continue;
    return access_denies(
        request, ON_TOPIC,
        (struct access_result){.outcome = ACCESS_TOPIC_DENIED, .topic = claim->topics[i]});
  }
  bool is_denied = access_denies_name(request, ON_TOPIC, claim->pattern);
  return (struct access_result){.outcome = is_denied ? ACCESS_SELECTION_DENIED : ACCESS_GRANTED};
}

/* ------------------------------------------------------------------ topics */

/* An asynchronous check of the named topics, then the group's topics, then those that govern
 * subjects. */
struct access_lookup {
  struct topic_load load;
  struct request *request;
  struct access_claim claim;
  access_done *on_done;
  void *state;    /* the request's previous state */
  size_t next;    /* index into claim.topics */
  bool is_listed; /* claim.topics now holds the group's topics */
};

static void access_check_topics(struct access_lookup *lookup);

static bool access_allows_found(const struct request *request, bool is_of_group,
                                const struct topic *topic) {
  const struct actor actor = access_actor(request);
  return is_of_group ? authorizer_allows_group_topic(&actor, topic)
                     : access_allows_topic(request, topic);
}

/* Whether a claimed topic is allowed without loading it. */
static bool access_knows_allowed(const struct request *request, bool is_of_group,
                                 struct slice name) {
  const struct topic *topic = topics_find(request->front_end->services.topics, name);
  if (topic) return access_allows_found(request, is_of_group, topic);
  return !is_of_group &&
         access_decide(request, request->operation, ON_TOPIC, name, NULL) == VERDICT_ALLOW;
}

static bool access_needs_group_topics(const struct request *request,
                                      const struct access_claim *claim) {
  const struct actor actor = access_actor(request);
  return claim->group.length &&
         authorizer_needs_group_topics(&actor, request->operation, claim->group);
}

static bool access_needs_subject_topics(const struct request *request,
                                        const struct access_claim *claim) {
  const struct actor actor = access_actor(request);
  return !claim->omits_subjects && authorizer_needs_subject_topics(&actor, request->operation);
}

static void access_end_lookup(const struct access_lookup *lookup,
                              const struct access_result *result) {
  lookup->request->state = lookup->state;
  lookup->on_done(lookup->request, result);
}

static void access_end_undecided(const struct access_lookup *lookup, enum control_status status,
                                 const char *reason) {
  access_end_lookup(lookup, &(struct access_result){
                                .outcome = ACCESS_UNDECIDED, .status = status, .reason = reason});
}

static void access_on_topic(struct topic_load *load, enum control_status status,
                            struct topic *topic, const char *reason) {
  struct access_lookup *lookup = container_of(load, struct access_lookup, load);
  if (status != CONTROL_OK) {
    access_end_undecided(lookup, status, reason);
  } else if (topic && !access_allows_found(lookup->request, lookup->is_listed, topic)) {
    struct access_result denied = {.outcome = ACCESS_GROUP_DENIED};
    if (!lookup->is_listed) {
      denied = (struct access_result){.outcome = ACCESS_TOPIC_DENIED,
                                      .topic = lookup->claim.topics[lookup->next]};
      denied = access_denies(lookup->request, ON_TOPIC, denied);
    }
    access_end_lookup(lookup, &denied);
  } else {
    lookup->next++;
    access_check_topics(lookup);
  }
}

static void access_on_group_listed(struct request *request, const struct control_result *result) {
  struct access_lookup *lookup = request->state;
  if (result->status != CONTROL_OK) {
    access_end_undecided(lookup, result->status, result->code);
    return;
  }
  size_t count = (size_t)PQntuples(result->rows);
  group_topics_put(request->front_end->services.group_topics, lookup->claim.group, result->rows);
  struct slice *names = arena_try_allocate(&request->arena, array_bytes(count + 1, sizeof *names));
  if (names == NULL) {
    access_end_undecided(lookup, request_limit_result(request).status,
                         request_limit_message(request));
    return;
  }
  for (size_t i = 0; i < count; i++) {
    names[i] = db_get_bytes(result->rows, (int)i, GROUP_TOPICS_NAME);
  }
  lookup->claim.topics = names;
  lookup->claim.topic_count = count;
  lookup->next = 0;
  lookup->is_listed = true;
  access_check_topics(lookup);
}

static void access_on_closed_topics(struct request *request, const struct control_result *result) {
  struct access_lookup *lookup = request->state;
  if (result->status != CONTROL_OK) {
    access_end_undecided(lookup, result->status, result->code);
    return;
  }
  request->policies = arena_allocate_zeroed(&request->arena, sizeof *request->policies);
  request->policies->rows = result->rows;
  access_end_lookup(lookup, &(struct access_result){.outcome = ACCESS_GRANTED});
}

static void access_check_topics(struct access_lookup *lookup) {
  struct request *request = lookup->request;
  const struct access_claim *claim = &lookup->claim;
  for (; lookup->next < claim->topic_count; lookup->next++) {
    struct slice name = claim->topics[lookup->next];
    if (access_knows_allowed(request, lookup->is_listed, name)) continue;
    lookup->load =
        (struct topic_load){.on_done = access_on_topic, .deadline_us = request->deadline_us};
    topics_load(request->front_end->services.topics, &lookup->load, name);
    return;
  }
  if (access_needs_group_topics(request, claim) && !lookup->is_listed) {
    request_query(request, &group_topics_statement, DB_VALUES(db_text(claim->group)),
                  access_on_group_listed);
  } else if (access_needs_subject_topics(request, claim)) {
    request_query(request, &closed_topics, NULL, access_on_closed_topics);
  } else {
    access_end_lookup(lookup, &(struct access_result){.outcome = ACCESS_GRANTED});
  }
}

/* True if the caches suffice to grant the claim. Heartbeats and appends are too frequent for a
 * query each. */
static bool access_is_granted_by_cache(const struct request *request,
                                       const struct access_claim *claim) {
  const struct front_end *front_end = request->front_end;
  if (access_needs_subject_topics(request, claim)) return false;
  for (size_t i = 0; i < claim->topic_count; i++) {
    if (!access_knows_allowed(request, false, claim->topics[i])) return false;
  }
  if (!access_needs_group_topics(request, claim)) return true;
  /* The cache may lack a topic that the group has added since, so only members may rely on it. */
  if (request->operation != OPERATION_JOIN_GROUP) return false;
  size_t count;
  const struct group_topic *topics =
      group_topics_find(front_end->services.group_topics, claim->group, &count);
  for (size_t i = 0; i < count; i++) {
    const struct topic *topic = topics_find(front_end->services.topics, slice_text(topics[i].name));
    if (!topic || topic->log_id != topics[i].log_id || !access_allows_found(request, true, topic)) {
      return false;
    }
  }
  return topics != NULL;
}

/* ------------------------------------------------------------------ claims */

static void access_proceed_check(struct access_wait *wait) {
  access_check(wait->request, &wait->claim, wait->on_done);
}

void access_check(struct request *request, const struct access_claim *claim, access_done *on_done) {
  bool is_public = request->operation == OPERATION_PUBLIC;
  if (!is_public && !access_is_known(request->front_end)) {
    access_wait(&(struct access_wait){
        .request = request, .on_done = on_done, .proceed = access_proceed_check, .claim = *claim});
    return;
  }
  if (is_public || (access_is_open(request) && request->operation != OPERATION_UNSET)) {
    access_complete(request, on_done, ACCESS_GRANTED);
    return;
  }
  struct access_claim concerned = *claim;
  if (!operation_concerns(request->operation, ON_TOPIC)) concerned.topic_count = 0;
  const struct access_result result = access_check_names(request, &concerned);
  if (result.outcome != ACCESS_GRANTED || access_is_granted_by_cache(request, &concerned)) {
    on_done(request, &result);
    return;
  }
  struct access_lookup *lookup = arena_allocate_zeroed(&request->arena, sizeof *lookup);
  lookup->request = request;
  lookup->claim = concerned;
  lookup->on_done = on_done;
  lookup->state = request->state;
  request->state = lookup;
  access_check_topics(lookup);
}
