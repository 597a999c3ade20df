/* Control-plane calls: retries, deadlines, batching and the status that each caller receives. */
#include "db/control.h"

#include <ev.h>

#include "base/clock.h"
#include "base/report.h"
#include "db/array.h"
#include "db_fixture.h"
#include "unit.h"

enum { CALLS = 16, LONG_AGO = 1 };

static CONTROL_STATEMENT(durable, .base.types = {DB_TEXT});
/* The others skip the standby wait, so that a transaction contains only the calls under test. */
static CONTROL_STATEMENT(changes, .base.types = {DB_TEXT}, .skips_standby = true);
static CONTROL_STATEMENT(repeatable, .base.types = {DB_TEXT}, .is_repeatable = true,
                         .skips_standby = true);
static CONTROL_STATEMENT(reading, .base.types = {DB_TEXT}, .is_read_only = true);
static CONTROL_STATEMENT(exclusive, .base.types = {DB_TEXT}, .is_exclusive = true,
                         .skips_standby = true);
static CONTROL_STATEMENT(waits_for_locks, .base.types = {DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED, .skips_standby = true);
static CONTROL_STATEMENT(large, .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .skips_standby = true);
static CONTROL_STATEMENT(locks, .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY});
static CONTROL_STATEMENT(shares, .base.types = {DB_TEXT}, .lock = &locks, .locks = {1},
                         .skips_standby = true);
static CONTROL_STATEMENT(shares_in_order, .base.types = {DB_TEXT}, .is_exclusive = true,
                         .lock = &locks, .locks = {1}, .skips_standby = true);
static CONTROL_STATEMENT(shares_and_ends, .base.types = {DB_TEXT}, .lock = &locks, .locks = {1, 1},
                         .skips_standby = true);
static CONTROL_STATEMENT(shares_two, .base.types = {DB_TEXT, DB_TEXT}, .lock = &locks,
                         .locks = {1, 0, 2}, .skips_standby = true);

/* Connections identify a statement by its index in this section. */
extern const struct control_statement all_statements[] __asm__("__start_control_statements");

struct caller {
  struct control_call call; /* first */
  unsigned completions;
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
  caller->completions++;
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
  assert_string_equal(all_statements[connection->sent[0].calls[call].statement].base.name,
                      want->base.name);
}

static void assert_completed(const struct caller *caller, enum control_status status) {
  assert_int_equal(caller->completions, 1);
  assert_int_equal(caller->status, status);
}

static void commit(struct db_connection *connection, int32_t value) {
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_int4(rows, 0, 0, value);
  db_fixture_commit(connection, &rows, 1);
}

/* Runs the loop until the call is in flight again. */
static void wait_for_retry(void) {
  run_until(first_connection->in_flight);
  assert_int_equal(first_connection->in_flight, 1);
}

/* ---- successful calls ---- */

static void a_call_is_one_transaction_and_its_rows_reach_the_caller(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  assert_int_equal(first_connection->batches, 0); /* never before submit has returned */
  run_iteration();
  assert_int_equal(first_connection->sent[0].count, 1);
  assert_statement(first_connection, 0, &changes);
  assert_slice_text(db_fixture_bytes(&first_connection->sent[0], 0, 0), "t");
  commit(first_connection, 42);
  assert_completed(caller, CONTROL_OK);
  assert_int_equal(caller->rows, 1);
  assert_int_equal(caller->value, 42);
}

static void calls_run_in_submission_order(void **state) {
  (void)state;
  for (unsigned i = 0; i < 5; i++) submit(&changes);
  run_iteration();
  for (unsigned i = 0; i < 5; i++) {
    assert_int_equal(first_connection->in_flight, 1);
    for (unsigned j = 0; j < 5; j++) assert_int_equal(callers[j].completions, j < i);
    commit(first_connection, (int32_t)i);
    assert_int_equal(callers[i].value, i);
  }
}

static void an_empty_result_has_zero_rows(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  run_iteration();
  PGresult *none = db_fixture_result(1);
  db_fixture_commit(first_connection, &none, 1);
  assert_completed(caller, CONTROL_OK);
  assert_int_equal(caller->rows, 0);
}

/* ---- rejections and conflicts ---- */

static void a_rejection_reaches_the_caller(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  run_iteration();
  db_fixture_fail(first_connection, 0, "PC001", "topic_exists", "{\"topic\": \"t\"}");
  assert_completed(caller, CONTROL_REJECTED);
  assert_string_equal(caller->code, "topic_exists");
  assert_string_equal(caller->detail, "{\"topic\": \"t\"}");
  assert_int_equal(caller->rows, -1);
}

static void conflicts_are_retried_until_the_call_succeeds(void **state) {
  (void)state;
  static const char *const conflicts[] = {"40001", "40P01", "55P03", "40001", "40001",
                                          "40001", "40001", "40001", "40001", "40001"};
  struct caller *caller = submit(&changes);
  run_iteration();
  for (unsigned i = 0; i < 10; i++) {
    db_fixture_fail(first_connection, 0, conflicts[i], "conflict", "");
    assert_int_equal(caller->completions, 0);
    assert_int_equal(first_connection->in_flight, 0); /* backs off before retrying */
    wait_for_retry();
  }
  commit(first_connection, 7);
  assert_completed(caller, CONTROL_OK);
  assert_int_equal(caller->value, 7);
  assert_int_equal(first_connection->batches, 11);
}

static void conflicts_end_at_the_deadline(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  run_iteration();
  caller->call.queued.deadline_us = LONG_AGO;
  db_fixture_fail(first_connection, 0, "40001", "conflict", "");
  run_until(caller->completions);
  assert_completed(caller, CONTROL_TIMED_OUT);

  struct caller *waiting = submit(&changes);
  run_iteration();
  db_fixture_fail(first_connection, 0, "40001", "conflict", "");
  waiting->call.queued.deadline_us = LONG_AGO;
  run_until(waiting->completions);
  assert_completed(waiting, CONTROL_TIMED_OUT);
}

static void transient_errors_are_distinguished_from_permanent_ones(void **state) {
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
    run_iteration();
    db_fixture_fail(first_connection, 0, cases[i].sqlstate, "what happened", "");
    assert_completed(caller, cases[i].status);
    assert_string_equal(caller->code, "what happened");
  }
}

/* ---- durability ---- */

static void assert_begins_durably(unsigned calls) {
  assert_int_equal(first_connection->in_flight, 1);
  assert_int_equal(first_connection->sent[0].count, calls);
  assert_string_equal(all_statements[first_connection->sent[0].calls[0].statement].base.name,
                      "begin_durable_change");
}

static void a_rejection_is_reported_only_after_the_standby_confirms(void **state) {
  (void)state;
  struct caller *caller = submit(&durable);
  run_iteration();
  assert_begins_durably(2);
  db_fixture_fail(first_connection, 1, "PC001", "topic_exists", "{}");
  assert_begins_durably(1);
  assert_int_equal(caller->completions, 0);
  commit(first_connection, 0);
  assert_completed(caller, CONTROL_REJECTED);
  assert_int_equal(caller->rows, -1);
  assert_string_equal(caller->code, "topic_exists");
  assert_string_equal(caller->detail, "{}");
}

static void an_unconfirmed_rejection_is_retried(void **state) {
  (void)state;
  struct caller *caller = submit(&durable);
  run_iteration();
  db_fixture_fail(first_connection, 1, "PC001", "topic_exists", "{}");
  db_fixture_lose(first_connection);
  db_fixture_make_ready(first_connection);
  assert_begins_durably(2);
  PGresult *rows[] = {NULL, db_fixture_result(1)};
  db_fixture_commit(first_connection, rows, 2);
  assert_completed(caller, CONTROL_OK);
}

static void reads_do_not_queue_behind_changes_that_wait_for_a_standby(void **state) {
  (void)state;
  submit(&durable);
  run_iteration();
  struct caller *reader = submit(&reading);
  run_iteration();
  commit(db_fixture[CONTROL_SNAPSHOT], 1);
  assert_completed(reader, CONTROL_OK);
}

/* ---- isolation ---- */

static void each_isolation_level_has_its_own_connections(void **state) {
  (void)state;
  submit(&changes);
  submit(&waits_for_locks);
  submit(&large);
  run_iteration();
  assert_statement(db_fixture[0], 0, &changes);
  assert_statement(db_fixture[1], 0, &waits_for_locks);
  assert_statement(db_fixture[2], 0, &large);
  for (unsigned i = 0; i < 3; i++) {
    assert_int_equal(db_fixture[i]->in_flight, 1);
    commit(db_fixture[i], (int32_t)i);
    assert_completed(&callers[i], CONTROL_OK);
  }
}

static void exclusive_calls_on_one_key_run_serially(void **state) {
  (void)state;
  submit_two(&exclusive, "g", NULL);
  submit_two(&exclusive, "g", NULL);
  submit_two(&exclusive, "h", NULL);
  run_iteration();
  assert_slice_text(db_fixture_bytes(&db_fixture[0]->sent[0], 0, 0), "g");
  assert_slice_text(db_fixture_bytes(&db_fixture[1]->sent[0], 0, 0), "h");
  commit(db_fixture[1], 1);
  assert_int_equal(db_fixture[1]->in_flight, 0);
  commit(db_fixture[0], 1);
  assert_int_equal(db_fixture[0]->in_flight + db_fixture[1]->in_flight, 1);
}

/* ---- values ---- */

static void values_are_encoded_with_the_declared_types(void **state) {
  (void)state;
  static CONTROL_STATEMENT(typed,
                           .base.types = {DB_INT8, DB_INT4, DB_BOOL, DB_TEXT, DB_TEXT, DB_INT8},
                           .skips_standby = true);
  struct caller *caller = &callers[used++];
  caller->call =
      (struct control_call){.statement = &typed, .deadline_us = INT64_MAX, .on_done = on_done};
  control_submit(control, &caller->call,
                 DB_VALUES(db_number(INT64_MIN), db_number(INT64_MAX), db_number(2),
                           db_text(slice_text("")), db_text(slice_of(NULL, 0)), DB_NULL));
  run_iteration();
  const struct sent *sent = &first_connection->sent[0];
  assert_true(db_fixture_number(sent, 0, 0) == INT64_MIN);
  assert_true(db_fixture_number(sent, 0, 1) == INT32_MAX);
  assert_int_equal(db_fixture_bytes(sent, 0, 2).length, 1);
  assert_int_equal(db_fixture_number(sent, 0, 2), 1);
  assert_false(db_fixture_is_null(sent, 0, 3));
  assert_true(db_fixture_is_null(sent, 0, 4));
  assert_true(db_fixture_is_null(sent, 0, 5));
  commit(first_connection, 1);
}

/* ---- lost connections ---- */

static void a_read_is_retried_after_a_lost_connection_but_a_write_is_not(void **state) {
  (void)state;
  struct caller *reads = submit(&reading), *writes = submit(&changes);
  run_iteration();
  db_fixture_lose(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  assert_completed(writes, CONTROL_UNKNOWN);
  assert_int_equal(reads->completions, 0);
  db_fixture_make_ready(db_fixture[1]);
  commit(db_fixture[1], 3);
  assert_completed(reads, CONTROL_OK);
  assert_int_equal(reads->value, 3);
}

/* Submits an idempotent write and drops the connection during its first attempt. */
static struct caller *submit_and_lose(void) {
  struct caller *caller = submit(&repeatable);
  run_iteration();
  db_fixture_lose(first_connection);
  assert_int_equal(caller->completions, 0);
  return caller;
}

static void a_lost_idempotent_write_succeeds_if_its_retry_does(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  db_fixture_make_ready(first_connection);
  db_fixture_fail(first_connection, 0, "40001", "conflict", "");
  wait_for_retry();
  commit(first_connection, 5);
  assert_completed(caller, CONTROL_OK);
  assert_int_equal(caller->value, 5);
}

static void a_lost_write_that_times_out_is_unknown(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  caller->call.queued.deadline_us = LONG_AGO;
  run_until(caller->completions);
  assert_completed(caller, CONTROL_UNKNOWN);
}

static void a_lost_write_is_unknown_if_its_retry_fails(void **state) {
  (void)state;
  static const char *const sqlstates[] = {"PC001", "53300", "42501"};
  for (size_t i = 0; i < sizeof sqlstates / sizeof *sqlstates; i++) {
    struct caller *caller = submit_and_lose();
    db_fixture_make_ready(first_connection);
    db_fixture_fail(first_connection, 0, sqlstates[i], "producer_fenced", "{}");
    assert_completed(caller, CONTROL_UNKNOWN);
    assert_string_equal(caller->detail, "");
  }
}

static void a_lost_write_is_unknown_if_postgresql_stays_unavailable(void **state) {
  (void)state;
  struct caller *caller = submit_and_lose();
  db_fixture_make_down(first_connection);
  assert_completed(caller, CONTROL_UNKNOWN);
}

static void rows_of_a_lost_transaction_are_discarded(void **state) {
  (void)state;
  struct caller *caller = submit(&reading);
  run_iteration();
  PGresult *rows = db_fixture_result(1);
  db_fixture_set_int4(rows, 0, 0, 1);
  first_connection->sent[0].batch->on_result(first_connection->sent[0].batch, 0, rows);
  PQclear(rows);
  db_fixture_lose(first_connection);
  db_fixture_make_ready(first_connection);
  PGresult *none[1] = {NULL};
  db_fixture_commit(first_connection, none, 1);
  assert_completed(caller, CONTROL_OK);
  assert_int_equal(caller->rows, -1);
}

static void calls_wait_while_connecting_and_fail_when_all_is_down(void **state) {
  (void)state;
  db_fixture_lose(db_fixture[0]);
  db_fixture_make_down(db_fixture[0]);
  db_fixture_lose(db_fixture[1]);
  struct caller *first = submit(&changes);
  run_iteration();
  assert_int_equal(first->completions, 0);
  db_fixture_make_down(db_fixture[1]);
  assert_completed(first, CONTROL_UNAVAILABLE);
  struct caller *second = submit(&reading);
  run_iteration();
  assert_completed(second, CONTROL_UNAVAILABLE);
}

static void a_call_that_times_out_in_the_queue_is_never_sent(void **state) {
  (void)state;
  submit(&changes);
  run_iteration();
  struct caller *late = submit(&changes), *patient = submit(&changes);
  late->call.queued.deadline_us = LONG_AGO;
  run_iteration();
  run_until(late->completions);
  assert_completed(late, CONTROL_TIMED_OUT);
  commit(first_connection, 1);
  commit(first_connection, 2);
  assert_completed(patient, CONTROL_OK);
}

/* ---- callbacks and shutdown ---- */

static void submit_again(struct control_call *call, const struct control_result *result) {
  struct caller *caller = (struct caller *)call;
  on_done(call, result);
  if (caller->completions < 3) control_submit(control, call, NULL);
}

static void a_call_may_be_resubmitted_from_its_callback(void **state) {
  (void)state;
  struct caller *caller = submit(&changes);
  caller->call.on_done = submit_again;
  for (unsigned i = 0; i < 3; i++) {
    run_iteration();
    commit(first_connection, (int32_t)i);
  }
  assert_int_equal(caller->completions, 3);
  assert_int_equal(caller->value, 2);
  caller->completions = 0;
  db_fixture_lose(first_connection);
  db_fixture_make_down(first_connection);
  control_submit(control, &caller->call, NULL);
  run_iteration(); /* returns although each failure submits another call */
  for (unsigned i = 0; i < 5; i++) run_iteration();
  assert_int_equal(caller->completions, 3);
}

static void closing_completes_every_call(void **state) {
  (void)state;
  struct caller *writes = submit(&changes), *reads = submit(&reading), *queued = submit(&changes);
  run_iteration();
  db_fixture_fail(db_fixture[0], 0, "40001", "conflict", ""); /* `writes` waits for its retry */
  control_close(control);
  control = NULL;
  assert_completed(reads, CONTROL_UNAVAILABLE);
  assert_int_equal(writes->completions, 1);
  assert_int_equal(queued->completions, 1);
}

/* ---- calls that share a transaction ---- */

/* Asserts the value of a text array parameter of the locking call. */
static void assert_texts(unsigned parameter, const char *const want[], unsigned count) {
  struct cursor cursor;
  assert_int_equal(
      db_array_open(&cursor, db_fixture_bytes(&first_connection->sent[0], 0, parameter)), count);
  for (unsigned i = 0; i < count; i++) assert_slice_text(db_array_next(&cursor), want[i]);
}

static void calls_that_declare_their_locks_share_a_transaction(void **state) {
  (void)state;
  submit_two(&shares, "a", NULL);
  submit_two(&shares_and_ends, "b", NULL);
  submit_two(&shares_two, "c", "g");
  run_iteration();
  assert_int_equal(first_connection->in_flight, 1);
  assert_int_equal(first_connection->sent[0].count, 4);
  assert_statement(first_connection, 0, &locks);
  assert_texts(0, (const char *const[]){"a", "b", "c"}, 3);
  assert_texts(1, (const char *const[]){"b"}, 1);
  assert_texts(2, (const char *const[]){"g"}, 1);
  PGresult *rows[4];
  for (unsigned i = 0; i < 4; i++) {
    rows[i] = db_fixture_result(1);
    db_fixture_set_int4(rows[i], 0, 0, (int32_t)i);
  }
  db_fixture_commit(first_connection, rows, 4);
  for (unsigned i = 0; i < 3; i++) {
    assert_completed(&callers[i], CONTROL_OK);
    assert_int_equal(callers[i].value, i + 1);
  }
}

/* They run in submission order, and never concurrently with one that is already in flight. */
static void exclusive_calls_may_share_a_transaction(void **state) {
  (void)state;
  submit_two(&shares_in_order, "g", NULL);
  submit_two(&shares_in_order, "g", NULL);
  run_iteration();
  submit_two(&shares_in_order, "g", NULL);
  submit_two(&shares_in_order, "h", NULL);
  run_iteration();
  assert_int_equal(db_fixture[0]->sent[0].count, 3);
  assert_int_equal(db_fixture[1]->sent[0].count, 1);
  assert_slice_text(db_fixture_bytes(&db_fixture[1]->sent[0], 0, 0), "h");
  PGresult *rows[] = {NULL, db_fixture_result(1), db_fixture_result(1)};
  db_fixture_commit(db_fixture[0], rows, 3);
  assert_slice_text(db_fixture_bytes(&db_fixture[0]->sent[0], 0, 0), "g");
}

static void a_single_batchable_call_needs_no_lock_statement(void **state) {
  (void)state;
  submit(&shares);
  submit(&changes);
  run_iteration();
  assert_int_equal(first_connection->sent[0].count, 1);
  assert_statement(first_connection, 0, &shares);
  commit(first_connection, 1);
  assert_statement(first_connection, 0, &changes);
  commit(first_connection, 2);
  assert_completed(&callers[1], CONTROL_OK);
}

static void a_rejected_batch_is_retried_one_call_at_a_time(void **state) {
  (void)state;
  for (unsigned i = 0; i < 3; i++) submit(&shares);
  run_iteration();
  db_fixture_fail(first_connection, 2, "PC001", "producer_fenced", "{}");
  for (unsigned i = 0; i < 3; i++) assert_int_equal(callers[i].completions, 0);
  assert_int_equal(first_connection->sent[0].count, 1);
  commit(first_connection, 1);
  db_fixture_fail(first_connection, 0, "PC001", "producer_fenced", "{}");
  commit(first_connection, 3);
  assert_completed(&callers[0], CONTROL_OK);
  assert_completed(&callers[1], CONTROL_REJECTED);
  assert_completed(&callers[2], CONTROL_OK);
  assert_int_equal(callers[2].value, 3);
}

static void calls_beyond_the_batch_limit_go_in_the_next_batch(void **state) {
  (void)state;
  static struct caller many[CONTROL_BATCH_MAX + 2];
  memset(many, 0, sizeof many);
  for (unsigned i = 0; i < CONTROL_BATCH_MAX + 2; i++) {
    many[i].call =
        (struct control_call){.statement = &shares, .deadline_us = INT64_MAX, .on_done = on_done};
    control_submit(control, &many[i].call, DB_VALUES(db_text(slice_text("a"))));
  }
  run_iteration();
  assert_int_equal(first_connection->sent[0].count, CONTROL_BATCH_MAX + 1);
  PGresult *rows[CONTROL_BATCH_MAX + 1] = {NULL};
  db_fixture_commit(first_connection, rows, CONTROL_BATCH_MAX + 1);
  assert_completed(&many[CONTROL_BATCH_MAX - 1], CONTROL_OK);
  assert_int_equal(first_connection->sent[0].count, 3);
  db_fixture_lose(first_connection);
  assert_completed(&many[CONTROL_BATCH_MAX + 1], CONTROL_UNKNOWN);
}

#define ONE(test) cmocka_unit_test_setup_teardown(test, open_one, close_all)
#define EACH(test) cmocka_unit_test_setup_teardown(test, open_each, close_all)
#define TWO(test) cmocka_unit_test_setup_teardown(test, open_two, close_all)

int main(void) {
  report_set_level(REPORT_ERROR + 1);
  const struct CMUnitTest tests[] = {
      ONE(a_call_is_one_transaction_and_its_rows_reach_the_caller),
      ONE(calls_run_in_submission_order),
      ONE(an_empty_result_has_zero_rows),
      ONE(a_rejection_reaches_the_caller),
      ONE(conflicts_are_retried_until_the_call_succeeds),
      ONE(conflicts_end_at_the_deadline),
      ONE(transient_errors_are_distinguished_from_permanent_ones),
      ONE(a_rejection_is_reported_only_after_the_standby_confirms),
      ONE(an_unconfirmed_rejection_is_retried),
      EACH(reads_do_not_queue_behind_changes_that_wait_for_a_standby),
      EACH(each_isolation_level_has_its_own_connections),
      TWO(exclusive_calls_on_one_key_run_serially),
      TWO(exclusive_calls_may_share_a_transaction),
      ONE(values_are_encoded_with_the_declared_types),
      TWO(a_read_is_retried_after_a_lost_connection_but_a_write_is_not),
      ONE(a_lost_idempotent_write_succeeds_if_its_retry_does),
      ONE(a_lost_write_that_times_out_is_unknown),
      ONE(a_lost_write_is_unknown_if_its_retry_fails),
      ONE(a_lost_write_is_unknown_if_postgresql_stays_unavailable),
      ONE(rows_of_a_lost_transaction_are_discarded),
      TWO(calls_wait_while_connecting_and_fail_when_all_is_down),
      ONE(a_call_that_times_out_in_the_queue_is_never_sent),
      ONE(a_call_may_be_resubmitted_from_its_callback),
      ONE(calls_that_declare_their_locks_share_a_transaction),
      ONE(a_single_batchable_call_needs_no_lock_statement),
      ONE(a_rejected_batch_is_retried_one_call_at_a_time),
      ONE(calls_beyond_the_batch_limit_go_in_the_next_batch),
      TWO(closing_completes_every_call),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
