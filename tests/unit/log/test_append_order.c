/* Order: what has to wait keeps its place, makes its own partition wait, and no other. */
#include "append_fixture.h"
#include "base/clock.h"
#include "base/report.h"
#include "topic/topics.h"
#include "unit.h"

static int open_one(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 100);
}

static int open_small_groups(void **state) {
  (void)state;
  return append_fixture_open(1, 3000, 100);
}

/* Parameter `number` of row `row` in flight. */
static int64_t value(unsigned row, unsigned number) {
  return db_fixture_number(&lane->sent[0], row, number);
}

static void what_does_not_fit_holds_up_its_own_partition_only(void **state) {
  (void)state;
  submit(plain(0));
  struct publish *large = submit(prepare(1, row_of_size(1, 10000)));
  struct publish *behind = submit(plain(1));
  struct publish *other = submit(plain(2));
  turn();
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_told(other, APPEND_OK);
  assert_int_equal(large->answers + behind->answers, 0);
  commit();
  assert_told(large, APPEND_OK);
  assert_int_equal(behind->answers, 0);
  commit();
  assert_told(behind, APPEND_OK);
}

/* ---- topics that change ---- */

static PGresult *definition(int64_t log_id, int64_t revision, int32_t partitions) {
  PGresult *rows = db_fixture_result(TOPIC_PARTITION);
  db_fixture_set_bytes(rows, 0, TOPIC_NAME, slice_text("t"));
  db_fixture_set_int8(rows, 0, TOPIC_LOG_ID, log_id);
  db_fixture_set_int4(rows, 0, TOPIC_PARTITION_COUNT, partitions);
  db_fixture_set_int8(rows, 0, TOPIC_REVISION, revision);
  return rows;
}

static void answer_query(PGresult *rows) {
  db_fixture_commit(queries, &rows, 1);
}

/* Passes while the topic has the item's partition. */
static bool renew(struct append_item *item, const struct topic *topic) {
  if (topic == NULL || item->partition >= topic->partition_count) {
    ((struct publish *)item)->status = APPEND_NO_PARTITION;
    return false;
  }
  item->log_id = topic->log_id;
  item->revision = topic->revision;
  return true;
}

static struct publish *renewable(int32_t partition) {
  struct publish *publish = idempotent(partition);
  publish->item.on_renew = renew;
  return publish;
}

static void a_topic_that_has_changed_is_read_once_and_its_items_go_on_in_order(void **state) {
  (void)state;
  struct publish *old[4];
  for (int32_t i = 0; i < 4; i++) old[i] = submit(renewable(i / 2));
  turn();
  struct publish *queued = submit(renewable(0)); /* still by the old definition */
  commit_with((const char *[]){"stale_topic", "stale_topic", "stale_topic", "stale_topic"});
  struct publish *fresh = renewable(0);
  fresh->item.log_id = 7;
  fresh->item.revision = 3;
  submit(fresh);
  run_until(queries->in_flight);
  assert_int_equal(answers + lane->in_flight, 0);
  answer_query(definition(7, 3, 2));
  assert_int_equal(queries->in_flight, 0);
  turn();
  assert_int_equal(rows_in_flight(), 6);
  for (unsigned i = 0; i < 6; i++) {
    assert_int_equal(value(i, 0), 7);
    assert_int_equal(value(i, 1), 3);
  }
  commit();
  assert_true(old[0]->last_offset < old[1]->last_offset);
  assert_true(old[1]->last_offset < queued->last_offset);
  assert_true(queued->last_offset < fresh->last_offset);
  assert_told(old[3], APPEND_OK);
}

static void items_of_two_definitions_never_leave_together(void **state) {
  (void)state;
  submit(renewable(0));
  struct publish *fresh = renewable(0);
  fresh->item.revision = 2;
  submit(fresh);
  submit(renewable(1));
  turn();
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_told(fresh, APPEND_OK);
}

static void who_is_refused_by_the_new_definition_lets_others_go_on(void **state) {
  (void)state;
  struct publish *refused = submit(renewable(5)), *passes = submit(renewable(0));
  turn();
  commit_with((const char *[]){"stale_topic", "stale_topic"});
  run_until(queries->in_flight);
  answer_query(definition(1, 2, 3));
  turn();
  commit();
  assert_told(passes, APPEND_OK);
  assert_int_equal(refused->answers, 0); /* the callback has answered */
  assert_int_equal(refused->status, APPEND_NO_PARTITION);
  assert_int_equal(append_pending(append), 0);
}

static void a_definition_that_cannot_be_read_is_told(void **state) {
  (void)state;
  struct publish *publish = submit(renewable(0));
  turn();
  commit_with((const char *[]){"stale_topic"});
  run_until(queries->in_flight);
  db_fixture_refuse(queries, 0, "53300", "too many", "");
  assert_told(publish, APPEND_UNAVAILABLE);
}

static void an_event_follows_its_stream_to_another_partition(void **state) {
  (void)state;
  struct publish *event = plain(0);
  event->item.transaction = &(struct append_transaction){.transactional_id = slice_text("tx")};
  submit(event);
  turn();
  commit_with((const char *[]){"other_partition"}); /* answers 33 */
  turn();
  assert_int_equal(value(0, 2), 33);
  commit_with((const char *[]){"appended"});
  assert_told(event, APPEND_OK);
  assert_int_equal(event->partition, 33);
}

/* ---- partitions that another transaction has locked ---- */

static void answer_wait(bool was_free) {
  PGresult *result = db_fixture_result(1);
  db_fixture_set_bool(result, 0, 0, was_free);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_AWAIT_PARTITION);
  db_fixture_commit(waiting, &result, 1);
}

static void a_busy_partition_is_waited_for_elsewhere_with_all_that_comes_for_it(void **state) {
  (void)state;
  struct publish *busy = submit(idempotent(0)), *neighbour = submit(idempotent(1));
  turn();
  commit_with((const char *[]){"partition_locked", "appended"});
  assert_told(neighbour, APPEND_OK);
  assert_int_equal(db_fixture_number(&waiting->sent[0], 0, 1), 0);
  struct publish *later = submit(idempotent(0));
  neighbour = submit(idempotent(1));
  turn();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_told(neighbour, APPEND_OK);
  assert_int_equal(busy->answers + later->answers, 0);

  struct db_connection *home = lane;
  answer_wait(true);
  lane = waiting;
  assert_int_equal(lane->sent[0].calls[0].statement, STATEMENT_KEEP_PARTITION);
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_told(busy, APPEND_OK);
  assert_true(busy->last_offset < later->last_offset);

  lane = home; /* where it goes on */
  submit(idempotent(0));
  turn();
  assert_int_equal(rows_in_flight(), 1);
}

static void a_partition_that_many_want_stays_in_the_line(void **state) {
  (void)state;
  submit(plain(0));
  turn();
  commit_with((const char *[]){"partition_locked"});
  answer_wait(false);
  struct publish *next = submit(plain(0));
  lane = waiting;
  commit();
  assert_int_equal(next->answers, 0);
  answer_wait(false);
  commit();
  assert_told(next, APPEND_OK);
  assert_int_equal(waiting->in_flight, 0);
}

static void without_a_session_left_a_free_partition_is_found_by_looking(void **state) {
  (void)state;
  for (int32_t i = 0; i < 3; i++) submit(plain(i));
  turn();
  commit_with((const char *[]){"partition_locked", "partition_locked", "partition_locked"});
  run_until(scout->in_flight);
  assert_int_equal(scout->sent[0].calls[0].statement, STATEMENT_FREE_PARTITIONS);
  PGresult *result = db_fixture_result(1);
  db_fixture_set_int4(result, 0, 0, 2);
  db_fixture_commit(scout, &result, 1);
  turn();
  assert_int_equal(rows_in_flight(), 1);
  assert_int_equal(value(0, 2), 2); /* the first is waited for, and is not asked about */
  commit();
  assert_told(&publishes[2], APPEND_OK);
}

static void time_that_ends_while_a_partition_is_busy_is_surely_not_appended(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  turn();
  commit_with((const char *[]){"partition_locked"});
  publish->item.deadline_us = LONG_AGO;
  run_until(publish->answers);
  assert_told(publish, APPEND_UNAVAILABLE);
  assert_string_equal(publish->reason,
                      "timed out waiting for a partition locked by another transaction");
  answer_wait(true); /* the lock has to be given back nevertheless */
  assert_int_equal(waiting->sent[0].count, 1);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_KEEP_PARTITION);
}

static void a_failed_transaction_leaves_no_partition_locked(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  turn();
  commit_with((const char *[]){"partition_locked"});
  answer_wait(true);
  db_fixture_refuse(waiting, 1, "22003", "out of range", "");
  assert_told(publish, APPEND_FAILED);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_RELEASE_PARTITIONS);
}

static void a_missing_standby_is_not_asked_for_again_and_again_by_who_waits(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.wait_for_replicas = true;
  submit(publish);
  turn();
  struct db_connection *home = lane = db_fixture[2];
  commit_with((const char *[]){"partition_locked"});
  answer_wait(false);
  lane = waiting;
  commit_with((const char *[]){"standby_missing"});
  turn();
  assert_int_equal(waiting->in_flight + home->in_flight, 0);
  run_until(home->in_flight); /* after a rest */
  lane = home;
  commit();
  assert_told(publish, APPEND_OK);
}

/* ---- everything at once ---- */

enum { PARTITIONS = 4 };

/* A PostgreSQL that stores what is sent, or finds one of the reasons not to. */
struct world {
  uint64_t noise;
  int64_t revision;
  int64_t stored[PARTITIONS]; /* the last sequence */
  unsigned troubles;          /* still to come */
  unsigned connections;
};

static bool is_trouble(struct world *world, unsigned one_in) {
  if (world->troubles == 0 || noise_below(&world->noise, one_in) != 0) return false;
  world->troubles--;
  return true;
}

static const char *store(struct world *world, const struct sent *sent, unsigned call,
                         const bool *busy) {
  int64_t partition = db_fixture_number(sent, call, 2);
  int64_t sequence = db_fixture_number(sent, call, 11);
  if (busy[partition]) return "partition_locked";
  if (db_fixture_number(sent, call, 1) != world->revision) return "stale_topic";
  if (sequence <= world->stored[partition]) return "duplicate";
  world->stored[partition] = sequence; /* gaps are allowed, going back is not: it would be lost */
  return "appended";
}

static void answer_group(struct world *world, struct db_connection *connection) {
  const struct sent *sent = &connection->sent[0];
  bool busy[PARTITIONS] = {false};
  for (unsigned i = 0; i < PARTITIONS; i++) busy[i] = connection == lane && is_trouble(world, 4);
  if (is_trouble(world, 8)) {
    db_fixture_refuse(connection, (unsigned)noise_below(&world->noise, sent->count), "40001", "",
                      "");
    return;
  }
  PGresult *results[MOST] = {NULL};
  for (unsigned i = 0; i < sent->count; i++) {
    if (sent->calls[i].statement != STATEMENT_APPEND) continue;
    results[i] = answer(store(world, sent, i, busy), 0, 1);
  }
  if (!is_trouble(world, 8)) {
    db_fixture_commit(connection, results, sent->count);
    return;
  }
  for (unsigned i = 0; i < sent->count; i++) PQclear(results[i]);
  db_fixture_lose(connection); /* after the commit */
  db_fixture_make_ready(connection);
}

static void answer_anybody(struct world *world) {
  for (unsigned i = 1; i <= world->connections; i++) {
    lane = db_fixture[i];
    if (lane->in_flight && noise_below(&world->noise, 4) > 0) answer_group(world, lane);
  }
  if (queries->in_flight) answer_query(definition(1, world->revision, PARTITIONS));
  if (waiting->in_flight && noise_below(&world->noise, 3) == 0) {
    unsigned statement = waiting->sent[0].calls[0].statement;
    if (statement == STATEMENT_AWAIT_PARTITION) {
      answer_wait(noise_below(&world->noise, 2));
    } else if (statement == STATEMENT_KEEP_PARTITION) {
      answer_group(world, waiting);
    } else {
      PGresult *nothing = NULL;
      db_fixture_commit(waiting, &nothing, 1);
    }
  }
  if (scout->in_flight) {
    PGresult *result = db_fixture_result(1);
    db_fixture_set_int4(result, 0, 0, 1);
    db_fixture_commit(scout, &result, 1);
  }
}

static void submit_and_check_order(unsigned connections) {
  struct world world = {.noise = 5, .revision = 1, .troubles = 150, .connections = connections};
  int64_t sequences[PARTITIONS] = {0};
  const int64_t limit_us = clock_monotonic_us() + 20000000;
  while (used < MOST || append_pending(append)) {
    assert_true(clock_monotonic_us() < limit_us);
    for (uint64_t i = noise_below(&world.noise, 12); i > 0 && used < MOST; i--) {
      int32_t partition = (int32_t)noise_below(&world.noise, PARTITIONS);
      struct publish *publish = renewable(partition);
      publish->item.rows->first_sequence = ++sequences[partition];
      publish->item.revision = world.revision - (int64_t)noise_below(&world.noise, 2);
      if (noise_below(&world.noise, 8) == 0) publish->item.rows->stored_bytes = 1 << 18;
      submit(publish);
    }
    if (is_trouble(&world, 6)) world.revision++;
    turn();
    answer_anybody(&world);
  }
  /* An item that was passed by would have been taken for a duplicate that was never stored. */
  for (unsigned i = 0; i < used; i++) {
    const struct publish *publish = &publishes[i];
    assert_int_equal(publish->answers, 1);
    assert_true(publish->status == APPEND_OK ||
                (publish->status == APPEND_DUPLICATE && publish->item.maybe_appended));
  }
}

static void whatever_happens_a_partition_keeps_the_order_of_submission(void **state) {
  (void)state;
  submit_and_check_order(1);
}

static int open_lanes(void **state) {
  (void)state;
  return append_fixture_open(4, 1 << 20, 100);
}

static void it_keeps_the_order_also_when_lanes_send_for_each_other(void **state) {
  (void)state;
  submit_and_check_order(4);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, append_fixture_close)

int main(void) {
  report_set_level(REPORT_ERROR);
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(what_does_not_fit_holds_up_its_own_partition_only,
                                      open_small_groups, append_fixture_close),
      ONE(a_topic_that_has_changed_is_read_once_and_its_items_go_on_in_order),
      ONE(items_of_two_definitions_never_leave_together),
      ONE(who_is_refused_by_the_new_definition_lets_others_go_on),
      ONE(a_definition_that_cannot_be_read_is_told),
      ONE(an_event_follows_its_stream_to_another_partition),
      ONE(a_busy_partition_is_waited_for_elsewhere_with_all_that_comes_for_it),
      ONE(a_partition_that_many_want_stays_in_the_line),
      ONE(without_a_session_left_a_free_partition_is_found_by_looking),
      ONE(time_that_ends_while_a_partition_is_busy_is_surely_not_appended),
      ONE(a_failed_transaction_leaves_no_partition_locked),
      ONE(a_missing_standby_is_not_asked_for_again_and_again_by_who_waits),
      ONE(whatever_happens_a_partition_keeps_the_order_of_submission),
      cmocka_unit_test_setup_teardown(it_keeps_the_order_also_when_lanes_send_for_each_other,
                                      open_lanes, append_fixture_close),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
