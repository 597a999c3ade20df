/* Where groups stand: questions that meet share a query, and each asker gets its own answer. */
#include "coordinator/offset_lookups.h"

#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "unit.h"

struct asker {
  struct offset_lookup request; /* first */
  unsigned answers;
  enum control_status status;
  int64_t next_offset;
};

static struct offset_lookups *lookups;
static struct asker askers[3];

static int open_all(void **state) {
  (void)state;
  db_fixture_begin();
  memset(askers, 0, sizeof askers);
  lookups = offset_lookups_open(&database);
  db_fixture_connect();
  return 0;
}

static int close_all(void **state) {
  (void)state;
  offset_lookups_close(lookups);
  db_fixture_end();
  return 0;
}

static void on_done(struct offset_lookup *request, enum control_status status, int64_t next_offset,
                    const char *reason) {
  struct asker *asker = (struct asker *)request;
  (void)reason;
  asker->answers++;
  asker->status = status;
  asker->next_offset = next_offset;
}

static void ask(unsigned number) {
  askers[number].request = (struct offset_lookup){.group = slice_text("g"),
                                                  .log_id = 7,
                                                  .partition = (int32_t)number,
                                                  .deadline_us = INT64_MAX,
                                                  .on_done = on_done};
  offset_lookups_submit(lookups, &askers[number].request);
}

/* One row a question: 10 times the partition; NULL for partition 0. */
static void answer_all(unsigned count) {
  struct cursor partitions;
  assert_int_equal(db_array_open(&partitions, db_fixture_bytes(&session->sent[0], 0, 2)), count);
  PGresult *result = db_fixture_result(1);
  for (unsigned i = 0; i < count; i++) {
    int32_t partition = db_array_next_int4(&partitions);
    db_fixture_set_int8(result, (int)i, 0, partition * 10);
    if (partition == 0) db_fixture_set_bytes(result, (int)i, 0, slice_of(NULL, 0));
  }
  db_fixture_commit(session, &result, 1);
}

static void assert_told(unsigned number, int64_t next_offset) {
  assert_int_equal(askers[number].answers, 1);
  assert_int_equal(askers[number].status, CONTROL_OK);
  assert_int_equal(askers[number].next_offset, next_offset);
}

static void questions_that_meet_share_a_query(void **state) {
  (void)state;
  ask(0);
  ask(1);
  turn();
  ask(2);
  turn();
  assert_int_equal(session->in_flight, 1);
  answer_all(2);
  assert_told(0, -1);
  assert_told(1, 10);
  answer_all(1);
  assert_told(2, 20);
}

static void a_question_whose_answer_is_lost_is_asked_again(void **state) {
  (void)state;
  ask(1);
  turn();
  db_fixture_lose(session);
  assert_int_equal(askers[1].answers, 0);
  db_fixture_make_ready(session);
  answer_all(1);
  assert_told(1, 10);
}

int main(void) {
  report_set_level(REPORT_ERROR);
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
  const struct CMUnitTest tests[] = {
      TEST(questions_that_meet_share_a_query),
      TEST(a_question_whose_answer_is_lost_is_asked_again),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
