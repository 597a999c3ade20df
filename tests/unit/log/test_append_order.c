/* Append ordering: a delayed item keeps its position and blocks only its own partition. */
#include "append_fixture.h"
#include "base/clock.h"
#include "base/report.h"
#include "topic/topics.h"
#include "unit.h"

static int open_one(void **state) {
  (void)state;
  return append_fixture_open(1, 1 << 20, 100);
}

static int open_two(void **state) {
  (void)state;
  return append_fixture_open(2, 1 << 20, 100);
}

static int open_small_batches(void **state) {
  (void)state;
  return append_fixture_open(1, 3000, 100);
}

/* Parameter `number` of row `row` in flight. */
static int64_t value(unsigned row, unsigned number) {
  return sent_row_number(&current_connection->sent[0], row, number);
}

static void an_oversized_item_blocks_only_its_own_partition(void **state) {
  (void)state;
  submit(plain(0));
  struct publish *large = submit(prepare(1, row_of_size(1, 5000)));
  struct publish *behind = submit(plain(1));
  struct publish *other = submit(plain(2));
  run_iteration();
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_completed(other, APPEND_APPENDED);
  assert_int_equal(large->completions + behind->completions, 0);
  commit();
  assert_completed(large, APPEND_APPENDED);
  assert_int_equal(behind->completions, 0);
  commit();
  assert_completed(behind, APPEND_APPENDED);
}

/* ---- small items beside large ones ---- */

static struct publish *large_item(int32_t partition) {
  return prepare(partition, row_of_size(1, 40000));
}

static void commit_express(void) {
  struct db_connection *home = current_connection;
  current_connection = express;
  commit();
  current_connection = home;
}

static void small_items_do_not_wait_for_large_ones_of_other_partitions(void **state) {
  (void)state;
  struct publish *large = submit(large_item(0));
  struct publish *together = submit(plain(1));
  run_until(express->in_flight);
  assert_int_equal(rows_in_flight(), 1);
  struct publish *later = submit(plain(1));
  commit_express();
  assert_completed(together, APPEND_APPENDED);
  run_until(express->in_flight);
  commit_express();
  assert_completed(later, APPEND_APPENDED);
  assert_int_equal(large->completions, 0);
  commit();
  assert_completed(large, APPEND_APPENDED);
}

static void a_small_item_does_not_overtake_a_large_one_of_its_partition(void **state) {
  (void)state;
  struct publish *large = submit(large_item(0));
  run_iteration();
  struct publish *small = submit(plain(0));
  run_iteration();
  run_iteration();
  assert_int_equal(express->in_flight, 0);
  commit();
  commit();
  assert_completed(small, APPEND_APPENDED);
  assert_true(large->order < small->order);
}

static void a_large_item_waits_for_its_partitions_express_transaction(void **state) {
  (void)state;
  submit(large_item(0));
  submit(plain(1));
  run_until(express->in_flight);
  struct publish *large = submit(large_item(1));
  commit();
  assert_int_equal(current_connection->in_flight, 0);
  commit_express();
  run_until(current_connection->in_flight);
  assert_int_equal(express->in_flight, 0);
  commit();
  assert_completed(large, APPEND_APPENDED);
}

/* The first transaction is small enough to be shared, but its item is not a small one. */
static void small_items_are_not_handed_to_a_connection_with_a_large_one(void **state) {
  (void)state;
  struct publish *large = submit(large_item(0));
  run_iteration();
  struct db_connection *first = db_fixture[1], *second = db_fixture[2];
  struct db_connection *busy = first->in_flight ? first : second;
  struct publish *small = NULL;
  for (unsigned i = 0; i < 20; i++) small = submit(plain(1));
  for (unsigned i = 0; i < 10; i++) run_iteration();
  current_connection = busy == first ? second : first;
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_completed(small, APPEND_APPENDED);
  assert_int_equal(large->completions, 0);
}

/* ---- topic changes ---- */

static PGresult *definition(int64_t log_id, int64_t revision, int32_t partitions) {
  PGresult *rows = db_fixture_result(TOPIC_PARTITION + 1);
  db_fixture_set_int8(rows, 0, TOPIC_PARTITION, 1); /* the position of the name in the query */
  db_fixture_set_bytes(rows, 0, TOPIC_NAME, slice_text("t"));
  db_fixture_set_int8(rows, 0, TOPIC_LOG_ID, log_id);
  db_fixture_set_int4(rows, 0, TOPIC_PARTITION_COUNT, partitions);
  db_fixture_set_int8(rows, 0, TOPIC_REVISION, revision);
  return rows;
}

static void complete_query(PGresult *rows) {
  db_fixture_commit(queries, &rows, 1);
}

/* Accepts the new definition if the topic still has the item's partition. */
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

static void a_changed_topic_is_reloaded_once_and_its_items_resume_in_order(void **state) {
  (void)state;
  struct publish *old[4];
  for (int32_t i = 0; i < 4; i++) old[i] = submit(renewable(i / 2));
  run_iteration();
  struct publish *queued = submit(renewable(0)); /* still has the old revision */
  commit_with((const char *[]){"stale_topic", "stale_topic", "stale_topic", "stale_topic"});
  struct publish *fresh = renewable(0);
  fresh->item.log_id = 7;
  fresh->item.revision = 3;
  submit(fresh);
  run_until(queries->in_flight);
  assert_int_equal(completions + current_connection->in_flight, 0);
  complete_query(definition(7, 3, 2));
  assert_int_equal(queries->in_flight, 0);
  run_iteration();
  assert_int_equal(rows_in_flight(), 6);
  for (unsigned i = 0; i < 6; i++) {
    assert_int_equal(value(i, 0), 7);
    assert_int_equal(value(i, 1), 3);
  }
  commit();
  assert_true(old[0]->last_offset < old[1]->last_offset);
  assert_true(old[1]->last_offset < queued->last_offset);
  assert_true(queued->last_offset < fresh->last_offset);
  assert_completed(old[3], APPEND_APPENDED);
}

static void items_of_different_revisions_never_share_a_batch(void **state) {
  (void)state;
  submit(renewable(0));
  struct publish *fresh = renewable(0);
  fresh->item.revision = 2;
  submit(fresh);
  submit(renewable(1));
  run_iteration();
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_completed(fresh, APPEND_APPENDED);
}

static void an_item_rejected_after_a_reload_does_not_block_others(void **state) {
  (void)state;
  struct publish *rejected = submit(renewable(5)), *passes = submit(renewable(0));
  run_iteration();
  commit_with((const char *[]){"stale_topic", "stale_topic"});
  run_until(queries->in_flight);
  complete_query(definition(1, 2, 3));
  run_iteration();
  commit();
  assert_completed(passes, APPEND_APPENDED);
  assert_int_equal(rejected->completions, 0); /* on_renew has completed it */
  assert_int_equal(rejected->status, APPEND_NO_PARTITION);
  assert_int_equal(append_pending(append), 0);
}

static void a_failed_reload_is_reported_as_unavailable(void **state) {
  (void)state;
  struct publish *publish = submit(renewable(0));
  run_iteration();
  commit_with((const char *[]){"stale_topic"});
  run_until(queries->in_flight);
  db_fixture_fail(queries, 0, "53300", "too many", "");
  assert_completed(publish, APPEND_UNAVAILABLE);
}

static void an_event_follows_its_stream_to_another_partition(void **state) {
  (void)state;
  struct publish *event = plain(0);
  event->item.transaction = &(struct append_transaction){.transactional_id = slice_text("tx")};
  submit(event);
  run_iteration();
  commit_with((const char *[]){"other_partition"}); /* redirects to partition 33 */
  run_iteration();
  assert_int_equal(value(0, 2), 33);
  commit_with((const char *[]){"appended"});
  assert_completed(event, APPEND_APPENDED);
  assert_int_equal(event->partition, 33);
}

/* ---- partitions that another transaction has locked ---- */

static void complete_wait(bool was_free) {
  PGresult *result = db_fixture_result(1);
  db_fixture_set_bool(result, 0, 0, was_free);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_AWAIT_PARTITION);
  db_fixture_commit(waiting, &result, 1);
}

static void a_locked_partition_moves_to_a_waiting_connection(void **state) {
  (void)state;
  struct publish *busy = submit(idempotent(0)), *neighbour = submit(idempotent(1));
  run_iteration();
  commit_with((const char *[]){"partition_locked", "appended"});
  assert_completed(neighbour, APPEND_APPENDED);
  assert_int_equal(db_fixture_number(&waiting->sent[0], 0, 1), 0);
  struct publish *later = submit(idempotent(0));
  neighbour = submit(idempotent(1));
  run_iteration();
  assert_int_equal(rows_in_flight(), 1);
  commit();
  assert_completed(neighbour, APPEND_APPENDED);
  assert_int_equal(busy->completions + later->completions, 0);

  struct db_connection *home = current_connection;
  complete_wait(true);
  current_connection = waiting;
  assert_int_equal(current_connection->sent[0].calls[0].statement, STATEMENT_KEEP_PARTITION);
  assert_int_equal(rows_in_flight(), 2);
  commit();
  assert_completed(busy, APPEND_APPENDED);
  assert_true(busy->last_offset < later->last_offset);

  current_connection = home; /* back on its regular connection */
  submit(idempotent(0));
  run_iteration();
  assert_int_equal(rows_in_flight(), 1);
}

static void a_contended_partition_stays_on_the_waiting_connection(void **state) {
  (void)state;
  submit(plain(0));
  run_iteration();
  commit_with((const char *[]){"partition_locked"});
  complete_wait(false);
  struct publish *next = submit(plain(0));
  current_connection = waiting;
  commit();
  assert_int_equal(next->completions, 0);
  complete_wait(false);
  commit();
  assert_completed(next, APPEND_APPENDED);
  assert_int_equal(waiting->in_flight, 0);
}

static void locked_partitions_are_polled_when_no_waiting_connection_is_free(void **state) {
  (void)state;
  for (int32_t i = 0; i < 3; i++) submit(plain(i));
  run_iteration();
  commit_with((const char *[]){"partition_locked", "partition_locked", "partition_locked"});
  run_until(poller->in_flight);
  assert_int_equal(poller->sent[0].calls[0].statement, STATEMENT_FREE_PARTITIONS);
  PGresult *result = db_fixture_result(1);
  db_fixture_set_int4(result, 0, 0, 2);
  db_fixture_commit(poller, &result, 1);
  run_iteration();
  assert_int_equal(rows_in_flight(), 1);
  assert_int_equal(value(0, 2), 2); /* the first is awaited, so it is not polled */
  commit();
  assert_completed(&publishes[2], APPEND_APPENDED);
}

static void an_item_that_expires_on_a_locked_partition_is_unavailable(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  run_iteration();
  commit_with((const char *[]){"partition_locked"});
  publish->item.deadline_us = LONG_AGO;
  run_until(publish->completions);
  assert_completed(publish, APPEND_UNAVAILABLE);
  assert_string_equal(publish->reason,
                      "timed out waiting for a partition locked by another transaction");
  complete_wait(true); /* the lock must still be released */
  assert_int_equal(waiting->sent[0].count, 1);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_KEEP_PARTITION);
}

static void a_failed_transaction_leaves_no_partition_locked(void **state) {
  (void)state;
  struct publish *publish = submit(plain(0));
  run_iteration();
  commit_with((const char *[]){"partition_locked"});
  complete_wait(true);
  db_fixture_fail(waiting, 1, "22003", "out of range", "");
  assert_completed(publish, APPEND_FAILED);
  assert_int_equal(waiting->sent[0].calls[0].statement, STATEMENT_RELEASE_PARTITIONS);
}

static void a_waiting_connection_does_not_spin_on_a_missing_standby(void **state) {
  (void)state;
  struct publish *publish = plain(0);
  publish->item.wait_for_replicas = true;
  submit(publish);
  run_iteration();
  struct db_connection *home = current_connection = db_fixture[2];
  commit_with((const char *[]){"partition_locked"});
  complete_wait(false);
  current_connection = waiting;
  commit_with((const char *[]){"standby_missing"});
  run_iteration();
  assert_int_equal(waiting->in_flight + home->in_flight, 0);
  run_until(home->in_flight); /* after a backoff */
  current_connection = home;
  commit();
  assert_completed(publish, APPEND_APPENDED);
}

/* ---- randomized faults ---- */

enum { PARTITIONS = 4 };

/* A mock PostgreSQL that stores appends and injects random faults. */
struct model {
  uint64_t noise;
  int64_t revision;
  int64_t stored[PARTITIONS]; /* the last sequence */
  unsigned faults;            /* left to inject */
  unsigned connections;
};

static bool inject_fault(struct model *model, unsigned one_in) {
  if (model->faults == 0 || noise_below(&model->noise, one_in) != 0) return false;
  model->faults--;
  return true;
}

static const char *store(struct model *model, const struct sent *sent, unsigned row,
                         const bool *busy) {
  int64_t partition = sent_row_number(sent, row, 2);
  int64_t sequence = sent_row_number(sent, row, 11);
  if (busy[partition]) return "partition_locked";
  if (sent_row_number(sent, row, 1) != model->revision) return "stale_topic";
  if (sequence <= model->stored[partition]) return "duplicate";
  model->stored[partition] = sequence; /* gaps are allowed, so a reordered item would be lost */
  return "appended";
}

static void complete_batch(struct model *model, struct db_connection *connection) {
  const struct sent *sent = &connection->sent[0];
  bool busy[PARTITIONS] = {false};
  for (unsigned i = 0; i < PARTITIONS; i++)
    busy[i] = connection == current_connection && inject_fault(model, 4);
  if (inject_fault(model, 8)) {
    db_fixture_fail(connection, (unsigned)noise_below(&model->noise, sent->count), "40001", "", "");
    return;
  }
  PGresult *results[MAX_ITEMS] = {NULL};
  static struct sent_row rows[MAX_ITEMS];
  for (unsigned i = 0, count = sent_rows(sent, rows); i < count; i++) {
    PGresult **result = &results[rows[i].call];
    *result = add_append_result(*result, store(model, sent, i, busy), 0, 1);
  }
  if (!inject_fault(model, 8)) {
    db_fixture_commit(connection, results, sent->count);
    return;
  }
  for (unsigned i = 0; i < sent->count; i++) PQclear(results[i]);
  db_fixture_lose(connection); /* after the commit */
  db_fixture_make_ready(connection);
}

static void complete_pending(struct model *model) {
  for (unsigned i = 1; i <= model->connections + 1; i++) {
    current_connection = i <= model->connections ? db_fixture[i] : express;
    if (current_connection->in_flight && noise_below(&model->noise, 4) > 0)
      complete_batch(model, current_connection);
  }
  if (queries->in_flight) complete_query(definition(1, model->revision, PARTITIONS));
  if (waiting->in_flight && noise_below(&model->noise, 3) == 0) {
    unsigned statement = waiting->sent[0].calls[0].statement;
    if (statement == STATEMENT_AWAIT_PARTITION) {
      complete_wait(noise_below(&model->noise, 2));
    } else if (statement == STATEMENT_KEEP_PARTITION) {
      complete_batch(model, waiting);
    } else {
      PGresult *none = NULL;
      db_fixture_commit(waiting, &none, 1);
    }
  }
  if (poller->in_flight) {
    PGresult *result = db_fixture_result(1);
    db_fixture_set_int4(result, 0, 0, 1);
    db_fixture_commit(poller, &result, 1);
  }
}

static void submit_and_check_order(unsigned connections) {
  struct model model = {.noise = 5, .revision = 1, .faults = 150, .connections = connections};
  int64_t sequences[PARTITIONS] = {0};
  const int64_t limit_us = clock_monotonic_us() + 20000000;
  while (used < MAX_ITEMS || append_pending(append)) {
    assert_true(clock_monotonic_us() < limit_us);
    for (uint64_t i = noise_below(&model.noise, 12); i > 0 && used < MAX_ITEMS; i--) {
      int32_t partition = (int32_t)noise_below(&model.noise, PARTITIONS);
      struct publish *publish = renewable(partition);
      publish->item.rows->first_sequence = ++sequences[partition];
      publish->item.revision = model.revision - (int64_t)noise_below(&model.noise, 2);
      if (noise_below(&model.noise, 8) == 0) publish->item.rows->byte_count = 1 << 18;
      submit(publish);
    }
    if (inject_fault(&model, 6)) model.revision++;
    run_iteration();
    complete_pending(&model);
  }
  /* An overtaken item would have been reported as a duplicate without being stored. */
  for (unsigned i = 0; i < used; i++) {
    const struct publish *publish = &publishes[i];
    assert_int_equal(publish->completions, 1);
    assert_true(publish->status == APPEND_APPENDED ||
                (publish->status == APPEND_DUPLICATE && publish->item.maybe_appended));
  }
}

static void a_partition_keeps_submission_order_under_random_faults(void **state) {
  (void)state;
  submit_and_check_order(1);
}

static int open_four(void **state) {
  (void)state;
  return append_fixture_open(4, 1 << 20, 100);
}

static void order_is_kept_when_connections_share_batches(void **state) {
  (void)state;
  submit_and_check_order(4);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, append_fixture_close)

int main(void) {
  report_set_level(REPORT_ERROR);
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(an_oversized_item_blocks_only_its_own_partition,
                                      open_small_batches, append_fixture_close),
      ONE(small_items_do_not_wait_for_large_ones_of_other_partitions),
      ONE(a_small_item_does_not_overtake_a_large_one_of_its_partition),
      ONE(a_large_item_waits_for_its_partitions_express_transaction),
      cmocka_unit_test_setup_teardown(small_items_are_not_handed_to_a_connection_with_a_large_one,
                                      open_two, append_fixture_close),
      ONE(a_changed_topic_is_reloaded_once_and_its_items_resume_in_order),
      ONE(items_of_different_revisions_never_share_a_batch),
      ONE(an_item_rejected_after_a_reload_does_not_block_others),
      ONE(a_failed_reload_is_reported_as_unavailable),
      ONE(an_event_follows_its_stream_to_another_partition),
      ONE(a_locked_partition_moves_to_a_waiting_connection),
      ONE(a_contended_partition_stays_on_the_waiting_connection),
      ONE(locked_partitions_are_polled_when_no_waiting_connection_is_free),
      ONE(an_item_that_expires_on_a_locked_partition_is_unavailable),
      ONE(a_failed_transaction_leaves_no_partition_locked),
      ONE(a_waiting_connection_does_not_spin_on_a_missing_standby),
      ONE(a_partition_keeps_submission_order_under_random_faults),
      cmocka_unit_test_setup_teardown(order_is_kept_when_connections_share_batches, open_four,
                                      append_fixture_close),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
