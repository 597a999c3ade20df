/* The order of logins that wait. Remembers what addresses and principals have cost for as long as
 * anybody waits. */
#include "auth/login_queue.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/memory.h"

/* A flood from ever new addresses must not take memory; then all begin anew. */
#define MAX_COSTS 20000u

/* What was served of one address, or of one principal from one address. */
struct cost {
  uint8_t *key;
  unsigned served;
  UT_hash_handle hh;
};

struct login_queue {
  struct login_ticket *waiting;
  struct cost *costs;
};

/* "ADDRESS", or "ADDRESS PRINCIPAL" as far as it fits: whom a cut joins shares a turn. */
struct cost_key {
  uint8_t bytes[320];
  size_t length;
};

static void append(struct cost_key *key, struct slice text) {
  size_t room = sizeof key->bytes - key->length;
  size_t length = text.length < room ? text.length : room;
  if (length) memcpy(key->bytes + key->length, text.data, length);
  key->length += length;
}

static struct cost_key key_of(const struct login_ticket *ticket, bool with_principal) {
  struct cost_key key = {.length = 0};
  append(&key, ticket->address);
  if (with_principal) {
    append(&key, slice_text(" "));
    append(&key, ticket->principal);
  }
  return key;
}

static struct cost *find(const struct login_queue *queue, const struct cost_key *key) {
  struct cost *cost;
  HASH_FIND(hh, queue->costs, key->bytes, key->length, cost);
  return cost;
}

static unsigned served(const struct login_queue *queue, const struct login_ticket *ticket,
                       bool with_principal) {
  const struct cost_key key = key_of(ticket, with_principal);
  const struct cost *cost = find(queue, &key);
  return cost ? cost->served : 0;
}

static void forget_costs(struct login_queue *queue) {
  struct cost *cost, *next;
  HASH_ITER(hh, queue->costs, cost, next) {
    HASH_DEL(queue->costs, cost);
    free(cost->key);
    free(cost);
  }
}

static void charge(struct login_queue *queue, const struct cost_key *key) {
  struct cost *cost = find(queue, key);
  if (cost == NULL) {
    cost = memory_allocate_zeroed(1, sizeof *cost);
    cost->key = memory_allocate(key->length + 1);
    memcpy(cost->key, key->bytes, key->length);
    HASH_ADD_KEYPTR(hh, queue->costs, cost->key, key->length, cost);
  }
  cost->served++;
}

void login_queue_add(struct login_queue *queue, struct login_ticket *ticket) {
  DL_APPEND(queue->waiting, ticket);
}

void login_queue_remove(struct login_queue *queue, struct login_ticket *ticket) {
  DL_DELETE(queue->waiting, ticket);
}

/* As many wait at most as there are connections, so a walk over them is nothing beside a hash. */
struct login_ticket *login_queue_take(struct login_queue *queue) {
  struct login_ticket *best = NULL, *ticket;
  unsigned least_address = 0, least_principal = 0;
  DL_FOREACH(queue->waiting, ticket) {
    unsigned address = served(queue, ticket, false);
    if (best && address > least_address) continue;
    unsigned principal = served(queue, ticket, true);
    if (best && address == least_address && principal >= least_principal) continue;
    best = ticket;
    least_address = address;
    least_principal = principal;
  }
  if (best == NULL) {
    forget_costs(queue);
    return NULL;
  }
  DL_DELETE(queue->waiting, best);
  if (HASH_COUNT(queue->costs) >= MAX_COSTS) forget_costs(queue);
  const struct cost_key address = key_of(best, false), principal = key_of(best, true);
  charge(queue, &address);
  charge(queue, &principal);
  return best;
}

struct login_queue *login_queue_create(void) {
  return memory_allocate_zeroed(1, sizeof(struct login_queue));
}

void login_queue_free(struct login_queue *queue) {
  if (queue == NULL) return;
  forget_costs(queue);
  free(queue);
}
