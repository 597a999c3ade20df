/* Builds records and batches for the tests of log/. */
#ifndef PGCURSUS_TESTS_LOG_FIXTURE_H
#define PGCURSUS_TESTS_LOG_FIXTURE_H

#include <stdint.h>

#include "base/arena.h"
#include "log/batch.h"
#include "log/columns.h"
#include "log/record.h"

/* A record with a random subset of fields, allocated in the arena. */
struct log_record noise_record(uint64_t *noise, struct arena *arena);

/* A record with only a payload. */
struct log_record plain_record(const char *payload);

/* A finished row with these records. The caller frees it. */
struct columns *row_of(const struct log_record *records, unsigned count);
/* Gives a producer to a row that has none, and returns the row. */
struct columns *make_idempotent(struct columns *row);
/* `count` records whose payloads are `size` bytes. */
struct columns *row_of_size(unsigned count, size_t size);

/* The row as read from PostgreSQL, in partition 0 of log 1. The caller releases it. */
struct log_batch *batch_of(const struct columns *columns, int64_t base_offset);
/* Like batch_of(), for `count` records of `size` bytes. */
struct log_batch *batch_of_size(int64_t base_offset, unsigned count, size_t size);

/* Compares all fields except the offset. */
void assert_same_record(const struct log_record *got, const struct log_record *want);

/* Asserts that the batch holds exactly these records at consecutive offsets. */
void assert_batch_holds(const struct log_batch *batch, const struct log_record *records,
                        unsigned count);

#endif
