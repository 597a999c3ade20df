/* The format of an object in remote storage: a Parquet file that query engines can read, and that
 * also holds everything needed to restore its batches exactly. See
 * docs/reference/parquet.md.
 *
 * An object is a sequence of blocks and a footer. A block has whole batches, and is decoded without
 * the rest of the object. Pure functions. */
#ifndef PGCURSUS_LOG_REMOTE_OBJECT_FORMAT_H
#define PGCURSUS_LOG_REMOTE_OBJECT_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#include "log/batch.h"

/* Where a block is in its object, and how to verify it. */
struct block_extent {
  uint64_t position;
  uint32_t length;
  /* The bytes of the batches' arrays and IDs, plus 512 for each batch. It is the same in every
   * build, approximates the sum of log_batch.memory, and limits the work of decoding. */
  uint32_t memory;
  uint8_t sha256[32];
};

struct object_writer;

struct object_writer *object_writer_create(int32_t partition)
    __attribute__((returns_nonnull, warn_unused_result));

/* Appends a block. The batches are in order of offset, have columns, and are not undecided; there
 * may be none. Their packed records are not stored.
 *
 * It decodes the block again and compares every field. Returns NULL or a static error message,
 * after which the writer can only be freed. */
const char *object_writer_add_block(struct object_writer *writer, struct log_batch *const *batches,
                                    unsigned count, struct block_extent *extent)
    __attribute__((warn_unused_result));

/* Appends the footer, and returns the object, which the writer owns. */
struct slice object_writer_finish(struct object_writer *writer);

void object_writer_free(struct object_writer *writer);

/* The batches of a block, each with one reference. */
struct block_batches {
  struct log_batch **items;
  unsigned count;
};

/* Compares the bytes of a block with its SHA-256. Returns NULL or a static error message. */
const char *object_check_block(struct slice bytes, const struct block_extent *extent)
    __attribute__((warn_unused_result));

/* Checks and decodes the bytes of a block, which may be anything. Its memory use is a small
 * multiple of extent->memory. Returns NULL, or a static error message with `batches` empty. */
const char *object_decode_block(struct slice bytes, const struct block_extent *extent,
                                int64_t log_id, int32_t partition, struct block_batches *batches)
    __attribute__((warn_unused_result));

void block_batches_release(struct block_batches *batches);

#endif
