/* Encodes items as calls of the SQL append functions. Performs no I/O. */
#include "log/append/append_batch.h"

#include <stdlib.h>

#include "base/memory.h"

#define APPEND_TYPES                                                                            \
  DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_INT4, DB_BOOL, DB_BOOL, DB_INT4, DB_BOOL, DB_TEXT,     \
      DB_INT8, DB_INT8, DB_INT8, DB_BYTEA_ARRAY, DB_BYTEA_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY,  \
      DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY, \
      DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_BYTEA_ARRAY, DB_INT8, DB_BOOL, DB_INT4, DB_BOOL

#define PACKED_TYPES                                                                        \
  DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_INT4, DB_BOOL, DB_BOOL, DB_INT4, DB_BOOL, DB_TEXT, \
      DB_INT8, DB_INT8, DB_INT8, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_BYTEA, DB_INT8, DB_INT8,  \
      DB_BOOL, DB_INT4, DB_BOOL

#define RESULT(details)                                                                   \
  "SELECT status, base_offset, last_offset, appended_count, appended_at, current_value, " \
  "expected_value, " details ", log_epoch, is_above_watermark FROM pgcursus_internal."
#define APPEND_RESULT RESULT("earliest_offset")
#define BATCH_ARGUMENTS                                                                            \
  "_log_id => $1, _revision => $2, _partition => $3, _record_count => $4, _byte_count => $5, "     \
  "_idempotent => $6, _require_isr => $7, _min_insync => $8, _strict => $9, _producer_id => $10, " \
  "_producer_epoch => $11, _first_sequence => $12, _last_sequence => $13, "
#define ARRAY_ARGUMENTS                                                                            \
  BATCH_ARGUMENTS                                                                                  \
  "_payloads => $14, _keys => $15, _timestamps => $16, _sequences => $17, _producer_ids => $18, "  \
  "_producer_epochs => $19, _event_types => $20, _schema_versions => $21, _aggregate_versions => " \
  "$22, _metadata => $23, _event_ids => $24, _payload_digests => $25, _headers => $26, "           \
  "_max_timestamp => $27, _is_kafka_batch => $28, _compression => $29, _follows_failure => $30"
#define PACKED_ARGUMENTS                                                                     \
  BATCH_ARGUMENTS                                                                            \
  "_timestamps => $14, _timestamp_starts => $15, _packed => $16, _packed_timestamp => $17, " \
  "_max_timestamp => $18, _is_kafka_batch => $19, _compression => $20, _follows_failure => $21"

const struct db_statement append_statements[APPEND_STATEMENT_COUNT] = {
    [STATEMENT_APPEND] = {.name = "append",
                          .sql = APPEND_RESULT "append(" ARRAY_ARGUMENTS ", _deliver_times => $31)",
                          .types = {APPEND_TYPES, DB_INT8_ARRAY}},
    [STATEMENT_NOTE_STANDBYS] = {.name = "begin_durable_appends",
                                 .sql = "SELECT pgcursus_internal.begin_durable_appends()"},
    [STATEMENT_APPEND_TRANSACTIONAL] =
        {.name = "append_transactional",
         .sql = APPEND_RESULT
         "append_transactional(_log_id => $1, _revision => $2, _partition => $3, _min_insync => "
         "$4, _transactional_id => $5, _producer_id => $6, _producer_epoch => $7, "
         "_requested_partition => $8, _client_sequence => $9, _payloads => $10, _keys => $11, "
         "_event_types => $12, _schema_versions => $13, _aggregate_versions => $14, _metadata => "
         "$15, _headers => $16)",
         .types = {DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT, DB_INT8, DB_INT4, DB_INT8,
                   DB_BYTEA_ARRAY, DB_BYTEA_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT8_ARRAY,
                   DB_TEXT_ARRAY, DB_BYTEA_ARRAY}},
    [STATEMENT_APPEND_IN_TRANSACTION] = {.name = "append_in_transaction",
                                         .sql = APPEND_RESULT
                                         "append_in_transaction($31, $32, " ARRAY_ARGUMENTS ")",
                                         .types = {APPEND_TYPES, DB_TEXT, DB_BOOL}},
    [STATEMENT_APPEND_PACKED] = {.name = "append_packed",
                                 .sql = APPEND_RESULT "append(" PACKED_ARGUMENTS ")",
                                 .types = {PACKED_TYPES}},
    [STATEMENT_APPEND_PACKED_IN_TRANSACTION] = {.name = "append_packed_in_transaction",
                                                .sql = APPEND_RESULT
                                                "append_in_transaction($22, $23, " PACKED_ARGUMENTS
                                                ")",
                                                .types = {PACKED_TYPES, DB_TEXT, DB_BOOL}},
    [STATEMENT_APPEND_EVENTS] =
        {.name = "append_events",
         .sql =
             RESULT("event_statuses, event_values") "append_events(_log_id => $1, _revision => $2, "
                                                    "_partition => $3, _byte_count => $4, "
                                                    "_require_isr => $5, _min_insync => $6, _keys "
                                                    "=> $7, _versions => $8, _payloads => $9, "
                                                    "_event_types => $10, _schema_versions => $11, "
                                                    "_metadata => $12, _event_ids => $13, "
                                                    "_payload_digests => $14, _producer_id => $15, "
                                                    "_producer_epoch => $16, _sequence => $17)",
         .types = {DB_INT8, DB_INT8, DB_INT4, DB_INT4, DB_BOOL, DB_INT4, DB_BYTEA_ARRAY,
                   DB_INT8_ARRAY, DB_BYTEA_ARRAY, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_TEXT_ARRAY,
                   DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT, DB_INT8, DB_INT8}},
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

/* By log, partition and submission order. */
static int compare_items(const void *a, const void *b) {
  const struct append_item *const *left = a, *const *right = b;
  if ((*left)->log_id != (*right)->log_id) return (*left)->log_id < (*right)->log_id ? -1 : 1;
  if ((*left)->partition != (*right)->partition) {
    return (*left)->partition < (*right)->partition ? -1 : 1;
  }
  return (*left)->arrival < (*right)->arrival ? -1 : (*left)->arrival > (*right)->arrival;
}

void append_batch_add(struct append_batch *batch, struct append_item *item) {
  if (batch->item_count == batch->item_capacity) {
    batch->item_capacity = batch->item_capacity ? batch->item_capacity * 2 : 64;
    batch->items = memory_resize(batch->items, batch->item_capacity * sizeof *batch->items);
  }
  batch->items[batch->item_count++] = item;
}

static struct append_row *add_row(struct append_batch *batch, struct columns *columns,
                                  unsigned first_item, unsigned item_count) {
  if (batch->row_count == batch->row_capacity) {
    batch->row_capacity = batch->row_capacity ? batch->row_capacity * 2 : 64;
    batch->rows = memory_resize(batch->rows, batch->row_capacity * sizeof *batch->rows);
  }
  struct append_row *row = &batch->rows[batch->row_count++];
  memset(row, 0, sizeof *row);
  row->columns = columns;
  row->first_item = first_item;
  row->item_count = item_count;
  return row;
}

/* Merging drops packed records, which then have to be compressed again. That costs less than a row
 * of their own only for small batches. */
#define MAX_MERGED_PACKED_BYTES 1024

static bool compression_allows_merge(const struct columns *one, const struct columns *other) {
  return one->has_compression == other->has_compression && one->compression == other->compression &&
         one->packed.length <= MAX_MERGED_PACKED_BYTES &&
         other->packed.length <= MAX_MERGED_PACKED_BYTES;
}

/* Whether `item` can join a row of `count` items. Plain records of one partition and topic revision
 * can be merged. */
static bool may_merge(struct append_item *const *row, unsigned count,
                      const struct append_item *item, size_t bytes, unsigned records) {
  const struct append_item *first = row[0];
  if (append_item_is_undecided(first) || append_item_is_undecided(item)) return false;
  if (append_item_is_event(first) || append_item_is_event(item)) {
    return append_event_may_merge(row, count, item, bytes);
  }
  if (first->rows->deliver_times.length || item->rows->deliver_times.length) return false;
  if (first->rows->is_packed || item->rows->is_packed) return false;
  /* At the storage limit, a row is accepted only if it has nothing but tombstones. */
  if (first->rows->has_payload != item->rows->has_payload) return false;
  if (!compression_allows_merge(first->rows, item->rows)) return false;
  return !first->rows->idempotent && !item->rows->idempotent && item->row_count == 1 &&
         item->log_id == first->log_id && item->partition == first->partition &&
         item->revision == first->revision &&
         bytes + item->rows->stored_bytes <= COLUMNS_ROW_BYTES &&
         records + item->rows->record_count <= COLUMNS_ROW_RECORDS;
}

/* Adds the row for items[start] and those that merge with it; returns the index after the last. */
static unsigned add_merged_row(struct append_batch *batch, unsigned start) {
  struct append_item *first = batch->items[start];
  size_t bytes = first->rows->stored_bytes;
  unsigned records = first->rows->record_count;
  unsigned end = start + 1;
  while (end < batch->item_count &&
         may_merge(batch->items + start, end - start, batch->items[end], bytes, records)) {
    bytes += batch->items[end]->rows->stored_bytes;
    records += batch->items[end]->rows->record_count;
    end++;
  }
  if (end == start + 1) {
    add_row(batch, first->rows, start, 1);
    return end;
  }
  /* The items keep their own columns: they may have to be sent again one by one. */
  struct columns *merged = columns_create();
  columns_merge(merged, first->rows);
  for (unsigned i = start + 1; i < end; i++) columns_merge(merged, batch->items[i]->rows);
  add_row(batch, merged, start, end - start)->owns_columns = true;
  return end;
}

static void build_rows(struct append_batch *batch) {
  for (unsigned i = 0; i < batch->item_count;) {
    struct append_item *item = batch->items[i];
    if (item->row_count == 1) {
      i = add_merged_row(batch, i);
      continue;
    }
    unsigned item_count = 1;
    for (struct columns *columns = item->rows; columns; columns = columns->next) {
      add_row(batch, columns, i, item_count);
      item_count = 0;
    }
    i++;
  }
}

static struct db_parameter bytes_or_null(const struct buffer *bytes) {
  return bytes->length ? db_bytes(buffer_slice(bytes)) : db_null();
}

static struct db_parameter array_parameter(const struct columns *columns, enum column column) {
  return bytes_or_null(&columns->arrays[column]);
}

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
  if (columns->is_packed) {
    *p++ = bytes_or_null(&columns->run_timestamps.bytes);
    *p++ = bytes_or_null(&columns->run_starts.bytes);
    *p++ = bytes_or_null(&columns->packed);
    *p++ = db_int8(s++, columns->packed_base_timestamp);
  } else {
    for (int i = 0; i < COLUMN_COUNT; i++) *p++ = array_parameter(columns, (enum column)i);
  }
  *p++ = columns->lacks_timestamp ? db_null() : db_int8(s++, columns->max_timestamp);
  *p++ = db_bool(s++, item->is_kafka_batch);
  *p++ = columns->has_compression ? db_int4(s++, (int32_t)columns->compression) : db_null();
  *p++ = db_bool(s++, item->follows_failure && item->follows_failure(item));
  if (item->transactional_id.length) {
    *p++ = db_bytes(item->transactional_id);
    *p++ = db_bool(s++, item->may_begin);
  } else {
    *p++ = bytes_or_null(&columns->deliver_times);
  }
}

static void encode_transactional_row(struct append_row *row, const struct append_item *item,
                                     int min_insync_replicas) {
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
  *p++ = db_int8(s++, item->transaction->client_sequence);
  *p++ = array_parameter(columns, COLUMN_PAYLOADS);
  *p++ = array_parameter(columns, COLUMN_KEYS);
  *p++ = array_parameter(columns, COLUMN_EVENT_TYPES);
  *p++ = array_parameter(columns, COLUMN_SCHEMA_VERSIONS);
  *p++ = array_parameter(columns, COLUMN_AGGREGATE_VERSIONS);
  *p++ = array_parameter(columns, COLUMN_METADATA);
  *p++ = array_parameter(columns, COLUMN_HEADERS);
}

static void add_lock_call(struct append_batch *batch, const struct append_lock *lock,
                          bool wait_for_replicas) {
  batch->lock_parameters[0] = db_int8(&batch->lock_scalars[0], lock->log_id);
  batch->lock_parameters[1] = db_int4(&batch->lock_scalars[1], lock->partition);
  batch->lock_parameters[2] = db_bool(&batch->lock_scalars[2], wait_for_replicas);
  batch->calls[batch->call_count++] =
      (struct db_call){.statement = STATEMENT_KEEP_PARTITION, .parameters = batch->lock_parameters};
}

static struct db_call row_call(struct append_row *row, const struct append_item *item,
                               int min_insync_replicas) {
  if (item->transaction) {
    encode_transactional_row(row, item, min_insync_replicas);
    return (struct db_call){.statement = STATEMENT_APPEND_TRANSACTIONAL,
                            .parameters = row->parameters};
  }
  if (append_item_is_event(item)) {
    append_event_encode(row, item, min_insync_replicas);
    return (struct db_call){.statement = STATEMENT_APPEND_EVENTS, .parameters = row->parameters};
  }
  encode_row(row, item, min_insync_replicas);
  bool in_transaction = item->transactional_id.length > 0;
  enum append_statement statement =
      in_transaction ? STATEMENT_APPEND_IN_TRANSACTION : STATEMENT_APPEND;
  if (row->columns->is_packed) {
    statement = in_transaction ? STATEMENT_APPEND_PACKED_IN_TRANSACTION : STATEMENT_APPEND_PACKED;
  }
  return (struct db_call){.statement = statement, .parameters = row->parameters};
}

void append_batch_encode(struct append_batch *batch, const struct append_lock *lock,
                         bool wait_for_replicas, int min_insync_replicas) {
  if (batch->item_count > 1) {
    qsort(batch->items, batch->item_count, sizeof *batch->items, compare_items);
  }
  build_rows(batch);
  batch->calls = memory_resize(batch->calls, (batch->row_count + 2) * sizeof *batch->calls);
  batch->call_count = 0;
  batch->standby_is_missing = false;
  if (lock) add_lock_call(batch, lock, wait_for_replicas);
  if (wait_for_replicas) {
    batch->calls[batch->call_count++] = (struct db_call){.statement = STATEMENT_NOTE_STANDBYS};
  }
  batch->first_row_call = batch->call_count;
  for (unsigned i = 0; i < batch->row_count; i++) {
    struct append_row *row = &batch->rows[i];
    batch->calls[batch->call_count++] =
        row_call(row, batch->items[row->first_item], min_insync_replicas);
  }
}

/* The labels of the SQL type append_status, most frequent first. */
static const struct {
  const char *label;
  enum append_status status;
} status_labels[] = {
    {"appended", APPEND_APPENDED},
    {"duplicate", APPEND_DUPLICATE},
    {"stale_topic", APPEND_STALE_TOPIC},
    {"no_partition", APPEND_NO_PARTITION},
    {"too_few_replicas", APPEND_TOO_FEW_REPLICAS},
    {"stale_epoch", APPEND_STALE_EPOCH},
    {"sequence_gap", APPEND_SEQUENCE_GAP},
    {"wrong_first_sequence", APPEND_WRONG_FIRST_SEQUENCE},
    {"original_unknown", APPEND_ORIGINAL_UNKNOWN},
    {"standby_missing", APPEND_STANDBY_MISSING},
    {"no_transaction", APPEND_NO_TRANSACTION},
    {"fenced", APPEND_FENCED},
    {"not_open", APPEND_NOT_OPEN},
    {"transaction_timed_out", APPEND_TRANSACTION_TIMED_OUT},
    {"content_differs", APPEND_CONTENT_DIFFERS},
    {"over_capacity", APPEND_OVER_CAPACITY},
    {"importing", APPEND_IMPORTING},
    {"storage_limit", APPEND_STORAGE_LIMIT},
    {"stream_reserved", APPEND_STREAM_RESERVED},
    {"other_partition", APPEND_OTHER_PARTITION},
    {"version_conflict", APPEND_VERSION_CONFLICT},
    {"partition_locked", APPEND_PARTITION_LOCKED},
    {"transaction_locked", APPEND_TRANSACTION_LOCKED},
    {"too_many_delayed", APPEND_TOO_MANY_DELAYED},
    {"version_taken", APPEND_VERSION_TAKEN},
    {"event_id_taken", APPEND_EVENT_ID_TAKEN},
    {"original_removed", APPEND_ORIGINAL_REMOVED},
};

enum append_status append_status_of_label(struct slice label) {
  for (size_t i = 0; i < sizeof status_labels / sizeof *status_labels; i++) {
    if (slice_equals(label, slice_text(status_labels[i].label))) return status_labels[i].status;
  }
  return APPEND_FAILED;
}

void append_batch_read_result(struct append_batch *batch, unsigned call, const PGresult *result) {
  if (call < batch->first_row_call) {
    if (batch->calls[call].statement == STATEMENT_NOTE_STANDBYS) {
      batch->standby_is_missing = !db_get_bool(result, 0, 0);
    }
    return;
  }
  call -= batch->first_row_call;
  if (call >= batch->row_count || PQntuples(result) != 1) return;
  struct append_row *row = &batch->rows[call];
  row->has_result = true;
  row->status = append_status_of_label(db_get_bytes(result, 0, 0));
  row->base_offset = db_get_int8(result, 0, 1);
  row->last_offset = db_get_int8(result, 0, 2);
  row->appended_count = db_get_int4(result, 0, 3);
  row->appended_at = db_get_int8(result, 0, 4) + DB_EPOCH_US;
  row->current = db_get_int8(result, 0, 5);
  row->expected = db_get_int8(result, 0, 6);
  row->log_epoch = db_get_int4(result, 0, PQnfields(result) - 2);
  row->is_above_watermark = db_get_bool(result, 0, PQnfields(result) - 1);
  if (append_item_is_event(batch->items[row->first_item])) {
    row->has_result = append_event_read_results(row, result);
    row->earliest_offset = -1;
  } else {
    row->earliest_offset = db_is_null(result, 0, 7) ? -1 : db_get_int8(result, 0, 7);
  }
}

void append_batch_reset(struct append_batch *batch) {
  for (unsigned i = 0; i < batch->row_count; i++) {
    if (batch->rows[i].owns_columns) columns_free(batch->rows[i].columns);
    free(batch->rows[i].event_results);
  }
  batch->item_count = batch->row_count = batch->call_count = 0;
}

void append_batch_release(struct append_batch *batch) {
  append_batch_reset(batch);
  free(batch->items);
  free(batch->rows);
  free(batch->calls);
}
