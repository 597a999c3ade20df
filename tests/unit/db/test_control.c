/* Control-plane calls: what is tried again and until when, and what each caller is told. */
#include "db/control.h"

#include <ev.h>

#include "base/clock.h"
#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "unit.h"

enum { CALLS = 16, LONG_AGO = 1 };

static CONTROL_STATEMENT(durable, .types = {DB_TEXT});
/* The others skip the standby, so that a transaction has only the calls that a test is about. */
static CONTROL_STATEMENT(changes, .types = {DB_TEXT}, .skips_standby = true);
static CONTROL_STATEMENT(repeatable, .types = {DB_TEXT}, .is_repeatable = true,
                         .skips_standby = true);
static CONTROL_STATEMENT(reading, .types = {DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(exclusive, .types = {DB_TEXT}, .is_exclusive = true,
                         .skips_standby = true);
static CONTROL_STATEMENT(waits_for_locks, .types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .skips_standby = true);
static CONTROL_STATEMENT(large, .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .skips_standby = true);
static CONTROL_STATEMENT(locks, .types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY});
static CONTROL_STATEMENT(shares, .types = {DB_TEXT}, .lock = &locks, .locks = {1},
                         .skips_standby = true);
static CONTROL_STATEMENT(shares_in_order, .types = {DB_TEXT}, .is_exclusive = true, .lock = &locks,
                         .locks = {1}, .skips_standby = true);
static CONTROL_STATEMENT(shares_and_ends, .types = {DB_TEXT}, .lock = &locks, .locks = {1, 1},
                         .skips_standby = true);
static CONTROL_STATEMENT(shares_two, .types = {DB_TEXT, DB_TEXT}, .lock = &locks,
                         .locks = {1, 0, 2}, .skips_standby = true);

/* Sessions know statements by their place among all. */
extern const struct control_statement all_statements[] __asm__("__start_control_statements");

struct caller {
  struct control_call call; /* first */
  unsigned answers;
  enum control_status status;
  int rows;
  int32_t value;
  char code[80], detail[80];
};

static struct control *control;
static struct caller callers[CALLS];
static unsigned used;

static int open_with(unsigned serializable, unsigned others) {
  db_fixture_begin();
  used = 0;
  memset(callers, 0, sizeof callers);
  control = control_open(&(struct control_options){.database = &database,
                                                   .connections = {serializable, others, others}});
  db_fixture_connect();
  return 0;
}

static int open_one(void **state) {
  (void)state;
  return open_with(1, 0);
}

static int open_two(void **state) {
  (void)state;
  return open_with(2, 0);
}

static int open_each(void **state) {
  (void)state;
  return open_with(1, 1);
}

static int close_all(void **state) {
  (void)state;
  if (control) control_close(control);
  control = NULL;
  db_fixture_end();
  return 0;
}

static void on_done(struct control_call *call, const struct control_result *result) {
  struct caller *caller = (struct caller *)call;
  caller->answers++;
  caller->status = result->status;
  caller->rows = result->rows ? PQntuples(result->rows) : -1;
  if (caller->rows > 0) caller->value = db_get_int4(result->rows, 0, 0);
  snprintf(caller->code, sizeof caller->code, "%s", result->code);
  snprintf(caller->detail, sizeof caller->detail, "%s", result->detail);
}

static struct caller *submit_two(const struct control_statement *statement, const char *first,
                                 const char *second) {
  struct caller *caller = &callers[used++];
  caller->call = (struct control_call){
      .statement = statement, .deadline_us = clock_monotonic_us() + 60000000, .on_done = on_done};
  control_submit(control, &caller->call,
                 DB_VALUES(db_text(slice_text(first)), db_text(slice_text(second))));
  return caller;
}

static struct caller *submit(const struct control_statement *statement) {
  return submit_two(statement, "t", NULL);
}

static void assert_statement(const struct db_connection *connection, unsigned call,
                             const struct control_statement *want) {
  assert_string_equal(all_statements[connection->sent[0].calls[call].statement].name, want->name);
}

static void assert_told(const struct caller *caller, enum control_status status) {
  assert_int_equal(caller->answers, 1);
  assert_int_equal(caller->status, status);
}

static void commit(struct db_connection *connection, int32_t value) {
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_int4(rows, 0, 0, value);
  db_fixture_commit(connection, &rows, 1);
}

/* Until a call is in flight again. */
static void wait_for_retry(void) {
  run_until(session->in_flight);
  assert_int_equal(session->in_flight, 1);
}

/* ---- the common way ---- */

static void a_call_is_one_transaction_and_its_rows_reach_the_caller(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  assert_int_equal(session->batches, 0); /* never before submit has returned */
  turn();
  assert_int_equal(session->sent[0].count, 1);
  assert_statement(session, 0, &changes);
  assert_slice_text(db_fixture_bytes(&session->sent[0], 0, 0), "t");
  commit(session, 42);
  assert_told(caller, CONTROL_OK);
  assert_int_equal(caller->rows, 1);
  assert_int_equal(caller->value, 42);
}

static void calls_wait_their_turn_in_order(void **state) {
  (void)state;
  for (unsigned i = 0; i < 5; i++) submit(&changes);
  turn();
  for (unsigned i = 0; i < 5; i++) {
    assert_int_equal(session->in_flight, 1);
    for (unsigned j = 0; j < 5; j++) assert_int_equal(callers[j].answers, j < i);
    commit(session, (int32_t)i);
    assert_int_equal(callers[i].value, i);
  }
}

static void a_call_without_rows_has_none(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  turn();
  PGresult *none = db_fixture_result(1);
  db_fixture_commit(session, &none, 1);
  assert_told(caller, CONTROL_OK);
  assert_int_equal(caller->rows, 0);
}

/* ---- refusals and conflicts ---- */

static void a_refusal_by_rule_is_passed_on(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  turn();
  db_fixture_refuse(session, 0, "PC001", "topic_exists", "{\"topic\": \"t\"}");
  assert_told(caller, CONTROL_REJECTED);
  assert_string_equal(caller->code, "topic_exists");
  assert_string_equal(caller->detail, "{\"topic\": \"t\"}");
  assert_int_equal(caller->rows, -1);
}

static void conflicts_are_tried_again_until_they_pass(void **state) {
  (void)state;
  static const char *const conflicts[] = {"40001", "40P01", "55P03", "40001", "40001",
                                          "40001", "40001", "40001", "40001", "40001"};
  struct caller *caller = submit(&changes);
  turn();
  for (unsigned i = 0; i < 10; i++) {
    db_fixture_refuse(session, 0, conflicts[i], "conflict", "");
    assert_int_equal(caller->answers, 0);
    assert_int_equal(session->in_flight, 0); /* not at once: the other one must get on */
    wait_for_retry();
  }
  commit(session, 7);
  assert_told(caller, CONTROL_OK);
  assert_int_equal(caller->value, 7);
  assert_int_equal(session->batches, 11);
}

static void conflicts_end_at_the_deadline(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  turn();
  caller->call.queued.deadline_us = LONG_AGO;
  db_fixture_refuse(session, 0, "40001", "conflict", "");
  run_until(caller->answers);
  assert_told(caller, CONTROL_TIMED_OUT);

  struct caller *waiting = submit(&changes);
  turn();
  db_fixture_refuse(session, 0, "40001", "conflict", "");
  waiting->call.queued.deadline_us = LONG_AGO;
  run_until(waiting->answers);
  assert_told(waiting, CONTROL_TIMED_OUT);
}

static void errors_that_pass_are_told_from_those_that_do_not(void **state) {
  (void)state;
  static const struct {
    const char *sqlstate;
    enum control_status status;
  } cases[] = {{"53100", CONTROL_EXHAUSTED},   {"57014", CONTROL_UNAVAILABLE},
               {"57P01", CONTROL_UNAVAILABLE}, {"25006", CONTROL_UNAVAILABLE},
               {"55000", CONTROL_UNAVAILABLE}, {"58030", CONTROL_EXHAUSTED},
               {"0A000", CONTROL_UNAVAILABLE}, {"08006", CONTROL_UNAVAILABLE},
               {"22003", CONTROL_FAILED},      {"42501", CONTROL_FAILED},
               {"XX000", CONTROL_FAILED}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct caller *caller = submit(&reading);
    turn();
    db_fixture_refuse(session, 0, cases[i].sqlstate, "what happened", "");
    assert_told(caller, cases[i].status);
    assert_string_equal(caller->code, "what happened");
  }
}

/* ---- durability ---- */

static void assert_begins_durably(unsigned calls) {
  assert_int_equal(session->in_flight, 1);
  assert_int_equal(session->sent[0].count, calls);
  assert_string_equal(all_statements[session->sent[0].calls[0].statement].name,
                      "begin_durable_change");
}

static void a_refusal_is_reported_once_the_standby_has_what_it_saw(void **state) {
  (void)state;
  struct caller *caller = submit(&durable);
  turn();
  assert_begins_durably(2);
  db_fixture_refuse(session, 1, "PC001", "topic_exists", "{}");
  assert_begins_durably(1);
  assert_int_equal(caller->answers, 0);
  commit(session, 0);
  assert_told(caller, CONTROL_REJECTED);
  assert_int_equal(caller->rows, -1);
  assert_string_equal(caller->code, "topic_exists");
  assert_string_equal(caller->detail, "{}");
}

static void a_refusal_that_cannot_be_confirmed_is_decided_again(void **state) {
  (void)state;
  struct caller *caller = submit(&durable);
  turn();
  db_fixture_refuse(session, 1, "PC001", "topic_exists", "{}");
  db_fixture_lose(session);
  db_fixture_make_ready(session);
  assert_begins_durably(2);
  PGresult *rows[] = {NULL, db_fixture_result(1)};
  db_fixture_commit(session, rows, 2);
  assert_told(caller, CONTROL_OK);
}

static void reads_do_not_queue_behind_changes_that_wait_for_a_standby(void **state) {
  (void)state;
  submit(&durable);
  turn();
  struct caller *reader = submit(&reading);
  turn();
  commit(db_fixture[CONTROL_SNAPSHOT], 1);
  assert_told(reader, CONTROL_OK);
}

/* ---- isolation ---- */

static void each_isolation_level_has_sessions_of_its_own(void **state) {
  (void)state;
  submit(&changes);
  submit(&waits_for_locks);
  submit(&large);
  turn();
  assert_statement(db_fixture[0], 0, &changes);
  assert_statement(db_fixture[1], 0, &waits_for_locks);
  assert_statement(db_fixture[2], 0, &large);
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(db_fixture[i]->in_flight, 1);
    commit(db_fixture[i], (int32_t)i);
    assert_told(&callers[i], CONTROL_OK);
  }
}

static void calls_that_exclude_each_other_run_one_after_another(void **state) {
  (void)state;
  submit_two(&exclusive, "g", NULL);
  submit_two(&exclusive, "g", NULL);
  submit_two(&exclusive, "h", NULL);
  turn();
  assert_slice_text(db_fixture_bytes(&db_fixture[0]->sent[0], 0, 0), "g");
  assert_slice_text(db_fixture_bytes(&db_fixture[1]->sent[0], 0, 0), "h");
  commit(db_fixture[1], 1);
  assert_int_equal(db_fixture[1]->in_flight, 0);
  commit(db_fixture[0], 1);
  assert_int_equal(db_fixture[0]->in_flight + db_fixture[1]->in_flight, 1);
}

/* ---- values ---- */

static void values_are_encoded_as_the_statement_says(void **state) {
  (void)state;
  static CONTROL_STATEMENT(typed, .types = {DB_INT8, DB_INT4, DB_BOOL, DB_TEXT, DB_TEXT, DB_INT8},
                           .skips_standby = true);
  struct caller *caller = &callers[used++];
  caller->call =
      (struct control_call){.statement = &typed, .deadline_us = INT64_MAX, .on_done = on_done};
  control_submit(control, &caller->call,
                 DB_VALUES(db_number(INT64_MIN), db_number(INT64_MAX), db_number(2),
                           db_text(slice_text("")), db_text(slice_of(NULL, 0)), DB_NULL));
  turn();
  const struct sent *sent = &session->sent[0];
  assert_true(db_fixture_number(sent, 0, 0) == INT64_MIN);
  assert_true(db_fixture_number(sent, 0, 1) == INT32_MAX);
  assert_int_equal(db_fixture_bytes(sent, 0, 2).length, 1);
  assert_int_equal(db_fixture_number(sent, 0, 2), 1);
  assert_false(db_fixture_is_null(sent, 0, 3));
  assert_true(db_fixture_is_null(sent, 0, 4));
  assert_true(db_fixture_is_null(sent, 0, 5));
  commit(session, 1);
}

/* ---- lost connections ---- */

static void only_a_reading_call_is_repeated_after_a_loss(void **state) {
  (void)state;
  struct caller *reads = submit(&reading), *writes = submit(&changes);
  turn();
  db_fixture_lose(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  assert_told(writes, CONTROL_UNKNOWN);
  assert_int_equal(reads->answers, 0);
  db_fixture_make_ready(db_fixture[1]);
  commit(db_fixture[1], 3);
  assert_told(reads, CONTROL_OK);
  assert_int_equal(reads->value, 3);
}

/* A change that may be repeated, after its first attempt was lost. */
static struct caller *submit_and_lose(void) {
  struct caller *caller = submit(&repeatable);
  turn();
  db_fixture_lose(session);
  assert_int_equal(caller->answers, 0);
  return caller;
}

static void a_lost_change_is_done_when_its_repetition_says_so(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  db_fixture_make_ready(session);
  db_fixture_refuse(session, 0, "40001", "conflict", "");
  wait_for_retry();
  commit(session, 5);
  assert_told(caller, CONTROL_OK);
  assert_int_equal(caller->value, 5);
}

static void a_lost_change_whose_time_ends_is_unknown(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  caller->call.queued.deadline_us = LONG_AGO;
  run_until(caller->answers);
  assert_told(caller, CONTROL_UNKNOWN);
}

static void a_lost_change_is_unknown_when_its_repetition_fails(void **state) {
  (void)state;
  static const char *const refusals[] = {"PC001", "53300", "42501"};
  for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
    struct caller *caller = submit_and_lose();
    db_fixture_make_ready(session);
    db_fixture_refuse(session, 0, refusals[i], "producer_fenced", "{}");
    assert_told(caller, CONTROL_UNKNOWN);
    assert_string_equal(caller->detail, "");
  }
}

static void a_lost_change_is_unknown_when_postgresql_stays_away(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  db_fixture_make_down(session);
  assert_told(caller, CONTROL_UNKNOWN);
}

static void rows_of_a_transaction_that_was_lost_are_forgotten(void **state) {
  (void)state;
  struct caller *caller = submit(&reading);
  turn();
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_int4(rows, 0, 0, 1);
  session->sent[0].batch->on_result(session->sent[0].batch, 0, rows);
  PQclear(rows);
  db_fixture_lose(session);
  db_fixture_make_ready(session);
  PGresult *none[1] = {NULL};
  db_fixture_commit(session, none, 1);
  assert_told(caller, CONTROL_OK);
  assert_int_equal(caller->rows, -1);
}

static void calls_wait_while_connecting_and_fail_when_all_is_down(void **state) {
  (void)state;
  db_fixture_lose(db_fixture[0]);
  db_fixture_make_down(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  struct caller *first = submit(&changes);
  turn();
  assert_int_equal(first->answers, 0);
  db_fixture_make_down(db_fixture[1]);
  assert_told(first, CONTROL_UNAVAILABLE);
  struct caller *second = submit(&reading);
  turn();
  assert_told(second, CONTROL_UNAVAILABLE);
}

static void a_deadline_that_passes_in_the_queue_means_that_nothing_happened(void **state) {
  (void)state;
  submit(&changes);
  turn();
  struct caller *late = submit(&changes), *patient = submit(&changes);
  late->call.queued.deadline_us = LONG_AGO;
  turn();
  run_until(late->answers);
  assert_told(late, CONTROL_TIMED_OUT);
  commit(session, 1);
  commit(session, 2);
  assert_told(patient, CONTROL_OK);
}

/* ---- callbacks and the end ---- */

static void submit_again(struct control_call *call, const struct control_result *result) {
  struct caller *caller = (struct caller *)call;
  on_done(call, result);
  if (caller->answers < 3) control_submit(control, call, NULL);
}

static void a_call_may_be_submitted_again_from_its_answer(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  caller->call.on_done = submit_again;
  for (unsigned i = 0; i < 3; i++) {
    turn();
    commit(session, (int32_t)i);
  }
  assert_int_equal(caller->answers, 3);
  assert_int_equal(caller->value, 2);
  caller->answers = 0;
  db_fixture_lose(session);
  db_fixture_make_down(session);
  control_submit(control, &caller->call, NULL);
  turn(); /* ends, though each failure is followed by another call */
  for (unsigned i = 0; i < 5; i++) turn();
  assert_int_equal(caller->answers, 3);
}

static void closing_tells_everybody(void **state) {
  (void)state;
  struct caller *writes = submit(&changes), *reads = submit(&reading), *queued = submit(&changes);
  turn();
  db_fixture_refuse(db_fixture[0], 0, "40001", "conflict", ""); /* `writes` waits for its retry */
  control_close(control);
  control = NULL;
  assert_told(reads, CONTROL_UNAVAILABLE);
  assert_int_equal(writes->answers, 1);
  assert_int_equal(queued->answers, 1);
}

/* ---- calls that share a transaction ---- */

/* A text parameter of the call that locks. */
static void assert_texts(unsigned parameter, const char *const want[], unsigned count) {
  struct cursor cursor;
  assert_int_equal(db_array_open(&cursor, db_fixture_bytes(&session->sent[0], 0, parameter)),
                   count);
  for (unsigned i = 0; i < count; i++) assert_slice_text(db_array_next(&cursor), want[i]);
}

static void calls_that_say_what_they_lock_share_a_transaction(void **state) {
  (void)state;
  submit_two(&shares, "a", NULL);
  submit_two(&shares_and_ends, "b", NULL);
  submit_two(&shares_two, "c", "g");
  turn();
  assert_int_equal(session->in_flight, 1);
  assert_int_equal(session->sent[0].count, 4);
  assert_statement(session, 0, &locks);
  assert_texts(0, (const char *const[]){"a", "b", "c"}, 3);
  assert_texts(1, (const char *const[]){"b"}, 1);
  assert_texts(2, (const char *const[]){"g"}, 1);
  PGresult *rows[4];
  for (unsigned i = 0; i < 4; i++) {
    rows[i] = db_fixture_result(1);
    db_fixture_set_int4(rows[i], 0, 0, (int32_t)i);
  }
  db_fixture_commit(session, rows, 4);
  for (unsigned i = 0; i < 3; i++) {
    assert_told(&callers[i], CONTROL_OK);
    assert_int_equal(callers[i].value, i + 1);
  }
}

/* In their order, and not beside one of them that is under way. */
static void calls_that_exclude_each_other_may_share_a_transaction(void **state) {
  (void)state;
  submit_two(&shares_in_order, "g", NULL);
  submit_two(&shares_in_order, "g", NULL);
  turn();
  submit_two(&shares_in_order, "g", NULL);
  submit_two(&shares_in_order, "h", NULL);
  turn();
  assert_int_equal(db_fixture[0]->sent[0].count, 3);
  assert_int_equal(db_fixture[1]->sent[0].count, 1);
  assert_slice_text(db_fixture_bytes(&db_fixture[1]->sent[0], 0, 0), "h");
  PGresult *rows[] = {NULL, db_fixture_result(1), db_fixture_result(1)};
  db_fixture_commit(db_fixture[0], rows, 3);
  assert_slice_text(db_fixture_bytes(&db_fixture[0]->sent[0], 0, 0), "g");
}

static void a_call_that_shares_and_is_alone_locks_by_itself(void **state) {
  (void)state;
  submit(&shares);
  submit(&changes);
  turn();
  assert_int_equal(session->sent[0].count, 1);
  assert_statement(session, 0, &shares);
  commit(session, 1);
  assert_statement(session, 0, &changes);
  commit(session, 2);
  assert_told(&callers[1], CONTROL_OK);
}

static void a_refusal_is_one_callers_and_the_others_go_again_alone(void **state) {
  (void)state;
  for (unsigned i = 0; i < 3; i++) submit(&shares);
  turn();
  db_fixture_refuse(session, 2, "PC001", "producer_fenced", "{}");
  for (unsigned i = 0; i < 3; i++) assert_int_equal(callers[i].answers, 0);
  assert_int_equal(session->sent[0].count, 1);
  commit(session, 1);
  db_fixture_refuse(session, 0, "PC001", "producer_fenced", "{}");
  commit(session, 3);
  assert_told(&callers[0], CONTROL_OK);
  assert_told(&callers[1], CONTROL_REJECTED);
  assert_told(&callers[2], CONTROL_OK);
  assert_int_equal(callers[2].value, 3);
}

static void a_batch_is_bounded_and_the_rest_goes_next(void **state) {
  (void)state;
  static struct caller many[CONTROL_BATCH_MAX + 2];
  memset(many, 0, sizeof many);
  for (unsigned i = 0; i < CONTROL_BATCH_MAX + 2; i++) {
    many[i].call =
        (struct control_call){.statement = &shares, .deadline_us = INT64_MAX, .on_done = on_done};
    control_submit(control, &many[i].call, DB_VALUES(db_text(slice_text("a"))));
  }
  turn();
  assert_int_equal(session->sent[0].count, CONTROL_BATCH_MAX + 1);
  PGresult *rows[CONTROL_BATCH_MAX + 1] = {NULL};
  db_fixture_commit(session, rows, CONTROL_BATCH_MAX + 1);
  assert_told(&many[CONTROL_BATCH_MAX - 1], CONTROL_OK);
  assert_int_equal(session->sent[0].count, 3);
  db_fixture_lose(session);
  assert_told(&many[CONTROL_BATCH_MAX + 1], CONTROL_UNKNOWN);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, close_all)
#define EACH(test) cmocka_unit_test_setup_teardown(test, open_each, close_all)
#define TWO(test) cmocka_unit_test_setup_teardown(test, open_two, close_all)

int main(void) {
  report_set_level(REPORT_ERROR + 1);
  const struct CMUnitTest tests[] = {
      ONE(a_call_is_one_transaction_and_its_rows_reach_the_caller),
      ONE(calls_wait_their_turn_in_order),
      ONE(a_call_without_rows_has_none),
      ONE(a_refusal_by_rule_is_passed_on),
      ONE(conflicts_are_tried_again_until_they_pass),
      ONE(conflicts_end_at_the_deadline),
      ONE(errors_that_pass_are_told_from_those_that_do_not),
      ONE(a_refusal_is_reported_once_the_standby_has_what_it_saw),
      ONE(a_refusal_that_cannot_be_confirmed_is_decided_again),
      EACH(reads_do_not_queue_behind_changes_that_wait_for_a_standby),
      EACH(each_isolation_level_has_sessions_of_its_own),
      TWO(calls_that_exclude_each_other_run_one_after_another),
      TWO(calls_that_exclude_each_other_may_share_a_transaction),
      ONE(values_are_encoded_as_the_statement_says),
      TWO(only_a_reading_call_is_repeated_after_a_loss),
      ONE(a_lost_change_is_done_when_its_repetition_says_so),
      ONE(a_lost_change_whose_time_ends_is_unknown),
      ONE(a_lost_change_is_unknown_when_its_repetition_fails),
      ONE(a_lost_change_is_unknown_when_postgresql_stays_away),
      ONE(rows_of_a_transaction_that_was_lost_are_forgotten),
      TWO(calls_wait_while_connecting_and_fail_when_all_is_down),
      ONE(a_deadline_that_passes_in_the_queue_means_that_nothing_happened),
      ONE(a_call_may_be_submitted_again_from_its_answer),
      ONE(calls_that_say_what_they_lock_share_a_transaction),
      ONE(a_call_that_shares_and_is_alone_locks_by_itself),
      ONE(a_refusal_is_one_callers_and_the_others_go_again_alone),
      ONE(a_batch_is_bounded_and_the_rest_goes_next),
      TWO(closing_tells_everybody),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
