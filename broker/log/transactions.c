#include "log/transactions.h"

#include "base/metrics.h"
#include "base/report.h"
#include "log/notify.h"

static CONTROL_STATEMENT(lock_changes,
                         .base.sql = "SELECT pgcursus_internal.lock_changes($1,$2,$3)",
                         .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY},
                         .isolation = CONTROL_READ_COMMITTED);

/* The arguments are 1-based parameter numbers, or 0 for none: the transactional id, the same id if
 * its transaction may end, and the group (lock_changes()). */
#define LOCKS(...) .lock = &lock_changes, .locks = {__VA_ARGS__}
#define RESULT_COLUMNS                                                            \
  "error_code, error_fields, more, producer_id, producer_epoch, state, messages," \
  " participants, offsets, log_ids, partitions, end_offsets, aborted_id, abort_reason"
#define SELECT_RESULT "SELECT " RESULT_COLUMNS " FROM pgcursus_internal."

/* A call has `needs_client` if nothing in it shows that it is older than its retry. Run late, it
 * would fence its own producer, replace newer offsets, or begin or end the producer's next
 * transaction in the same epoch (KAFKA-17754). */
CONTROL_STATEMENT(transaction_init_producer, .base.sql = SELECT_RESULT "init_producer_id($1,$2,$3)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT4}, .isolation = CONTROL_READ_COMMITTED,
                  .needs_client = true, LOCKS(1, 1), .audit = {.object_type = "transactional_id"});
CONTROL_STATEMENT(transaction_begin,
                  .base.sql = "SELECT " RESULT_COLUMNS
                              ", pgcursus_internal.current_log_epoch() AS log_epoch"
                              " FROM pgcursus_internal.begin_transaction($1,$2,$3,$4)",
                  .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_INT8},
                  .isolation = CONTROL_READ_COMMITTED, LOCKS(1));
CONTROL_STATEMENT(transaction_stage_offsets,
                  .base.sql = SELECT_RESULT
                  "add_crs2_transaction_offsets($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11)",
                  .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8,
                                 DB_INT4_ARRAY, DB_INT8_ARRAY, DB_INT8, DB_INT4},
                  .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_repeatable = true,
                  LOCKS(1, 0, 4));
CONTROL_STATEMENT(transaction_end,
                  .base.sql = SELECT_RESULT "end_transaction($1,$2,$3,$4,$5,$6,$7)",
                  .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_BOOL, DB_TEXT, DB_INT4, DB_INT8},
                  .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, LOCKS(1, 1));
CONTROL_STATEMENT(transaction_status, .base.sql = SELECT_RESULT "transaction_status($1,$2)",
                  .base.types = {DB_TEXT, DB_INT4}, .isolation = CONTROL_READ_COMMITTED,
                  .is_read_only = true, /* except for aborting an overdue transaction */
                  LOCKS(1));

CONTROL_STATEMENT(transaction_init_epoch,
                  .base.sql = SELECT_RESULT "init_producer_epoch($1,$2,$3,$4,$5,$6)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT8, DB_INT4, DB_INT8, DB_INT4},
                  .isolation = CONTROL_READ_COMMITTED, .needs_client = true, LOCKS(1, 1),
                  .audit = {.object_type = "transactional_id"});
CONTROL_STATEMENT(transaction_begin_next,
                  .base.sql = SELECT_RESULT "begin_next_transaction($1,$2,$3,$4)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT8, DB_INT4},
                  .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_repeatable = true,
                  LOCKS(1));
CONTROL_STATEMENT(transaction_add_offsets,
                  .base.sql = SELECT_RESULT
                  "add_transaction_offsets($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$12,$13,$14,$15,$16)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT8, DB_BOOL, DB_TEXT, DB_TEXT, DB_INT8,
                                 DB_BOOL, DB_INT8_ARRAY, DB_INT4_ARRAY, DB_INT8_ARRAY,
                                 DB_INT4_ARRAY, DB_TEXT_ARRAY, DB_INT8, DB_INT4, DB_TEXT},
                  .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_repeatable = true,
                  LOCKS(1, 0, 5));
CONTROL_STATEMENT(transaction_end_producer,
                  .base.sql = SELECT_RESULT "end_producer_transaction($1,$2,$3,$4,$5,$6)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT8, DB_BOOL, DB_TEXT, DB_INT4},
                  .isolation = CONTROL_READ_COMMITTED, .needs_client = true, .is_repeatable = true,
                  LOCKS(1, 1));
CONTROL_STATEMENT(transaction_end_and_bump,
                  .base.sql = SELECT_RESULT "end_transaction_and_bump($1,$2,$3,$4,$5,$6)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT8, DB_BOOL, DB_TEXT, DB_INT4},
                  .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true, LOCKS(1, 1));
CONTROL_STATEMENT(transaction_abort_for_operator,
                  .base.sql = SELECT_RESULT "abort_for_operator($1,$2,$3)",
                  .base.types = {DB_TEXT, DB_INT8, DB_INT4}, .isolation = CONTROL_READ_COMMITTED,
                  .is_repeatable = true, LOCKS(1, 1),
                  .audit = {"abort_transaction", "transactional_id", 1});

static struct metric_series *forced_aborts(const char *reason) {
  static struct metric *counter;
  if (counter == NULL) {
    counter = metric_counter("pgcursus_transactions_force_aborted_total",
                             "Transactions whose records were discarded by a timeout, a new "
                             "InitProducerId or an operator.",
                             "reason", NULL);
  }
  return metric_with(counter, reason, NULL);
}

void transaction_register_metrics(void) {
  forced_aborts("timeout");
  forced_aborts("init_producer_id");
  forced_aborts("operator");
}

void transaction_report_abort(const PGresult *rows) {
  int id_column = PQfnumber(rows, "aborted_id");
  if (id_column < 0 || db_is_null(rows, 0, id_column)) return;
  const char *reason = PQgetvalue(rows, 0, PQfnumber(rows, "abort_reason"));
  metric_add(forced_aborts(reason), 1);
  report_event(REPORT_WARN, "transaction aborted, its records are discarded", "transactional_id",
               PQgetvalue(rows, 0, id_column), "reason", reason, NULL);
}

bool transaction_take_step(struct control_call *call, struct control_result *result,
                           struct notifier *notifier) {
  const PGresult *rows = result->rows;
  if (result->status != CONTROL_OK || call->statement->lock != &lock_changes) return false;
  transaction_report_abort(rows);
  /* If the call takes several steps, readers may see the end offsets before the last step makes the
   * records visible. They are therefore woken regardless of their offsets. */
  notify_end_offsets(notifier, db_get_bytes(rows, 0, TRANSACTION_LOG_IDS),
                     db_get_bytes(rows, 0, TRANSACTION_PARTITIONS),
                     db_get_bytes(rows, 0, TRANSACTION_END_OFFSETS),
                     call->runs_alone ? INT64_MAX : 0);
  if (db_get_bool(rows, 0, TRANSACTION_MORE)) {
    call->maybe_done = !call->statement->is_read_only; /* the decision is durable */
    call->runs_alone = true;                           /* too large to share a transaction */
    return true;
  }
  if (db_is_null(rows, 0, TRANSACTION_ERROR)) return false;
  /* A rejected EndTxn reports the transaction's final state. A rejected offset commit describes
   * only the retry, so the outcome of the first attempt stays unknown. */
  bool is_unknown = call->maybe_done && (call->statement == &transaction_stage_offsets ||
                                         call->statement == &transaction_add_offsets);
  result->status = is_unknown ? CONTROL_UNKNOWN : CONTROL_REJECTED;
  result->code = is_unknown ? CONTROL_RESPONSE_LOST : PQgetvalue(rows, 0, TRANSACTION_ERROR);
  result->detail = is_unknown ? "" : PQgetvalue(rows, 0, TRANSACTION_ERROR_FIELDS);
  return false;
}
