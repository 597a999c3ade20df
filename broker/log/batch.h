/* A stored batch of records. It is reference counted and shared by the tail cache and readers. Only
 * its transaction's decision and its cached encoding can change.
 *
 * The columns stay in PostgreSQL's binary array format, whether they were read or just appended,
 * which avoids conversions. A batch_iterator walks them.
 *
 * A batch has columns, packed records (log/packed.h) or both. Packed records go to Kafka consumers
 * as they are, unless they include removed records. A batch without columns must pass through
 * log_batch_unpack() before its records can be read. */
#ifndef PGCURSUS_LOG_BATCH_H
#define PGCURSUS_LOG_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/slice.h"
#include "log/columns.h"
#include "log/record.h"

/* The values match batch_kind() in SQL, and are stored in remote objects. */
enum batch_kind { BATCH_DATA = 0, BATCH_COMMIT_MARKER = 1, BATCH_ABORT_MARKER = 2 };

/* The outcome of a batch's transaction, as far as this broker knows it. A decision is final. */
enum transaction_decision {
  TRANSACTION_UNDECIDED,
  TRANSACTION_DECIDED_COMMIT,
  TRANSACTION_DECIDED_ABORT
};

/* All records of a batch, packed and then compressed with the batch's codec. */
struct packed_records {
  struct slice bytes;     /* empty: the batch has only columns */
  int64_t base_timestamp; /* Unix milliseconds; the records' timestamps are relative to it */
  int64_t max_timestamp;
  int32_t skip;          /* `bytes` begins with this many removed records */
  bool uses_append_time; /* LogAppendTime: the append time replaces all of those timestamps */
};

struct log_batch {
  unsigned references;
  size_t memory; /* bytes of this block */
  int64_t log_id;
  int32_t partition;
  int64_t base_offset;
  int64_t last_offset;
  uint32_t record_count;
  enum batch_kind kind;
  int32_t log_epoch;   /* at append time; Kafka's partition leader epoch */
  int64_t appended_at; /* Unix microseconds */
  struct slice producer_id;
  int64_t producer_epoch;
  int64_t first_sequence;
  int64_t last_sequence;
  int64_t transaction_id; /* 0: none, and the next two members are unused */
  struct slice transactional_id;
  enum transaction_decision decision; /* accessed on the loop thread only */
  struct slice columns[COLUMN_COUNT]; /* whole binary arrays; empty: NULL */
  struct slice offset_deltas;         /* int4 array; empty: dense */
  struct slice offsets;               /* int8 array of arbitrary offsets; usually empty */
  /* The codec with which Kafka consumers receive the batch. It is chosen when a Kafka producer
   * appends; other batches have none and follow the topic's current compression.type. */
  bool has_compression;
  enum compression compression;
  struct packed_records packed;
  /* The batch in a protocol's wire format, cached for all its clients. See
   * tail_cache_keep_rendering(). */
  const void *renderer; /* identifies the format; NULL: none */
  struct buffer rendering;
  void *rendering_owner; /* the Kafka fetch that is encoding the batch; NULL: none */
};

/* False if an array is malformed (wrong dimensions, type or length), the offsets are inconsistent
 * or the codec is unknown. Packed records are not examined. */
bool log_batch_is_valid(const struct log_batch *batch);

/* Deep-copies `source` into one allocation with one reference. NULL if it is not valid. */
struct log_batch *log_batch_copy(const struct log_batch *source)
    __attribute__((warn_unused_result));

/* Like log_batch_copy() without the validation, and with `extra` uninitialised bytes at `*room`.
 * The caller builds further columns there, and then checks log_batch_is_valid(). */
struct log_batch *log_batch_copy_with_room(const struct log_batch *source, size_t extra,
                                           uint8_t **room)
    __attribute__((returns_nonnull, warn_unused_result));

/* Splits a merged row into the originally appended batches, so that merging is invisible elsewhere
 * and cached batches never overlap with ones read later. `delays` is the row's append_delays.
 * `batches` needs one slot per record. Returns the number of batches, each with one reference, or 0
 * if the row is not valid. */
unsigned log_batch_split(const struct log_batch *row, struct slice delays,
                         struct log_batch **batches) __attribute__((warn_unused_result));

/* The part of a batch with columns from `offset` on, which is inside its range, with one reference.
 * NULL if no record is left. */
struct log_batch *log_batch_cut(const struct log_batch *batch, int64_t offset)
    __attribute__((warn_unused_result));

/* A batch from finished columns that were appended at `base_offset`. */
struct log_batch *log_batch_from_columns(const struct columns *columns, int64_t log_id,
                                         int32_t partition, int64_t base_offset,
                                         int64_t appended_at)
    __attribute__((returns_nonnull, warn_unused_result));

static inline bool log_batch_has_columns(const struct log_batch *batch) {
  return batch->columns[COLUMN_PAYLOADS].length > 0;
}

/* Decodes a batch's packed records into a new batch that has only columns, with one reference. NULL
 * if they are corrupt. */
struct log_batch *log_batch_unpack(const struct log_batch *batch)
    __attribute__((warn_unused_result));

struct log_batch *log_batch_retain(struct log_batch *batch);
void log_batch_release(struct log_batch *batch);

/* An estimate of the batch's size in a Kafka response. It is exact if it has packed records. */
size_t log_batch_wire_bytes(const struct log_batch *batch);

static inline bool log_batch_is_undecided(const struct log_batch *batch) {
  return batch->transaction_id != 0 && batch->decision == TRANSACTION_UNDECIDED;
}

/* The first, minimum and maximum record timestamp of a batch, in Unix milliseconds. A record
 * without a timestamp uses the append time. */
struct log_batch_timestamps {
  int64_t first, min, max;
};

struct log_batch_timestamps log_batch_find_timestamps(const struct log_batch *batch);

/* Walks the records of a batch in order of offset. */
struct batch_iterator {
  const struct log_batch *batch;
  uint32_t index;
  struct cursor columns[COLUMN_COUNT];
  struct cursor offset_deltas;
  struct cursor offsets;
  struct log_record blank; /* initial value of each record */
};

void batch_iterator_begin(struct batch_iterator *iterator, const struct log_batch *batch);

/* Returns the next record, which points into the batch. False at the end. */
bool batch_iterator_next(struct batch_iterator *iterator, struct log_record *record);

#endif
