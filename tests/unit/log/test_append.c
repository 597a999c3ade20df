/* The lanes: what leaves together, who is told what, and when. PostgreSQL is played by the test. */
#include <ev.h>

#include "append_fixture.h"
#include "base/clock.h"
#include "base/report.h"
#include "unit.h"

static int open_one(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 10);
}

static int open_wide(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 24);
}

/* ---- grouping ---- */

static void what_arrives_in_one_turn_leaves_in_one_group(void **state) {
  (void)state;
  for (int32_t i = 0; i < 5; i++) submit(plain(i));
  assert_int_equal(lane->batches, 0); /* never before submit has returned */
  turn();
  assert_int_equal(lane->batches, 1);
  assert_int_equal(rows_in_flight(), 5);
  assert_int_equal(append_pending(append), 5);
}

static void what_arrives_while_a_group_is_in_flight_leaves_with_the_next(void **state) {
  (void)state;
  submit(plain(0));
  turn();
  for (int32_t i = 0; i < 4; i++) submit(plain(i));
  turn();
  assert_int_equal(lane->batches, 1);
  commit();
  assert_int_equal(lane->batches, 2);
  assert_int_equal(rows_in_flight(), 4);
  commit();
  assert_int_equal(answers, 5);
  assert_int_equal(append_pending(append), 0);
}

static void nothing_is_told_before_the_commit(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  turn();
  const struct sent sent = lane->sent[0];
  for (unsigned i = 0; i < sent.count; i++) {
    PGresult *result = answer("appended", 0, 1);
    sent.batch->on_result(sent.batch, i, result);
    PQclear(result);
  }
  turn();
  assert_int_equal(answers, 0);
  assert_int_equal(tail_cache_memory(cache), 0);
  db_fixture_lose(lane);
  assert_told(publish, APPEND_UNKNOWN);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void items_of_a_shared_row_get_consecutive_offsets_in_order(void **state) {
  (void)state;
  struct publish *first = submit(prepare(0, row_of_size(2, 1)));
  struct publish *second = submit(prepare(0, row_of_size(3, 1)));
  struct publish *third = submit(plain(0));
  turn();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_int_equal(first->last_offset, 1);
  assert_int_equal(second->last_offset, 4);
  assert_int_equal(third->last_offset, 5);
  assert_true(first->order < second->order && second->order < third->order);
}

static int open_small_groups(void **state) {
  (void)state;
  return append_fixture_open(1, 3000, 3);
}

static void a_group_is_bounded_by_its_items(void **state) {
  (void)state;
  for (int32_t i = 0; i < 7; i++) submit(plain(i));
  turn();
  static const unsigned want[] = {3, 3, 1};
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(rows_in_flight(), want[i]);
    commit();
  }
  assert_int_equal(answers, 7);
}

static void a_group_is_bounded_by_its_bytes_and_one_item_always_goes(void **state) {
  (void)state;
  struct publish *large = submit(prepare(0, row_of_size(1, 10000)));
  submit(plain(1));
  turn();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_told(large, APPEND_OK);
  assert_int_equal(rows_in_flight(), 1);
}

static void an_item_of_several_rows_leaves_alone(void **state) {
  (void)state;
  submit(plain(0));
  struct publish *rows = submit(several_rows(1));
  submit(plain(2));
  turn();
  assert_int_equal(rows_in_flight(), 2); /* the others */
  commit();
  assert_int_equal(answers, 2);
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_told(rows, APPEND_OK);
  assert_int_equal(rows->last_offset, 100); /* of its last row */
}

static void the_last_offset_is_that_of_the_last_record_that_was_appended(void **state) {
  (void)state;
  static const char *const cases[][2] = {
      {"appended", "duplicate"}, {"duplicate", "appended"}, {"duplicate", "duplicate"}};
  for (unsigned i = 0; i < 3; i++) {
    struct publish *rows = submit(several_rows(0));
    turn();
    PGresult *results[2] = {answer(cases[i][0], 10, 1), answer(cases[i][1], 20, 1)};
    db_fixture_commit(lane, results, 2);
    assert_told(rows, i == 2 ? APPEND_DUPLICATE : APPEND_OK);
    assert_int_equal(rows->last_offset, i == 0 ? 10 : 20);
  }
}

static struct publish *replicated(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.wait_for_replicas = true;
  return publish;
}

static void kinds_of_durability_have_lanes_of_their_own(void **state) {
  (void)state;
  for (int32_t i = 0; i < 6; i++) submit(i % 2 ? plain(i) : replicated(i));
  turn();
  for (unsigned waits = 0; waits < 2; waits++) {
    lane = db_fixture[1 + waits];
    const struct sent *sent = &lane->sent[0];
    assert_int_equal(sent->calls[0].statement == STATEMENT_NOTE_STANDBYS, waits);
    assert_int_equal(rows_in_flight(), 3);
    for (unsigned i = waits; i < sent->count; i++) {
      assert_int_equal(db_fixture_number(sent, i, 6), waits);
    }
    const char *const *setup = lane->options.setup;
    while (setup[1]) setup++;
    assert_int_equal(strcmp(*setup, "SET synchronous_commit = local") == 0, !waits);
    commit();
  }
  assert_int_equal(answers, 6);
}

static void wait_until_sent(void) {
  run_until(lane->in_flight);
  assert_int_equal(lane->in_flight, 1);
}

static void what_a_missing_standby_holds_back_is_sent_again_in_order(void **state) {
  (void)state;
  lane = db_fixture[2];
  for (int32_t i = 0; i < 4; i++) submit(replicated(i));
  turn();
  commit_with(
      (const char *[]){"standby_missing", "too_few_replicas", "standby_missing", "no_partition"});
  assert_int_equal(answers, 2);
  assert_told(&publishes[1], APPEND_TOO_FEW_REPLICAS);
  assert_told(&publishes[3], APPEND_NO_PARTITION);
  assert_true(append_waits_for_standby(append));
  assert_int_equal(lane->in_flight, 0); /* not at once */
  submit(replicated(0));
  turn();
  assert_int_equal(lane->in_flight, 0); /* a newcomer does not pass either */
  submit(plain(0));
  turn();
  assert_int_equal(db_fixture[1]->in_flight, 1); /* who does not ask for the standby goes on */

  wait_until_sent();
  assert_int_equal(rows_in_flight(), 2); /* those of one partition share a row */
  commit();
  assert_false(append_waits_for_standby(append));
  assert_told(&publishes[0], APPEND_OK);
  assert_told(&publishes[2], APPEND_OK);
  assert_told(&publishes[4], APPEND_OK);
  assert_true(publishes[0].order < publishes[4].order);
}

static void a_held_back_item_of_several_rows_is_sent_again(void **state) {
  (void)state;
  lane = db_fixture[2];
  struct publish *rows = several_rows(0);
  rows->item.wait_for_replicas = true;
  submit(rows);
  turn();
  db_fixture_refuse(lane, 1, "PC002", "standby_missing", "{\"current\": null, \"expected\": null}");
  assert_int_equal(answers, 0);
  wait_until_sent();
  commit();
  assert_told(rows, APPEND_OK);
}

static void what_is_held_back_beyond_its_deadline_is_surely_not_appended(void **state) {
  (void)state;
  lane = db_fixture[2];
  struct publish *publish = replicated(0);
  submit(publish);
  turn();
  commit_with((const char *[]){"standby_missing"});
  publish->item.deadline_us = LONG_AGO;
  run_until(publish->answers);
  assert_told(publish, APPEND_TIMED_OUT);
  assert_false(append_waits_for_standby(append));
}

static int open_lanes(void **state) {
  (void)state;
  return append_fixture_open(4, 1 << 20, 100);
}

/* A publish that is worth a transaction of its own. */
static struct publish *large(int32_t partition) {
  struct publish *publish = plain(partition);
  publish->item.rows->stored_bytes = 1 << 18;
  return publish;
}

static unsigned count_groups(void) {
  unsigned groups = 0;
  for (unsigned i = 1; i <= 4; i++) {
    if (db_fixture[i]->in_flight == 0) continue;
    lane = db_fixture[i];
    groups += lane->in_flight;
  }
  return groups;
}

static void large_groups_leave_side_by_side_and_a_partition_keeps_its_lane(void **state) {
  (void)state;
  for (int32_t i = 0; i < 4; i++) submit(large(i));
  turn();
  assert_int_equal(count_groups(), 4);
  for (int32_t i = 0; i < 4; i++) submit(large(i)); /* waits for its own lane */
  submit(plain(0));
  turn();
  for (unsigned i = 0; i < 4; i++) assert_int_equal(db_fixture[1 + i]->batches, 1);
}

static void small_groups_of_all_lanes_share_a_transaction(void **state) {
  (void)state;
  for (int32_t i = 0; i < 16; i++) submit(plain(i % 4));
  turn();
  assert_int_equal(count_groups(), 1);
  assert_int_equal(rows_in_flight(), 4);
  for (int32_t i = 0; i < 5; i++) submit(plain(i)); /* also one that was in no group yet */
  turn();
  assert_int_equal(count_groups(), 1);
  submit(large(5));
  submit(large(6));
  turn();
  assert_true(count_groups() > 1); /* a large one waits for its own lane only */
  while (answers < used) {
    assert_true(count_groups() > 0);
    commit();
    turn();
  }
  for (unsigned i = 0; i < used; i++) assert_told(&publishes[i], APPEND_OK);
}

static void few_publishes_make_no_other_lane_wait(void **state) {
  (void)state;
  submit(plain(0));
  turn();
  submit(plain(1));
  turn();
  assert_int_equal(count_groups(), 2);
}

static void a_lane_keeps_what_it_sends_for_others_until_the_commit(void **state) {
  (void)state;
  for (int32_t i = 0; i < 4; i++) submit(plain(i));
  turn();
  struct publish *late = plain(9);
  late->item.deadline_us = LONG_AGO;
  submit(late);
  run_until(late->answers); /* queues that are empty have been cleared away */
  for (int32_t i = 0; i < 4; i++) submit(large(i));
  turn();
  assert_int_equal(count_groups(), 1);
  commit();
  turn();
  assert_int_equal(count_groups(), 4);
}

/* ---- what follows a commit ---- */

static void on_wake(struct wake_waiter *waiter) {
  waiter->offset = -1;
}

static void what_was_appended_is_cached_and_wakes_who_waits(void **state) {
  (void)state;
  struct wake_waiter waiter = {.on_wake = on_wake, .offset = 0};
  wake_add(wake, &waiter, 1, 0);
  submit(prepare(0, row_of_size(2, 1)));
  turn();
  assert_int_equal(waiter.offset, 0);
  commit();
  assert_int_equal(waiter.offset, -1);
  assert_non_null(tail_cache_find(cache, 1, 0, 1));
  assert_null(tail_cache_find(cache, 1, 0, 2));
}

static void a_publish_larger_than_a_usual_group_is_not_copied_into_the_cache(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.bytes = SIZE_MAX;
  submit(publish);
  turn();
  commit();
  assert_told(publish, APPEND_OK);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void a_row_that_was_stored_in_part_is_not_cached(void **state) {
  (void)state;
  struct publish *publish = prepare(0, row_of_size(3, 1));
  publish->item.rows->idempotent = true;
  submit(publish);
  turn();
  PGresult *results[1] = {answer("appended", 0, 2)};
  db_fixture_commit(lane, results, 1);
  assert_told(publish, APPEND_OK);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void refusals_of_the_function_reach_their_items(void **state) {
  (void)state;
  static const enum append_status want[] = {APPEND_OK,
                                            APPEND_DUPLICATE,
                                            APPEND_STALE,
                                            APPEND_NO_PARTITION,
                                            APPEND_TOO_FEW_REPLICAS,
                                            APPEND_STALE_EPOCH,
                                            APPEND_SEQUENCE_GAP,
                                            APPEND_WRONG_FIRST_SEQUENCE,
                                            APPEND_ORIGINAL_UNKNOWN,
                                            APPEND_NO_TRANSACTION,
                                            APPEND_FENCED,
                                            APPEND_NOT_OPEN,
                                            APPEND_OVERDUE,
                                            APPEND_CONFLICTING,
                                            APPEND_OVER_CAPACITY,
                                            APPEND_RESERVED,
                                            APPEND_VERSION_CONFLICT,
                                            APPEND_FAILED};
  enum { CASES = sizeof want / sizeof *want };
  /* The others never reach an item, and the last is no status. */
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
  PGresult *results[CASES] = {NULL};
  for (int i = 0; i < CASES; i++) {
    submit(plain(i));
    results[i] = answer(statuses[i], 100, 1);
  }
  turn();
  db_fixture_commit(lane, results, CASES);
  for (unsigned i = 0; i < CASES; i++) {
    assert_told(&publishes[i], want[i]);
    assert_int_equal(publishes[i].current, 33);
    assert_int_equal(publishes[i].expected, want[i] == APPEND_OK ? 0 : 44);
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

static void a_transaction_whose_end_takes_long_holds_up_its_partition_for_a_while(void **state) {
  (void)state;
  struct publish *other = submit(plain(0));
  struct publish *held = submit(transactional(1));
  turn();
  commit_with((const char *[]){"appended", "transaction_locked"});
  assert_told(other, APPEND_OK);
  for (unsigned attempts = 1; held->answers == 0; attempts++) {
    assert_true(attempts < 20);
    run_until(lane->in_flight);
    commit_with((const char *[]){"transaction_locked"});
  }
  assert_told(held, APPEND_UNAVAILABLE);
}

static void records_of_transactions_are_not_cached_and_wake_who_waits(void **state) {
  (void)state;
  struct wake_waiter waiter = {.on_wake = on_wake, .offset = 0};
  wake_add(wake, &waiter, 1, 0);
  struct publish *publish = submit(transactional(0));
  turn();
  PGresult *result = answer("appended", 0, 1);
  db_fixture_commit(lane, &result, 1);
  assert_told(publish, APPEND_OK);
  assert_int_equal(publish->partition, 0);
  assert_int_equal(waiter.offset, -1);
  assert_int_equal(tail_cache_memory(cache), 0);
}

static void a_repeated_record_tells_the_partition_where_it_is(void **state) {
  (void)state;
  struct publish *publish = submit(transactional(0));
  turn();
  PGresult *result = answer("duplicate", 0, 1);
  db_fixture_commit(lane, &result, 1);
  assert_told(publish, APPEND_DUPLICATE);
  assert_int_equal(publish->partition, 33);
}

static void a_call_without_an_answer_is_no_success(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  turn();
  PGresult *results[1] = {NULL};
  db_fixture_commit(lane, results, 1);
  assert_told(publish, APPEND_FAILED);
}

/* ---- refused groups ---- */

static void the_neighbours_of_a_refused_item_go_again(void **state) {
  (void)state;
  for (int32_t i = 0; i < 5; i++) submit(idempotent(i));
  turn();
  db_fixture_refuse(lane, 2, "22003", "out of range", "");
  assert_told(&publishes[2], APPEND_FAILED);
  assert_string_equal(publishes[2].reason, "out of range");
  assert_int_equal(answers, 1);
  assert_int_equal(rows_in_flight(), 4);
  commit();
  for (unsigned i = 0; i < 5; i++) {
    if (i != 2) assert_told(&publishes[i], APPEND_OK);
  }
}

static void items_of_a_refused_shared_row_are_tried_one_by_one(void **state) {
  (void)state;
  submit(plain(0));
  for (unsigned i = 0; i < 3; i++) submit(plain(1));
  submit(plain(2));
  turn();
  assert_int_equal(rows_in_flight(), 3);
  db_fixture_refuse(lane, 1, "22021", "bad bytes", ""); /* the second row */
  assert_int_equal(answers, 0);
  unsigned groups = 0;
  for (; lane->in_flight; groups++) {
    unsigned last = lane->sent[0].count - 1;
    bool is_culprit = publishes[1].answers == 1 && publishes[2].answers == 0;
    if (is_culprit) {
      assert_int_equal(db_fixture_number(&lane->sent[0], last, 2), 1);
      db_fixture_refuse(lane, last, "22021", "bad bytes", "");
      continue;
    }
    commit();
  }
  for (unsigned i = 0; i < 5; i++) {
    assert_told(&publishes[i], i == 2 ? APPEND_FAILED : APPEND_OK);
  }
  assert_int_equal(groups, 4); /* the others together, three alone */
  assert_true(publishes[1].order < publishes[2].order && publishes[2].order < publishes[3].order);
}

static void an_error_at_the_commit_is_nobodys_and_all_are_tried_alone(void **state) {
  (void)state;
  for (int32_t i = 0; i < 3; i++) submit(idempotent(i));
  turn();
  db_fixture_refuse(lane, 3, "40001", "conflict", "");
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(rows_in_flight(), 1);
    commit();
  }
  for (unsigned i = 0; i < 3; i++) assert_told(&publishes[i], APPEND_OK);
}

static void a_transient_error_of_one_item_is_worth_another_try_of_its_sender(void **state) {
  (void)state;
  static const char *const states[] = {"55P03", "57014"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    struct publish *publish = submit(idempotent(0));
    turn();
    db_fixture_refuse(lane, lane->sent[0].count - 1, states[i], "m", "");
    assert_told(publish, APPEND_UNAVAILABLE);
  }
}

static void a_conflict_of_one_item_is_repeated_alone_but_not_for_ever(void **state) {
  (void)state;
  struct publish *before = submit(plain(0)), *publish = submit(plain(1)), *after = submit(plain(2));
  turn();
  db_fixture_refuse(lane, 1, "40001", "m", "");
  commit(); /* the others */
  assert_told(before, APPEND_OK);
  assert_told(after, APPEND_OK);
  for (unsigned i = 0; i < 8; i++) {
    assert_int_equal(rows_in_flight(), 1);
    db_fixture_refuse(lane, 0, i % 2 ? "40001" : "40P01", "m", "");
    assert_int_equal(publish->answers, 0);
  }
  db_fixture_refuse(lane, 0, "40001", "m", "");
  assert_told(publish, APPEND_UNAVAILABLE);
}

static void an_error_before_the_first_row_is_nobodys_and_tried_again_after_a_pause(void **state) {
  (void)state;
  lane = db_fixture[2];
  for (int32_t i = 0; i < 2; i++) submit(replicated(i));
  turn();
  db_fixture_refuse(lane, 0, "XX000", "the look at the standbys failed", "");
  turn();
  assert_int_equal(lane->in_flight, 0);
  wait_until_sent();
  commit();
  assert_int_equal(answers, 2);
}

static void an_error_of_the_server_is_everybodys(void **state) {
  (void)state;
  static const char *const states[] = {"53100", "53200", "58030"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    unsigned first = used;
    for (int32_t j = 0; j < 3; j++) submit(idempotent(j));
    turn();
    db_fixture_refuse(lane, 0, states[i], "disk full", "");
    for (unsigned j = first; j < used; j++) assert_told(&publishes[j], APPEND_UNAVAILABLE);
    assert_int_equal(append_pending(append), 0);
  }
}

static void the_end_of_a_session_is_nobodys_and_all_go_again(void **state) {
  (void)state;
  static const char *const states[] = {"57P01", "57P03", "25006"};
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    struct publish *publish = submit(plain(0));
    turn();
    db_fixture_refuse(lane, 1, states[i], "terminating connection", "");
    assert_int_equal(publish->answers, 0);
    assert_int_equal(append_pending(append), 1);
    commit();
    assert_told(publish, APPEND_OK);
  }
}

static void a_refusal_in_strict_mode_carries_its_numbers(void **state) {
  (void)state;
  struct publish *rows = submit(several_rows(0));
  turn();
  db_fixture_refuse(lane, 1, "PC002", "sequence_gap", "{\"current\": 12, \"expected\": 7}");
  assert_told(rows, APPEND_SEQUENCE_GAP);
  assert_int_equal(rows->current, 12);
  assert_int_equal(rows->expected, 7);

  struct publish *stale = submit(several_rows(0));
  turn();
  db_fixture_refuse(lane, 0, "PC002", "stale_topic", "{\"current\": null, \"expected\": null}");
  assert_told(stale, APPEND_STALE);
}

/* ---- unknown outcomes ---- */

static void after_a_loss_only_what_may_repeat_is_sent_again(void **state) {
  (void)state;
  struct publish *repeats = submit(idempotent(0));
  struct publish *other = submit(plain(1));
  turn();
  db_fixture_lose(lane);
  assert_told(other, APPEND_UNKNOWN);
  assert_int_equal(repeats->answers, 0);
  assert_int_equal(append_pending(append), 1);
  db_fixture_make_ready(lane);
  assert_int_equal(rows_in_flight(), 1);
  PGresult *results[1] = {answer("duplicate", 7, 1)}; /* it had been appended */
  db_fixture_commit(lane, results, 1);
  assert_told(repeats, APPEND_DUPLICATE);
  assert_int_equal(repeats->last_offset, 7);
}

static void a_refusal_after_a_loss_does_not_say_what_became_of_the_first_attempt(void **state) {
  (void)state;
  struct publish *fenced = submit(idempotent(0));
  struct publish *ahead = submit(idempotent(1));
  turn();
  db_fixture_lose(lane);
  db_fixture_make_ready(lane);
  commit_with((const char *[]){
      "stale_epoch", "sequence_gap"}); /* a newer epoch, and a gap: that one was never stored */
  assert_told(fenced, APPEND_UNKNOWN);
  assert_told(ahead, APPEND_SEQUENCE_GAP);
}

static void a_cancelled_wait_for_a_standby_is_no_success(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  turn();
  db_fixture_leave_unknown(lane);
  assert_told(publish, APPEND_UNKNOWN);
}

static void what_may_have_been_appended_is_never_called_surely_not(void **state) {
  (void)state;
  struct publish *down = submit(idempotent(0));
  turn();
  db_fixture_lose(lane);
  db_fixture_make_down(lane);
  assert_told(down, APPEND_UNKNOWN);

  db_fixture_make_ready(lane);
  struct publish *refused = submit(idempotent(0));
  turn();
  db_fixture_lose(lane);
  db_fixture_make_ready(lane);
  db_fixture_refuse(lane, 0, "53100", "disk full", "");
  assert_told(refused, APPEND_UNKNOWN);

  struct publish *late = submit(idempotent(0));
  turn();
  db_fixture_lose(lane);
  late->item.deadline_us = LONG_AGO;
  run_until(late->answers);
  assert_told(late, APPEND_UNKNOWN);
}

/* ---- waiting ---- */

static void a_deadline_that_passes_in_the_queue_is_surely_not_appended(void **state) {
  (void)state;
  submit(plain(0));
  turn();
  struct publish *late = plain(1), *patient = plain(2);
  late->item.deadline_us = LONG_AGO;
  submit(late);
  submit(patient);
  turn();
  run_until(late->answers);
  assert_told(late, APPEND_TIMED_OUT);
  assert_int_equal(patient->answers, 0);
  commit();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_told(patient, APPEND_OK);
}

static void a_lane_that_is_connecting_keeps_its_queue_and_one_that_is_down_does_not(void **state) {
  (void)state;
  db_fixture_lose(lane);
  struct publish *publish = submit(plain(0));
  turn();
  assert_int_equal(publish->answers, 0);
  db_fixture_make_down(lane);
  assert_told(publish, APPEND_UNAVAILABLE);
  struct publish *next = submit(plain(0));
  turn();
  assert_told(next, APPEND_UNAVAILABLE);
  db_fixture_make_ready(lane);
  struct publish *again = submit(plain(0));
  turn();
  commit();
  assert_told(again, APPEND_OK);
}

/* ---- callbacks that act ---- */

static void submit_again(struct append_item *item, const struct append_result *result) {
  struct publish *publish = (struct publish *)item;
  note_answer(item, result);
  if (publish->answers == 1) append_submit(append, item);
}

static void an_item_may_be_submitted_again_from_its_answer(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.on_done = submit_again;
  submit(publish);
  turn();
  PGresult *results[1] = {answer("stale_topic", 0, 0)};
  db_fixture_commit(lane, results, 1);
  assert_int_equal(publish->status, APPEND_STALE);
  turn();
  commit();
  assert_int_equal(publish->answers, 2);
  assert_int_equal(publish->status, APPEND_OK);
  assert_int_equal(append_pending(append), 0);

  db_fixture_make_down(lane);
  publish = plain(0);
  publish->item.on_done = submit_again;
  submit(publish);
  turn();
  turn();
  assert_int_equal(publish->answers, 2);
}

static void closing_tells_everybody(void **state) {
  (void)state;
  struct publish *in_flight = submit(idempotent(0));
  turn();
  struct publish *queued = submit(plain(1));
  append_close(append);
  append = NULL;
  assert_told(in_flight, APPEND_UNKNOWN);
  assert_told(queued, APPEND_UNAVAILABLE);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, append_fixture_close)

int main(void) {
  report_set_level(REPORT_ERROR);
  const struct CMUnitTest tests[] = {
      ONE(what_arrives_in_one_turn_leaves_in_one_group),
      ONE(what_arrives_while_a_group_is_in_flight_leaves_with_the_next),
      ONE(nothing_is_told_before_the_commit),
      ONE(items_of_a_shared_row_get_consecutive_offsets_in_order),
      cmocka_unit_test_setup_teardown(a_group_is_bounded_by_its_items, open_small_groups,
                                      append_fixture_close),
      cmocka_unit_test_setup_teardown(a_group_is_bounded_by_its_bytes_and_one_item_always_goes,
                                      open_small_groups, append_fixture_close),
      ONE(an_item_of_several_rows_leaves_alone),
      ONE(the_last_offset_is_that_of_the_last_record_that_was_appended),
      ONE(kinds_of_durability_have_lanes_of_their_own),
      ONE(what_a_missing_standby_holds_back_is_sent_again_in_order),
      ONE(a_held_back_item_of_several_rows_is_sent_again),
      ONE(what_is_held_back_beyond_its_deadline_is_surely_not_appended),
      cmocka_unit_test_setup_teardown(
          large_groups_leave_side_by_side_and_a_partition_keeps_its_lane, open_lanes,
          append_fixture_close),
      cmocka_unit_test_setup_teardown(small_groups_of_all_lanes_share_a_transaction, open_lanes,
                                      append_fixture_close),
      cmocka_unit_test_setup_teardown(few_publishes_make_no_other_lane_wait, open_lanes,
                                      append_fixture_close),
      cmocka_unit_test_setup_teardown(a_lane_keeps_what_it_sends_for_others_until_the_commit,
                                      open_lanes, append_fixture_close),
      ONE(what_was_appended_is_cached_and_wakes_who_waits),
      ONE(a_publish_larger_than_a_usual_group_is_not_copied_into_the_cache),
      ONE(a_row_that_was_stored_in_part_is_not_cached),
      cmocka_unit_test_setup_teardown(refusals_of_the_function_reach_their_items, open_wide,
                                      append_fixture_close),
      ONE(a_transaction_whose_end_takes_long_holds_up_its_partition_for_a_while),
      ONE(records_of_transactions_are_not_cached_and_wake_who_waits),
      ONE(a_repeated_record_tells_the_partition_where_it_is),
      ONE(a_call_without_an_answer_is_no_success),
      ONE(the_neighbours_of_a_refused_item_go_again),
      ONE(items_of_a_refused_shared_row_are_tried_one_by_one),
      ONE(an_error_at_the_commit_is_nobodys_and_all_are_tried_alone),
      ONE(a_transient_error_of_one_item_is_worth_another_try_of_its_sender),
      ONE(a_conflict_of_one_item_is_repeated_alone_but_not_for_ever),
      ONE(an_error_before_the_first_row_is_nobodys_and_tried_again_after_a_pause),
      ONE(an_error_of_the_server_is_everybodys),
      ONE(the_end_of_a_session_is_nobodys_and_all_go_again),
      ONE(a_refusal_in_strict_mode_carries_its_numbers),
      ONE(after_a_loss_only_what_may_repeat_is_sent_again),
      ONE(a_refusal_after_a_loss_does_not_say_what_became_of_the_first_attempt),
      ONE(a_cancelled_wait_for_a_standby_is_no_success),
      ONE(what_may_have_been_appended_is_never_called_surely_not),
      ONE(a_deadline_that_passes_in_the_queue_is_surely_not_appended),
      ONE(a_lane_that_is_connecting_keeps_its_queue_and_one_that_is_down_does_not),
      ONE(an_item_may_be_submitted_again_from_its_answer),
      ONE(closing_tells_everybody),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
