/* Logins whose token has to be hashed, which takes some milliseconds each on the one thread that
 * does it. Whoever has cost least goes first: an address before one that has been served more
 * often, and of one address a principal before another. So a flood of guesses delays its own kind
 * only. */
#ifndef PGCURSUS_AUTH_LOGIN_QUEUE_H
#define PGCURSUS_AUTH_LOGIN_QUEUE_H

#include "base/slice.h"

struct login_queue;

/* Embedded in the caller's struct; the texts stay valid while it waits. */
struct login_ticket {
  struct slice address, principal;
  /* private to auth/login_queue.c */
  struct login_ticket *prev, *next;
};

struct login_queue *login_queue_create(void) __attribute__((returns_nonnull, warn_unused_result));
void login_queue_free(struct login_queue *queue); /* must be empty; NULL is fine */

void login_queue_add(struct login_queue *queue, struct login_ticket *ticket);
void login_queue_remove(struct login_queue *queue, struct login_ticket *ticket);

/* Takes the one whose turn it is, and counts what it costs; NULL: nobody waits. */
struct login_ticket *login_queue_take(struct login_queue *queue);

#endif
