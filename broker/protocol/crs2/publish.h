/* The append path shared by PUBLISH, TXN_PUBLISH, APPEND_STREAM and TXN_APPEND_STREAM. */
#ifndef PGCURSUS_PROTOCOL_CRS2_PUBLISH_H
#define PGCURSUS_PROTOCOL_CRS2_PUBLISH_H

#include <stdbool.h>
#include <stdint.h>

#include "log/append/produce.h"
#include "protocol/crs2/call.h"

struct publish {
  struct produce produce;
  struct call *call;
  bool wants_idempotence; /* isIdempotent, or the batch's flag */
  bool is_idempotent;     /* requested, or required by topic or broker */
  bool has_transaction_fields;
  /* Runs the checks that need the topic, and chooses the partition. */
  enum produce_verdict (*check)(struct publish *publish, const struct topic *topic);
  /* Builds the rows. Returns NULL, or a reason after setting the error code below. May run on a
   * worker thread, so it touches only this struct and the call's payload. */
  const char *(*build)(struct publish *publish);
  const char *error_code; /* the error code if `build` fails */
  const char *error_reason;
  char error_text[96]; /* for a reason that is not a constant */
  /* Optional. Handles the result and returns true, or returns false for the default response. */
  bool (*respond)(struct publish *publish, const struct append_result *result);
  /* for the acknowledgement */
  struct slice producer_id;
  int64_t producer_epoch;
  int64_t first_sequence;
  int64_t last_sequence;
  /* Unused for batches. Its slices may dangle once the row is built and the payload freed. */
  struct log_record record;
  uint64_t key_hash;
  uint32_t key_murmur2;
  struct append_transaction transaction; /* transactional commands only */
};

/* `topic` and `producer_id` are copied. */
struct publish *publish_create(struct call *call, struct slice topic, struct slice producer_id)
    __attribute__((returns_nonnull, warn_unused_result));

/* Copies the text, NUL-terminated, to the call's arena so that it outlives the payload. */
static inline struct slice publish_keep(struct call *call, struct slice text) {
  return arena_copy(&call->request.arena, text);
}

/* Builds the record from the arguments. If it is invalid or too large, responds and returns false.
 */
bool publish_take_record(struct publish *publish) __attribute__((warn_unused_result));

/* Applies the topic's partitioner to the key. */
static inline int32_t publish_partition_by_key(const struct publish *publish,
                                               const struct topic *topic) {
  uint64_t hash = topic->partitions_by_murmur2 ? publish->key_murmur2 : publish->key_hash;
  return (int32_t)(hash % (uint64_t)topic->partition_count);
}

/* Looks up the topic, appends, and responds. */
void publish_run(struct publish *publish);

/* Adds a record with CRS2 semantics: an empty key is null, and the payload is never null. */
void publish_add_record(struct columns *row, struct log_record record, bool is_tombstone);

/* Stores a block of headers, which can also set fields. Returns false if it is malformed. */
bool publish_take_headers(struct slice block, struct log_record *record);

/* A `build` callback for a single record. */
const char *publish_build_row(struct publish *publish);

/* Whether the record can be delivered to a consumer in one frame. */
bool publish_fits_frame(const struct log_record *record);
extern const char publish_too_large[]; /* the error reason if it cannot */

/* Rejects the call, or requests a reload first if the topic definition came from the cache. */
#define PUBLISH_REJECT(publish, ...)                               \
  do {                                                             \
    if (!(publish)->produce.is_fresh) return PRODUCE_RELOAD_TOPIC; \
    (publish)->call->is_rejected = true;                           \
    call_fail((publish)->call, __VA_ARGS__);                       \
    return PRODUCE_REJECTED;                                       \
  } while (0)

/* Shared checks. Each command applies them in its own order. */
enum produce_verdict publish_check_write_access(struct publish *publish, const struct topic *topic);
enum produce_verdict publish_check_idempotent_acks(struct publish *publish);
enum produce_verdict publish_fail_partition(struct publish *publish, int64_t partition);
enum produce_verdict publish_check_transaction_fields(struct publish *publish);

/* Responds with the error for a failed append (errors.c). */
void publish_fail(struct publish *publish, const struct append_result *result);

void handle_publish_batch(struct call *call);

/* The result callback and the constructor for transactional commands (cmd_txn_publish.c). */
bool txn_publish_respond(struct publish *publish, const struct append_result *result);
struct publish *txn_publish_create(struct call *call);

#endif
