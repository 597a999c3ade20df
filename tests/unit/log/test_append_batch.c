/* Append batches: ordering, merging of rows, parameter encoding and matching results to rows. */
#include "append_fixture.h"
#include "base/memory.h"
#include "db_fixture.h"
#include "log/append/append_batch.h"
#include "log_fixture.h"
#include "unit.h"

enum { LOG, REVISION, PARTITION, RECORDS, BYTES, IDEMPOTENT, WAITS, MINIMUM, STRICT, PRODUCER };
enum { MAX_TIMESTAMP = PRODUCER + 4 + COLUMN_COUNT };

static struct append_batch current_batch;
static struct append_item items[MAX_ITEMS];

static int reset(void **state) {
  (void)state;
  append_batch_release(&current_batch);
  current_batch = (struct append_batch){0};
  for (unsigned i = 0; i < used; i++) columns_free_list(items[i].rows);
  used = 0;
  return 0;
}

static struct append_item *add(int64_t log_id, int32_t partition, struct columns *rows) {
  struct append_item *item = &items[used];
  *item = (struct append_item){
      .log_id = log_id, .revision = 1, .partition = partition, .arrival = used++, .rows = rows};
  for (; rows; rows = rows->next) item->row_count++;
  append_batch_add(&current_batch, item);
  return item;
}

static struct columns *plain_row(const char *payload) {
  const struct log_record record = plain_record(payload);
  return row_of(&record, 1);
}

static struct sent sent(void) {
  return (struct sent){.calls = current_batch.calls, .count = current_batch.call_count};
}

static int64_t number(unsigned row, unsigned parameter) {
  struct sent view = sent();
  return sent_row_number(&view, row, parameter);
}

static unsigned count_parameters(unsigned statement) {
  unsigned count = 0;
  while (append_statements[statement].types[count]) count++;
  return count;
}

/* ---- order ---- */

static void items_are_sorted_by_log_partition_and_arrival(void **state) {
  (void)state;
  uint64_t noise = 3;
  for (unsigned i = 0; i < MAX_ITEMS; i++) {
    struct columns *row = make_idempotent(plain_row("x")); /* prevents merging */
    add((int64_t)noise_below(&noise, 3), (int32_t)noise_below(&noise, 3), row);
  }
  append_batch_encode(&current_batch, NULL, false, 1);
  for (unsigned i = 1; i < MAX_ITEMS; i++) {
    const struct append_item *before = current_batch.items[i - 1], *item = current_batch.items[i];
    if (before->log_id == item->log_id && before->partition == item->partition) {
      assert_true(before->arrival < item->arrival);
    } else {
      assert_true(before->log_id < item->log_id ||
                  (before->log_id == item->log_id && before->partition < item->partition));
    }
    assert_int_equal(number(i, LOG), item->log_id);
    assert_int_equal(number(i, PARTITION), item->partition);
  }
}

/* ---- transactions ---- */

static const struct append_transaction first_transaction = {
    .transactional_id = {(const uint8_t *)"tx-1", 4},
    .requested_partition = -1,
    .client_sequence = 9};
static const struct append_transaction second_transaction = {
    .transactional_id = {(const uint8_t *)"tx-2", 4},
    .requested_partition = 3,
    .client_sequence = 8};

static void a_transactional_record_carries_its_transaction_and_request(void **state) {
  (void)state;
  add(1, 0, plain_row("plain"));
  add(1, 0, plain_row("a"))->transaction = &first_transaction;
  add(1, 3, plain_row("b"))->transaction = &second_transaction;
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.call_count, 3);
  assert_int_equal(current_batch.calls[0].statement, STATEMENT_APPEND);
  assert_int_equal(current_batch.calls[1].statement, STATEMENT_APPEND_TRANSACTIONAL);
  struct sent view = sent();
  assert_slices(db_fixture_bytes(&view, 1, 4), first_transaction.transactional_id);
  assert_int_equal(number(1, 7), -1);
  struct cursor sequences;
  assert_int_equal(db_array_open(&sequences, db_fixture_bytes(&view, 1, 8)), 1);
  assert_int_equal(db_array_next_int8(&sequences), 9);
  assert_int_equal(number(2, 7), 3);
}

static void a_transactional_producer_may_begin_its_transaction_with_an_append(void **state) {
  (void)state;
  struct append_item *item = add(1, 0, plain_row("a"));
  item->transactional_id = slice_text("tx");
  item->may_begin = true;
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.calls[0].statement, STATEMENT_APPEND_IN_TRANSACTIONS);
  struct sent view = sent();
  struct sent_row row;
  assert_int_equal(sent_rows(&view, &row), 1);
  unsigned count = count_parameters(STATEMENT_APPEND);
  assert_slices(row.values[count], item->transactional_id);
  assert_int_equal(number(0, count + 1), 1);
}

static void only_records_of_one_transaction_are_merged(void **state) {
  (void)state;
  add(1, 0, plain_row("a"))->transaction = &first_transaction;
  struct append_transaction next = first_transaction, event = first_transaction;
  next.client_sequence += 1;
  event.client_sequence += 2;
  event.is_event = true;
  add(1, 0, plain_row("b"))->transaction = &next;
  add(1, 0, plain_row("repeated"))->transaction = &next;
  add(1, 0, plain_row("event"))->transaction = &event;
  add(1, 0, plain_row("c"))->transaction = &first_transaction;
  add(1, 0, plain_row("other"))->transaction = &second_transaction;
  add(1, 0, plain_row("plain"));
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.row_count, 6);
  assert_int_equal(current_batch.rows[0].item_count, 2);
}

static void result_indexes_skip_the_leading_call(void **state) {
  (void)state;
  add(1, 0, plain_row("a"))->transaction = &first_transaction;
  add(1, 0, plain_row("b"))->transaction = &first_transaction;
  append_batch_encode(&current_batch, NULL, true, 1);
  PGresult *result = db_fixture_result(11);
  db_fixture_set_bytes(result, 0, 0, slice_text("fenced"));
  db_fixture_set_int8(result, 0, 5, 3);
  PGresult *standbys = db_fixture_result(1);
  db_fixture_set_bool(standbys, 0, 0, true);
  append_batch_read_result(&current_batch, 0, standbys);
  PQclear(standbys);
  assert_false(current_batch.rows[0].has_result);
  append_batch_read_result(&current_batch, 1, result);
  assert_true(current_batch.rows[0].has_result);
  assert_int_equal(current_batch.rows[0].status, APPEND_FENCED);
  assert_int_equal(current_batch.rows[0].current, 3);
  PQclear(result);
}

/* ---- merging ---- */

static void plain_items_of_a_partition_share_a_row(void **state) {
  (void)state;
  const struct log_record want[3] = {plain_record("a"), plain_record("b"), plain_record("c")};
  for (unsigned i = 0; i < 3; i++) add(1, 0, row_of(&want[i], 1));
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.call_count, 1);
  assert_int_equal(number(0, RECORDS), 3);
  assert_int_equal(number(0, BYTES), 3);
  assert_int_equal(number(0, STRICT), 0);
  struct log_batch *batch = batch_of(current_batch.rows[0].columns, 0);
  assert_batch_holds(batch, want, 3);
  log_batch_release(batch);
  assert_int_equal(items[0].rows->record_count, 1); /* the items are unchanged */
}

static void incompatible_items_are_not_merged(void **state) {
  (void)state;
  add(1, 0, plain_row("x"));
  add(1, 1, plain_row("another partition"));
  add(2, 1, plain_row("another log"));
  add(3, 0, plain_row("x"));
  add(3, 0, plain_row("another revision"))->revision = 2;
  add(4, 0, plain_row("x"));
  add(4, 0, make_idempotent(plain_row("deduplicated")));
  add(4, 0, plain_row("x"));
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.row_count, 8);
  for (unsigned i = 0; i < 8; i++) assert_int_equal(number(i, IDEMPOTENT), i == 6);
}

static void a_shared_row_stays_within_its_bytes(void **state) {
  (void)state;
  add(1, 0, row_of_size(1, COLUMNS_ROW_BYTES - 10));
  add(1, 0, row_of_size(1, 10));
  add(1, 0, row_of_size(1, 1));
  struct log_record record = plain_record("");
  uint8_t *metadata = memory_allocate_zeroed(1, COLUMNS_ROW_BYTES);
  record.metadata = slice_of(metadata, COLUMNS_ROW_BYTES);
  add(1, 0, row_of(&record, 1));
  free(metadata);
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.row_count, 3);
  assert_int_equal(number(0, BYTES), COLUMNS_ROW_BYTES);
  assert_int_equal(number(1, BYTES), 1);
}

static void a_shared_row_stays_within_its_records(void **state) {
  (void)state;
  add(1, 0, row_of_size(COLUMNS_ROW_RECORDS - 1, 1));
  add(1, 0, plain_row("x"));
  add(1, 0, plain_row("x"));
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.row_count, 2);
  assert_int_equal(number(0, RECORDS), COLUMNS_ROW_RECORDS);
}

/* ---- encoding ---- */

static void an_item_of_several_rows_is_strict(void **state) {
  (void)state;
  struct columns *rows = plain_row("a");
  rows->next = plain_row("b");
  rows->next->next = plain_row("c");
  add(1, 0, rows);
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.row_count, 3);
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(number(i, STRICT), 1);
    assert_int_equal(current_batch.rows[i].first_item, 0);
    assert_int_equal(current_batch.rows[i].item_count, i == 0);
  }
}

static void a_row_is_sent_with_all_its_values(void **state) {
  (void)state;
  struct log_record record = plain_record("pay");
  record.key = slice_text("k");
  record.producer_id = slice_text("p");
  record.producer_epoch = 4;
  record.sequence = 9;
  record.has_timestamp = true;
  record.timestamp = 77;
  struct append_item *item = add(7, 2, row_of(&record, 1));
  item->revision = 12;
  item->wait_for_replicas = true;
  item->is_kafka_batch = true;
  append_batch_encode(&current_batch, NULL, false, 3);
  struct sent view = sent();
  static const int64_t want[] = {7, 12, 2, 1, 4, 0, 1, 3, 0};
  for (unsigned i = 0; i < PRODUCER; i++) assert_int_equal(number(0, i), want[i]);
  assert_slice_text(db_fixture_bytes(&view, 0, PRODUCER), "p");
  assert_int_equal(number(0, PRODUCER + 1), 4);
  assert_int_equal(number(0, PRODUCER + 2), 9);
  assert_int_equal(number(0, PRODUCER + 3), 9);
  for (unsigned i = 0; i < COLUMN_COUNT; i++) {
    bool is_used = i == COLUMN_PAYLOADS || i == COLUMN_KEYS || i == COLUMN_TIMESTAMPS;
    assert_int_equal(db_fixture_is_null(&view, 0, PRODUCER + 4 + i), !is_used);
  }
  assert_int_equal(number(0, MAX_TIMESTAMP), 77);
  assert_int_equal(number(0, MAX_TIMESTAMP + 1), true);
  assert_true(db_fixture_is_null(&view, 0, MAX_TIMESTAMP + 2)); /* no codec */
  assert_int_equal(number(0, MAX_TIMESTAMP + 3), false);        /* follows no failure */
  assert_true(db_fixture_is_null(&view, 0, MAX_TIMESTAMP + 4)); /* no record is delayed */
  assert_int_equal(count_parameters(STATEMENT_APPEND), MAX_TIMESTAMP + 8);
}

static void small_rows_share_a_call_and_a_large_one_divides_it(void **state) {
  (void)state;
  for (int32_t i = 0; i < 9; i++) add(1, i, row_of_size(1, i == 3 || i == 6 ? 200000 : 1));
  append_batch_encode(&current_batch, NULL, false, 1);
  static const unsigned calls[] = {0, 0, 0, 1, 2, 2, 3, 4, 4};
  for (unsigned i = 0; i < 9; i++) {
    assert_int_equal(current_batch.rows[i].call, calls[i]);
    assert_int_equal(number(i, PARTITION), i);
  }
  assert_int_equal(current_batch.calls[0].statement, STATEMENT_APPEND_MANY);
  assert_int_equal(current_batch.calls[1].statement, STATEMENT_APPEND);
}

static void a_missing_producer_is_null(void **state) {
  (void)state;
  add(1, 0, plain_row("x"));
  append_batch_encode(&current_batch, NULL, false, 1);
  struct sent view = sent();
  assert_true(db_fixture_is_null(&view, 0, PRODUCER));
  assert_true(db_fixture_is_null(&view, 0, MAX_TIMESTAMP)); /* no timestamp either */
}

static void standbys_are_checked_before_the_first_row(void **state) {
  (void)state;
  for (int32_t i = 0; i < 2; i++) add(1, i, plain_row("x"));
  append_batch_encode(&current_batch, NULL, true, 1);
  assert_int_equal(current_batch.call_count, 2);
  assert_int_equal(current_batch.calls[0].statement, STATEMENT_NOTE_STANDBYS);
  assert_int_equal(current_batch.calls[1].statement, STATEMENT_APPEND_MANY);
}

static void a_batch_for_a_locked_partition_starts_by_taking_over_the_lock(void **state) {
  (void)state;
  const struct append_lock lock = {.log_id = 5, .partition = 6};
  append_batch_encode(&current_batch, &lock, false, 1); /* no rows are left to send */
  assert_int_equal(current_batch.call_count, 1);
  append_batch_reset(&current_batch);
  add(5, 6, plain_row("x"));
  append_batch_encode(&current_batch, &lock, true, 1);
  static const unsigned want[] = {STATEMENT_KEEP_PARTITION, STATEMENT_NOTE_STANDBYS,
                                  STATEMENT_APPEND};
  assert_int_equal(current_batch.call_count, 3);
  for (unsigned i = 0; i < 3; i++) assert_int_equal(current_batch.calls[i].statement, want[i]);
  struct sent view = sent();
  assert_int_equal(db_fixture_number(&view, 0, 0), 5);
  assert_int_equal(db_fixture_number(&view, 0, 1), 6);
  assert_int_equal(db_fixture_number(&view, 0, 2), true);
}

/* ---- results ---- */

static void results_are_matched_to_their_rows(void **state) {
  (void)state;
  static const char *const labels[] = {"appended", "duplicate", "stale_topic", "no_partition"};
  static const enum append_status statuses[] = {APPEND_APPENDED, APPEND_DUPLICATE,
                                                APPEND_STALE_TOPIC, APPEND_NO_PARTITION};
  for (unsigned notes = 0; notes < 2; notes++) {
    for (int i = 0; i < 3; i++) add(1, i, plain_row("x"));
    append_batch_encode(&current_batch, NULL, notes, 1);
    PGresult *result = NULL;
    for (unsigned i = notes; i < notes + 3; i++)
      result = add_append_result(result, labels[i], 100 * i, 5);
    append_batch_read_result(&current_batch, notes, result);
    PQclear(result);
    for (unsigned i = 0; i < 3; i++) {
      const struct append_row *row = &current_batch.rows[i];
      assert_true(row->has_result);
      assert_int_equal(row->status, statuses[i + notes]);
      assert_int_equal(row->base_offset, 100 * (i + notes));
      assert_int_equal(row->last_offset, row->base_offset + 4);
      assert_int_equal(row->appended_count, i + notes == 0 ? 5 : 0);
      assert_int_equal(row->appended_at, DB_EPOCH_US);
      assert_int_equal(row->current, 33);
      assert_int_equal(row->expected, i + notes == 0 ? 0 : 44);
    }
    append_batch_reset(&current_batch);
  }
}

static void invalid_results_are_ignored(void **state) {
  (void)state;
  add(1, 0, plain_row("x"));
  append_batch_encode(&current_batch, NULL, false, 1);
  PGresult *result = append_result_row("appended", 0, 5);
  append_batch_read_result(&current_batch, 1, result); /* no such call */
  PQclear(result);
  result = db_fixture_result(8); /* no row */
  append_batch_read_result(&current_batch, 0, result);
  PQclear(result);
  assert_false(current_batch.rows[0].has_result);
}

/* ---- events ---- */

enum { EVENT_KEYS = 5, EVENT_VERSIONS, EVENT_IDS = 11, EVENT_PRODUCER = 13 };

static struct append_item *add_event(int32_t partition, const char *key, int64_t version) {
  struct log_record record = plain_record(key);
  record.key = slice_text(key);
  record.aggregate_version = version;
  struct append_item *item = add(1, partition, row_of(&record, 1));
  item->stream_key = slice_text(key);
  return item;
}

static void events_of_different_streams_share_a_call(void **state) {
  (void)state;
  add_event(0, "a", 1);
  add_event(0, "b", 7);
  add_event(1, "c", 1);
  add(1, 0, plain_row("no event"));
  append_batch_encode(&current_batch, NULL, false, 2);
  assert_int_equal(current_batch.call_count, 3);
  assert_int_equal(current_batch.calls[0].statement, STATEMENT_APPEND_EVENTS);
  assert_int_equal(current_batch.calls[1].statement, STATEMENT_APPEND);
  assert_int_equal(current_batch.rows[0].item_count, 2);
  assert_int_equal(current_batch.rows[0].columns->record_count, 2);
  static const int64_t want[] = {1, 1, 0, 0, 2};
  for (unsigned i = 0; i < EVENT_KEYS; i++) assert_int_equal(number(0, i), want[i]);
  struct sent view = sent();
  assert_slices(db_fixture_bytes(&view, 0, EVENT_VERSIONS),
                buffer_slice(&current_batch.rows[0].columns->arrays[COLUMN_AGGREGATE_VERSIONS]));
  for (unsigned i = EVENT_IDS; i < count_parameters(STATEMENT_APPEND_EVENTS); i++) {
    assert_true(db_fixture_is_null(&view, 0, i));
  }
  assert_int_equal(count_parameters(STATEMENT_APPEND_EVENTS), 19);
}

static void a_call_has_no_stream_twice_and_events_keep_their_order(void **state) {
  (void)state;
  uint64_t noise = 11;
  static const char *const keys[] = {"a", "b", "cc", "dd", "eee"};
  for (unsigned i = 0; i < 100; i++) add_event(0, keys[noise_below(&noise, 5)], i);
  append_batch_encode(&current_batch, NULL, false, 1);
  unsigned covered = 0;
  for (unsigned row = 0; row < current_batch.row_count; row++) {
    bool seen[5] = {false};
    for (unsigned i = 0; i < current_batch.rows[row].item_count; i++) {
      const struct append_item *item = current_batch.items[current_batch.rows[row].first_item + i];
      for (unsigned k = 0; k < 5; k++) {
        if (!slice_equals(item->stream_key, slice_text(keys[k]))) continue;
        assert_false(seen[k]);
        seen[k] = true;
      }
      assert_int_equal(item->arrival, covered++);
    }
  }
  assert_int_equal(covered, 100);
}

static void events_that_share_a_row_stay_small(void **state) {
  (void)state;
  char keys[100][4];
  for (unsigned i = 0; i < 100; i++) {
    snprintf(keys[i], sizeof keys[i], "k%02u", i);
    struct log_record record = plain_record("");
    static const uint8_t payload[200];
    record.payload = slice_of(payload, sizeof payload);
    record.key = slice_text(keys[i]);
    add(1, 0, row_of(&record, 1))->stream_key = record.key;
  }
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_in_range(current_batch.row_count, 14, 20);
  for (unsigned i = 0; i < current_batch.row_count; i++) {
    assert_in_range(current_batch.rows[i].columns->byte_count, 1, 1536);
  }
}

static void an_event_with_an_id_is_not_merged(void **state) {
  (void)state;
  static const char *const keys[] = {"a", "b"};
  for (unsigned i = 0; i < 2; i++) {
    struct log_record record = plain_record("x");
    record.key = slice_text(keys[i]);
    record.aggregate_version = 1;
    record.event_id = slice_text("id");
    record.payload_digest = slice_text("digest");
    record.producer_id = slice_text("p");
    record.producer_epoch = 3;
    record.sequence = 5;
    add(1, 0, row_of(&record, 1))->stream_key = record.key;
  }
  append_batch_encode(&current_batch, NULL, false, 1);
  assert_int_equal(current_batch.call_count, 2);
  struct sent view = sent();
  assert_slice_text(db_fixture_bytes(&view, 0, EVENT_PRODUCER), "p");
  assert_int_equal(number(0, EVENT_PRODUCER + 1), 3);
  assert_int_equal(number(0, EVENT_PRODUCER + 2), 5);
}

/* Sets a column to an integer array in PostgreSQL's binary format. */
static void set_array(PGresult *result, int column, const struct slice *elements, unsigned count) {
  struct buffer array = {0};
  const uint32_t head[] = {1, 0, 0, count, 1};
  for (unsigned i = 0; i < 5; i++) buffer_append_u32(&array, head[i]);
  for (unsigned i = 0; i < count; i++) {
    buffer_append_u32(&array, (uint32_t)elements[i].length);
    buffer_append(&array, elements[i].data, elements[i].length);
  }
  db_fixture_set_bytes(result, 0, column, buffer_slice(&array));
  buffer_release(&array);
}

static void each_event_has_its_own_result(void **state) {
  (void)state;
  static const enum append_status statuses[] = {APPEND_APPENDED, APPEND_VERSION_CONFLICT,
                                                APPEND_OTHER_PARTITION};
  static const int64_t values[] = {0, 41, 7};
  const struct slice labels[] = {slice_text("appended"), slice_text("version_conflict"),
                                 slice_text("other_partition")};
  const uint64_t encoded[] = {htobe64(0), htobe64(41), htobe64(7)};
  const struct slice numbers[] = {slice_of(&encoded[0], 8), slice_of(&encoded[1], 8),
                                  slice_of(&encoded[2], 8)};
  for (unsigned wrong = 0; wrong < 2; wrong++) {
    add_event(0, "a", 1);
    add_event(0, "b", 1);
    add_event(0, "c", 1);
    append_batch_encode(&current_batch, NULL, false, 1);
    PGresult *result = db_fixture_result(12);
    db_fixture_set_bytes(result, 0, 0, slice_text("appended"));
    set_array(result, 7, labels, wrong ? 2 : 3);
    set_array(result, 8, numbers, 3);
    append_batch_read_result(&current_batch, 0, result);
    PQclear(result);
    assert_int_equal(current_batch.rows[0].has_result, !wrong);
    for (unsigned i = 0; !wrong && i < 3; i++) {
      assert_int_equal(current_batch.rows[0].event_results[i].status, statuses[i]);
      assert_int_equal(current_batch.rows[0].event_results[i].value, values[i]);
    }
    append_batch_reset(&current_batch);
  }
}

static void events_without_results_take_the_status_of_their_row(void **state) {
  (void)state;
  add_event(0, "a", 1);
  append_batch_encode(&current_batch, NULL, false, 1);
  PGresult *result = db_fixture_result(12);
  db_fixture_set_bytes(result, 0, 0, slice_text("stale_topic"));
  append_batch_read_result(&current_batch, 0, result);
  PQclear(result);
  assert_true(current_batch.rows[0].has_result);
  assert_int_equal(current_batch.rows[0].status, APPEND_STALE_TOPIC);
  assert_null(current_batch.rows[0].event_results);
}

static void a_batch_can_be_reused(void **state) {
  (void)state;
  for (unsigned round = 0; round < 3; round++) {
    for (unsigned i = 0; i < 100; i++) add(1, (int32_t)(i % 7), plain_row("x"));
    append_batch_encode(&current_batch, NULL, false, 1);
    assert_int_equal(current_batch.row_count, 7);
    append_batch_reset(&current_batch);
    assert_int_equal(current_batch.item_count, 0);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_teardown(items_are_sorted_by_log_partition_and_arrival, reset),
      cmocka_unit_test_teardown(a_transactional_record_carries_its_transaction_and_request, reset),
      cmocka_unit_test_teardown(a_transactional_producer_may_begin_its_transaction_with_an_append,
                                reset),
      cmocka_unit_test_teardown(only_records_of_one_transaction_are_merged, reset),
      cmocka_unit_test_teardown(result_indexes_skip_the_leading_call, reset),
      cmocka_unit_test_teardown(plain_items_of_a_partition_share_a_row, reset),
      cmocka_unit_test_teardown(incompatible_items_are_not_merged, reset),
      cmocka_unit_test_teardown(a_shared_row_stays_within_its_bytes, reset),
      cmocka_unit_test_teardown(a_shared_row_stays_within_its_records, reset),
      cmocka_unit_test_teardown(an_item_of_several_rows_is_strict, reset),
      cmocka_unit_test_teardown(a_row_is_sent_with_all_its_values, reset),
      cmocka_unit_test_teardown(small_rows_share_a_call_and_a_large_one_divides_it, reset),
      cmocka_unit_test_teardown(a_missing_producer_is_null, reset),
      cmocka_unit_test_teardown(standbys_are_checked_before_the_first_row, reset),
      cmocka_unit_test_teardown(a_batch_for_a_locked_partition_starts_by_taking_over_the_lock,
                                reset),
      cmocka_unit_test_teardown(results_are_matched_to_their_rows, reset),
      cmocka_unit_test_teardown(invalid_results_are_ignored, reset),
      cmocka_unit_test_teardown(events_of_different_streams_share_a_call, reset),
      cmocka_unit_test_teardown(a_call_has_no_stream_twice_and_events_keep_their_order, reset),
      cmocka_unit_test_teardown(events_that_share_a_row_stay_small, reset),
      cmocka_unit_test_teardown(an_event_with_an_id_is_not_merged, reset),
      cmocka_unit_test_teardown(each_event_has_its_own_result, reset),
      cmocka_unit_test_teardown(events_without_results_take_the_status_of_their_row, reset),
      cmocka_unit_test_teardown(a_batch_can_be_reused, reset),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
