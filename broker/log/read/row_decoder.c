#include "log/read/row_decoder.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/report.h"

const struct db_statement read_statements[READ_STATEMENT_COUNT] = {
    [STATEMENT_FETCH] = {"fetch",
                         "SELECT " FETCH_COLUMNS " FROM "
                         "pgcursus_internal.fetch_batches($1,$2,$3,$4,$5,$6,$7,$8)",
                         {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8, DB_INT8, DB_BOOL, DB_INT4}},
    [STATEMENT_ENDS] = {"ends",
                        "SELECT log_id, partition, end_offset, snapshot"
                        " FROM pgcursus_internal.poll_partitions($1,$2,$3)",
                        {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_TEXT}},
    [STATEMENT_BOUNDS] = {"bounds",
                          "SELECT earliest_offset, end_offset, stable_offset, log_epoch"
                          " FROM pgcursus_internal.partition_bounds($1,$2)",
                          {DB_INT8_ARRAY, DB_INT4_ARRAY}},
    [STATEMENT_FETCH_VERSIONED] = {"fetch_versioned",
                                   "SELECT " FETCH_COLUMNS
                                   ", v.epoch_began_at, v.revision, v.is_compacted, v.is_standby"
                                   ", v.database_oid"
                                   " FROM pgcursus_internal.fetch_batches($1,$2,$3,$4,$5,$6,$7,$8),"
                                   " pgcursus_internal.log_version($1,$2) v",
                                   {DB_INT8, DB_INT4, DB_INT8, DB_INT8, DB_INT8, DB_INT8, DB_BOOL,
                                    DB_INT4}},
    [STATEMENT_TAILS] =
        {"tails",
         "SELECT " FETCH_COLUMNS ", log_id, partition"
         " FROM pgcursus_internal.fetch_tails($1,$2,$3,$4),"
         " (SELECT NULL log_is_current, NULL earliest_offset, NULL end_offset, NULL stable_offset,"
         " NULL transaction_id, NULL transaction_state, NULL transactional_id, NULL log_end_offset,"
         " NULL log_epoch, 0 known_epoch_end, NULL local_start_offset, NULL remote_blocks) n",
         {DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY, DB_INT8}},
};

void fetch_encode_arguments(const struct fetch_arguments *arguments, union db_scalar *scalars,
                            struct db_parameter *parameters) {
  parameters[0] = db_int8(&scalars[0], arguments->log_id);
  parameters[1] = db_int4(&scalars[1], arguments->partition);
  parameters[2] = db_int8(&scalars[2], arguments->from_offset);
  parameters[3] = db_int8(&scalars[3], arguments->max_records);
  parameters[4] = db_int8(&scalars[4], arguments->max_bytes);
  parameters[5] = db_int8(&scalars[5], arguments->known_stable);
  parameters[6] = db_bool(&scalars[6], arguments->committed);
  parameters[7] = db_int4(&scalars[7], arguments->known_epoch);
}

/* Must match FETCH_COLUMNS. */
enum fetch_column {
  FETCH_LOG_IS_CURRENT,
  FETCH_EARLIEST_OFFSET,
  FETCH_END_OFFSET,
  FETCH_STABLE_OFFSET,
  FETCH_BASE_OFFSET,
  FETCH_LAST_OFFSET,
  FETCH_RECORD_COUNT,
  FETCH_APPENDED_AT,
  FETCH_KIND,
  FETCH_PRODUCER_ID,
  FETCH_PRODUCER_EPOCH,
  FETCH_FIRST_SEQUENCE,
  FETCH_LAST_SEQUENCE,
  FETCH_TRANSACTION_ID,
  FETCH_TRANSACTION_STATE,
  FETCH_TRANSACTIONAL_ID,
  FETCH_OFFSET_DELTAS,
  FETCH_APPEND_DELAYS,
  FETCH_FIRST_ARRAY, /* the columns of enum column follow, in that order */
  FETCH_BATCH_EPOCH = FETCH_FIRST_ARRAY + COLUMN_COUNT,
  FETCH_LOG_END_OFFSET,
  FETCH_LOG_EPOCH,
  FETCH_KNOWN_EPOCH_END,
  FETCH_COMPRESSION,
  FETCH_PACKED,
  FETCH_PACKED_TIMESTAMP,
  FETCH_PACKED_SKIP,
  FETCH_MAX_TIMESTAMP,
  FETCH_LOCAL_START_OFFSET,
  FETCH_REMOTE_BLOCKS,
  FETCH_EPOCH_BEGAN_AT, /* from here: STATEMENT_FETCH_VERSIONED only */
  FETCH_REVISION,
  FETCH_IS_COMPACTED,
  FETCH_IS_STANDBY,
  FETCH_DATABASE_OID,
};

static enum transaction_decision read_decision(struct slice state) {
  if (slice_equals_text(state, "committed")) return TRANSACTION_DECIDED_COMMIT;
  if (slice_equals_text(state, "aborted")) return TRANSACTION_DECIDED_ABORT;
  return TRANSACTION_UNDECIDED;
}

/* An upper bound: a merged row yields at most one batch per delay, and a delay takes at least four
 * bytes. */
static size_t max_batches(const PGresult *result, int first, int end) {
  size_t count = 0;
  for (int row = first; row < end; row++) {
    count += 1 + db_get_bytes(result, row, FETCH_APPEND_DELAYS).length / 4;
  }
  return count;
}

/* Completes `source` with the records of a packed row, and copies it. NULL if it is corrupt. */
static struct log_batch *read_packed(const PGresult *result, int row, struct log_batch *source) {
  source->packed = (struct packed_records){
      .bytes = db_get_bytes(result, row, FETCH_PACKED),
      .base_timestamp = db_get_int8(result, row, FETCH_PACKED_TIMESTAMP),
      .max_timestamp = db_get_int8(result, row, FETCH_MAX_TIMESTAMP),
      .skip = db_get_int4(result, row, FETCH_PACKED_SKIP),
      .uses_append_time = db_is_null(result, row, FETCH_FIRST_ARRAY + COLUMN_TIMESTAMPS)};
  return log_batch_copy(source);
}

/* Returns the number of batches in the row; 0 if it is corrupt. */
static unsigned read_batches(const PGresult *result, int row, int64_t log_id, int32_t partition,
                             struct log_batch **batches) {
  struct log_batch source = {
      .log_id = log_id,
      .partition = partition,
      .base_offset = db_get_int8(result, row, FETCH_BASE_OFFSET),
      .last_offset = db_get_int8(result, row, FETCH_LAST_OFFSET),
      .record_count = (uint32_t)db_get_int4(result, row, FETCH_RECORD_COUNT),
      .kind = (enum batch_kind)db_get_int2(result, row, FETCH_KIND),
      .log_epoch = db_get_int4(result, row, FETCH_BATCH_EPOCH),
      .appended_at = db_get_time(result, row, FETCH_APPENDED_AT),
      .producer_id = db_get_bytes(result, row, FETCH_PRODUCER_ID),
      .producer_epoch = db_get_int8(result, row, FETCH_PRODUCER_EPOCH),
      .first_sequence = db_get_int8(result, row, FETCH_FIRST_SEQUENCE),
      .last_sequence = db_get_int8(result, row, FETCH_LAST_SEQUENCE),
      .transaction_id = db_get_int8(result, row, FETCH_TRANSACTION_ID),
      .transactional_id = db_get_bytes(result, row, FETCH_TRANSACTIONAL_ID),
      .decision = read_decision(db_get_bytes(result, row, FETCH_TRANSACTION_STATE)),
      .offset_deltas = db_get_bytes(result, row, FETCH_OFFSET_DELTAS),
      .has_compression = !db_is_null(result, row, FETCH_COMPRESSION),
      .compression = (enum compression)db_get_int2(result, row, FETCH_COMPRESSION),
  };
  if (!db_is_null(result, row, FETCH_PACKED)) {
    batches[0] = read_packed(result, row, &source);
    return batches[0] != NULL;
  }
  for (int i = 0; i < COLUMN_COUNT; i++) {
    source.columns[i] = db_get_bytes(result, row, FETCH_FIRST_ARRAY + i);
  }
  struct slice delays = db_get_bytes(result, row, FETCH_APPEND_DELAYS);
  if (delays.length) return log_batch_split(&source, delays, batches);
  batches[0] = log_batch_copy(&source);
  return batches[0] != NULL;
}

void fetch_read_result(const PGresult *result, int64_t log_id, int32_t partition,
                       struct fetch_rows *fetched) {
  int rows = PQntuples(result);
  fetched->malformed = rows == 0;
  if (rows == 0) return;
  fetched->log_is_current = db_get_bool(result, 0, FETCH_LOG_IS_CURRENT);
  fetched->earliest_offset = db_get_int8(result, 0, FETCH_EARLIEST_OFFSET);
  fetched->local_start_offset = db_get_int8(result, 0, FETCH_LOCAL_START_OFFSET);
  buffer_append_slice(&fetched->remote_blocks, db_get_bytes(result, 0, FETCH_REMOTE_BLOCKS));
  fetched->end_offset = db_get_int8(result, 0, FETCH_END_OFFSET);
  fetched->stable_offset = db_get_int8(result, 0, FETCH_STABLE_OFFSET);
  fetched->log_end_offset = db_get_int8(result, 0, FETCH_LOG_END_OFFSET);
  fetched->log_epoch = db_get_int4(result, 0, FETCH_LOG_EPOCH);
  fetched->known_epoch_end = db_get_int8(result, 0, FETCH_KNOWN_EPOCH_END);
  if (PQnfields(result) > FETCH_DATABASE_OID) {
    fetched->epoch_began_at = db_get_time(result, 0, FETCH_EPOCH_BEGAN_AT);
    fetched->revision = db_get_int8(result, 0, FETCH_REVISION);
    fetched->is_compacted = db_get_bool(result, 0, FETCH_IS_COMPACTED);
    fetched->is_standby = db_get_bool(result, 0, FETCH_IS_STANDBY);
    fetched->database_oid = db_get_int8(result, 0, FETCH_DATABASE_OID);
  }
  fetch_read_rows(result, 0, rows, log_id, partition, fetched);
}

void fetch_read_rows(const PGresult *result, int first, int end, int64_t log_id, int32_t partition,
                     struct fetch_rows *fetched) {
  fetched->batches =
      memory_allocate(array_bytes(max_batches(result, first, end), sizeof *fetched->batches));
  for (int row = first; row < end; row++) {
    if (db_is_null(result, row, FETCH_BASE_OFFSET)) continue;
    unsigned count =
        read_batches(result, row, log_id, partition, fetched->batches + fetched->batch_count);
    if (count == 0) {
      fetched->malformed = true;
      report_event(REPORT_ERROR, "a row of record_batches is corrupt", NULL);
      return;
    }
    fetched->batch_count += count;
  }
}

void fetch_rows_release(struct fetch_rows *fetched) {
  for (unsigned i = 0; i < fetched->batch_count; i++) log_batch_release(fetched->batches[i]);
  free(fetched->batches);
  buffer_release(&fetched->remote_blocks);
  fetched->batches = NULL;
  fetched->batch_count = 0;
}
