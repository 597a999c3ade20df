#include "log/append/produce.h"

#include <inttypes.h>
#include <stddef.h>

#include "base/arena.h"
#include "log/packed_row.h"

/* Rows are packed on a worker thread above this compression_cost(). */
#define LARGE_PACKING_COST (1u << 20)

static enum produce_verdict produce_apply_rules(struct produce *produce) {
  struct record_violation violation = record_rules_check(&produce->rules, &produce->records);
  if (violation.rule == RULE_NONE) return PRODUCE_PASSED;
  if (!produce->is_fresh) return PRODUCE_RELOAD_TOPIC;
  produce->on_violation(produce, violation);
  return PRODUCE_REJECTED;
}

enum produce_verdict produce_admit(struct produce *produce, const struct topic *topic) {
  const struct append_item *item = &produce->item;
  bool is_transactional = item->transaction || item->transactional_id.length;
  produce->sender.is_event = !is_transactional && item->stream_key.length;
  produce->sender.may_delay = !is_transactional && !item->stream_key.length;
  produce->rules = record_rules_for(topic, produce->sender);
  return produce_apply_rules(produce);
}

/* Runs all checks and records the topic revision that they used. */
static enum produce_verdict produce_check_topic(struct produce *produce,
                                                const struct topic *topic) {
  enum produce_verdict verdict = produce->check(produce, topic);
  if (verdict == PRODUCE_PASSED) verdict = produce_admit(produce, topic);
  if (verdict != PRODUCE_PASSED) return verdict;
  produce->item.log_id = topic->log_id;
  produce->item.revision = topic->revision;
  for (struct columns *row = produce->item.rows; row; row = row->next) {
    if (row->is_packed && !topic->is_packed) packed_row_unpack(row); /* the topic was replaced */
  }
  return PRODUCE_PASSED;
}

static bool produce_check_again(struct append_item *item, const struct topic *topic) {
  struct produce *produce = container_of(item, struct produce, item);
  produce->is_fresh = true;
  if (topic) return produce_check_topic(produce, topic) == PRODUCE_PASSED;
  produce->on_no_topic(produce, CONTROL_OK, NULL);
  return false;
}

static struct produce *produce_of_job(struct worker_job *job) {
  return container_of(job, struct produce, job);
}

static void produce_build_rows(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  if (!produce->is_built) produce->build(produce); /* otherwise the topic was reloaded */
  produce->is_built = true;
  for (struct columns *row = produce->item.rows; row; row = row->next) {
    record_summary_add(&produce->records, row->summary);
  }
}

static struct compression_choice produce_compression(const struct produce *produce,
                                                     const struct columns *row) {
  if (produce->sets_compression) return produce->compression;
  return (struct compression_choice){.codec = row->compression};
}

static void produce_pack_rows(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  for (struct columns *row = produce->item.rows; row; row = row->next) {
    if (packed_row_is_packable(row)) packed_row_pack(row, produce_compression(produce, row));
  }
}

static void produce_append_rows(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  for (const struct columns *row = produce->item.rows; row; row = row->next) {
    produce->item.bytes += columns_memory(row);
    produce->item.row_count++;
  }
  produce->item.on_renew = produce_check_again;
  if (produce->on_built(produce)) append_submit(produce->append, &produce->item);
}

static void produce_run(struct produce *produce, bool on_worker, void (*run)(struct worker_job *),
                        void (*done)(struct worker_job *)) {
  produce->job = (struct worker_job){.run = run, .done = done};
  if (on_worker) {
    worker_pool_submit(produce->workers, &produce->job);
  } else {
    run(&produce->job);
    done(&produce->job);
  }
}

static void produce_load_topic(struct produce *produce);

static void produce_on_rows_built(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  enum produce_verdict verdict = produce_apply_rules(produce);
  if (verdict == PRODUCE_RELOAD_TOPIC) produce_load_topic(produce);
  if (verdict != PRODUCE_PASSED) return;
  for (struct columns *row = produce->item.rows; row; row = row->next) {
    if (produce->drops_timestamps) columns_drop_timestamps(row);
  }
  /* append_transactional() and append_events() take only arrays. */
  if (!produce->packs_rows || produce->item.transaction || produce->item.stream_key.length) {
    produce_append_rows(job);
    return;
  }
  size_t cost = 0;
  for (const struct columns *row = produce->item.rows; row; row = row->next) {
    if (!packed_row_is_packable(row)) continue;
    struct compression_choice choice = produce_compression(produce, row);
    /* A level can make any codec slow. */
    cost += choice.level ? LARGE_PACKING_COST + 1 : compression_cost(choice.codec, row->byte_count);
  }
  /* A request can have many items, and the protocol limits only those that are not large. */
  bool on_worker = cost > LARGE_PACKING_COST || (cost > 0 && produce->is_large);
  produce_run(produce, on_worker, produce_pack_rows, produce_append_rows);
}

static void produce_build_and_append(struct produce *produce, const struct topic *topic) {
  enum produce_verdict verdict = produce_check_topic(produce, topic);
  if (verdict == PRODUCE_RELOAD_TOPIC) produce_load_topic(produce);
  if (verdict != PRODUCE_PASSED) return;
  produce->drops_timestamps = topic->stamps_on_append;
  produce->packs_rows = topic->is_packed;
  produce->sets_compression = topic->sets_compression;
  produce->compression = topic->compression;
  produce_run(produce, produce->is_large, produce_build_rows, produce_on_rows_built);
}

static void produce_on_topic(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct produce *produce = container_of(load, struct produce, load);
  if (topic == NULL) {
    produce->on_no_topic(produce, status, reason);
  } else {
    produce->is_fresh = true;
    produce_build_and_append(produce, topic);
  }
}

static void produce_load_topic(struct produce *produce) {
  produce->load.on_done = produce_on_topic;
  produce->load.deadline_us = produce->item.deadline_us;
  topics_load(produce->topics, &produce->load, produce->item.topic);
}

void produce_submit(struct produce *produce) {
  struct topic *topic = topics_find(produce->topics, produce->item.topic);
  if (topic) {
    produce_build_and_append(produce, topic);
  } else {
    produce_load_topic(produce);
  }
}

/* ------------------------------------------------------------------ error messages */

static const char *describe_not_open(int64_t state) {
  switch (state) {
    case TRANSACTION_PREPARE_COMMIT:
      return "there is no open transaction: the last one is being committed";
    case TRANSACTION_PREPARE_ABORT:
      return "there is no open transaction: the last one is being aborted";
    default:
      return "there is no open transaction";
  }
}

const char *produce_describe(const struct append_item *item, const struct append_result *result,
                             struct arena *arena) {
  const struct columns *row = item->rows;
  /* Stored sequence numbers start at 1, whereas Kafka's start at 0. */
  int64_t shift = item->is_kafka_batch ? 1 : 0;
  switch (result->status) {
    case APPEND_UNKNOWN:
      return "the connection to PostgreSQL was lost: the records may have been stored";
    case APPEND_TIMED_OUT:
      return "nothing was stored: the request timed out";
    case APPEND_TOO_FEW_REPLICAS:
      return arena_format(arena,
                          "not enough in-sync replicas for topic \"%.*s\": %" PRId64
                          " in sync, %" PRId64 " required. " APPEND_REPLICAS_HINT,
                          SLICE_PRINT(item->topic), result->current, result->expected);
    case APPEND_STALE_EPOCH:
    case APPEND_FENCED:
      return arena_format(arena, "producer fenced: epoch %" PRId64 " %s the current epoch %" PRId64,
                          row->producer_epoch,
                          row->producer_epoch < result->current ? "is older than" : "is not",
                          result->current);
    case APPEND_STORAGE_LIMIT:
      return arena_format(arena,
                          "storage limit exceeded: %" PRId64
                          " bytes are in use, and max_storage_bytes is %" PRId64,
                          result->current, result->expected);
    case APPEND_TRANSACTION_TIMED_OUT:
      return "the transaction timed out and was aborted";
    case APPEND_NO_TRANSACTION:
      return arena_format(arena, "the transactional id is not assigned to producer id %.*s",
                          SLICE_PRINT(buffer_slice(&row->producer_id)));
    case APPEND_NOT_OPEN:
      return describe_not_open(result->current);
    case APPEND_SEQUENCE_GAP:
    case APPEND_WRONG_FIRST_SEQUENCE:
      return arena_format(
          arena,
          "out of order sequence number for partition %d of topic \"%.*s\": expected %" PRId64
          ", got %" PRId64,
          (int)item->partition, SLICE_PRINT(item->topic), result->expected - shift,
          result->current - shift);
    case APPEND_ORIGINAL_UNKNOWN:
      return arena_format(
          arena, "duplicate sequence number %" PRId64 ": the original offset is no longer known",
          row->first_sequence - shift);
    case APPEND_TOO_MANY_DELAYED:
      return arena_format(arena,
                          "topic \"%.*s\" has reached the limit of %" PRId64
                          " delayed records (max_delayed_records_per_topic)",
                          SLICE_PRINT(item->topic), result->expected);
    case APPEND_NO_PARTITION:
      return arena_format(arena, "partition %d of topic \"%.*s\" does not exist",
                          (int)item->partition, SLICE_PRINT(item->topic));
    default:
      return *result->reason ? result->reason : "nothing was stored";
  }
}
