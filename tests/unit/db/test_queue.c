/* db_queue: batching, ordering, retries and deadlines. */
#include "db/queue.h"

#include "db_fixture.h"
#include "unit.h"

enum { ITEMS = 16, DEPTH = 2 };
enum { ALICE = 1, BOB, CAROL };

struct entry {
  struct db_queue_item queued; /* first */
  unsigned ends;
  enum db_queue_end end;
};

/* The items of one batch, in queue order: at most `group_size`. */
struct group {
  struct db_batch batch; /* first */
  struct entry *entries[ITEMS];
  unsigned count;
};

static struct db_queue *queue;
static struct entry entries[ITEMS];
static struct group groups[ITEMS * 2];
static unsigned group_count, group_size;
static void (*resubmit)(struct db_queue *queue,
                        struct db_queue_item *item); /* applied to the items of a lost batch */

static void on_done(struct db_batch *batch, enum db_outcome outcome,
                    const struct db_failure *failure) {
  struct group *group = (struct group *)batch;
  (void)failure;
  for (unsigned i = 0; outcome != DB_COMMITTED && i < group->count; i++) {
    resubmit(queue, &group->entries[i]->queued);
  }
  db_queue_dispatch(queue);
}

static bool send(void *owner, struct db_connection *connection) {
  static const struct db_call call;
  struct group *group = &groups[group_count];
  struct db_queue_item *item;
  assert_ptr_equal(owner, entries);
  *group = (struct group){.batch.on_done = on_done};
  while (group->count < group_size && (item = db_queue_next(queue, NULL)) != NULL) {
    db_queue_take(queue, item);
    group->entries[group->count++] = (struct entry *)item;
  }
  if (group->count == 0) return false;
  group_count++;
  db_connection_send(connection, &group->batch, &call, 1);
  return true;
}

static void end(void *owner, struct db_queue_item *item, enum db_queue_end how,
                const char *reason) {
  struct entry *entry = (struct entry *)item;
  (void)owner;
  assert_non_null(reason);
  entry->ends++;
  entry->end = how;
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(entries, 0, sizeof entries);
  group_count = 0;
  group_size = ITEMS;
  resubmit = db_queue_requeue;
  queue = db_queue_open(&(struct db_queue_options){.database = &database,
                                                   .connections = 2,
                                                   .has_reserve = true,
                                                   .depth = DEPTH,
                                                   .send = send,
                                                   .end = end,
                                                   .owner = entries});
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  if (queue) db_queue_close(queue);
  queue = NULL;
  db_fixture_end();
  return 0;
}

static void submit_as(uint64_t principal, unsigned first, unsigned last) {
  for (unsigned i = first; i <= last; i++) {
    db_queue_submit(queue, &entries[i].queued, principal, INT64_MAX);
  }
}

static void submit(unsigned first, unsigned last) {
  submit_as(DB_PRINCIPAL_BROKER, first, last);
}

static void submit_one(void) {
  submit(0, 0);
}

static void assert_group(unsigned number, unsigned first, unsigned last) {
  assert_true(number < group_count);
  assert_int_equal(groups[number].count, last - first + 1);
  for (unsigned i = first; i <= last; i++) {
    assert_ptr_equal(groups[number].entries[i - first], &entries[i]);
  }
}

static void commit(struct db_connection *connection) {
  PGresult *none = NULL;
  db_fixture_commit(connection, &none, 1);
}

static void an_overdue_item_is_not_sent_again(void **state) {
  (void)state;
  submit(0, 0);
  run_iteration();
  entries[0].queued.deadline_us = 1;
  db_fixture_leave_unknown(first_connection);
  assert_int_equal(group_count, 1);
  assert_int_equal(entries[0].ends, 1);
  assert_int_equal(entries[0].end, DB_QUEUE_TIMED_OUT);
}

static void items_of_one_iteration_share_a_batch(void **state) {
  (void)state;
  submit(0, 2);
  assert_int_equal(group_count, 0);
  run_iteration();
  assert_int_equal(group_count, 1);
  assert_group(0, 0, 2);
}

static void items_submitted_late_in_an_iteration_are_sent_before_the_loop_sleeps(void **state) {
  (void)state;
  submit_before_sleep(submit_one);
  assert_int_equal(group_count, 1);
}

static void connections_share_the_load_and_the_excess_waits(void **state) {
  (void)state;
  group_size = 1;
  submit(0, 5);
  run_iteration();
  assert_int_equal(db_fixture[0]->in_flight, DEPTH);
  assert_int_equal(db_fixture[1]->in_flight, DEPTH);
  assert_ptr_equal(db_fixture[1]->sent[0].batch, &groups[1].batch);
  commit(db_fixture[1]);
  assert_int_equal(db_fixture[1]->in_flight, DEPTH);
  assert_group(4, 4, 4);
}

/* Fills the pipelines of both connections with items 0 to 3, and leaves 4 and 5 queued. */
static void saturate_as_alice(void) {
  group_size = 1;
  submit_as(ALICE, 0, 5);
  run_iteration();
  assert_int_equal(group_count, 4);
  assert_int_equal(db_fixture_count, 2);
}

static void open_reserve(void) {
  run_iteration();
  assert_int_equal(db_fixture_count, 3);
  db_fixture_make_ready(db_fixture[2]);
}

static void a_principal_at_its_limit_does_not_get_the_reserve(void **state) {
  (void)state;
  saturate_as_alice();
  submit_as(BOB, 6, 6);
  open_reserve();
  assert_group(4, 6, 6);
  commit(db_fixture[2]);
  assert_int_equal(group_count, 5);
}

static void principals_are_served_in_turn(void **state) {
  (void)state;
  saturate_as_alice();
  submit_as(BOB, 6, 9);
  submit_as(CAROL, 10, 11);
  open_reserve();
  assert_group(4, 6, 6);
  assert_int_equal(group_count, 5); /* neither may queue behind the other */
  commit(db_fixture[2]);
  assert_group(5, 10, 10);
  commit(db_fixture[2]);
  assert_group(6, 7, 7);
}

static void a_shared_item_does_not_wait_for_its_first_principal(void **state) {
  (void)state;
  saturate_as_alice();
  db_queue_share(&entries[4].queued, ALICE);
  db_queue_share(&entries[5].queued, BOB);
  open_reserve();
  assert_int_equal(group_count, 5);
  assert_group(4, 5, 5);
}

static void a_requeued_item_keeps_its_position(void **state) {
  (void)state;
  group_size = 2;
  submit(0, 7);
  run_iteration();
  db_fixture_leave_unknown(db_fixture[1]); /* had items 2 and 3 */
  assert_group(4, 2, 3);
}

static void a_backoff_does_not_block_other_items(void **state) {
  (void)state;
  resubmit = db_queue_retry;
  submit(0, 0);
  run_iteration();
  db_fixture_leave_unknown(first_connection);
  assert_int_equal(group_count, 1);
  submit(1, 1);
  run_iteration();
  assert_group(1, 1, 1);
  run_until(group_count == 3);
  assert_group(2, 0, 0);
}

static void an_item_times_out_during_its_backoff(void **state) {
  (void)state;
  resubmit = db_queue_retry;
  submit(0, 1);
  run_iteration();
  entries[1].queued.deadline_us = 1;
  db_fixture_leave_unknown(first_connection);
  run_until(entries[1].ends);
  assert_int_equal(entries[1].end, DB_QUEUE_TIMED_OUT);
  assert_int_equal(entries[0].ends, 0);
}

static void items_wait_until_every_connection_is_down(void **state) {
  (void)state;
  db_fixture_lose(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  submit(0, 1);
  run_iteration();
  db_fixture_make_down(db_fixture[0]);
  assert_int_equal(entries[0].ends, 0);
  db_fixture_make_down(db_fixture[1]);
  assert_int_equal(entries[0].ends + entries[1].ends, 2);
  assert_int_equal(entries[0].end, DB_QUEUE_UNAVAILABLE);
}

static void closing_fails_queued_and_in_flight_items(void **state) {
  (void)state;
  group_size = 1;
  submit(0, 6);
  run_iteration();
  db_queue_close(queue);
  queue = NULL;
  for (unsigned i = 0; i <= 6; i++) {
    assert_int_equal(entries[i].ends, 1);
    assert_int_equal(entries[i].end, DB_QUEUE_UNAVAILABLE);
  }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(items_of_one_iteration_share_a_batch),
      TEST(an_overdue_item_is_not_sent_again),
      TEST(items_submitted_late_in_an_iteration_are_sent_before_the_loop_sleeps),
      TEST(connections_share_the_load_and_the_excess_waits),
      TEST(a_principal_at_its_limit_does_not_get_the_reserve),
      TEST(principals_are_served_in_turn),
      TEST(a_shared_item_does_not_wait_for_its_first_principal),
      TEST(a_requeued_item_keeps_its_position),
      TEST(a_backoff_does_not_block_other_items),
      TEST(an_item_times_out_during_its_backoff),
      TEST(items_wait_until_every_connection_is_down),
      TEST(closing_fails_queued_and_in_flight_items),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
