/* Encodes the rows of a batch as calls of the SQL append functions. Performs no I/O. */

#include "base/memory.h"
#include "log/append/append_batch.h"

/* For fewer rows, append() is cheaper. */
#define MIN_CALL_ROWS 2u

/* The attributes of the SQL type append_request that are also arguments of append(). */
#define APPEND_TYPES                                                                            \
  DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_INT4, DB_BOOL, DB_BOOL, DB_INT4, DB_BOOL, DB_TEXT,     \
      DB_INT8, DB_INT8, DB_INT8, DB_BYTEA_ARRAY, DB_BYTEA_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY,  \
      DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY, \
      DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_INT8, DB_BOOL, DB_INT4, DB_BOOL,         \
      DB_INT8_ARRAY, DB_BYTEA, DB_INT8, DB_INT4_ARRAY

static const Oid request_types[APPEND_PARAMETERS] = {
    APPEND_TYPES, DB_TEXT, DB_BOOL, DB_INT8, DB_INT4, DB_INT4, DB_INT8, DB_INT8, DB_BOOL};

#define RESULT(details)                                                                   \
  "SELECT status, base_offset, last_offset, appended_count, appended_at, current_value, " \
  "expected_value, " details ", reason, log_epoch, is_above_watermark FROM "
#define APPEND_RESULT RESULT("earliest_offset")

const struct db_statement append_statements[APPEND_STATEMENT_COUNT] = {
    [STATEMENT_APPEND] =
        {.name = "append",
         .sql = APPEND_RESULT
         "pgcursus_internal.append(_log_id => $1, _revision => $2, _partition => $3,"
         " _record_count => $4, _byte_count => $5, _idempotent => $6, _require_isr => $7,"
         " _min_insync => $8, _strict => $9, _producer_id => $10, _producer_epoch => $11,"
         " _first_sequence => $12, _last_sequence => $13, _payloads => $14, _keys => $15,"
         " _timestamps => $16, _sequences => $17, _producer_ids => $18, _producer_epochs => $19,"
         " _event_types => $20, _schema_versions => $21, _aggregate_versions => $22,"
         " _metadata => $23, _event_ids => $24, _payload_digests => $25, _headers => $26,"
         " _max_timestamp => $27, _is_kafka_batch => $28, _compression => $29,"
         " _follows_failure => $30, _deliver_times => $31, _packed => $32,"
         " _packed_timestamp => $33, _timestamp_starts => $34)",
         .types = {APPEND_TYPES}},
    [STATEMENT_APPEND_MANY] = {.name = "append_many",
                               .sql = APPEND_RESULT "pgcursus_internal.append_many($1,$2)",
                               .types = {DB_INFERRED, DB_INFERRED}},
    [STATEMENT_APPEND_IN_TRANSACTIONS] = {.name = "append_in_transactions",
                                          .sql = APPEND_RESULT
                                          "unnest(pgcursus_internal.append_in_transactions($1,$2))",
                                          .types = {DB_INFERRED, DB_INFERRED}},
    [STATEMENT_NOTE_STANDBYS] =
        {.name = "begin_durable_appends",
         .sql = "SELECT CASE current_setting('synchronous_standby_names') WHEN ''"
                " THEN true ELSE pgcursus_internal.begin_durable_appends() END"},
    [STATEMENT_APPEND_TRANSACTIONAL] =
        {.name = "append_transactional",
         .sql = APPEND_RESULT
         "pgcursus_internal.append_transactional(_log_id => $1, _revision => $2, _partition => $3,"
         " _min_insync => $4, _transactional_id => $5, _producer_id => $6, _producer_epoch => $7,"
         " _requested_partition => $8, _client_sequences => $9, _payloads => $10, _keys => $11,"
         " _event_types => $12, _schema_versions => $13, _aggregate_versions => $14,"
         " _metadata => $15, _headers => $16, _timestamps => $17, _is_event => $18)",
         .types = {DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT, DB_INT8, DB_INT4,
                   DB_INT8_ARRAY, DB_BYTEA_ARRAY, DB_BYTEA_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY,
                   DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_INT8_ARRAY, DB_BOOL}},
    [STATEMENT_APPEND_EVENTS] =
        {.name = "append_events",
         .sql = RESULT(
             "event_statuses, event_values") "pgcursus_internal.append_events(_log_id => $1, "
                                             "_revision => $2, _partition => $3,"
                                             " _require_isr => $4, _min_insync => $5, _keys => $6, "
                                             "_versions => $7, _payloads => $8,"
                                             " _event_types => $9, _schema_versions => $10, "
                                             "_metadata => $11, _event_ids => $12,"
                                             " _payload_digests => $13, _producer_id => $14, "
                                             "_producer_epoch => $15, _sequence => $16,"
                                             " _timestamps => $17, _append_ids => $18, _follows => "
                                             "$19)",
         .types = {DB_INT8, DB_INT8, DB_INT4, DB_BOOL, DB_INT4, DB_BYTEA_ARRAY, DB_INT8_ARRAY,
                   DB_BYTEA_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY,
                   DB_TEXT_ARRAY, DB_TEXT, DB_INT8, DB_INT8, DB_INT8_ARRAY, DB_INT8_ARRAY,
                   DB_INT8_ARRAY}},
    [STATEMENT_AWAIT_PARTITION] = {.name = "await_partition",
                                   .sql = "SELECT pgcursus_internal.await_partition($1,$2)",
                                   .types = {DB_INT8, DB_INT4}},
    [STATEMENT_KEEP_PARTITION] = {.name = "adopt_partition_lock",
                                  .sql = "SELECT pgcursus_internal.adopt_partition_lock($1,$2,$3)",
                                  .types = {DB_INT8, DB_INT4, DB_BOOL}},
    [STATEMENT_RELEASE_PARTITIONS] = {.name = "release_partitions",
                                      .sql = "SELECT pg_advisory_unlock_all(), "
                                             "set_config('idle_session_timeout', '0', false)"},
    [STATEMENT_FREE_PARTITIONS] = {.name = "free_partitions",
                                   .sql = "SELECT pgcursus_internal.free_partitions($1,$2)",
                                   .types = {DB_INT8_ARRAY, DB_INT4_ARRAY}},
};

/* ------------------------------------------------------------------ rows */

static struct db_parameter bytes_or_null(const struct buffer *bytes) {
  return bytes->length ? db_bytes(buffer_slice(bytes)) : db_null();
}

static struct db_parameter array_parameter(const struct columns *columns, enum column column) {
  return bytes_or_null(&columns->arrays[column]);
}

/* Sets the row's parameters to the attributes of an append_request. */
static void encode_row(struct append_row *row, const struct append_item *item,
                       int min_insync_replicas) {
  struct columns *columns = row->columns;
  columns_finish(columns);
  struct db_parameter *p = row->parameters;
  union db_scalar *s = row->scalars;
  *p++ = db_int8(s++, item->log_id);
  *p++ = db_int8(s++, item->revision);
  *p++ = db_int4(s++, item->partition);
  *p++ = db_int4(s++, (int32_t)columns->record_count);
  *p++ = db_int4(s++, (int32_t)(columns->is_packed ? columns->packed.length : columns->byte_count));
  *p++ = db_bool(s++, columns->idempotent);
  *p++ = db_bool(s++, item->wait_for_replicas);
  *p++ = db_int4(s++, min_insync_replicas);
  *p++ = db_bool(s++, item->row_count > 1);
  *p++ = bytes_or_null(&columns->producer_id);
  *p++ = db_int8(s++, columns->producer_epoch);
  *p++ = db_int8(s++, columns->first_sequence);
  *p++ = db_int8(s++, columns->last_sequence);
  for (enum column column = 0; column < COLUMN_COUNT; column++) {
    bool has_runs = columns->is_packed && column == COLUMN_TIMESTAMPS;
    *p++ = bytes_or_null(has_runs ? &columns->run_timestamps.bytes : &columns->arrays[column]);
  }
  *p++ = columns->lacks_timestamp ? db_null() : db_int8(s++, columns->max_timestamp);
  *p++ = db_bool(s++, item->is_kafka_batch);
  *p++ = columns->has_compression ? db_int4(s++, (int32_t)columns->compression) : db_null();
  *p++ = db_bool(s++, item->follows_failure && item->follows_failure(item));
  *p++ = item->transactional_id.length ? db_null() : bytes_or_null(&columns->deliver_times);
  *p++ = columns->is_packed ? bytes_or_null(&columns->packed) : db_null();
  *p++ = columns->is_packed ? db_int8(s++, columns->packed_base_timestamp) : db_null();
  *p++ = bytes_or_null(&columns->run_starts.bytes);
  *p++ = item->transactional_id.length ? db_bytes(item->transactional_id) : db_null();
  *p++ = db_bool(s++, item->may_begin);
  *p++ = db_null(); /* transaction_id */
  *p++ = db_int4(s++, row->place.run_number);
  *p++ = db_int4(s++, row->place.offset_delta);
  *p++ = db_int8(s++, row->place.bytes);
  *p++ = db_int8(s++, row->place.timestamp);
  *p++ = db_bool(s++, row->place.has_append_time);
}

static void encode_transactional_row(struct append_row *row, struct append_item *const *items,
                                     int min_insync_replicas) {
  const struct append_item *item = items[0];
  db_array_begin(&row->client_sequences, DB_INT8);
  for (unsigned i = 0; i < row->item_count; i++) {
    db_array_add_int8(&row->client_sequences, items[i]->transaction->client_sequence);
  }
  struct columns *columns = row->columns;
  columns_finish(columns);
  struct db_parameter *p = row->parameters;
  union db_scalar *s = row->scalars;
  *p++ = db_int8(s++, item->log_id);
  *p++ = db_int8(s++, item->revision);
  *p++ = db_int4(s++, item->partition);
  *p++ = db_int4(s++, min_insync_replicas);
  *p++ = db_bytes(item->transaction->transactional_id);
  *p++ = db_bytes(buffer_slice(&columns->producer_id));
  *p++ = db_int8(s++, columns->producer_epoch);
  *p++ = db_int4(s++, item->transaction->requested_partition);
  *p++ = db_array_parameter(&row->client_sequences);
  *p++ = array_parameter(columns, COLUMN_PAYLOADS);
  *p++ = array_parameter(columns, COLUMN_KEYS);
  *p++ = array_parameter(columns, COLUMN_EVENT_TYPES);
  *p++ = array_parameter(columns, COLUMN_SCHEMA_VERSIONS);
  *p++ = array_parameter(columns, COLUMN_AGGREGATE_VERSIONS);
  *p++ = array_parameter(columns, COLUMN_METADATA);
  *p++ = array_parameter(columns, COLUMN_HEADERS);
  *p++ = array_parameter(columns, COLUMN_TIMESTAMPS);
  *p++ = db_bool(s++, item->transaction->is_event);
}

/* ------------------------------------------------------------------ calls */

static bool has_transactional_row(const struct append_batch *batch, unsigned first,
                                  unsigned count) {
  for (unsigned i = first; i < first + count; i++) {
    if (append_row_item(batch, i)->transactional_id.length) return true;
  }
  return false;
}

static void add_call(struct append_batch *batch, enum append_statement statement,
                     const struct db_parameter *parameters) {
  batch->calls[batch->call_count++] =
      (struct db_call){.statement = statement, .parameters = parameters};
}

/* Adds a call with two parameters: an append_request for each row, and their runs. */
static void add_array_call(struct append_batch *batch, enum append_statement statement,
                           struct append_row *rows, unsigned count, int min_insync_replicas) {
  db_array_begin(&rows->requests, DB_USER_TYPE);
  for (unsigned i = 0; i < count; i++) {
    rows[i].call = batch->call_count;
    encode_row(&rows[i], batch->items[rows[i].first_item], min_insync_replicas);
    db_array_add_row(&rows->requests, request_types, rows[i].parameters, APPEND_PARAMETERS);
  }
  rows->parameters[0] = db_array_parameter(&rows->requests);
  rows->parameters[1] = db_array_parameter(&rows->runs);
  add_call(batch, statement, rows->parameters);
}

static void add_row_call(struct append_batch *batch, struct append_row *row,
                         int min_insync_replicas) {
  const struct append_item *item = batch->items[row->first_item];
  row->call = batch->call_count;
  if (item->transaction) {
    encode_transactional_row(row, batch->items + row->first_item, min_insync_replicas);
    add_call(batch, STATEMENT_APPEND_TRANSACTIONAL, row->parameters);
  } else if (append_item_is_event(item)) {
    append_event_encode(row, batch->items + row->first_item, min_insync_replicas);
    add_call(batch, STATEMENT_APPEND_EVENTS, row->parameters);
  } else {
    encode_row(row, item, min_insync_replicas);
    add_call(batch, STATEMENT_APPEND, row->parameters);
  }
}

void append_call_encode(struct append_batch *batch, const struct append_lock *lock,
                        bool wait_for_replicas, int min_insync_replicas) {
  batch->calls =
      memory_resize(batch->calls, array_bytes(batch->row_count + 2, sizeof *batch->calls));
  batch->call_count = 0;
  if (lock) {
    batch->lock_parameters[0] = db_int8(&batch->lock_scalars[0], lock->log_id);
    batch->lock_parameters[1] = db_int4(&batch->lock_scalars[1], lock->partition);
    batch->lock_parameters[2] = db_bool(&batch->lock_scalars[2], wait_for_replicas);
    add_call(batch, STATEMENT_KEEP_PARTITION, batch->lock_parameters);
  }
  if (wait_for_replicas) add_call(batch, STATEMENT_NOTE_STANDBYS, NULL);
  batch->first_row_call = batch->call_count;
  for (unsigned first = 0, count; first < batch->row_count; first += count) {
    struct append_row *rows = &batch->rows[first];
    count = append_runs_encode(batch, first, min_insync_replicas);
    if (count < MIN_CALL_ROWS) {
      count = 1;
      db_array_begin(&rows->runs, DB_USER_TYPE);
    }
    if (has_transactional_row(batch, first, count)) {
      add_array_call(batch, STATEMENT_APPEND_IN_TRANSACTIONS, rows, count, min_insync_replicas);
    } else if (count >= MIN_CALL_ROWS) {
      add_array_call(batch, STATEMENT_APPEND_MANY, rows, count, min_insync_replicas);
    } else {
      add_row_call(batch, rows, min_insync_replicas);
    }
  }
}

struct append_rows append_call_rows(const struct append_batch *batch, unsigned call) {
  unsigned low = 0, high = batch->row_count;
  while (low < high) {
    unsigned middle = low + (high - low) / 2;
    if (batch->rows[middle].call < call) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  while (high < batch->row_count && batch->rows[high].call == call) high++;
  return (struct append_rows){.first = low, .count = high - low};
}
