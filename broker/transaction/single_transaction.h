/* Transactions of producers that run a single transaction per epoch, as CRS2 producers do. The
 * state machine is implemented in SQL, and transactional IDs are shared with
 * transaction/transaction.h.
 *
 * Rejections carry a code from db/error_code.h. The decoders take a successful result. Their slices
 * and arrays are valid as long as the request. */
#ifndef PGCURSUS_TRANSACTION_SINGLE_TRANSACTION_H
#define PGCURSUS_TRANSACTION_SINGLE_TRANSACTION_H

#include "base/slice.h"
#include "group/assigned_group.h"
#include "server/request.h"

/* The producer identity that a client presents. */
struct single_txn_producer {
  struct slice transactional_id, producer_id;
  int64_t epoch;
};

/* Fences the previous producer and starts a new epoch. */
void single_txn_init_producer(struct request *request, struct slice transactional_id,
                              request_callback on_done);
void single_txn_begin(struct request *request, struct single_txn_producer producer,
                      request_callback on_done);

/* The log epoch in which single_txn_begin() has begun the transaction. */
int32_t single_txn_log_epoch(const struct control_result *begun);

/* Adds `count` offsets that commit with the transaction. `member` must specify its topic and
 * generation. The arrays are copied. */
void single_txn_add_offsets(struct request *request, struct single_txn_producer producer,
                            struct assigned_member member, const int32_t *partitions,
                            const int64_t *offsets, size_t count, request_callback on_done);

/* Commits or aborts, as the request's user. A commit fails outside `log_epoch`, which may be NULL.
 */
void single_txn_end(struct request *request, struct single_txn_producer producer, bool commit,
                    const int64_t *log_epoch, request_callback on_done);

/* Reads the status. Like any other access, it aborts a transaction that has timed out. */
void single_txn_describe(struct request *request, struct slice transactional_id,
                         request_callback on_done);

/* The result of each function above. */
struct single_txn_status {
  struct slice producer_id;
  int64_t producer_epoch;
  struct slice state;
  int64_t messages, participants, offsets; /* counts */
};
struct single_txn_status single_txn_read_status(const struct control_result *result);

/* Looks up the transactional ID for a transaction number. The result is empty if there is none. */
void single_txn_find_id(struct request *request, int64_t transaction, request_callback on_done);
struct slice single_txn_found_id(const struct control_result *result);

/* A row of list_transactions(). */
struct single_txn_listing {
  struct slice id, producer_id, state;
  int64_t epoch, age_ms, messages, offsets, holds_back;
  bool are_messages_counted; /* false if they were appended in batches, as Kafka's are */
  struct slice *touched;
  size_t touched_count;
};

struct single_txn_listings {
  struct single_txn_listing *items;
  size_t count;
};

void single_txn_list(struct request *request, int64_t limit, request_callback on_done);
struct single_txn_listings single_txn_listed(struct request *request,
                                             const struct control_result *result);

#endif
