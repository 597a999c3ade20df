/* The runs of random batches, as PostgreSQL receives them. */
#include "append_fixture.h"
#include "log/append/append_batch.h"
#include "log_fixture.h"
#include "unit.h"

enum { RUN_LOG, RUN_REVISION, RUN_PARTITION, RUN_LAST_DELTA = 6, RUN_FIRST_BATCHES, RUN_FIELDS };
enum { ITEMS = 60, PRODUCERS = 3, PARTITIONS = 4 };

static struct append_batch batch;
static struct append_item items[ITEMS];

/* Mostly the producer's next batch, with timestamps for all of its records or for none. */
static void add_random_item(uint64_t *noise, unsigned number, int64_t sent[][PRODUCERS]) {
  static const char *const producers[PRODUCERS] = {"a", "b", "ab"};
  unsigned partition = (unsigned)noise_below(noise, PARTITIONS);
  size_t producer = noise_below(noise, PRODUCERS);
  unsigned count = 1 + (unsigned)noise_below(noise, 3);
  bool has_timestamps = noise_below(noise, 4) > 0;
  int64_t epoch = noise_below(noise, 30) == 0;
  sent[partition][producer] += noise_below(noise, 30) == 0;
  struct log_record records[3];
  for (unsigned i = 0; i < count; i++) {
    records[i] = plain_record("payload");
    records[i].producer_id = slice_text(producers[producer]);
    records[i].producer_epoch = epoch;
    records[i].sequence = ++sent[partition][producer];
    records[i].has_timestamp = has_timestamps && noise_below(noise, 40) > 0;
    records[i].timestamp = (int64_t)noise_below(noise, 1000);
  }
  items[number] = (struct append_item){.log_id = 1 + partition / 2,
                                       .revision = 1 + (noise_below(noise, 40) == 0),
                                       .partition = (int32_t)partition % 2,
                                       .arrival = number,
                                       .rows = row_of(records, count),
                                       .row_count = 1};
  items[number].rows->idempotent = noise_below(noise, 5) > 0;
  append_batch_add(&batch, &items[number]);
}

static void read_run(struct slice encoded, struct cursor fields[RUN_FIELDS]) {
  struct cursor cursor = cursor_over(encoded);
  assert_int_equal(cursor_u32(&cursor), RUN_FIELDS);
  for (unsigned i = 0; i < RUN_FIELDS; i++) {
    assert_int_not_equal(cursor_u32(&cursor), 0); /* the type */
    fields[i] = cursor_over(db_array_next(&cursor));
  }
}

/* The row of the same producer that precedes `row` from `start` on, if both are idempotent. */
static const struct columns *previous_row(unsigned start, unsigned row) {
  const struct columns *own = batch.rows[row].columns;
  while (row-- > start) {
    const struct columns *other = batch.rows[row].columns;
    if (other->idempotent &&
        slice_equals(buffer_slice(&other->producer_id), buffer_slice(&own->producer_id))) {
      return other;
    }
  }
  return nullptr;
}

/* Checks the run that begins at row `start`, and returns the row after it. */
static unsigned check_run(struct slice encoded, int32_t number, struct append_rows call,
                          unsigned start) {
  struct cursor fields[RUN_FIELDS], first_batches;
  read_run(encoded, fields);
  int64_t log_id = (int64_t)cursor_u64(&fields[RUN_LOG]);
  int64_t revision = (int64_t)cursor_u64(&fields[RUN_REVISION]);
  int32_t partition = (int32_t)cursor_u32(&fields[RUN_PARTITION]);
  uint32_t producer_count = db_array_open(
      &first_batches,
      cursor_take(&fields[RUN_FIRST_BATCHES], cursor_remaining(&fields[RUN_FIRST_BATCHES])));
  struct run_place want = {.timestamp = INT64_MIN};
  unsigned row = start;
  for (; row < call.first + call.count; row++) {
    const struct append_item *item = append_row_item(&batch, row);
    const struct columns *columns = batch.rows[row].columns;
    if (item->log_id != log_id || item->partition != partition) break;
    assert_int_equal(item->revision, revision);
    assert_true(!columns->lacks_timestamp || columns->arrays[COLUMN_TIMESTAMPS].length == 0);
    const struct columns *previous = previous_row(start, row);
    if (columns->idempotent && previous) {
      assert_int_equal(columns->producer_epoch, previous->producer_epoch);
      assert_int_equal(columns->first_sequence, previous->last_sequence + 1);
    } else if (columns->idempotent) {
      assert_int_equal(db_array_next_int4(&first_batches), row - call.first + 1);
      producer_count--;
    }
    want.bytes += (int64_t)columns->byte_count;
    want.has_append_time |= columns->lacks_timestamp;
    if (!columns->lacks_timestamp && columns->max_timestamp > want.timestamp) {
      want.timestamp = columns->max_timestamp;
    }
    const struct run_place *got = &batch.rows[row].place;
    assert_int_equal(got->run_number, number);
    assert_int_equal(got->offset_delta, want.offset_delta);
    assert_int_equal(got->bytes, want.bytes);
    assert_int_equal(got->timestamp, want.timestamp);
    assert_int_equal(got->has_append_time, want.has_append_time);
    want.offset_delta += (int32_t)columns->record_count;
  }
  assert_true(row > start);
  assert_int_equal(producer_count, 0);
  assert_int_equal(cursor_u32(&fields[RUN_LAST_DELTA]), batch.rows[row - 1].place.offset_delta);
  return row;
}

static void the_runs_of_a_call_describe_all_its_rows(void **state) {
  (void)state;
  uint64_t noise = 7;
  unsigned rows_in_runs = 0, rows = 0;
  for (unsigned round = 0; round < 300; round++) {
    int64_t sent[PARTITIONS][PRODUCERS] = {};
    for (unsigned i = 0; i < ITEMS; i++) add_random_item(&noise, i, sent);
    append_batch_encode(&batch, nullptr, false, 1);
    for (unsigned call = 0; call < batch.call_count; call++) {
      if (batch.calls[call].statement != STATEMENT_APPEND_MANY) continue;
      struct append_rows own = append_call_rows(&batch, call);
      struct cursor runs;
      uint32_t count = db_array_open(&runs, buffer_slice(&batch.rows[own.first].runs.bytes));
      unsigned row = own.first;
      for (uint32_t i = 1; i <= count; i++) {
        row = check_run(db_array_next(&runs), (int32_t)i, own, row);
      }
      assert_int_equal(row, own.first + own.count);
      rows_in_runs += own.count;
    }
    rows += batch.row_count;
    append_batch_reset(&batch);
    for (unsigned i = 0; i < ITEMS; i++) columns_free(items[i].rows);
  }
  assert_in_range(rows_in_runs, rows * 3 / 4, rows - 1);
  append_batch_release(&batch);
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(the_runs_of_a_call_describe_all_its_rows)};
  return cmocka_run_group_tests(tests, nullptr, nullptr);
}
