/* Writes the Thrift structures of a Parquet file whose column chunks each have one data page,
 * compressed with zstd. See parquet.thrift in Apache's parquet-format. */
#ifndef PGCURSUS_LOG_REMOTE_PARQUET_METADATA_H
#define PGCURSUS_LOG_REMOTE_PARQUET_METADATA_H

#include <stdint.h>

#include "base/buffer.h"
#include "log/remote/parquet_page.h"

/* A file begins and ends with these bytes. */
#define PARQUET_MAGIC "PAR1"

struct parquet_chunk {
  int64_t position; /* of the page header in the file */
  int32_t header_length;
  int32_t plain_length, compressed_length; /* of the page without its header */
  int32_t entry_count;
  int64_t min, max; /* statistics; written only for the required columns */
};

/* The row groups of a file so far. A zeroed struct has none. */
struct parquet_footer {
  struct buffer row_groups;
  uint32_t row_group_count;
  int64_t row_count;
};

/* Appends the header of the chunk's page to `file`, and sets `position` and `header_length`. */
void parquet_append_page_header(struct buffer *file, struct parquet_chunk *chunk);

void parquet_add_row_group(struct parquet_footer *footer,
                           const struct parquet_chunk chunks[PARQUET_COLUMN_COUNT]);

/* Appends the file metadata, its length and PARQUET_MAGIC. */
void parquet_append_footer(struct buffer *file, const struct parquet_footer *footer);

#endif
