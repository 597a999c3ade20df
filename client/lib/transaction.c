/* Transactions (docs/guides/crs2.md#crs2-transactions). Each has an epoch of its own, so
 * beginning one also aborts any that an earlier run or a failed call has left open. */
#include <string.h>

#include "base/clock.h"
#include "consumer.h"
#include "producer.h"

#define MAX_ATTEMPTS 5 /* to begin, or to learn how a transaction has ended */

void transaction_add_fields(const struct pgcursus_producer *producer, struct field_list *list) {
  field_list_add_text(list, "transactional_id", producer->options.transactional_id);
  field_list_add_text(list, "producerId", producer->transaction.producer_id);
  field_list_add_signed(list, "epoch", producer->transaction.epoch);
}

static enum pgcursus_result begin_epoch(struct pgcursus_producer *producer) {
  struct pgcursus_session *session = producer->session;
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "transactional_id", producer->options.transactional_id);
  struct pgcursus_reply reply;
  enum pgcursus_result result =
      session_call(session, COMMAND_INIT_PRODUCER_ID, &list, NULL, &reply);
  if (result != PGCURSUS_OK) return result;
  if (!client_read_natural(pgcursus_ok_field(reply.payload, "epoch"),
                           &producer->transaction.epoch) ||
      !client_read_word(pgcursus_ok_field(reply.payload, "producerId"),
                        producer->transaction.producer_id,
                        sizeof producer->transaction.producer_id)) {
    return session_fail_malformed(session, &reply, "producer");
  }
  list.count = 0;
  transaction_add_fields(producer, &list);
  field_list_add_text(&list, "include_history", "true");
  result = session_call(session, COMMAND_BEGIN_TXN, &list, NULL, &reply);
  if (result != PGCURSUS_OK || client_read_natural(pgcursus_ok_field(reply.payload, "log_epoch"),
                                                   &producer->transaction.log_epoch)) {
    return result;
  }
  return session_fail_malformed(session, &reply, "log_epoch");
}

const char *transaction_check_consumer(const struct pgcursus_session *session,
                                       const struct pgcursus_producer_options *options) {
  const struct pgcursus_consumer *consumer = options->consumer;
  if (consumer == NULL) return NULL;
  if (options->transactional_id == NULL) return "consumer requires transactional_id";
  if (consumer->options.group == NULL) return "the consumer has no group";
  if (consumer->options.stores_manually)
    return "a transaction's consumer cannot use stores_manually";
  if (consumer->session != session) return "the consumer has another session";
  return consumer->producer ? "the consumer belongs to another producer" : NULL;
}

static const char *find_problem(const struct pgcursus_producer *producer) {
  if (producer->options.transactional_id == NULL) return "the producer has no transactional_id";
  if (producer->transaction.has_lost_consumer) return "the producer's consumer has been closed";
  return producer->transaction.is_open ? "a transaction is open already" : NULL;
}

static void close_transaction(struct pgcursus_producer *producer) {
  producer->transaction.is_open = producer->is_stopped = false;
  failure_clear(&producer->first_failure);
}

enum pgcursus_result pgcursus_transaction_begin(struct pgcursus_producer *producer) {
  struct failure *failure = &producer->session->failure;
  struct pgcursus_consumer *consumer = producer->options.consumer;
  if (producer_enter(producer) != PGCURSUS_OK) return failure->result;
  const char *problem = find_problem(producer);
  if (problem) return failure_set(failure, PGCURSUS_INVALID, "%s", problem);
  if (producer->transaction.pause_us)
    (void)client_poll(NULL, 0, NULL, 0, clock_monotonic_us() + producer->transaction.pause_us);
  enum pgcursus_result result = PGCURSUS_REJECTED;
  /* BEGIN_TXN fails if it was repeated, if a repeated INIT_PRODUCER_ID arrives late, and if the ID
   * has expired since that. */
  for (int attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    result = begin_epoch(producer);
    if (result != PGCURSUS_REJECTED ||
        !(failure_has_code(failure, "producer_reinitialization_required") ||
          failure_has_code(failure, "producer_fenced") ||
          failure_has_code(failure, "transaction_begin_failed"))) {
      break;
    }
  }
  producer->transaction.is_open = result == PGCURSUS_OK;
  producer->transaction.began_us = clock_monotonic_us();
  producer->transaction.last_sequence = 0;
  if (consumer && result != PGCURSUS_OK) member_rewind(consumer, false);
  if (result != PGCURSUS_OK) failure->error.action = transaction_action(failure);
  return result;
}

/* transaction_commit_failed has a retriable class, but it also means that a rebalance prevents the
 * commit for good. So does a later log epoch, in which the transaction's input, its first records
 * or earlier transactions may be lost. */
static enum pgcursus_result send_end(struct pgcursus_producer *producer, const char *outcome) {
  struct field_list list = {.count = 0};
  transaction_add_fields(producer, &list);
  field_list_add_text(&list, "result", outcome);
  const struct pgcursus_consumer *consumer = producer->options.consumer;
  field_list_add_signed(
      &list, "log_epoch",
      earlier_of(producer->transaction.log_epoch, consumer ? consumer->log_epoch : NO_LOG_EPOCH));
  struct pgcursus_reply reply;
  return session_call(producer->session, COMMAND_END_TXN, &list, "transaction_commit_failed",
                      &reply);
}

void transaction_abort(struct pgcursus_producer *producer, bool is_brief) {
  struct pgcursus_session *session = producer->session;
  if (producer->process != client_process()) return;
  if (producer->options.consumer) member_rewind(producer->options.consumer, false);
  if (!producer->transaction.is_open) return;
  struct failure aborted = {0};
  failure_set(&aborted, PGCURSUS_ABORTED, "the transaction was aborted");
  sender_abandon(producer, &aborted);
  if (is_brief) session_begin_exit(session);
  (void)!send_end(producer, "abort");
  session_end_exit(session);
  close_transaction(producer);
}

/* If it has just given up retrying, a second wait would double the time. */
void pgcursus_transaction_abort(struct pgcursus_producer *producer) {
  transaction_abort(producer, producer->session->is_failing);
}

/* Requests in such a transaction fail with several codes, of which some have other causes too. */
static bool was_aborted_by_broker(const struct failure *failure) {
  static const char ending[] = " is aborted";
  struct slice reason = client_slice(pgcursus_error_field(&failure->error, "reason"));
  size_t length = sizeof ending - 1;
  return failure_has_code(failure, "transaction_aborted") ||
         slice_equals_text(client_slice(pgcursus_error_field(&failure->error, "state")),
                           "aborted") ||
         (reason.length >= length &&
          memcmp(reason.data + reason.length - length, ending, length) == 0);
}

/* Whether the next transaction can succeed where this one has failed. */
static bool is_routine(const struct failure *failure) {
  static const char *const codes[] = {"aborted",
                                      "transaction_not_open",
                                      "transaction_not_found",
                                      "transaction_offsets_failed",
                                      "member_not_found",
                                      "group_not_found"};
  for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
    if (failure_has_code(failure, codes[i])) return true;
  }
  if (was_aborted_by_broker(failure)) return true;
  if (failure_has_code(failure, "limit_exceeded") || failure_has_code(failure, "offset_regression"))
    return false;
  return failure->error.error_class == ERROR_FENCING ||
         failure->error.error_class == ERROR_CONFLICT;
}

enum pgcursus_action transaction_action(const struct failure *failure) {
  bool may_succeed =
      failure->result == PGCURSUS_ABORTED || failure->error.retryable || is_routine(failure);
  return may_succeed ? PGCURSUS_START_OVER : PGCURSUS_GIVE_UP;
}

/* Aborts because of the session's failure, and returns the result for the application. */
static enum pgcursus_result abort_after_failure(struct pgcursus_producer *producer) {
  struct failure *failure = &producer->session->failure, cause = {0};
  failure_copy(&cause, failure);
  pgcursus_transaction_abort(producer);
  if (cause.error.retryable || is_routine(&cause)) cause.result = PGCURSUS_ABORTED;
  enum pgcursus_result result = failure_copy(failure, &cause);
  failure_clear(&cause);
  return result;
}

static enum pgcursus_result send_offsets(const struct pgcursus_producer *producer,
                                         struct pgcursus_consumer *consumer) {
  enum pgcursus_result result = member_update(consumer);
  if (result != PGCURSUS_OK) return result;
  if (consumer->has_lost_records) {
    return failure_set(
        &producer->session->failure, PGCURSUS_ABORTED,
        "group \"%s\" has rebalanced or PostgreSQL has recovered during the transaction",
        consumer->options.group);
  }
  struct field_list list = {.count = 0};
  transaction_add_fields(producer, &list);
  return member_send_offsets(consumer, COMMAND_SEND_OFFSETS_TO_TXN, &list);
}

/* Returns OK, ABORTED, or TIMEOUT if the outcome is unknown. A commit that has failed is settled by
 * an abort, which fails in turn if the commit had begun. */
static enum pgcursus_result end_with_commit(struct pgcursus_producer *producer) {
  struct pgcursus_session *session = producer->session;
  struct failure *failure = &session->failure;
  for (int attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    enum pgcursus_result result = send_end(producer, "commit");
    if (result == PGCURSUS_OK) return result;
    bool is_only_attempt = attempt == 0 && !session->was_resent;
    if (failure_has_code(failure, "transaction_aborted") ||
        (is_only_attempt && result == PGCURSUS_REJECTED && is_routine(failure))) {
      return failure->result = PGCURSUS_ABORTED;
    }
    if (result != PGCURSUS_REJECTED ||
        (failure->error.retryable && !failure_has_code(failure, "transaction_commit_failed")))
      break;
    struct failure cause = {0};
    failure_copy(&cause, failure);
    if (send_end(producer, "abort") == PGCURSUS_OK) {
      if (cause.error.retryable || is_routine(&cause)) cause.result = PGCURSUS_ABORTED;
      result = failure_copy(failure, &cause);
    } else {
      result = failure_has_code(failure, "transaction_already_committed") ? PGCURSUS_OK
                                                                          : PGCURSUS_TIMEOUT;
    }
    failure_clear(&cause);
    if (result != PGCURSUS_TIMEOUT) return result;
    if (!failure_has_code(failure, "transaction_not_abortable")) break;
  }
  return failure_set(failure, PGCURSUS_TIMEOUT, "the transaction of \"%s\" may have committed: %s",
                     producer->options.transactional_id, failure->error.readable);
}

static enum pgcursus_result commit(struct pgcursus_producer *producer) {
  struct pgcursus_consumer *consumer = producer->options.consumer;
  enum pgcursus_result result = pgcursus_producer_flush(producer);
  if (producer->transaction.has_lost_consumer) {
    result =
        failure_set(&producer->session->failure, PGCURSUS_INVALID, "%s", find_problem(producer));
  }
  if (result == PGCURSUS_OK && consumer) result = send_offsets(producer, consumer);
  if (result != PGCURSUS_OK) return abort_after_failure(producer);
  result = end_with_commit(producer);
  close_transaction(producer);
  if (consumer && result == PGCURSUS_OK) member_note_commit(consumer);
  if (consumer && result != PGCURSUS_OK) member_rewind(consumer, result == PGCURSUS_TIMEOUT);
  return result;
}

enum pgcursus_result pgcursus_transaction_commit(struct pgcursus_producer *producer) {
  if (producer_enter(producer) != PGCURSUS_OK) return producer->session->failure.result;
  if (!producer->transaction.is_open) {
    return failure_set(&producer->session->failure, PGCURSUS_INVALID, "no transaction is open");
  }
  struct failure *failure = &producer->session->failure;
  int64_t open_us = clock_monotonic_us() - producer->transaction.began_us;
  enum pgcursus_result result = commit(producer);
  if (result == PGCURSUS_ABORTED && was_aborted_by_broker(failure)) {
    failure_set(failure, result,
                "the transaction of \"%s\" has timed out within %.1f s (the broker's "
                "transaction_timeout_ms), "
                "unless an operator has aborted it",
                producer->options.transactional_id, (double)open_us / 1e6);
  }
  /* After a timeout, only a consumer's committed offsets tell whether to do the work again. */
  bool may_start_over =
      result == PGCURSUS_ABORTED || (result == PGCURSUS_TIMEOUT && producer->options.consumer);
  if (result != PGCURSUS_OK)
    failure->error.action = may_start_over ? PGCURSUS_START_OVER : PGCURSUS_GIVE_UP;
  bool fails_again = result != PGCURSUS_OK && producer->transaction.has_failed;
  producer->transaction.pause_us = fails_again ? next_pause_us(producer->transaction.pause_us) : 0;
  producer->transaction.has_failed = result != PGCURSUS_OK;
  return result;
}
