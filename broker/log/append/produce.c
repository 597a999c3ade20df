#include "log/append/produce.h"

#include <stddef.h>

/* Runs the protocol's checks and records the topic revision that they used. */
static enum produce_verdict produce_check_topic(struct produce *produce,
                                                const struct topic *topic) {
  enum produce_verdict verdict = produce->check(produce, topic);
  if (verdict == PRODUCE_PASSED) {
    produce->item.log_id = topic->log_id;
    produce->item.revision = topic->revision;
  }
  return verdict;
}

static bool produce_check_again(struct append_item *item, const struct topic *topic) {
  struct produce *produce = (struct produce *)item;
  produce->is_fresh = true;
  if (topic) return produce_check_topic(produce, topic) == PRODUCE_PASSED;
  produce->on_no_topic(produce, CONTROL_OK, NULL);
  return false;
}

static struct produce *produce_of_job(struct worker_job *job) {
  return (struct produce *)((char *)job - offsetof(struct produce, job));
}

static void produce_build_rows(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  produce->build(produce);
  for (struct columns *row = produce->item.rows; row; row = row->next) {
    if (produce->drops_timestamps) columns_drop_timestamps(row);
    produce->item.bytes += columns_memory(row);
    produce->item.row_count++;
  }
}

static void produce_append_rows(struct worker_job *job) {
  struct produce *produce = produce_of_job(job);
  if (!produce->on_built(produce)) return;
  produce->item.on_renew = produce_check_again;
  append_submit(produce->append, &produce->item);
}

static void produce_load_topic(struct produce *produce);

static void produce_build_and_append(struct produce *produce, const struct topic *topic) {
  enum produce_verdict verdict = produce_check_topic(produce, topic);
  if (verdict == PRODUCE_RELOAD_TOPIC) produce_load_topic(produce);
  if (verdict != PRODUCE_PASSED) return;
  produce->drops_timestamps = topic->stamps_on_append;
  produce->job.run = produce_build_rows;
  produce->job.done = produce_append_rows;
  if (produce->is_large) {
    worker_pool_submit(produce->workers, &produce->job);
  } else {
    produce_build_rows(&produce->job);
    produce_append_rows(&produce->job);
  }
}

static void produce_on_topic(struct topic_load *load, enum control_status status,
                             struct topic *topic, const char *reason) {
  struct produce *produce = (struct produce *)((char *)load - offsetof(struct produce, load));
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

const char *produce_describe(const struct append_result *result) {
  switch (result->status) {
    case APPEND_UNKNOWN:
      return "the connection to PostgreSQL was lost: the records may have been stored";
    case APPEND_TIMED_OUT:
      return "nothing was stored: the request timed out";
    case APPEND_TOO_FEW_REPLICAS:
      return "nothing was stored: too few replicas are in sync";
    case APPEND_STALE_EPOCH:
    case APPEND_FENCED:
      return "producer fenced: a newer producer epoch exists";
    case APPEND_OVERDUE:
      return "the transaction timed out and was aborted";
    case APPEND_NO_TRANSACTION:
      return "the transactional id does not belong to this producer";
    case APPEND_NOT_OPEN:
      return "there is no open transaction";
    case APPEND_SEQUENCE_GAP:
    case APPEND_WRONG_FIRST_SEQUENCE:
      return "out of order sequence number";
    case APPEND_ORIGINAL_UNKNOWN:
      return "duplicate sequence number: the original offset is no longer known";
    case APPEND_NO_PARTITION:
      return "the topic has no such partition";
    default:
      return *result->reason ? result->reason : "nothing was stored";
  }
}
