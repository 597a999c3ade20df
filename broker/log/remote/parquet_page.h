/* The leaf columns of an object's Parquet schema, and the uncompressed contents of their data pages
 * (version 1): repetition levels, definition levels and PLAIN values. See Encodings.md in Apache's
 * parquet-format.
 *
 * Each kind of level is a single bit-packed run, and the reader accepts nothing else. */
#ifndef PGCURSUS_LOG_REMOTE_PARQUET_PAGE_H
#define PGCURSUS_LOG_REMOTE_PARQUET_PAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/cursor.h"

enum parquet_column {
  PARQUET_PARTITION,
  PARQUET_OFFSET,
  PARQUET_APPENDED_AT,
  PARQUET_TIMESTAMP,
  PARQUET_KEY,
  PARQUET_PAYLOAD,
  PARQUET_EVENT_TYPE,
  PARQUET_SCHEMA_VERSION,
  PARQUET_AGGREGATE_VERSION,
  PARQUET_METADATA,
  PARQUET_HEADER_KEY,
  PARQUET_HEADER_VALUE,
  PARQUET_COLUMN_COUNT
};

/* The numbers are those of Type in parquet.thrift. */
enum parquet_type { PARQUET_INT32 = 1, PARQUET_INT64 = 2, PARQUET_BYTE_ARRAY = 6 };

enum parquet_annotation {
  PARQUET_UNANNOTATED,
  PARQUET_STRING,
  PARQUET_LIST,
  PARQUET_MILLISECONDS,
  PARQUET_MICROSECONDS
};

/* The definition levels of the two header columns. */
enum { HEADERS_NULL, HEADERS_EMPTY, HEADER_HAS_KEY, HEADER_HAS_VALUE };

struct parquet_leaf {
  const char *name;
  enum parquet_type type;
  enum parquet_annotation annotation;
  unsigned max_definition; /* the level of an entry that has a value; 0: a required column */
  bool is_repeated;        /* it is in the list of headers */
};

extern const struct parquet_leaf parquet_leaves[PARQUET_COLUMN_COUNT];

/* A page that is being built. Zero the struct, then call page_writer_begin(). */
struct page_writer {
  const struct parquet_leaf *leaf;
  size_t count;                           /* entries, including nulls */
  struct buffer repetitions, definitions; /* without trailing zeros */
  struct buffer values;
  int64_t min, max; /* of the numbers */
};

/* Starts an empty page. */
void page_writer_begin(struct page_writer *page, enum parquet_column column);

/* Adds an entry. If `definition` is the column's maximum, add its value next. */
void page_writer_add_entry(struct page_writer *page, bool continues_row, unsigned definition);

static inline void page_writer_add_nulls(struct page_writer *page, uint32_t rows) {
  page->count += rows;
}

void page_writer_add_number(struct page_writer *page, int64_t value);

/* In a string column, invalid UTF-8 is replaced with "?", and the result is then false. */
bool page_writer_add_bytes(struct page_writer *page, struct slice value);

/* Appends the page's contents to `out`. */
void page_writer_finish(struct page_writer *page, struct buffer *out);

/* Frees the buffers. The count and the statistics remain. */
void page_writer_release(struct page_writer *page);

/* Reads a page of INT64 or BYTE_ARRAY values, which may be anything. Any error sets
 * `values.failed`. */
struct page_reader {
  const struct parquet_leaf *leaf;
  struct slice repetitions, definitions;
  struct cursor values;
  size_t index; /* of the next entry */
};

void page_reader_begin(struct page_reader *page, enum parquet_column column, struct slice contents);

/* Returns the definition level of the next entry. `value` gets its bytes, which are little-endian
 * for a number; `data` is NULL if it has no value. */
unsigned page_reader_next(struct page_reader *page, struct slice *value);

/* True if the next entry is in the same row as the previous one. */
bool page_reader_continues_row(const struct page_reader *page);

void page_reader_skip_rows(struct page_reader *page, uint64_t rows);

#endif
