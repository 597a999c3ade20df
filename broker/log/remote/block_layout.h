/* The parts of a block that are not Parquet: the batch directory and the trailer. Their integers
 * are big-endian. Any change here needs a new BLOCK_FORMAT_VERSION, and the reader must continue to
 * accept the old one. See docs/reference/parquet.md. */
#ifndef PGCURSUS_LOG_REMOTE_BLOCK_LAYOUT_H
#define PGCURSUS_LOG_REMOTE_BLOCK_LAYOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/cursor.h"
#include "log/batch.h"
#include "log/remote/parquet_page.h"

#define BLOCK_FORMAT_VERSION 1u

/* The fixed part of a batch in block_extent.memory. */
#define BLOCK_BATCH_MEMORY 512u

/* A section is a zstd frame: the page of each enum parquet_column, and then the directory. */
#define BLOCK_DIRECTORY PARQUET_COLUMN_COUNT
#define BLOCK_SECTION_COUNT (BLOCK_DIRECTORY + 1)

/* All zero for the pages of a block that has no rows. */
struct block_section {
  uint32_t position; /* in the block */
  uint32_t length;
  uint32_t plain_length;
};

void block_append_trailer(struct buffer *out,
                          const struct block_section sections[BLOCK_SECTION_COUNT]);

/* Reads the end of a block, and checks that the sections lie within the block. Returns NULL or a
 * static error message. */
const char *block_read_trailer(struct slice block,
                               struct block_section sections[BLOCK_SECTION_COUNT])
    __attribute__((warn_unused_result));

/* True if the records of the batch are rows of the Parquet file. */
static inline bool block_batch_has_rows(const struct log_batch *batch) {
  return batch->kind == BATCH_DATA &&
         (batch->transaction_id == 0 || batch->decision == TRANSACTION_DECIDED_COMMIT);
}

/* The Parquet column with the elements of an array; for the headers, the first of the two.
 * PARQUET_COLUMN_COUNT if there is none. */
enum parquet_column block_page_of(enum column column);

/* A batch in the directory, which is a 32-bit count and that many entries. */
struct directory_entry {
  /* Of a column whose elements are in a page, this has only the array header. */
  struct log_batch batch;
  uint32_t paged_lengths[COLUMN_COUNT]; /* of the whole array; 0: it is absent or inline */
};

/* Offsets and times are stored as differences from the previous entry, which compress better. Zero
 * the struct for the first entry. */
struct directory_base {
  uint64_t last_offset, appended_at;
};

void directory_append_entry(struct buffer *out, struct directory_base *base,
                            const struct directory_entry *entry);

/* The entry points into the directory. False if it is malformed; its arrays are not examined. */
bool directory_read_entry(struct cursor *directory, struct directory_base *base,
                          struct directory_entry *entry) __attribute__((warn_unused_result));

/* The share of an entry in block_extent.memory. */
uint64_t directory_entry_memory(const struct directory_entry *entry);

#endif
