/* The queue before a session: what leaves together, in which order, and how waiting ends. */
#include "db/queue.h"

#include "db_fixture.h"
#include "unit.h"

enum { ITEMS = 8, DEPTH = 2 };

struct word {
  struct db_queue_item queued; /* first */
  unsigned ends;
  enum db_queue_end end;
};

/* What one batch took: as many words as the test allows, in the lane's order. */
struct group {
  struct db_batch batch; /* first */
  struct word *words[ITEMS];
  unsigned count;
};

static struct db_queue *lane;
static struct word words[ITEMS];
static struct group groups[ITEMS * 2];
static unsigned group_count, group_size;
static void (*again)(struct db_queue *lane,
                     struct db_queue_item *item); /* what a lost batch's words do */

static void on_done(struct db_batch *batch, enum db_outcome outcome,
                    const struct db_failure *failure) {
  struct group *group = (struct group *)batch;
  (void)failure;
  for (unsigned i = 0; outcome != DB_COMMITTED && i < group->count; i++) {
    again(lane, &group->words[i]->queued);
  }
  db_queue_dispatch(lane);
}

static bool send(void *owner, struct db_connection *connection) {
  static const struct db_call call;
  struct group *group = &groups[group_count];
  struct db_queue_item *item;
  assert_ptr_equal(owner, words);
  *group = (struct group){.batch.on_done = on_done};
  while (group->count < group_size && (item = db_queue_next(lane, NULL)) != NULL) {
    db_queue_take(lane, item);
    group->words[group->count++] = (struct word *)item;
  }
  if (group->count == 0) return false;
  group_count++;
  db_connection_send(connection, &group->batch, &call, 1);
  return true;
}

static void end(void *owner, struct db_queue_item *item, enum db_queue_end how,
                const char *reason) {
  struct word *word = (struct word *)item;
  (void)owner;
  assert_non_null(reason);
  word->ends++;
  word->end = how;
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(words, 0, sizeof words);
  group_count = 0;
  group_size = ITEMS;
  again = db_queue_requeue;
  lane = db_queue_open(&(struct db_queue_options){.database = &database,
                                                  .connections = 2,
                                                  .depth = DEPTH,
                                                  .send = send,
                                                  .end = end,
                                                  .owner = words});
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  if (lane) db_queue_close(lane);
  lane = NULL;
  db_fixture_end();
  return 0;
}

static void submit(unsigned first, unsigned last) {
  for (unsigned i = first; i <= last; i++) db_queue_submit(lane, &words[i].queued, INT64_MAX);
}

static void submit_one(void) {
  submit(0, 0);
}

static void assert_group(unsigned number, unsigned first, unsigned last) {
  assert_true(number < group_count);
  assert_int_equal(groups[number].count, last - first + 1);
  for (unsigned i = first; i <= last; i++) {
    assert_ptr_equal(groups[number].words[i - first], &words[i]);
  }
}

static void commit(struct db_connection *connection) {
  PGresult *none = NULL;
  db_fixture_commit(connection, &none, 1);
}

static void an_overdue_item_is_not_sent_again(void **state) {
  (void)state;
  submit(0, 0);
  turn();
  words[0].queued.deadline_us = 1;
  db_fixture_leave_unknown(session);
  assert_int_equal(group_count, 1);
  assert_int_equal(words[0].ends, 1);
  assert_int_equal(words[0].end, DB_QUEUE_TIMED_OUT);
}

static void what_arrives_in_one_turn_leaves_together(void **state) {
  (void)state;
  submit(0, 2);
  assert_int_equal(group_count, 0);
  turn();
  assert_int_equal(group_count, 1);
  assert_group(0, 0, 2);
}

static void what_arrives_at_the_end_of_a_turn_leaves_before_the_loop_sleeps(void **state) {
  (void)state;
  submit_at_turn_end(submit_one);
  assert_int_equal(group_count, 1);
}

static void sessions_share_the_work_and_what_is_too_much_waits(void **state) {
  (void)state;
  group_size = 1;
  submit(0, 5);
  turn();
  assert_int_equal(db_fixture[0]->in_flight, DEPTH);
  assert_int_equal(db_fixture[1]->in_flight, DEPTH);
  assert_ptr_equal(db_fixture[1]->sent[0].batch, &groups[1].batch);
  commit(db_fixture[1]);
  assert_int_equal(db_fixture[1]->in_flight, DEPTH);
  assert_group(4, 4, 4);
}

static void who_goes_again_keeps_its_place(void **state) {
  (void)state;
  group_size = 2;
  submit(0, 7);
  turn();
  db_fixture_leave_unknown(db_fixture[1]); /* had 2 and 3 */
  assert_group(4, 2, 3);
}

static void a_pause_holds_up_nobody_else(void **state) {
  (void)state;
  again = db_queue_retry;
  submit(0, 0);
  turn();
  db_fixture_leave_unknown(session);
  assert_int_equal(group_count, 1);
  submit(1, 1);
  turn();
  assert_group(1, 1, 1);
  run_until(group_count == 3);
  assert_group(2, 0, 0);
}

static void an_item_ends_when_its_time_does_though_it_pauses(void **state) {
  (void)state;
  again = db_queue_retry;
  submit(0, 1);
  turn();
  words[1].queued.deadline_us = 1;
  db_fixture_leave_unknown(session);
  run_until(words[1].ends);
  assert_int_equal(words[1].end, DB_QUEUE_TIMED_OUT);
  assert_int_equal(words[0].ends, 0);
}

static void items_wait_for_a_session_until_the_last_is_unreachable(void **state) {
  (void)state;
  db_fixture_lose(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  submit(0, 1);
  turn();
  db_fixture_make_down(db_fixture[0]);
  assert_int_equal(words[0].ends, 0);
  db_fixture_make_down(db_fixture[1]);
  assert_int_equal(words[0].ends + words[1].ends, 2);
  assert_int_equal(words[0].end, DB_QUEUE_UNAVAILABLE);
}

static void closing_ends_what_queues_and_what_would_go_again(void **state) {
  (void)state;
  group_size = 1;
  submit(0, 6);
  turn();
  db_queue_close(lane);
  lane = NULL;
  for (unsigned i = 0; i <= 6; i++) {
    assert_int_equal(words[i].ends, 1);
    assert_int_equal(words[i].end, DB_QUEUE_UNAVAILABLE);
  }
}

static void the_node_is_ready_while_all_its_sessions_are(void **state) {
  (void)state;
  assert_true(db_health_is_ready(&health));
  db_fixture_lose(db_fixture[1]);
  assert_false(db_health_is_ready(&health));
  db_fixture_make_ready(db_fixture[1]);
  assert_true(db_health_is_ready(&health));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(what_arrives_in_one_turn_leaves_together),
      TEST(an_overdue_item_is_not_sent_again),
      TEST(what_arrives_at_the_end_of_a_turn_leaves_before_the_loop_sleeps),
      TEST(sessions_share_the_work_and_what_is_too_much_waits),
      TEST(who_goes_again_keeps_its_place),
      TEST(a_pause_holds_up_nobody_else),
      TEST(an_item_ends_when_its_time_does_though_it_pauses),
      TEST(items_wait_for_a_session_until_the_last_is_unreachable),
      TEST(closing_ends_what_queues_and_what_would_go_again),
      TEST(the_node_is_ready_while_all_its_sessions_are),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
