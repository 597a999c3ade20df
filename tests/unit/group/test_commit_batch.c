/* Offset commits: batching into transactions, retries and the result of each commit. */
#include "group/commit_batch.h"

#include <ev.h>

#include "base/clock.h"
#include "base/report.h"
#include "db_fixture.h"
#include "unit.h"

enum { ITEMS = 300 };

struct request {
  struct offset_commit item; /* first */
  unsigned completions;
  enum control_status status;
  char code[40], detail[40];
};

static struct offset_commits *commits;
static struct request requests[ITEMS];

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(requests, 0, sizeof requests);
  commits = offset_commits_open(&database);
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  if (commits) offset_commits_close(commits);
  commits = NULL;
  db_fixture_end();
  return 0;
}

static void on_done(struct offset_commit *item, const struct control_result *result) {
  struct request *request = (struct request *)item;
  request->completions++;
  request->status = result->status;
  snprintf(request->code, sizeof request->code, "%s", result->code);
  snprintf(request->detail, sizeof request->detail, "%s", result->detail);
}

static struct request *submit(unsigned number, const char *group, int64_t offset) {
  struct request *request = &requests[number];
  request->item.group = slice_text(group);
  request->item.topic = slice_text("t");
  request->item.member = slice_text("m");
  request->item.generation = 3;
  request->item.deadline_us = clock_monotonic_us() + 5000000;
  request->item.on_done = on_done;
  offset_commit_add(&request->item, 0, offset);
  offset_commits_submit(commits, &request->item);
  return request;
}

static PGresult *result_row(const char *status, const char *code, const char *detail) {
  PGresult *result = db_fixture_result(3);
  db_fixture_set_bytes(result, 0, 0, slice_text(status));
  if (code) db_fixture_set_bytes(result, 0, 1, slice_text(code));
  if (detail) db_fixture_set_bytes(result, 0, 2, slice_text(detail));
  return result;
}

/* Commits with one result for each item. The leading call has no result. */
static void commit(PGresult **results, unsigned count) {
  PGresult *all[1 + ITEMS] = {NULL};
  for (unsigned i = 0; i < count; i++) all[1 + i] = results[i];
  db_fixture_commit(first_connection, all, 1 + count);
}

static void assert_completed(const struct request *request, enum control_status status) {
  assert_int_equal(request->completions, 1);
  assert_int_equal(request->status, status);
}

static void concurrent_commits_share_a_transaction_sorted_by_group(void **state) {
  (void)state;
  submit(0, "b", 1);
  submit(1, "a", 2);
  submit(2, "c", 3);
  run_iteration();
  assert_int_equal(first_connection->in_flight, 1);
  assert_int_equal(first_connection->sent[0].count, 1 + 3);
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 1, 0), "a");
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 2, 0), "b");
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 3, 0), "c");
  assert_int_equal(db_fixture_number(&first_connection->sent[0], 1, 3), 3);
  assert_true(db_fixture_is_null(&first_connection->sent[0], 1, 4));
  submit(3, "a", 9); /* waits for the next batch */
  run_iteration();
  assert_int_equal(first_connection->in_flight, 1);
  PGresult *results[] = {result_row("committed", NULL, NULL),
                         result_row("rejected", "NOT_OWNER", "{}"),
                         result_row("committed", NULL, NULL)};
  commit(results, 3);
  assert_completed(&requests[1], CONTROL_OK);
  assert_completed(&requests[0], CONTROL_REJECTED);
  assert_string_equal(requests[0].code, "NOT_OWNER");
  assert_string_equal(requests[0].detail, "{}");
  assert_completed(&requests[2], CONTROL_OK);
  assert_int_equal(first_connection->sent[0].count, 1 + 1);
  PGresult *last[] = {result_row("committed", NULL, NULL)};
  commit(last, 1);
  assert_completed(&requests[3], CONTROL_OK);
}

static void no_result_is_reported_before_the_commit(void **state) {
  (void)state;
  struct request *request = submit(0, "g", 1);
  run_iteration();
  assert_int_equal(request->completions, 0);
  PGresult *results[] = {result_row("committed", NULL, NULL)};
  commit(results, 1);
  assert_completed(request, CONTROL_OK);
}

static void a_commit_for_a_locked_group_is_retried(void **state) {
  (void)state;
  struct request *request = submit(0, "g", 1);
  run_iteration();
  PGresult *results[] = {result_row("busy", NULL, NULL)};
  commit(results, 1);
  assert_int_equal(request->completions, 0);
  run_until(first_connection->in_flight);
  assert_int_equal(first_connection->in_flight, 1);
  PGresult *again[] = {result_row("committed", NULL, NULL)};
  commit(again, 1);
  assert_completed(request, CONTROL_OK);
}

static void a_rejected_retry_after_a_lost_connection_has_an_unknown_outcome(void **state) {
  (void)state;
  struct request *first = submit(0, "g", 1), *second = submit(1, "h", 2);
  run_iteration();
  db_fixture_lose(first_connection);
  run_iteration();
  assert_int_equal(first->completions + second->completions, 0);
  db_fixture_make_ready(first_connection);
  run_iteration();
  assert_int_equal(first_connection->sent[0].count, 1 + 2);
  PGresult *results[] = {result_row("committed", NULL, NULL),
                         result_row("rejected", "GEN_MISMATCH", "{}")};
  commit(results, 2);
  assert_completed(first, CONTROL_OK);
  assert_completed(second, CONTROL_UNKNOWN);
}

static void an_item_error_fails_that_item_and_the_others_are_retried(void **state) {
  (void)state;
  struct request *first = submit(0, "a", 1), *bad = submit(1, "b", 2);
  run_iteration();
  db_fixture_fail(first_connection, 2, "22021", "bad text", "");
  assert_completed(bad, CONTROL_FAILED);
  assert_int_equal(first->completions, 0);
  assert_int_equal(first_connection->sent[0].count, 1 + 1);
  PGresult *results[] = {result_row("committed", NULL, NULL)};
  commit(results, 1);
  assert_completed(first, CONTROL_OK);
}

static void a_server_error_fails_the_whole_batch(void **state) {
  (void)state;
  struct request *first = submit(0, "a", 1), *second = submit(1, "b", 2);
  run_iteration();
  db_fixture_fail(first_connection, 1, "53100", "disk full", "");
  assert_completed(first, CONTROL_UNAVAILABLE);
  assert_completed(second, CONTROL_UNAVAILABLE);
}

static void commits_are_unavailable_without_a_connection(void **state) {
  (void)state;
  db_fixture_make_down(first_connection);
  struct request *request = submit(0, "g", 1);
  run_iteration();
  assert_completed(request, CONTROL_UNAVAILABLE);
}

static void a_queued_commit_times_out(void **state) {
  (void)state;
  db_fixture_lose(first_connection); /* reconnecting, so items keep waiting */
  struct request *request = submit(0, "g", 1);
  request->item.queued.deadline_us = 1;
  run_iteration();
  run_until(request->completions);
  assert_completed(request, CONTROL_TIMED_OUT);
}

static void a_transaction_has_at_most_256_commits(void **state) {
  (void)state;
  for (unsigned i = 0; i < ITEMS; i++) submit(i, "g", i);
  run_iteration();
  assert_int_equal(first_connection->sent[0].count, 1 + 256);
}

static void closing_completes_every_commit(void **state) {
  (void)state;
  struct request *sent = submit(0, "g", 1);
  run_iteration();
  struct request *queued = submit(1, "g", 1);
  offset_commits_close(commits);
  commits = NULL;
  assert_int_equal(sent->completions, 1);
  assert_int_not_equal(sent->status, CONTROL_OK);
  assert_completed(queued, CONTROL_UNAVAILABLE);
}

int main(void) {
  report_set_level(REPORT_ERROR);
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(concurrent_commits_share_a_transaction_sorted_by_group),
      TEST(no_result_is_reported_before_the_commit),
      TEST(a_commit_for_a_locked_group_is_retried),
      TEST(a_rejected_retry_after_a_lost_connection_has_an_unknown_outcome),
      TEST(an_item_error_fails_that_item_and_the_others_are_retried),
      TEST(a_server_error_fails_the_whole_batch),
      TEST(commits_are_unavailable_without_a_connection),
      TEST(a_queued_commit_times_out),
      TEST(a_transaction_has_at_most_256_commits),
      TEST(closing_completes_every_commit),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
