/* Decides which of the pushes that brokers have opened for one group and partition is the newest,
 * and whether a push has outlived its generation.
 *
 * Each push stores a claim with an ascending id in PostgreSQL, which notifies the brokers. The
 * notification only prompts a lookup, so a forged one cannot close a push. */
#ifndef PGCURSUS_GROUP_PUSH_CLAIM_H
#define PGCURSUS_GROUP_PUSH_CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"

/* Embedded, zeroed, in the push, which must not be freed while `is_querying`. */
struct push_claim {
  struct control_call call; /* private */
  struct control *control;
  const char *topic, *group;
  int32_t partition;
  int64_t generation; /* any other generation of the group supersedes the push; 0: none does */
  /* Monotonic; when the push began. Unless its claim is stored, only claims made since then
   * supersede it. */
  int64_t since_us;
  /* Called after each query, even a failed one. It may free the push unless `is_querying`. */
  void (*on_done)(struct push_claim *claim, bool is_superseded);
  bool is_querying;
  int64_t id;        /* private; 0: not stored */
  bool checks_again; /* private */
};

/* Stores the claim, superseding all earlier ones. */
void push_claim_take(struct push_claim *claim);

/* Looks up whether a later claim exists, unless the claim that a notification names is no later. */
void push_claim_check(struct push_claim *claim, int64_t notified_id);

/* Looks up whether the group has rebalanced, unless the push has no `generation`. */
void push_claim_check_generation(struct push_claim *claim);

#endif
