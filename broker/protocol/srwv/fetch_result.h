/* Encoding of fetch results for responses and push frames. The high watermark that SRWV clients
 * receive with them is the last stable offset. */
#ifndef PGCURSUS_PROTOCOL_SRWV_FETCH_RESULT_H
#define PGCURSUS_PROTOCOL_SRWV_FETCH_RESULT_H

#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "log/read/fetcher.h"
#include "log/record.h"

struct srwv_fetched {
  uint32_t count;
  int64_t last_offset; /* of the last record appended */
  int64_t rest_offset; /* first record that did not fit, or -1 */
};

/* Appends a record count and as many of the source's records as fit in `max_bytes`. The first
 * record is appended regardless of its size. */
struct srwv_fetched srwv_append_fetched(const struct fetcher_source *source, size_t max_bytes,
                                        void (*append)(const struct log_record *record,
                                                       int64_t appended_ms, struct buffer *out),
                                        struct buffer *out);

#endif
