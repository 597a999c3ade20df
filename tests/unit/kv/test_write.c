/* Key-value writes: batching, ordering and which failures are retried. */
#include "kv/write.h"

#include "base/clock.h"
#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "log/notify.h"
#include "unit.h"

struct caller {
  struct bucket_change change; /* first */
  unsigned completions;
  enum control_status status;
  char code[40];
};

static struct bucket_changes *changes;
static struct caller callers[5];
static int64_t notified[2]; /* end offsets of buckets 0 and 1 */

void notify_end_offset(struct notifier *notifier, int64_t log_id, int32_t partition,
                       int64_t end_offset) {
  (void)notifier;
  assert_int_equal(partition, 0);
  notified[log_id] = end_offset;
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(callers, 0, sizeof callers);
  memset(notified, 0, sizeof notified);
  changes = bucket_changes_open(&database, NULL);
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  bucket_changes_close(changes);
  db_fixture_end();
  return 0;
}

static void on_done(struct bucket_change *change, const struct control_result *result) {
  struct caller *caller = (struct caller *)change;
  caller->completions++;
  caller->status = result->status;
  snprintf(caller->code, sizeof caller->code, "%s", result->code);
}

static void put(unsigned number, const char *bucket, const char *value) {
  callers[number].change = (struct bucket_change){.bucket = slice_text(bucket),
                                                  .key = slice_text("k"),
                                                  .value = slice_text(value),
                                                  .deadline_us = clock_monotonic_us() + 5000000,
                                                  .on_done = on_done};
  bucket_changes_submit(changes, &callers[number].change);
}

static PGresult *result_row(const char *status, int64_t bucket_id, int64_t first_revision) {
  PGresult *result = db_fixture_result(5);
  db_fixture_set_bytes(result, 0, CHANGE_STATUS, slice_text(status));
  db_fixture_set_int8(result, 0, CHANGE_BUCKET_ID, bucket_id);
  db_fixture_set_int8(result, 0, CHANGE_FIRST_REVISION, first_revision);
  db_fixture_set_int4(result, 0, CHANGE_MAX_VALUE_BYTES, 3);
  return result;
}

static void assert_completed(unsigned number, enum control_status status, int64_t revision) {
  assert_int_equal(callers[number].completions, 1);
  assert_int_equal(callers[number].status, status);
  assert_int_equal(callers[number].change.revision, revision);
}

static void writes_to_a_bucket_share_a_call_and_get_consecutive_revisions(void **state) {
  (void)state;
  put(0, "b", "1");
  put(1, "a", "2");
  put(2, "b", "too long");
  put(3, "b", "3");
  run_iteration();
  const struct sent *sent = &first_connection->sent[0];
  assert_int_equal(sent->count, 2);
  assert_slice_text(db_fixture_bytes(sent, 0, 0), "a");
  assert_slice_text(db_fixture_bytes(sent, 1, 0), "b");
  struct cursor values;
  assert_int_equal(db_array_open(&values, db_fixture_bytes(sent, 1, 2)), 3);
  assert_slice_text(db_array_next(&values), "1");
  PGresult *results[] = {result_row("applied", 0, 41), result_row("applied", 1, 7)};
  db_fixture_commit(first_connection, results, 2);
  assert_completed(0, CONTROL_OK, 7);
  assert_completed(1, CONTROL_OK, 41);
  assert_completed(2, CONTROL_REJECTED, 0);
  assert_string_equal(callers[2].code, "value_too_long");
  assert_completed(3, CONTROL_OK, 8);
  assert_int_equal(notified[0], 42);
  assert_int_equal(notified[1], 9);
}

static void a_locked_bucket_is_waited_for_only_once(void **state) {
  (void)state;
  put(0, "held", "1");
  run_iteration();
  assert_true(db_fixture_number(&first_connection->sent[0], 0, 4) > 0);
  PGresult *busy[] = {result_row("busy", 0, 0)};
  db_fixture_commit(first_connection, busy, 1);
  run_until(first_connection->in_flight > 0);
  assert_int_equal(callers[0].completions, 0);
  assert_int_equal(db_fixture_number(&first_connection->sent[0], 0, 4), 0);
  PGresult *gone[] = {result_row("no_bucket", 0, 0)};
  db_fixture_commit(first_connection, gone, 1);
  assert_completed(0, CONTROL_REJECTED, 0);
}

static void writes_to_a_locked_bucket_keep_their_order(void **state) {
  (void)state;
  put(0, "held", "1");
  run_iteration();
  put(1, "held", "2");
  put(2, "free", "3");
  PGresult *busy[] = {result_row("busy", 0, 0)};
  db_fixture_commit(first_connection, busy, 1);
  run_until(first_connection->in_flight > 0);
  assert_int_equal(first_connection->sent[0].count, 1);
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 0, 0), "free");
  PGresult *done[] = {result_row("applied", 1, 1)};
  db_fixture_commit(first_connection, done, 1);
  run_until(first_connection->in_flight > 0);
  struct cursor values;
  assert_int_equal(db_array_open(&values, db_fixture_bytes(&first_connection->sent[0], 0, 2)), 2);
  assert_slice_text(db_array_next(&values), "1");
  PGresult *both[] = {result_row("applied", 0, 1)};
  db_fixture_commit(first_connection, both, 1);
  assert_completed(0, CONTROL_OK, 1);
  assert_completed(1, CONTROL_OK, 2);
}

static void an_error_fails_only_the_writes_of_its_bucket(void **state) {
  (void)state;
  put(0, "a", "1");
  put(1, "b", "1");
  run_iteration();
  db_fixture_fail(first_connection, 0, "22021", "bad", "");
  assert_completed(0, CONTROL_FAILED, 0);
  PGresult *results[] = {result_row("applied", 1, 1)};
  db_fixture_commit(first_connection, results, 1);
  assert_completed(1, CONTROL_OK, 1);
}

static void a_write_with_an_unknown_outcome_is_not_retried(void **state) {
  (void)state;
  put(0, "b", "1");
  run_iteration();
  db_fixture_lose(first_connection);
  assert_completed(0, CONTROL_UNKNOWN, 0);
}

int main(void) {
  report_set_level(REPORT_ERROR);
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(writes_to_a_bucket_share_a_call_and_get_consecutive_revisions),
      TEST(a_locked_bucket_is_waited_for_only_once),
      TEST(writes_to_a_locked_bucket_keep_their_order),
      TEST(an_error_fails_only_the_writes_of_its_bucket),
      TEST(a_write_with_an_unknown_outcome_is_not_retried),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
