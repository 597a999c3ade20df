/* Who may log in: the users of the configuration and those of the database's table, as one set; and
 * whether clients must. That is a fact of the database, once a node with enable_sasl has started:
 * no other node may then serve everybody as administrator because it lacks the setting.
 *
 * A user of the configuration hides one of the same name in the table. The table is read as a
 * whole, again whenever it may have changed, and kept while PostgreSQL is away. */
#ifndef PGCURSUS_AUTH_USERS_H
#define PGCURSUS_AUTH_USERS_H

#include <stdbool.h>

#include "auth/login_queue.h"
#include "auth/table_cache.h"
#include "base/password_hash.h"
#include "base/slice.h"
#include "base/worker.h"
#include "config/config.h"

struct users;

struct users_options {
  struct ev_loop *loop;
  struct control *control;
  struct worker_pool *workers;    /* where hashes are computed */
  bool is_enabled;                /* enable_sasl */
  void (*on_change)(void *owner); /* there may be other users, or other permissions */
  void *owner;
};

struct users *users_open(const struct users_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Replaces the users of the configuration; they are copied. */
void users_set_configured(struct users *users, const struct config_users *configured);

/* Reads the table (again); tried again until it succeeds, and now and then while the node does not
 * hear of changes. */
void users_read_table(struct users *users);

/* True once the table has been read. */
bool users_are_read(const struct users *users);

void users_set_listening(struct users *users, bool listening);

/* Calls back once the table has been read or could not be; before this returns, when neither is on
 * its way. Embedded in the caller's struct. */
struct users_wait {
  void (*on_done)(struct users_wait *wait);
  struct users_wait *next; /* private to auth/users.c */
};
void users_wait_until_read(struct users *users, struct users_wait *wait);

/* Calls back when changes that were committed before this call are known here, or cannot be read.
 */
void users_wait_until_known(struct users *users, struct table_wait *wait);

/* Whether clients must log in. Only a yes counts before the table has been read. */
bool users_must_log_in(const struct users *users);

/* The permissions (set of enum config_permission) of a principal; false when there is none. */
bool users_find(const struct users *users, struct slice principal, unsigned *permissions)
    __attribute__((warn_unused_result));

/* For whom a principal (NULL: nobody) acts: itself; but a delegation token, whose id is a principal
 * until it expires, for its owner. Rights go by this name. */
const char *users_acting_for(const struct users *users, const char *principal);

enum login_outcome {
  LOGIN_ACCEPTED,
  LOGIN_REFUSED,
  LOGIN_UNKNOWN, /* the table has not been read yet, and the principal may be in it */
  LOGIN_LATE,    /* its turn did not come in time, or it was cancelled */
};

/* Changes with the user's token, and is the same on all nodes: for signatures, and never shown. */
void users_mark(const struct users *users, struct slice principal, uint8_t mark[TOKEN_HASH_SIZE]);

/* What a client has to be told before it can prove that it knows a token. There is one for every
 * principal, so that it does not tell whom there is. */
struct user_salt {
  uint8_t bytes[64];
  unsigned length, iterations;
};
void users_find_salt(const struct users *users, struct slice principal,
                     enum token_algorithm algorithm, struct user_salt *salt);

/* In place of a token: what the client has shown. */
struct user_proof {
  enum token_algorithm algorithm;
  /* Whether that takes the token which has this salted hash. */
  bool (*is_good)(struct user_proof *proof, const uint8_t *hash);
};

/* Embedded in the caller's struct; the texts stay valid until `on_done`. */
struct user_login {
  struct slice principal;
  struct slice token;
  struct user_proof *proof; /* NULL: the token is compared */
  struct slice address;     /* of the client, without its port */
  int64_t deadline_us;      /* monotonic */
  void (*on_done)(struct user_login *login, enum login_outcome outcome);
  /* private to auth/users.c */
  struct login_ticket ticket;
  bool is_waiting;
  struct worker_job job;
  struct users *users;
  enum token_algorithm algorithm; /* of the hash that is computed */
  char *own_token;                /* the user's, whose hash a proof is checked with */
  struct user_salt salt;
  unsigned padding;
  uint8_t expected[TOKEN_HASH_SIZE], computed[TOKEN_SHA512_SIZE], digest[TOKEN_HASH_SIZE];
};

/* Compares a token, or checks a proof. What is right takes no time once it has been seen; every
 * refusal takes the same time, whether there is such a user or not, after a wait in the login
 * queue. `on_done` is called exactly once, perhaps before this returns. */
void users_login(struct users *users, struct user_login *login);

/* Nobody waits for the login any more: ends it now, unless it is being decided already. */
void users_cancel_login(struct users *users, struct user_login *login);

/* Reads no more; to be called before `control` is closed. */
void users_stop(struct users *users);

/* Logins must be done (the workers stopped) and `control` closed. NULL is fine. */
void users_close(struct users *users);

#endif
