/* Coordinates logins and access checks. Passwords are verified in auth/users.c, and ACLs are
 * evaluated in auth/acls.c. */
#include "server/access.h"

#include <stddef.h>
#include <string.h>

#include "auth/group_topics.h"
#include "auth/users.h"
#include "server/client.h"
#include "server/request.h"
#include "server/request_audit.h"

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
  struct users_wait wait; /* first */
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
  struct access_wait *wait = (struct access_wait *)users_wait;
  access_wait_is_over(wait, users_are_read(wait->request->front_end->services.users));
}

static void access_on_acls_read(struct table_wait *acls_wait) {
  struct access_wait *wait =
      (struct access_wait *)((char *)acls_wait - offsetof(struct access_wait, acls));
  access_wait_is_over(wait, acls_are_read(wait->request->front_end->services.acls));
}

/* False just after startup, until the broker knows whether authentication is required. */
static bool access_knows_users(const struct users *users) {
  return users_are_read(users) || users_must_log_in(users);
}

bool access_is_known(const struct front_end *front_end) {
  return access_knows_users(front_end->services.users) &&
         (!users_must_log_in(front_end->services.users) || acls_are_read(front_end->services.acls));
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
  struct user_login login; /* first */
  struct request *request;
  access_done *on_done;
};

static void access_on_login(struct user_login *user_login, enum login_outcome outcome) {
  struct access_login *login = (struct access_login *)user_login;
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
      access_complete(request, login->on_done, ACCESS_LOGIN_FAILED);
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

/* ------------------------------------------------------------------ permissions */

/* A restricted principal needs no permissions, and may do only what ACLs allow. */
static bool access_is_restricted(const struct services *services, const char *principal) {
  unsigned granted = 0;
  if (principal == NULL || !users_find(services->users, slice_text(principal), &granted))
    return true;
  return granted == 0 || (!(granted & CONFIG_PERMISSION_ADMIN) &&
                          !services->config->allow_everyone_if_no_acl_found);
}

static bool access_find_permissions(const struct services *services,
                                    const struct identity *identity, unsigned *granted) {
  if (identity->principal == NULL || identity->is_revoked) return false;
  if (!users_find(services->users, slice_text(identity->principal), granted) &&
      !identity_is_external(identity)) {
    return false;
  }
  if (access_is_restricted(services, identity->principal)) {
    *granted = CONFIG_PERMISSION_ALL & ~(unsigned)CONFIG_PERMISSION_ADMIN;
  }
  return true;
}

bool access_permits(const struct services *services, const struct identity *identity,
                    unsigned permissions) {
  unsigned granted;
  if (permissions == 0 || !users_must_log_in(services->users)) return true;
  return access_find_permissions(services, identity, &granted) && (permissions & ~granted) == 0;
}

/* A deleted user becomes the empty name, which matches no user. */
static const char *access_principal(const struct request *request) {
  return request->identity->is_revoked ? "" : request->identity->principal;
}

const char *access_user(const struct request *request) {
  return users_acting_for(request->front_end->services.users, access_principal(request));
}

bool access_has(const struct request *request, unsigned permissions) {
  return access_permits(&request->front_end->services, request->identity, permissions);
}

/* Administrators bypass ACLs, which they manage, but not topic policies. */
static enum acl_verdict access_evaluate_acls(const struct services *services, const char *principal,
                                             const char *address, enum acl_resource resource,
                                             struct slice name, enum acl_operation operation) {
  unsigned granted;
  if (!users_must_log_in(services->users) ||
      (principal && users_find(services->users, slice_text(principal), &granted) &&
       (granted & CONFIG_PERMISSION_ADMIN))) {
    return ACL_NO_ENTRY;
  }
  principal = users_acting_for(services->users, principal);
  enum acl_verdict verdict =
      acls_evaluate(services->acls, resource, name, operation, principal, slice_text(address));
  return verdict == ACL_NO_ENTRY && access_is_restricted(services, principal) ? ACL_DENIES
                                                                              : verdict;
}

static bool access_allows_topic(const struct request *request, enum topic_operation operation,
                                const struct topic *topic) {
  const char *principal = access_user(request);
  enum acl_verdict verdict = access_evaluate_acls(
      (const struct services *)request->front_end, principal, request->identity->address, ACL_TOPIC,
      slice_text(topic->name), operation == TOPIC_READ_ACCESS ? ACL_READ : ACL_WRITE);
  return verdict == ACL_NO_ENTRY ? topic_allows(topic, operation, principal)
                                 : verdict == ACL_ALLOWS;
}

/* Notes a refusal for the audit log, and returns false. */
static bool access_refuse(const struct request *request, enum acl_resource resource,
                          struct slice name) {
  const char *type = resource == ACL_TOPIC              ? "topic"
                     : resource == ACL_GROUP            ? "group"
                     : resource == ACL_TRANSACTIONAL_ID ? "transactional_id"
                                                        : "cluster";
  audit_note_refusal(request, type, name, false);
  return false;
}

bool access_allows(const struct request *request, enum topic_operation operation,
                   const struct topic *topic) {
  return access_allows_topic(request, operation, topic) ||
         access_refuse(request, ACL_TOPIC, slice_text(topic->name));
}

bool access_may_read(const struct services *services, const char *principal, const char *address,
                     const struct topic *topic) {
  principal = users_acting_for(services->users, principal);
  enum acl_verdict verdict = access_evaluate_acls(services, principal, address, ACL_TOPIC,
                                                  slice_text(topic->name), ACL_READ);
  return verdict == ACL_NO_ENTRY ? topic_allows(topic, TOPIC_READ_ACCESS, principal)
                                 : verdict == ACL_ALLOWS;
}

bool access_allows_use(const struct request *request, enum acl_resource resource, struct slice name,
                       enum acl_operation operation) {
  return access_evaluate_acls((const struct services *)request->front_end,
                              access_principal(request), request->identity->address, resource, name,
                              operation) != ACL_DENIES ||
         access_refuse(request, resource, name);
}

bool access_allows_client(const struct client *client, enum acl_resource resource,
                          struct slice name, enum acl_operation operation) {
  return access_evaluate_acls((const struct services *)client->front_end,
                              client->identity->principal, client->identity->address, resource,
                              name, operation) != ACL_DENIES;
}

static bool access_may_use(const struct request *request, enum topic_use use,
                           const struct topic *topic);

/* A DESCRIBE entry is enough to see that a topic exists. */
static bool access_may_see(const struct request *request, const struct topic *topic) {
  return access_may_use(request, USE_READ, topic) || access_may_use(request, USE_WRITE, topic) ||
         (access_has(request, CONFIG_PERMISSION_TOPIC_READ) &&
          access_evaluate_acls((const struct services *)request->front_end,
                               access_principal(request), request->identity->address, ACL_TOPIC,
                               slice_text(topic->name), ACL_DESCRIBE) == ACL_ALLOWS);
}

static bool access_may_use(const struct request *request, enum topic_use use,
                           const struct topic *topic) {
  switch (use) {
    case USE_SEE:
      return access_may_see(request, topic);
    case USE_READ:
      return access_has(request, CONFIG_PERMISSION_TOPIC_READ) &&
             access_allows_topic(request, TOPIC_READ_ACCESS, topic);
    case USE_WRITE:
      return access_has(request, CONFIG_PERMISSION_TOPIC_WRITE) &&
             access_allows_topic(request, TOPIC_WRITE_ACCESS, topic);
    case USE_CHANGE:
      return access_has(request, CONFIG_PERMISSION_ADMIN);
  }
  return false;
}

bool access_may(const struct request *request, enum topic_use use, const struct topic *topic) {
  return access_may_use(request, use, topic) ||
         access_refuse(request, ACL_TOPIC, topic ? slice_text(topic->name) : slice_of(NULL, 0));
}

/* The first permission missing, or NULL. */
static const char *access_name_missing(unsigned missing) {
  const struct config_permission_name *row = config_permission_names;
  while (row->name && !(missing & row->permission)) row++;
  return row->name;
}

static struct access_result access_check_user(const struct request *request,
                                              const struct access_claim *claim) {
  const char *principal = access_principal(request);
  unsigned granted;
  if (principal == NULL) return (struct access_result){.outcome = ACCESS_UNAUTHENTICATED};
  if (!access_find_permissions(&request->front_end->services, request->identity, &granted)) {
    return (struct access_result){.outcome = ACCESS_UNKNOWN_USER};
  }
  bool has_one = claim->is_any && (claim->permissions & granted) != 0;
  const char *missing = has_one ? NULL : access_name_missing(claim->permissions & ~granted);
  return (struct access_result){.outcome = missing ? ACCESS_NOT_PERMITTED : ACCESS_GRANTED,
                                .permission = missing};
}

/* Checks the ACLs of the group and the transactional id. */
static struct access_result access_check_names(const struct request *request,
                                               const struct access_claim *claim) {
  if (claim->group.length && !access_allows_use(request, ACL_GROUP, claim->group, ACL_READ)) {
    return (struct access_result){.outcome = ACCESS_GROUP_DENIED};
  }
  if (claim->transactional_id.length &&
      !access_allows_use(request, ACL_TRANSACTIONAL_ID, claim->transactional_id, ACL_WRITE)) {
    return (struct access_result){.outcome = ACCESS_NOT_PERMITTED,
                                  .permission = access_name_missing(CONFIG_PERMISSION_TRANSACTION)};
  }
  return (struct access_result){.outcome = ACCESS_GRANTED};
}

/* ------------------------------------------------------------------ topics */

/* An asynchronous check of the named topics, then the group's topics, then those that match the
 * pattern. */
struct access_lookup {
  struct topic_load load; /* first */
  struct request *request;
  struct access_claim claim;
  access_done *on_done;
  void *state;    /* the request's previous state */
  size_t next;    /* index into claim.topics */
  bool is_listed; /* claim.topics now holds the group's topics */
};

static void access_check_topics(struct access_lookup *lookup);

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
  struct access_lookup *lookup = (struct access_lookup *)load;
  if (status != CONTROL_OK) {
    access_end_undecided(lookup, status, reason);
  } else if (topic && !access_allows(lookup->request, lookup->claim.operation, topic)) {
    const struct access_result denied = {
        .outcome = lookup->is_listed ? ACCESS_GROUP_DENIED : ACCESS_TOPIC_DENIED,
        .topic = lookup->is_listed ? slice_of(NULL, 0) : lookup->claim.topics[lookup->next]};
    access_end_lookup(lookup, &denied);
  } else {
    lookup->next++;
    access_check_topics(lookup);
  }
}

static void access_on_topics_listed(struct request *request, const struct control_result *result) {
  struct access_lookup *lookup = request->state;
  if (result->status != CONTROL_OK) {
    access_end_undecided(lookup, result->status, result->code);
    return;
  }
  bool allows = true;
  for (int row = 0; allows && row < PQntuples(result->rows); row++) {
    struct slice name = db_get_bytes(result->rows, row, TOPIC_LIST_NAME);
    if (!lookup->claim.matches(lookup->claim.pattern, name)) continue;
    struct topic *topic = topic_from_list_row(result->rows, row);
    allows = access_allows(request, lookup->claim.operation, topic);
    topic_release(topic);
  }
  access_end_lookup(lookup, &(struct access_result){.outcome = allows ? ACCESS_GRANTED
                                                                      : ACCESS_SELECTION_DENIED});
}

static void access_on_group_listed(struct request *request, const struct control_result *result) {
  struct access_lookup *lookup = request->state;
  if (result->status != CONTROL_OK) {
    access_end_undecided(lookup, result->status, result->code);
    return;
  }
  size_t count = (size_t)PQntuples(result->rows);
  group_topics_put(request->front_end->services.group_topics, lookup->claim.group, result->rows);
  struct slice *names = arena_allocate(&request->arena, (count + 1) * sizeof *names);
  for (size_t i = 0; i < count; i++) {
    names[i] = db_get_bytes(result->rows, (int)i, GROUP_TOPICS_NAME);
  }
  lookup->claim.topics = names;
  lookup->claim.topic_count = count;
  lookup->next = 0;
  lookup->is_listed = true;
  access_check_topics(lookup);
}

static void access_check_topics(struct access_lookup *lookup) {
  struct request *request = lookup->request;
  const struct access_claim *claim = &lookup->claim;
  for (; lookup->next < claim->topic_count; lookup->next++) {
    struct slice name = claim->topics[lookup->next];
    const struct topic *topic = topics_find(request->front_end->services.topics, name);
    if (topic && access_allows(request, claim->operation, topic)) continue;
    lookup->load =
        (struct topic_load){.on_done = access_on_topic, .deadline_us = request->deadline_us};
    topics_load(request->front_end->services.topics, &lookup->load, name);
    return;
  }
  if (claim->concerns_consumed && !lookup->is_listed) {
    request_query(request, &group_topics_statement, DB_VALUES(db_text(claim->group)),
                  access_on_group_listed);
  } else if (claim->matches) {
    request_query(request, &topic_list, NULL, access_on_topics_listed);
  } else {
    access_end_lookup(lookup, &(struct access_result){.outcome = ACCESS_GRANTED});
  }
}

/* True if the caches suffice to grant the claim. Heartbeats and appends are too frequent for a
 * query each. */
static bool access_is_granted_by_cache(const struct request *request,
                                       const struct access_claim *claim) {
  const struct front_end *front_end = request->front_end;
  if (claim->matches) return false;
  for (size_t i = 0; i < claim->topic_count; i++) {
    const struct topic *topic = topics_find(front_end->services.topics, claim->topics[i]);
    if (topic == NULL || !access_allows(request, claim->operation, topic)) return false;
  }
  if (!claim->concerns_consumed) return true;
  size_t count;
  const struct group_topic *topics =
      group_topics_find(front_end->services.group_topics, claim->group, &count);
  for (size_t i = 0; i < count; i++) {
    const struct topic *topic = topics_find(front_end->services.topics, slice_text(topics[i].name));
    if (!topic || topic->log_id != topics[i].log_id ||
        !access_allows(request, claim->operation, topic)) {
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
  const struct users *users = request->front_end->services.users;
  if (!claim->is_any) request->permissions = claim->permissions;
  if (claim->permissions && !access_is_known(request->front_end)) {
    access_wait(&(struct access_wait){
        .request = request, .on_done = on_done, .proceed = access_proceed_check, .claim = *claim});
    return;
  }
  if (claim->permissions == 0 || !users_must_log_in(users)) {
    access_complete(request, on_done, ACCESS_GRANTED);
    return;
  }
  struct access_result result = access_check_user(request, claim);
  if (result.outcome != ACCESS_GRANTED) {
    if (claim->group.length) access_refuse(request, ACL_GROUP, claim->group);
    for (size_t i = 0; i < claim->topic_count; i++)
      access_refuse(request, ACL_TOPIC, claim->topics[i]);
  }
  if (result.outcome == ACCESS_GRANTED) result = access_check_names(request, claim);
  if (result.outcome != ACCESS_GRANTED || access_is_granted_by_cache(request, claim)) {
    on_done(request, &result);
    return;
  }
  struct access_lookup *lookup = arena_allocate_zeroed(&request->arena, sizeof *lookup);
  lookup->request = request;
  lookup->claim = *claim;
  lookup->on_done = on_done;
  lookup->state = request->state;
  request->state = lookup;
  access_check_topics(lookup);
}
