/* The CBV2 batch that answers a CONSUME or a BROWSE_MESSAGES, or that a frame of a STREAM holds. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CONSUME_RESPONSE_H
#define PGCURSUS_PROTOCOL_CRS2_CONSUME_RESPONSE_H

#include <stdint.h>

#include "base/buffer.h"
#include "log/read/fetcher.h"
#include "protocol/crs2/wire/record.h"

/* The record as it goes over the wire, without headers and what a transaction adds. */
struct record consume_answer_convert(const struct log_record *record);

/* Appends the batch of what was gathered below `end_offset`: at most max_records and max_bytes of
 * the follower, but at least one record if there is any. Returns the first record that did not go
 * in. Changes nothing of the follower, so it may run on a worker thread. */
struct fetcher_position consume_answer_build(const struct fetcher *fetcher, struct slice topic,
                                             int32_t partition, int64_t end_offset,
                                             struct buffer *out);

#endif
