#include "auth/login_queue.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/memory.h"
#include "base/reservation.h"
#include "base/subnet.h"

/* Bounds the memory used by a flood from many addresses. The counts are reset at this size, and
 * whenever the queue is empty. */
#define MAX_COSTS 20000u

/* The number of logins served for an address, or for a principal at an address. */
struct cost {
  uint8_t *key;
  unsigned served;
  UT_hash_handle hh;
};

struct login_queue {
  struct login_ticket *waiting;
  struct cost *costs;
};

/* "ADDRESS" or "ADDRESS PRINCIPAL". Keys that are equal after truncation share a count. */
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
  append(&key, ticket->source);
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
  ticket->source = subnet_of_host(ticket->address, ticket->network);
  DL_APPEND(queue->waiting, ticket);
  reservation_take(RESERVED_LOGINS, 1);
}

void login_queue_remove(struct login_queue *queue, struct login_ticket *ticket) {
  DL_DELETE(queue->waiting, ticket);
  reservation_return(RESERVED_LOGINS, 1);
}

/* The queue is bounded by the number of connections, so a linear scan is cheap compared with a
 * hash. */
struct login_ticket *login_queue_take(struct login_queue *queue) {
  struct login_ticket *best = NULL, *ticket;
  unsigned min_address = 0, min_principal = 0;
  DL_FOREACH(queue->waiting, ticket) {
    unsigned address = served(queue, ticket, false);
    if (best && address > min_address) continue;
    unsigned principal = served(queue, ticket, true);
    if (best && address == min_address && principal >= min_principal) continue;
    best = ticket;
    min_address = address;
    min_principal = principal;
  }
  if (best == NULL) {
    forget_costs(queue);
    return NULL;
  }
  login_queue_remove(queue, best);
  if (HASH_COUNT(queue->costs) >= MAX_COSTS) forget_costs(queue);
  const struct cost_key address = key_of(best, false), principal = key_of(best, true);
  charge(queue, &address);
  charge(queue, &principal);
  return best;
}

void login_queue_refund(struct login_queue *queue, const struct login_ticket *ticket) {
  const struct cost_key keys[] = {key_of(ticket, false), key_of(ticket, true)};
  for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
    struct cost *cost = find(queue, &keys[i]);
    if (cost && cost->served > 0) cost->served--;
  }
}

struct login_queue *login_queue_create(void) {
  return memory_allocate_zeroed(1, sizeof(struct login_queue));
}

void login_queue_free(struct login_queue *queue) {
  if (queue == NULL) return;
  forget_costs(queue);
  free(queue);
}
