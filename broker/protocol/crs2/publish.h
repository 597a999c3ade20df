/* What the commands that append share: PUBLISH of a record and of a batch, TXN_PUBLISH,
 * APPEND_STREAM and TXN_APPEND_STREAM. Private to their files. */
#ifndef PGCURSUS_PROTOCOL_CRS2_PUBLISH_H
#define PGCURSUS_PROTOCOL_CRS2_PUBLISH_H

#include <stdbool.h>
#include <stdint.h>

#include "log/append/produce.h"
#include "protocol/crs2/call.h"

struct publish {
  struct produce produce; /* first */
  struct call *call;
  bool wants_idempotence; /* isIdempotent, or the batch's flag */
  bool is_idempotent;     /* that, or the topic or the broker demands it */
  bool has_transaction_fields;
  /* The checks that need the topic, and the choice of the partition. */
  enum produce_verdict (*check)(struct publish *publish, const struct topic *topic);
  /* Makes the rows. NULL, or why a record cannot be stored, with `refusal` set. Touches the publish
   * and its call's payload only, since it may run on a worker thread. */
  const char *(*build)(struct publish *publish);
  const char *refusal; /* the code that goes with build's reason */
  const char *refusal_reason;
  /* May take the outcome for itself: true when it has answered the call, or will. NULL: none does.
   */
  bool (*answer)(struct publish *publish, const struct append_result *result);
  /* for the acknowledgement */
  struct slice producer_id;
  int64_t producer_epoch;
  int64_t first_sequence;
  int64_t last_sequence;
  /* Of all but batches. The bytes may be gone with the payload once the row is built. */
  struct log_record record;
  uint64_t key_hash;
  uint32_t key_murmur2;
  struct append_transaction transaction; /* of the commands in a transaction */
};

/* `topic` and `producer_id` are copied. */
struct publish *publish_create(struct call *call, struct slice topic, struct slice producer_id)
    __attribute__((returns_nonnull, warn_unused_result));

/* A copy that ends with NUL, in the call's arena: payloads do not last. */
static inline struct slice publish_keep(struct call *call, struct slice text) {
  return slice_of(arena_copy_text(&call->arena, text), text.length);
}

/* Takes the record from the call's arguments. False: it is too large, and the call is answered. */
bool publish_take_record(struct publish *publish) __attribute__((warn_unused_result));

/* Where the topic's partitioner puts the key. */
static inline int32_t publish_place_by_key(const struct publish *publish,
                                           const struct topic *topic) {
  uint64_t hash = topic->partitions_by_murmur2 ? publish->key_murmur2 : publish->key_hash;
  return (int32_t)(hash % (uint64_t)topic->partition_count);
}

/* Finds the topic and goes on from there to the end. */
void publish_run(struct publish *publish);

/* Adds a record to a row as CRS2 means it: no key is as good as an empty one, and there is always a
 * payload. */
void publish_add_record(struct columns *row, struct log_record record);

/* For `build`: the one record as a row. */
const char *publish_build_row(struct publish *publish);

/* Whether a record would fit a frame on its way to a consumer. */
bool publish_fits_frame(const struct log_record *record);
extern const char publish_too_large[]; /* the reason, with broker_error, when it does not */

/* Refuses, or has the definition read first when it was a cached one. */
#define PUBLISH_REFUSE(publish, ...)                               \
  do {                                                             \
    if (!(publish)->produce.is_fresh) return PRODUCE_RELOAD_TOPIC; \
    (publish)->call->is_refused = true;                            \
    call_fail((publish)->call, __VA_ARGS__);                       \
    return PRODUCE_REJECTED;                                       \
  } while (0)

/* Checks that several make, each in its own order. */
enum produce_verdict publish_check_write_access(struct publish *publish, const struct topic *topic);
enum produce_verdict publish_check_replay_topic(struct publish *publish, const struct topic *topic);
enum produce_verdict publish_check_idempotent_acks(struct publish *publish);
enum produce_verdict publish_fail_partition(struct publish *publish, int64_t partition);
enum produce_verdict publish_check_transaction_fields(struct publish *publish);

/* Answers with what became of a record that was not appended (errors.c). */
void publish_fail(struct publish *publish, const struct append_result *result);

void handle_publish_batch(struct call *call);

/* For `answer`, and publish_create() for a record in a transaction (cmd_txn_publish.c). */
bool txn_publish_answer(struct publish *publish, const struct append_result *result);
struct publish *txn_publish_create(struct call *call);

#endif
