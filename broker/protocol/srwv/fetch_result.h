/* Puts what a follower has gathered into answers and pushes. */
#ifndef PGCURSUS_PROTOCOL_SRWV_FETCH_RESULT_H
#define PGCURSUS_PROTOCOL_SRWV_FETCH_RESULT_H

#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "log/read/fetcher.h"
#include "log/record.h"

struct srwv_gathered {
  uint32_t count;
  int64_t last_offset; /* of these */
  int64_t rest_offset; /* of the first record for which there was no room; -1: there was for all */
};

/* Appends the number of a source's records, and the records: as many as fit into `max_bytes`, but
 * one at least. */
struct srwv_gathered srwv_append_gathered(const struct fetcher_source *source, size_t max_bytes,
                                          void (*append)(const struct log_record *record,
                                                         int64_t appended_ms, struct buffer *out),
                                          struct buffer *out);

/* The end as a reader of decided records may see it. */
int64_t srwv_high_watermark(const struct fetcher_source *source);

#endif
