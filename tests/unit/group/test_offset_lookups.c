/* Committed offset lookups: concurrent lookups share a query, and each gets its own result. */
#include "group/offset_lookups.h"

#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "unit.h"

struct caller {
  struct offset_lookup request; /* first */
  unsigned completions;
  enum control_status status;
  int64_t next_offset;
};

static struct db_lookups *lookups;
static struct caller callers[3];

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(callers, 0, sizeof callers);
  lookups = offset_lookups_open(&database);
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  db_lookups_close(lookups);
  db_fixture_end();
  return 0;
}

static void on_done(struct offset_lookup *request, enum control_status status, int64_t next_offset,
                    const char *reason) {
  struct caller *caller = (struct caller *)request;
  (void)reason;
  caller->completions++;
  caller->status = status;
  caller->next_offset = next_offset;
}

static void submit(unsigned number) {
  callers[number].request = (struct offset_lookup){.group = slice_text("g"),
                                                   .log_id = 7,
                                                   .partition = (int32_t)number,
                                                   .deadline_us = INT64_MAX,
                                                   .on_done = on_done};
  offset_lookups_submit(lookups, &callers[number].request);
}

/* Returns one row per lookup: 10 times the partition, or NULL for partition 0. */
static void respond_to_all(unsigned count) {
  struct cursor partitions;
  assert_int_equal(db_array_open(&partitions, db_fixture_bytes(&first_connection->sent[0], 0, 2)),
                   count);
  PGresult *result = db_fixture_result(2);
  for (unsigned i = 0; i < count; i++) {
    int32_t partition = db_array_next_int4(&partitions);
    db_fixture_set_int8(result, (int)i, 0, partition * 10);
    if (partition == 0) db_fixture_set_bytes(result, (int)i, 0, slice_of(NULL, 0));
  }
  db_fixture_commit(first_connection, &result, 1);
}

static void assert_completed(unsigned number, int64_t next_offset) {
  assert_int_equal(callers[number].completions, 1);
  assert_int_equal(callers[number].status, CONTROL_OK);
  assert_int_equal(callers[number].next_offset, next_offset);
}

static void concurrent_lookups_share_a_query(void **state) {
  (void)state;
  submit(0);
  submit(1);
  run_iteration();
  submit(2);
  run_iteration();
  assert_int_equal(first_connection->in_flight, 1);
  respond_to_all(2);
  assert_completed(0, -1);
  assert_completed(1, 10);
  respond_to_all(1);
  assert_completed(2, 20);
}

static void a_lookup_is_retried_after_a_lost_connection(void **state) {
  (void)state;
  submit(1);
  run_iteration();
  db_fixture_lose(first_connection);
  assert_int_equal(callers[1].completions, 0);
  db_fixture_make_ready(first_connection);
  respond_to_all(1);
  assert_completed(1, 10);
}

int main(void) {
  report_set_level(REPORT_ERROR);
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(concurrent_lookups_share_a_query),
      TEST(a_lookup_is_retried_after_a_lost_connection),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
