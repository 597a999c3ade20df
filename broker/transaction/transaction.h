/* Transaction coordinator (KIP-98) for protocols that identify a producer by id and epoch and allow
 * several transactions per epoch. The state is kept in SQL, so any broker can serve a request.
 * Transactional ids are shared by all protocols: initializing one fences its previous producer. */
#ifndef PGCURSUS_TRANSACTION_TRANSACTION_H
#define PGCURSUS_TRANSACTION_TRANSACTION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"

struct group_offsets;
struct request;

/* The producer identity that a client presents. */
struct txn_producer {
  struct slice transactional_id; /* valid PostgreSQL text */
  int64_t producer, epoch;       /* both -1: not initialized yet */
};

/* Rejections carry a code from db/error_code.h. */
typedef void txn_producer_done(struct request *request, const struct control_result *result);

/* InitProducerId: aborts any open transaction, bumps the epoch and sets the transaction timeout.
 * txn_producer_read_epoch() decodes the result. */
void txn_producer_init(struct request *request, const struct txn_producer *last, int64_t timeout_ms,
                       txn_producer_done *on_done);
void txn_producer_read_epoch(const struct control_result *result, int64_t *producer,
                             int64_t *epoch);

/* Begins a transaction, unless one is open. */
void txn_producer_begin(struct request *request, const struct txn_producer *identity,
                        txn_producer_done *on_done);

/* TxnOffsetCommit: adds offsets that commit with the transaction. With `may_begin`, it begins a
 * transaction if none is open. */
void txn_producer_add_offsets(struct request *request, const struct txn_producer *identity,
                              bool may_begin, const struct group_offsets *commit,
                              txn_producer_done *on_done);

/* EndTxn: commits or aborts. `bumps_epoch` also bumps the epoch (KIP-890) and returns the new
 * one. */
void txn_producer_end(struct request *request, const struct txn_producer *identity, bool commit,
                      bool bumps_epoch, txn_producer_done *on_done);

/* A transaction that is unresolved in a partition. */
struct txn_in_partition {
  struct slice transactional_id;
  int64_t id, epoch;
};

/* Finds a producer's transaction in a partition. txn_read_found() returns false if it has none. */
void txn_find_in_partition(struct request *request, int64_t producer, int64_t log_id,
                           int32_t partition, txn_producer_done *on_done);
bool txn_read_found(const struct control_result *result, struct txn_in_partition *found);

/* Aborts it in all partitions. The producer learns of this as it does of a timeout. */
void txn_abort_for_operator(struct request *request, const struct txn_in_partition *found,
                            txn_producer_done *on_done);

/* Generates a random id for an idempotent producer; -1 on failure. */
int64_t producer_new_id(void);

/* Convert to and from Kafka's state names, such as "Ongoing". An unknown name yields NULL. */
const char *txn_state_name(struct slice state);
const char *txn_state_from_name(struct slice name);

#endif
