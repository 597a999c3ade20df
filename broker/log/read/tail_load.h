/* Loads the new batches of all partitions that notifications name into the tail cache, with one
 * query, and then wakes their waiters. Each would otherwise cost a query of its own.
 *
 * Waiters are woken whatever the query returns, and read what it lacks in the usual way. */
#ifndef PGCURSUS_LOG_READ_TAIL_LOAD_H
#define PGCURSUS_LOG_READ_TAIL_LOAD_H

#include "log/notification.h"

struct db_queue;
struct metric_series;
struct tail_cache;
struct tail_load;
struct wake;

struct tail_load *tail_load_open(struct db_queue *queue, struct wake *wake,
                                 struct tail_cache *cache, struct metric_series *queries_total)
    __attribute__((returns_nonnull, warn_unused_result));

/* Notes a new end offset for the next tail_load_send(), or wakes the waiters at once if none of
 * them would profit. Returns whether the partition has waiters. */
bool tail_load_add(struct tail_load *load, const struct partition_end *end);

/* Sends the query for the noted partitions, unless one is in flight. */
void tail_load_send(struct tail_load *load);

/* Call it after the queue is closed. */
void tail_load_close(struct tail_load *load);

#endif
