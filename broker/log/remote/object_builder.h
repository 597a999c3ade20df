/* Builds the object for a range of a partition from the results of fetch_batches(), and describes
 * its blocks for finish_upload(). It does no I/O, and can run on any one thread at a time. */
#ifndef PGCURSUS_LOG_REMOTE_OBJECT_BUILDER_H
#define PGCURSUS_LOG_REMOTE_OBJECT_BUILDER_H

#include "db/array.h"
#include "log/read/row_decoder.h"
#include "log/remote/object_format.h"

/* Set the first six members and zero the rest. */
struct object_builder {
  int64_t log_id;
  int32_t partition;
  int64_t next_offset; /* where the next read starts */
  int64_t end_offset;  /* lowered if the object gets too large */
  size_t block_bytes;  /* a block ends when its batches take this much memory */
  size_t object_bytes; /* exceeded only by an object that has a single batch */

  bool is_last_block; /* set between calls, to end the object with the unfinished block */

  /* Valid once object.data is not NULL. */
  struct slice object;
  struct db_array blocks; /* of the SQL type remote_block */
  struct slice footer;    /* the part of the object after its blocks */

  /* private */
  struct object_writer *writer;
  size_t written_bytes;      /* of the finished blocks */
  struct fetch_rows fetched; /* its batches from next_batch on are not in a block yet */
  unsigned next_batch;
  size_t fetched_memory; /* of those batches */
  struct buffer batches; /* pointers to those of the unfinished block */
  size_t batch_memory;
  int64_t block_offset; /* base offset of that block */
};

/* Whether an unfinished object needs object_builder_add() before object_builder_advance(). */
bool object_builder_needs_rows(const struct object_builder *builder);

/* Copies the result of a read_committed fetch at next_offset. Returns NULL or a static error
 * message, after which the builder can only be released. */
const char *object_builder_add(struct object_builder *builder, const PGresult *rows)
    __attribute__((warn_unused_result));

/* Encodes the unfinished block if it is complete, and collects the batches of the next one. The
 * caller thus learns the size of each block before it is encoded. Errors are as above. */
const char *object_builder_advance(struct object_builder *builder)
    __attribute__((warn_unused_result));

/* The bytes that the builder holds, or needs to encode the unfinished block. The size of a packed
 * row's records is unknown until object_builder_advance() has unpacked them. */
size_t object_builder_memory(const struct object_builder *builder);

void object_builder_release(struct object_builder *builder);

#endif
