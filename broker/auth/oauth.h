/* Logins with OAuth 2.0 bearer tokens (KIP-255, KIP-768).
 *
 * Tokens are parsed and verified one at a time on a worker thread, in the order of
 * auth/login_queue.h, so a flood of tokens delays only its own address. A token with an unknown key
 * ID waits for one refresh of the key set, if the rate limit allows one. Tokens must never be
 * logged. */
#ifndef PGCURSUS_AUTH_OAUTH_H
#define PGCURSUS_AUTH_OAUTH_H

#include "auth/jwt.h"
#include "auth/login_queue.h"
#include "base/worker.h"
#include "config/config.h"

struct oauth;

/* Applies the sasl_oauthbearer_* settings, which must include a URL. `workers` verifies the tokens.
 * Returns NULL if the key set's thread cannot be started. */
struct oauth *oauth_open(struct ev_loop *loop, struct worker_pool *workers,
                         const struct config *config) __attribute__((warn_unused_result));

enum oauth_outcome {
  OAUTH_ACCEPTED,  /* see `claims` */
  OAUTH_REJECTED,  /* see `verdict` */
  OAUTH_NO_KEYS,   /* the token's key is unknown, and the key set cannot be refreshed now */
  OAUTH_TIMED_OUT, /* timed out in the login queue, or cancelled */
};

/* Embedded, zeroed, in the caller's struct. The strings must stay valid until `on_done`. */
struct oauth_login {
  struct worker_job job; /* private to auth/oauth.c */
  struct slice token;
  struct slice authorization_id; /* of SASL; if not empty, it must name the token's subject */
  const char *address;           /* of the client, without its port */
  int64_t deadline_us;           /* monotonic */
  void (*on_done)(struct oauth_login *login, enum oauth_outcome outcome);
  /* the result */
  enum jwt_verdict verdict;
  struct jwt_claims claims;
  int64_t expires_us; /* monotonic; the end of claims.lifetime_ms */
  /* private to auth/oauth.c */
  struct oauth *oauth;
  enum { OAUTH_IDLE, OAUTH_QUEUED, OAUTH_VERIFYING, OAUTH_AWAITS_KEYS } state;
  struct login_ticket ticket;
  struct jwks *keys;
  bool has_awaited_keys;
  struct oauth_login *prev, *next;
};

/* Verifies a token. `on_done` is called exactly once, possibly before this returns. */
void oauth_verify(struct oauth *oauth, struct oauth_login *login);

/* Ends the login now, unless its token is being verified. */
void oauth_cancel(struct oauth_login *login);

/* Ends the waiting logins and stops fetching keys. Call it before stopping the workers. */
void oauth_stop(struct oauth *oauth);

/* The workers must be stopped. Both functions accept NULL. */
void oauth_close(struct oauth *oauth);

#endif
