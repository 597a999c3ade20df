/* The batches of idempotent producers that this broker has recently failed to store.
 *
 * A producer that a partition does not know may start at any sequence number (KIP-360). If its
 * first batch times out, the next one, which is already in flight, would therefore be stored, and
 * the first could never follow. Kafka appends a request at once; here it may wait for a lock, so
 * the broker has to remember the failure. It does so across connections, because a client that
 * times out reconnects. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_FAILED_BATCHES_H
#define PGCURSUS_PROTOCOL_KAFKA_FAILED_BATCHES_H

#include <stdbool.h>
#include <stdint.h>

/* Beyond this many producers and partitions, the oldest failure is forgotten. */
#define FAILED_BATCHES_MAX 65536u

/* One producer in one partition. It has no padding, because it is compared as bytes. */
struct batch_source {
  int64_t producer_id;
  uint64_t topic_hash; /* of the name or ID in the request */
  int32_t producer_epoch;
  int32_t partition;
};

/* Zeroed: empty. */
struct failed_batches {
  struct failed_batch *entries; /* uthash, oldest first */
};

/* Remembers a failure until the monotonic time `until_us`, unless it follows one that is known. */
void failed_batches_add(struct failed_batches *failed, const struct batch_source *source,
                        int32_t base_sequence, int64_t until_us);

/* Forgets the source's failure, once one of its batches has been stored. */
void failed_batches_remove(struct failed_batches *failed, const struct batch_source *source);

/* Whether a batch of the source that precedes `base_sequence` has failed. */
bool failed_batches_precede(const struct failed_batches *failed, const struct batch_source *source,
                            int32_t base_sequence);

void failed_batches_release(struct failed_batches *failed);

#endif
