/* Passwords of database users are stored only as SCRAM credentials. After the first login, a digest
 * under a per-process key is cached, which makes mass reconnects cheap. Passwords and values
 * derived from them must never be logged. */
#include "auth/users.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "auth/decoys.h"
#include "auth/login_report.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"
#include "config/principal_rules.h"

/* Always returns a row; its principal is NULL if there are no users. */
static CONTROL_STATEMENT(
    login_users,
    .base.sql =
        "SELECT u.principal, u.permissions, u.scram_sha256, u.scram_sha512, u.fingerprint, u.owner,"
        " u.expires_ms, u.user_id, u.kind, a.required, pgcursus_internal.salt_secret()"
        " FROM pgcursus_internal.require_authentication($1) a (required)"
        " LEFT JOIN pgcursus_internal.login_users() u ON true",
    .base.types = {DB_BOOL}, .is_repeatable = true, .skips_standby = true, );
enum user_column {
  USER_PRINCIPAL,
  USER_PERMISSIONS,
  USER_SCRAM_SHA256,
  USER_SCRAM_SHA512,
  USER_FINGERPRINT,
  USER_OWNER, /* of a delegation token */
  USER_EXPIRES_MS,
  USER_ID,
  USER_KIND,
  USER_IS_REQUIRED, /* authentication is required */
  USER_SALT_SECRET,
};

enum { DIGEST_KEY_SIZE = 32 };

struct user {
  char *principal;
  uint8_t id[USER_ID_SIZE]; /* never reused; zero for a delegation token */
  struct user_rights rights;
  char *password;  /* of a configured user, whose credentials are derived on demand */
  bool has_digest; /* set if the plaintext is known, or after a login */
  uint8_t digest[PASSWORD_HASH_SIZE];
  uint8_t fingerprint[PASSWORD_HASH_SIZE];
  bool has_credential[PASSWORD_ALGORITHMS];
  struct credential credentials[PASSWORD_ALGORITHMS];
  const struct decoy_form *form; /* for a missing credential; NULL for a delegation token */
  char *owner;                   /* set for a delegation token */
  int64_t expires_ms;
  UT_hash_handle hh;
};

struct users {
  struct table_cache table;
  struct users_options options;
  struct principal_rules *mapping_rules; /* NULL: none */
  struct user *configured;
  struct user *stored;
  unsigned max_iterations[PASSWORD_ALGORITHMS]; /* every failed login costs this many of each */
  bool is_required;                             /* by the database */
  unsigned delegated;                           /* number of delegation tokens in `stored` */
  unsigned reported;                            /* number of database users last logged */
  struct users_wait *waits;
  struct login_queue *queue;
  struct login_throttle *throttle;
  bool is_hashing; /* one at a time, so the queue decides the order */
  bool is_choosing;
  struct login_report *report;
  struct metric_series *accepted, *rejected;
  uint8_t digest_key[DIGEST_KEY_SIZE];
  struct credential dummy; /* random keys that unknown principals are compared with */
  /* All brokers share its secret; otherwise a client could find out which users exist by comparing
   * two brokers' salts. */
  struct decoys decoys;
  uint8_t signing_key[PASSWORD_HASH_SIZE]; /* also shared; separate, because salts are public */
};

/* ------------------------------------------------------------------ lookup */

static struct user *find_in(struct user *set, struct slice principal) {
  struct user *user = NULL;
  if (principal.length) HASH_FIND(hh, set, principal.data, principal.length, user);
  return user;
}

static struct user *find(const struct users *users, struct slice principal) {
  struct user *user = find_in(users->configured, principal);
  if (user == NULL) user = find_in(users->stored, principal);
  bool has_expired = user && user->owner && user->expires_ms < clock_wall_us() / 1000;
  return has_expired ? NULL : user;
}

/* Likewise, but a delegation token yields its owner. */
static const struct user *find_owner(const struct users *users, struct slice principal) {
  const struct user *user = find(users, principal);
  return user && user->owner ? find(users, slice_text(user->owner)) : user;
}

static struct user *add(struct user **set, struct slice principal) {
  struct user *user = memory_allocate_zeroed(1, sizeof *user);
  user->principal = memory_copy_slice(principal);
  HASH_ADD_KEYPTR(hh, *set, user->principal, principal.length, user);
  return user;
}

static void drop_all(struct user **set) {
  struct user *user, *next;
  HASH_ITER(hh, *set, user, next) {
    HASH_DEL(*set, user);
    free(user->principal);
    free(user->owner);
    if (user->password) explicit_bzero(user->password, strlen(user->password));
    free(user->password);
    explicit_bzero(user, sizeof *user);
    free(user);
  }
}

static struct slice digest_key(const struct users *users) {
  return slice_of(users->digest_key, DIGEST_KEY_SIZE);
}

static void set_password(const struct users *users, struct user *user, struct slice password) {
  user->password = memory_copy_slice(password);
  user->has_digest = true;
  password_digest(digest_key(users), password, user->digest);
  password_digest(slice_text("fingerprint"), password, user->fingerprint);
}

void users_set_configured(struct users *users, const struct config_users *configured) {
  struct user *previous = users->configured;
  users->configured = NULL;
  for (unsigned i = 0; i < configured->count; i++) {
    const struct config_user *item = &configured->items[i];
    struct slice principal = slice_text(item->principal);
    if (!principal.length || find_in(users->configured, principal)) continue;
    struct user *user = add(&users->configured, principal);
    const struct user *before = find_in(previous, principal);
    if (before) {
      memcpy(user->id, before->id, sizeof user->id);
    } else {
      random_bytes(user->id, sizeof user->id);
    }
    user->rights = item->rights;
    user->form = &decoy_default_form;
    set_password(users, user, slice_text(item->password));
  }
  drop_all(&previous);
  users->options.on_change(users->options.owner);
}

/* Does the same work for every name, so that its duration reveals nothing either. */
void users_find_salt(const struct users *users, struct slice principal,
                     enum password_algorithm algorithm, struct credential_salt *salt) {
  const struct user *user = find(users, principal);
  const struct decoy_form *form = decoys_choose(&users->decoys, principal);
  if (user && user->form) form = user->form;
  *salt = decoys_make_salt(&users->decoys, principal, form, algorithm);
  if (user && user->has_credential[algorithm]) *salt = user->credentials[algorithm].salt;
}

void users_fingerprint(const struct users *users, struct slice principal,
                       uint8_t fingerprint[PASSWORD_HASH_SIZE]) {
  const struct user *user = find(users, principal);
  memset(fingerprint, 0, PASSWORD_HASH_SIZE);
  if (user) memcpy(fingerprint, user->fingerprint, PASSWORD_HASH_SIZE);
}

void users_sign(const struct users *users, struct slice text,
                uint8_t signature[PASSWORD_HASH_SIZE]) {
  password_digest(slice_of(users->signing_key, sizeof users->signing_key), text, signature);
}

void users_bind(const struct users *users, struct identity *identity) {
  const struct user *user = find_owner(users, slice_text(identity->principal));
  identity->user = memory_copy_text(users_acting_for(users, identity->principal));
  if (user) memcpy(identity->user_id, user->id, sizeof user->id);
  users_fingerprint(users, slice_text(identity->principal), identity->fingerprint);
}

bool users_is_revoked(const struct users *users, const struct identity *identity) {
  if (identity->principal == NULL || identity_is_external(identity) || !users_must_log_in(users)) {
    return false;
  }
  const struct user *user = find_owner(users, slice_text(identity->principal));
  return user == NULL || memcmp(user->id, identity->user_id, sizeof user->id) != 0;
}

bool users_password_has_changed(const struct users *users, const struct identity *identity) {
  if (identity->source != IDENTITY_PASSWORD) return false;
  const struct user *user = find(users, slice_text(identity->principal));
  return user == NULL || !password_hash_equals(user->fingerprint, identity->fingerprint);
}

bool users_is_configured(const struct users *users, struct slice principal) {
  return find_in(users->configured, principal) != NULL;
}

bool users_find(const struct users *users, struct slice principal, struct user_rights *rights) {
  const struct user *user = find_owner(users, principal);
  if (user == NULL) return false;
  *rights = user->rights;
  return true;
}

const char *users_owner(const struct users *users, struct slice principal) {
  const struct user *user = find_owner(users, principal);
  return user ? user->principal : NULL;
}

bool users_exists(const struct users *users, struct slice name) {
  const struct user *user = find(users, name);
  return user && !user->owner;
}

const char *users_acting_for(const struct users *users, const char *principal) {
  const struct user *user = find(users, slice_text(principal));
  return user && user->owner ? user->owner : principal;
}

/* Such a common name could otherwise select the user of another certificate. */
static bool looks_like_subject(const char *name) {
  size_t keyword_length = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.");
  return keyword_length > 0 && name[keyword_length] == '=';
}

char *users_name_certificate(const struct users *users, const char *subject,
                             const char *common_name, enum identity_source *source) {
  if (users->mapping_rules == NULL) {
    *source = IDENTITY_CERTIFICATE;
    if (common_name && !looks_like_subject(common_name) &&
        users_exists(users, slice_text(common_name))) {
      return memory_copy_text(common_name);
    }
    return subject && users_exists(users, slice_text(subject)) ? memory_copy_text(subject) : NULL;
  }
  *source = IDENTITY_SUBJECT;
  char *principal = subject ? principal_rules_apply(users->mapping_rules, subject) : NULL;
  if (principal && *principal && !identity_is_reserved(principal)) return principal;
  free(principal);
  return NULL;
}

/* ------------------------------------------------------------------ loading */

static unsigned permissions_of(struct slice names) {
  unsigned permissions = 0;
  char copy[256];
  snprintf(copy, sizeof copy, "%.*s", (int)names.length, (const char *)names.data);
  char *rest = copy;
  for (char *name; (name = strsep(&rest, ",")) != NULL;) permissions |= config_permission_of(name);
  return permissions;
}

static void read_credential(struct user *user, struct slice text) {
  struct credential credential = {0};
  if (!credential_parse(text, &credential)) return; /* NULL: none for this mechanism */
  user->has_credential[credential.algorithm] = true;
  user->credentials[credential.algorithm] = credential;
}

/* The credential that verifies a database user's plaintext password, or NULL. */
static const struct credential *plaintext_credential(const struct user *user) {
  if (user == NULL || user->password) return NULL;
  for (int algorithm = 0; algorithm < PASSWORD_ALGORITHMS; algorithm++) {
    if (user->has_credential[algorithm]) return &user->credentials[algorithm];
  }
  return NULL;
}

static const struct credential_salt *salt_of(const struct user *user,
                                             enum password_algorithm algorithm) {
  return user->has_credential[algorithm] ? &user->credentials[algorithm].salt : NULL;
}

static void add_row(struct users *users, struct user **set, const PGresult *rows, int row) {
  struct slice principal = db_get_bytes(rows, row, USER_PRINCIPAL);
  struct slice fingerprint = db_get_bytes(rows, row, USER_FINGERPRINT);
  if (!principal.length || fingerprint.length != PASSWORD_HASH_SIZE) return;
  struct user *user = add(set, principal);
  user->rights.permissions = permissions_of(db_get_bytes(rows, row, USER_PERMISSIONS));
  user->rights.is_acl_user = slice_equals_text(db_get_bytes(rows, row, USER_KIND), "acl");
  memcpy(user->fingerprint, fingerprint.data, fingerprint.length);
  read_credential(user, db_get_bytes(rows, row, USER_SCRAM_SHA256));
  read_credential(user, db_get_bytes(rows, row, USER_SCRAM_SHA512));
  const struct credential *plaintext = plaintext_credential(user);
  if (plaintext && plaintext->salt.iterations > users->max_iterations[plaintext->algorithm]) {
    users->max_iterations[plaintext->algorithm] = plaintext->salt.iterations;
  }
  if (!db_is_null(rows, row, USER_OWNER)) {
    user->owner = memory_copy_slice(db_get_bytes(rows, row, USER_OWNER));
    user->expires_ms = db_get_int8(rows, row, USER_EXPIRES_MS);
    users->delegated++;
  } else {
    struct slice id = db_get_bytes(rows, row, USER_ID);
    if (id.length == sizeof user->id) memcpy(user->id, id.data, id.length);
    if (plaintext) {
      user->form = decoys_add(&users->decoys, salt_of(user, PASSWORD_SHA256),
                              salt_of(user, PASSWORD_SHA512));
    }
  }
  const struct user *before = find_in(users->stored, principal);
  if (before && password_hash_equals(before->fingerprint, user->fingerprint)) {
    user->has_digest = before->has_digest;
    memcpy(user->digest, before->digest, sizeof user->digest);
  }
}

/* Logs changes in the number of users or in whether authentication is required. */
static void report_users(struct users *users, bool was_required) {
  unsigned stored = HASH_COUNT(users->stored) - users->delegated;
  bool has_changed = stored != users->reported || users->is_required != was_required;
  users->reported = stored;
  if (!has_changed) return;
  char count[16];
  snprintf(count, sizeof count, "%u", stored);
  if (users->is_required && !was_required && !users->options.is_enabled) {
    report_event(REPORT_WARN,
                 "authentication is required although enable_sasl is off, because a broker with "
                 "enable_sasl has used this database",
                 NULL);
  }
  if (users_must_log_in(users)) {
    report_event(REPORT_INFO, "users read from the database", "users", count, NULL);
    if (stored || users->configured) return;
    report_event(REPORT_WARN,
                 "authentication is required but no users exist; add one with `pgcursus user add` "
                 "or in sasl_users",
                 NULL);
  } else if (stored) {
    report_event(REPORT_WARN,
                 "EVERY CLIENT IS AN ADMINISTRATOR: the database has users, but authentication is "
                 "disabled; set enable_sasl",
                 "users", count, NULL);
  }
}

/* A configured user's credentials that were derived before are derived again with the new salt. */
static void set_salt_secret(struct users *users, struct slice stored) {
  uint8_t secret[PASSWORD_HASH_SIZE];
  password_digest(slice_text("salts"), stored, secret);
  if (password_hash_equals(secret, users->decoys.secret)) return;
  memcpy(users->decoys.secret, secret, sizeof secret);
  for (struct user *user = users->configured; user; user = user->hh.next) {
    memset(user->has_credential, 0, sizeof user->has_credential);
  }
}

static void replace_table(struct users *users, const PGresult *rows) {
  struct user *set = NULL;
  bool was_required = users->is_required;
  users->max_iterations[PASSWORD_SHA256] = PASSWORD_HASH_ITERATIONS;
  users->max_iterations[PASSWORD_SHA512] = 0;
  users->delegated = 0;
  decoys_clear(&users->decoys);
  for (int row = 0; row < PQntuples(rows); row++) add_row(users, &set, rows, row);
  drop_all(&users->stored);
  users->stored = set;
  if (PQntuples(rows) > 0) {
    users->is_required = db_get_bool(rows, 0, USER_IS_REQUIRED);
    set_salt_secret(users, db_get_bytes(rows, 0, USER_SALT_SECRET));
    password_digest(slice_text("signatures"), db_get_bytes(rows, 0, USER_SALT_SECRET),
                    users->signing_key);
  }
  report_users(users, was_required);
}

static void end_waits(struct users *users) {
  while (users->waits) {
    struct users_wait *wait = users->waits;
    LL_DELETE(users->waits, wait);
    wait->on_done(wait);
  }
}

static void on_table_read(struct table_cache *table, const PGresult *rows) {
  struct users *users = container_of(table, struct users, table);
  if (rows) {
    replace_table(users, rows);
    users->options.on_change(users->options.owner);
  }
  end_waits(users);
}

void users_read_table(struct users *users) {
  table_cache_read(&users->table);
}

void users_set_listening(struct users *users, bool listening) {
  table_cache_set_listening(&users->table, listening);
}

void users_wait_until_read(struct users *users, struct users_wait *wait) {
  if (users->table.is_read || !users->table.is_reading) {
    wait->on_done(wait);
  } else {
    LL_APPEND(users->waits, wait);
  }
}

void users_wait_until_known(struct users *users, struct table_wait *wait) {
  table_cache_wait(&users->table, wait);
}

bool users_are_read(const struct users *users) {
  return users->table.is_read;
}

bool users_must_log_in(const struct users *users) {
  return users->options.is_enabled || users->is_required;
}

/* ------------------------------------------------------------------ logins */

/* A login that leaves the queue unverified counts as rejected, or else an attacker could hide
 * guesses by disconnecting. */
static void finish(struct user_login *login, enum login_outcome outcome) {
  struct users *users = login->users;
  if (outcome == LOGIN_ACCEPTED) {
    metric_add(users->accepted, 1);
    login_throttle_record_success(users->throttle, login->origin);
    if (login->ticket.principal.data) login_queue_refund(users->queue, &login->ticket);
  } else if (outcome != LOGIN_UNKNOWN && !users->table.is_stopped) {
    metric_add(users->rejected, 1);
    login_report_failure(users->report, slice_text(login->identity->address), login->principal);
  }
  explicit_bzero(login->digest, sizeof login->digest);
  login->on_done(login, outcome);
}

/* Verifies a password or proof against cached values. Takes the same time for an unknown user. */
static bool is_verified_by_cache(const struct users *users, struct user_login *login,
                                 const struct user *user) {
  if (login->proof) {
    enum password_algorithm algorithm = login->proof->algorithm;
    bool is_known = user && user->has_credential[algorithm];
    return login->proof->is_good(login->proof,
                                 is_known ? &user->credentials[algorithm] : &users->dummy) &&
           is_known;
  }
  bool is_known = user && user->has_digest;
  return password_hash_equals(login->digest, is_known ? user->digest : users->dummy.stored_key) &&
         is_known;
}

/* Finishes a login that needs no hashing: a cache hit, or an unknown user before the table is
 * loaded. */
static bool finish_at_once(struct user_login *login) {
  const struct users *users = login->users;
  const struct user *user = find(users, login->principal);
  if (is_verified_by_cache(users, login, user)) {
    finish(login, LOGIN_ACCEPTED);
  } else if (!user && !users->table.is_read) {
    finish(login, LOGIN_UNKNOWN);
  } else {
    return false;
  }
  return true;
}

/* Chooses the credential to compute: that of the presented password, with a database user's salt,
 * or that of a configured user on its first SCRAM login. All other logins compute one that is
 * discarded. The cost is always padded to the highest iteration count of each algorithm,
 * because their speeds differ. */
static void prepare_hash(const struct users *users, struct user_login *login,
                         const struct user *user) {
  const struct credential *stored = login->proof ? NULL : plaintext_credential(user);
  struct credential *computed = &login->computed;
  if (stored) {
    *computed = (struct credential){.algorithm = stored->algorithm, .salt = stored->salt};
  } else {
    computed->algorithm = login->proof ? login->proof->algorithm : PASSWORD_SHA256;
    computed->salt = decoys_make_salt(&users->decoys, login->principal, &decoy_default_form,
                                      computed->algorithm);
  }
  bool needs_own =
      login->proof && user && user->password && !user->has_credential[computed->algorithm];
  login->own_password = needs_own ? memory_copy_text(user->password) : NULL;
  memcpy(login->padding, users->max_iterations, sizeof login->padding);
  unsigned *rest = &login->padding[computed->algorithm];
  *rest = *rest > computed->salt.iterations ? *rest - computed->salt.iterations : 0;
}

static void choose_next(struct users *users);

static struct user_login *of_job(struct worker_job *job) {
  return container_of(job, struct user_login, job);
}

static void run_hash(struct worker_job *job) {
  struct user_login *login = of_job(job);
  uint8_t unused[PASSWORD_SHA512_SIZE];
  credential_derive(&login->computed,
                    login->own_password ? slice_text(login->own_password) : login->password);
  /* One more iteration, because PBKDF2 needs at least one. */
  struct slice salt = slice_text("padding");
  password_hash_sha256(login->password, salt, login->padding[PASSWORD_SHA256] + 1, unused);
  password_hash_sha512(login->password, salt, login->padding[PASSWORD_SHA512] + 1, unused);
}

/* The user may have been changed or removed while the hash was computed. */
static bool verify_password(struct user_login *login, struct user *user) {
  const struct credential *stored = plaintext_credential(user);
  if (stored == NULL || !credential_equals(stored, &login->computed)) return false;
  user->has_digest = true;
  memcpy(user->digest, login->digest, sizeof user->digest);
  return true;
}

static bool verify_proof(struct user_login *login, struct user *user) {
  if (!login->own_password || !user || !user->password ||
      strcmp(user->password, login->own_password) != 0) {
    return false;
  }
  user->credentials[login->computed.algorithm] = login->computed;
  user->has_credential[login->computed.algorithm] = true;
  return login->proof->is_good(login->proof, &login->computed);
}

static void hash_done(struct worker_job *job) {
  struct user_login *login = of_job(job);
  struct users *users = login->users;
  struct user *user = find(users, login->principal);
  bool is_verified = login->proof ? verify_proof(login, user) : verify_password(login, user);
  if (login->own_password) explicit_bzero(login->own_password, strlen(login->own_password));
  free(login->own_password);
  explicit_bzero(&login->computed, sizeof login->computed);
  users->is_hashing = false;
  finish(login, is_verified ? LOGIN_ACCEPTED : LOGIN_REJECTED);
  choose_next(users);
}

/* Starts the next hash. Queued logins whose password was verified meanwhile skip it, so a thousand
 * reconnecting clients of one user cost one hash. */
static void choose_next(struct users *users) {
  if (users->is_choosing) return; /* a login's callback may start another */
  users->is_choosing = true;
  struct login_ticket *ticket;
  while (!users->is_hashing && (ticket = login_queue_take(users->queue)) != NULL) {
    struct user_login *login = container_of(ticket, struct user_login, ticket);
    login->is_waiting = false;
    if (users->table.is_stopped || clock_monotonic_us() > login->deadline_us) {
      if (!users->table.is_stopped) limit_report("logins", "a login timed out in the queue");
      finish(login, LOGIN_TIMED_OUT);
    } else if (!finish_at_once(login)) {
      prepare_hash(users, login, find(users, login->principal));
      login->job = (struct worker_job){.run = run_hash, .done = hash_done};
      users->is_hashing = true;
      worker_pool_submit(users->options.workers, &login->job);
    }
  }
  users->is_choosing = false;
}

/* A client that repeats the login of its connection, as CRS2 allows in every command, already knows
 * the password. */
static bool is_repeated(const struct users *users, const struct user_login *login) {
  const struct identity *identity = login->identity;
  return identity->source == IDENTITY_PASSWORD &&
         slice_equals_text(login->principal, identity->principal) &&
         !users_password_has_changed(users, identity);
}

void users_login(struct users *users, struct user_login *login) {
  struct slice address = slice_text(login->identity->address);
  int64_t now_us = clock_monotonic_us();
  login->users = users;
  if (login->password.length > CONFIG_PASSWORD_MAX_LENGTH) {
    finish(login, LOGIN_REJECTED);
    return;
  }
  if (!login->proof) password_digest(digest_key(users), login->password, login->digest);
  login->origin = login_throttle_origin(users->throttle, address, login->principal);
  if (is_repeated(users, login) || login_throttle_allows(users->throttle, login->origin, now_us)) {
    if (finish_at_once(login)) return;
    login_throttle_record_failure(users->throttle, login->origin, now_us);
  }
  login->ticket = (struct login_ticket){.address = address, .principal = login->principal};
  login->is_waiting = true;
  login_queue_add(users->queue, &login->ticket);
  choose_next(users);
}

void users_cancel_login(struct users *users, struct user_login *login) {
  if (!login->is_waiting) return;
  login->is_waiting = false;
  login_queue_remove(users->queue, &login->ticket);
  finish(login, LOGIN_TIMED_OUT);
}

/* ------------------------------------------------------------------ lifecycle */

struct users *users_open(const struct users_options *options) {
  struct users *users = memory_allocate_zeroed(1, sizeof *users);
  users->options = *options;
  users->table = (struct table_cache){.loop = options->loop,
                                      .control = options->control,
                                      .statement = &login_users,
                                      .value = db_number(options->is_enabled),
                                      .on_read = on_table_read};
  users->max_iterations[PASSWORD_SHA256] = PASSWORD_HASH_ITERATIONS;
  users->reported = UINT_MAX;
  if (options->mapping_rules && *options->mapping_rules) {
    char *error = NULL;
    users->mapping_rules = principal_rules_parse(options->mapping_rules, &error);
    assert(users->mapping_rules != NULL); /* config_check() has parsed them */
  }
  random_bytes(users->digest_key, sizeof users->digest_key);
  random_bytes(users->dummy.stored_key, sizeof users->dummy.stored_key);
  random_bytes(users->decoys.secret, sizeof users->decoys.secret);
  random_bytes(users->signing_key, sizeof users->signing_key);
  users->queue = login_queue_create();
  users->throttle = login_throttle_create();
  users->report = login_report_open(options->loop);
  struct metric *logins = metric_counter(
      "pgcursus_logins_total", "Authentication attempts, by outcome (accepted or rejected).",
      "outcome", NULL);
  users->accepted = metric_with(logins, "accepted", NULL);
  users->rejected = metric_with(logins, "rejected", NULL);
  return users;
}

void users_stop(struct users *users) {
  table_cache_stop(&users->table);
  choose_next(users);
}

void users_close(struct users *users) {
  if (users == NULL) return;
  drop_all(&users->configured);
  drop_all(&users->stored);
  decoys_clear(&users->decoys);
  explicit_bzero(users->digest_key, sizeof users->digest_key);
  principal_rules_free(users->mapping_rules);
  login_queue_free(users->queue);
  login_throttle_free(users->throttle);
  login_report_close(users->report);
  free(users);
}
