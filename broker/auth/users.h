/* User authentication. Combines the users of the configuration with those in the database; a
 * configured user shadows a database user of the same name.
 *
 * The first broker that starts with enable_sasl records in the database that authentication is
 * required. A broker without the setting then cannot serve anonymous clients as administrators. The
 * users table is reloaded in full whenever it may have changed, and the loaded copy stays in effect
 * while PostgreSQL is unavailable. */
#ifndef PGCURSUS_AUTH_USERS_H
#define PGCURSUS_AUTH_USERS_H

#include <stdbool.h>

#include "auth/identity.h"
#include "auth/login_queue.h"
#include "auth/login_throttle.h"
#include "auth/table_cache.h"
#include "base/credential.h"
#include "base/slice.h"
#include "base/worker.h"
#include "config/config.h"

struct users;

struct users_options {
  struct ev_loop *loop;
  struct control *control;
  struct worker_pool *workers;    /* computes password hashes */
  bool is_enabled;                /* enable_sasl */
  const char *mapping_rules;      /* a valid ssl_principal_mapping_rules; NULL or "": none */
  void (*on_change)(void *owner); /* users or permissions may have changed */
  void *owner;
};

struct users *users_open(const struct users_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Replaces the users of the configuration; they are copied. */
void users_set_configured(struct users *users, const struct config_users *configured);

/* Loads or reloads the table. Retries until it succeeds, and polls while the broker is not
 * listening. */
void users_read_table(struct users *users);

/* True once the table has been read. */
bool users_are_read(const struct users *users);

void users_set_listening(struct users *users, bool listening);

/* Calls back once the table has been loaded or the load has failed; synchronously if no load is
 * pending. Embedded in the caller's struct. */
struct users_wait {
  void (*on_done)(struct users_wait *wait);
  struct users_wait *next; /* private to auth/users.c */
};
void users_wait_until_read(struct users *users, struct users_wait *wait);

/* Calls back once changes committed before this call are loaded, or the load has failed. */
void users_wait_until_known(struct users *users, struct table_wait *wait);

/* Whether clients must authenticate. Before the table is loaded, only true is reliable. */
bool users_must_log_in(const struct users *users);

/* Looks up a principal's rights. False if it does not exist. */
bool users_find(const struct users *users, struct slice principal, struct user_rights *rights)
    __attribute__((warn_unused_result));

/* True if a user has this name. The ID of a delegation token is not the name of a user. */
bool users_exists(const struct users *users, struct slice name);

/* The user that has this name or owns this delegation token, or NULL. Valid until control returns
 * to the event loop. */
const char *users_owner(const struct users *users, struct slice principal);

/* The effective user of a principal (NULL: anonymous), which authorization is based on. The id of
 * an unexpired delegation token (KIP-48) maps to its owner, any other principal to itself. */
const char *users_acting_for(const struct users *users, const char *principal);

/* The principal of a verified client certificate, which the caller frees, or NULL if it has none.
 * With mapping rules, that is Kafka's principal. Without them, it is the user whose name is the
 * common name, or else the subject. Either of these may be NULL. */
char *users_name_certificate(const struct users *users, const char *subject,
                             const char *common_name, enum identity_source *source)
    __attribute__((warn_unused_result));

enum login_outcome {
  LOGIN_ACCEPTED,
  LOGIN_REJECTED,
  LOGIN_UNKNOWN,   /* the table is not loaded yet and may contain the principal */
  LOGIN_TIMED_OUT, /* timed out in the login queue, or cancelled */
};

/* A value that changes with the user's password and is the same on all brokers. For a user of the
 * configuration it is a fast hash of the password, so it must not be stored or disclosed. */
void users_fingerprint(const struct users *users, struct slice principal,
                       uint8_t fingerprint[PASSWORD_HASH_SIZE]);

/* An HMAC that is the same on all brokers once users_are_read(). Its key follows from a dump of the
 * database, so it can filter out forgeries but must not authenticate a client by itself. */
void users_sign(const struct users *users, struct slice text,
                uint8_t signature[PASSWORD_HASH_SIZE]);

/* Records in the identity of a new login which user and which password it stands for. */
void users_bind(const struct users *users, struct identity *identity);

/* True if the identity's user has been removed, even if its name has been reused since, or if its
 * delegation token has ended. */
bool users_is_revoked(const struct users *users, const struct identity *identity);

/* True if the identity logged in with a password that has been replaced or removed since. */
bool users_password_has_changed(const struct users *users, const struct identity *identity);

/* True if the configuration defines this user. */
bool users_is_configured(const struct users *users, struct slice principal);

/* SCRAM salt and iteration count. Unknown principals get a decoy (auth/decoys.h). */
void users_find_salt(const struct users *users, struct slice principal,
                     enum password_algorithm algorithm, struct credential_salt *salt);

/* A SCRAM proof, presented instead of a password. */
struct user_proof {
  enum password_algorithm algorithm;
  /* Verifies the proof against a credential. */
  bool (*is_good)(struct user_proof *proof, const struct credential *credential);
};

/* Embedded in the caller's struct. The strings and the identity must stay valid until `on_done`. */
struct user_login {
  struct slice principal;
  struct slice password;
  struct user_proof *proof;        /* NULL: compare the password */
  const struct identity *identity; /* of the client, before this login */
  int64_t deadline_us;             /* monotonic */
  void (*on_done)(struct user_login *login, enum login_outcome outcome);
  /* private to auth/users.c */
  struct login_ticket ticket;
  bool is_waiting;
  struct worker_job job;
  struct users *users;
  struct login_origin origin;
  struct credential computed;
  char *own_password; /* a configured user's password, hashed to verify a proof */
  unsigned padding[PASSWORD_ALGORITHMS]; /* further iterations */
  uint8_t digest[PASSWORD_HASH_SIZE];
};

/* Verifies a password or a proof. A correct proof, or a password that was verified before, is
 * accepted without hashing: immediately, unless the login throttle sends it through the login
 * queue. Every failure goes through the queue and costs a hash, whether or not the user exists.
 * `on_done` is called exactly once, possibly before this returns. */
void users_login(struct users *users, struct user_login *login);

/* Ends the login now, unless its hash is already being computed. It counts as a failure. */
void users_cancel_login(struct users *users, struct user_login *login);

/* Stops reloading. Call it before closing `control`. */
void users_stop(struct users *users);

/* All logins must be done (workers stopped) and `control` closed. Accepts NULL. */
void users_close(struct users *users);

#endif
