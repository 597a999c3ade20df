/* Decides which of the streams that brokers have opened for one group and partition is the newest.
 *
 * Each stream stores a claim with an ascending id in PostgreSQL, which notifies the brokers. The
 * notification only prompts a lookup, so a forged one cannot close a stream. */
#ifndef PGCURSUS_GROUP_STREAM_CLAIM_H
#define PGCURSUS_GROUP_STREAM_CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"

/* Embedded, zeroed, in the stream, which must not be freed while `is_querying`. */
struct stream_claim {
  struct control_call call; /* first; private */
  struct control *control;
  const char *topic, *group;
  int32_t partition;
  /* Monotonic; when the stream began. Unless its claim is stored, only claims made since then
   * supersede it. */
  int64_t since_us;
  /* Called after each query, even a failed one. It may free the stream unless `is_querying`. */
  void (*on_done)(struct stream_claim *claim, bool is_superseded);
  bool is_querying;
  int64_t id;        /* private; 0: not stored */
  bool checks_again; /* private */
};

/* Stores the claim, superseding all earlier ones. */
void stream_claim_take(struct stream_claim *claim);

/* Looks up whether a later claim exists, unless the claim that a notification names is no later. */
void stream_claim_check(struct stream_claim *claim, int64_t notified_id);

#endif
