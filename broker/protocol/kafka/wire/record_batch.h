/* Codec for Kafka record batches (message format v2, KIP-98). All functions are pure. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_WIRE_RECORD_BATCH_H
#define PGCURSUS_PROTOCOL_KAFKA_WIRE_RECORD_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/compress.h"
#include "base/slice.h"
#include "log/batch.h"
#include "log/packed.h"
#include "protocol/kafka/wire/error.h"

#define RECORD_BATCH_HEADER_SIZE 61u

enum record_batch_attribute {
  RECORD_BATCH_CODEC = 0x07,
  RECORD_BATCH_LOG_TIME = 0x08, /* all records use the batch's max timestamp */
  RECORD_BATCH_TRANSACTIONAL = 0x10,
  RECORD_BATCH_CONTROL = 0x20,
};

struct record_batch {
  unsigned attributes;
  int64_t base_timestamp;
  int64_t producer_id; /* if -1, the next two fields are unused */
  int16_t producer_epoch;
  int32_t base_sequence;
  int32_t record_count;
  struct slice records; /* as received, possibly compressed */
};

/* Parses and validates the header. `bytes` must be exactly one batch. `produce_version` is the
 * request's version. On error, `*reason` is a
 * message that lives as long as `arena`. */
enum kafka_error record_batch_open(struct slice bytes, int produce_version,
                                   struct record_batch *batch, struct arena *arena,
                                   const char **reason) __attribute__((warn_unused_result));

/* Reads only the producer ID, epoch and base sequence, and validates nothing. False if `bytes` is
 * not a batch of an idempotent producer. */
bool record_batch_peek_producer(struct slice bytes, struct record_batch *batch);

/* Decompresses the records into the empty buffer `plain` and makes the batch refer to it. Does
 * nothing for an uncompressed batch. Fails without changing the batch if PACKED_MAX_PLAIN or the
 * budget is exceeded. */
enum kafka_error record_batch_decompress(struct record_batch *batch, struct compress_budget *budget,
                                         struct buffer *plain, const char **reason)
    __attribute__((warn_unused_result));

/* Begins to iterate over the records of a decompressed batch. */
void record_batch_read(struct packed_reader *reader, const struct record_batch *batch,
                       struct arena *arena);

/* Encodes the columns of a stored batch without compression, and appends them to `out`. */
void record_batch_encode(const struct log_batch *batch, struct buffer *out);

/* Like record_batch_encode(), but only for the inclusive offset range, which must overlap the
 * batch. */
void record_batch_encode_some(const struct log_batch *batch, int64_t first_offset,
                              int64_t last_offset, struct buffer *out);

/* Like record_batch_encode_some(), with compression. Markers are never compressed. */
void record_batch_encode_compressed(const struct log_batch *batch, int64_t first_offset,
                                    int64_t last_offset, struct compression_choice compression,
                                    struct buffer *out);

/* Appends the header that makes a record batch of the batch's packed records. */
void record_batch_encode_header(const struct log_batch *batch, struct buffer *out);

#endif
