/* Changes of key-value buckets: what shares a call and a commit, what goes again, and what never
 * does. */
#include "kv/write.h"

#include "base/clock.h"
#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "log/notify.h"
#include "unit.h"

struct asker {
  struct bucket_change change; /* first */
  unsigned answers;
  enum control_status status;
  char code[40];
};

static struct bucket_changes *changes;
static struct asker askers[5];
static int64_t announced[2]; /* the ends of buckets 0 and 1 */

void notify_end_offset(struct notifier *notifier, int64_t log_id, int32_t partition,
                       int64_t end_offset) {
  (void)notifier;
  assert_int_equal(partition, 0);
  announced[log_id] = end_offset;
}

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(askers, 0, sizeof askers);
  memset(announced, 0, sizeof announced);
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
  struct asker *asker = (struct asker *)change;
  asker->answers++;
  asker->status = result->status;
  snprintf(asker->code, sizeof asker->code, "%s", result->code);
}

static void put(unsigned number, const char *bucket, const char *value) {
  askers[number].change = (struct bucket_change){.bucket = slice_text(bucket),
                                                 .key = slice_text("k"),
                                                 .value = slice_text(value),
                                                 .deadline_us = clock_monotonic_us() + 5000000,
                                                 .on_done = on_done};
  bucket_changes_submit(changes, &askers[number].change);
}

static PGresult *said(int32_t status, int64_t bucket_id, int64_t first_revision) {
  PGresult *result = db_fixture_result(5);
  db_fixture_set_int4(result, 0, CHANGE_STATUS, status);
  db_fixture_set_int8(result, 0, CHANGE_BUCKET_ID, bucket_id);
  db_fixture_set_int8(result, 0, CHANGE_FIRST_REVISION, first_revision);
  db_fixture_set_int4(result, 0, CHANGE_MAX_VALUE_BYTES, 3);
  return result;
}

static void assert_told(unsigned number, enum control_status status, int64_t revision) {
  assert_int_equal(askers[number].answers, 1);
  assert_int_equal(askers[number].status, status);
  assert_int_equal(askers[number].change.revision, revision);
}

static void a_bucket_has_one_call_and_each_change_its_revision(void **state) {
  (void)state;
  put(0, "b", "1");
  put(1, "a", "2");
  put(2, "b", "too long");
  put(3, "b", "3");
  turn();
  const struct sent *sent = &session->sent[0];
  assert_int_equal(sent->count, 2);
  assert_slice_text(db_fixture_bytes(sent, 0, 0), "a");
  assert_slice_text(db_fixture_bytes(sent, 1, 0), "b");
  struct cursor values;
  assert_int_equal(db_array_open(&values, db_fixture_bytes(sent, 1, 2)), 3);
  assert_slice_text(db_array_next(&values), "1");
  PGresult *results[] = {said(CHANGE_DONE, 0, 41), said(CHANGE_DONE, 1, 7)};
  db_fixture_commit(session, results, 2);
  assert_told(0, CONTROL_OK, 7);
  assert_told(1, CONTROL_OK, 41);
  assert_told(2, CONTROL_REJECTED, 0);
  assert_string_equal(askers[2].code, "value_too_long");
  assert_told(3, CONTROL_OK, 8);
  assert_int_equal(announced[0], 42);
  assert_int_equal(announced[1], 9);
}

static void a_bucket_that_is_held_makes_others_wait_once(void **state) {
  (void)state;
  put(0, "held", "1");
  turn();
  assert_true(db_fixture_number(&session->sent[0], 0, 4) > 0);
  PGresult *busy[] = {said(CHANGE_BUSY, 0, 0)};
  db_fixture_commit(session, busy, 1);
  run_until(session->in_flight > 0);
  assert_int_equal(askers[0].answers, 0);
  assert_int_equal(db_fixture_number(&session->sent[0], 0, 4), 0);
  PGresult *gone[] = {said(CHANGE_NO_BUCKET, 0, 0)};
  db_fixture_commit(session, gone, 1);
  assert_told(0, CONTROL_REJECTED, 0);
}

static void what_comes_for_a_held_bucket_overtakes_nothing(void **state) {
  (void)state;
  put(0, "held", "1");
  turn();
  put(1, "held", "2");
  put(2, "free", "3");
  PGresult *busy[] = {said(CHANGE_BUSY, 0, 0)};
  db_fixture_commit(session, busy, 1);
  run_until(session->in_flight > 0);
  assert_int_equal(session->sent[0].count, 1);
  assert_slice_text(db_fixture_bytes(&session->sent[0], 0, 0), "free");
  PGresult *done[] = {said(CHANGE_DONE, 1, 1)};
  db_fixture_commit(session, done, 1);
  run_until(session->in_flight > 0);
  struct cursor values;
  assert_int_equal(db_array_open(&values, db_fixture_bytes(&session->sent[0], 0, 2)), 2);
  assert_slice_text(db_array_next(&values), "1");
  PGresult *both[] = {said(CHANGE_DONE, 0, 1)};
  db_fixture_commit(session, both, 1);
  assert_told(0, CONTROL_OK, 1);
  assert_told(1, CONTROL_OK, 2);
}

static void a_mistake_is_told_to_those_who_made_it(void **state) {
  (void)state;
  put(0, "a", "1");
  put(1, "b", "1");
  turn();
  db_fixture_refuse(session, 0, "22021", "bad", "");
  assert_told(0, CONTROL_FAILED, 0);
  PGresult *results[] = {said(CHANGE_DONE, 1, 1)};
  db_fixture_commit(session, results, 1);
  assert_told(1, CONTROL_OK, 1);
}

static void a_change_whose_answer_is_lost_is_not_made_again(void **state) {
  (void)state;
  put(0, "b", "1");
  turn();
  db_fixture_lose(session);
  assert_told(0, CONTROL_UNKNOWN, 0);
}

int main(void) {
  report_set_level(REPORT_ERROR);
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(a_bucket_has_one_call_and_each_change_its_revision),
      TEST(a_bucket_that_is_held_makes_others_wait_once),
      TEST(what_comes_for_a_held_bucket_overtakes_nothing),
      TEST(a_mistake_is_told_to_those_who_made_it),
      TEST(a_change_whose_answer_is_lost_is_not_made_again),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
