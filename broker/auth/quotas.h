/* Produce, fetch and request rate quotas (KIP-13, KIP-55), enforced per broker. A client that
 * exceeds its rate is throttled after the request. Only HTTP requests are rejected. */
#ifndef PGCURSUS_AUTH_QUOTAS_H
#define PGCURSUS_AUTH_QUOTAS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/table_cache.h"
#include "base/slice.h"

struct arena;
struct quotas;

/* For QUOTA_REQUESTS, the "bytes" below are requests. */
enum quota_direction { QUOTA_SENT, QUOTA_FETCHED, QUOTA_REQUESTS, QUOTA_DIRECTIONS };

/* Upper bound of a single throttle delay. */
#define QUOTA_MAX_THROTTLE_MS 30000

struct quotas *quotas_open(struct ev_loop *loop, struct control *control)
    __attribute__((returns_nonnull, warn_unused_result));

/* Sets the requests per second of a principal without a request_rate quota. 0: unlimited. */
void quotas_set_default_request_rate(struct quotas *quotas, int64_t rate);

void quotas_read(struct quotas *quotas);
void quotas_set_listening(struct quotas *quotas, bool listening);

/* Charges `bytes` and returns the throttle time in milliseconds. For an unauthenticated client the
 * principal is its address. `client_id` may be empty. Returns 0 if `quotas` is NULL. */
int64_t quotas_charge(struct quotas *quotas, enum quota_direction direction, struct slice principal,
                      struct slice client_id, size_t bytes);

/* Charges one request and returns 0 if the principal's rate allows it now. Otherwise charges
 * nothing and returns the milliseconds until it does. */
int64_t quotas_admit(struct quotas *quotas, struct slice principal);

/* A quota entity, named as in the client_quotas table, and its remaining allowance. */
struct quota_use {
  struct slice principal, client_id;
  double rates[QUOTA_DIRECTIONS]; /* bytes per second; 0: unlimited */
  double left[QUOTA_DIRECTIONS];  /* burst allowance in bytes; negative: throttled */
  int64_t counted_at_us;          /* monotonic; 0: not charged recently */
};

/* Fills in `use` for its principal and client id. */
void quotas_lookup(struct quotas *quotas, struct quota_use *use);

/* Lists all configured quotas and all recently charged entities, unordered, in the arena. Returns
 * their number. */
unsigned quotas_list(struct quotas *quotas, struct arena *arena, struct quota_use **uses);

/* See table_cache_wait(). */
void quotas_wait_until_read(struct quotas *quotas, struct table_wait *wait);

/* Call quotas_stop() before closing `control` and quotas_close() after. Both accept NULL. */
void quotas_stop(struct quotas *quotas);
void quotas_close(struct quotas *quotas);

/* Sets a quota in memory. Names are as in the client_quotas table. */
void quotas_set(struct quotas *quotas, struct slice principal, struct slice client_id,
                enum quota_direction direction, double bytes_per_second);

/* Counts and logs that a quota has throttled or rejected a request of a principal or address. */
void quotas_report(enum quota_direction direction, struct slice principal);

#endif
