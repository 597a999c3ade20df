/* Groups the rows of a call of append_many() into runs, one for each partition, and places each row
 * relative to the start of its run. See sql/functions/internal/log/append_many.sql. Performs no
 * I/O. */
#include <stdlib.h>
#include <uthash.h>

#include "base/memory.h"
#include "log/append/append_batch.h"

/* A row joins a call only up to this size, because PostgreSQL copies it several times. The limit on
 * a call keeps it within work_mem. */
static constexpr size_t MAX_ROW_BYTES = 128u << 10;
static constexpr size_t MAX_CALL_BYTES = 1u << 20;

/* An idempotent producer of the current run. */
struct run_producer {
  const struct columns *last_row;
  UT_hash_handle hh; /* by producer ID */
};

struct run {
  const struct append_item *item; /* the first one */
  bool is_packed;
  struct run_place last; /* of the last row */
  int32_t record_count;
  struct run_producer *producers;
  struct db_array first_batches;
};

/* Whether append() would store the row as it is, if its first sequence is the expected one. */
static bool is_plain(const struct append_item *item, const struct columns *row) {
  if (item->transaction || append_item_is_event(item)) return false;
  if (row->lacks_timestamp && row->arrays[COLUMN_TIMESTAMPS].length > 0) return false;
  return row->deliver_times.length == 0 && (!row->idempotent || row->sequence_form == SEQUENCE_RUN);
}

/* Notes a row of an idempotent producer, whose index in the call is `number`. Returns false if the
 * row does not continue the producer's previous one. */
static bool continue_producer(struct run *run, const struct columns *row, int32_t number) {
  struct run_producer *producer;
  HASH_FIND(hh, run->producers, row->producer_id.data, row->producer_id.length, producer);
  if (producer == nullptr) {
    producer = memory_allocate_zeroed(1, sizeof *producer);
    HASH_ADD_KEYPTR(hh, run->producers, row->producer_id.data, row->producer_id.length, producer);
    db_array_add_int4(&run->first_batches, number);
  } else if (producer->last_row->producer_epoch != row->producer_epoch ||
             producer->last_row->last_sequence != row->first_sequence - 1) {
    return false;
  }
  producer->last_row = row;
  return true;
}

static bool is_same_partition(const struct append_item *one, const struct append_item *other) {
  return one->log_id == other->log_id && one->partition == other->partition;
}

static bool fits_run(const struct run *run, const struct append_item *item,
                     const struct columns *row) {
  return item->revision == run->item->revision && row->is_packed == run->is_packed &&
         item->wait_for_replicas == run->item->wait_for_replicas;
}

static void place_row(struct run *run, struct append_row *row) {
  const struct columns *columns = row->columns;
  run->last.offset_delta = run->record_count;
  run->last.bytes += (int64_t)append_row_bytes(columns);
  if (columns->lacks_timestamp) {
    run->last.has_append_time = true;
  } else if (columns->max_timestamp > run->last.timestamp) {
    run->last.timestamp = columns->max_timestamp;
  }
  run->record_count += (int32_t)columns->record_count;
  row->place = run->last;
}

static void encode_run(struct db_array *runs, const struct run *run, int min_insync_replicas) {
  static const Oid types[] = {DB_INT8, DB_INT8, DB_INT4, DB_BOOL,
                              DB_BOOL, DB_INT4, DB_INT4, DB_INT4_ARRAY};
  union db_scalar scalars[7];
  const struct db_parameter values[] = {db_int8(&scalars[0], run->item->log_id),
                                        db_int8(&scalars[1], run->item->revision),
                                        db_int4(&scalars[2], run->item->partition),
                                        db_bool(&scalars[3], run->is_packed),
                                        db_bool(&scalars[4], run->item->wait_for_replicas),
                                        db_int4(&scalars[5], min_insync_replicas),
                                        db_int4(&scalars[6], run->last.offset_delta),
                                        db_array_parameter(&run->first_batches)};
  db_array_add_row(runs, types, values, sizeof types / sizeof *types);
}

/* Adds the run to `runs` as a value of the SQL type append_run, unless it is empty, and clears it.
 */
static void end_run(struct run *run, struct db_array *runs, int min_insync_replicas) {
  if (run->record_count > 0) encode_run(runs, run, min_insync_replicas);
  struct run_producer *producer = run->producers;
  HASH_CLEAR(hh, run->producers);
  while (producer != nullptr) {
    struct run_producer *next = producer->hh.next;
    free(producer);
    producer = next;
  }
  db_array_release(&run->first_batches);
  *run = (struct run){};
}

unsigned append_runs_encode(struct append_batch *batch, unsigned first, int min_insync_replicas) {
  struct db_array *runs = &batch->rows[first].runs;
  db_array_begin(runs, DB_USER_TYPE);
  struct run run = {};
  size_t call_bytes = 0;
  unsigned end = first;
  for (; end < batch->row_count; end++) {
    const struct append_item *item = append_row_item(batch, end);
    const struct columns *columns = batch->rows[end].columns;
    call_bytes += append_row_bytes(columns);
    if (append_row_bytes(columns) > MAX_ROW_BYTES || call_bytes > MAX_CALL_BYTES) break;
    if (!is_plain(item, columns)) break;
    if (run.item == nullptr || !is_same_partition(item, run.item)) {
      end_run(&run, runs, min_insync_replicas);
      run.item = item;
      run.is_packed = columns->is_packed;
      run.last = (struct run_place){.run_number = (int32_t)runs->count + 1, .timestamp = INT64_MIN};
      db_array_begin(&run.first_batches, DB_INT4);
    }
    if (!fits_run(&run, item, columns)) break;
    if (columns->idempotent && !continue_producer(&run, columns, (int32_t)(end - first + 1))) break;
    place_row(&run, &batch->rows[end]);
  }
  end_run(&run, runs, min_insync_replicas);
  return end - first;
}
