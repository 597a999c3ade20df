/* Tracks a struct db_batch from sending to completion. Used by db/connection.c. */
#ifndef PGCURSUS_DB_BATCH_H
#define PGCURSUS_DB_BATCH_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "db/connection.h"

void db_batch_begin(struct db_batch *batch, unsigned count);

/* Passes one result to the batch. The caller keeps ownership. */
void db_batch_take(struct db_batch *batch, const PGresult *result);

/* Records an error unless the batch already has one. */
void db_batch_take_error(struct db_batch *batch, const PGresult *result);

/* True if the batch failed with an error that makes the connection unusable. */
bool db_batch_ends_connection(const struct db_batch *batch);

/* Call exactly one of these, once: the Sync response arrived, or it never will. The batch then
 * belongs to its owner again. */
void db_batch_complete(struct db_batch *batch);
void db_batch_lose(struct db_batch *batch, const char *reason);

/* Selects libpq's row mode for the next call. Call it after sending the batch and after the end of
 * each call's results, before libpq parses more input. */
void db_batch_expect_call(const struct db_batch *batch, PGconn *pg);

#endif
