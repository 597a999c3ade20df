/* Counts negative acknowledgements of a record, and dead-letters it after too many. */
#ifndef PGCURSUS_QUEUE_NACK_H
#define PGCURSUS_QUEUE_NACK_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "server/request.h"

/* The slices must live as long as the request. */
struct nack {
  int64_t log_id;
  int32_t partition;
  int64_t offset;
  int64_t max_retries;
  struct slice suffix;  /* appended to the topic's name to name the dead-letter topic */
  struct slice headers; /* a header block (log/headers.h) for the dead letter */
  bool may_write;       /* the client is authorized to write to the dead-letter topic */
};

struct nack_outcome {
  bool is_dead_lettered;
  int32_t retry_count;
  /* If not null, nothing has changed: authorize writing to this topic and submit again. */
  struct slice needs_topic;
};

void nack_submit(struct request *request, const struct nack *nack, request_callback on_done);

/* Decodes a CONTROL_OK result. */
struct nack_outcome nack_decode(const struct control_result *result);

#endif
