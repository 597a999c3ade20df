/* SRWV cross-topic transactions. Writes are buffered in PostgreSQL, and the commit appends them to
 * the log atomically. */
#ifndef PGCURSUS_TRANSACTION_CROSS_TOPIC_H
#define PGCURSUS_TRANSACTION_CROSS_TOPIC_H

#include "server/name_list.h"
#include "server/request.h"

enum cross_topic_state {
  CROSS_TOPIC_NOT_FOUND,
  CROSS_TOPIC_OPEN,
  CROSS_TOPIC_COMMITTED,
  CROSS_TOPIC_TIMED_OUT,
  CROSS_TOPIC_FULL, /* the write would exceed a limit */
  CROSS_TOPIC_ABORTED,
};

/* Begins a transaction. cross_topic_begun() returns its ID. */
void cross_topic_begin(struct request *request, struct slice producer, int64_t timeout_ms,
                       request_callback on_done);
struct slice cross_topic_begun(const struct control_result *result);

/* Buffers a record. `max_bytes` limits the total size of the transaction's writes. */
void cross_topic_write(struct request *request, struct slice id, int64_t log_id, int32_t partition,
                       struct slice key, struct slice value, int64_t max_bytes,
                       request_callback on_done);
enum cross_topic_state cross_topic_written(const struct control_result *result,
                                           int32_t *pending_writes);

/* Lists the topics that the transaction writes to. */
void cross_topic_list_topics(struct request *request, struct slice id, request_callback on_done);
struct name_list cross_topic_topics(struct request *request, const struct control_result *result);

struct cross_topic_outcome {
  enum cross_topic_state state;
  const char *failure; /* why the commit failed, or NULL */
  int32_t topics, records;
  int64_t duration_ms;
};

/* Commits, or aborts with the reason `denial` if that is not NULL. cross_topic_finish_commit()
 * decodes the outcome and notifies consumers of the new records. */
void cross_topic_commit(struct request *request, struct slice id, const char *denial,
                        request_callback on_done);
struct cross_topic_outcome cross_topic_finish_commit(struct request *request,
                                                     const struct control_result *result);

/* Succeeds for an unknown or finished transaction too. */
void cross_topic_abort(struct request *request, struct slice id, request_callback on_done);

#endif
