/* Queue workers that have no connection, such as HTTP clients. They use the queue of share groups
 * (share_group.h), but are not members. A receipt names each lease, in the format of
 * pgcursus.take(), so any broker and SQL can settle it. */
#ifndef PGCURSUS_QUEUE_QUEUE_WORKER_H
#define PGCURSUS_QUEUE_QUEUE_WORKER_H

#include "base/buffer.h"
#include "queue/share_group.h"
#include "server/name_list.h"
#include "server/request.h"

/* Like share_acquire() on all partitions of a topic, which must outlive the request. It sets the
 * worker and the sources. An unknown group becomes a queue that starts at the earliest offset.
 * Errors: not_a_queue, position_lost, limit_exceeded. */
void queue_worker_take(struct request *request, struct share_acquire *acquire,
                       const struct topic *topic);

/* Appends the receipt for an offset of an acquired range. Thread-safe. */
void queue_worker_append_receipt(struct buffer *out, const struct share_acquire *acquire,
                                 const struct share_range *range, int64_t offset);

enum queue_outcome { QUEUE_ACCEPT, QUEUE_RELEASE, QUEUE_REJECT, QUEUE_EXTEND, QUEUE_RETRY };

struct queue_settlement {
  struct slice group, topic; /* for which the client is authorized */
  struct name_list receipts; /* UTF-8 */
  enum queue_outcome outcome;
  int64_t duration_ms; /* the new lease, or the delay of a retry; -1: the queue's setting */
  struct slice error;  /* why the attempt failed; NULL data: not given */
};

/* Applies the outcome to all receipts or to none. Errors: invalid_receipt, lease_lost. */
void queue_worker_settle(struct request *request, const struct queue_settlement *settlement,
                         request_callback on_done);

#endif
