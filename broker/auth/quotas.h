/* How much clients may send and fetch in a second, and who is over that. Each node counts for
 * itself. What a client has beyond its rate, it waits for afterwards: nothing is refused. */
#ifndef PGCURSUS_AUTH_QUOTAS_H
#define PGCURSUS_AUTH_QUOTAS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/table_cache.h"
#include "base/slice.h"

struct arena;
struct quotas;

enum quota_direction { QUOTA_SENT, QUOTA_FETCHED, QUOTA_DIRECTIONS };

/* Nobody waits longer at a time. */
#define QUOTA_MOST_WAIT_MS 30000

struct quotas *quotas_open(struct ev_loop *loop, struct control *control)
    __attribute__((returns_nonnull, warn_unused_result));

void quotas_read(struct quotas *quotas);
void quotas_set_listening(struct quotas *quotas, bool listening);

/* Counts bytes; returns for how many milliseconds the client has to wait now. The principal of
 * somebody who has not logged in is its address; an id may be empty. No quotas (NULL) limit nobody.
 */
int64_t quotas_charge(struct quotas *quotas, enum quota_direction direction, struct slice principal,
                      struct slice client_id, size_t bytes);

/* Who has a quota, by the names of the table client_quotas, and what is left of it. */
struct quota_use {
  struct slice principal, client_id;
  double rates[QUOTA_DIRECTIONS]; /* bytes a second; 0: any number */
  double left[QUOTA_DIRECTIONS];  /* bytes that may go at once; below 0 it has to wait */
  int64_t counted_at_us;          /* monotonic; 0: not lately */
};

/* Fills in the rest for the two names. */
void quotas_look(struct quotas *quotas, struct quota_use *use);

/* All quotas in force, and whoever has just used some of one, in no order; how many they are. They
 * are in the arena. */
unsigned quotas_list(struct quotas *quotas, struct arena *arena, struct quota_use **uses);

/* See table_copy_wait(). */
void quotas_wait_until_read(struct quotas *quotas, struct table_wait *wait);

/* quotas_stop() before `control` is closed, quotas_close() after; NULL is fine. */
void quotas_stop(struct quotas *quotas);
void quotas_close(struct quotas *quotas);

/* Sets one, by the names of the table client_quotas. */
void quotas_set(struct quotas *quotas, struct slice principal, struct slice client_id,
                enum quota_direction direction, double bytes_per_second);

#endif
