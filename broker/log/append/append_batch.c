/* Sorts and merges items into rows, and decodes their results. Performs no I/O. */
#include "log/append/append_batch.h"

#include <stdlib.h>

#include "base/memory.h"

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
    batch->items =
        memory_resize(batch->items, array_bytes(batch->item_capacity, sizeof *batch->items));
  }
  batch->items[batch->item_count++] = item;
}

static struct append_row *add_row(struct append_batch *batch, struct columns *columns,
                                  unsigned first_item, unsigned item_count) {
  if (batch->row_count == batch->row_capacity) {
    batch->row_capacity = batch->row_capacity ? batch->row_capacity * 2 : 64;
    batch->rows = memory_resize(batch->rows, array_bytes(batch->row_capacity, sizeof *batch->rows));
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

/* Whether two requests of CRS2 transactions differ only in their records and their rising sequence
 * numbers. */
static bool is_same_transaction(const struct append_item *one, const struct append_item *other) {
  return one->transaction && other->transaction &&
         one->transaction->client_sequence < other->transaction->client_sequence &&
         !one->transaction->is_event && !other->transaction->is_event &&
         slice_equals(one->transaction->transactional_id, other->transaction->transactional_id) &&
         one->transaction->requested_partition == other->transaction->requested_partition &&
         one->rows->producer_epoch == other->rows->producer_epoch &&
         slice_equals(buffer_slice(&one->rows->producer_id),
                      buffer_slice(&other->rows->producer_id));
}

bool append_items_may_share_row(const struct append_item *one, const struct append_item *other) {
  bool is_undecided = append_item_is_undecided(one) || append_item_is_undecided(other);
  if (is_undecided && !is_same_transaction(one, other)) return false;
  if (append_item_is_event(one) || append_item_is_event(other)) return false;
  if (one->rows->deliver_times.length || other->rows->deliver_times.length) return false;
  if (one->rows->is_packed || other->rows->is_packed) return false;
  /* At the storage limit, a row is accepted only if it has nothing but tombstones. */
  if (one->rows->has_payload != other->rows->has_payload) return false;
  if (!compression_allows_merge(one->rows, other->rows)) return false;
  return !one->rows->idempotent && !other->rows->idempotent && other->row_count == 1 &&
         other->log_id == one->log_id && other->partition == one->partition &&
         other->revision == one->revision;
}

/* Whether `item` can join a row of `count` items. */
static bool may_merge(struct append_item *const *row, unsigned count,
                      const struct append_item *item, size_t bytes, unsigned records) {
  if (append_item_is_event(item)) return append_event_may_merge(row, count, item, bytes);
  return append_items_may_share_row(row[count - 1], item) &&
         bytes + item->rows->byte_count <= COLUMNS_ROW_BYTES &&
         records + item->rows->record_count <= COLUMNS_ROW_RECORDS;
}

/* Adds the row for items[start] and those that merge with it; returns the index after the last. */
static unsigned add_merged_row(struct append_batch *batch, unsigned start) {
  struct append_item *first = batch->items[start];
  size_t bytes = first->rows->byte_count;
  unsigned records = first->rows->record_count;
  unsigned end = start + 1;
  while (end < batch->item_count &&
         may_merge(batch->items + start, end - start, batch->items[end], bytes, records)) {
    bytes += batch->items[end]->rows->byte_count;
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

void append_batch_encode(struct append_batch *batch, const struct append_lock *lock,
                         bool wait_for_replicas, int min_insync_replicas) {
  if (batch->item_count > 1) {
    qsort(batch->items, batch->item_count, sizeof *batch->items, compare_items);
  }
  build_rows(batch);
  batch->standby_is_missing = false;
  append_call_encode(batch, lock, wait_for_replicas, min_insync_replicas);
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
    {"read_only", APPEND_READ_ONLY},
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
    {"history_lost", APPEND_HISTORY_LOST},
};

enum append_status append_status_of_label(struct slice label) {
  for (size_t i = 0; i < sizeof status_labels / sizeof *status_labels; i++) {
    if (slice_equals(label, slice_text(status_labels[i].label))) return status_labels[i].status;
  }
  return APPEND_FAILED;
}

static void read_row_result(struct append_row *row, const struct append_item *item,
                            const PGresult *result, int n) {
  row->has_result = true;
  row->status = append_status_of_label(db_get_bytes(result, n, 0));
  row->base_offset = db_get_int8(result, n, 1);
  row->last_offset = db_get_int8(result, n, 2);
  row->appended_count = db_get_int4(result, n, 3);
  row->appended_at = db_get_time(result, n, 4);
  row->current = db_get_int8(result, n, 5);
  row->expected = db_get_int8(result, n, 6);
  if (row->status == APPEND_READ_ONLY) {
    row->reason = memory_copy_slice(db_get_bytes(result, n, PQnfields(result) - 3));
  }
  row->log_epoch = db_get_int4(result, n, PQnfields(result) - 2);
  row->is_above_watermark = db_get_bool(result, n, PQnfields(result) - 1);
  if (append_item_is_event(item)) {
    row->has_result = append_event_read_results(row, result);
    row->earliest_offset = -1;
  } else {
    row->earliest_offset = db_is_null(result, n, 7) ? -1 : db_get_int8(result, n, 7);
  }
}

void append_batch_read_result(struct append_batch *batch, unsigned call, const PGresult *result) {
  if (call < batch->first_row_call) {
    if (batch->calls[call].statement == STATEMENT_NOTE_STANDBYS) {
      batch->standby_is_missing = !db_get_bool(result, 0, 0);
    }
    return;
  }
  struct append_rows rows = append_call_rows(batch, call);
  if (PQntuples(result) != (int)rows.count) return;
  for (unsigned i = 0; i < rows.count; i++) {
    struct append_row *row = &batch->rows[rows.first + i];
    read_row_result(row, batch->items[row->first_item], result, (int)i);
  }
}

void append_batch_reset(struct append_batch *batch) {
  for (unsigned i = 0; i < batch->row_count; i++) {
    if (batch->rows[i].owns_columns) columns_free(batch->rows[i].columns);
    free(batch->rows[i].event_results);
    free(batch->rows[i].reason);
    db_array_release(&batch->rows[i].requests);
    db_array_release(&batch->rows[i].runs);
    db_array_release(&batch->rows[i].client_sequences);
    db_array_release(&batch->rows[i].append_ids);
    db_array_release(&batch->rows[i].follows);
  }
  batch->item_count = batch->row_count = batch->call_count = 0;
}

void append_batch_release(struct append_batch *batch) {
  append_batch_reset(batch);
  free(batch->items);
  free(batch->rows);
  free(batch->calls);
}
