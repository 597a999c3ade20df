/* Builds results of STATEMENT_FETCH for db_fixture_commit(). */
#ifndef PGCURSUS_TESTS_FETCH_FIXTURE_H
#define PGCURSUS_TESTS_FETCH_FIXTURE_H

#include <libpq-fe.h>
#include <stdint.h>

#include "log/batch.h"

/* A result with the partition's bounds and no batch. */
PGresult *empty_fetch(int64_t earliest, int64_t end);

/* `count` batches of `records` records of `size` bytes, from `base` on. */
PGresult *batches(int64_t base, unsigned count, unsigned records, size_t size, int64_t end);

/* Builds a result row by row. Every row needs the partition's bounds and may have a batch. `state`
 * is that of transaction 7, or NULL for no transaction. */
PGresult *fetch_rows(void);
void fetch_set_bounds(PGresult *rows, int row, int64_t earliest, int64_t stable, int64_t end);
void fetch_set_batch(PGresult *rows, int row, enum batch_kind kind, const char *state, int64_t base,
                     unsigned records, size_t size);

#endif
