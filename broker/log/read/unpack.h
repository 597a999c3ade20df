/* Decodes the packed batches of a read on a worker thread, for readers that need columns. */
#ifndef PGCURSUS_LOG_READ_UNPACK_H
#define PGCURSUS_LOG_READ_UNPACK_H

#include "log/read/read.h"

struct worker_pool;

/* Whether the result has a batch without columns that the request does not accept. No request
 * accepts packed records that include removed ones. */
bool unpack_is_needed(const struct read_request *request, const struct read_result *result);

typedef void (*unpack_callback)(struct read_request *request, const struct read_result *result);

/* Calls `deliver` later, with a copy of `result` in which such batches are unpacked.
 * The batches end once they exceed the request's `max_bytes`. If the first is corrupt, the status
 * is READ_FAILED. */
void unpack_and_deliver(struct worker_pool *workers, struct read_request *request,
                        const struct read_result *result, unpack_callback deliver);

#endif
