/* Accounting for the request memory budget. The policy is in admission.c. */
#include "net/budget.h"

#include <assert.h>
#include <stdlib.h>

#include "base/memory.h"

enum {
  SHARE_MIN = 4 << 10,
  SHARE_MAX = 64 << 10,
};

void memory_budget_charge(struct memory_budget *budget, size_t bytes) {
  budget->used += bytes;
  if (budget->used > budget->peak) budget->peak = budget->used;
  if (memory_budget_is_over(budget)) budget->is_short = true;
}

void memory_budget_release(struct memory_budget *budget, size_t bytes) {
  assert(bytes <= budget->used);
  budget->used -= bytes;
  if (!budget->is_short || budget->used > budget->limit - budget->limit / 8) return;
  budget->is_short = false;
  budget->grant = NULL; /* no longer needed */
  if (budget->on_relief) budget->on_relief(budget);
}

struct memory_account *memory_account_open(struct memory_budget *budget) {
  struct memory_account *account = memory_allocate_zeroed(1, sizeof *account);
  account->budget = budget;
  budget->accounts++;
  return account;
}

/* Called when the account has no requests left: releases its grant, and frees it if closed. */
static void finish_account(struct memory_account *account) {
  struct memory_budget *budget = account->budget;
  bool had_grant = budget->grant == account;
  if (account->is_closed) {
    assert(account->used == 0);
    budget->accounts--;
    free(account);
  }
  if (!had_grant) return;
  budget->grant = NULL;
  if (budget->on_relief) budget->on_relief(budget);
}

void memory_account_close(struct memory_account *account) {
  account->is_closed = true;
  if (account->requests == 0) finish_account(account);
}

void memory_account_begin_request(struct memory_account *account) {
  account->requests++;
}

void memory_account_end_request(struct memory_account *account) {
  assert(account->requests > 0);
  if (--account->requests == 0) finish_account(account);
}

void memory_account_charge(struct memory_account *account, size_t bytes) {
  account->used += bytes;
  memory_budget_charge(account->budget, bytes);
}

void memory_account_release(struct memory_account *account, size_t bytes) {
  assert(bytes <= account->used);
  account->used -= bytes;
  memory_budget_release(account->budget, bytes);
}

size_t memory_account_room(const struct memory_account *account) {
  const struct memory_budget *budget = account->budget;
  size_t share = budget->limit / 4 / budget->accounts;
  if (share < SHARE_MIN) share = SHARE_MIN;
  if (share > SHARE_MAX) share = SHARE_MAX;
  return share > account->used ? share - account->used : 0;
}
