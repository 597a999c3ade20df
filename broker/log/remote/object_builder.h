/* Builds the object for a range of a partition from the results of fetch_batches(), and describes
 * its blocks for finish_upload(). It does no I/O, and can run on any one thread at a time. */
#ifndef PGCURSUS_LOG_REMOTE_OBJECT_BUILDER_H
#define PGCURSUS_LOG_REMOTE_OBJECT_BUILDER_H

#include "db/array.h"
#include "log/remote/object_format.h"

/* Set the first four members and zero the rest. */
struct object_builder {
  int64_t log_id;
  int32_t partition;
  int64_t next_offset; /* where the next read starts */
  int64_t end_offset;  /* lowered if the object gets too large */

  /* Valid once next_offset has reached end_offset. */
  struct slice object;
  struct db_array blocks; /* of the SQL type remote_block */

  /* private */
  struct object_writer *writer;
  struct buffer batches; /* pointers to those of the unfinished block */
  size_t batch_memory;
  int64_t block_offset; /* base offset of that block */
};

/* Adds the result of a read_committed fetch at next_offset. Returns NULL or a static error message,
 * after which the builder can only be released. */
const char *object_builder_add(struct object_builder *builder, const PGresult *rows)
    __attribute__((warn_unused_result));

void object_builder_release(struct object_builder *builder);

#endif
