/* Writes Thrift's compact protocol (doc/specs/thrift-compact-protocol.md in Apache Thrift), as far
 * as Parquet's metadata needs it. The fields of a struct must be written in order of their IDs. */
#ifndef PGCURSUS_LOG_REMOTE_THRIFT_H
#define PGCURSUS_LOG_REMOTE_THRIFT_H

#include <stdint.h>

#include "base/buffer.h"

#define THRIFT_MAX_DEPTH 8

enum thrift_type {
  THRIFT_TRUE = 1,
  THRIFT_I32 = 5,
  THRIFT_I64 = 6,
  THRIFT_BINARY = 8,
  THRIFT_LIST = 9,
  THRIFT_STRUCT = 12
};

/* In place of a field ID: the value is a list element or the outermost struct. */
#define THRIFT_ELEMENT 0

/* Set `out` and zero the rest. */
struct thrift {
  struct buffer *out;
  unsigned depth;
  unsigned last_field[THRIFT_MAX_DEPTH]; /* of each open struct */
};

void thrift_true(struct thrift *thrift, unsigned field);
void thrift_i32(struct thrift *thrift, unsigned field, int32_t value);
void thrift_i64(struct thrift *thrift, unsigned field, int64_t value);
void thrift_binary(struct thrift *thrift, unsigned field, struct slice value);

/* Begins a list. Exactly `count` elements must follow. */
void thrift_list(struct thrift *thrift, unsigned field, enum thrift_type type, uint32_t count);

void thrift_begin_struct(struct thrift *thrift, unsigned field);
void thrift_end_struct(struct thrift *thrift);
void thrift_empty_struct(struct thrift *thrift, unsigned field);

#endif
