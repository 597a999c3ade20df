/* The broker's ledger of limited resources.
 *
 * Each reservation has an owner, such as a request or a subscription. The function that frees the
 * owner returns it, so no error path can skip that. The ledger only counts: the module that owns a
 * resource applies its limit, and calls limit_report() when it refuses a client. */
#ifndef PGCURSUS_BASE_RESERVATION_H
#define PGCURSUS_BASE_RESERVATION_H

#include <stdbool.h>
#include <stddef.h>

/* A name that ends in BYTES counts memory, and the others count objects. */
enum reservation_kind {
  RESERVED_REQUESTS,        /* requests of all protocols, until they are freed */
  RESERVED_PRODUCE_BYTES,   /* rows that workers build, until their request is charged */
  RESERVED_READ_BYTES,      /* the expected results of reads in flight */
  RESERVED_DATABASE_CALLS,  /* calls that wait for a database connection */
  RESERVED_LOGINS,          /* logins that wait for their verification */
  RESERVED_OAUTH_KEY_WAITS, /* logins that wait for the issuer's keys */
  RESERVED_FETCH_SESSION_BYTES,
  RESERVED_SHARE_SESSION_PARTITIONS,
  RESERVED_STREAMS,
  RESERVED_SUBSCRIPTIONS,
  RESERVED_REDELIVERIES,
  RESERVED_WATCHES,
  RESERVED_HTTP_CONNECTIONS,
  RESERVED_HTTP_REQUESTS,
  RESERVED_LONG_POLLS,
  RESERVED_REMOTE_TRANSFERS,
  RESERVED_REMOTE_LOADS,
  RESERVED_REMOTE_VERIFICATIONS,
  RESERVATION_KINDS
};

/* These four are thread-safe. */
void reservation_take(enum reservation_kind kind, size_t amount);
void reservation_return(enum reservation_kind kind, size_t amount);
/* Changes an owner's reservation, whose size is in `*held`, to `amount`. */
void reservation_resize(enum reservation_kind kind, size_t *held, size_t amount);
size_t reservation_total(enum reservation_kind kind);

void reservations_update_metrics(void);

/* Logs every resource that is still reserved, and returns whether there is none. Call it after all
 * owners have been freed. */
bool reservations_check_returned(void) __attribute__((warn_unused_result));

/* Counts and logs that a limit has rejected or throttled a client. `limit` is the name of a setting
 * or another fixed name, because it is a metric's label. `detail` says what happened, and may be
 * NULL. Call it only on the event loop. */
void limit_report(const char *limit, const char *detail);

#endif
