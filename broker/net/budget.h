/* The memory budget for all requests in progress (input, decoded payloads, responses), with one
 * account per connection. Uploads to remote storage are charged to it without an account.
 *
 * Only bytes actually held are charged, never a length that a client merely declared. The budget
 * only counts; admission.c decides which connections may proceed when it is exhausted. */
#ifndef PGCURSUS_NET_BUDGET_H
#define PGCURSUS_NET_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/reservation.h"

struct memory_account;

/* Set `limit` and `overdraft`, and zero the rest. The listener uses `on_relief` and `owner` while
 * it is open. Worker threads may only call memory_budget_excess(). */
struct memory_budget {
  size_t limit;     /* bytes */
  size_t overdraft; /* bytes by which running requests may exceed the limit */
  atomic_size_t used;
  size_t peak;
  bool is_short; /* over the limit; cleared once an eighth is free */
  unsigned accounts;
  struct memory_account *grant; /* the account that may exceed its share, or NULL */
  /* Called when the shortage ends or the grant is released. */
  void (*on_relief)(struct memory_budget *budget);
  void *owner;
};

void memory_budget_charge(struct memory_budget *budget, size_t bytes);
void memory_budget_release(struct memory_budget *budget, size_t bytes);

/* Bytes that are neither used nor reserved for reads in flight. */
static inline size_t memory_budget_free(const struct memory_budget *budget) {
  size_t taken = budget->used + reservation_total(RESERVED_READ_BYTES);
  return taken < budget->limit ? budget->limit - taken : 0;
}

static inline bool memory_budget_is_over(const struct memory_budget *budget) {
  return budget->used > budget->limit;
}

/* The bytes in use, including the rows that workers are building. */
static inline size_t memory_budget_held(const struct memory_budget *budget) {
  return budget->used + reservation_total(RESERVED_PRODUCE_BYTES);
}

/* The bytes by which the limit and the overdraft are exceeded. */
static inline size_t memory_budget_excess(const struct memory_budget *budget) {
  size_t taken = memory_budget_held(budget), allowed = budget->limit + budget->overdraft;
  return taken > allowed ? taken - allowed : 0;
}

/* Memory held by one connection's requests. If requests outlive the connection, the account and its
 * grant remain until the last one ends, so that a client cannot gain memory by reconnecting. */
struct memory_account {
  struct memory_budget *budget;
  size_t used;
  unsigned requests; /* in progress */
  bool is_closed;
};

struct memory_account *memory_account_open(struct memory_budget *budget)
    __attribute__((returns_nonnull, warn_unused_result));
/* Call when the connection closes. */
void memory_account_close(struct memory_account *account);

/* Mark the start and end of a request. Its owner charges the memory that it holds, and must release
 * all of it before the end. */
void memory_account_begin_request(struct memory_account *account);
void memory_account_end_request(struct memory_account *account);
void memory_account_charge(struct memory_account *account, size_t bytes);
void memory_account_release(struct memory_account *account, size_t bytes);

/* Returns how much more memory the account may hold during a shortage without the grant. The shares
 * of all accounts add up to a quarter of the limit, except that each is at least large enough for a
 * small request. */
size_t memory_account_room(const struct memory_account *account);

#endif
