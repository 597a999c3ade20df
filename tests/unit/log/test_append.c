/* The append path against a mock PostgreSQL: batching, retries and the status of each item. */
#include <ev.h>

#include "append_fixture.h"
#include "base/clock.h"
#include "base/report.h"
#include "simulated_clock.h"
#include "unit.h"

static int open_one(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 10);
}

static int open_wide(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 24);
}

/* ---- batching ---- */

static void items_of_one_iteration_share_a_batch(void **state) {
  (void)state;
  for (int32_t i = 0; i < 5; i++) submit(plain(i));
  assert_int_equal(current_connection->batches, 0); /* never before submit has returned */
  run_iteration();
  assert_int_equal(current_connection->batches, 1);
  assert_int_equal(rows_in_flight(), 5);
  assert_int_equal(append_pending(append), 5);
}

static void items_submitted_during_a_batch_go_in_the_next(void **state) {
  (void)state;
  submit(plain(0));
  run_iteration();
  for (int32_t i = 0; i < 4; i++) submit(plain(i));
  run_iteration();
  assert_int_equal(current_connection->batches, 1);
  commit();
  assert_int_equal(current_connection->batches, 2);
  assert_int_equal(rows_in_flight(), 4);
  commit();
  assert_int_equal(completions, 5);
  assert_int_equal(append_pending(append), 0);
}

static void no_result_is_reported_before_the_commit(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  run_iteration();
  const struct sent sent = current_connection->sent[0];
  for (unsigned i = 0; i < sent.count; i++) {
    PGresult *result = append_result_row("appended", 0, 1);
    sent.batch->on_result(sent.batch, i, result);
    PQclear(result);
  }
  run_iteration();
  assert_int_equal(completions, 0);
  assert_int_equal(tail_cache_memory(cache), 0);
  db_fixture_lose(current_connection);
  assert_completed(publish, APPEND_UNKNOWN);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void items_of_a_shared_row_get_consecutive_offsets_in_order(void **state) {
  (void)state;
  struct publish *first = submit(prepare(0, row_of_size(2, 1)));
  struct publish *second = submit(prepare(0, row_of_size(3, 1)));
  struct publish *third = submit(plain(0));
  run_iteration();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_int_equal(first->last_offset, 1);
  assert_int_equal(second->last_offset, 4);
  assert_int_equal(third->last_offset, 5);
  assert_true(first->order < second->order && second->order < third->order);
}

static int open_small_batches(void **state) {
  (void)state;
  return append_fixture_open(1, 3000, 3);
}

static void a_batch_is_limited_by_item_count(void **state) {
  (void)state;
  for (int32_t i = 0; i < 7; i++) submit(plain(i));
  run_iteration();
  static const unsigned want[] = {3, 3, 1};
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(rows_in_flight(), want[i]);
    commit();
  }
  assert_int_equal(completions, 7);
}

static void a_batch_is_limited_by_bytes_but_takes_at_least_one_item(void **state) {
  (void)state;
  struct publish *large = submit(prepare(0, row_of_size(1, 5000)));
  submit(plain(1));
  run_iteration();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_completed(large, APPEND_APPENDED);
  assert_int_equal(rows_in_flight(), 1);
}

static void multi_row_items_share_a_transaction_until_one_is_rejected(void **state) {
  (void)state;
  for (int32_t i = 0; i < 3; i++) submit(several_rows(i));
  submit(plain(3));
  run_iteration();
  assert_int_equal(rows_in_flight(), 6);
  db_fixture_fail(current_connection, 1, "PC002", "sequence_gap", "{}");
  assert_int_equal(completions, 0);
  for (unsigned done = 1; done <= 4; done++) {
    run_iteration();
    commit();
    assert_int_equal(completions, done);
  }
}

static void the_last_offset_is_that_of_the_last_record_that_was_appended(void **state) {
  (void)state;
  static const char *const cases[][2] = {
      {"appended", "duplicate"}, {"duplicate", "appended"}, {"duplicate", "duplicate"}};
  for (unsigned i = 0; i < 3; i++) {
    struct publish *rows = submit(several_rows(0));
    run_iteration();
    PGresult *result = add_append_result(append_result_row(cases[i][0], 10, 1), cases[i][1], 20, 1);
    db_fixture_commit(current_connection, &result, 1);
    assert_completed(rows, i == 2 ? APPEND_DUPLICATE : APPEND_APPENDED);
    assert_int_equal(rows->last_offset, i == 0 ? 10 : 20);
  }
}

static void an_item_that_was_appended_in_part_is_not_acknowledged(void **state) {
  (void)state;
  struct publish *rows = submit(several_rows(0));
  run_iteration();
  commit_with((const char *[]){"appended", "transaction_locked"});
  assert_completed(rows, APPEND_FAILED);
}

static struct publish *replicated(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.wait_for_replicas = true;
  return publish;
}

static void each_durability_level_has_its_own_connections(void **state) {
  (void)state;
  for (int32_t i = 0; i < 6; i++) submit(i % 2 ? plain(i) : replicated(i));
  run_iteration();
  for (unsigned waits = 0; waits < 2; waits++) {
    current_connection = db_fixture[1 + waits];
    const struct sent *sent = &current_connection->sent[0];
    assert_int_equal(sent->calls[0].statement == STATEMENT_NOTE_STANDBYS, waits);
    assert_int_equal(rows_in_flight(), 3);
    for (unsigned i = 0; i < 3; i++) assert_int_equal(sent_row_number(sent, i, 6), waits);
    const char *const *setup = current_connection->options.setup;
    while (setup[1]) setup++;
    assert_int_equal(strcmp(*setup, "SET synchronous_commit = local") == 0, !waits);
    commit();
  }
  assert_int_equal(completions, 6);
}

static void wait_until_sent(void) {
  run_until(current_connection->in_flight);
  assert_int_equal(current_connection->in_flight, 1);
}

static void items_delayed_by_a_missing_standby_are_resent_in_order(void **state) {
  (void)state;
  current_connection = db_fixture[2];
  for (int32_t i = 0; i < 4; i++) submit(replicated(i));
  run_iteration();
  commit_with(
      (const char *[]){"standby_missing", "too_few_replicas", "standby_missing", "no_partition"});
  assert_int_equal(completions, 2);
  assert_completed(&publishes[1], APPEND_TOO_FEW_REPLICAS);
  assert_completed(&publishes[3], APPEND_NO_PARTITION);
  assert_true(append_waits_for_standby(append));
  assert_int_equal(current_connection->in_flight, 0); /* backs off first */
  submit(replicated(0));
  run_iteration();
  assert_int_equal(current_connection->in_flight, 0); /* a new item does not overtake */
  submit(plain(0));
  run_iteration();
  assert_int_equal(db_fixture[1]->in_flight, 1); /* items that need no standby continue */

  wait_until_sent();
  assert_int_equal(rows_in_flight(), 2); /* items of one partition share a row */
  commit();
  assert_false(append_waits_for_standby(append));
  assert_completed(&publishes[0], APPEND_APPENDED);
  assert_completed(&publishes[2], APPEND_APPENDED);
  assert_completed(&publishes[4], APPEND_APPENDED);
  assert_true(publishes[0].order < publishes[4].order);
}

static void a_delayed_multi_row_item_is_resent(void **state) {
  (void)state;
  current_connection = db_fixture[2];
  struct publish *rows = several_rows(0);
  rows->item.wait_for_replicas = true;
  submit(rows);
  run_iteration();
  db_fixture_fail(current_connection, 1, "PC002", "standby_missing",
                  "{\"current\": null, \"expected\": null}");
  assert_int_equal(completions, 0);
  wait_until_sent();
  commit();
  assert_completed(rows, APPEND_APPENDED);
}

static void an_item_delayed_past_its_deadline_times_out(void **state) {
  (void)state;
  current_connection = db_fixture[2];
  struct publish *publish = replicated(0);
  submit(publish);
  run_iteration();
  commit_with((const char *[]){"standby_missing"});
  publish->item.deadline_us = LONG_AGO;
  run_until(publish->completions);
  assert_completed(publish, APPEND_TIMED_OUT);
  assert_false(append_waits_for_standby(append));
}

static int open_four(void **state) {
  (void)state;
  return append_fixture_open(4, 1 << 20, 100);
}

/* A publish large enough to get its own transaction. */
static struct publish *large(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.rows->byte_count = 1 << 20;
  return publish;
}

static unsigned count_batches(void) {
  unsigned batches = 0;
  for (unsigned i = 1; i < db_fixture_count; i++) {
    if (db_fixture[i]->in_flight == 0) continue;
    current_connection = db_fixture[i];
    batches += current_connection->in_flight;
  }
  return batches;
}

static void large_batches_run_in_parallel_and_a_partition_keeps_its_connection(void **state) {
  (void)state;
  for (int32_t i = 0; i < 4; i++) submit(large(i));
  run_iteration();
  assert_int_equal(count_batches(), 4);
  for (int32_t i = 0; i < 4; i++) submit(large(i)); /* waits for its own connection */
  submit(plain(0));
  run_iteration();
  for (unsigned i = 0; i < 4; i++) assert_int_equal(db_fixture[1 + i]->batches, 1);
}

static void small_batches_of_all_connections_share_a_transaction(void **state) {
  (void)state;
  for (int32_t i = 0; i < 16; i++) submit(plain(i % 4));
  run_iteration();
  assert_int_equal(count_batches(), 1);
  assert_int_equal(rows_in_flight(), 4);
  for (int32_t i = 0; i < 5; i++) submit(plain(i)); /* including a new partition */
  run_iteration();
  assert_int_equal(count_batches(), 1);
  submit(large(5));
  submit(large(6));
  run_iteration();
  assert_true(count_batches() > 1); /* a large one waits only for its own connection */
  while (completions < used) {
    assert_true(count_batches() > 0);
    commit();
    run_iteration();
  }
  for (unsigned i = 0; i < used; i++) assert_completed(&publishes[i], APPEND_APPENDED);
}

static void light_load_does_not_block_other_connections(void **state) {
  (void)state;
  submit(plain(0));
  run_iteration();
  submit(plain(1));
  run_iteration();
  assert_int_equal(count_batches(), 2);
}

static void submit_with_acks_all(int32_t partition) {
  struct publish *publish = idempotent(partition);
  publish->item.wait_for_replicas = true;
  submit(publish);
}

static void commit_all_after(int64_t duration_us) {
  while (count_batches() > 0) {
    simulated_clock_advance(duration_us);
    commit();
    run_iteration();
  }
}

/* Returns the number of transactions in flight when one producer follows `count` others. */
static unsigned count_batches_beside(int32_t count, int64_t transaction_us) {
  for (unsigned i = 0; i < 20; i++) {
    submit_with_acks_all(0);
    run_iteration();
    commit_all_after(transaction_us);
  }
  for (int32_t i = 0; i < count; i++) submit_with_acks_all(4 * i); /* all on one connection */
  run_iteration();
  submit_with_acks_all(1);
  run_iteration();
  unsigned batches = count_batches();
  commit_all_after(transaction_us);
  return batches;
}

static void a_few_producers_wait_for_each_other_only_while_commits_are_quick(void **state) {
  (void)state;
  assert_int_equal(count_batches_beside(5, 500), 1);
  assert_int_equal(count_batches_beside(1, 500), 2);
  assert_int_equal(count_batches_beside(5, 5000), 2);
  assert_int_equal(count_batches_beside(5, 500), 1);
}

static void a_borrowed_partition_stays_on_its_connection_until_the_commit(void **state) {
  (void)state;
  for (int32_t i = 0; i < 4; i++) submit(plain(i));
  run_iteration();
  struct publish *late = plain(9);
  late->item.deadline_us = LONG_AGO;
  submit(late);
  run_until(late->completions); /* empty queues have been freed by now */
  for (int32_t i = 0; i < 4; i++) submit(large(i));
  run_iteration();
  assert_int_equal(count_batches(), 1);
  commit();
  run_iteration();
  assert_int_equal(count_batches(), 4);
}

/* ---- after the commit ---- */

static void on_wake(struct wake_waiter *waiter) {
  waiter->offset = -1;
}

static void an_append_is_cached_and_wakes_waiters(void **state) {
  (void)state;
  struct wake_waiter waiter = {.on_wake = on_wake, .offset = 0};
  wake_add(wake, &waiter, 1, 0);
  submit(prepare(0, row_of_size(2, 1)));
  run_iteration();
  assert_int_equal(waiter.offset, 0);
  commit();
  assert_int_equal(waiter.offset, -1);
  assert_non_null(tail_cache_find(cache, 1, 0, 1));
  assert_null(tail_cache_find(cache, 1, 0, 2));
}

static void an_oversized_publish_is_not_cached(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.bytes = SIZE_MAX;
  submit(publish);
  run_iteration();
  commit();
  assert_completed(publish, APPEND_APPENDED);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void a_partially_stored_row_is_not_cached(void **state) {
  (void)state;
  struct publish *publish = prepare(0, row_of_size(3, 1));
  make_idempotent(publish->item.rows);
  submit(publish);
  run_iteration();
  PGresult *results[1] = {append_result_row("appended", 0, 2)};
  db_fixture_commit(current_connection, results, 1);
  assert_completed(publish, APPEND_APPENDED);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void sql_statuses_reach_their_items(void **state) {
  (void)state;
  static const enum append_status want[] = {APPEND_APPENDED,
                                            APPEND_DUPLICATE,
                                            APPEND_STALE_TOPIC,
                                            APPEND_NO_PARTITION,
                                            APPEND_TOO_FEW_REPLICAS,
                                            APPEND_STALE_EPOCH,
                                            APPEND_SEQUENCE_GAP,
                                            APPEND_WRONG_FIRST_SEQUENCE,
                                            APPEND_ORIGINAL_UNKNOWN,
                                            APPEND_NO_TRANSACTION,
                                            APPEND_FENCED,
                                            APPEND_NOT_OPEN,
                                            APPEND_TRANSACTION_TIMED_OUT,
                                            APPEND_CONTENT_DIFFERS,
                                            APPEND_OVER_CAPACITY,
                                            APPEND_STREAM_RESERVED,
                                            APPEND_VERSION_CONFLICT,
                                            APPEND_FAILED};
  enum { CASES = sizeof want / sizeof *want };
  /* The omitted statuses never reach an item, and 99 is not a valid status. */
  static const char *const statuses[CASES] = {"appended",
                                              "duplicate",
                                              "stale_topic",
                                              "no_partition",
                                              "too_few_replicas",
                                              "stale_epoch",
                                              "sequence_gap",
                                              "wrong_first_sequence",
                                              "original_unknown",
                                              "no_transaction",
                                              "fenced",
                                              "not_open",
                                              "transaction_timed_out",
                                              "content_differs",
                                              "over_capacity",
                                              "stream_reserved",
                                              "version_conflict",
                                              "no_such_status"};
  PGresult *result = NULL;
  for (int i = 0; i < CASES; i++) {
    submit(plain(i));
    result = add_append_result(result, statuses[i], 100, 1);
  }
  run_iteration();
  db_fixture_commit(current_connection, &result, 1);
  for (unsigned i = 0; i < CASES; i++) {
    assert_completed(&publishes[i], want[i]);
    assert_int_equal(publishes[i].current, 33);
    assert_int_equal(publishes[i].expected, want[i] == APPEND_APPENDED ? 0 : 44);
  }
  assert_int_equal(publishes[1].last_offset, 100);
}

static const struct append_transaction transaction = {
    .transactional_id = {(const uint8_t *)"tx", 2},
    .requested_partition = -1,
    .client_sequence = 1};

static struct publish *transactional(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.transaction = &transaction;
  publish->item.may_repeat = true;
  return publish;
}

static void a_slow_transaction_end_is_retried_a_bounded_number_of_times(void **state) {
  (void)state;
  struct publish *other = submit(plain(0));
  struct publish *held = submit(transactional(1));
  run_iteration();
  commit_with((const char *[]){"appended", "transaction_locked"});
  assert_completed(other, APPEND_APPENDED);
  for (unsigned attempts = 1; held->completions == 0; attempts++) {
    assert_true(attempts < 20);
    run_until(current_connection->in_flight);
    commit_with((const char *[]){"transaction_locked"});
  }
  assert_completed(held, APPEND_UNAVAILABLE);
}

static void transactional_records_wake_waiters_but_are_not_cached(void **state) {
  (void)state;
  struct wake_waiter waiter = {.on_wake = on_wake, .offset = 0};
  wake_add(wake, &waiter, 1, 0);
  struct publish *publish = submit(transactional(0));
  run_iteration();
  PGresult *result = append_result_row("appended", 0, 1);
  db_fixture_commit(current_connection, &result, 1);
  assert_completed(publish, APPEND_APPENDED);
  assert_int_equal(publish->partition, 0);
  assert_int_equal(waiter.offset, -1);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void a_duplicate_reports_the_partition_of_the_original(void **state) {
  (void)state;
  struct publish *publish = submit(transactional(0));
  run_iteration();
  PGresult *result = append_result_row("duplicate", 0, 1);
  db_fixture_commit(current_connection, &result, 1);
  assert_completed(publish, APPEND_DUPLICATE);
  assert_int_equal(publish->partition, 33);
}

static void a_call_without_a_result_fails(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  run_iteration();
  PGresult *results[1] = {NULL};
  db_fixture_commit(current_connection, results, 1);
  assert_completed(publish, APPEND_FAILED);
}

/* ---- failed batches ---- */

static void the_other_items_of_a_failed_batch_are_retried(void **state) {
  (void)state;
  submit(idempotent(0));
  submit(idempotent(1));
  run_iteration();
  db_fixture_fail(current_connection, 0, "22003", "out of range", "");
  commit(); /* the items of that call are sent one by one */
  db_fixture_fail(current_connection, 0, "22003", "out of range", "");
  assert_completed(&publishes[1], APPEND_FAILED);
  assert_string_equal(publishes[1].reason, "out of range");
  assert_completed(&publishes[0], APPEND_APPENDED);
}

static void items_of_a_failed_shared_call_are_retried_singly(void **state) {
  (void)state;
  for (int32_t i = 0; i < 5; i++) submit(idempotent(i));
  run_iteration();
  assert_int_equal(current_connection->sent[0].count, 1);
  db_fixture_fail(current_connection, 0, "22003", "out of range", "");
  while (current_connection->in_flight) {
    assert_int_equal(rows_in_flight(), 1);
    if (sent_row_number(&current_connection->sent[0], 0, 2) == 2) {
      db_fixture_fail(current_connection, 0, "22003", "out of range", "");
    } else {
      commit();
    }
  }
  for (unsigned i = 0; i < 5; i++) {
    assert_completed(&publishes[i], i == 2 ? APPEND_FAILED : APPEND_APPENDED);
  }
}

static void items_of_a_failed_shared_row_are_retried_singly(void **state) {
  (void)state;
  submit(plain(0));
  for (unsigned i = 0; i < 3; i++) submit(plain(1));
  run_iteration();
  assert_int_equal(rows_in_flight(), 2);
  db_fixture_fail(current_connection, 1, "22021", "bad bytes", ""); /* the second row */
  assert_int_equal(completions, 0);
  unsigned batches = 0;
  for (; current_connection->in_flight; batches++) {
    unsigned last = current_connection->sent[0].count - 1;
    bool is_culprit = publishes[1].completions == 1 && publishes[2].completions == 0;
    if (is_culprit) {
      assert_int_equal(db_fixture_number(&current_connection->sent[0], last, 2), 1);
      db_fixture_fail(current_connection, last, "22021", "bad bytes", "");
      continue;
    }
    commit();
  }
  for (unsigned i = 0; i < 4; i++) {
    assert_completed(&publishes[i], i == 2 ? APPEND_FAILED : APPEND_APPENDED);
  }
  assert_int_equal(batches, 4); /* the other item, then three singly */
  assert_true(publishes[1].order < publishes[2].order && publishes[2].order < publishes[3].order);
}

static void items_are_retried_singly_after_a_commit_error(void **state) {
  (void)state;
  for (int32_t i = 0; i < 3; i++) submit(idempotent(i));
  run_iteration();
  db_fixture_fail(current_connection, 3, "40001", "conflict", "");
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(rows_in_flight(), 1);
    commit();
  }
  for (unsigned i = 0; i < 3; i++) assert_completed(&publishes[i], APPEND_APPENDED);
}

static void a_transient_item_error_is_reported_as_unavailable(void **state) {
  (void)state;
  static const char *const states[] = {"55P03", "57014"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    struct publish *publish = submit(idempotent(0));
    run_iteration();
    db_fixture_fail(current_connection, current_connection->sent[0].count - 1, states[i], "m", "");
    assert_completed(publish, APPEND_UNAVAILABLE);
  }
}

static void a_conflicting_item_is_retried_alone_a_bounded_number_of_times(void **state) {
  (void)state;
  struct publish *before = submit(plain(0)), *publish = submit(plain(1));
  run_iteration();
  db_fixture_fail(current_connection, 0, "40001", "m", "");
  commit();
  assert_completed(before, APPEND_APPENDED);
  for (unsigned i = 0; i < 9; i++) {
    assert_int_equal(rows_in_flight(), 1);
    db_fixture_fail(current_connection, 0, i % 2 ? "40001" : "40P01", "m", "");
    assert_int_equal(publish->completions, 0);
  }
  db_fixture_fail(current_connection, 0, "40001", "m", "");
  assert_completed(publish, APPEND_UNAVAILABLE);
}

static void an_error_before_the_first_row_is_retried_after_a_backoff(void **state) {
  (void)state;
  current_connection = db_fixture[2];
  for (int32_t i = 0; i < 2; i++) submit(replicated(i));
  run_iteration();
  db_fixture_fail(current_connection, 0, "XX000", "standby check failed", "");
  run_iteration();
  assert_int_equal(current_connection->in_flight, 0);
  wait_until_sent();
  commit();
  assert_int_equal(completions, 2);
}

static void a_server_error_fails_the_whole_batch(void **state) {
  (void)state;
  static const char *const states[] = {"53100", "53200", "58030", "25006"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    unsigned first = used;
    for (int32_t j = 0; j < 3; j++) submit(idempotent(j));
    run_iteration();
    db_fixture_fail(current_connection, 0, states[i], "disk full", "");
    for (unsigned j = first; j < used; j++) assert_completed(&publishes[j], APPEND_UNAVAILABLE);
    assert_int_equal(append_pending(append), 0);
  }
}

static void items_are_retried_after_connection_termination(void **state) {
  (void)state;
  static const char *const states[] = {"57P01", "57P03"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    struct publish *publish = submit(plain(0));
    run_iteration();
    db_fixture_fail(current_connection, 1, states[i], "terminating connection", "");
    assert_int_equal(publish->completions, 0);
    assert_int_equal(append_pending(append), 1);
    commit();
    assert_completed(publish, APPEND_APPENDED);
  }
}

static void a_strict_mode_rejection_reports_current_and_expected_values(void **state) {
  (void)state;
  struct publish *rows = submit(several_rows(0));
  run_iteration();
  db_fixture_fail(current_connection, 1, "PC002", "sequence_gap",
                  "{\"current\": 12, \"expected\": 7}");
  assert_completed(rows, APPEND_SEQUENCE_GAP);
  assert_int_equal(rows->current, 12);
  assert_int_equal(rows->expected, 7);

  struct publish *stale = submit(several_rows(0));
  run_iteration();
  db_fixture_fail(current_connection, 0, "PC002", "stale_topic",
                  "{\"current\": null, \"expected\": null}");
  assert_completed(stale, APPEND_STALE_TOPIC);
}

/* ---- unknown outcomes ---- */

static void only_idempotent_items_are_resent_after_a_lost_connection(void **state) {
  (void)state;
  struct publish *repeats = submit(idempotent(0));
  struct publish *other = submit(plain(1));
  run_iteration();
  db_fixture_lose(current_connection);
  assert_completed(other, APPEND_UNKNOWN);
  assert_int_equal(repeats->completions, 0);
  assert_int_equal(append_pending(append), 1);
  db_fixture_make_ready(current_connection);
  assert_int_equal(rows_in_flight(), 1);
  PGresult *results[1] = {
      append_result_row("duplicate", 7, 1)}; /* the first attempt had committed */
  db_fixture_commit(current_connection, results, 1);
  assert_completed(repeats, APPEND_DUPLICATE);
  assert_int_equal(repeats->last_offset, 7);
}

static void fencing_after_a_lost_connection_is_an_unknown_outcome(void **state) {
  (void)state;
  struct publish *fenced = submit(idempotent(0));
  struct publish *ahead = submit(idempotent(1));
  run_iteration();
  db_fixture_lose(current_connection);
  db_fixture_make_ready(current_connection);
  commit_with((const char *[]){"stale_epoch", "sequence_gap"}); /* fenced; a gap, so never stored */
  assert_completed(fenced, APPEND_UNKNOWN);
  assert_completed(ahead, APPEND_SEQUENCE_GAP);
}

static void a_cancelled_standby_wait_is_an_unknown_outcome(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  run_iteration();
  db_fixture_leave_unknown(current_connection);
  assert_completed(publish, APPEND_UNKNOWN);
}

static void a_possibly_appended_item_is_never_reported_as_failed(void **state) {
  (void)state;
  struct publish *down = submit(idempotent(0));
  run_iteration();
  db_fixture_lose(current_connection);
  db_fixture_make_down(current_connection);
  assert_completed(down, APPEND_UNKNOWN);

  db_fixture_make_ready(current_connection);
  struct publish *rejected = submit(idempotent(0));
  run_iteration();
  db_fixture_lose(current_connection);
  db_fixture_make_ready(current_connection);
  db_fixture_fail(current_connection, 0, "53100", "disk full", "");
  assert_completed(rejected, APPEND_UNKNOWN);

  struct publish *late = submit(idempotent(0));
  run_iteration();
  db_fixture_lose(current_connection);
  late->item.deadline_us = LONG_AGO;
  run_until(late->completions);
  assert_completed(late, APPEND_UNKNOWN);
}

/* ---- waiting ---- */

static void an_item_that_expires_in_the_queue_times_out(void **state) {
  (void)state;
  submit(plain(0));
  run_iteration();
  struct publish *late = plain(1), *patient = plain(2);
  late->item.deadline_us = LONG_AGO;
  submit(late);
  submit(patient);
  run_iteration();
  run_until(late->completions);
  assert_completed(late, APPEND_TIMED_OUT);
  assert_int_equal(patient->completions, 0);
  commit();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_completed(patient, APPEND_APPENDED);
}

static void items_wait_while_connecting_and_fail_when_the_connection_is_down(void **state) {
  (void)state;
  db_fixture_lose(current_connection);
  struct publish *publish = submit(plain(0));
  run_iteration();
  assert_int_equal(publish->completions, 0);
  db_fixture_make_down(current_connection);
  assert_completed(publish, APPEND_UNAVAILABLE);
  struct publish *next = submit(plain(0));
  run_iteration();
  assert_completed(next, APPEND_UNAVAILABLE);
  db_fixture_make_ready(current_connection);
  struct publish *again = submit(plain(0));
  run_iteration();
  commit();
  assert_completed(again, APPEND_APPENDED);
}

/* ---- reentrant callbacks ---- */

static void submit_again(struct append_item *item, const struct append_result *result) {
  struct publish *publish = (struct publish *)item;
  record_result(item, result);
  if (publish->completions == 1) append_submit(append, item);
}

static void an_item_may_be_resubmitted_from_its_callback(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.on_done = submit_again;
  submit(publish);
  run_iteration();
  PGresult *results[1] = {append_result_row("stale_topic", 0, 0)};
  db_fixture_commit(current_connection, results, 1);
  assert_int_equal(publish->status, APPEND_STALE_TOPIC);
  run_iteration();
  commit();
  assert_int_equal(publish->completions, 2);
  assert_int_equal(publish->status, APPEND_APPENDED);
  assert_int_equal(append_pending(append), 0);

  db_fixture_make_down(current_connection);
  publish = plain(0);
  publish->item.on_done = submit_again;
  submit(publish);
  run_iteration();
  run_iteration();
  assert_int_equal(publish->completions, 2);
}

static void closing_completes_every_item(void **state) {
  (void)state;
  struct publish *in_flight = submit(idempotent(0));
  run_iteration();
  struct publish *queued = submit(plain(1));
  append_close(append);
  append = NULL;
  assert_completed(in_flight, APPEND_UNKNOWN);
  assert_completed(queued, APPEND_UNAVAILABLE);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, append_fixture_close)

int main(void) {
  report_set_level(REPORT_ERROR);
  const struct CMUnitTest tests[] = {
      ONE(items_of_one_iteration_share_a_batch),
      ONE(items_submitted_during_a_batch_go_in_the_next),
      ONE(no_result_is_reported_before_the_commit),
      ONE(items_of_a_shared_row_get_consecutive_offsets_in_order),
      cmocka_unit_test_setup_teardown(a_batch_is_limited_by_item_count, open_small_batches,
                                      append_fixture_close),
      cmocka_unit_test_setup_teardown(a_batch_is_limited_by_bytes_but_takes_at_least_one_item,
                                      open_small_batches, append_fixture_close),
      ONE(multi_row_items_share_a_transaction_until_one_is_rejected),
      ONE(the_last_offset_is_that_of_the_last_record_that_was_appended),
      ONE(an_item_that_was_appended_in_part_is_not_acknowledged),
      ONE(each_durability_level_has_its_own_connections),
      ONE(items_delayed_by_a_missing_standby_are_resent_in_order),
      ONE(a_delayed_multi_row_item_is_resent),
      ONE(an_item_delayed_past_its_deadline_times_out),
      cmocka_unit_test_setup_teardown(
          large_batches_run_in_parallel_and_a_partition_keeps_its_connection, open_four,
          append_fixture_close),
      cmocka_unit_test_setup_teardown(small_batches_of_all_connections_share_a_transaction,
                                      open_four, append_fixture_close),
      cmocka_unit_test_setup_teardown(
          a_few_producers_wait_for_each_other_only_while_commits_are_quick, open_four,
          append_fixture_close),
      cmocka_unit_test_setup_teardown(light_load_does_not_block_other_connections, open_four,
                                      append_fixture_close),
      cmocka_unit_test_setup_teardown(a_borrowed_partition_stays_on_its_connection_until_the_commit,
                                      open_four, append_fixture_close),
      ONE(an_append_is_cached_and_wakes_waiters),
      ONE(an_oversized_publish_is_not_cached),
      ONE(a_partially_stored_row_is_not_cached),
      cmocka_unit_test_setup_teardown(sql_statuses_reach_their_items, open_wide,
                                      append_fixture_close),
      ONE(a_slow_transaction_end_is_retried_a_bounded_number_of_times),
      ONE(transactional_records_wake_waiters_but_are_not_cached),
      ONE(a_duplicate_reports_the_partition_of_the_original),
      ONE(a_call_without_a_result_fails),
      ONE(the_other_items_of_a_failed_batch_are_retried),
      ONE(items_of_a_failed_shared_call_are_retried_singly),
      ONE(items_of_a_failed_shared_row_are_retried_singly),
      ONE(items_are_retried_singly_after_a_commit_error),
      ONE(a_transient_item_error_is_reported_as_unavailable),
      ONE(a_conflicting_item_is_retried_alone_a_bounded_number_of_times),
      ONE(an_error_before_the_first_row_is_retried_after_a_backoff),
      ONE(a_server_error_fails_the_whole_batch),
      ONE(items_are_retried_after_connection_termination),
      ONE(a_strict_mode_rejection_reports_current_and_expected_values),
      ONE(only_idempotent_items_are_resent_after_a_lost_connection),
      ONE(fencing_after_a_lost_connection_is_an_unknown_outcome),
      ONE(a_cancelled_standby_wait_is_an_unknown_outcome),
      ONE(a_possibly_appended_item_is_never_reported_as_failed),
      ONE(an_item_that_expires_in_the_queue_times_out),
      ONE(items_wait_while_connecting_and_fail_when_the_connection_is_down),
      ONE(an_item_may_be_resubmitted_from_its_callback),
      ONE(closing_completes_every_item),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
