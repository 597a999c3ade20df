/* Decides which logins may be verified immediately, ahead of the login queue.
 *
 * An immediate answer tells an attacker that a guess was right, and its absence that it was wrong,
 * without the attacker waiting for the rejection. So after a few failures from an address or for a
 * principal, all its logins wait for their turn in the queue before they are verified. The throttle
 * never rejects a login, and it exempts an address from which the principal has logged in before,
 * until that pair fails too.
 *
 * Memory is constant: keys are hashed into fixed tables, and a collision only sends a login through
 * the queue. Times are monotonic. */
#ifndef PGCURSUS_AUTH_LOGIN_THROTTLE_H
#define PGCURSUS_AUTH_LOGIN_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum {
  LOGIN_THROTTLE_BURST = 10,            /* failures before logins are queued */
  LOGIN_THROTTLE_INTERVAL_US = 1000000, /* one failure is forgotten per interval */
};

struct login_throttle;

/* Keyed hashes of a login's origin. */
struct login_origin {
  uint64_t address, principal, pair;
};

struct login_throttle *login_throttle_create(void)
    __attribute__((returns_nonnull, warn_unused_result));
void login_throttle_free(struct login_throttle *throttle); /* accepts NULL */

/* An IPv6 /64 counts as one address. */
struct login_origin login_throttle_origin(const struct login_throttle *throttle,
                                          struct slice address, struct slice principal);

bool login_throttle_allows(const struct login_throttle *throttle, struct login_origin origin,
                           int64_t now_us);

void login_throttle_record_failure(struct login_throttle *throttle, struct login_origin origin,
                                   int64_t now_us);
void login_throttle_record_success(struct login_throttle *throttle, struct login_origin origin);

#endif
