/* Packed records: the records of a batch as one string of bytes, in the layout of Kafka's message
 * format v2 (KIP-98), without the batch header. Offsets and timestamps are relative, so the bytes
 * do not depend on where the batch is stored. All functions are pure. */
#ifndef PGCURSUS_LOG_PACKED_H
#define PGCURSUS_LOG_PACKED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/cursor.h"
#include "base/slice.h"
#include "log/record.h"

/* Maximum decompressed size of a batch's packed records. */
#define PACKED_MAX_PLAIN (64u << 20)

/* Iterator over decompressed packed records. */
struct packed_reader {
  struct cursor cursor;
  int32_t record_count;
  int64_t base_timestamp;
  int32_t index;       /* of the next record */
  size_t record_bytes; /* encoded size of the last record read */
  bool is_dense;       /* the offset deltas so far are 0, 1, 2 ... */
  struct arena *arena;
  size_t max_header_bytes; /* of one record, in the arena; the caller may lower it */
  bool is_too_large;       /* a record has exceeded it */
};

void packed_reader_begin(struct packed_reader *reader, struct slice plain, int32_t record_count,
                         int64_t base_timestamp, struct arena *arena);

/* Reads the next record, which points into the bytes; its headers are allocated in the arena. Its
 * `offset` is the offset delta, and the producer and sequence are not set. Returns false at the end
 * or on an error; packed_reader_is_finished() distinguishes the two. */
bool packed_reader_next(struct packed_reader *reader, struct log_record *record);

/* Whether exactly record_count records were read and no bytes remain. */
bool packed_reader_is_finished(const struct packed_reader *reader);

/* An upper bound of the bytes that packed_add_record() appends. */
size_t packed_measure_record(const struct log_record *record);

/* Appends one record. Fields that only CRS2 and SQL have become headers (log/record_headers.h). */
void packed_add_record(const struct log_record *record, int64_t timestamp_delta,
                       int64_t offset_delta, struct buffer *out);

#endif
