/* Record batches: what producers send, and what consumers get. Pure functions over bytes. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_WIRE_RECORD_BATCH_H
#define PGCURSUS_PROTOCOL_KAFKA_WIRE_RECORD_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/compress.h"
#include "base/cursor.h"
#include "base/slice.h"
#include "log/batch.h"
#include "log/record.h"
#include "protocol/kafka/wire/error.h"

#define RECORD_BATCH_HEADER_SIZE 61u
/* What one batch may hold when it is decompressed. */
#define RECORD_BATCH_MAX_PLAIN (64u << 20)

enum record_batch_attribute {
  RECORD_BATCH_CODEC = 0x07,
  RECORD_BATCH_LOG_TIME = 0x08, /* all records have the batch's greatest timestamp */
  RECORD_BATCH_TRANSACTIONAL = 0x10,
  RECORD_BATCH_CONTROL = 0x20,
};

struct record_batch {
  unsigned attributes;
  int64_t base_timestamp;
  int64_t producer_id; /* -1: none, and then the next two say nothing */
  int16_t producer_epoch;
  int32_t base_sequence;
  int32_t record_count;
  struct slice records; /* as sent */
};

/* Reads the header of the one batch that `bytes` must be, and checks all that can be checked
 * without its records. `produce_version` is that of the request; `max_bytes` the topic's limit.
 * `*reason` is static text. */
enum kafka_error record_batch_open(struct slice bytes, int produce_version, size_t max_bytes,
                                   struct record_batch *batch, const char **reason)
    __attribute__((warn_unused_result));

/* Decompresses the records into the empty buffer `plain`, unless they are plain; the batch is one
 * of plain records then. Refuses, and leaves it, when they have more than `most` bytes. */
enum kafka_error record_batch_decompress(struct record_batch *batch, uint32_t most,
                                         struct buffer *plain, const char **reason)
    __attribute__((warn_unused_result));

/* Walks the records of a decompressed batch. */
struct record_batch_reader {
  const struct record_batch *batch;
  struct cursor cursor;
  int32_t index;       /* of the next record */
  size_t record_bytes; /* the encoded size of the record that was read last */
  struct arena *arena;
};

void record_batch_read(struct record_batch_reader *reader, const struct record_batch *batch,
                       struct arena *arena);

/* The next record, viewing the batch; its headers are in the arena. False: at the end, or when the
 * bytes are no records: see record_batch_is_read(). Producer and sequence are not set. */
bool record_batch_next(struct record_batch_reader *reader, struct log_record *record);

/* After the last record: they added up to what the batch says. */
bool record_batch_is_read(const struct record_batch_reader *reader);

/* Appends a stored batch as consumers get it. */
void record_batch_encode(const struct log_batch *batch, struct buffer *out);

/* The same with only those of its records that lie between two offsets, both included. Some of what
 * is between them lies in the batch. */
void record_batch_encode_some(const struct log_batch *batch, int64_t first_offset,
                              int64_t last_offset, struct buffer *out);

#endif
