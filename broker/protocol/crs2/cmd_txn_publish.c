/* TXN_PUBLISH (docs/reference/crs2.md#transactions): appends one record in a transaction, through
 * the common publish path. TXN_APPEND_STREAM shares its responses. */

#include "base/hash.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/publish.h"
#include "transaction/single_transaction.h"

/* ------------------------------------------------------------------ responses */

static void respond_overdue(struct call *call, const struct control_result *result) {
  (void)result;
  publish_fail(call->request.state,
               &(struct append_result){.status = APPEND_NOT_OPEN, .current = TRANSACTION_ABORTED});
}

/* Any access to a timed-out transaction aborts it, so querying its status is enough to abort it. */
static void end_overdue(struct publish *publish) {
  single_txn_describe(&publish->call->request, publish->transaction.transactional_id,
                      call_then(publish->call, respond_overdue));
}

static void respond_appended(struct publish *publish, const struct append_result *result) {
  struct call *call = publish->call;
  const char *version = publish->transaction.is_event
                            ? arena_format(&call->request.arena, " version=%lld",
                                           (long long)publish->record.aggregate_version)
                            : "";
  call_reply_format(call,
                    "OK transactional_id=%s appended=true topic=%.*s partition=%d%s state=open",
                    (const char *)publish->transaction.transactional_id.data,
                    SLICE_PRINT(publish->produce.item.topic), (int)result->partition, version);
}

bool txn_publish_respond(struct publish *publish, const struct append_result *result) {
  if (result->status == APPEND_APPENDED || result->status == APPEND_DUPLICATE) {
    respond_appended(publish, result);
  } else if (result->status == APPEND_TRANSACTION_TIMED_OUT) {
    end_overdue(publish);
  } else {
    return false;
  }
  return true;
}

/* ------------------------------------------------------------------ request */

/* Without a partition or key, the partition is chosen round-robin by sequence number, so that a
 * retry goes to the same partition on any broker. */
static int32_t choose_partition(const struct publish *publish, const struct topic *topic) {
  const struct append_transaction *transaction = &publish->transaction;
  if (transaction->requested_partition >= 0) return transaction->requested_partition;
  if (topic->partitions_by_key && publish->record.key.length) {
    return publish_partition_by_key(publish, topic);
  }
  uint64_t counter = (uint64_t)transaction->client_sequence - 1 +
                     (uint64_t)publish->producer_epoch +
                     hash_fnv1a64(transaction->transactional_id);
  return (int32_t)(counter % (uint64_t)topic->partition_count);
}

static enum produce_verdict txn_publish_check_topic(struct publish *publish,
                                                    const struct topic *topic) {
  enum produce_verdict verdict = produce_admit(&publish->produce, topic);
  if (verdict == PRODUCE_PASSED) verdict = publish_check_write_access(publish, topic);
  if (verdict != PRODUCE_PASSED) return verdict;
  if (publish->transaction.requested_partition >= topic->partition_count) {
    return publish_fail_partition(publish, publish->transaction.requested_partition);
  }
  publish->produce.item.partition = choose_partition(publish, topic);
  return PRODUCE_PASSED;
}

struct publish *txn_publish_create(struct call *call) {
  struct arguments *given = &call->arguments;
  given->message = trailing_login_remove(&call->login, given->message);
  struct publish *publish = publish_create(call, given->topic, given->producer_id);
  given->transactional_id = publish_keep(call, given->transactional_id);
  publish->transaction = (struct append_transaction){.transactional_id = given->transactional_id,
                                                     .requested_partition = -1,
                                                     .client_sequence = given->sequence};
  publish->produce.item.transaction = &publish->transaction;
  publish->produce.item.wait_for_replicas = true;
  publish->build = publish_build_row;
  return publish;
}

void handle_txn_publish(struct call *call) {
  struct publish *publish = txn_publish_create(call);
  int64_t partition = call->arguments.partition;
  publish->transaction.requested_partition = partition > INT32_MAX ? INT32_MAX : (int32_t)partition;
  call->request.is_one_record = true;
  publish->check = txn_publish_check_topic;
  publish->respond = txn_publish_respond;
  if (!publish_take_record(publish)) return;
  publish_run(publish);
}
