/* Builds one row of record_batches, record by record, as column arrays in PostgreSQL's binary
 * format. A column that no record uses stays NULL. */
#ifndef PGCURSUS_LOG_COLUMNS_H
#define PGCURSUS_LOG_COLUMNS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/compress.h"
#include "db/array.h"
#include "log/record.h"

/* Soft limit on a row's `byte_count`. A larger record gets a row of its own. */
#define COLUMNS_ROW_BYTES (256u * 1024u)
/* The same for a compressed batch, whose packed records are usable only if it stays in one row. */
#define COLUMNS_COMPRESSED_ROW_BYTES (1024u * 1024u)
#define COLUMNS_ROW_RECORDS 10000u

enum column {
  COLUMN_PAYLOADS,
  COLUMN_KEYS,
  COLUMN_TIMESTAMPS,
  COLUMN_SEQUENCES,
  COLUMN_PRODUCER_IDS,
  COLUMN_PRODUCER_EPOCHS,
  COLUMN_EVENT_TYPES,
  COLUMN_SCHEMA_VERSIONS,
  COLUMN_AGGREGATE_VERSIONS,
  COLUMN_METADATA,
  COLUMN_EVENT_IDS,
  COLUMN_PAYLOAD_DIGESTS,
  COLUMN_HEADERS,
  COLUMN_COUNT
};

/* The pg_type oid of a column's elements. */
extern const uint32_t column_types[COLUMN_COUNT];

/* How the sequence numbers of a row are stored (see append()): as a run, as one number, or as an
 * array. */
enum sequence_form { SEQUENCE_RUN, SEQUENCE_CONSTANT, SEQUENCE_ARRAY };

struct columns {
  struct columns *next; /* for the owner's lists */
  bool idempotent;      /* one nonempty producer ID and epoch, sequences >= 1; deduplicated */
  uint32_t record_count;
  size_t byte_count;                  /* the sum of log_record_bytes() */
  struct record_summary summary;      /* not maintained by columns_merge() */
  int64_t max_timestamp;              /* maximum of COLUMN_TIMESTAMPS, unless `lacks_timestamp` */
  bool lacks_timestamp;               /* some record has none and uses the append time */
  bool has_payload;                   /* some record in `arrays` is not a tombstone */
  struct buffer arrays[COLUMN_COUNT]; /* empty: the column is NULL */
  struct buffer deliver_times; /* like `arrays`, but not stored; such a row cannot be merged */
  struct buffer producer_id;   /* of every record, unless COLUMN_PRODUCER_IDS is used */
  int64_t producer_epoch;      /* likewise */
  int64_t first_sequence;
  int64_t last_sequence;
  enum sequence_form sequence_form;
  bool has_compression; /* these two as in struct log_batch */
  enum compression compression;
  /* The same records, packed (log/packed.h) and compressed; may be empty. Merging drops them. */
  struct buffer packed;
  int64_t packed_base_timestamp;
  /* `packed` is stored, and `arrays` are empty (log/packed_row.h). Such a row cannot be merged. */
  bool is_packed;
  /* If `is_packed`: the value and the first index of each run of equal timestamps. */
  struct db_array run_timestamps, run_starts;
  int64_t last_timestamp;
};

struct columns *columns_create(void) __attribute__((returns_nonnull, warn_unused_result));
void columns_free(struct columns *columns);

/* Removes the record timestamps, so that the append time applies (LogAppendTime). */
void columns_drop_timestamps(struct columns *columns);

/* Frees a list linked by `next`. */
void columns_free_list(struct columns *columns);

/* True if a record of that size still fits into this row. */
bool columns_have_room(const struct columns *columns, size_t record_bytes);

/* Adds a record at the end. Every byte is copied. */
void columns_add(struct columns *columns, const struct log_record *record);

/* Like columns_add() for a row that `is_packed`, but only counts the record. The caller puts it
 * into `packed`. The producer must not change, and all records or none must have a timestamp. */
void columns_count_packed(struct columns *columns, const struct log_record *record);

/* Appends copies of all records of `other`, which has the same compression, to `columns`. */
void columns_merge(struct columns *columns, const struct columns *other);

/* Completes the array headers. Call it before using the bytes, and again after adding more
 * records. */
void columns_finish(struct columns *columns);

/* Bytes of memory held. */
size_t columns_memory(const struct columns *columns);

#endif
