/* Visibility of stored records by offset and isolation level. */
#include "log/read/visible.h"

#include "base/buffer.h"
#include "log_fixture.h"
#include "unit.h"

static struct visible visible;

static int reset(void **state) {
  (void)state;
  visible_release(&visible);
  return 0;
}

static void add(struct log_batch *batch, int64_t from_offset, bool only_committed) {
  visible_add(&visible, batch, from_offset, only_committed);
  log_batch_release(batch);
}

static void assert_offsets(const int64_t *offsets, unsigned count) {
  struct visible_iterator iterator;
  struct log_record record;
  assert_int_equal(visible.records, count);
  visible_iterator_begin(&iterator, &visible);
  for (unsigned i = 0; i < count; i++) {
    assert_true(visible_iterator_next(&iterator, &record));
    assert_int_equal(record.offset, offsets[i]);
  }
  assert_false(visible_iterator_next(&iterator, &record));
  assert_false(visible_iterator_next(&iterator, &record));
}

static void each_batch_is_iterated_from_its_requested_offset(void **state) {
  (void)state;
  assert_offsets(NULL, 0);
  add(batch_of_size(10, 5, 1), 13, true);
  add(batch_of_size(15, 2, 1), 15, true);
  add(batch_of_size(20, 2, 1), 22, true); /* past its last offset */
  assert_offsets((const int64_t[]){13, 14, 15, 16}, 4);
  assert_int_equal(visible.part_count, 2);
}

static struct log_batch *with_holes(const int32_t *deltas, unsigned count) {
  struct columns *columns = row_of_size(count, 4);
  struct buffer array = {0};
  const uint32_t header[5] = {1, 0, 23, count, 1};
  for (unsigned i = 0; i < 5; i++) buffer_append_u32(&array, header[i]);
  for (unsigned i = 0; i < count; i++) {
    buffer_append_u32(&array, 4);
    buffer_append_u32(&array, (uint32_t)deltas[i]);
  }
  const struct log_batch source = {.log_id = 1,
                                   .base_offset = 100,
                                   .last_offset = 100 + deltas[count - 1],
                                   .record_count = count,
                                   .columns = {buffer_slice(&columns->arrays[COLUMN_PAYLOADS])},
                                   .offset_deltas = buffer_slice(&array)};
  struct log_batch *batch = log_batch_copy(&source);
  assert_non_null(batch);
  columns_free(columns);
  buffer_release(&array);
  return batch;
}

static void offset_gaps_are_skipped(void **state) {
  (void)state;
  static const int32_t deltas[] = {0, 3, 4, 20};
  static const int64_t offsets[] = {100, 103, 104, 120};
  static const struct {
    int64_t from;
    unsigned count;
  } cases[] = {{0, 4}, {100, 4}, {101, 3}, {103, 3}, {105, 1}, {120, 1}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    add(with_holes(deltas, 4), cases[i].from, true);
    assert_offsets(offsets + 4 - cases[i].count, cases[i].count);
    reset(NULL);
  }
}

static void only_read_uncommitted_sees_markers_and_uncommitted_records(void **state) {
  (void)state;
  for (int kind = BATCH_DATA; kind <= BATCH_ABORT_MARKER; kind++) {
    for (int decision = TRANSACTION_UNDECIDED; decision <= TRANSACTION_DECIDED_ABORT; decision++) {
      for (unsigned only_committed = 0; only_committed < 2; only_committed++) {
        struct log_batch *batch = batch_of_size(0, 1, 1);
        batch->kind = (enum batch_kind)kind;
        batch->transaction_id = 7;
        batch->decision = (enum transaction_decision)decision;
        add(batch, 0, only_committed);
        bool is_committed = kind == BATCH_DATA && decision == TRANSACTION_DECIDED_COMMIT;
        assert_int_equal(visible.records, !only_committed || is_committed);
        reset(NULL);
      }
    }
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_teardown(each_batch_is_iterated_from_its_requested_offset, reset),
      cmocka_unit_test_teardown(offset_gaps_are_skipped, reset),
      cmocka_unit_test_teardown(only_read_uncommitted_sees_markers_and_uncommitted_records, reset),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
