/* Builds the CBV2 batch for a CONSUME or BROWSE_MESSAGES response, or for a STREAM frame. */
#ifndef PGCURSUS_PROTOCOL_CRS2_CONSUME_RESPONSE_H
#define PGCURSUS_PROTOCOL_CRS2_CONSUME_RESPONSE_H

#include <stdint.h>

#include "base/buffer.h"
#include "log/read/fetcher.h"
#include "protocol/crs2/wire/record.h"

/* Converts a log record to a wire record, without headers and transaction fields. A record
 * without a timestamp gets the append time of its batch, as in the other protocols. */
struct record consume_response_convert(const struct log_record *record,
                                       const struct log_batch *batch);

struct consume_response {
  struct fetcher_position rest; /* the first record that was not included */
  int64_t last_offset;          /* of the last record that was, or -1 */
};

/* Appends a batch of the fetched records below `end_offset`, within the fetcher's max_records and
 * max_bytes, but with at least one record if there is any. `is_extended` allows records with
 * headers and tombstones. Does not modify the fetcher, so it may run on a worker thread. */
struct consume_response consume_response_build(const struct fetcher *fetcher, struct slice topic,
                                               int32_t partition, int64_t end_offset,
                                               bool is_extended, struct buffer *out);

#endif
