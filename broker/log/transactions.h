/* The SQL functions of transactions (sql/functions/transaction), which say what they lock, return
 * the same columns, and do a large piece of work in steps. */
#ifndef PGCURSUS_LOG_TRANSACTIONS_H
#define PGCURSUS_LOG_TRANSACTIONS_H

#include <stdbool.h>

#include "db/control.h"

struct announce;

/* Markers that one database transaction writes at most: what the functions call _batch. */
#define TRANSACTION_MARKER_BATCH 200

/* Transactional ids that may be known at a time, and offsets that one transaction stages. */
#define TRANSACTION_MAX_IDS 100000
#define TRANSACTION_MAX_OFFSETS 10000

extern const struct control_statement transaction_init_producer, transaction_begin,
    transaction_stage_offsets, transaction_end, transaction_status;

/* Of sessions that may have several transactions. */
extern const struct control_statement session_begin, session_begin_transaction,
    session_stage_positions, session_end_transaction, session_end;

enum transaction_column {
  TRANSACTION_REFUSAL,
  TRANSACTION_REFUSAL_FIELDS,
  TRANSACTION_MORE,
  TRANSACTION_PRODUCER_ID,
  TRANSACTION_PRODUCER_EPOCH,
  TRANSACTION_STATE,
  TRANSACTION_MESSAGES,
  TRANSACTION_PARTICIPANTS,
  TRANSACTION_OFFSETS,
  TRANSACTION_LOG_IDS,
  TRANSACTION_PARTITIONS,
  TRANSACTION_END_OFFSETS,
};

/* Takes the answer to any statement. Wakes who waits for what a transaction has held back, and
 * makes a refusal that came by value one like all others. True when there is more to do: the call
 * is to be submitted once more. */
bool transaction_take_step(struct control_call *call, struct control_result *result,
                           struct announce *announce);

/* Logs and counts the abort that a committed call reports in the columns aborted_id and
 * abort_reason of its first row, if there is one (force_abort.sql). */
void transaction_report_abort(const PGresult *rows);

/* Registers that counter, so that it is shown before the first abort. */
void transaction_register_metrics(void);

#endif
