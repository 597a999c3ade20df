#include "transaction/transaction.h"

#include <stdlib.h>
#include <sys/random.h>

#include "group/offset_commit.h"
#include "log/transactions.h"
#include "server/access.h"
#include "server/request.h"

void txn_producer_init(struct request *request, const struct txn_producer *last, int64_t timeout_ms,
                       txn_producer_done *on_done) {
  request_query(
      request, &transaction_init_epoch,
      DB_VALUES(db_text(last->transactional_id), db_number_if(last->producer != -1, last->producer),
                db_number_if(last->producer != -1, last->epoch), db_number(timeout_ms),
                db_number(request->config->max_transactional_ids),
                db_number(TRANSACTION_MARKER_BATCH)),
      on_done);
}

void txn_producer_read_epoch(const struct control_result *result, int64_t *producer,
                             int64_t *epoch) {
  *producer = strtoll(PQgetvalue(result->rows, 0, TRANSACTION_PRODUCER_ID), NULL, 10);
  *epoch = db_get_int8(result->rows, 0, TRANSACTION_PRODUCER_EPOCH);
}

void txn_producer_begin(struct request *request, const struct txn_producer *identity,
                        txn_producer_done *on_done) {
  request_query(request, &transaction_begin_next,
                DB_VALUES(db_text(identity->transactional_id), db_number(identity->producer),
                          db_number(identity->epoch), db_number(TRANSACTION_MARKER_BATCH)),
                on_done);
}

/* Membership is checked only if the client sends a member, instance or generation (KIP-447). */
void txn_producer_add_offsets(struct request *request, const struct txn_producer *identity,
                              bool may_begin, const struct group_offsets *commit,
                              txn_producer_done *on_done) {
  bool is_member = commit->member.length > 0;
  request_query(
      request, &transaction_add_offsets,
      DB_VALUES(db_text(identity->transactional_id), db_number(identity->producer),
                db_number(identity->epoch), db_number(may_begin), db_text(commit->base.group),
                is_member ? db_text(commit->member) : DB_NULL,
                db_number_if(commit->generation >= 0, commit->generation),
                db_number(!is_member && !commit->instance.data && commit->generation < 0),
                db_text(commit->log_ids), db_text(commit->partitions), db_text(commit->offsets),
                db_text(commit->epochs), db_text(commit->metadata),
                db_number(TRANSACTION_MAX_OFFSETS), db_number(TRANSACTION_MARKER_BATCH),
                db_text(commit->instance)),
      on_done);
}

void txn_producer_end(struct request *request, const struct txn_producer *identity, bool commit,
                      bool bumps_epoch, txn_producer_done *on_done) {
  struct slice principal = slice_text(access_user(request));
  if (principal.data) { /* the client may disconnect or reauthenticate */
    principal = arena_copy(&request->arena, principal);
  }
  request_query(request, bumps_epoch ? &transaction_end_and_bump : &transaction_end_producer,
                DB_VALUES(db_text(identity->transactional_id), db_number(identity->producer),
                          db_number(identity->epoch), db_number(commit), db_text(principal),
                          db_number(TRANSACTION_MARKER_BATCH)),
                on_done);
}

static CONTROL_STATEMENT(
    find_partition_transaction,
    .base.sql = "SELECT * FROM pgcursus_internal.find_partition_transaction($1,$2,$3)",
    .base.types = {DB_INT8, DB_INT4, DB_INT8}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum found_column { FOUND_TRANSACTIONAL_ID, FOUND_ID, FOUND_EPOCH };

void txn_find_in_partition(struct request *request, int64_t producer, int64_t log_id,
                           int32_t partition, txn_producer_done *on_done) {
  request_query(request, &find_partition_transaction,
                DB_VALUES(db_number(log_id), db_number(partition), db_number(producer)), on_done);
}

bool txn_read_found(const struct control_result *result, struct txn_in_partition *found) {
  if (PQntuples(result->rows) == 0) return false;
  *found = (struct txn_in_partition){db_get_bytes(result->rows, 0, FOUND_TRANSACTIONAL_ID),
                                     db_get_int8(result->rows, 0, FOUND_ID),
                                     db_get_int8(result->rows, 0, FOUND_EPOCH)};
  return true;
}

void txn_abort_for_operator(struct request *request, const struct txn_in_partition *found,
                            txn_producer_done *on_done) {
  request_query(request, &transaction_abort_for_operator,
                DB_VALUES(db_text(found->transactional_id), db_number(found->id),
                          db_number(TRANSACTION_MARKER_BATCH)),
                on_done);
}

int64_t producer_new_id(void) {
  int64_t number;
  return getrandom(&number, sizeof number, 0) == sizeof number ? number & (INT64_MAX >> 1) : -1;
}

/* ------------------------------------------------------------------ states */

/* SQL name, Kafka name. */
static const char *const states[][2] = {
    {"empty", "Empty"},
    {"open", "Ongoing"},
    {"prepare_commit", "PrepareCommit"},
    {"prepare_abort", "PrepareAbort"},
    {"committed", "CompleteCommit"},
    {"aborted", "CompleteAbort"},
};

static const char *translate_state(struct slice word, unsigned from) {
  for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
    if (slice_equals_text(word, states[i][from])) return states[i][!from];
  }
  return NULL;
}

const char *txn_state_name(struct slice state) {
  return translate_state(state, 0);
}

const char *txn_state_from_name(struct slice name) {
  return translate_state(name, 1);
}
