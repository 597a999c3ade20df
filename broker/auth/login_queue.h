/* Fair queue for logins that need a password hash, which takes several milliseconds on a single
 * thread. The address with the fewest logins served so far goes first. Principals at the same
 * address are ordered the same way. A password-guessing attack therefore delays only its own
 * address. An IPv6 /64 counts as one address. */
#ifndef PGCURSUS_AUTH_LOGIN_QUEUE_H
#define PGCURSUS_AUTH_LOGIN_QUEUE_H

#include <netinet/in.h>

#include "base/slice.h"

struct login_queue;

/* Embedded in the caller's struct. The strings must stay valid while it is queued. */
struct login_ticket {
  struct slice address, principal;
  /* private to auth/login_queue.c */
  struct slice source; /* `address`, or `network` for IPv6 */
  char network[INET6_ADDRSTRLEN];
  struct login_ticket *prev, *next;
};

struct login_queue *login_queue_create(void) __attribute__((returns_nonnull, warn_unused_result));
void login_queue_free(struct login_queue *queue); /* must be empty; accepts NULL */

void login_queue_add(struct login_queue *queue, struct login_ticket *ticket);
void login_queue_remove(struct login_queue *queue, struct login_ticket *ticket);

/* Dequeues the next ticket and counts a login for its address and principal. Returns NULL if the
 * queue is empty. */
struct login_ticket *login_queue_take(struct login_queue *queue);

/* Takes back the charge for a ticket whose login succeeded, so that a client that logs in often
 * does not fall behind an attacker. */
void login_queue_refund(struct login_queue *queue, const struct login_ticket *ticket);

#endif
